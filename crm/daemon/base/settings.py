"""Reads the settings of the crm daemon from `RUN_DIR/resolved.json`, which was checked when it was written."""

import json
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from crm.cib import xml

ENV_FEATURE_SET: Final = "VIGIL_FEATURE_SET"


class SettingsError(Exception):
    """The resolved configuration is missing or invalid. The text gives a remedy."""


@dataclass(frozen=True, slots=True)
class DaemonSettings:
    """The settings of one node. Paths are absolute."""

    cluster: str
    node_id: int
    node_name: str
    nodes: tuple[tuple[int, str], ...]
    votes: tuple[tuple[int, int], ...]
    """Votes by node id, only for clusters where both halves of an even split may be quorate: one half then delays its
    fencing.
    """
    expected_votes: int
    state_dir: Path
    run_dir: Path
    ocf_root: Path
    log_file: Path | None
    log_level: str
    deadtime_ms: int
    source: str = ""
    """Path of the vigil.toml that these settings were made from."""
    tie_breaker: str = "none"
    needs_fencing: str = ""
    """Type of the tie-breaker, if both halves may continue with it.

    Fencing must not be disabled then. Empty otherwise.
    """
    api_group: str = "haclient"
    """Group whose members may use the local API, besides root; empty for no one."""
    api_gateway: str = "vigil-gateway"
    """Account that may act for users with certificates, but not for itself; empty for none."""
    api_listen: tuple[str, int] = ("::", 5412)
    """Address and port of the gateway."""
    key_file: Path = Path("/etc/vigil/keys")
    events_dir: str = ""
    events_max_bytes: int = 10 << 20
    events_keep: int = 9
    alerts_user: str = "hacluster"
    """User that alert agents run as; empty for the daemon's own user."""
    feature_set: str = xml.FEATURE_SET
    """Feature set that this node reports. VIGIL_FEATURE_SET in the environment can lower it, to rehearse an upgrade."""
    all_votes: tuple[tuple[int, int], ...] = ()
    """Votes by node id, if they are not all 1."""
    metrics: tuple[str, int] | None = None
    """Address and port where Prometheus reads the metrics; None to disable them."""
    corosync: bool = False
    """Whether an existing corosync does the messaging."""
    warntime_ms: int | None = None

    @property
    def warning_ms(self) -> int:
        """For how long messaging reports a member as late before it is lost. corosync reports none."""
        return 0 if self.corosync or self.warntime_ms is None else self.deadtime_ms - self.warntime_ms

    @property
    def weights(self) -> dict[str, int]:
        """Votes of each node of the cluster, by its name."""
        votes = dict(self.all_votes)
        return {name: votes.get(node_id, 1) for node_id, name in self.nodes}

    @property
    def events_folder(self) -> Path:
        return Path(self.events_dir) if self.events_dir else self.state_dir / "events"

    @property
    def messaging_socket(self) -> Path:
        return self.run_dir / "messaging.sock"

    @property
    def api_socket(self) -> Path:
        return self.run_dir / "crm.sock"


def load(path: Path) -> DaemonSettings:
    try:
        document = json.loads(path.read_text(encoding="utf-8"))
        return from_document(document)
    except OSError as error:
        raise SettingsError(f"cannot read the resolved configuration {path}: {error.strerror}") from None
    except (ValueError, KeyError, TypeError) as error:
        raise SettingsError(
            f"{path} is not a resolved configuration ({error}); write it with: python -m crm.config resolve"
        ) from None


def from_document(document: dict[str, Any]) -> DaemonSettings:
    paths = document["paths"]
    return DaemonSettings(
        cluster=str(document["cluster"]["name"]),
        node_id=int(document["node"]["id"]),
        node_name=str(document["node"]["name"]),
        nodes=tuple((int(node["id"]), str(node["name"])) for node in document["nodes"]),
        votes=tuple((int(node["id"]), int(node["votes"])) for node in document["nodes"])
        if document["quorum"].get("two_node") or document["quorum"]["tie_breaker"]["type"] == "ping"
        else (),
        expected_votes=int(document["quorum"]["expected_votes"]),
        state_dir=Path(paths["state_dir"]),
        run_dir=Path(paths["run_dir"]),
        ocf_root=Path(document.get("agents", {}).get("ocf_root", "/usr/lib/ocf")),
        log_file=Path(paths["log_file"]) if paths.get("log_file") else None,
        log_level=str(paths.get("log_level") or "info"),
        deadtime_ms=int(document["timers"]["deadtime_ms"]),
        warntime_ms=document["timers"].get("warntime_ms"),
        source=str(document.get("source", "")),
        tie_breaker=str(document["quorum"]["tie_breaker"]["type"]),
        needs_fencing=_needs_fencing(document["quorum"]["tie_breaker"]),
        api_group=str(document.get("api", {}).get("group", "haclient")),
        api_gateway=str(document.get("api", {}).get("gateway", "vigil-gateway")),
        api_listen=_endpoint(document.get("api", {}).get("listen")) or ("::", 5412),
        key_file=Path(document["cluster"].get("key_file", "/etc/vigil/keys")),
        events_dir=str(document.get("events", {}).get("folder", "")),
        events_max_bytes=int(document.get("events", {}).get("max_mib", 10)) << 20,
        events_keep=int(document.get("events", {}).get("keep", 9)),
        alerts_user=str(document.get("alerts", {}).get("user", "hacluster")),
        feature_set=feature_set(os.environ.get(ENV_FEATURE_SET, "")),
        all_votes=tuple((int(node["id"]), int(node["votes"])) for node in document["nodes"]),
        metrics=_endpoint(document.get("metrics", {}).get("listen")),
        corosync=document["cluster"].get("messaging") == "corosync",
    )


def feature_set(claimed: str) -> str:
    """Return the claimed feature set if it is valid and lower than this version's own; this version's own otherwise."""
    less = claimed.replace(".", "").isdecimal() and xml.feature_key(claimed) < xml.feature_key(xml.FEATURE_SET)
    return claimed if less else xml.FEATURE_SET


def _needs_fencing(tie_breaker: dict[str, Any]) -> str:
    kind = str(tie_breaker["type"])
    shared = kind == "ping" or not tie_breaker.get("master_wins", True)
    return kind if shared and not tie_breaker.get("accept_without_fencing", False) else ""


def _endpoint(value: dict[str, Any] | None) -> tuple[str, int] | None:
    return None if value is None else (str(value["host"]), int(value["port"]))

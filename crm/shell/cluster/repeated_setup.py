"""Decide whether a repeated `crm cluster init` or `join` asks for what this node already has. Nothing is written here.

`init` compares only the settings that it has options for, so other edits of vigil.toml are no difference. A token works
once, so a node remembers the digest of the token with which it has joined.
"""

import hashlib
from pathlib import Path

from crm import config as configuration
from crm.config import Config
from crm.shell.cluster import setup
from crm.shell.session import ShellError
lazy from crm.shell.cluster.handover import Token


def is_made(wanted: Config, place: Path) -> bool:
    """Return whether `init` has nothing to do. Raise ShellError with the differences if the node has other settings."""
    present = _present(place)
    if present is None:
        return False
    has, asked = _as_options(present), _as_options(wanted)
    if wanted.metrics.listen is None:
        del has["--metrics"], asked["--metrics"]  # Each node may have its own address in its file.
    differences = tuple(
        f"{option}: the file has {has.get(option) or 'none'}, you ask for {asked.get(option) or 'none'}"
        for option in has | asked
        if has.get(option) != asked.get(option)
    )
    if differences:
        raise ShellError(f"{place} exists already (--force replaces), and has other settings", differences)
    setup.read_keys(present.key_file)
    return True


def _as_options(config: Config) -> dict[str, object]:
    """Return the settings by the options of `init`. No option sets the ids of nodes, or the ports of further links."""
    link, tie_breaker = config.links[0], config.quorum.tie_breaker
    nodes = {
        f"--node {node.name}": ",".join(
            end.host if end.port == each.port else str(end)
            for each, end in zip(config.links, node.endpoints, strict=True)
        )
        for node in config.nodes
    }
    return {
        "--name": config.cluster_name,
        "--as": config.node.name,
        **nodes,
        "--key-file": config.key_file,
        "--tie-breaker": tie_breaker.type,
        "--ping": ", ".join(sorted(tie_breaker.targets)),
        "--qdisk": tie_breaker.device,
        "--arbiter": tie_breaker.address,
        "--arbiter-certificate": tie_breaker.certificate,
        "--watchdog": config.watchdog.device,
        "--mode": link.mode,
        "--group": link.group,
        "--port": link.port,
        "--deadtime-ms": config.timers.deadtime_ms,
        "--state-dir": config.paths.state_dir,
        "--run-dir": config.paths.run_dir,
        "--metrics": config.metrics.listen,
    }


def has_joined(joining: setup.Joining, place: Path) -> bool:
    """Return whether this node has the settings, keys and secrets that `join` would write."""
    others = (file for file in (*joining.files, *joining.over) if file.path != place)
    return _present(place) == joining.config and all(map(_is_written, others))


def receipt(token: Token, place: Path) -> setup.File:
    """Return the file that proves that the configuration at `place` came with this token."""
    digest = hashlib.sha256(str(token).encode()).hexdigest()
    return setup.File(place.with_name(f".{place.name}.joined"), f"{digest}\n", 0o600)


def has_used(token: Token, place: Path, node: str, keys: Path | None) -> bool:
    """Return whether this node has joined with the token. `node` and `keys` are options of `join`, if it has them."""
    present = _present(place)
    if present is None or node not in ("", present.node.name) or keys not in (None, Path(present.key_file)):
        return False
    return Path(present.key_file).exists() and _is_written(receipt(token, place))


def _present(place: Path) -> Config | None:
    try:
        return configuration.load(place)
    except configuration.ConfigError:
        return None


def _is_written(file: setup.File) -> bool:
    try:
        return file.path.read_bytes() == file.data
    except OSError:
        return False

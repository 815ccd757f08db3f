"""Replaces SBD without a disk by Vigil's own watchdog, and back.

SBD without a disk resets a node that loses quorum (sbd(8)). In a takeover the nodes change one after the other, so the
last ones lose quorum, and SBD would reset them with their services. Therefore every node first restarts Pacemaker
without SBD, while the others still have quorum. Only then do the nodes change. From then on, [watchdog] of vigil.toml
does what SBD did. It has the same rule, so on the way back all nodes leave Vigil together.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from lxml import etree

from agents.common.process import programs
from crm.cib.nvpairs import OPTIONS
from crm.cib.settings import Reader
from crm.config import Config
from crm.shell.cluster.service import may_run
from crm.shell.session import ShellError

SERVICE: Final = "sbd.service"
TIMEOUTS: Final = frozenset(("stonith-watchdog-timeout", "fencing-watchdog-timeout"))
DEVICE: Final = "/dev/watchdog"
TIMEOUT_S: Final = "5"
"""Default of SBD_WATCHDOG_TIMEOUT in seconds."""
FREE: Final = "vigil-takeover-without-sbd"
"""Transient attribute of the nodes on which Pacemaker runs without SBD."""


def is_alone(cib: etree._Element, settings: Mapping[str, str]) -> bool:
    """Return whether SBD protects the nodes with their watchdogs alone, without a disk. `settings` are those of
    /etc/default/sbd.
    """
    if settings.get("SBD_DEVICE") or any(True for _ in _disks(cib)):
        return False
    return Reader(cib).option("have-watchdog").is_true or timeout(cib) != ""


def section(settings: Mapping[str, str]) -> dict[str, Any]:
    """Return the section [watchdog] of vigil.toml with the values of /etc/default/sbd."""
    seconds = settings.get("SBD_WATCHDOG_TIMEOUT", TIMEOUT_S)
    return {
        "device": settings.get("SBD_WATCHDOG_DEV") or DEVICE,
        "timeout_ms": 1000 * int(seconds if seconds.isdecimal() and int(seconds) else TIMEOUT_S),
    }


def timeout(cib: etree._Element) -> str:
    """Return the time after which Pacemaker relies on SBD; an empty text if it never does."""
    values = Reader(cib).possible(cib.find("configuration/crm_config"), OPTIONS, *TIMEOUTS)
    return next(filter(_counts, values), "")


def convert(cib: etree._Element) -> None:
    """Set the watchdog timeout in the CIB to -1, so that Vigil calculates it. Vigil needs a longer time than SBD."""
    for pair in _options(cib):
        if pair.get("name") in TIMEOUTS and _counts(str(pair.get("value", ""))):
            pair.set("value", "-1")


def obstacles(config: Config) -> Iterator[str]:
    """Yield the reason why the watchdog alone cannot fence in this cluster (docs/reference/watchdog.md)."""
    quorum = config.quorum
    if quorum.two_node or quorum.policy == "ignore" or quorum.tie_breaker.shared:
        yield (
            "SBD without a disk guards the nodes, but both halves of this cluster may have quorum, "
            "so neither would reset itself: "
            "first configure a fence device or a quorum device"
        )


def is_running() -> bool:
    """Return whether SBD's daemon runs on this node."""
    return may_run(SERVICE)


def set_enabled(*, on: bool) -> None:
    """Enable or disable SBD's service. It starts and stops with corosync, and not alone."""
    action = "enable" if on else "disable"
    ended = programs.try_run(["systemctl", action, "--quiet", SERVICE])
    if ended.returncode != 0:
        raise ShellError(f"systemctl {action} {SERVICE} failed", tuple(ended.stderr.splitlines()[-3:]))


def absent(cib: etree._Element) -> list[str]:
    """Return the members that Pacemaker does not see online."""
    online = {state.get("uname") for state in cib.iterfind("status/node_state") if state.get("crmd") == "online"}
    members = (node for node in cib.iterfind("configuration/nodes/node") if node.get("type", "member") == "member")
    return sorted(str(node.get("uname")) for node in members if node.get("uname") not in online)


def guarded(cib: etree._Element) -> list[str]:
    """Return the nodes that still run Pacemaker with SBD."""
    return sorted(
        str(state.get("uname"))
        for state in cib.iterfind("status/node_state")
        if state.get("crmd") == "online"
        and state.get("remote_node") != "true"
        and FREE not in {pair.get("name") for pair in state.iterfind("transient_attributes//nvpair")}
    )


def _options(cib: etree._Element) -> Iterator[etree._Element]:
    yield from cib.iterfind("configuration/crm_config//nvpair")


def _disks(cib: etree._Element) -> Iterator[etree._Element]:
    """Yield the fence devices that use SBD's disks."""
    for primitive in cib.iterfind("configuration/resources//primitive"):
        if primitive.get("type") in ("fence_sbd", "external/sbd"):
            yield primitive


def _counts(timeout: str) -> bool:
    return timeout.strip("0smin ") != ""

"""Replaces SBD's poison pills, which end with corosync, by `vigil-sbd` with the same disks.

SBD's own daemon stops with corosync (`PartOf=corosync.service`). Then no program reads the messages on the disks, but
`fence_sbd` and `external/sbd` still confirm the fencing. So the fence device becomes `fence_vigil_sbd`, which checks
whether a node reads its messages, and `vigil-sbd` replaces the daemon on every node.
"""

from typing import Final

from lxml import etree

from agents.common.process import programs
from crm.shell.session import ShellError

DEVICES: Final = {"fence_sbd": "devices", "external/sbd": "sbd_device"}
"""SBD's fence devices, with the parameter that names the disks."""
AGENT: Final = "fence_vigil_sbd"
WATCHER: Final = "vigil-sbd"
OLD_WATCHER: Final = "sbd"
OWN: Final = frozenset(("crashdump", "method", "sbd_path", "power_timeout", "power_wait", "plug", "port"))
"""Parameters of SBD's devices that `fence_vigil_sbd` does not have."""


def convert(cib: etree._Element, *, has_watcher: bool) -> tuple[list[str], list[str]]:
    """Replace SBD's fence devices by Vigil's. Return notes for the operator, and obstacles to the takeover.

    `has_watcher`: whether this node has the service that reads the disks.
    """
    notes: list[str] = []
    obstacles: list[str] = []
    devices = [
        each
        for each in cib.iterfind("configuration/resources//primitive")
        if each.get("class") == "stonith" and each.get("type") in DEVICES
    ]
    for primitive in devices:
        name, disks = primitive.get("id", ""), DEVICES[primitive.get("type", "")]
        notes.append(
            f"{name} ({primitive.get('type')}) becomes {AGENT} on the same disks; {WATCHER} reads them in place of sbd"
        )
        primitive.set("type", AGENT)
        for pair in list(primitive.iterfind("instance_attributes/nvpair")):
            if pair.get("name") == disks:
                pair.set("name", "devices")
                pair.set("value", pair.get("value", "").replace(";", ","))
            elif pair.get("name") in OWN:
                parent = pair.getparent()
                assert parent is not None, "a pair is inside its attributes"
                parent.remove(pair)
    if devices and not has_watcher:
        obstacles.append(
            f"{devices[0].get('id')} fences by SBD's disks, and {WATCHER}.service, which has to read them, "
            f"is not installed here (crm help reference/fence-devices)"
        )
    return notes, obstacles


def is_used(cib: etree._Element) -> bool:
    """Return whether a configuration for Vigil fences with poison pills."""
    return any(each.get("type") == AGENT for each in cib.iterfind("configuration/resources//primitive"))


def take_over() -> None:
    """Start `vigil-sbd`, which reads the disks on this node. SBD's own daemon has ended with corosync."""
    _systemctl("disable", OLD_WATCHER, must=False)
    _systemctl("enable", WATCHER)
    _systemctl("start", WATCHER)


def give_back() -> None:
    """Stop `vigil-sbd`, and enable SBD's own daemon, which starts with corosync and reads the disks again."""
    _systemctl("disable", WATCHER, must=False)
    _systemctl("stop", WATCHER, must=False)
    if has_unit(OLD_WATCHER):
        _systemctl("enable", OLD_WATCHER)


def has_unit(name: str = WATCHER) -> bool:
    """Return whether systemd knows a service on this node."""
    return _systemctl("cat", name, must=False) == 0


def _systemctl(action: str, unit: str, *, must: bool = True) -> int:
    ended = programs.run(["systemctl", action, f"{unit}.service"])
    if must and ended.returncode != 0:
        raise ShellError(f"systemctl {action} {unit} failed", tuple(ended.stderr.splitlines()[-3:]))
    return ended.returncode

"""Remembers which nodes devices can fence, for devices whose parameters do not say this.

Theory of operation. A device is asked for its list of plugs (`dynamic-list`) or about one node (`status`). A list is
valid for `LIST_VALID_MS`. If no member can get a new answer, the last one is used again, since a busy device still has
its plugs.
"""

import re
from collections.abc import Mapping
from typing import Final

from fencing.devices import Device, HostCheck

LIST_VALID_MS: Final = 60_000
"""Time for which a device's list of plugs is used."""
NO_PLUGS: Final = frozenset(("", "on", "off"))
"""Words in the output of `list` that are states and no plugs."""


class KnownTargets:
    """The answers of devices about the nodes that they can fence."""

    def __init__(self) -> None:
        self._lists: dict[str, tuple[int, frozenset[str]]] = {}
        self._statuses: set[tuple[str, str]] = set()

    def forget_changed(self, before: Mapping[str, Device], now: Mapping[str, Device]) -> None:
        """Forget the answers of devices whose parameters have changed."""
        self._lists = {name: known for name, known in self._lists.items() if before.get(name) == now.get(name)}
        self._statuses = {known for known in self._statuses if before.get(known[0]) == now.get(known[0])}

    def learn_list(self, device: str, text: str, now_ms: int, only: str = "") -> bool:
        """Store the output of `list`. Return whether it names any plug.

        `only`: the plug that the device always switches. Then only the names on the same line are stored.
        """
        plugs = parse_list(text)
        if not plugs:
            return False
        if only:
            lines = (parse_list(line) for line in text.splitlines())
            plugs = frozenset(name for line in lines if only.lower() in line for name in line)
        self._lists[device] = (now_ms, plugs)
        return True

    def learn_status(self, device: str, target: str) -> None:
        """Store that the device knows the target's state, and so can fence it."""
        self._statuses.add((device, target))

    def renew(self, device: str, now_ms: int) -> bool:
        """Use the last list of a device again. Return whether there is one."""
        known = self._lists.get(device)
        if known is not None:
            self._lists[device] = (now_ms, known[1])
        return known is not None

    def lists(self, device: Device, target: str, now_ms: int) -> bool | None:
        """Return whether the device's list names the target; None without a valid list."""
        if device.check is not HostCheck.DYNAMIC_LIST or device.id not in self._lists:
            return None
        when, plugs = self._lists[device.id]
        return device.plug(target).lower() in plugs if now_ms - when <= LIST_VALID_MS else None

    def able(self, device: Device, target: str, now_ms: int) -> bool:
        """Return whether the device can fence the target, according to its parameters or its answers."""
        known = device.knows(target)
        if known is None:
            known = self.lists(device, target, now_ms)
        return (device.id, target) in self._statuses if known is None else known


def parse_list(text: str) -> frozenset[str]:
    """Return the plugs and aliases in the output of `list`, in lower case.

    The format differs between agents: `PLUG`, `PLUG,ALIAS[,STATE]` (common library of fence agents), `NAME UUID STATE`
    (fence_virt, fence_xvm), or everything in one line. So each word counts, as in Pacemaker, and so does a name with
    blanks between two commas. An extra word does no harm, since the agent would not find that plug.
    """
    found: set[str] = set()
    for line in text.lower().splitlines():
        found.update(part.strip() for part in re.split(r"[,;\t]", line))
        found.update(re.split(r"[\s,;]+", line))
    return frozenset(found - NO_PLUGS)

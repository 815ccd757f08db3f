"""Find the nodes that the cluster could not fence. If such a node dies, its services start nowhere else.

Theory of operation. The status, the forecasts and the questions before a command all ask this module, so they agree. It
plans the fencing of each node as the fencer would (`fencing.cluster.review`), from the CIB alone. It asks no device.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from crm.policy.reasons.words import listed
from fencing.cluster.configuration import read_configuration
from fencing.cluster.review import out_of_reach

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from lxml import etree

    from fencing.cluster.configuration import FenceConfiguration
    from fencing.devices import Device

MAX_NAMED: Final = 6
"""Maximum number of nodes that a sentence names. The others are counted."""


def without_device(cib: etree._Element) -> bool:
    """Return whether fencing is enabled without a device or a watchdog. The cluster then starts no resources."""
    configuration = read_configuration(cib, {}, 0)
    return configuration.enabled and not _has_means(configuration)


def not_fenceable(cib: etree._Element, now: int) -> dict[str, str]:
    """Return the nodes that nothing can fence. Each value is a text about the nodes that the devices can fence.

    Empty if fencing is disabled, and if `without_device` holds.
    """
    configuration = read_configuration(cib, {}, now)
    if not configuration.enabled or not _has_means(configuration):
        return {}
    return dict.fromkeys(out_of_reach(configuration), devices_in_words(configuration))


def endangered(cib: etree._Element, now: int, leaving: Collection[str] = ()) -> list[str]:
    """Return the remote nodes and online members that the other online members could not fence.

    `leaving`: nodes that count as offline. The last member is not endangered, because nobody could take over from it.
    """
    configuration = read_configuration(cib, {}, now)
    if not configuration.enabled or not _has_means(configuration):
        return []
    online = {str(state.get("uname")) for state in cib.iterfind("status/node_state[@crmd='online']")}
    present = configuration.members.intersection(online).difference(leaving)
    absent = configuration.members.difference(present).union(leaving)
    return [node for node in out_of_reach(configuration, absent) if node not in absent and present - {node}]


def beyond_reach(cib: etree._Element, now: int, present: Collection[str]) -> list[str]:
    """Return the nodes that the members in `present` could not fence. Empty if fencing is disabled."""
    configuration = read_configuration(cib, {}, now)
    return out_of_reach(configuration, configuration.members.difference(present)) if configuration.enabled else []


def lost_by_edit(base: etree._Element, root: etree._Element, now: int) -> str:
    """Return a warning about the nodes that can be fenced with `base`, but not with `root`. Empty if there are none."""
    after = read_configuration(root, {}, now)
    unreachable = out_of_reach(after) if after.enabled else []
    if not unreachable:
        return ""
    before = read_configuration(base, {}, now)
    if not before.enabled or not _has_means(before):
        return ""
    if not _has_means(after):
        return "No other device can fence: the services of a lost node would start nowhere else."
    reachable = before.attributes.keys() - out_of_reach(before)
    return warning([node for node in unreachable if node in reachable])


def warning(nodes: Sequence[str]) -> str:
    """Return the sentence for a command after which these nodes cannot be fenced. Empty without nodes."""
    it = "it" if len(nodes) == 1 else "one of them"
    return (
        f"No device can fence {listed(nodes, MAX_NAMED)} then: if {it} dies, its services start nowhere else."
        if nodes
        else ""
    )


def devices_in_words(configuration: FenceConfiguration) -> str:
    """Name the devices, each with the nodes that it can fence."""
    return ", ".join(_whom(device) for device in configuration.devices) or "there is none"


def _whom(device: Device) -> str:
    """Name a device, the nodes that it can fence, and the nodes that may not use it."""
    hosts = sorted(device.hosts | device.plugs.keys())
    whom = f"{device.id} is for {', '.join(hosts)}" if hosts else device.id
    barred = f"location constraints keep it off {', '.join(sorted(device.barred))}" if device.barred else ""
    return "; ".join(filter(None, (whom, barred)))


def _has_means(configuration: FenceConfiguration) -> bool:
    return bool(configuration.devices) or configuration.watchdog

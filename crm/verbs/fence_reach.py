"""Find the nodes that the cluster could not fence. If such a node dies, its services start nowhere else.

Theory of operation. The status, the forecasts and the questions before a command all ask this module, so they agree. It
plans the fencing of each node as the fencer would (`fencing.cluster.review`), from the CIB alone. It asks no device.
"""

from __future__ import annotations

import time
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from crm.policy.model import ClusterState, Primitive
from crm.policy.reasons.words import listed
from fencing.cluster.configuration import read_configuration
from fencing.cluster.review import out_of_reach

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from lxml import etree

    from fencing.cluster.configuration import FenceConfiguration
    from fencing.devices import Device

MAX_NAMED: Final = 6
"""Maximum number of nodes that a sentence names. The others are counted."""


@dataclass(frozen=True, slots=True)
class Defects:
    """Configured ways to fence that do not work: these `devices`, and the `watchdogs` of these nodes."""

    devices: frozenset[str] = frozenset()
    watchdogs: frozenset[str] = frozenset()


NO_DEFECTS: Final = Defects()


def broken_devices(state: ClusterState) -> frozenset[str]:
    """Return the fence devices that have failed, and work on no node now."""
    devices = [rsc for rsc in state.all_resources if isinstance(rsc, Primitive) and rsc.standard == "stonith"]
    working = {rsc.config_id for rsc in devices if rsc.active_nodes and not (rsc.failed or rsc.start_pending)}
    return frozenset(rsc.config_id for rsc in devices if (rsc.failed or rsc.fail_counts) and not rsc.removed) - working


def without_watchdog(answer: Mapping[str, Any], members: Iterable[str]) -> frozenset[str]:
    """Return the members whose watchdog the others cannot rely on. `answer`: from `messaging.query watchdog`."""
    own = answer["own"].get("open") and answer["own"].get("presumed_ms")
    return frozenset(name for name in members if answer.get("problem") or not answer["peers"].get(name, own))


def without_device(cib: etree._Element) -> bool:
    """Return whether fencing is enabled without a device or a watchdog. The cluster then starts no resources."""
    configuration = read_configuration(cib, {}, int(time.time()))
    return configuration.enabled and not _has_means(configuration)


def switches_off(cib: etree._Element, now: int) -> bool:
    """Return whether a fenced node is certainly off or reset. A storage device leaves it running."""
    configuration = read_configuration(cib, {}, now)
    return configuration.enabled and not any(each.unfences for each in configuration.devices)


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


def beyond_reach(cib: etree._Element, now: int, present: Collection[str], defects: Defects = NO_DEFECTS) -> list[str]:
    """Return the nodes that the members in `present` could not fence. Empty if fencing is disabled."""
    configuration = read_configuration(cib, {}, now)
    if not configuration.enabled:
        return []
    absent = configuration.members.difference(present)
    working = replace(configuration, devices=tuple(d for d in configuration.devices if d.id not in defects.devices))
    without_devices = out_of_reach(replace(working, watchdog=False), absent)
    return sorted(defects.watchdogs.intersection(without_devices).union(out_of_reach(working, absent)))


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

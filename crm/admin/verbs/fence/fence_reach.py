"""Find the nodes that the cluster could not fence. If such a node dies, its services start nowhere else.

Theory of operation. The status, the forecasts and the questions before a command all ask this module, so they agree. It
gives `crm.core.fencing.fence_methods` the configuration, the failures in the CIB, and a `Survey` if there is one. It
asks no device itself: `crm.admin.verbs.fence.fence_survey` does.
"""

import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from lxml import etree

from agents.types import SELF_FENCING
from crm.core.fencing.configuration import FenceConfiguration, read_configuration
from crm.core.fencing.fence_methods import Known, NodeReview, ways_to_fence
from crm.core.fencing.registered import Registered
from crm.core.fencing.review import out_of_reach
from crm.policy.model import ClusterState, Primitive
from crm.policy.reasons.words import listed
from fencing.devices import Device

MAX_NAMED: Final = 6
"""Maximum number of nodes that a sentence names. The others are counted."""


@dataclass(frozen=True, slots=True)
class Survey:
    """What a running cluster has said about its ways to fence. It is empty for a CIB in a file.

    `devices`: those that `known` is about. `members`: those that are present.
    """

    known: Known = field(default_factory=Known)
    registered: Registered = field(default_factory=Registered)
    devices: tuple[Device, ...] = ()
    members: frozenset[str] = frozenset()

    def about(self, state: ClusterState) -> Survey:
        """Return the survey for this state of the cluster, whose configuration may be a draft.

        What is known about a device that the draft changes is left out. Recorded failures count where no test is newer.
        """
        configuration = self.registered.beside(read_configuration(state.cib, {}, state.now), {})
        before = {device.id: (device.agent, device.parameters) for device in self.devices}
        same = {each.id for each in configuration.devices if before.get(each.id) == (each.agent, each.parameters)}
        tested = {name: members for name, members in self.known.tested.items() if name in same}
        failures = {name: dict(found) for name, found in self.known.failures.items() if name in same}
        broken = broken_devices(state)
        for name, members in failed_on(state).items():
            for member in configuration.members if name in broken and not tested.get(name) else members:
                if member not in tested.get(name, ()):
                    failures.setdefault(name, {}).setdefault(member, "its resource has failed")
        hosts = {name: found for name, found in self.known.hosts.items() if name in same}
        deaf = {name: found for name, found in self.known.deaf.items() if name in same}
        says_off = {name: found for name, found in self.known.says_off.items() if name in same}
        cannot_tell = {name: found for name, found in self.known.cannot_tell.items() if name in same}
        known = replace(self.known, hosts=hosts, failures=failures, tested=tested, deaf=deaf)
        return replace(self, known=replace(known, says_off=says_off, cannot_tell=cannot_tell))


NO_SURVEY: Final = Survey()


def ways(cib: etree._Element, now: int, present: Collection[str], survey: Survey) -> dict[str, NodeReview]:
    """Return how the members in `present` would fence each node. Empty if fencing is disabled."""
    configuration = survey.registered.beside(read_configuration(cib, {}, now), {})
    absent = configuration.members.difference(present)
    names = configuration.attributes if configuration.enabled else ()
    return {name: ways_to_fence(configuration, name, survey.known, absent) for name in names}


def _devices(state: ClusterState) -> Iterator[Primitive]:
    found = (rsc for rsc in state.all_resources if isinstance(rsc, Primitive))
    return (rsc for rsc in found if rsc.standard == "stonith" and not rsc.removed)


def _working_on(state: ClusterState) -> dict[str, set[str]]:
    found: dict[str, set[str]] = {}
    for rsc in _devices(state):
        if rsc.active_nodes and not (rsc.failed or rsc.start_pending):
            found.setdefault(rsc.config_id, set()).update(node.name for node in rsc.active_nodes)
    return found


def failed_on(state: ClusterState) -> dict[str, set[str]]:
    """Return the fence devices that have failed, each with the members on which it has not worked again since."""
    working = _working_on(state)
    found: dict[str, set[str]] = {}
    for rsc in _devices(state):
        if rsc.failed or rsc.fail_counts:
            nodes = {node.name for node in (*rsc.fail_counts, *(rsc.active_nodes if rsc.failed else ()))}
            found.setdefault(rsc.config_id, set()).update(nodes.difference(working.get(rsc.config_id, ())))
    return found


def broken_devices(state: ClusterState) -> frozenset[str]:
    """Return the fence devices that have failed, and work on no node now."""
    return frozenset(failed_on(state).keys() - _working_on(state).keys())


def watchdog_times(answer: Mapping[str, Any], nodes: Iterable[str], present: Collection[str]) -> dict[str, int]:
    """Return the time in which each node's watchdog resets it; 0 if the others cannot rely on that.

    `answer`: from `messaging.query watchdog`. A node that is absent is taken to come back with a watchdog like this
    one's.
    """
    own, peers = answer.get("own") or {}, answer.get("peers") or {}
    own_ms = own.get("presumed_ms", 0) if own.get("open") and own.get("outlives_daemon", True) else 0
    return {name: peers.get(name, own_ms) if name in present else peers.get(name) or own_ms for name in nodes}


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


def stranded(state: ClusterState) -> list[NodeReview]:
    """Return the online nodes that nothing can fence, because their devices have failed on all other members."""
    online = {node.name for node in state.nodes if node.online}
    found = ways(state.cib, state.now, online, NO_SURVEY.about(state)).values()
    return [each for each in found if each.name in online and each.is_out_of_reach and each.obstacles]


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
    idle = "" if device.fences else "it switches nothing off by itself"
    if device.agent.type == SELF_FENCING:
        idle = "it only names nodes with a watchdog, and needs the property fencing-watchdog-timeout"
    return "; ".join(filter(None, (whom, idle, barred)))


def _has_means(configuration: FenceConfiguration) -> bool:
    return bool(configuration.devices) or configuration.watchdog

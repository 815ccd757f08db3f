"""Reads the fence devices, the topology and the options of fencing from the configuration.

Theory of operation. A device is a `stonith` primitive that is not disabled (`target-role` Stopped). The node where it
is started only monitors it. Any member may use it, unless location constraints ban the member: their scores, by name or
by rule, add up to less than 0. Topology levels may be for nodes with an attribute, so this module also reads the nodes'
attributes.

Members and remote nodes are fenced by devices, but only members can use one. A guest needs no device, because it ends
with its resource. The section `nodes` does not tell them apart: it lists a remote node or a guest as soon as it has an
attribute, and not before.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final, cast

from lxml import etree

from agents.types import AgentId
from crm.cib import xml
from crm.cib.inventory import Inventory
from crm.cib.nvpairs import PARAMETERS
from crm.cib.rules import Context, passes
from crm.cib.settings import Reader
from crm.cib.states import State, last_known_state
from crm.core.controller import properties
from crm.core.controller.transitions.durations import duration_ms
from crm.core.fencing.owners import with_owner
from fencing import topology
from fencing.devices import AgentAbilities, Device, Problem, read
from fencing.topology import Level, LevelProblem
from fencing.types import FenceAction

_DEVICES: Final = etree.XPath("lrm/lrm_resources/lrm_resource[@class='stonith']")
"""XPath for the devices in a node's state. A large cluster has tens of thousands of other histories."""


@dataclass(frozen=True, slots=True)
class FenceConfiguration:
    """Fence devices, topology levels and options from the configuration.

    `attributes` has all nodes that need a device, by name. `remotes` are those of them that are no members. `agents`
    has the agents of all devices, including disabled ones. `timeout_ms` is 0 if none is configured.
    """

    devices: tuple[Device, ...] = ()
    levels: tuple[Level, ...] = ()
    attributes: Mapping[str, Mapping[str, str]] = frozendict()
    problems: tuple[Problem | LevelProblem, ...] = ()
    agents: frozenset[AgentId] = frozenset()
    timeout_ms: int = 0
    watchdog: bool = False
    remotes: frozenset[str] = frozenset()
    enabled: bool = True
    action: FenceAction = FenceAction.REBOOT
    watchdog_ms: int = 0
    """The configured time for fencing by watchdogs; 0 if the cluster derives it."""
    monitor_ms: Mapping[str, int] = frozendict()
    """The interval of each device's monitor; 0 for none."""

    @property
    def members(self) -> frozenset[str]:
        return frozenset(self.attributes) - self.remotes


def read_configuration(
    document: etree._Element,
    abilities: Mapping[AgentId, AgentAbilities],
    epoch_s: int,
    inventory: Inventory | None = None,
    *,
    agreed: bool = False,
) -> FenceConfiguration:
    """Return the fence devices, topology levels and options of a CIB.

    `abilities`: what each agent can do. An agent without an entry counts as one with the usual actions. `epoch_s`: the
    time at which rules must hold. `inventory`: that of the document, if the caller has it. `agreed`: the DC's time
    counts for settings, as in a daemon.
    """
    settings = Reader.agreed(document, epoch_s) if agreed else Reader(document, epoch_s)
    inventory = inventory or Inventory.of(document)
    listed = {node.get("uname", ""): node for node in _nodes(document)}
    connected, remotes = inventory.remote_nodes, inventory.remote_machines
    nodes = {
        name: node.get("id", "")
        for name, node in listed.items()
        if node.get("type") != "remote" and name not in connected
    }
    attributes = {
        name: settings.all_own(listed[name], PARAMETERS) if name in listed else {}
        for name in (*nodes, *sorted(remotes))
    }
    devices: list[Device] = []
    problems: list[Problem | LevelProblem] = []
    agents: set[AgentId] = set()
    for primitive in inventory.fence_devices:
        if settings.meta(primitive, "target-role").word == "stopped":
            continue
        agent = AgentId("stonith", "", settings.definition(primitive).get("type", ""))
        agents.add(agent)
        device, mistakes = read(
            primitive.get("id", ""),
            agent,
            settings.parameters(primitive),
            priority=settings.meta(primitive, "priority").number,
            abilities=abilities.get(agent),
            unfences=settings.meta(primitive, "provides").word == "unfencing",
            barred=_barred(document, primitive, nodes, attributes, epoch_s),
        )
        devices.append(device)
        problems += mistakes
    levels, wrong = topology.read(
        (level.get("id", ""), {str(key): str(value) for key, value in level.attrib.items()})
        for level in xml.elements(xml.section(document, "fencing-topology"), "fencing-level")
    )
    limit = settings.option("fencing-timeout")
    watchdog = settings.option("fencing-watchdog-timeout")
    owned = [with_owner(device, attributes, levels, remotes) for device in devices]
    problems += [problem for _, problem in owned if problem is not None]
    return FenceConfiguration(
        devices=tuple(device for device, _ in owned),
        levels=tuple(levels),
        attributes=attributes,
        problems=(*problems, *wrong),
        agents=frozenset(agents),
        timeout_ms=limit.ms if limit.is_valid else 0,
        watchdog=watchdog.text.startswith("-") or watchdog.ms > 0,
        watchdog_ms=0 if watchdog.text.startswith("-") else watchdog.ms,
        remotes=remotes,
        enabled=settings.option("fencing-enabled").is_true,
        action=FenceAction(settings.option("fencing-action").word),
        monitor_ms=monitor_intervals(inventory.fence_devices, settings),
    )


def monitor_intervals(primitives: Iterable[etree._Element], settings: Reader) -> dict[str, int]:
    """Return the shortest interval of each primitive's monitors, including those of its template; 0 for none."""
    found = {}
    for primitive in primitives:
        operations = [*primitive.iter("op"), *settings.definition(primitive).iter("op")]
        intervals = [duration_ms(each.get("interval"), 0) for each in operations if each.get("name") == "monitor"]
        found[primitive.get("id", "")] = min((interval for interval in intervals if interval), default=0)
    return found


def where_running(document: etree._Element) -> dict[str, str]:
    """Return the node on which each fence device's resource is active, according to its last operation there."""
    found: dict[str, str] = {}
    for state in xml.elements(xml.section(document, xml.STATUS), "node_state"):
        if state.get("crmd") == "offline":
            continue
        for resource in cast("list[etree._Element]", _DEVICES(state)):
            if last_known_state(resource) is State.ACTIVE:
                found[resource.get("id", "")] = state.get("uname", "")
    return found


def _nodes(document: etree._Element) -> Iterator[etree._Element]:
    yield from xml.elements(xml.section(document, "nodes"), "node")


def _barred(
    document: etree._Element,
    primitive: etree._Element,
    nodes: Mapping[str, str],
    attributes: Mapping[str, Mapping[str, str]],
    epoch_s: int,
) -> frozenset[str]:
    """Return the nodes that may not use the device because of location constraints."""
    scores = dict.fromkeys(nodes, 0)
    for location in xml.elements(xml.section(document, "constraints"), "rsc_location"):
        if not _is_about(location, primitive.get("id", "")):
            continue
        if location.get("node") in scores:
            scores[location.get("node", "")] += properties.number(location.get("score"), 0)
        for rule in location.iterchildren("rule"):
            for name, identity in nodes.items():
                known = {"#uname": name, "#id": identity, "#kind": "cluster", **attributes[name]}
                if passes(rule, Context(epoch_s, attributes=known)):
                    scores[name] += properties.number(rule.get("score"), 0)
    return frozenset(name for name, score in scores.items() if score < 0)


def _is_about(location: etree._Element, device: str) -> bool:
    if location.get("rsc") is not None:
        return location.get("rsc") == device
    pattern = location.get("rsc-pattern")
    if pattern is not None:
        try:
            return re.search(pattern, device) is not None
        except re.error:
            return False
    return any(reference.get("id") == device for reference in location.iter("resource_ref"))

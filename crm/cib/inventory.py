"""Lists what the parts of a daemon need to know about all resources, in one pass over the configuration.

A pass over 10,000 primitives takes some 30 ms. Each part would otherwise make its own after every change.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from lxml import etree

from crm.cib import addresses, connections
from crm.cib.settings import Reader


@dataclass(frozen=True, slots=True)
class Inventory:
    """The resources of one version of the configuration. A primitive counts with the agent of its template."""

    histories: frozenset[str]
    """The names under which the cluster probes the primitives. `ID:` stands for the instances of a unique clone."""
    agents: tuple[connections.Agent, ...]
    """The agents in use, each once."""
    fence_devices: tuple[etree._Element, ...]
    addresses: tuple[str, ...]
    """The IP addresses that resources move between nodes, sorted."""
    remote_machines: frozenset[str]
    """The remote nodes that are machines of their own."""
    containers: Mapping[str, str]
    """The resource in which each guest and each bundle node runs."""

    @property
    def remote_nodes(self) -> frozenset[str]:
        return self.remote_machines.union(self.containers)

    @classmethod
    def of(cls, document: etree._Element) -> Inventory:
        """Read the resources of a CIB."""
        by_agent: dict[connections.Agent, list[etree._Element]] = {}
        devices: list[etree._Element] = []
        for primitive, agent in connections.agents(document):
            by_agent.setdefault(agent, []).append(primitive)
            if agent[0] == "stonith":
                devices.append(primitive)
        reader = Reader.agreed(document)
        containers = connections.containers(document)
        machines = frozenset(each.get("id", "") for each in by_agent.get(connections.REMOTE_AGENT, ()))
        primitives = {each.get("id", "") for found in by_agent.values() for each in found}
        unique_clones = filter(reader.is_unique, document.iterfind("configuration/resources/clone"))
        unique = {each.get("id", "") for clone in unique_clones for each in clone.iter("primitive")}
        return cls(
            histories=frozenset(primitives - unique).union(f"{name}:" for name in unique),
            agents=tuple(by_agent),
            fence_devices=tuple(devices),
            addresses=_addresses(reader, by_agent),
            remote_machines=machines.difference(containers),
            containers=containers,
        )


def _addresses(reader: Reader, by_agent: Mapping[connections.Agent, list[etree._Element]]) -> tuple[str, ...]:
    """Return the addresses that resources set.

    A rule may choose between addresses, so each of them counts.
    """
    primitives = (each for alike in by_agent.values() for each in alike)
    return tuple(sorted({address for each in primitives for address in addresses.possible(reader, each)}))

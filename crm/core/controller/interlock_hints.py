"""Lets the policy engine know what the interlock knows, so that it plans no start that would be refused."""

from collections.abc import Iterable, Iterator

from lxml import etree

from crm.cib import connections
from crm.core.controller import properties, status
from crm.core.controller.election import Facts
from crm.core.controller.interlock_guard import InterlockGuard
from crm.core.controller.status import Update
from crm.core.controller.transitions.graph import ResourceDefinition


def probes_after_boots(document: etree._Element, members: Iterable[Facts], guard: InterlockGuard) -> list[Update]:
    """Return the updates that make the cluster look for what ran on a member before it came back without a history.

    A crm that has lost its files looks like one that has booted, so the places stay taken until a probe. The usual
    probes free them, unless the configuration leaves some out.
    """
    taken = [(each, guard.taken_on(each.name)) for each in members if each.cold and not each.same_boot]
    if not any(names for _, names in taken) or _probes_everywhere(document):
        return []
    agents = {primitive.get("id"): agent for primitive, agent in connections.agents(document)}

    def probes() -> Iterator[Update]:
        for member, names in taken:
            identity = str(member.node_id)
            for name in names:
                agent = agents.get(name.partition(":")[0])
                if agent is not None and status.lrm_resource(document, identity, name) is None:
                    definition = ResourceDefinition(name, None, agent[0], agent[1] or None, agent[2])
                    yield status.Probe(identity, name, member.name, definition)

    return list(probes())


def _probes_everywhere(document: etree._Element) -> bool:
    limited = document.find("configuration/constraints/rsc_location[@resource-discovery]") is not None
    return properties.probes_at_startup(document) and not limited

"""Finds the resources that may be the same service as an agent that somebody wants to run by hand.

Only the claims of `agents.common.known_agents` can prove that two resources of one agent differ. A stopped or unmanaged
resource counts, too: its data are real, and it may run on another node.
"""

from collections.abc import Mapping

lazy from lxml.etree import _Element

from agents.common import known_agents
from agents.types import AgentId
from crm.cib import claims
from crm.cib.settings import Reader


def resources_like(cib: _Element, agent: AgentId, parameters: Mapping[str, str]) -> list[str]:
    """Return the ids of the primitives that may be this service."""
    settings = Reader(cib)
    nodes = ["", *(node.get("uname", "") for node in cib.iterfind("configuration/nodes/node"))]
    return [
        each.get("id", "")
        for each in cib.iterfind("configuration/resources//primitive")
        if any(
            _may_be_same(
                agent.type, parameters, settings.definition(each).get("type", ""), settings.parameters(each, node)
            )
            for node in nodes
        )
    ]


def _may_be_same(agent: str, given: Mapping[str, str], other: str, configured: Mapping[str, str]) -> bool:
    ours, theirs = _claims(agent, given), _claims(other, configured)
    if ours and theirs:
        return bool(ours & theirs)
    # An author often tests a copy of the agent, under another name.
    return bool(_names(agent) & _names(other)) or (bool(given) and given.items() <= configured.items())


def _claims(agent: str, parameters: Mapping[str, str]) -> set[str]:
    """Return the claimed values. Their kinds are ignored: one resource's data folder is another's mount point."""
    return {each.value for each in claims.claimed(known_agents.row(agent), parameters)}


def _names(agent: str) -> set[str]:
    return {agent.removesuffix(".service"), known_agents.split_version(agent)[0], *known_agents.row(agent).units}

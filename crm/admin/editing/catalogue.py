"""List the available agents and their descriptions.

The checks, completion and `crm ra` use a `Catalogue`. `Installed` is the catalogue of this node. Each agent runs once
to describe itself. If it does not, an `UnknownAgentError` says why.
"""

from typing import Final, Protocol

from agents.runner import catalog, metadata
from agents.runner.catalog import UnknownUnitsError
from agents.runner.metadata import AgentMetadata, MetadataError
from agents.runner.paths import AgentPaths, first_existing
from agents.types import AgentError, AgentId, Standard
from crm.admin.verbs.this_node import node_paths, this_machine

LISTED: Final = ("ocf", "lsb", "systemd", "service", "stonith", "heartbeat")
"""Classes whose agents can be listed."""


class UnknownAgentError(Exception):
    """Raised when there is no such agent on this node, or when it does not describe itself.

    The message has the agent and the reason.
    """


class Catalogue(Protocol):
    """Catalogue of the agents that a node has."""

    def standards(self) -> list[str]:
        """Return the classes of agents."""

    def providers(self) -> list[str]:
        """Return the providers of OCF agents."""

    def types(self, standard: str, provider: str = "") -> list[str]:
        """Return the names of the agents of a class (and provider). Raise UnknownUnitsError."""

    def describe(self, agent: AgentId) -> AgentMetadata:
        """Return the agent's description. Raise UnknownAgentError if there is none."""


class Installed:
    """Catalogue of the agents on this node, in the folders that its configuration names."""

    def __init__(self, paths: AgentPaths | None = None) -> None:
        self._paths = paths or node_paths()
        self._known: dict[AgentId, AgentMetadata] = {}
        self._lists: dict[tuple[str, str], list[str] | UnknownUnitsError] = {}

    def standards(self) -> list[str]:
        return list(LISTED)

    def providers(self) -> list[str]:
        return catalog.providers(self._paths)

    def types(self, standard: str, provider: str = "") -> list[str]:
        key = (standard, provider)
        if key not in self._lists:
            try:
                self._lists[key] = catalog.agents_of(self._paths, standard, provider)
            except UnknownUnitsError as error:
                self._lists[key] = error  # Each new try would cost a timeout.
        if isinstance(found := self._lists[key], UnknownUnitsError):
            raise found
        return found

    def describe(self, agent: AgentId) -> AgentMetadata:
        if agent not in self._known:
            try:
                self._known[agent] = metadata.load(agent, self._paths)
            except MetadataError as error:
                if agent.type in proposals(self, agent.standard, agent.provider) or self._has_file(agent):
                    raise UnknownAgentError(str(error)) from None
                # Another node may have it, so the message names the machine.
                raise UnknownAgentError(f"agent {agent} is not installed on {this_machine()}") from None
        return self._known[agent]

    def _has_file(self, agent: AgentId) -> bool:
        """Return whether there is a file of the agent, even if it is not executable."""
        fence = agent.standard == Standard.STONITH
        paths = self._paths
        found = paths.fence_candidates(agent.type) if fence else paths.ocf_candidates(agent.provider, agent.type)
        return first_existing(found) is not None


def proposals(catalogue: Catalogue, standard: str, provider: str = "") -> list[str]:
    """Return the names to propose for a class. An agent that is not among them may exist nevertheless."""
    try:
        return catalogue.types(standard, provider)
    except UnknownUnitsError:
        return []


def agent_of(standard: str, provider: str, kind: str) -> AgentId | None:
    """Return the id of an agent.

    None if this node cannot know it: its class cannot be listed, or its name cannot be a file name.
    """
    if standard not in LISTED:
        return None
    try:
        return AgentId.parse(":".join(part for part in (standard, provider, kind) if part))
    except AgentError:
        return None

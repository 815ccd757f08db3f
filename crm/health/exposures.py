"""Finds the services that others can read between the nodes, or that are open to everybody.

Theory of operation. `FINDERS` has one function for each kind of service. The health shows what they find, and
`crm cluster secure` (`crm.workflows.securing`) ends it. A value that a person has written, such as `tls=false` or
`listen=*`, is a decision, and no exposure. A service stays exposed until its servers use the new settings.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import StrEnum
from pathlib import PurePath
from typing import Final

from agents.common import known_agents
from agents.common.foreign_text import command_line
from agents.common.formats import replication_record
from crm.cib.options import VOLUME_WAY
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Step
from crm.health.row import Level
from crm.policy.model import ClusterState, Primitive
from crm.policy.replicas import copies, records
from crm.policy.replicas.copies import Copies
from crm.policy.values import truthy
lazy from agents.services.guests import migration_way

COMMAND: Final = ("crm", "cluster", "secure")
_EVERYBODY: Final = frozenset(("*", "0.0.0.0/0", "0.0.0.0/0.0.0.0", "::/0", "[::]/0"))


class Kind(StrEnum):
    """A kind of service. Each has its step in `crm.workflows.securing.work.STEPS`."""

    DATABASE = "database"
    REDIS = "cache"
    EXPORT = "export"
    VOLUME = "volume"
    MACHINE = "machine"


@dataclass(frozen=True, slots=True)
class Exposure:
    """`resource`: the id of a primitive. `code`: `TRAFFIC_READABLE` or `OPEN_TO_EVERYBODY`."""

    kind: Kind
    resource: str
    code: Code
    cause: str

    @property
    def finding(self) -> Finding:
        remedy = Step("To change that, after a question", command_line((*COMMAND, self.resource)))
        return Finding(self.code, Level.WARNING, self.resource, self.cause, remedy)


def read(state: ClusterState) -> list[Finding]:
    return [each.finding for each in find(state)]


def find(state: ClusterState) -> list[Exposure]:
    return [each for finder in FINDERS for each in finder(state)]


def _databases(state: ClusterState) -> Iterator[Exposure]:
    for data in (each for each in copies.read(state) if each.agent in records.KEEPERS):
        given, pending = data.parameters, _pending(data)
        if "tls" not in given or replication_record.PENDING_TLS in pending:
            cause = f"{data.name} replicates without verified TLS, so others on the network may read its rows."
            yield Exposure(Kind.DATABASE, data.name, Code.TRAFFIC_READABLE, cause)
        if "listen" not in given or replication_record.PENDING_NARROWER in pending:
            yield _listens_everywhere(Kind.DATABASE, data)


def _pending(data: Copies) -> set[str]:
    """Return the settings for which a running server needs a restart."""
    name = replication_record.PENDING.format(data.name)
    return {word for node in data.running for word in node.attributes.get(name, "").split(", ")}


def _caches(state: ClusterState) -> Iterator[Exposure]:
    """Only the wizard's Redis counts. The settings of any other are in a file that Vigil does not know."""
    for data in (each for each in copies.read(state) if each.agent == records.REDIS and each.meters):
        is_ours = PurePath(data.parameters.get("config", "")).name == "vigil.conf"
        if is_ours and "listen" not in state.operations.parameters(data.meters[0], None):
            cause = f"{data.name} replicates in clear text, so others on the network can read its values and password."
            yield Exposure(Kind.REDIS, data.name, Code.TRAFFIC_READABLE, cause)
            yield _listens_everywhere(Kind.REDIS, data)


def _listens_everywhere(kind: Kind, data: Copies) -> Exposure:
    return Exposure(kind, data.name, Code.OPEN_TO_EVERYBODY, f"{data.name} listens on all addresses of its servers.")


def _exports(state: ClusterState) -> Iterator[Exposure]:
    leaves = (each for top in state.resources for each in top.leaves() if not each.removed)
    exports = (each for each in leaves if known_agents.row(each.type).claim(known_agents.Kind.EXPORT))
    for name, export in {each.config_id: each for each in exports}.items():
        given = state.operations.parameters(export, None)
        if given.get("clientspec") in _EVERYBODY:
            cause = f"{name} exports {given.get('directory', 'its folder')} to everybody who reaches its node."
            yield Exposure(Kind.EXPORT, name, Code.OPEN_TO_EVERYBODY, cause)


def _volumes(state: ClusterState) -> Iterator[Exposure]:
    for each in _own(state, known_agents.VOLUME):
        if not each.meta.get(VOLUME_WAY):
            cause = f"{each.config_id} is a volume that replicates in clear text, so others on the network can read it."
            yield Exposure(Kind.VOLUME, each.config_id, Code.TRAFFIC_READABLE, cause)


def _machines(state: ClusterState) -> Iterator[Exposure]:
    members = [node.name for node in state.nodes if not node.is_remote]
    for each in _own(state, known_agents.MACHINE) if len(members) > 1 else ():
        given, name = state.operations.parameters(each, None), each.config_id
        if truthy(each.meta.get("allow-migrate", "")) and migration_way.is_readable(given, members):
            cause = f"{name} migrates in clear text, so others on the network can read its memory."
            yield Exposure(Kind.MACHINE, name, Code.TRAFFIC_READABLE, cause)


def _own(state: ClusterState, agent: known_agents.Row) -> list[Primitive]:
    leaves = (each for top in state.resources for each in top.leaves() if not each.removed)
    return [each for each in leaves if (each.provider, each.type) == (agent.provider, agent.type)]


FINDERS: Final[tuple[Callable[[ClusterState], Iterator[Exposure]], ...]] = (
    _databases,
    _caches,
    _exports,
    _volumes,
    _machines,
)

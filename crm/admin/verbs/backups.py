"""Finds what `crm backup` saves, and which node has the current copy of it.

Theory of operation. Nothing lists the services. Each look at the configuration finds them by their agents, so one that
is added later is included. Data that no backup can have are found, too, so that nobody takes them for saved.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from lxml.etree import _Element

from agents.backup.layout import CLUSTER, Kind, Subject
from agents.common import known_agents
from agents.common.durations import milliseconds
from agents.common.foreign_text import unescape_path
from agents.common.known_agents import Kind as Claim
from agents.common.secrecy import STASHED
from crm.cib import claims
from crm.cib.settings import Reader
from crm.policy.model import ClusterState, Node, Primitive
from crm.policy.replicas import copies, keepers
from crm.policy.replicas.folders import service_of
lazy from agents.backup import agent, retention
lazy from agents.runner.systemd.units import unit_name
lazy from agents.services.compose.facts import find_project

_DATABASES: Final = (
    (known_agents.POSTGRESQL, Kind.POSTGRESQL),
    (known_agents.MARIADB, Kind.MARIADB),
    (known_agents.REDIS, Kind.REDIS),
)
_WITH_DATA: Final = (Claim.DATA_FOLDER, Claim.MOUNT_POINT, Claim.MACHINE, Claim.DATABASE, Claim.POOL)


@dataclass(frozen=True, slots=True)
class Settings:
    """The resource of ocf:vigil:Backup. `parameters` have only marks for the secrets."""

    id: str
    parameters: Mapping[str, str]

    @property
    def repository(self) -> str:
        return self.parameters.get("repository", "")

    @property
    def site(self) -> str:
        return self.parameters.get("site", "")

    @property
    def keep(self) -> str:
        return self.parameters.get("keep") or retention.DEFAULT

    @property
    def scratch(self) -> str:
        return self.parameters.get("scratch") or agent.SCRATCH

    @property
    def every_s(self) -> int:
        return (milliseconds(self.parameters.get("every")) or 0) // 1000 or agent.EVERY_S

    @property
    def prove_every_s(self) -> int:
        return (milliseconds(self.parameters.get("prove_every")) or 0) // 1000 or agent.PROOF_EVERY_S

    @property
    def stashed(self) -> list[str]:
        return [name for name, value in self.parameters.items() if value == STASHED]


@dataclass(frozen=True, slots=True)
class Entry:
    """`held`: the resource that a restore stops. `holders`: the primitives that give a node the data.

    `mirror`: the clone of its mirror, if it has one.
    """

    subject: Subject
    held: str = ""
    holders: Sequence[str] = ()
    mirror: str = ""

    @property
    def name(self) -> str:
        return self.subject.name

    @property
    def has_data(self) -> bool:
        return bool(self.holders)


def find_settings(cib: _Element) -> Settings | None:
    for each in cib.iterfind("configuration/resources//primitive"):
        if (each.get("provider"), each.get("type")) == (known_agents.BACKUP.provider, known_agents.BACKUP.type):
            return Settings(each.get("id", ""), Reader(cib).parameters(each))
    return None


def list_entries(cib: _Element) -> list[Entry]:
    """Return all that is backed up. The cluster's configuration is the last."""
    settings, found = Reader(cib), dict[str, Entry]()
    tops = [each for each in cib.iterfind("configuration/resources/*") if each.tag != "template"]
    for top in tops:
        agents = map(settings.definition, top.iter("primitive"))
        if units := [unit_name(one.get("type", "")) for one in agents if one.get("class") in ("systemd", "service")]:
            projects = tuple(filter(None, map(find_project, units)))
            found[_id(top)] = Entry(Subject(_id(top), Kind.FILES, units=units, projects=projects), _id(top))
    for top, primitive in ((one, each) for one in tops for each in one.iter("primitive")):
        if kind := _kind_of(settings, top, primitive):
            given = {name: value for name, value in settings.parameters(primitive).items() if name != "password"}
            found[_id(primitive)] = Entry(Subject(_id(primitive), kind, parameters=given), _id(top), [_id(primitive)])
        elif entry := _with_folders(cib, settings, top, primitive, found):
            found[entry.name] = entry
    return [*found.values(), Entry(Subject(CLUSTER, Kind.CLUSTER))]


def _kind_of(settings: Reader, top: _Element, primitive: _Element) -> Kind | None:
    kinds = (kind for row, kind in _DATABASES if claims.uses(settings, primitive, row))
    return next(kinds, None) if settings.is_promotable(top) else None


def _with_folders(
    cib: _Element, settings: Reader, top: _Element, primitive: _Element, known: Mapping[str, Entry]
) -> Entry | None:
    """Return the entry of the service that a mirror or a volume belongs to, with those folders."""
    given, is_mirror = settings.parameters(primitive), claims.uses(settings, primitive, known_agents.FOLDERS)
    if is_mirror:
        user = service_of(cib, _id(top)) or given.get("service", "")
        folders = [*map(unescape_path, claims.words(given.get("paths", "")))]
    elif claims.uses(settings, primitive, known_agents.VOLUME):
        following = (each for each in cib.iter("rsc_colocation") if each.get("with-rsc") == _id(primitive))
        user = next((each.get("rsc", "") for each in following), "")
        folders = claims.words(given.get("folders", ""))
    else:
        return None
    tops = cib.iterfind("configuration/resources/*")
    name = next((_id(each) for each in tops if any(_id(inner) == user for inner in each.iter("*"))), "") if user else ""
    if not (name and folders):
        return None
    old = known.get(name) or Entry(Subject(name, Kind.FILES), name)
    excluded = (*old.subject.excluded, *claims.words(given.get("exclude", "")))
    subject = replace(old.subject, folders=(*old.subject.folders, *folders), excluded=excluded)
    return Entry(subject, name, (*old.holders, _id(primitive)), _id(top) if is_mirror else old.mirror)


def list_uncovered(cib: _Element, entries: Sequence[Entry]) -> Iterator[str]:
    """Yield the primitives that have data of which no backup is made."""
    settings, covered = Reader(cib), {each for entry in entries for each in entry.holders}
    for each in cib.iterfind("configuration/resources//primitive"):
        row = claims.row_of(settings, each)
        has_data = any(claim.kind in _WITH_DATA for claim in claims.of(settings, each))
        if _id(each) not in covered and (has_data or row in (known_agents.FOLDERS, known_agents.REDIS)):
            yield _id(each)


def list_members(state: ClusterState) -> list[Node]:
    return [each for each in state.nodes if each.online and not (each.unclean or each.is_remote)]


def list_instances(state: ClusterState, resource: str) -> list[Primitive]:
    """Return the instances of a primitive, or all of a resource at the top level."""
    return [leaf for top in state.resources for leaf in top.leaves() if resource in (top.id, leaf.config_id)]


def find_source(state: ClusterState, entry: Entry) -> str:
    """Return the node that certainly has the current data; "" if there is none. Without data, any member will do."""
    members = [each.name for each in list_members(state)] if state.quorate else []
    if not entry.has_data:
        running = (node.name for each in list_instances(state, entry.held) for node in each.active_nodes)
        return next((each for each in (*running, *members) if each in members), "")
    places = {_find_holder(state, each) for each in entry.holders}
    return places.pop() if len(places) == 1 and places <= set(members) else ""


def _find_holder(state: ClusterState, resource: str) -> str:
    instances = [each for each in list_instances(state, resource) if each.active_nodes]
    if instances and instances[0].agent != known_agents.VOLUME.name:
        instances = [each for each in instances if each.promoted_on]
    match instances:
        case [one] if len(one.active_nodes) == 1 and not (one.failed or one.start_pending or one.changing):
            name, record = one.active_nodes[0].name, keepers.record_of(state, resource)
            return name if record is None or record.primary == name else ""
    return ""


def is_disabled(cib: _Element, resource: str) -> bool:
    """Return whether a person has stopped a resource at the top level, or a part of it."""
    settings, tops = Reader(cib), (each for each in cib.iterfind("configuration/resources/*") if _id(each) == resource)
    return any(
        settings.meta(each, "target-role").text.lower() == "stopped" for top in tops for each in top.iter("primitive")
    )


def find_copies(state: ClusterState, resource: str) -> copies.Copies | None:
    return next((each for each in copies.read(state) if resource in (each.name, each.clone.id)), None)


def label(name: str) -> str:
    return "the cluster's configuration" if name == CLUSTER else name


def _id(element: _Element) -> str:
    return element.get("id", "")

"""Reads the results of the members' checks (`crm.health.checks`), for the status and the rehearsal alike.

Theory of operation. A result counts while it is young, its node is online, and the cluster relies on that node for that
resource. Facts that must be equal are compared here, among the results that count.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Final

from agents.checks import node_comparison
from agents.checks.check import SCRIPTS, Result, Topic, lacks_network
from agents.checks.problem import HostProblem, Unmet, missing, names_in, told_apart
from agents.common import package_versions
from agents.common.foreign_text import command_line
from agents.common.known_agents import CLOUD_ADDRESS, FOLDERS, VOLUME
from crm.api.status_answer import StatusAnswer
from crm.cib import claims
from crm.cib.records import left_out
from crm.cib.settings import Reader
from crm.policy import service_parts
from crm.policy.constraints import held_back
from crm.policy.model import INFINITY, ClusterState, Primitive
lazy from crm.policy.constraints.read import Constraints, read_constraints
lazy from crm.policy.hosts import Hosts

_PREVENT_A_START: Final = frozenset(
    (
        *(Unmet.PATH_MISSING, Unmet.PATH_UNUSABLE, Unmet.SOFTWARE_MISSING, Unmet.ACCOUNT_MISSING),
        *(Unmet.UNIT_UNUSABLE, Unmet.HOST_UNFIT, Unmet.PORT_TAKEN, Unmet.NO_NETWORK, Unmet.TEST_FAILED),
        *(Unmet.PORT_CLOSED, Unmet.PROVIDER_UNUSABLE),
        Unmet.NAME_STUCK,
    )
)
_FOLLOW: Final = "to let it follow"
_HELD: Final = ". So no other node takes it over"
_OUT_OF_CONTAINER: Final = (
    "copy the data out with podman cp or docker cp, and mount them there as a folder or a volume with a name"
)
_OFF_THE_HOST: Final = "keep the machine's UEFI settings and its TPM on shared storage"
_OF_THE_SERVICE: Final = (Unmet.NODES_DIFFER, Unmet.FILES_DIFFER, Unmet.STATE_STAYS, Unmet.HOST_IN_PATH, Unmet.NO_RIGHT)


@dataclass(frozen=True, slots=True)
class Checked:
    """One check of one node. `state`: pending, met, unmet, unknown (too old), or idle (a client without a question)."""

    node: str
    kind: str
    subject: str
    age_s: int
    state: str
    answered: tuple[str, ...] = ()

    @property
    def has_result(self) -> bool:
        return self.state not in ("pending", "unknown")

    @property
    def lacks_room(self) -> bool:
        return self.kind == Topic.ROOM and self.state == "unmet"


@dataclass(frozen=True, slots=True)
class Found:
    """An obstacle that counts. `bars_takeover`: its node does not run the resource, and could not start it."""

    check: Checked
    obstacle: HostProblem
    bars_takeover: bool = False
    is_accepted: bool = False
    """Whether the meta-attribute `accepted-conditions` names it, or `is_left_out` holds."""
    is_left_out: bool = False
    """Whether `crm protect --leave` has named its place."""


class Results:
    """`about`: the answer of the API's `status`."""

    def __init__(self, state: ClusterState, about: StatusAnswer) -> None:
        self._state = state
        online = {node.name for node in state.nodes if node.online and not node.unclean}
        rows = ((node, row) for node, each in about.conditions.items() if node in online for row in each)
        self._results = {_checked(node, row): Result.of(row) for node, row in rows}
        self.checks = tuple(self._results)

    def of(self, check: Checked) -> Result:
        return self._results[check]

    def overdue(self) -> list[Checked]:
        return [each for each in self.checks if each.state == "unknown" and self._is_relied_on(each)]

    def services_of(self, names: Sequence[str]) -> list[str]:
        """Return the whole services of some checked primitives, each once."""
        owners, tops = service_parts.owners(self._state.cib), (self._instances[each][0].outermost.id for each in names)
        return list(dict.fromkeys(owners.get(top, top) for top in tops))

    def is_known(self, subject: str, node: str) -> bool:
        """Return whether all checks of a primitive on a node have results that count."""
        own = [
            each for each in self.checks if (each.subject, each.node) == (subject, node) and each.kind != Topic.CLIENT
        ]
        return bool(own) and all(each.has_result and self._is_relied_on(each) for each in own)

    def names(self, check: Checked, thing: str) -> bool:
        """Return whether a check has an obstacle about something, and it does not count."""
        return any(
            thing in (each.thing, each.path) for each in self._results[check].obstacles
        ) and not self._is_relied_on(check)

    def found(self) -> Iterator[Found]:
        return (each for each in self.with_accepted() if not each.is_accepted)

    def with_accepted(self) -> Iterator[Found]:
        alike: dict[tuple[str, str], list[Checked]] = {}
        for check in (each for each in self.checks if each.state in ("met", "unmet")):
            alike.setdefault((check.kind, check.subject), []).append(check)
        told: dict[tuple[str, str, str, str], str] = {}
        for checks in (alike[key] for key in sorted(alike)):
            if any(self._obstacles(checks)):  # Only then are the constraints worth reading.
                counted = list(filter(self._is_relied_on, checks))
                for check, each in self._obstacles(counted):
                    if self._counts(check, each) and not self._is_repeated(check, each, told):
                        spare = bool(check.subject) and not self._runs(check.subject, check.node)
                        is_left = self._is_left_out(check.subject, each)
                        is_accepted = is_left or each.code in self._accepted(check.subject)
                        yield Found(check, each, spare and each.code in _PREVENT_A_START, is_accepted, is_left)

    def _stays(self, name: str, path: str, nodes: Sequence[str]) -> str:
        is_held = any(each.unit.id == name and path in each.places for each in self._holds)
        what = "does not follow it to another node" if path.startswith("/") else "only that container has"
        return f"it has state in {path} on {' and '.join(nodes)}, which {what}{_HELD if is_held else ''}"

    def _is_left_out(self, name: str, obstacle: HostProblem) -> bool:
        if obstacle.code not in (Unmet.STATE_STAYS, Unmet.HOST_IN_PATH, Unmet.NODES_DIFFER, Unmet.FILES_DIFFER):
            return False
        return left_out.has_place(self._instances[name][0].meta.get(left_out.LEFT_OUT, ""), obstacle.path)

    def _is_repeated(self, check: Checked, obstacle: HostProblem, told: dict[tuple[str, str, str, str], str]) -> bool:
        """Return whether another unit of the same service has reported this file. `told` remembers that."""
        thing = obstacle.item if obstacle.code is Unmet.VERSIONS_DIFFER else obstacle.path
        if obstacle.code not in (*_OF_THE_SERVICE, Unmet.VERSIONS_DIFFER) or not thing:
            return False
        key = self._instances[check.subject][0].outermost.id, obstacle.code, obstacle.node, thing
        return told.setdefault(key, check.subject) != check.subject

    def _obstacles(self, checks: Sequence[Checked]) -> Iterator[tuple[Checked, HostProblem]]:
        files = {each.node: self._results[each].files for each in checks}
        for check in checks:
            own = self._results[check].obstacles
            absent = sorted({*node_comparison.absent_files(files, check.node)} - {each.path for each in own})
            for each in (*told_apart(own), *(missing(check.subject, "file", path) for path in absent)):
                node = each.about if each.code is Unmet.PORT_CLOSED else check.node  # No node can try its own firewall.
                yield replace(check, node=node), each.on(node)
        if len(checks) > 1:
            oldest = replace(max(checks, key=lambda each: each.age_s), node="")
            yield from ((oldest, each) for each in _differences({each.node: self._results[each] for each in checks}))
            yield from ((oldest, each) for each in self._other_versions(checks))
        yield from self._left_behind(checks)

    def _other_versions(self, checks: Sequence[Checked]) -> Iterator[HostProblem]:
        versions = {each.node: self._results[each].versions for each in checks}
        for package, values in node_comparison.differences(versions):
            name, known = checks[0].subject, {node: own[package] for node, own in versions.items() if package in own}
            newest = [node for node, each in known.items() if each == package_versions.newest(known.values())]
            service = self._instances[name][0].outermost.id
            command = command_line(("crm", "protect", service))
            if not any(self._runs(name, node) for node in newest):
                command = f"{command_line(('crm', '--wait', 'resource', 'move', service, newest[0]))} && {command}"
            cause, remedy = f"the package {package} differs: {values}", "to give all nodes the newest version"
            yield HostProblem(Unmet.VERSIONS_DIFFER, cause, remedy, command, item=package)

    def _left_behind(self, checks: Sequence[Checked]) -> Iterator[tuple[Checked, HostProblem]]:
        """Yield the state that does not follow. It has no node, because it is the same fault after a move."""
        results = {each: self._results[each] for each in checks}
        for path in sorted({path for each in results.values() for path in each.written}):
            writers = [each for each, result in results.items() if path in result.written]
            contents = [
                each.contents.get(path, node_comparison.ABSENT)
                for each in results.values()
                if each.settings_since_s is not None
            ]
            if all(path in results[each].contents for each in writers) and not node_comparison.have_other_files(
                contents
            ):
                continue
            name, nodes = writers[0].subject, [each.node for each in writers]
            cause = self._stays(name, path, nodes)
            if remedy := _by_hand(writers[0], path):
                yield replace(writers[0], node=""), HostProblem(Unmet.STATE_STAYS, cause, remedy, path=path)
                continue
            # After a move, only a person knows whose files count. An application must not decide that, either.
            if self._has_moved(checks, nodes):
                remedy, source = f"{_FOLLOW}, name the node whose files count", "NODE"
            else:
                remedy, source = _FOLLOW, "" if path in results[writers[0]].chosen else nodes[0]
            has_drbd = all(each.has_drbd for each in results.values())
            command = self._following(self._instances[name][0].outermost.id, path, source, has_drbd=has_drbd)
            if folder := results[writers[0]].project_folder:  # Only this command knows the volumes of a project.
                remedy, command = _FOLLOW, command_line(("crm", "protect", "--compose", folder))
            yield replace(writers[0], node=""), HostProblem(Unmet.STATE_STAYS, cause, remedy, command, path)

    def _has_moved(self, checks: Sequence[Checked], writers: Sequence[str]) -> bool:
        """Return whether a service has written on several nodes, or now runs on another one than its data."""
        return len(writers) > 1 or any(
            self._runs(each.subject, each.node) for each in checks if each.node not in writers
        )

    def _following(self, service: str, path: str, source: str, *, has_drbd: bool) -> str:
        """Return the command that lets a place follow. The proposal adds it to a volume, or makes one if it can.

        The command is refused without a source if another node has files there. No check looks for those.
        """
        cib = self._state.cib
        tops = (service_parts.tops(cib)[name] for name in service_parts.outside(cib, [service]))
        agents = [claims.row_of(Reader(cib), each) for top in tops for each in top.iter("primitive")]
        by_proposal = FOLDERS not in agents and (has_drbd or VOLUME in agents)
        place = () if by_proposal else ("--data" if VOLUME in agents else "--folder", path)
        return command_line(("crm", "protect", service, *place, *(("--source", source) if source else ())))

    def is_moved_by_provider(self, name: str) -> bool:
        return any(each.type == CLOUD_ADDRESS.type for each in self._instances.get(name, ()))

    def _accepted(self, name: str) -> list[str]:
        return names_in(self._instances[name][0].meta.get("accepted-conditions", "")) if name else []

    def _counts(self, check: Checked, obstacle: HostProblem) -> bool:
        name = check.subject
        if not name:
            return True
        if obstacle.code is Unmet.NO_ANSWER:
            own = (found for each, found in self._results.items() if (each.node, each.subject) == (check.node, name))
            return self._runs(name, obstacle.about) and not any(map(lacks_network, own))
        if obstacle.code is Unmet.PORT_CLOSED:
            spare = self._state.nodes_by_name.get(check.node.lower())
            is_up = spare is not None and spare.online and not (spare.unclean or spare.maintenance)
            return is_up and self.may_run(name, check.node) and not self._runs(name, check.node)
        if obstacle.code is Unmet.MISROUTED:
            return self._runs(name, check.node)
        if obstacle.code is Unmet.PORT_TAKEN:
            return not self._runs(name, check.node)
        if obstacle.code in (Unmet.NOT_SHARED, Unmet.STATE_STAYS, Unmet.HOST_IN_PATH, Unmet.UNOBSERVED):
            return sum(self.may_run(name, node.name) for node in self._state.nodes) > 1
        return not obstacle.about or self.may_run(name, obstacle.about)

    def _is_relied_on(self, check: Checked) -> bool:
        if not check.subject:
            return True
        alike = self._instances.get(check.subject)
        if not alike or alike[0].meta.get("target-role", "").lower() == "stopped":
            return False
        if all(each.maintenance for each in alike):
            return False
        is_worked_on = self._state.nodes_by_name[check.node.lower()].maintenance
        return check.kind == Topic.CLIENT or (not is_worked_on and self.may_run(check.subject, check.node))

    def _runs(self, name: str, node: str) -> bool:
        return any(place.name == node for each in self._instances[name] for place in each.active_nodes)

    def may_run(self, name: str, node: str) -> bool:
        needed = self._with_primaries(self._instances[name][0])
        return self._runs(name, node) or all(self._hosts.of(each.config_id, [node]) for each in needed)

    def _with_primaries(self, rsc: Primitive) -> list[Primitive]:
        """Return a primitive and those beside which it must run. An address needs no node that its database avoids."""
        found = [rsc]
        for each in found:
            for tie in self._constraints.colocations:
                if tie.score >= INFINITY and tie.dependent.outermost is each.outermost:
                    found += [leaf for leaf in tie.primary.leaves()[:1] if leaf not in found]
        return found

    @cached_property
    def _holds(self) -> list[held_back.Hold]:
        return list(held_back.read(self._state))

    @cached_property
    def _constraints(self) -> Constraints:
        return read_constraints(self._state)

    @cached_property
    def _hosts(self) -> Hosts:
        return Hosts(self._state.cib)

    @cached_property
    def _instances(self) -> dict[str, list[Primitive]]:
        found: dict[str, list[Primitive]] = {}
        for rsc in self._state.all_resources:
            if isinstance(rsc, Primitive) and not rsc.removed:
                found.setdefault(rsc.config_id, []).append(rsc)
        return found


def _by_hand(check: Checked, path: str) -> str:
    """Return the remedy for a place that no command can let follow; "" for the others."""
    if not path.startswith("/"):  # CONTAINER:PATH (`agents.services.units.writes.layers`)
        return _OUT_OF_CONTAINER
    return _OFF_THE_HOST if check.kind == Topic.MACHINE else ""


def _differences(results: Mapping[str, Result]) -> Iterator[HostProblem]:
    """Yield what differs between some nodes, each thing once."""
    told = set()
    for name, values in node_comparison.differences({node: each.shared for node, each in results.items()}):
        told.add(name)
        yield HostProblem(Unmet.NODES_DIFFER, f"{name} differs: {values}", "make it equal on all nodes", item=name)
    files = {node: each.files for node, each in results.items()}
    told.update(path for node in files for path in node_comparison.absent_files(files, node))
    # `files` does not tell since when they differ. Only the checks that read settings know that.
    found = {path: (list[str](), False) for path, _ in node_comparison.differences(files)}
    scripts = {path for path in found if path.endswith(SCRIPTS)}  # With another one, a failover starts another release.
    able = {node: each for node, each in results.items() if each.settings_since_s is not None}
    found |= {path: (lacking, is_new) for path, lacking, is_new in _of_settings(able) if path not in told}
    for path, (lacking, is_new) in _without_harmless(found, results, able).items():
        cause = f"{path} differs between the nodes" + (f": it is missing on {' and '.join(lacking)}" if lacking else "")
        code = Unmet.NODES_DIFFER if is_new or path in scripts else Unmet.FILES_DIFFER
        yield HostProblem(code, cause, "to compare", command_line(("crm", "cluster", "diff", path)), path)


def _of_settings(results: Mapping[str, Result]) -> Iterator[tuple[str, list[str], bool]]:
    marks = {node: each.settings for node, each in results.items()}
    return node_comparison.setting_differences(marks, [each.settings_since_s or 0 for each in results.values()])


def _without_harmless(
    found: Mapping[str, tuple[list[str], bool]], results: Mapping[str, Result], able: Mapping[str, Result]
) -> dict[str, tuple[list[str], bool]]:
    """Leave out the files that a package has generated, and those that differ only in an order without meaning."""
    own = node_comparison.generated_everywhere(each.generated for each in able.values())
    equal = node_comparison.equal_but_for_order(each.unordered for each in results.values())
    return {
        path: (lacking, is_new)
        for path, (lacking, is_new) in found.items()
        if path not in equal and (is_new or path not in own)
    }


def _checked(node: str, row: Mapping[str, Any]) -> Checked:
    young = "unmet" if row["obstacles"] else "met" if row["checked"] else "pending"
    if young == "met" and row["kind"] == Topic.CLIENT and not row["answered"]:
        young = "idle"
    state = "unknown" if row["age_s"] > row["limit_s"] else young
    return Checked(node, row["kind"], row["subject"], row["age_s"], state, tuple(row["answered"]))

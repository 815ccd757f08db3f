"""The one rule for knowledge that may be old: where somebody else may have acted, the cluster looks before it acts.

Theory of operation. `OCCASIONS` is the table of these situations. Each row finds the resources and nodes to look at,
and names the actions that wait. `crm.policy.reprobes` adds the looks to the DC's graph. A look that brings news enters
the status section and ends the transition, so the next decision knows it.

The rows read only the CIB and the finished plan. So it does not matter which client or timer has ended a maintenance,
or which member was the DC when it began: the DC notes in each node's attribute `#unwatched` what is not managed.

The executor applies the same rule to an agent that cannot see its service (`crm.core.executor.missing_agent`).
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property
from typing import Final

from agents.common.known_agents import MACHINE, row
from crm.cib.history import NOT_RUNNING
from crm.cib.records import reprobes
from crm.cib.records.reprobes import EVERYTHING, THIS_NODE, Finding
from crm.cib.settings import Reader
from crm.cib.states import State, state_of
from crm.policy.actions.model import Action
from crm.policy.model import ClusterState, Node, Primitive, Resource
from crm.policy.resources.meta import is_fence_device

_PROMOTED: Final = 8
_BEGINNING: Final = ("start", "promote")


class Wait(Enum):
    """The actions that wait for a look."""

    START = auto()
    """The start and the promotion. The stop after a failure runs beside the looks, so a recovery takes no longer."""
    SERVICE = auto()
    """All actions of the service, and those that are ordered before them."""
    TOGETHER = auto()
    """As `SERVICE`, but for the looks at all services of this kind, because one result can change the place of all."""
    DEPARTURE = auto()
    """Only the shutdown of the node, or the stop of its connection. That waits for every look at the node."""


class Situation:
    """The state of a cluster and the actions of its graph, arranged for the rows of the table."""

    def __init__(self, state: ClusterState, actions: list[Action]) -> None:
        self.state = state
        self.actions = actions

    @cached_property
    def instances(self) -> dict[str, list[Primitive]]:
        """The primitives that can run without the cluster, by the id of their history."""
        found: dict[str, list[Primitive]] = {}
        for rsc in self.state.all_resources:
            if isinstance(rsc, Primitive) and not (rsc.is_deleted or rsc.is_connection or is_fence_device(rsc)):
                found.setdefault(name_of(rsc), []).append(rsc)
        return found

    @cached_property
    def unmanaged(self) -> frozenset[str]:
        """The ids of the primitives that the cluster leaves to a person, on any node."""
        return frozenset(each.config_id for alike in self.instances.values() for each in alike if _is_left(each))

    @cached_property
    def manages_nothing(self) -> bool:
        alike = self.instances.values()
        return bool(self.unmanaged) and not any(not (each.removed or _is_left(each)) for some in alike for each in some)

    @cached_property
    def beginning(self) -> frozenset[str]:
        """The resources that the graph starts or promotes. A further instance of an anonymous clone does not count."""
        return frozenset(
            name_of(each.rsc)
            for each in self.actions
            if each.task in _BEGINNING and isinstance(each.rsc, Primitive)
            if each.rsc.unique or each.task == "promote"
        )

    @cached_property
    def stopping(self) -> frozenset[Resource | None]:
        return frozenset(each.rsc for each in self.actions if each.task == "stop")

    @cached_property
    def departures(self) -> dict[Node, Action]:
        """The nodes that leave the cluster while their machines may run on, each with the action that lets it go."""
        found: dict[Node, Action] = {}
        started = {each.rsc for each in self.actions if each.task == "start"}
        for each in self.actions:
            if each.task == "do_shutdown" and each.node is not None:
                found[each.node] = each
            elif each.task == "stop" and isinstance(rsc := each.rsc, Primitive) and not each.pseudo:
                remote = rsc.remote_node
                if remote is not None and not (remote.is_guest or rsc.failed or rsc in started):
                    found[remote] = each
        return found

    def left_alone_on(self, node: Node) -> frozenset[str]:
        """Return the words of `#unwatched` that hold for a node now."""
        words = frozenset((EVERYTHING,)) if self.manages_nothing else self.unmanaged
        return words | {THIS_NODE} if node.maintenance and self.instances else words

    def elsewhere(self, name: str) -> Iterator[tuple[str, Node]]:
        """Yield a resource with each node on which it does not count as active. For a clone, yield all nodes."""
        rsc = self.instances[name][0]
        return ((name, node) for node in self.state.nodes if not rsc.unique or node not in rsc.active_nodes)


def name_of(rsc: Primitive) -> str:
    """Return the id of a primitive's history. The instances of an anonymous clone share it."""
    return rsc.id if rsc.unique else rsc.config_id


def state_on(instances: Iterable[Primitive], node: Node) -> State:
    """Return the state of a resource on a node."""
    return state_of(next((each.history[node].xml for each in instances if node in each.history), None))


def lacks_software(instances: Iterable[Primitive], node: Node) -> bool:
    """Return whether the latest probe on a node has missed the software or the settings of a resource."""
    histories = (each.history[node].entries for each in instances if node in each.history)
    return any(entries and entries[-1].finds_no_software for entries in histories)


def _is_left(rsc: Primitive) -> bool:
    return not (rsc.managed or rsc.removed or rsc.is_held)


# --- the occasions ----------------------------------------------------------------------------------------------------


def _managed_again(situation: Situation) -> Iterator[tuple[str, Node]]:
    """Yield what the cluster manages again, after maintenance, `is-managed=false` or a failure that blocked it."""
    for node in situation.state.nodes:
        marked = reprobes.unwatched(node.attributes)
        ended = marked - situation.left_alone_on(node) if marked and not situation.manages_nothing else frozenset()
        for name, alike in _named_by(situation, ended):
            if any(each.managed for each in alike):
                yield name, node


def _leaving(situation: Situation) -> Iterator[tuple[str, Node]]:
    """Yield what a person may have started on a node that leaves. Nobody can look there when the maintenance ends.

    What counts as active there stays so, because the person may have stopped it only for a moment.
    """
    for node in situation.departures:
        for name, alike in _named_by(situation, reprobes.unwatched(node.attributes) | situation.left_alone_on(node)):
            if not any(node in each.active_nodes for each in alike):
                yield name, node


def _named_by(situation: Situation, words: frozenset[str]) -> Iterator[tuple[str, list[Primitive]]]:
    """Yield the resources that words of `#unwatched` stand for, each with its instances."""
    whole = not words.isdisjoint((EVERYTHING, THIS_NODE))
    for name, alike in situation.instances.items() if words else ():
        if whole or alike[0].config_id in words:
            yield name, alike


def _vanished(situation: Situation) -> Iterator[Primitive]:
    """Yield the resources that the graph recovers, after a monitor has missed them or their promoted role."""
    for failed in situation.state.failed_ops:
        rsc, entry = failed.resource, failed.entry
        if entry.operation != "monitor" or not entry.interval_ms or entry.rc not in (0, NOT_RUNNING):
            continue
        missed = entry.expected_rc == _PROMOTED or (rsc.unique and entry.expected_rc == 0 and entry.rc == NOT_RUNNING)
        # With `on-fail=stop` it starts only after a clean-up, which deletes the failure.
        ends = rsc.unique and rsc.id in situation.instances and state_on([rsc], failed.node) is State.DIED
        if missed and (_awaits_recovery(situation, rsc) or (ends and rsc in situation.stopping)):
            yield rsc


def _awaits_recovery(situation: Situation, rsc: Primitive) -> bool:
    """Return whether the graph begins a resource that has not been well since its failure."""
    name = name_of(rsc)
    if name not in situation.beginning or name not in situation.instances:
        return False
    alike = situation.instances[name]
    places = [(each, node) for each in alike for node in (each.active_nodes if each.unique else each.promoted_on)]
    return not places or any(each.failed or state_on([each], node) is State.DIED for each, node in places)


def _is_machine(rsc: Primitive) -> bool:
    return rsc.allow_migrate or bool(rsc.launched)


def _vanished_service(situation: Situation) -> Iterator[tuple[str, Node]]:
    for rsc in _vanished(situation):
        yield from () if _is_machine(rsc) else situation.elsewhere(name_of(rsc))


def _vanished_machine(situation: Situation) -> Iterator[tuple[str, Node]]:
    for rsc in _vanished(situation):
        yield from situation.elsewhere(name_of(rsc)) if _is_machine(rsc) else ()


def _found_elsewhere(situation: Situation) -> Iterator[tuple[str, Node]]:
    """Yield the node that a resource has vanished from, if it runs on another one.

    It counts as failed there until a stop or a probe. So `multiple-active` would restart the only copy.
    """
    for failed in situation.state.failed_ops:
        rsc = failed.resource
        if len(rsc.active_nodes) > 1 and rsc.unique and rsc.id in situation.instances:
            states = {node: state_on([rsc], node) for node in rsc.active_nodes}
            if states.get(failed.node) is State.DIED and State.ACTIVE in states.values():
                yield rsc.id, failed.node


def _migration_failed(situation: Situation) -> Iterator[tuple[str, Node]]:
    for failed in situation.state.failed_ops:
        if failed.entry.operation in ("migrate_to", "migrate_from") and _awaits_recovery(situation, failed.resource):
            yield from situation.elsewhere(name_of(failed.resource))


def _source_may_run(situation: Situation) -> Iterator[tuple[str, Node]]:
    """Yield the source of a failed migration, if the graph stops the resource there (`refused_migrations`)."""
    for failed in situation.state.failed_ops:
        rsc, node = failed.resource, failed.node
        if failed.entry.operation == "migrate_to" and name_of(rsc) in situation.instances and node in rsc.history:
            latest = rsc.history[node].entries[-1].operation == "migrate_to"
            if latest and rsc in situation.stopping and not node.shutdown:
                yield name_of(rsc), node


def _host_lost(situation: Situation) -> Iterator[tuple[str, Node]]:
    """Yield the machines of a lost node. A person may have migrated them, and then switched the node off."""
    for node in situation.state.nodes:
        for rsc in node.running if node.unclean else ():
            migrates = isinstance(rsc, Primitive) and rsc.allow_migrate and rsc.unique
            if migrates and rsc.id in situation.beginning and rsc.id in situation.instances:
                yield from situation.elsewhere(rsc.id)


def _of_libvirt(situation: Situation, task: str) -> Iterator[Primitive]:
    """Yield the machines with this action. One click in virt-manager may have moved them since their last monitor."""
    for each in situation.actions:
        rsc = each.rsc if each.task == task and not each.pseudo else None
        if not isinstance(rsc, Primitive) or row(rsc.type).manager != MACHINE.manager:
            continue
        if rsc.unique and rsc.id in situation.instances:
            yield rsc


def _machine_starts(situation: Situation) -> Iterator[tuple[str, Node]]:
    for rsc in _of_libvirt(situation, "start"):
        yield from situation.elsewhere(rsc.id)


def _machine_stops(situation: Situation) -> Iterator[tuple[str, Node]]:
    """Yield all nodes for a healthy machine that is to end. Its stop would also succeed on a node that it has left."""
    for rsc in _of_libvirt(situation, "stop"):
        if len(rsc.active_nodes) == 1 and not rsc.failed and rsc.id not in situation.beginning:
            yield from ((rsc.id, node) for node in situation.state.nodes)


def _findings(situation: Situation) -> Iterator[tuple[str, Node, Finding]]:
    """Yield what the checks of spare nodes have found about managed resources (`crm.core.controller.spare_checks`)."""
    for node in situation.state.nodes:
        for name, finding in () if node.maintenance else reprobes.findings(node.attributes):
            if any(each.managed for each in situation.instances.get(name, ())):
                yield name, node, finding


def _copy_reported(situation: Situation) -> Iterator[tuple[str, Node]]:
    """Yield the copies that a check has found. A cluster that only reports them still starts no further one.

    The places that the status knows are looked at, too, because the resource may have been moved.
    """
    state = situation.state
    for name, node, finding in _findings(situation):
        if finding is Finding.RUNNING and (
            name in situation.beginning or reprobes.recovers(Reader(state.cib, state.now))
        ):
            yield name, node
            yield from (
                (name, known) for each in situation.instances[name] if each.unique for known in each.active_nodes
            )


def _software_changed(situation: Situation) -> Iterator[tuple[str, Node]]:
    for name, node, finding in _findings(situation):
        unrecorded = finding is Finding.MISSING and not lacks_software(situation.instances[name], node)
        if unrecorded or finding is Finding.REPAIRED:
            yield name, node


@dataclass(frozen=True, slots=True)
class ReprobeTrigger:
    """A situation in which the status section may be outdated. `places` yields the id of a history, and a node."""

    name: str
    places: Callable[[Situation], Iterable[tuple[str, Node]]]
    wait: Wait


OCCASIONS: Final = (
    ReprobeTrigger(reprobes.SPARE_CHECK, _software_changed, Wait.START),
    ReprobeTrigger(reprobes.SPARE_CHECK, _copy_reported, Wait.SERVICE),
    ReprobeTrigger(reprobes.MANAGED_AGAIN, _managed_again, Wait.TOGETHER),
    ReprobeTrigger("found-elsewhere", _found_elsewhere, Wait.SERVICE),
    ReprobeTrigger("machine-vanished", _vanished_machine, Wait.SERVICE),
    ReprobeTrigger("vanished", _vanished_service, Wait.START),
    ReprobeTrigger(reprobes.SOURCE_CHECK, _source_may_run, Wait.SERVICE),
    ReprobeTrigger("migration-failed", _migration_failed, Wait.START),
    ReprobeTrigger("host-lost", _host_lost, Wait.START),
    ReprobeTrigger("machine-starts", _machine_starts, Wait.START),
    ReprobeTrigger("machine-stops", _machine_stops, Wait.SERVICE),
    ReprobeTrigger("leaving", _leaving, Wait.DEPARTURE),
)
"""If several rows name the same resource and node, the first one counts."""

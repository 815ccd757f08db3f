"""Say before a commit what an edit would start, stop, move, restart or fence.

The policy engine decides twice: with the current and with the edited configuration. It repeats this until the cluster
is idle. Actions that would happen without the edit are left out. The parameters in the configuration are complete
(`masked=False`). Otherwise, the start of a trace would look like a restart.

A user who types `resource stop web` knows that web stops. `Plan.others` has the other resources that would stop,
briefly or permanently. Fence devices are not among them: a device serves no client, and each member can use it wherever
it runs. `crm.admin.verbs.fence.fence_reach` knows when an edit costs fencing.
"""

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree

from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.replicas import data_loss
from crm.cib import connections
from crm.forecast.review import power_cuts, unmonitored
from crm.forecast.review.next_transitions import following
from crm.policy.agent_values import doubts
from crm.policy.forecast import LOST_QUORUM, agent_decides, fencing_decides, left_to_agents, until_idle
from crm.policy.model import Bundle, Clone, Primitive, Role
from crm.policy.numbering import Numbering
from crm.policy.reasons.held_up import HeldUp, held_up
from crm.policy.render.summary import Change
from crm.policy.schedule import Transition, schedule

MAX_RESOURCES: Final = 1000
"""Maximum number of resources.

In larger clusters the decision takes too long for every edit. `crm --preview` shows it in any case. The limit does not
apply while an edit can cost data.
"""
VOTES: Final = "This assumes that the other nodes keep their quorum."
MIDWAY: Final = "The cluster decides again when a remote node comes or goes. Services may then get other nodes."
MEASURING: Final = (
    "The cluster decides again whenever an agent changes an attribute. Services may then get other nodes."
)
LAST_MOMENT: Final = "It depends on timing which services start elsewhere before the quorum ends."
_DISTURBING: Final = frozenset({"Stop", "Move", "Restart", "Migrate", "Demote", "Recover"})
_LEAVING: Final = frozenset({"Move", "Migrate"})


@dataclass(frozen=True, slots=True)
class Disturbed:
    """Running resource that would stop, briefly or permanently.

    `within`: its own ids and those of its groups and clones.
    """

    what: str
    within: frozenset[str] = frozenset()
    leaves: frozenset[str] = frozenset()
    """Nodes that the resource leaves although it keeps running: it moves, or another instance runs elsewhere."""
    ends: bool = False
    """True if the resource runs nowhere afterwards. For an instance of a clone: if no instance runs, or if this one is
    promoted and none will be."""
    name: str = ""
    """The resource as a service, for sentences: `web`, or `db as primary` if only its promoted role ends."""
    meant: bool = False
    """True if the edit itself says that the resource stops: by its target role, or because it is deleted."""


@dataclass(frozen=True, slots=True)
class Step:
    """One action. `change`: Fence, Start, Stop, Move... `where` has the format of `crm_simulate`: `n1 -> n2`.

    `origin` and `destination` are the nodes before and after it. `blocked`: it is due, but cannot happen.
    """

    change: str
    what: str
    where: str
    origin: str = ""
    destination: str = ""
    blocked: bool = False


@dataclass(frozen=True, slots=True)
class Plan:
    """Result of an edit. `lines` have the format of `crm_simulate`."""

    lines: tuple[str, ...]
    disturbed: tuple[Disturbed, ...]
    steps: tuple[Step, ...] = ()
    unwatched: str = ""
    """Sentences about services that the cluster leaves alone, and whose remote node ends."""
    notes: tuple[str, ...] = ()
    """Sentences about what the edit asks for, and the cluster puts off."""
    held: tuple[HeldUp, ...] = ()
    """Services that have to stop, but wait for a resource that the cluster leaves alone."""
    depends_on: tuple[str, ...] = ()
    """Sentences about steps whose outcome an agent decides."""
    unknown: tuple[doubts.Doubt, ...] = ()
    """Attributes that may end with a resource that stops. What depends on them may stop, too."""

    @property
    def warnings(self) -> tuple[str, ...]:
        """Return the sentences about effects that no step shows."""
        return tuple(filter(None, (self.unwatched, *self.notes)))

    @property
    def fenced(self) -> tuple[str, ...]:
        return tuple(each.what for each in self.steps if each.change == "Fence")

    def others(self, named: Collection[str] = ()) -> tuple[str, ...]:
        """Return what would be disturbed apart from the named resources and nodes.

        Resources that leave a named node do not count, because that is why the user named it.
        """
        wanted = set(named)
        found = (
            each.what
            for each in self.disturbed
            if not each.within & wanted and not (each.leaves and each.leaves <= wanted)
        )
        return tuple(dict.fromkeys(found))

    def lost(self, named: Collection[str] | None = None) -> tuple[str, ...]:
        """Return the resources that would run nowhere, although the edit does not stop them: all, or the named ones."""
        ending = (each for each in self.disturbed if each.ends and not each.meant)
        found = (each.name for each in ending if named is None or not each.within.isdisjoint(named))
        return tuple(name for name in dict.fromkeys(found) if not self.holds(name))

    def holds(self, service: str) -> bool:
        """Return whether a service keeps running for now, because its stop has to wait."""
        return any(service in each.services for each in self.held)


Later = Sequence[Callable[[DocumentTarget], object]]
"""Further changes of a command, such as the second half of a restart. Each follows when the cluster is idle."""


def course(
    cib: etree._Element,
    first: Transition,
    later: Later = (),
    *,
    masked: bool = False,
    earlier: etree._Element | None = None,
) -> list[Transition]:
    """Return `first` and all transitions after it. `masked`: see `schedule`. `earlier`: the CIB before the edit."""
    now_s = first.state.now
    found = [first]
    for change in later:
        cib = deepcopy(cib)
        found += until_idle(cib, found[-1], now_s, masked=masked, earlier=earlier)
        change(DocumentTarget(cib, check=False))
        found.append(schedule(cib, now_s, masked=masked))
    return [*found, *following(cib, found[-1], now_s, masked=masked, earlier=earlier)]


def of(
    base: etree._Element, root: etree._Element, later: Later = (), *, limit: int | None = MAX_RESOURCES
) -> Plan | None:
    """Return what the edit would start, stop or fence. None if the cluster is too large for a quick decision."""
    if limit is not None and sum(1 for _ in root.iter("primitive")) > limit and not data_loss.is_possible(base):
        return None
    now_s = int(time.time())
    first = schedule(root, now_s, masked=False)
    kept = unmonitored.kept_connections(first.state)
    configured = connections.remote_nodes(base) if kept else ()
    notes = tuple(text for name, text in kept.items() if name in configured)
    # A resource moves again only after its live migration has ended on the source. That stop has no line.
    arriving = any(isinstance(rsc, Primitive) and rsc.dangling_sources for rsc in first.state.all_resources)
    if not first.summary.changes and not first.summary.fencing and not arriving and not later:
        return Plan((), (), notes=notes)
    transitions = course(root, first, later, earlier=base)
    anyway = course(base, schedule(base, now_s, masked=False))
    fresh, fenced = _new_changes(transitions, anyway), _new_fencing(transitions, anyway)
    held = tuple(held_up(transitions[-1]))
    waiting_anyway = held_up(anyway[-1]) if held else []
    notes += tuple(str(each) for each in held if each not in waiting_anyway)
    roles = _roles_after(transitions[-1])
    last = {each.resource.id: each for each in fresh if not each.blocked}
    back = {name for name, each in last.items() if each.change == "Start"}
    disturbed = tuple(
        _disturbed(each, roles, back=each.resource.id in back)
        for each in fresh
        if each.change in _DISTURBING and each.resource.standard != "stonith"
    )
    lines = (*(f"  * {line}" for line in fenced.values()), *map(_line, fresh))
    steps = (*(Step("Fence", node, "") for node in fenced), *map(_step, fresh))
    unknown = tuple(each for each in _doubts(transitions) if each.stops)
    left = " ".join(unmonitored.on_remote_nodes(first.state, {(each.change, each.what) for each in steps}))
    return Plan(lines, disturbed, steps, left, notes, held, depends_on(transitions), unknown)


def depends_on(transitions: list[Transition]) -> tuple[str, ...]:
    """Return sentences about what the policy engine cannot know."""
    started = left_to_agents(action for each in transitions for action in each.synapses)
    cut = power_cuts.nodes(transitions)
    voting = any(node.name in cut and node.online and not node.is_remote for node in transitions[0].state.nodes)
    votes = [VOTES] if voting and transitions[-1].state.quorate else []
    votes += [LAST_MOMENT] if any(each.state.cib.get(LOST_QUORUM) for each in transitions) else []
    changes = [each for one in transitions for each in one.summary.changes if not each.blocked]
    connects = any(each.resource.is_connection and each.change != "Migrate" for each in changes)
    placed = any(each.destination is not None and not each.resource.is_connection for each in changes)
    midway = [MIDWAY] if placed and connects else []
    measured = dict.fromkeys(map(str, _doubts(transitions)))
    moves = measured and any(each.change == "Move" for each in changes)
    midway += [MEASURING] if moves or any(map(doubts.change_node_by_node, transitions)) else []
    return (*map(agent_decides, started), *measured, *map(fencing_decides, sorted(cut)), *votes, *midway)


def _doubts(transitions: list[Transition]) -> tuple[doubts.Doubt, ...]:
    return doubts.of((each, each.synapses) for each in transitions)


def _new_changes(transitions: list[Transition], anyway: list[Transition]) -> list[Change]:
    known = {(key, each.blocked) for key, each in _changes(anyway).items()}
    return [each for key, each in _changes(transitions).items() if (key, each.blocked) not in known]


def _changes(transitions: list[Transition]) -> dict[tuple[str, str, str], Change]:
    """Return each change once. A change may be blocked at first, so its last transition counts."""
    numbering = Numbering(transitions[0].state)
    planned = [each for one in transitions for each in numbering.of(one.state, _as_executed(one))]
    ended = numbering.ended(power_cuts.stops(transitions))
    gone = {(each.resource.id, _step(each).origin) for each in ended}
    kept = (each for each in planned if not each.blocked or (each.resource.id, _step(each).origin) not in gone)
    return {(each.change, each.resource.id, each.details): each for each in (*kept, *ended)}


def _as_executed(transition: Transition) -> list[Change]:
    """Return the changes of a transition. A stop that the graph leaves out is blocked, whatever the summary says."""
    stopped = {action.rsc for action in transition.synapses if action.task == "stop"}
    return [
        replace(each, blocked=True) if each.change == "Stop" and each.resource not in stopped else each
        for each in map(Change.with_role_on_its_node, transition.summary.changes)
    ]


def _new_fencing(transitions: list[Transition], anyway: list[Transition]) -> dict[str, str]:
    """Return the line of each node that is only fenced because of the edit."""
    planned = {line for each in anyway for line in each.summary.fencing}
    # The DC does not fence a remote node that nobody was ever connected to (`crm.core.controller.remote.Newcomers`).
    new = {node.name for node in transitions[0].state.nodes if node.is_remote}
    new -= {node.name for node in anyway[0].state.nodes}
    found = (pair for each in transitions for pair in zip(each.summary.fenced, each.summary.fencing, strict=True))
    return {node: line for node, line in found if line not in planned and node not in new}


def _line(change: Change) -> str:
    return f"  * {change.change} {change.resource.id} ({change.details.strip()}){' blocked' if change.blocked else ''}"


def _step(change: Change) -> Step:
    origin, destination = ("" if node is None else node.name for node in (change.origin, change.destination))
    return Step(change.change, change.resource.id, change.details.strip(), origin, destination, change.blocked)


def _roles_after(last: Transition) -> dict[str, Role]:
    """Return the highest role of each primitive that runs after the last transition, by its id in the configuration."""
    found: dict[str, Role] = {}
    for rsc in last.state.all_resources:
        if isinstance(rsc, Primitive) and last.plan.node[rsc.index] is not None:
            name = _service_of(rsc)
            found[name] = max(found.get(name, Role.STARTED), last.plan.next_role[rsc.index])
    return found


def _service_of(rsc: Primitive) -> str:
    """Return the id in the configuration. The containers, addresses and connections of a bundle count as the bundle."""
    return rsc.parent.id if isinstance(rsc.parent, Bundle) else rsc.config_id


def _disturbed(change: Change, roles: Mapping[str, Role], *, back: bool) -> Disturbed:
    """Describe a change. `back`: the resource starts again in a later transition."""
    rsc: Primitive = change.resource
    within = {rsc.id, rsc.config_id}
    parent, cloned = rsc.parent, False
    while parent is not None:
        within |= {parent.id, parent.id.partition(":")[0]}
        cloned = cloned or isinstance(parent, Clone | Bundle)
        parent = parent.parent
    leaves = {node.name for node in rsc.active_nodes} if cloned or change.change in _LEAVING else set()
    target = rsc.meta.get("target-role", "").lower()
    meant = rsc.removed or target == "stopped"
    role = roles.get(_service_of(rsc))
    deposed = role is not None and role is not Role.PROMOTED and rsc.role is Role.PROMOTED
    meant = meant or (deposed and target in ("unpromoted", "slave"))
    ends = deposed or (change.change == "Stop" and (role is None or not (cloned or back)))
    name = f"{rsc.config_id} as primary" if deposed else _service_of(rsc)
    return Disturbed(rsc.id, frozenset(within), frozenset(() if ends else leaves), ends, name, meant)

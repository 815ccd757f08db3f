"""Explains a cluster's decisions about one resource in sentences.

Theory of operation. An `Explanation` runs the policy engine once more, with explanations switched on. It reads the
recorded reasons: every change of a score with its cause (`Contribution`), what decided between equal nodes
(`Decision`), and the reasons of actions. Each answer is a list of lines. Indented lines are details.

If a resource has no node, `conflict` finds a minimal set of constraints that causes this. That costs one assignment of
the cluster for each constraint concerned, so it is done only when somebody asks.
"""

from collections.abc import Sequence
from functools import cached_property
from typing import Final

from lxml.etree import _Element

from crm.cib.history import DONE, read_entry
from crm.policy.constraints.read import Constraints
from crm.policy.model import (
    INFINITY,
    Assignment,
    Bundle,
    Choice,
    Clone,
    ClusterState,
    Decision,
    Group,
    Node,
    NodeKind,
    Primitive,
    Resource,
    Role,
)
from crm.policy.reasons import facts
from crm.policy.reasons.conflict import Conflict, Conflicts
from crm.policy.reasons.facts import find_resource, lineage
from crm.policy.reasons.hands_off import failures, stopped_after, why_hands_off
from crm.policy.reasons.placement import FOR_ROLES, FailedThere, NodeView, Placement, is_to_be_stopped
from crm.policy.reasons.planned import Hindered, PlannedActions, Reasoned
from crm.policy.reasons.words import listed, place_of, signed, stopped_by_role, why_chosen
from crm.policy.replicas import holds
from crm.policy.schedule import Transition, schedule
from crm.policy.values import ROLE_NAMES, show_score

MAX_CONFLICTS: Final = 10
"""Number of resources in one answer for which conflicts are searched. Each search assigns the whole cluster anew."""


class Explanation:
    """Answers questions about one scheduling run.

    Unknown names raise `KeyError`; `explain_text` turns them into a sentence.
    """

    def __init__(
        self,
        state: ClusterState,
        constraints: Constraints,
        assignment: Assignment,
        transition: Transition,
    ) -> None:
        self.state = state
        self.locations = constraints.locations
        self.colocations = constraints.colocations
        self.assignment = assignment
        self.placement = placement = Placement(state, assignment)
        self._conflicts = Conflicts(state, self.locations, self.colocations)
        self._planned = PlannedActions(transition, constraints, lambda rsc: placement.why_nowhere(rsc, depth=1))

    @classmethod
    def of(cls, cib: _Element, now: int) -> Explanation:
        """Return the explanation of a CIB. The policy engine runs as in the cluster itself, with all values visible."""
        transition = schedule(cib, now, masked=False, explain=True)
        return cls(transition.state, transition.constraints, transition.assignment, transition)

    # --- looking up ---------------------------------------------------------------------------------------------------

    def resource(self, name: str) -> Resource:
        """Return a resource by its id. The id of a cloned resource means its clone. Raise KeyError if there is none."""
        return find_resource(self.state, name)

    @cached_property
    def exit_reasons(self) -> list[tuple[str, _Element]]:
        """The recorded operations that have an exit reason, each with the name of its node."""
        return [
            (str(state.get("uname")), entry)
            for state in self.state.cib.iterfind("status/node_state")
            for entry in state.iterfind("lrm/lrm_resources/lrm_resource/lrm_rsc_op")
            if entry.get("exit-reason")
        ]

    def node(self, name: str) -> Node:
        return self.state.nodes_by_name[name.lower()]

    # --- why is it here -----------------------------------------------------------------------------------------------

    def why_here(self, rsc: Resource) -> list[str]:
        """Explain why a resource, or each of its parts, is on its node."""
        said: list[str] = []
        for leaf in rsc.leaves():
            node = self.placement.node_of(leaf)
            if node is not None:
                self._say_here(said, leaf, node)
        return _once(said) if said else self.why_stopped(rsc)

    def _say_here(self, said: list[str], leaf: Primitive, node: Node) -> None:
        decision = self.assignment.decisions.get(leaf)
        choice = decision.choice if decision is not None else Choice.BEST_SCORE
        role = self.placement.next_role(leaf)
        as_role = f" as {ROLE_NAMES[role]}" if role in (Role.PROMOTED, Role.UNPROMOTED) else ""
        view = self.placement.view(leaf, node)
        if choice is Choice.UNMANAGED:
            reason = why_hands_off(self.state, leaf)
            failed = failures(self.state, leaf) if leaf.failed and not leaf.blocked else ""
            if failed:
                said.append(f"{leaf.id} has failed (its {failed}), and the cluster leaves it alone: {reason}.")
            else:
                said.append(f"{leaf.id} stays on {node.name}: {reason}.")
            return
        if self._planned.runs_after(leaf):
            starting = leaf.pending_operation == "start" and leaf.pending_node is node
            there = node in leaf.active_nodes and node is not leaf.partial_migration_target
            verb = "is starting" if starting else "stays" if there else "will run"
            partner = self._partner(leaf, node) if choice is Choice.ONLY_USABLE else None
            if partner is not None:
                self._say_with(said, leaf, partner, f"{leaf.id} {verb} on {node.name}{as_role}")
                return
            said.append(f"{leaf.id} {verb} on {node.name}{as_role}: {why_chosen(choice, node, leaf)}.")
        else:
            self._say_not_started(said, leaf)
            if not self.state.quorate and self.state.options.no_quorum_policy != "ignore":
                # Without quorum, the chosen node is of no interest.
                return
            said.append(f"  Its node would be {node.name}: {why_chosen(choice, node, leaf)}.")
        self._say_score(said, leaf, view)
        if leaf.pending_operation == "start" and leaf.pending_node is node:
            limit_ms = int(self.state.operations.meta(leaf, "start", 0)[1]["timeout"])
            since = facts.pending_since(self.state, leaf)
            began = f" (it began at {facts.clock(since)})" if since else ""
            said.append(f"  its start may take {limit_ms / 1000:g} s{began}")
        for left in leaf.active_nodes:
            if left is not node:
                said.append(f"  it leaves {left.name}: {self._why_left(leaf, left, view)}")
        self._say_role(said, leaf, node)
        if choice is Choice.ONLY_USABLE:
            for other in self.placement.views(leaf):
                inside = other.node.kind is NodeKind.BUNDLE and not leaf.exclusive_discovery
                if other.node is not node and other.obstacle is not None and not inside:
                    said.append(f"  not {other.node.name}: {other.obstacle}")

    def _partner(self, leaf: Primitive, node: Node) -> Primitive | None:
        """Return the resource whose colocation alone keeps `leaf` off all other nodes; None if there are
        other reasons.
        """
        found: Primitive | None = None
        for other in self.placement.views(leaf):
            inside = other.node.kind is NodeKind.BUNDLE and not leaf.exclusive_discovery
            if other.node is node or inside:
                continue
            ban = next((change for change in other.contributions if change.result <= -INFINITY), None)
            if ban is None or ban.cause.kind != "colocation" or self.placement.node_state(other.node) is not None:
                return None
            primary = self.state.by_id.get(ban.cause.detail)
            found = (
                next((each for each in primary.leaves() if self.placement.node_of(each) is node), None)
                if primary
                else None
            )
        return found

    def _say_with(self, said: list[str], leaf: Primitive, partner: Primitive, beginning: str) -> None:
        """Explain that a resource must run with another one, and why that one is on its node."""
        groups = [each.id for each in lineage(leaf) if isinstance(each, Group) and each in lineage(partner)]
        said.append(f"{beginning}, because it must be with {partner.id}{f' (group {groups[0]})' if groups else ''}.")
        if not any(sentence.startswith(f"{partner.id} ") for sentence in said):
            node = self.placement.node_of(partner)
            if node is not None:
                self._say_here(said, partner, node)

    def _say_not_started(self, said: list[str], leaf: Primitive) -> None:
        reason = self._planned.why_not_started(leaf)
        verb = "is to stop" if leaf.active_nodes else "is not started"
        said.append(Reasoned.of(f"{leaf.id} {verb}", f": {reason}" if reason else ""))

    def _why_left(self, leaf: Primitive, left: Node, chosen: NodeView) -> str:
        """Return why a resource leaves a node where it is active."""
        view = self.placement.view(leaf, left)
        if view.obstacle is not None:
            return view.obstacle
        if view.score is not None and chosen.score is not None and view.score < chosen.score:
            return (
                f"{chosen.node.name} has the higher score ({show_score(chosen.score)} against {show_score(view.score)})"
            )
        if len(leaf.active_nodes) == 1 and not leaf.stickiness:
            return f"{chosen.node.name} is as good, and no resource-stickiness keeps it where it is"
        return f"it is to be active on one node, and that is {chosen.node.name}"

    def _say_score(self, said: list[str], leaf: Resource, view: NodeView) -> None:
        if view.score is None:
            return
        parts = [change for change in view.contributions if change.change and change.cause.kind not in FOR_ROLES]
        if not parts:
            said.append(f"  score of {leaf.id} on {view.node.name}: {show_score(view.score)}")
            return
        said.append(f"  score of {leaf.id} on {view.node.name}: {show_score(view.score)}, made of")
        for change in parts:
            amount = f"= {show_score(change.result)}" if change.replaces else signed(change.change)
            said.append(f"    {amount:>10}  {self.placement.describe(change)}")

    def _say_role(self, said: list[str], leaf: Primitive, node: Node) -> None:
        """Explain why an instance is promoted or not (spec: Promotable clones)."""
        instance = next((rsc for rsc in lineage(leaf) if rsc in self.assignment.promotion), None)
        if instance is None:
            return
        score = self.assignment.promotion[instance]
        promoted = self.placement.next_role(leaf) is Role.PROMOTED
        nobody = self.placement.why_not_promoted(leaf.top)
        if nobody is not None:
            said.append(f"  not promoted: {nobody}")
        elif promoted:
            said.append(f"  promoted, because its promotion score, {show_score(score)}, is among the highest")
        elif doubt := holds.reason(self.state, leaf.top, node):
            said.append(f"  not promoted, whatever the preferences: {doubt}")
        elif score < 0:
            said.append(f"  not promoted: its promotion score is {show_score(score)}, which is below 0")
        else:
            said.append(f"  not promoted: its promotion score is {show_score(score)}, and others come first")
        for change in self.placement.contributions(instance, node):
            if change.cause.kind in FOR_ROLES:
                said.append(f"    {signed(change.change):>10}  {self.placement.describe(change)}")

    # --- why not there ------------------------------------------------------------------------------------------------

    def why_not(self, rsc: Resource, node: Node) -> list[str]:
        """Explain why a resource does not run on a node, or why it does."""
        said: list[str] = []
        leaves = rsc.leaves()
        if any(self.placement.node_of(leaf) is node for leaf in leaves):
            for leaf in leaves:
                if self.placement.node_of(leaf) is node:
                    self._say_here(said, leaf, node)
        elif isinstance(rsc, Clone | Bundle):
            self._say_instances_not(said, rsc, node)
        else:
            for leaf in leaves:
                self._say_not(said, leaf, node)
        return _once(said)

    def _say_not(self, said: list[str], leaf: Primitive, node: Node) -> None:
        view = self.placement.view(leaf, node)
        if view.obstacle is not None:
            said.append(f"{leaf.id} cannot run on {node.name}: {view.obstacle}.")
            return
        chosen, decision = self.placement.node_of(leaf), self.assignment.decisions.get(leaf)
        if chosen is None or decision is None:
            said.append(f"{leaf.id} could run on {node.name}, but it is stopped.")
            said += self.why_stopped(leaf)
            return
        best = self.placement.view(leaf, chosen)
        if decision.choice is not Choice.UNMANAGED and not self._planned.runs_after(leaf):
            self._say_not_started(said, leaf)
        if decision.choice is Choice.UNMANAGED:
            said.append(f"{leaf.id} stays on {chosen.name}: {why_hands_off(self.state, leaf)}.")
        elif best.score is not None and view.score is not None and best.score > view.score:
            said.append(
                f"{leaf.id} could run on {node.name}, but {chosen.name} has the higher score "
                f"({show_score(best.score)} against {show_score(view.score)})."
            )
            self._say_score(said, leaf, best)
            self._say_score(said, leaf, view)
        else:
            said.append(
                f"{leaf.id} could run on {node.name} just as well: {self._between(leaf, decision, chosen, node)}."
            )

    def _between(self, leaf: Primitive, decision: Decision, chosen: Node, other: Node) -> str:
        """Describe why the chosen node was preferred to another one with the same score."""
        load = decision.load
        if decision.choice in (Choice.LOAD, Choice.NAME) and load[chosen.index] != load[other.index]:
            return (
                f"when it was placed, {chosen.name} had {load[chosen.index]} resources assigned "
                f"and {other.name} {load[other.index]}"
            )
        return why_chosen(decision.choice, chosen, leaf)

    def _say_instances_not(self, said: list[str], rsc: Clone | Bundle, node: Node) -> None:
        """Explain why a clone has no instance on a node: by the clone's own score, or by the reason of
        each instance.
        """
        down = self.placement.node_state(node)
        if down is not None:
            said.append(f"No instance of {rsc.id} can run on {node.name}: {down}.")
            return
        view = self.placement.view(rsc, node)
        if view.score is None or view.score < 0:
            said.append(f"No instance of {rsc.id} can run on {node.name}: {view.obstacle}.")
            return
        unplaced = [leaf for leaf in rsc.leaves() if self.placement.node_of(leaf) is None]
        if not unplaced:
            number, where = (
                (rsc.clone_max, place_of(self.assignment, rsc)) if isinstance(rsc, Clone) else self._replicas(rsc)
            )
            said.append(f"All instances that {rsc.id} may have ({number}) are placed: {where}.")
        for leaf in unplaced[:1]:
            self._say_not(said, leaf, node)

    def _replicas(self, bundle: Bundle) -> tuple[int, str]:
        """Return how many replicas there are, and where their containers run."""
        nodes = (self.placement.node_of(replica.container) for replica in bundle.replicas)
        names = sorted({node.name for node in nodes if node is not None})
        return len(bundle.replicas), f"on {listed(names)}"

    # --- why is it stopped --------------------------------------------------------------------------------------------

    def why_stopped(self, rsc: Resource) -> list[str]:
        """Explain why a resource, or a part of it, will not run."""
        said: list[str] = []
        leaves = rsc.leaves()
        idle = [leaf for leaf in leaves if self.placement.node_of(leaf) is None]
        if isinstance(rsc, Clone) and not rsc.unique and len(idle) == len(leaves):
            # All instances have the same reason.
            idle = list({leaf.config_id: leaf for leaf in reversed(idle)}.values())[::-1]
        nowhere: dict[tuple[str, ...], list[str]] = {}
        views: dict[str, list[NodeView]] = {}
        explained: list[str] = []
        for leaf in idle:
            if self._say_stopped(said, leaf):
                explained.append(leaf.id)
            else:
                views[leaf.id] = self._each_node(leaf)
                reasons = tuple(
                    f"  {each.node.name}: {each.obstacle or 'nothing forbids it'}" for each in views[leaf.id]
                )
                nowhere.setdefault(reasons, []).append(leaf.id)
        for reasons, names in nowhere.items():
            partner = next((each for each in explained if all(each in view.partners for view in views[names[0]])), "")
            if partner and reasons:
                said.append(f"{listed(names)} must be with {partner}.")
                continue
            explained += names
            said.append(f"{listed(names)} cannot run anywhere:")
            said += reasons
        self._say_blocked(said, rsc)
        if not said:
            said.append(f"{rsc.id} is not stopped: it is {place_of(self.assignment, rsc)}.")
        return _once(said)

    def _say_stopped(self, said: list[str], leaf: Primitive) -> bool:
        """Say what keeps a resource stopped on all nodes. Return False if each node has a reason of its own."""
        index, options = leaf.index, self.state.options
        if is_to_be_stopped(leaf):
            said.append(f"{leaf.id} is stopped because {stopped_by_role(self.state, leaf)}.")
        elif options.stop_all_resources:
            said.append(f"{leaf.id} is stopped because of the cluster option stop-all-resources.")
        elif options.fencing_enabled and not self.state.has_fence_device:
            said.append(f"{leaf.id} is not started because fencing is enabled and there is no fencing device.")
        elif not self.assignment.managed[index] or self.assignment.blocked[index]:
            said.append(f"{leaf.id} is not active and stays stopped: {why_hands_off(self.state, leaf)}.")
        elif failed := stopped_after(self.state, leaf):
            said.append(f"{leaf.id} is stopped because its {failed}, and on-fail=stop keeps it stopped.")
        else:
            return False
        return True

    def _each_node(self, leaf: Primitive) -> list[NodeView]:
        """Return the view of a resource on each node that concerns it."""
        views = self.placement.views(leaf)
        return [each for each in views if each.node.kind is not NodeKind.BUNDLE or leaf.exclusive_discovery]

    def _say_blocked(self, said: list[str], rsc: Resource) -> None:
        """Explain why assigned primitives do not start."""
        for leaf in rsc.leaves():
            if self.placement.node_of(leaf) is not None and not self._planned.runs_after(leaf):
                said += self._planned.sentences(leaf)

    def changes(self, rsc: Resource) -> bool:
        """Return whether the transition does anything to a resource, or puts its restart off."""
        return any(self._planned.of(leaf) or leaf in self._planned.awaits_rollout for leaf in rsc.leaves())

    def starts_elsewhere(self, rsc: Resource) -> tuple[str, ...]:
        """Return the nodes on which a part of a resource will run, but does not run now."""
        places = ((leaf, self.placement.node_of(leaf)) for leaf in rsc.leaves())
        return tuple(dict.fromkeys(node.name for leaf, node in places if node and node not in leaf.active_nodes))

    def to_start(self, leaf: Primitive) -> str:
        """Return the node on which the transition starts a resource that does not run; "" if it does not start it."""
        node = self.placement.node_of(leaf)
        return node.name if node is not None and not leaf.active_nodes and self._planned.runs_after(leaf) else ""

    def obstacles(self, leaf: Primitive, *, with_failures: bool = True) -> list[str]:
        """Return the reasons that keep a resource off the online nodes, each once.

        If the resource has a node, return what its start waits for. Empty if its target-role is Stopped.
        """
        if is_to_be_stopped(leaf):
            return []
        if self.placement.node_of(leaf) is not None:
            return list(filter(None, [self._planned.why_not_started(leaf)]))
        members = [
            view for view in self.placement.views(leaf) if view.node.online and view.node.kind is NodeKind.CLUSTER
        ]
        found = dict.fromkeys(view.obstacle for view in members if view.obstacle)
        return [each for each in found if with_failures or not isinstance(each, FailedThere)]

    # --- why does it restart ------------------------------------------------------------------------------------------

    def why_restarts(self, rsc: Resource) -> list[str]:
        """Explain what the transition does to a resource."""
        said: list[str] = []
        for leaf in rsc.leaves():
            said += self._planned.sentences(leaf)
        if not said:
            said.append(f"The cluster does nothing about {rsc.id} by itself.")
        return _once(said)

    # --- what is in conflict ------------------------------------------------------------------------------------------

    def conflict(self, rsc: Resource) -> Conflict | None:
        """Return a minimal set of constraints that leaves a resource no node.

        Return None if it has a node, or if constraints are not the cause.
        """
        return self._conflicts.of(rsc)


def _once(said: list[str]) -> list[str]:
    """Return the lines without repeated sentences.

    Indented details may repeat, because two scores can consist of the same parts.
    """
    kept: list[str] = []
    for line in said:
        if line.startswith(" ") or line not in kept:
            kept.append(line)
    return kept


# --- for people -------------------------------------------------------------------------------------------------------


def explain_text(cib: _Element, resource: str, node: str | None, now: int) -> str:
    """Explain where a resource runs or, if `node` is given, why it does not run there.

    An unknown name gives a sentence that says so.
    """
    return _text(Explanation.of(cib, now), resource, node, conflicts=True)


def explain_each(cib: _Element, resources: Sequence[str], node: str | None, now: int) -> list[str]:
    """Return the texts of `explain_text` for several resources. The cluster is scheduled once for all of them.

    Only the first `MAX_CONFLICTS` texts name a minimal set of constraints.
    """
    explanation = Explanation.of(cib, now)
    return [_text(explanation, each, node, conflicts=place < MAX_CONFLICTS) for place, each in enumerate(resources)]


def _text(explanation: Explanation, resource: str, node: str | None, *, conflicts: bool) -> str:
    try:
        rsc = explanation.resource(resource)
    except KeyError:
        return f"There is no resource '{resource}'."
    try:
        where = explanation.node(node) if node is not None else None
    except KeyError:
        return f"There is no node '{node}'."
    return "\n".join(explain(explanation, rsc, where, conflicts=conflicts))


def explain(explanation: Explanation, rsc: Resource, node: Node | None, *, conflicts: bool = True) -> list[str]:
    """Return the sentences about a resource, or about why it is not on that node.

    `conflicts`: search for a minimal set of constraints that leaves the resource no node.
    """
    said = _words_of_agents(explanation.exit_reasons, rsc)
    if node is not None:
        return [*explanation.why_not(rsc, node), *said]
    if blocked := _blocked_members(rsc):
        # The other members only wait for the blocked ones.
        waiting = [leaf.id for leaf in rsc.leaves() if leaf not in blocked]
        lines = [line for leaf in blocked for line in explanation.why_here(leaf)]
        return [*lines, f"{listed(waiting)} must wait for that (group {rsc.id}).", *said]
    parts = [explanation.why_here(rsc)]
    idle = [leaf for leaf in rsc.leaves() if explanation.placement.node_of(leaf) is None]
    if idle:
        parts.append(explanation.why_stopped(rsc))
        if isinstance(rsc, Group) and len(idle) < len(rsc.leaves()):
            # The question is about the stopped members. For the running ones, name only the node.
            parts = [parts[1], [line for line in parts[0] if not line.startswith(" ")]]
        conflict = explanation.conflict(rsc) if conflicts else None
        # One constraint is named in the sentences above, and one command takes back all bans that were made by hand.
        manual = conflict is not None and all(
            each.startswith((facts.PREFER, facts.BAN)) for each in conflict.constraints
        )
        if conflict is not None and len(conflict.constraints) > 1 and not manual:
            parts.append(list(conflict.sentences))
    if explanation.changes(rsc):
        parts.append(explanation.why_restarts(rsc))
    lines = parts[0]
    for part in parts[1:]:
        lines += [line for line in part if not _is_said(line, lines)]
    return [*lines, *said]


def _blocked_members(rsc: Resource) -> list[Primitive]:
    """Return the members of a group that have failed and are blocked, if other members wait for them."""
    blocked = [leaf for leaf in rsc.leaves() if leaf.blocked and leaf.failed]
    return blocked if isinstance(rsc, Group) and len(blocked) < len(rsc.leaves()) else []


def _is_said(line: str, lines: Sequence[str]) -> bool:
    """Return whether a line repeats an earlier line, or its reason."""
    reasons = (each.because for each in lines if isinstance(each, Reasoned) and each.because)
    return line in lines or (isinstance(line, Hindered) and line.because in reasons)


def _words_of_agents(exit_reasons: Sequence[tuple[str, _Element]], rsc: Resource) -> list[str]:
    """Return the agents' messages about the recorded failures, without repetition."""
    names = {leaf.config_id for leaf in rsc.leaves()}
    said: dict[tuple[str, str], list[str]] = {}
    for node, entry in exit_reasons:
        history, words = entry.getparent(), facts.without_stamps(entry.get("exit-reason", "").strip())
        if history is None or not words or (history.get("id") or "").partition(":")[0] not in names:
            continue
        if (read := read_entry(entry)).status != DONE or read.rc != read.expected_rc:
            places = said.setdefault((str(entry.get("operation")), words), [])
            places += [node] if node not in places else []
    return [f"{what} failed on {listed(places)}: {words}" for (what, words), places in said.items()]

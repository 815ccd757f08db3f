"""Swap the roles of a primary and a standby, and leave no constraint.

Theory of operation. A switchover has four steps:

    check    a forecast shows that the standby is promoted, and that it stays so without a constraint
    wait     until the standby has caught up; nothing has changed so far
    swap     with a move of the promoted role that ends by itself
    follow   wait until the old primary follows, and clear the move

The cluster carries out the swap as one ordinary decision. So it ends with one primary if this command dies.
"""

import time
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs import lifecycle, unmanaged
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.constraints.bans import read_bans
from crm.admin.verbs.problems import NOT_SO, UNSAFE, VerbError
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.replicas.catching_up import Change, Tell, at_rest
from crm.admin.verbs.resources import find, find_node, state_in, state_of
from crm.admin.verbs.target import Target, read
from crm.cib.dates import show_utc
from crm.policy import needs, service_parts
from crm.policy.model import Bundle, Clone, ClusterState, Resource
from crm.policy.replicas import copies, folders, records
from crm.policy.replicas.records import Progress

SWAP_S: Final = 300.0
"""Least time for the swap itself, and for the old primary to follow. The move ends after it."""
_ELECTED: Final = 100
"""The promotion score that MariaDB's agent gives to the primary."""
_KEEP_THEIR_SCORES: Final = (records.REDIS, records.MARIADB)


@dataclass(frozen=True, slots=True)
class Switch:
    """A switchover of a promotable clone or bundle. `primaries`: the nodes where it is promoted before."""

    resource: str
    primaries: tuple[str, ...]
    node: str
    service: str = ""
    """The resource whose folders these are. Its own move would hold the primary back."""

    def begin(self, target: Target, lasts_s: float = SWAP_S) -> None:
        """Make the cluster swap the roles."""
        if self.service:
            moves.clear(target, self.service, force=True, node=self.primaries[0])
        until = show_utc(int(time.time() + lasts_s))
        moves.move(target, self.resource, self.node, until=until, promoted=True, may_stay=True)

    def end(self, target: Target) -> None:
        moves.clear(target, self.resource, self.node, promoted=True)

    def keep(self, target: Target, state: ClusterState) -> None:
        """Let the new primary keep its role without a constraint, for a caller that has moved the role itself."""
        _set_attributes(target, self.node, _lasting_scores(state, self))

    def is_done(self, state: ClusterState) -> bool:
        return self.node in moves.active_on(find(state, self.resource), promoted=True)


def switch_over(target: Target, resource: str, node: str | None, limit_s: float, tell: Tell | None = None) -> Switch:
    """Make a standby the primary, by default the one with the most data. `tell` gets what the command waits for.

    Raise VerbError: not-so or exists if it is impossible, and unsafe if the standby does not catch up within `limit_s`.
    Nothing has changed then. After failed or timeout, the message says where the primary is.
    """

    def lacking() -> str:
        switch = planned(read(target), resource, node)
        # Other data can change their primary along with these. And a standby that its agent rejects is in no forecast.
        return catching_up.before(target, switch.begin) or _lacking(state_of(target), switch)

    if left := catching_up.wait(lacking, limit_s, tell):
        raise VerbError(UNSAFE, f"{left} It has not caught up in {limit_s:g} s; nothing was changed", subject="data")
    cib, swap_s = read(target), max(limit_s, SWAP_S)
    switch, state = planned(cib, resource, node), state_in(cib)
    scores = _lasting_scores(state, switch)
    with lifecycle.ended_as_interrupted():
        try:
            with lifecycle.uninterrupted():
                switch.begin(target, swap_s)
                _set_attributes(target, switch.node, scores)
            left = catching_up.wait(lambda: _unfinished(target, switch, state), swap_s, tell)
        finally:
            with lifecycle.uninterrupted():
                switch.end(target)
                if not switch.is_done(state_of(target)):
                    former = find_node(state, switch.node).attributes
                    _set_attributes(target, switch.node, {name: former.get(name) for name in scores})
    if left:
        raise VerbError(errors.TIMEOUT, f"after {swap_s:g} s: {left} {_whereabouts(state_of(target), switch)}")
    return switch


def keep_successors(target: Target, cib: _Element, move: Change) -> None:
    """Let the primaries that a move makes keep their role when the move ends. `cib`: before the move."""
    state = state_in(cib)
    if any(data.primaries and data.agent in _KEEP_THEIR_SCORES for data in copies.read(state)):
        for switch in switches(state, at_rest(deepcopy(cib), move)):
            switch.keep(target, state)


def switches(before: ClusterState, after: ClusterState) -> list[Switch]:
    """Return the changes of primaries between two states."""
    found = []
    for rsc in (each for each in before.resources if not each.removed):
        old, new = (moves.active_on(find(each, rsc.id), promoted=True) for each in (before, after))
        found += [Switch(rsc.id, tuple(old), node) for node in new if old and node not in old]
    return found


# --- before the swap --------------------------------------------------------------------------------------------------


def planned(cib: _Element, resource: str, node: str | None) -> Switch:
    """Return the switchover that a command means. Raise VerbError if the cluster would not make it, or not keep it."""
    state = state_in(cib)
    rsc = find(state, resource).outermost
    mirrors = (data.clone for data in copies.read(state) if data.agent == records.FOLDERS)
    services = {each.id: folders.service_of(cib, each.id) for each in mirrors}
    rsc = next((find(state, name) for name, service in services.items() if service == rsc.id), rsc)
    clone = rsc.inner_clone if isinstance(rsc, Bundle) else rsc
    if not (isinstance(clone, Clone) and clone.promotable):
        raise _impossible(f"{rsc.id} is no promotable clone. To run it elsewhere:  crm resource move {rsc.id}")
    primaries = tuple(moves.active_on(rsc, promoted=True))
    if not primaries:
        raise _impossible(f"{rsc.id} has no primary. To see why:  crm why {rsc.id}")
    if reason := unmanaged.reason(cib, rsc.id, primaries[0]):
        raise _impossible(f"{reason}: the cluster does not change its roles")
    standbys = _standbys(state, rsc, primaries)
    if node is not None:
        node = find_node(state, node).name
        if node in primaries:
            raise VerbError(errors.EXISTS, f"{node} is the primary of {rsc.id} already", subject="resource")
        standbys = [each for each in standbys if each == node]
    obstacles = []
    for switch in (Switch(rsc.id, primaries, each, services.get(rsc.id, "")) for each in standbys):
        if not (obstacle := _obstacle(cib, state, switch)):
            return switch
        obstacles.append(obstacle)
    none = f"{rsc.id} has no standby{f' on {node}' if node else ''}. To see why:  crm why {rsc.id} {node or ''}"
    raise _impossible("\n".join(obstacles) or none.rstrip())


def _impossible(text: str) -> VerbError:
    return VerbError(NOT_SO, text, subject="resource")


def _standbys(state: ClusterState, rsc: Resource, primaries: tuple[str, ...]) -> list[str]:
    """Return the nodes of the unpromoted instances, those with the most data first."""
    parts = [each.container for each in rsc.replicas] if isinstance(rsc, Bundle) else rsc.leaves()
    nodes = [node for node in state.nodes if node.name not in primaries and any(node in p.active_nodes for p in parts)]
    own = copies.read(state, rsc)
    nodes.sort(key=lambda node: [(list(Progress).index(d.on(node).progress), -(d.score(node) or 0)) for d in own])
    return [node.name for node in nodes]


def _obstacle(cib: _Element, state: ClusterState, switch: Switch) -> str:
    """Return why the configuration does not allow a switchover; empty if it does."""
    name, node = switch.resource, switch.node
    for ban in read_bans(cib, state.now):
        if (ban.resource, ban.node) == (name, node) and not ban.prefers and not ban.expired:
            return f"{name} is banned from {node}. To allow it there:  crm resource clear {name} {node}"
    copy = deepcopy(cib)
    if not switch.is_done(at_rest(copy, switch.begin)):
        if bound := switch.service and needs.beside(state, find(state, switch.service)):
            return (
                f"{switch.service} has to run beside {bound[0].id}. "
                f"To move both:  crm resource move {switch.service} {node}"
            )
        # An agent or DRBD can forbid the promotion until the standby has caught up. The command waits for that.
        if _lacking(state, switch):
            return ""
        return f"the cluster would not promote {name} on {node}. To see why:  crm why {name} {node}"
    if not switch.is_done(at_rest(copy, lambda target: _assume_end(target, state, switch))):
        return (
            f"a constraint would bring the primary of {name} back from {node} at once. "
            f"To hold it there all the same:  crm resource move {name} {node} --promoted"
        )
    return ""


def _lacking(state: ClusterState, switch: Switch) -> str:
    own = copies.read(state, find(state, switch.resource))
    return catching_up.lacking((data, [find_node(state, switch.node)]) for data in own)


def _assume_end(copy: Target, state: ClusterState, switch: Switch) -> None:
    """End the move in a forecast, after the agents have given each node the attributes of its new role."""
    switch.end(copy)
    assume_scores(copy, state, switch)


def assume_scores(copy: Target, state: ClusterState, switch: Switch) -> None:
    """Give each node of a forecast the attributes of its new role. `state`: before the roles changed."""
    lasting = _lasting_scores(state, switch)
    before, after = _promoted(state, switch), _promoted(state_of(copy), switch)
    for (name, old), (_, new) in zip(sorted(before - after), sorted(after - before), strict=False):
        for attribute in {f"master-{name}", f"{records.MEASURED}{name}", f"{name}-data-status"} - lasting.keys():
            for giver, taker in ((old, new), (new, old)):
                _set_attributes(copy, taker, {attribute: find_node(state, giver).attributes.get(attribute)})
    _set_attributes(copy, switch.node, lasting)


def _promoted(state: ClusterState, switch: Switch) -> set[tuple[str, str]]:
    """Return primitive and node of the promoted instances."""
    return {(leaf.config_id, node.name) for leaf in find(state, switch.resource).leaves() for node in leaf.promoted_on}


def _lasting_scores(state: ClusterState, switch: Switch) -> dict[str, str | None]:
    """Return the promotion scores that the new primary needs to keep its role.

    The agents of Redis and MariaDB do not raise the score at a promotion. Among equal scores the primary stays.
    """
    return {
        f"master-{data.name}": str(max(data.score(node) or 0 for node in data.running) or _ELECTED)
        for data in copies.read(state)
        if data.clone.id == switch.resource and data.agent in _KEEP_THEIR_SCORES
    }


def _set_attributes(target: Target, node: str, values: dict[str, str | None]) -> None:
    for name, value in values.items():
        target.call("attribute.update", node=node, name=name, value=value, lifetime="reboot")


# --- after the swap ---------------------------------------------------------------------------------------------------


def _unfinished(target: Target, switch: Switch, before: ClusterState) -> str:
    """Return what the switchover still waits for. Raise VerbError if an instance has failed, or a node is lost."""
    idle = False
    with suppress(ApiError):
        lifecycle.settle(target, catching_up.LOOK_AGAIN_S)
        idle = True
    cib = read(target)
    state = state_in(cib)
    lost = [name for name in (switch.node, *switch.primaries) if not find_node(state, name).online]
    failed = sorted({node for node, _ in _failures(state, switch) - _failures(before, switch)}.union(lost))
    # While the new primary fails, the move makes the cluster try it again and again.
    if switch.node in failed or (failed and idle):
        raise VerbError(
            errors.FAILED, f"{switch.resource} failed on {', '.join(failed)}. {_whereabouts(state, switch)}"
        )
    if part := _failed_part(cib, state, before, switch):
        raise VerbError(errors.FAILED, f"{part} failed on {switch.node}. {_whereabouts(state, switch)}")
    if not idle or not switch.is_done(state):
        return f"the cluster promotes {switch.resource} on {switch.node}."
    if lacking := "".join(catching_up.on_node(target, each, switch.resource) for each in switch.primaries):
        return lacking
    return (
        "" if switch.is_done(at_rest(read(target), switch.end)) else "the promotion scores still prefer another node."
    )


def _failures(state: ClusterState, switch: Switch) -> set[tuple[str, int]]:
    """Return node and fail count for the nodes that take part."""
    counts = (each for leaf in find(state, switch.resource).leaves() for each in leaf.fail_counts.items())
    return {(node.name, count) for node, count in counts if node.name in (switch.node, *switch.primaries)}


def _failed_part(cib: _Element, state: ClusterState, before: ClusterState, switch: Switch) -> str:
    """Return the database's address if it has failed on the new primary. That brings the old primary back."""

    def count(at: ClusterState, name: str) -> int:
        leaves = at.by_id[name].leaves() if name in at.by_id else ()
        return sum(leaf.fail_counts.get(find_node(at, switch.node), 0) for leaf in leaves)

    parts = (part for part, service in service_parts.owners(cib).items() if service == switch.resource)
    return next((part for part in parts if count(state, part) > count(before, part)), "")


def _whereabouts(state: ClusterState, switch: Switch) -> str:
    rsc = find(state, switch.resource)
    # A failed promotion counts as promoted until the instance is demoted.
    failed = {node.name for leaf in rsc.leaves() if leaf.failed for node in leaf.active_nodes}
    primaries = ", ".join(node for node in moves.active_on(rsc, promoted=True) if node not in failed)
    where = f"The primary is {primaries}" if primaries else "The cluster chooses a primary"
    return f"{where}. For details:  crm why {switch.resource}"

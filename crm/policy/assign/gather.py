"""Adds the preferences of colocated resources to the scores of a resource (spec: Wishes of dependents).

Theory of operation. A resource should get a node that its dependents can use, too. So before its node is chosen, the
scores of its dependents are added to its own. They are scaled by the colocation's score as a share of INFINITY. The
same happens with the dependents of the dependents. If a merge would leave no usable node, it is dropped, with all
dependents behind it (`prune`). For clones (`soft`), a dependent cannot ban a node that had a score either. Shares are
computed in IEEE single precision, because this affects the results (spec: Merging one source).

Cost. In nearly all tables, every score is 0 and every node is available. Merging such a table changes nothing. This is
recognised before any node is looked at (`quiet`). The members of a cloned group have equal tables. These are merged in
one step (`uniform`).
"""

from typing import TYPE_CHECKING

from crm.policy.constraints.model import Colocation, single
from crm.policy.model import INFINITY, Cause, Group, Node, Primitive, Resource, Role, Scores
from crm.policy.values import add_scores

if TYPE_CHECKING:
    from crm.policy.assign.state import Run

MARKER = -INFINITY - 1  # "unusable for now" in a soft merge


def has_influence(run: Run, colocation: Colocation, primary: Resource) -> bool:
    """Return whether the dependent's preferences count when the primary is placed (spec: Influence)."""
    dependent = colocation.dependent
    if (
        isinstance(dependent, Primitive)
        and dependent.is_connection
        and dependent.launcher is not None
        and dependent.launcher in run.inner_of
        and not primary.failed
        and len(primary.active_nodes) == 1
    ):
        return False
    return colocation.influence or not primary.active_nodes


def absorb(run: Run, rsc: Resource, colocation: Colocation, soft: bool = False) -> None:
    """Add the preferences of one dependent to the scores of the primary that is being assigned (spec:
    Merging wishes).
    """
    if not has_influence(run, colocation, colocation.primary):
        return
    table = run.tables[rsc.index]
    merged = gather(run, colocation.dependent, rsc, table, colocation, colocation.factor, prune=True, soft=soft)
    if merged is table:
        return
    before = run.before(rsc)
    run.changing(rsc)
    run.tables[rsc.index] = merged
    run.explain(rsc, before, Cause("dependent", colocation.id, colocation.dependent.id))


def gather(
    run: Run,
    source: Resource,
    target: Resource,
    table: Scores,
    colocation: Colocation,
    factor: float,
    *,
    prune: bool,
    soft: bool,
) -> Scores:
    """Return the node scores in `table` with the preferences of `source` and of its dependents added.

    Return the same object if nothing changes.
    """
    gathering = run.gathering
    guard = source.index
    if gathering[guard]:
        return table
    if run.quiet is not None and run.quiet.quiet[guard]:
        short = _gather_quiet(run, source, target, table, colocation, factor, prune, soft)
        if short is not None:
            return short
    gathering[guard] = 1
    result = table
    if isinstance(source, Group):
        result = gather(run, source.children[0], target, table, colocation, factor, prune=prune, soft=soft)
    else:
        work = merge(run, source, target, table, colocation, factor, soft)
        wishes = run.effective.of_primary(source)
        room = run.has_room(work) if prune or wishes else True
        equals = 0
        if room and wishes and factor == 1.0 and run.by_identity(colocation.attribute, source, target):
            equals = run.uniform.length(source)
        if equals:
            work = _merge_again(run, source, work, equals - 1)
        elif room:
            for wish in wishes:
                if has_influence(run, wish, wish.primary):
                    share = single(single(factor * wish.score) / INFINITY)
                    work = gather(run, wish.dependent, target, work, wish, share, prune=True, soft=soft)
        if room or not prune:
            result = work
            if soft and MARKER in result.values():
                result = {node: 1 if score == MARKER else score for node, score in result.items()}
    gathering[guard] = 0
    return result


def _merge_again(run: Run, source: Resource, table: Scores, times: int) -> Scores:
    """Add the scores of a resource as often as there are dependents with the same scores (see `uniform`).

    It has been merged once, so its minus infinity has had its effect.
    """
    changed: dict[Node, int] = {}
    for node, wish in run.tables[source.index].items():
        score = table.get(node, -INFINITY)
        if wish > 0 and score > -INFINITY and run.available[node.index]:
            changed[node] = min(score + times * wish, INFINITY)
    return {**table, **changed} if times and changed else table


def _gather_quiet(
    run: Run, source: Resource, target: Resource, table: Scores, c: Colocation, factor: float, prune: bool, soft: bool
) -> Scores | None:
    """Merge the scores of a resource and all its dependents in one step, if they are all 0 (see `quiet`).

    Return None if they must be merged in the usual way.
    """
    while isinstance(source, Group):
        source = source.children[0]
        if run.gathering[source.index]:
            return table
    if not (run.by_identity(c.attribute, source, target) and table.keys() <= run.tables[source.index].keys()):
        return None
    if run.all_available:
        return table
    if not (prune and factor == 1.0 and run.quiet is not None and run.quiet.mandatory[source.index]):
        return None
    work = merge(run, source, target, table, c, factor, soft)
    if not run.has_room(work):
        return table
    if soft and MARKER in work.values():
        return {node: 1 if score == MARKER else score for node, score in work.items()}
    return work


def own_scores(run: Run, source: Resource, colocation: Colocation) -> Scores:
    """Return the node scores of the source.

    Only the first member of a group has the scores of the group's location constraints. For a later member, they are
    added here (spec: Merging one source).
    """
    table = run.tables[source.index]
    group = source.parent
    if not (
        isinstance(group, Group)
        and colocation.explicit
        and source is colocation.dependent
        and source is not group.children[0]
    ):
        return table
    next_role = run.next_role_of(source)
    for record in run.locations_of.get(group, ()):
        if record.role is not Role.UNKNOWN and record.role is not next_role:
            continue
        if table is run.tables[source.index]:
            table = dict(table)
        for node, score in record.scores.items():
            table[node] = add_scores(table[node], score) if node in table else score
    return table


def best_matches(run: Run, source: Resource, target: Resource, scores: Scores, attribute: str, table: Scores) -> Scores:
    """Return for each node of `table` the best score of the source on an available node with the same attribute
    value.
    """
    best: dict[str | None, int] = {}
    available = run.available
    for node, score in scores.items():
        if available[node.index]:
            value = run.value(node, attribute, source)
            if score > best.get(value, MARKER):
                best[value] = score
    return {node: best.get(run.value(node, attribute, target), -INFINITY) for node in table}


def merge(
    run: Run, source: Resource, target: Resource, table: Scores, colocation: Colocation, factor: float, soft: bool
) -> Scores:
    """Add the scores of one resource, scaled by `factor`, to the node scores in `table` (spec: Merging one source).

    Return the same object if nothing changes.
    """
    scores = own_scores(run, source, colocation)
    if run.by_identity(colocation.attribute, source, target):
        if run.all_available:
            if not any(scores.values()) and scores.keys() >= table.keys():
                return table
            matches = scores
        else:
            available = run.available
            matches = {node: score for node, score in scores.items() if available[node.index]}
    else:
        matches = best_matches(run, source, target, scores, colocation.attribute, table)
    defers: bool | None = None
    changed: dict[Node, int] = {}
    for node, score in table.items():
        wish = matches.get(node, -INFINITY)
        if not wish or score == MARKER:
            continue
        if factor < 0 and wish < 0:
            if defers is None:
                defers = _may_push_away(run, colocation)
            if not (defers and colocation.primary.stickiness < -wish):
                continue
        new = add_scores(scaled(wish, factor), score)
        if soft and new < 0:
            if score > 0:
                changed[node] = MARKER
                continue
            if score == 0:
                continue
        if new != score:
            changed[node] = new
    return {**table, **changed} if changed else table


def scaled(score: int, factor: float) -> int:
    """Return a share of a score, rounded in single precision as in Pacemaker.

    It is never 0 unless the score is (spec: Merging one source).
    """
    if factor == 1.0:
        return score
    if factor == -1.0:
        return -score
    share = single(factor * score)
    delta = int(share + (0.5 if share >= 0 else -0.5))
    if delta == 0 and score != 0:
        return 1 if factor > 0 else -1
    return delta


def _may_push_away(run: Run, colocation: Colocation) -> bool:
    """Return whether a dependent may take the last possible node from the primary that it avoids (spec: Merging one
    source).
    """
    if not has_influence(run, colocation, colocation.primary):
        return False
    return sum(score >= 0 for score in run.tables[colocation.dependent.index].values()) == 1

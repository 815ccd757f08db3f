"""Applies one colocation to its dependent resource (spec: Effect of a colocation).

Theory of operation. A colocation usually changes the dependent's node scores, so that it runs where the primary runs,
or not there. While the instances of a promotable clone are ranked, it changes an instance's priority instead. Which
effect applies depends on the roles, and on which of the resources are already assigned (spec: Which effect applies).
`apply` returns the change of priority; 0 if it changed node scores. A colocation that is not mandatory is ignored if it
would leave no usable node.
"""

from collections.abc import Iterable

from crm.policy.assign.choice import best_node, sorted_nodes
from crm.policy.assign.settle import assign_to
from crm.policy.assign.utilization import is_promotable
from crm.policy.constraints.model import Colocation
from crm.policy.model import (
    INFINITY,
    Bundle,
    Cause,
    Clone,
    Contribution,
    Group,
    Node,
    NodeKind,
    Primitive,
    Resource,
    Role,
    Scores,
)
from crm.policy.values import add_scores
lazy from crm.policy.assign.state import Run


def apply(run: Run, colocation: Colocation, dependent: Resource, primary: Resource) -> int:
    """Apply a colocation to two resources, and return the change of the dependent's priority.

    They are the resources that the constraint names, or parts of them.
    """
    if isinstance(dependent, Group):
        if not dependent.colocated:
            return 0
        delta = apply(run, colocation, dependent.children[0], primary)
        run.priority[dependent.index] = add_scores(delta, run.priority[dependent.index])
        return delta
    if isinstance(primary, Primitive):
        return _with_primitive(run, colocation, dependent, primary)
    if not run.settled[primary.index]:
        return 0
    if isinstance(primary, Group):
        return _with_group(run, colocation, dependent, primary)
    if isinstance(primary, Clone):
        return _with_clone(run, colocation, dependent, primary)
    if isinstance(primary, Bundle):
        return _with_bundle(run, colocation, dependent, primary)
    return 0


def _cause(colocation: Colocation, stopped: Resource | None = None) -> Cause:
    """Return the cause of a score: the colocation, and its primary or the part of it that is stopped."""
    kind = "colocation" if colocation.score > 0 else "anticolocation"
    return Cause(kind, colocation.id, (stopped or colocation.primary).id)


# --- with a primitive (spec: Which effect applies; Location effect; Role effect) --------------------------------------


def _with_primitive(run: Run, colocation: Colocation, dependent: Resource, primary: Primitive) -> int:
    if not run.settled[primary.index]:
        return 0
    inside = run.inner_of.get(dependent, dependent)
    parent = inside.parent
    if (
        colocation.dependent_role >= Role.UNPROMOTED
        and parent is not None
        and is_promotable(parent)
        and run.settled[inside.index]
    ):
        return _change_priority(run, colocation, dependent, primary)
    if run.settled[dependent.index]:
        return 0
    wanted = colocation.dependent_role
    if wanted is not Role.UNKNOWN and wanted is not run.next_role_of(inside):
        return 0
    wanted = colocation.primary_role
    if wanted is not Role.UNKNOWN and wanted is not run.next_role_of(run.inner_of.get(primary, primary)):
        return 0
    _change_table(run, colocation, dependent, primary)
    return 0


def _change_table(run: Run, colocation: Colocation, dependent: Resource, primary: Primitive) -> None:
    """Change the dependent's node scores (spec: Location effect)."""
    table = run.tables[dependent.index]
    score = colocation.score
    node = run.node[primary.index]
    if node is None:
        if score < 0:
            return
        new = {n: add_scores(old, -score) for n, old in table.items()}
    elif run.by_identity(colocation.attribute, dependent, primary):
        new = _near(table, score, (node,))
    else:
        attribute = colocation.attribute
        wanted = run.value(node, attribute, primary)
        new = _near(table, score, {n for n in table if run.value(n, attribute, dependent) == wanted})
    if colocation.mandatory or run.has_room(new):
        before = run.before(dependent)
        if new != table:
            run.changing(dependent)
        run.tables[dependent.index] = new
        run.explain(dependent, before, _cause(colocation, primary if node is None else None))


def _near(table: Scores, score: int, matching: Iterable[Node]) -> Scores:
    """Return the node scores after a colocation. `matching`: the nodes that count as the primary's node."""
    if score >= INFINITY:
        new = dict.fromkeys(table, -INFINITY)
        for node in matching:
            if node in table:
                new[node] = table[node]
        return new
    new = dict(table)
    for node in matching:
        if node in table:
            new[node] = add_scores(table[node], score)
    return new


def _change_priority(run: Run, colocation: Colocation, dependent: Resource, primary: Primitive) -> int:
    """Change the dependent's priority for promotion, and return the change (spec: Role effect)."""
    mine = run.location(dependent)
    if mine is None:
        return 0
    node = run.node[primary.index]
    wanted = colocation.primary_role
    if (
        node is not None
        and wanted is not Role.UNKNOWN
        and wanted is not run.next_role_of(run.inner_of.get(primary, primary))
    ):
        return 0
    attribute, score = colocation.attribute, colocation.score
    if run.value(mine, attribute, dependent) != run.value(node, attribute, primary):
        if score < INFINITY or colocation.dependent_role is not Role.PROMOTED:
            return 0
        delta = -score
    else:
        delta = -score if colocation.dependent_role is Role.UNPROMOTED else score
    result = run.priority[dependent.index] = add_scores(delta, run.priority[dependent.index])
    if run.explaining and delta:
        cause = Cause("promotion-colocation", colocation.id, colocation.primary.id)
        run.result.contributions.append(Contribution(dependent, mine, delta, result, cause))
    return delta


# --- with a collective (spec: Colocation with a collective) -----------------------------------------------------------


def _with_group(run: Run, colocation: Colocation, dependent: Resource, group: Group) -> int:
    if group.colocated:
        member = group.children[-1 if colocation.score >= INFINITY else 0]
        return apply(run, colocation, dependent, member)
    if colocation.score >= INFINITY:
        return 0  # cannot be with all members of a group that is spread
    return sum(apply(run, colocation, dependent, member) for member in group.children)


def _with_clone(run: Run, colocation: Colocation, dependent: Resource, clone: Clone) -> int:
    settled = run.settled[dependent.index]
    if clone.promotable and colocation.primary_role is not Role.UNKNOWN:
        if not settled:
            _near_instances_in_role(run, colocation, dependent, clone)
            return 0
        if colocation.dependent_role is Role.PROMOTED:
            return _promote_beside(run, colocation, dependent, clone)
    if _interleaves(run, colocation.dependent, clone) and not _avoids_all(colocation):
        instance = compatible(run, dependent, run.children[clone.index], Role.UNKNOWN, None)
        return _pair(run, colocation, dependent, instance)
    instances = run.children[clone.index]
    if colocation.score >= INFINITY:
        places = {run.location(instance) for instance in instances if not run.is_blocked(instance)}
        _only_on(run, colocation, dependent, places)
        return 0
    return _with_each(run, colocation, dependent, instances)


def _with_each(run: Run, colocation: Colocation, dependent: Resource, instances: list[Resource]) -> int:
    """Apply a colocation with each instance or container, and return the change of the dependent's priority.

    A finite negative score spares the last node that the dependent has left. Pacemaker goes by the numbers of the
    instances, which change between decisions. So the dependent's own node comes last here.
    """
    if -INFINITY < colocation.score < 0:
        instances = sorted(instances, key=lambda each: run.location(each) in dependent.active_nodes)
    return sum(apply(run, colocation, dependent, instance) for instance in instances)


def _near_instances_in_role(run: Run, colocation: Colocation, dependent: Resource, clone: Clone) -> None:
    """Place a dependent near a promotable clone's instances in the wanted role (spec: Colocation with a collective)."""
    hosts: dict[Node, int] = {}  # node -> score that the instance had there
    before = run.before(dependent)
    run.changing(dependent)
    table = run.tables[dependent.index]
    mandatory = colocation.score >= INFINITY
    for instance in run.children[clone.index]:
        node = run.location(instance)
        if node is None or run.next_role_of(instance) is not colocation.primary_role:
            continue
        hosts[node] = _score_when_assigned(run, instance, node)
        if not mandatory:
            attribute = colocation.attribute
            wanted = run.value(node, attribute, clone)
            for other in table:
                if other is node or run.value(other, attribute, clone) == wanted:
                    table[other] = add_scores(table[other], colocation.score)
    if mandatory and not (colocation.dependent_role is Role.PROMOTED and colocation.primary_role is Role.PROMOTED):
        for other, score in table.items():
            table[other] = add_scores(score, hosts[other]) if other in hosts else -INFINITY
    run.explain(dependent, before, _cause(colocation))


def _score_when_assigned(run: Run, instance: Resource, node: Node) -> int:
    for leaf in instance.leaves():
        if run.node[leaf.index] is node:
            return run.assigned_score[leaf.index]
    return 0


def _promote_beside(run: Run, colocation: Colocation, dependent: Resource, clone: Clone) -> int:
    """Raise the promotion priority of an assigned dependent if an instance in the wanted role is on its node.

    Return the change.
    """
    found = compatible(run, dependent, run.children[clone.index], colocation.primary_role, colocation.attribute)
    if found is not None:
        run.priority[dependent.index] = add_scores(colocation.score, run.priority[dependent.index])
        return colocation.score
    if colocation.score >= INFINITY:
        run.priority[dependent.index] = -INFINITY
    return 0


def forbid_lonely_promotion(run: Run, colocation: Colocation, instance: Resource) -> None:
    """Forbid the promotion of an instance if that needs a clone or bundle which is not to run on its machine.

    Pacemaker does that only for interleaved clones, and for a role of a clone.
    """
    primary, mine = colocation.primary, run.location(instance)
    if colocation.score < INFINITY or colocation.dependent_role is not Role.PROMOTED or mine is None:
        return
    if not isinstance(primary, Clone | Bundle) or not run.settled[primary.index]:
        return
    if isinstance(primary, Bundle):
        parts: list[Resource] = [replica.container for replica in primary.replicas]
        role = colocation.primary_role if primary.promoted_max > 0 else Role.UNKNOWN
    else:
        parts, role = run.children[primary.index], colocation.primary_role if primary.promotable else Role.UNKNOWN
    in_role = (part for part in parts if role in (Role.UNKNOWN, run.next_role_of(run.inner_of.get(part, part))))
    places = (node for node in map(run.location, in_role) if node is not None)
    attribute = colocation.attribute
    machines = [mine, *([run.host_of(mine)] if mine.is_guest else [])]
    wanted = {run.value(node, attribute, instance) for node in machines}
    if run.priority[instance.index] > -INFINITY and not any(run.value(n, attribute, primary) in wanted for n in places):
        run.priority[instance.index] = -INFINITY
        if run.explaining:
            cause = Cause("promotion-colocation", colocation.id, primary.id)
            run.result.contributions.append(Contribution(instance, mine, -INFINITY, -INFINITY, cause))


def _interleaves(run: Run, dependent: Resource, primary: Clone) -> bool:
    """Return whether instances of the dependent are paired with instances of the primary."""
    if isinstance(dependent, Clone) and dependent.interleave:
        return dependent.clone_node_max == primary.clone_node_max
    if isinstance(dependent, Bundle) and dependent.interleave:
        return dependent.replicas_per_host == primary.clone_node_max
    return False


def _avoids_all(colocation: Colocation) -> bool:
    """Return whether an instance must avoid every instance of the primary.

    Pacemaker keeps an interleaved instance away from one partner only, so it may run beside another one. With a finite
    score, it moves from one partner to the next at each decision.
    """
    return colocation.score < 0


def _pair(run: Run, colocation: Colocation, dependent: Resource, partner: Resource | None) -> int:
    if partner is not None:
        return apply(run, colocation, dependent, partner)
    if colocation.score >= INFINITY and isinstance(dependent, Primitive):
        if run.settled[dependent.index] and isinstance(dependent.parent, Group):
            # The roles of cloned groups are being decided: taking the node of one member would tear its group apart.
            return 0
        assign_to(run, dependent, None, final=True)
        run.unpaired[dependent] = colocation
    return 0


def _with_bundle(run: Run, colocation: Colocation, dependent: Resource, bundle: Bundle) -> int:
    containers: list[Resource] = [replica.container for replica in bundle.replicas]
    # Pacemaker pairs an instance with a container in any role. For other dependents it knows only the promoted role.
    role = colocation.primary_role
    follows_role = bundle.promoted_max > 0 and role is not Role.UNKNOWN
    follows_role = follows_role and colocation.dependent_role is Role.UNKNOWN
    if isinstance(colocation.dependent, Clone | Bundle) and not (follows_role or _avoids_all(colocation)):
        return _pair(run, colocation, dependent, _compatible_container(run, dependent, containers))
    if colocation.score < INFINITY:
        return _with_each(run, colocation, dependent, containers)
    places: set[Node | None] = set()
    for container in containers:
        if run.is_blocked(container):
            continue
        inner = run.inner_of.get(container)
        if (follows_role or role is Role.PROMOTED) and (inner is None or run.next_role[inner.index] is not role):
            continue
        places.add(run.node[container.index])
    _only_on(run, colocation, dependent, places)
    return 0


def _only_on(run: Run, colocation: Colocation, dependent: Resource, places: set[Node | None]) -> None:
    """Ban the dependent from all nodes except `places`.

    The node attribute and the roles of the colocation are ignored.
    """
    before = run.before(dependent)
    run.changing(dependent)
    table = run.tables[dependent.index]
    for node in table:
        if node not in places:
            table[node] = -INFINITY
    run.explain(dependent, before, _cause(colocation))


# --- partners (spec: Compatible instance) -----------------------------------------------------------------------------


def compatible(
    run: Run, dependent: Resource, children: list[Resource], role: Role, attribute: str | None
) -> Resource | None:
    """Return the instance with which the dependent is paired: the one on its node or, if it has no node yet, on the
    best possible node.

    `role` UNKNOWN means any. With an attribute, nodes match by its value, otherwise by identity. The dependent's
    present node has no advantage among equally good nodes.
    """
    where: dict[Node, Resource] = {}
    for child in children:
        node = run.location(child)
        if node is None or node in where or run.is_blocked(child):
            continue
        if role is Role.UNKNOWN or run.next_role_of(child) is role:
            where[node] = child
    mine = run.location(dependent)
    table = run.tables[dependent.index]
    if attribute is None or run.by_identity(attribute, *children):
        best = mine if mine is not None else best_node(run, None, table, where)
        return where.get(best) if best is not None else None
    for candidate in [mine] if mine is not None else sorted_nodes(run, None, table):
        for node, child in where.items():
            if node is candidate or run.value(node, attribute, child) == run.value(candidate, attribute, child):
                return child
    return None


def _compatible_container(run: Run, dependent: Resource, containers: list[Resource]) -> Resource | None:
    """Return the bundle's container on the same host as the dependent, or None.

    The dependent may itself run on a bundle node.
    """
    where: dict[Node, Resource] = {}
    for container in containers:
        node = run.location(container)
        if node is not None and node not in where and not run.is_blocked(container):
            where[node] = container
    mine = run.location(dependent)
    for candidate in [mine] if mine is not None else sorted_nodes(run, None, run.tables[dependent.index]):
        host = run.host_of(candidate) if candidate.kind is NodeKind.BUNDLE else candidate
        if host in where:
            return where[host]
    return None

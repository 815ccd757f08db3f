"""Chooses which instances of a promotable clone are promoted (spec: Promotable clones).

Theory of operation. Agents set promotion scores as node attributes. Before the instances are assigned, these raise
their node scores. After that, each instance gets a priority: its promotion score, changed by locations and colocations
for the promoted role. The scores of the clone and of its dependents are added. The best instances are promoted, as far
as the limits allow. Copies that may lack data come last (`crm.policy.replicas.holds`), and those that are known to be
behind are left out (`crm.policy.replicas.bars`).
"""

from crm.policy.assign import colocate, gather, mirrors
from crm.policy.assign.choice import merge_sort
from crm.policy.assign.instances import InstanceOrder
from crm.policy.model import INFINITY, Cause, Clone, Contribution, Node, NodeKind, Primitive, Resource, Role
from crm.policy.render.scores import promotion_line
from crm.policy.replicas import bars, holds
from crm.policy.replicas.records import MARIADB
from crm.policy.values import add_scores, base_name, parse_score
lazy from crm.policy.assign.state import Run

# --- promotion scores (spec: Promotion scores) ------------------------------------------------------------------------


class PromotionScores:
    """The promotion scores from node attributes for the instances of one clone.

    `inherit`: an anonymous instance gets the score of a node on which another one is still active. It will replace that
    one there.
    """

    def __init__(self, run: Run, clone: Clone, *, inherit: bool = False) -> None:
        self.run = run
        self.inherit = inherit
        self.holder: dict[tuple[str, Node], Primitive] = {}  # first instance active on a node, by definition id
        self.known: set[tuple[str, Node]] = set()
        for leaf in clone.leaves():
            for node in leaf.active_nodes:
                self.holder.setdefault((leaf.config_id, node), leaf)
            self.known.update((leaf.config_id, node) for node in leaf.known_on)

    def of(self, rsc: Resource, node: Node) -> tuple[int, bool]:
        """Return the promotion score of an instance on a node, and whether there is one at all."""
        if not isinstance(rsc, Primitive):
            found = [self.of(child, node) for child in rsc.children]
            return sum(score for score, _ in found), any(is_set for _, is_set in found)
        if not self._applies(rsc, node):
            return 0, False
        text = self._attribute(rsc, node, f"master-{rsc.history_name or rsc.id}")
        if text is None and not rsc.unique:
            text = self._attribute(rsc, node, f"master-{base_name(rsc.id)}")
        if text is None:
            return 0, False
        return parse_score(text) or 0, True

    def _applies(self, rsc: Primitive, node: Node) -> bool:
        if self.run.tables[rsc.index].get(node, -INFINITY) < 0:
            return False
        if not rsc.unique:
            holder = self.holder.get((rsc.config_id, node))
            vacant = holder is None and (rsc.config_id, node) in self.known
            if vacant or holder is rsc or (holder is not None and self.inherit):
                return True
        if not rsc.active_nodes and not rsc.known_on:
            return True
        return node in rsc.known_on or node in rsc.active_nodes

    def _attribute(self, rsc: Primitive, node: Node, name: str) -> str | None:
        if node.is_guest and rsc.meta.get("container-attribute-target", "").lower() == "host":
            host = self.run.host_of(node, assigned=self.run.settled[rsc.index])
            return None if host is None else host.attributes.get(name)
        return node.attributes.get(name)


def add_promotion_scores(run: Run, clone: Clone) -> None:
    """Raise node scores and priorities of the instances by positive promotion scores."""
    scores = PromotionScores(run, clone)
    for instance in run.children[clone.index]:
        for node in list(run.tables[instance.index]):
            if not run.available[node.index]:
                continue
            score, _ = scores.of(instance, node)
            if score > 0:
                run.add(instance, node, score, Cause("promotion-score", f"master-{base_name(instance.id)}"))
                run.priority[instance.index] = max(run.priority[instance.index], score)


# --- ranking (spec: Priority of instances; Final promotion score) -----------------------------------------------------


def choose_promoted(run: Run, clone: Clone) -> None:
    """Rank the assigned instances, and set the role of each one."""
    run.counts[clone] = {}
    rank: dict[Resource, int] = {}
    scores = PromotionScores(run, clone, inherit=True)
    for instance in run.children[clone.index]:
        _set_priority(run, clone, instance, scores, rank)
    _set_promotion(run, clone, rank)
    run.result.promotion.update(rank)
    order = InstanceOrder(run, clone)

    def compare(a: Resource, b: Resource) -> int:
        if rank[a] != rank[b]:
            return -1 if rank[a] > rank[b] else 1
        role_a, role_b = run.role_of(a), run.role_of(b)
        if role_a is not role_b:
            return -1 if role_a > role_b else 1
        return order.compare(a, b)

    run.children[clone.index] = merge_sort(run.children[clone.index], compare)
    if run.show_scores:
        lines = (promotion_line(each, run.location(each), rank[each]) for each in run.children[clone.index])
        run.result.score_lines.extend(lines)
    _set_roles(run, clone, _by_data(run, clone, scores, rank))


def _by_data(run: Run, clone: Clone, scores: PromotionScores, rank: dict[Resource, int]) -> dict[Resource, int]:
    """Return the ranks in the order in which the instances may be promoted (spec: Copies that may lack data)."""
    held = holds.held(data for data in run.replicated if data.clone is clone) - _only_choices(run, clone)
    barred = bars.barred(data for data in run.replicated if data.clone is clone)
    trusted, last = {}, {}
    for instance in run.children[clone.index]:
        node = run.location(instance)
        if node is None or node not in held | barred or _cannot_be_demoted(run, instance):
            trusted[instance] = rank[instance]
        elif node in barred:
            last[instance] = -INFINITY
        else:
            score, is_set = scores.of(instance, node)
            last[instance] = min(rank[instance], score if is_set else -1)
    return mirrors.fitting_first(run, clone, trusted) | dict(sorted(last.items(), key=lambda each: -each[1]))


def _only_choices(run: Run, clone: Clone) -> frozenset[Node]:
    return bars.only_choices(data for data in run.replicated if data.clone is clone)


def _set_priority(
    run: Run, clone: Clone, instance: Resource, scores: PromotionScores, rank: dict[Resource, int]
) -> None:
    """Set the promotion priority of an instance, without the preferences of the clone as a whole (spec: Priority of
    instances).
    """
    index = instance.index
    if run.role_of(instance) is Role.STARTED:
        for leaf in instance.leaves():
            if run.role[leaf.index] is Role.STARTED:
                run.role[leaf.index] = Role.UNPROMOTED
    node = run.location(instance)
    rank[instance] = 0
    if node is None:
        return
    role = run.next_role_of(instance)
    if role is Role.STARTED or role is Role.UNKNOWN:
        score, is_set = scores.of(instance, node)
        run.priority[index] = score if is_set or node in _only_choices(run, clone) else -1
        if not is_set and any(leaf.agent == MARIADB and node in leaf.promoted_on for leaf in instance.leaves()):
            # This agent gives no score to a primary that a move has chosen. It must not fall when the move ends.
            run.priority[index] = 0
    elif role is not Role.PROMOTED:
        run.priority[index] = -INFINITY
    # In a bundle, a constraint names the machine of the container. Pacemaker ignores it.
    host = run.host_of(node) if node.kind is NodeKind.BUNDLE else None
    for holder in (instance, clone):
        for record in run.locations_of.get(holder, ()):
            named = host if host is not None and host in record.scores else node
            if record.role is Role.PROMOTED and named in record.scores:
                result = run.priority[index] = add_scores(run.priority[index], record.scores[named])
                if run.explaining:
                    has_own_words = record.cause.kind in ("unfit", "local-data")
                    kind = f"promotion-{record.cause.kind if has_own_words else 'location'}"
                    cause = Cause(kind, record.cause.id, record.cause.detail)
                    run.result.contributions.append(Contribution(instance, node, record.scores[named], result, cause))
    for colocation in run.effective.of_dependent(instance):
        colocate.apply(run, colocation, instance, colocation.primary)
        colocate.forbid_lonely_promotion(run, colocation, instance)
    rank[instance] = INFINITY if role is Role.PROMOTED else run.priority[index]


def _set_promotion(run: Run, clone: Clone, rank: dict[Resource, int]) -> None:
    """Set the final promotion scores (spec: Final promotion score)."""
    run.gathering[clone.index] = 1
    run.effective.sorting_roles.add(clone)
    run.effective.forget(clone)
    for instance in run.children[clone.index]:
        node = run.location(instance)
        if node is not None and rank[instance] >= 0:
            run.add(clone, node, rank[instance], Cause("promotion", instance.id))
    for colocation in run.effective.of_primary(clone):
        if colocation.primary_role is Role.PROMOTED:
            gather.absorb(run, clone, colocation, soft=True)
    for ticket in run.promotion_tickets(clone):
        run.ban_everywhere(clone, Cause("ticket", ticket, f"ticket {ticket} does not allow the promoted role"))
    table = run.tables[clone.index]
    for instance in run.children[clone.index]:
        node = run.location(instance)
        if not run.managed[instance.index] and run.next_role_of(instance) is Role.PROMOTED:
            rank[instance] = INFINITY
        elif node is None:
            rank[instance] = -INFINITY
        elif rank[instance] >= 0:
            rank[instance] = table.get(node, -INFINITY)
    run.gathering[clone.index] = 0


# --- roles (spec: Choosing promoted instances; Node to be promoted on) ------------------------------------------------


def _set_roles(run: Run, clone: Clone, rank: dict[Resource, int]) -> None:
    held = {instance for instance in run.children[clone.index] if _cannot_be_demoted(run, instance)}
    promoted = len(held)
    frozen = not run.state.quorate and run.options.no_quorum_policy == "freeze"
    for instance in rank:
        node = None
        if rank[instance] >= 0 and (instance in held or promoted < clone.promoted_max):
            node = _node_to_promote_on(run, clone, instance)
        if node is None or (frozen and run.role_of(instance) < Role.PROMOTED):
            _override_role(run, instance)
            continue
        counts = run.counts[clone]
        counts[node] = counts.get(node, 0) + 1
        for rsc in (instance, *instance.leaves()):
            if run.next_role[rsc.index] is Role.UNKNOWN:
                run.next_role[rsc.index] = Role.PROMOTED
        if instance not in held:
            promoted += 1


def _cannot_be_demoted(run: Run, instance: Resource) -> bool:
    """Return whether the instance, or a member of it, may be promoted and the cluster may not change that."""
    return any(
        (run.role[leaf.index] is Role.PROMOTED or leaf.demotion_failed)
        and (not run.managed[leaf.index] or run.blocked[leaf.index])
        for leaf in instance.leaves()
    )


def _override_role(run: Run, instance: Resource) -> None:
    """Plan an instance as unpromoted, or as stopped if it has no node. This is decided for each member of a group."""
    for rsc in (instance, *instance.leaves()):
        run.next_role[rsc.index] = Role.UNPROMOTED if run.assigned_nodes(rsc) else Role.STOPPED


def _node_to_promote_on(run: Run, clone: Clone, rsc: Resource) -> Node | None:
    for member in () if isinstance(rsc, Primitive) else rsc.children:
        if _node_to_promote_on(run, clone, member) is None:
            return None
    node = run.location(rsc)
    if node is None:
        return None
    managed = run.managed[rsc.index]
    if not managed:
        if run.role_of(rsc) is not Role.PROMOTED:
            return None
    elif run.priority[rsc.index] < 0 or not run.available[node.index] or (node.is_guest and run.host_of(node) is None):
        return None
    if node not in run.tables[clone.index]:
        return None
    if managed and run.counts[clone].get(node, 0) >= clone.promoted_node_max:
        return None
    return node

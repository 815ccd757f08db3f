"""Computes the flags of the actions of groups, clones and bundles from those of their children (spec: Summary of a
collective).

This also changes these actions: if an action of a child is required, that of the group, clone or bundle becomes
required, too. The results are cached until something inside the resource changes.
"""

from crm.policy.actions.model import COMPLETED, ELEMENTARY, OPTIONAL, PSEUDO, RUNNABLE, Action
from crm.policy.model import Bundle, Kind, Node, Resource
from crm.policy.ordering.changes import Changes
from crm.policy.ordering.interleave import instances_of


class Summaries:
    def __init__(self, changes: Changes) -> None:
        self.changes = changes
        self.plan = changes.plan
        self.family = changes.family
        self._on_node: dict[tuple[Action, Node], tuple[int, int]] = {}
        self._members: dict[tuple[Resource, str], list[Action | None]] = {}
        self._demand = OPTIONAL  # taken from a collective's action when one of its parts is required; 0: nothing is
        self._since = 0  # what was judged before does not count any more

    def demand(self, demands: bool) -> None:
        """Set whether the action of a group, clone or bundle becomes required because of its children."""
        self._demand = OPTIONAL if demands else 0
        self.plan.clock += 1
        self._since = self.plan.clock

    def ordering_flags(self, action: Action, node: Node | None) -> int:
        """Return the flags of an action for use in a relation.

        For a group, clone or bundle, they follow from its children.
        """
        rsc = action.rsc
        if rsc is None or rsc.kind is Kind.PRIMITIVE:
            return action.flags
        flags = self.of(action)
        if node is None or rsc.kind is not Kind.CLONE:
            return flags
        return self._summary_on(action, node) | (flags & RUNNABLE)

    def of(self, action: Action) -> int:
        rsc = action.rsc
        if rsc is None or rsc.kind is Kind.PRIMITIVE:
            return action.flags
        judged = action.summary_at
        if judged >= self.family[rsc.index] and judged >= action.version and judged >= self._since:
            return action.summary
        before = action.flags
        if rsc.kind is Kind.GROUP:
            flags = self._group_summary(action, rsc, None)
        else:
            flags = self._collective_summary(action, rsc, None)
        if action.flags != before:
            self.changes.touch(action)
        action.summary = flags
        action.summary_at = self.plan.clock
        return flags

    def _summary_on(self, action: Action, node: Node) -> int:
        rsc = action.rsc
        assert rsc is not None
        known = self._on_node.get((action, node))
        if known is not None and known[1] >= max(self.family[rsc.index], action.version, self._since):
            return known[0]
        before = action.flags
        flags = self._collective_summary(action, rsc, node)
        if action.flags != before:
            self.changes.touch(action)
        self._on_node[action, node] = (flags, self.plan.clock)
        return flags

    def _collective_summary(self, action: Action, rsc: Resource, node: Node | None) -> int:
        flags = OPTIONAL | RUNNABLE | PSEUDO
        any_runnable = False
        instances = self._judged_by(action, rsc)
        task = self.elementary(action, instances)
        for instance in instances:
            child = self.plan.newest(instance, task, node if instance.kind is Kind.PRIMITIVE else None)
            if child is None:
                continue
            if instance.kind is Kind.GROUP:
                child_flags = self._group_summary(child, instance, node) if node is not None else self.of(child)
            else:
                child_flags = self.of(child)
            if not child_flags & OPTIONAL:
                flags &= ~OPTIONAL
                action.flags &= ~self._demand
            any_runnable = any_runnable or bool(child_flags & RUNNABLE)
        if not any_runnable:
            flags &= ~RUNNABLE
            if node is None:
                action.flags &= ~RUNNABLE
        return flags

    def _judged_by(self, action: Action, rsc: Resource) -> list[Resource]:
        if isinstance(rsc, Bundle) and rsc.inner_clone is not None:
            task = ELEMENTARY.get(action.task, action.task)
            if task not in ("start", "stop"):
                return self.plan.children[rsc.inner_clone.index]
        return instances_of(self.plan, rsc)

    @staticmethod
    def elementary(action: Action, instances: list[Resource]) -> str:
        task = action.task
        if "_notify_" in action.key:
            task = action.key.rpartition("_notify_")[2].rpartition("_")[0]
        if instances and instances[0].kind is not Kind.PRIMITIVE:
            return task
        return ELEMENTARY.get(task, task)

    def _member_actions(self, group: Resource, task: str, node: Node | None) -> list[Action | None]:
        """Return the newest action of each member with that task.

        Notifications are still created while the graph is written. All other actions exist, so they are found once.
        """
        known = self._members.get((group, task)) if node is None else None
        if known is None:
            known = [self.plan.newest(member, task, node) for member in self.plan.children[group.index]]
            if node is None and task in COMPLETED and task != "notify":
                self._members[group, task] = known
        return known

    def _group_summary(self, action: Action, group: Resource, node: Node | None) -> int:
        flags = OPTIONAL | RUNNABLE | PSEUDO
        task = ELEMENTARY.get(action.task, action.task)
        completed = task != action.task
        for child in self._member_actions(group, task, node):
            if child is None:
                if task not in ("stop", "demote"):
                    flags &= ~RUNNABLE
                continue
            if not child.flags & OPTIONAL:
                flags &= ~OPTIONAL
                action.flags &= ~self._demand
            if completed and not child.flags & RUNNABLE:
                flags &= ~RUNNABLE
                action.flags &= ~RUNNABLE
        return flags

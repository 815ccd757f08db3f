"""Changes the flags of actions during propagation, and records which actions must be evaluated again.

Every action has the time (`Plan.clock`) of its last change. Every group, clone and bundle has the time of the last
change inside it.
"""

from crm.policy.actions.model import MIGRATABLE, OPTIONAL, RUNNABLE, Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.why import Required, Unmigratable, Unrunnable

_REASONS = {
    OPTIONAL: (Required, "required"),
    RUNNABLE: (Unrunnable, "unrunnable"),
    MIGRATABLE: (Unmigratable, "unmigrateable"),
}


class Changes:
    """Removes flags from actions, and records the reason and the time of each change."""

    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        self.family = [0] * len(plan.state.all_resources)  # clock of the last change below a collective
        plan.clock = max(plan.clock, 1)

    def touch(self, action: Action) -> None:
        plan = self.plan
        plan.clock += 1
        action.version = plan.clock
        rsc = action.rsc
        if rsc is not None:
            parent = rsc.parent
            while parent is not None:
                self.family[parent.index] = plan.clock
                parent = parent.parent

    def clear(self, action: Action, flag: int, cause: Action) -> None:
        """Remove a flag because of another action.

        That action becomes the reason if there is none yet (spec: Applying a relation).
        """
        if not action.flags & flag:
            return
        action.flags &= ~flag
        if flag == RUNNABLE:
            action.blocker = cause
        if action.reason is None and (cause.rsc is None or cause.rsc is not action.rsc):
            kind, word = _REASONS[flag]
            action.reason = kind(f"{word} {cause.rsc.id} {cause.task}" if cause.rsc else f"{word} {cause.task}")
            action.cause = cause

"""This member's part in joining a view: its facts, the CIB that it takes over, and whether it is synchronised.

Theory of operation. `crm.core.controller.join_rules` has the rules, which are the same for all members. This module
handles the member's own facts, its CIB and its history. `crm.core.controller.held_remotes` adds what runs on its remote
nodes. Each view begins with `begin`. When `Joining.completed` returns an agreement, the member is synchronised.
"""

from collections.abc import Iterable
from dataclasses import replace

from crm.cib import xml
from crm.core.controller import failures, status
from crm.core.controller.effects import CibPort, Effect, ExecutorPort, Forget, Record, Refused
from crm.core.controller.election import Facts
from crm.core.controller.held_remotes import HeldRemotes
from crm.core.controller.interlock_guard import InterlockGuard
from crm.core.controller.join_rules import Agreement, Join, Stage
from crm.core.controller.messages import Announcement, CibCopy, MessageError, MyHistory, Order, decode
from crm.core.controller.outbox import Outbox
from crm.core.controller.retained_state import RetainedState
from crm.core.controller.status import Attributes, ForgetOperation, History, Update
from crm.core.controller.types import Identity, Settings
from crm.core.events import causes as causal
from messaging.types import View


class Joining:
    """This member's part in joining a view: its facts, the CIB that it takes over, and whether it is synchronised."""

    def __init__(
        self,
        me: Identity,
        cib: CibPort,
        executor: ExecutorPort,
        settings: Settings,
        outbox: Outbox,
        guard: InterlockGuard,
        memory: RetainedState,
    ) -> None:
        self.join: Join | None = None
        """The progress in this view; None outside the group."""
        self.last_synced: View | None = None
        self.seniority = 0
        """The number of views in which this crm was synchronised."""
        self.adopted = False
        """Whether this member's CIB was replaced since the last synchronised view."""
        self.refused: dict[int, str] = {}
        """By node id: why a node with a too old version was refused when it last tried to join."""
        self._was_away = False
        self._me = me
        self._cib = cib
        self._executor = executor
        self._settings = settings
        self._cib_lost = settings.cib_lost
        self._outbox = outbox
        self._guard = guard
        self._memory = memory
        self._remotes = HeldRemotes(me)

    @property
    def synced(self) -> bool:
        return self.join is not None and self.join.stage is Stage.SYNCED

    @property
    def unsaved(self) -> frozenset[int]:
        """The members whose disks lack the number of this view."""
        facts = {} if self.join is None else self.join.facts
        return frozenset(node_id for node_id, each in facts.items() if each.view_unsaved)

    def feature_sets(self) -> dict[str, str]:
        """Return the feature sets of the members that have sent their facts. They differ during an upgrade."""
        facts = {} if self.join is None else self.join.facts
        return {each.name: each.feature_set for each in sorted(facts.values(), key=lambda each: each.node_id)}

    def without_cib(self, view: View | None) -> tuple[str, ...]:
        """Return the names of members that have lost their CIB, if no other member can give them one.

        Then nothing is decided in this view.
        """
        lost = frozenset() if self.join is None else self.join.without_cib
        return () if view is None else tuple(each.name for each in view.members if each.node_id in lost)

    # --- the steps of a view

    def part(self, view: View | None) -> None:
        """Remember the view that ends, if this member was synchronised in it."""
        if self.synced and view is not None:
            self.last_synced = view

    def drop_out(self) -> None:
        """Leave the group. Its members may go on without this one."""
        self.join, self._was_away = None, True

    def begin(self, view: View, *, was_dc: bool, leaving: bool, has_attributes: bool, off: frozenset[str]) -> Effect:
        """Announce this member's facts to a new view. `off`: the nodes that are off on purpose."""
        self.join = Join(view.group)
        facts = replace(self._facts(view, was_dc, leaving, has_attributes), off_on_purpose=tuple(sorted(off)))
        return self._outbox.multicast(Announcement(facts))

    def _facts(self, view: View, was_dc: bool, leaving: bool, has_attributes: bool) -> Facts:
        if self.last_synced is None:
            self._guard.resume(self._executor.history, self._executor.active_resources())
        member, before, settings = view.member(self._me.node_id), self.last_synced, self._settings
        recorded = status.history_of(self._cib.document, str(self._me.node_id))
        nothing_to_tell = recorded is None and not has_attributes and self._history() is None
        return Facts(
            node_id=self._me.node_id,
            name=self._me.name,
            incarnation=member.incarnation if member is not None else 0,
            crm_id=self._me.crm_id,
            feature_set=settings.feature_set,
            version=self._cib.version,
            standing=self._cib.standing,
            digest=self._cib.digest(),
            quorate_before=before is not None and before.quorate,
            peers_before=0 if before is None else len(before.group),
            was_dc=was_dc,
            seniority=self.seniority,
            # A member may have adopted another CIB and been interrupted before it sent its history. It must still send
            # it.
            history_current=(before is not None and not self.adopted) or nothing_to_tell,
            leaving=leaving,
            action_limit=settings.action_limit,
            cib_lost=self._cib_lost,
            same_boot=before is not None or settings.resumes,
            cib_feature_set=self._cib.document.get(xml.FEATURES, ""),
            places=self._guard.facts(view, self._executor.active_resources()),
            was_away=self._was_away,
            view_unsaved=view.unsaved,
            had_quorum=self._memory.had_quorum,
        )

    def send_cib(self, agreement: Agreement) -> list[Effect]:
        """Send the CIB to the members that lack it, if this member's copy was chosen."""
        if agreement.source != self._me.node_id:
            return []
        return [self._outbox.multicast(CibCopy.of(agreement.digest, self._cib.copy()))]

    def awaited_cib(self, payload: bytes) -> CibCopy | None:
        """Return the CIB in a message if this member still lacks the chosen one."""
        join = self.join
        if join is None or join.agreement is None or join.have_cib or self._me.node_id not in join.agreement.lacking:
            return None
        try:
            message = decode(payload)
        except MessageError:
            return None
        return message if isinstance(message, CibCopy) else None

    def take_cib(self, sender: int, message: CibCopy, view: View | None) -> list[Effect]:
        """Replace this member's CIB by the chosen one, if it differs."""
        assert self.join is not None and self.join.agreement is not None
        if self._me.node_id not in self.join.agreement.lacking:
            return []
        names = {} if view is None else {member.node_id: member.name for member in view.members}
        fields = {"from": names.get(sender, str(sender)), "instead_of": str(self._cib.version)}
        self._remotes.remember(self._cib.document)
        self._cib.adopt(message.copy)
        self.adopted = True
        return [Record("cib_taken", fields, causal.of_view(view.view_id if view else ""))]

    def tell_history(self, agreement: Agreement, attributes: dict[str, str], orders: Iterable[Order]) -> list[Effect]:
        """Send the history of this node's executor, its attributes and its running operations, if the chosen CIB lacks
        them.
        """
        if self._me.node_id not in agreement.histories:
            return []
        identity, name = str(self._me.node_id), self._me.name
        history = self._history()
        updates: list[Update] = [History(identity, name, history)]
        updates.append(Attributes(identity, name, dict(attributes), replace=True))
        for order in orders:
            pending = status.pending(order.action, order.transition_key)
            updates += [] if pending is None else [pending]
        updates += self._remotes.missing_in(self._cib.document)
        counted = self._outbox.with_waiting(identity, attributes)
        forgiven = failures.forgiven(history, counted)
        updates += [ForgetOperation(identity, resource, entry) for resource, entry in forgiven]
        told = self._outbox.multicast(MyHistory(tuple(updates)))
        return [told, *(Forget(resource, entry) for resource, entry in forgiven)]

    def _history(self) -> str | None:
        """Return the history of this node's executor, with the live migrations to this node that the CIB lacks."""
        told, identity = self._executor.history(), str(self._me.node_id)
        return status.with_forgotten_arrivals(self._cib.document, identity, told, self._guard.arrivals())

    def completed(self, view: View | None) -> Agreement | None:
        """Return the agreement if this member has just been synchronised in its view. None before and after that."""
        join = self.join
        if join is None or view is None or not self.synced or self.last_synced is view:
            return None
        self.last_synced = view
        self._cib_lost = self._was_away = False
        self._remotes.forget()
        for node_id in view.group:
            self.refused.pop(node_id, None)
        self.seniority += 1
        return join.agreement

    # --- views in which nobody agrees

    def refuse(self, view: View | None) -> list[Effect]:
        """Log which members cannot join because their version is too old. If this node is one of them, it leaves."""
        join = self.join
        effects: list[Effect] = []
        for node_id in sorted(frozenset() if join is None else join.refused):
            assert join is not None
            facts = join.facts[node_id]
            text = (
                f"{facts.name} has feature set {facts.feature_set}, and the cluster works with {join.needed} by now; "
                f"expected at least that: a newer version of Vigil on {facts.name}"
            )
            self.refused[node_id] = text
            cause = causal.of_view(view.view_id if view is not None else "")
            effects.append(Record("member_refused", {"peer": facts.name, "text": text}, cause))
            if node_id == self._me.node_id:
                effects.append(Refused(text))
        lost = self.without_cib(view)
        if lost:
            text = "waiting for a member that has the CIB"
            effects.append(Record("cib_missing", {"lost_by": list(lost), "text": text}))
        return effects

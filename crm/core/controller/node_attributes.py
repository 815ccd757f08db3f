"""Keeps transient node attributes across views.

Theory of operation. The status section has the attributes that are in effect. Three kinds of data are kept beside it:
delayed and private values (`crm.core.attributes.table`), this node's own attributes, and attributes that were set for
members while they were away. The CIB of another partition may lack the last two. So they are written again when the
node has joined.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from crm.core.attributes.absent import AbsentNotes
from crm.core.attributes.table import AttributeTable
from crm.core.controller import failures, status
from crm.core.controller.effects import CibPort, Effect, KeepTable
from crm.core.controller.election import Facts
from crm.core.controller.messages import Changes
from crm.core.controller.status import Attributes, EraseNode, ForgetOperation, Update
from crm.core.controller.types import Identity, Settings
from messaging.types import View


class NodeAttributes:
    """The transient node attributes that the controller keeps across views.

    `own` has this node's attributes at the time when it was last synchronised.
    """

    def __init__(self, me: Identity, cib: CibPort, settings: Settings) -> None:
        self.table = AttributeTable(str(me.node_id), settings.table)
        self.own: dict[str, str] = dict(settings.attributes)
        self._me = str(me.node_id)
        self._cib = cib
        self._absent = AbsentNotes()
        self._kept: Mapping[str, Any] = settings.table

    def written(self) -> dict[str, str]:
        """Return this node's attributes as the status section has them."""
        return status.transient_attributes(self._cib.document, self._me)

    def keep(self) -> list[Effect]:
        """Save this node's part of the table when it has changed."""
        own = self.table.own()
        if own == self._kept:
            return []
        self._kept = own
        return [KeepTable(own)]

    def updates_from(self, message: Changes, now_ms: int) -> list[Update]:
        """Apply the attribute changes of a message to the table.

        Return the updates of the status section that follow from them: one for each node.
        """
        document = self._cib.document
        known: dict[str, dict[str, str]] = {}

        def current(node_id: str, name: str) -> str | None:
            if node_id not in known:
                known[node_id] = status.transient_attributes(document, node_id)
            return known[node_id].get(name)

        wanted: dict[tuple[str, str], dict[str, str | None]] = {}
        for write in self.table.apply(message.words, current, now_ms):
            wanted.setdefault((write.node_id, write.uname), {})[write.name] = write.value
        return [Attributes(node_id, uname, values) for (node_id, uname), values in wanted.items()]

    # --- members that come and go

    def for_newcomers(self, view: View | None, is_dc: bool, now_ms: int) -> Changes | None:
        """Return a message with the delayed and private attributes, for members that have just joined.

        Each member sends those of its own node. The DC also sends those of nodes without a daemon. None if there are no
        such attributes.
        """
        self.table.resume(now_ms)
        members = [] if view is None else [str(number) for number in view.member_ids]
        words = self.table.tell(members if is_dc else ())
        return Changes(reason="attributes of a member", expected=True, words=words) if words else None

    def note(self, updates: Iterable[Update], view: View | None) -> None:
        """Store the attributes that are set for absent members. They are set again when the member returns."""
        if view is None:
            return
        here = {str(member) for member in view.group}
        for update in updates:
            if isinstance(update, EraseNode):
                self._absent.forget(update.node_id)
            elif isinstance(update, Attributes) and update.node_id in here:
                self._absent.drop(update.node_id, update.values)
            elif isinstance(update, Attributes) and view.quorate and not self._is_remote(update.node_id):
                self._absent.note(update.node_id, update.values)

    def set_while_away(self, everybody: Iterable[Facts], is_dc: bool) -> Iterator[Changes]:
        """Yield the attributes that the DC sets again for returning members. A cleared fail count also clears its
        failure.
        """
        for facts in everybody:
            identity = str(facts.node_id)
            values = self._absent.of(identity)
            if values and not facts.same_boot:
                self._absent.forget(identity)
            elif values and is_dc:
                updates: list[Update] = [Attributes(identity, facts.name, values)]
                for resource in failures.cleared_resources(values):
                    updates.append(ForgetOperation(identity, resource, f"{resource}_last_failure_0"))
                yield Changes(tuple(updates), (), f"set while {facts.name} was away")

    def _is_remote(self, node_id: str) -> bool:
        """Return whether this is a remote node, which has no crm."""
        state = status.node_state(self._cib.document, node_id)
        return not node_id.isdecimal() or (state is not None and state.get("remote_node") == "true")

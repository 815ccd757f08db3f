"""Lets the last member of a cluster remember through a restart of its crm which nodes are off.

Theory of operation. Only the status section says that an absent node has left cleanly or was fenced. A crm that
restarts gets it from the other members. Without other members, the absent nodes would count as never seen, and would be
fenced. That resets a machine on which somebody works. If the device cannot reach it, nothing is recovered any more.

So a member that has quorum alone stores these nodes with its view. The next crm believes this only if it has missed no
view, except the one that says that the crm was gone. Then none of these nodes can have been back.

A node that was only cut off from its storage is not stored. It still runs and may take its storage back. Only the
fencing history knows that, and the next crm does not have it.
"""

from collections.abc import Container, Mapping
from typing import Any

from lxml import etree

from crm.core.controller import cleanup
from crm.core.controller.effects import KeepOff, TellOff
from crm.core.controller.status import NodeState, Update
from crm.core.controller.status.reading import node_states
from messaging.types import ConfirmedOff, View


class LastMember:
    """The stored list of nodes that are off. `saved`: the data of the last `KeepOff` of an earlier crm."""

    def __init__(self, saved: Mapping[str, Any]) -> None:
        self._saved = saved
        self._is_new = True
        self._running: set[str] = set()

    def note_fencing(self, name: str, *, runs_on: bool) -> None:
        """Note whether the last fencing of a node has only cut it off from its storage."""
        self._running = self._running | {name} if runs_on else self._running - {name}

    def tell_off(self, name: str, identity: str, incarnation: int | None, view: View | None) -> list[TellOff]:
        """Pass the confirmation that a member is off on to messaging (`messaging.membership.last_node`).

        A node that was only cut off from its storage has not booted, so it does not wait for this one.
        """
        if view is None or not identity.isdecimal() or name in self._running:
            return []
        member = view.member(int(identity))
        if member is not None and member.incarnation != incarnation:
            return []  # it is back
        return [TellOff(ConfirmedOff(int(identity), incarnation, view.view_id))]

    def on_view(self, view: View) -> list[Update]:
        """Return the states of the nodes that are still off, if this is the first view of this crm."""
        self._running -= {each.name for each in view.joined}
        saved, is_new, self._is_new = self._saved, self._is_new, False
        sequence, off = saved.get("view"), saved.get("off")
        if not (is_new and _is_alone(view) and isinstance(off, dict)):
            return []
        if saved.get("incarnation") != view.members[0].incarnation or sequence != view.view_id.sequence - 1:
            return []
        me = str(view.members[0].node_id)
        if not all(key.isdecimal() and key != me and isinstance(name, str) for key, name in off.items()):
            return []  # the file is damaged
        return [NodeState(identity, name, False, "offline", "down", "down") for identity, name in off.items()]

    def keep(self, document: etree._Element, view: View | None) -> list[KeepOff]:
        """Store the nodes that are off now, if the list or the view has changed."""
        now: dict[str, Any] = {}
        if view is not None and _is_alone(view) and (off := _off(document, self._running)):
            now = {"view": view.view_id.sequence, "incarnation": view.members[0].incarnation, "off": off}
        if now == self._saved:
            return []
        self._saved = now
        return [KeepOff(now)]


def _is_alone(view: View) -> bool:
    return view.quorate and len(view.members) == 1


def _off(document: etree._Element, running: Container[str]) -> dict[str, str]:
    """Return the names of the members that have left or were switched off, and on which nothing can run, by id."""
    return {
        identity: state.get("uname", "")
        for state in node_states(document)
        if (identity := state.get("id", "")).isdecimal()
        and (state.get("in_ccm"), state.get("expected")) == ("false", "down")
        and state.get("uname") not in running
        and not cleanup.may_run_on(document, identity)
    }

"""Keeps a node from counting as off if it is lost while it joins.

Theory of operation. The DC records the members of a view with its first message. A split can keep this message from
some members. The DC and the new node still get it, and may start resources there until they notice the split. The
other members would take the new node for off, and start the same resources without fencing it.

A view is synchronised only after all members of its group have announced themselves. So each of them knows who may be
at work. If the view ends before the DC's message has arrived, each one records the lost nodes itself.
"""

from collections.abc import Iterable

from lxml import etree

from crm.core.controller import membership
from crm.core.controller.status import NodeState, Update, node_state
from messaging.types import Member, View


class UnrecordedMembers:
    """The members of the present group, until the DC has recorded them in the status section."""

    def __init__(self, me: int) -> None:
        self._me = me
        self._members: tuple[Member, ...] = ()

    def on_changes(self, updates: Iterable[Update]) -> None:
        """Forget the members that these updates record."""
        if self._members:
            recorded = {each.node_id for each in updates if isinstance(each, NodeState) and each.crmd == "online"}
            self._members = tuple(each for each in self._members if str(each.node_id) not in recorded)

    def on_view(self, document: etree._Element, view: View) -> list[Update]:
        """Return the states that the DC of the last view may have written for the nodes that are lost now.

        A node that comes along into the new view has received the same messages as this one, and has started nothing.
        """
        lost = [each for each in self._members if each in view.left or each not in view.members]
        group = view.group if self._me in view.group else frozenset()
        self._members = tuple(each for each in view.members if each.node_id in group - {self._me})
        return [
            NodeState(str(each.node_id), each.name, True, "online", "member", "member")
            for each in lost
            if each.node_id not in view.graceful and _seems_off(document, each)
        ]


def _seems_off(document: etree._Element, member: Member) -> bool:
    """Return whether the status section has a node as off, or has never seen it."""
    state = node_state(document, str(member.node_id))
    return state is None or not state.get("expected") or membership.is_off(document, member.name)

"""A crm that returns before the members have noticed its absence gets no group events yet. It does get the results of
its own messages.
"""

from unittest.mock import Mock

from messaging.effects import CrmMulticast, Notify
from messaging.membership.crm_session import CrmSession
from messaging.membership.outbox import Outbox
from messaging.types import Member, Undelivered, View, ViewId


def test_a_message_sent_before_there_is_a_view_is_reported_as_undelivered() -> None:
    """Seed 613: without that report, a client waits forever."""
    outbox = Outbox()
    session = CrmSession(1, 1000, Mock(), Mock(), outbox)
    member = Member(1, "n1", 7)
    session.attach(0)
    session.installed(View(ViewId(1, 1), (member,), frozenset({1}), True, "majority", (member,), (), frozenset()))
    session.detach(graceful=False, may_be_in_group=False)
    session.attach(10)
    assert not outbox.listening, "the others still count it as part of the group"
    outbox.take()
    session.multicast(CrmMulticast(5, ViewId(0, 0), b"a change"))
    assert outbox.take() == [Notify(Undelivered(5))]

"""Every event from messaging reaches crm unchanged."""

from typing import get_args

import pytest

from messaging.types import (
    Delivered,
    Direct,
    Member,
    MessagingEvent,
    PeerBack,
    PeerDeaf,
    PeerLate,
    RisksChanged,
    Undelivered,
    View,
    ViewId,
)
from messaging.wire import ipc

N1, N2 = Member(1, "n1", 7), Member(2, "zwei-ü", 8)
EVENTS: list[MessagingEvent] = [
    Delivered(ViewId(3, 1), 9, 2, b"\0\xff", 12),
    Undelivered(2**40),
    Direct(32, b""),
    PeerLate(2, 640),
    PeerDeaf(2),
    PeerBack(32),
    RisksChanged(("the tie-breaker does not answer", "zwei-ü cannot join"), read_only=True),
    View(ViewId(4, 2), (N1, N2), frozenset({1}), True, "majority", (N2,), (N1,), frozenset({1})),
    View(ViewId(5, 2), (N2,), frozenset({2}), False, "1 of 2", (), (N1,), dead=frozenset({1})),
]


def test_the_examples_are_of_every_kind() -> None:
    assert {type(event) for event in EVENTS} == set(get_args(MessagingEvent))


@pytest.mark.parametrize("event", EVENTS, ids=lambda event: type(event).__name__)
def test_an_event_arrives_as_it_was(event: MessagingEvent) -> None:
    data = ipc.event_frame(event)
    size, kind = ipc.head(data[: ipc.HEAD.size])
    assert ipc.read_event(kind, data[ipc.HEAD.size :]) == event
    assert size == len(data) - ipc.HEAD.size

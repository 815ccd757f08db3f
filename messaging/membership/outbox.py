"""Collects the effects of one event in one ordered list, for all parts of `messaging.membership.node.Node`.

Failure detection, membership and ordering handle the same event one after the other. Their effects must happen in the
order of their decisions. Messages to members are stored as `ToMember` until `Node` puts them on channels.
"""

from dataclasses import dataclass

from messaging.effects import Durable, Effect, Notify, Persist, Report
from messaging.types import Delivered, Direct, MessagingEvent
from messaging.wire.messages import Message


@dataclass(frozen=True, slots=True)
class ToMember:
    """A message on its way to the channel of a peer."""

    target: int
    message: Message


class Outbox:
    """Collects effects in order. `take` returns them and empties the list.

    It drops effects for a missing crm (`listening`), and messages of the group for a crm outside the group
    (`in_group`).
    """

    def __init__(self) -> None:
        self.listening = False
        self.in_group = False
        self._entries: list[Effect | ToMember] = []

    @property
    def any(self) -> bool:
        return bool(self._entries)

    def send(self, target: int, message: Message) -> None:
        self._entries.append(ToMember(target, message))

    def notify(self, event: MessagingEvent) -> None:
        if not self.listening or (isinstance(event, Delivered | Direct) and not self.in_group):
            return
        self._entries.append(Notify(event))

    def report(self, level: int, text: str) -> None:
        self._entries.append(Report(level, text))

    def persist(self, durable: Durable) -> None:
        self._entries.append(Persist(durable))

    def add(self, effect: Effect) -> None:
        self._entries.append(effect)

    def take(self) -> list[Effect | ToMember]:
        entries, self._entries = self._entries, []
        return entries

"""The messages of this controller: changes that wait, and messages that are on their way.

Theory of operation. Changes are sent when the view is synchronised, a few messages at a time. For changes that clients
wait for, and for results of operations, only one message is on its way at a time. What collects meanwhile goes into the
next one, so a busy node sends fewer messages. A change may also wait for further ones, until a time or until the next
urgent change. Each message has a tag until its result is known. If its view ended
before it was delivered, the parts that are still true wait for the next view: what this node reports about itself, a
confirmed fencing, and changes that a client waits for. An undelivered order is dropped.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final

from crm.core.attributes.messages import Wish
from crm.core.controller.effects import Effect, Multicast
from crm.core.controller.messages import Changes, Message
from crm.core.controller.status import Attributes, EraseNode, History, NodeState, Update
from crm.core.events.causes import joined

MAX_IN_AIR: Final = 4
"""How many own messages may be undelivered at a time. Further changes wait, and are sent together."""
MAX_BATCH: Final = 500
"""The largest number of updates in one message."""


class Outbox:
    """The changes and orders of this controller that wait or are on their way. `me` is this node's id in the CIB."""

    def __init__(self, me: str) -> None:
        self.speaks_for = {me}
        """Ids of this node and of the remote nodes that are connected to it. Its reports about them stay true when a
        view ends."""
        self.gathers_until_ms: int | None = None
        """Until when the waiting changes wait for further ones. None if one of them is urgent, or none waits."""
        self._waiting: list[Changes] = []
        self._in_air: dict[int, Message] = {}
        self._tags = 0
        self._tags_before_view = 0
        self._overtaken: list[Changes] = []
        """Changes that were not delivered before their view ended."""

    @property
    def empty(self) -> bool:
        """True if no message waits, and none is on its way."""
        return not self._waiting and not self._overtaken and not self._in_air

    @property
    def unsent(self) -> bool:
        """Whether there are changes that have not been delivered yet."""
        return bool(self._waiting or self._overtaken) or any(
            isinstance(message, Changes) for message in self._in_air.values()
        )

    def histories(self) -> set[str]:
        """Return the ids of the nodes whose whole history waits or is on its way."""
        messages = (*self._overtaken, *self._waiting, *self._in_air.values())
        updates = (update for each in messages if isinstance(each, Changes) for update in each.updates)
        return {update.node_id for update in updates if isinstance(update, History)}

    def with_waiting(self, node_id: str, attributes: Mapping[str, str]) -> dict[str, str]:
        """Return the transient attributes of a node, including changes that are not sent yet.

        So a further failure is added to a fail count that is not published yet.
        """
        present = dict(attributes)
        for changes in (*self._overtaken, *self._waiting):
            for update in changes.updates:
                if isinstance(update, Attributes) and update.node_id == node_id:
                    present.update({name: value for name, value in update.values.items() if value is not None})
        return present

    def on_view(self) -> None:
        self._tags_before_view = self._tags
        self.gathers_until_ms = None
        waiting, self._waiting = self._waiting, []
        for changes in waiting:
            if changes.expected:  # written by the DC of an ended view, perhaps this node
                self.again(changes)
            else:
                self._overtaken.append(changes)

    def of_this_view(self, tag: int) -> bool:
        return tag > self._tags_before_view

    def forget_all(self) -> None:
        """Forget the messages on their way: messaging is gone."""
        self._in_air.clear()

    def add(self, changes: Changes, until_ms: int | None = None) -> None:
        """Add changes to send. With `until_ms` they may wait for further ones, unless urgent changes wait already."""
        if until_ms is None:
            self.gathers_until_ms = None
        elif not self._waiting:
            self.gathers_until_ms = until_ms
        self._waiting.append(changes)

    def on_tick(self, now_ms: int) -> None:
        if self.gathers_until_ms is not None and self.gathers_until_ms <= now_ms:
            self.gathers_until_ms = None

    def landed(self, tag: int) -> Message | None:
        """Remove and return the message with this tag, because it was delivered or never will be."""
        return self._in_air.pop(tag, None)

    def again(self, changes: Changes) -> None:
        """Keep the part of undelivered changes that is still valid, to send it again."""
        kept: tuple[Update, ...] = tuple(
            update
            for update in changes.updates
            if changes.promises
            or (getattr(update, "node_id", None) in self.speaks_for and not isinstance(update, NodeState))
        )
        if any(isinstance(update, EraseNode) for update in changes.updates):
            kept = changes.updates
        # Only wishes are resent. The next DC handles the delays of attributes again, and members resend their values in
        # each view.
        words = tuple(word for word in changes.words if isinstance(word, Wish))
        if kept or changes.results or words:
            self._overtaken.append(replace(changes, updates=kept, expected=False, words=words, again=True))

    def multicast(self, message: Message) -> Multicast:
        self._tags += 1
        if isinstance(message, Changes) and message.promises:
            message = replace(message, number=self._tags)
        self._in_air[self._tags] = message
        return Multicast(message, self._tags)

    def _gathers(self) -> bool:
        """Return whether the next message waits because one of the same kind is on its way.

        This concerns changes for which clients wait, and results of operations. More of them can then go together.
        """
        first = self._waiting[0]
        return any(
            isinstance(message, Changes)
            and ((first.promises and message.promises) or (first.results and message.results))
            for message in self._in_air.values()
        )

    def flush(self, still_true: Callable[[Changes], Changes] = lambda changes: changes) -> list[Effect]:
        """Send the waiting messages, if the view is synchronised.

        Messages of an earlier view come first, if they are `still_true`.
        """
        if self.gathers_until_ms is not None and not self._overtaken:
            return []
        self.gathers_until_ms = None
        self._waiting[:0] = map(still_true, self._overtaken)
        self._overtaken.clear()
        effects: list[Effect] = []
        while self._waiting and len(self._in_air) < MAX_IN_AIR and not self._gathers():
            first = self._waiting.pop(0)
            updates, results, causes = list(first.updates), list(first.results), first.causes
            words, load_percent, reason = list(first.words), first.load_percent, first.reason
            promises, refused, withdrawn = list(first.promises), list(first.refused), list(first.withdrawn)
            while (
                self._waiting
                and self._waiting[0].expected == first.expected
                and _go_together(first, self._waiting[0])
                and self._waiting[0].opens == first.opens
                and self._waiting[0].again == first.again
                and bool(self._waiting[0].promises) == bool(first.promises)
                and len(updates) + len(words) + len(self._waiting[0].updates) <= MAX_BATCH
            ):
                following = self._waiting.pop(0)
                updates += following.updates
                results += following.results
                words += following.words
                promises += following.promises
                refused += following.refused
                withdrawn += following.withdrawn
                if following.reason != first.reason:
                    reason = f"{first.reason}, and others"
                load_percent = following.load_percent or load_percent
                causes = joined(causes, following.causes)
            message = replace(
                first,
                updates=tuple(updates),
                results=tuple(results),
                reason=reason,
                causes=causes,
                words=tuple(words),
                load_percent=load_percent,
                promises=tuple(promises),
                refused=tuple(refused),
                withdrawn=tuple(withdrawn),
            )
            effects.append(self.multicast(message))
        return effects


def _go_together(one: Changes, other: Changes) -> bool:
    """Return whether two changes fit into one message: they have the same reason, or set only attributes."""
    return one.reason == other.reason or bool(one.words and other.words and not one.updates and not other.updates)

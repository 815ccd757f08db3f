"""Keeps the incidents that people were told about, and the messages that they are still owed.

Theory of operation. An incident has two messages: one opens it, and one closes it. Its facts only grow: it gets its
end, and recipients get its messages. So members can merge their lists in any order, and any of them can go on where
the DC has stopped. The last incident of a subject stays after its end. Otherwise a returning node would reopen it.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import astuple, dataclass, replace
from typing import Final, NamedTuple

MAX_FINISHED: Final = 1000
MAX_AGE_MS: Final = 86_400_000
"""A message that nobody could deliver for so long is given up."""
MAX_SINGLE: Final = 6
"""If more messages wait for a recipient, it gets them as one."""
MAX_LISTED: Final = 20

Key = tuple[str, str]
"""The code of a finding, and its subject."""


@dataclass(frozen=True, slots=True)
class Incident:
    """`number` counts the incidents of one key. An empty `opening` or `closing` is not sent.

    `to_open`, `to_close`: the recipients that still lack each message. `by`: the only node that can see it, if any.
    """

    code: str
    subject: str
    number: int
    severity: str
    opening: str
    remedy: str
    parts: str
    by: str
    begin_ms: int
    end_ms: int = 0
    closing: str = ""
    to_open: tuple[str, ...] = ()
    to_close: tuple[str, ...] = ()

    @property
    def key(self) -> Key:
        return self.code, self.subject


class Message(NamedTuple):
    incident: Incident
    closes: bool

    @property
    def at_ms(self) -> int:
        return self.incident.end_ms if self.closes else self.incident.begin_ms

    @property
    def text(self) -> str:
        return self.incident.closing if self.closes else self.incident.opening


class Incidents:
    """One member's list."""

    def __init__(self) -> None:
        self._all: dict[Key, dict[int, Incident]] = {}

    def last(self, key: Key) -> Incident | None:
        known = self._all.get(key)
        return known[max(known)] if known else None

    def current(self) -> dict[Key, Incident]:
        """Return the incidents that have not ended."""
        return {key: each for key in self._all if (each := self.last(key)) and not each.end_ms}

    def merge(self, incidents: Iterable[Incident]) -> list[Incident]:
        """Add incidents, or news about them. Return those whose end is news."""
        ended = []
        for new in incidents:
            known = self._all.setdefault(new.key, {})
            old = known.get(new.number)
            known[new.number] = _merged(old, new) if old else new
            finished = max((number for number, each in known.items() if _is_finished(each)), default=0)
            self._all[new.key] = {number: each for number, each in known.items() if number >= finished}
            if new.end_ms and not (old and old.end_ms) and new.number == max(known):
                ended.append(new)
        over = [each for key in self._all if (each := self.last(key)) and _is_finished(each)]
        for each in sorted(over, key=lambda each: (each.end_ms, each.key))[:-MAX_FINISHED]:
            del self._all[each.key]
        return ended

    def owed(self) -> dict[str, list[Message]]:
        """Return the messages that each recipient lacks, in their order."""
        found: dict[str, list[Message]] = {}
        for each in self._each():
            for closes, recipients in ((False, each.to_open), (True, each.to_close if each.end_ms else ())):
                for recipient in recipients:
                    found.setdefault(recipient, []).append(Message(each, closes))
        return {name: sorted(messages, key=lambda each: each.at_ms) for name, messages in found.items()}

    def settle(self, recipient: str, messages: Iterable[Message]) -> None:
        """Note that a recipient has these messages, or will never get them."""
        self.merge(
            replace(each, to_close=_without(each.to_close, recipient))
            if closes
            else replace(each, to_open=_without(each.to_open, recipient))
            for each, closes in messages
        )

    def encode(self) -> str:
        """Return one line of JSON for each incident. Equal lists have equal texts."""
        return "".join(json.dumps(astuple(each)) + "\n" for each in self._each())

    def _each(self) -> list[Incident]:
        return [each for _, known in sorted(self._all.items()) for _, each in sorted(known.items())]


def decode(text: str) -> list[Incident]:
    """Return the incidents of a text, without its damaged lines."""
    found = []
    for line in text.split("\n"):
        with suppress(ValueError, RecursionError):
            match json.loads(line):
                case [
                    str(),
                    str(),
                    int(),
                    str(),
                    str(),
                    str(),
                    str(),
                    str(),
                    int(),
                    int(),
                    str(),
                    list(),
                    list(),
                ] as row:
                    fields = [*row[:-2], *(tuple(map(str, names)) for names in row[-2:])]
                    found.append(Incident(*fields))
    return found


def next_batch(messages: Sequence[Message]) -> Sequence[Message]:
    """Return the messages for the next call of an agent."""
    return messages if len(messages) > MAX_SINGLE else messages[:1]


def variables(batch: Sequence[Message]) -> dict[str, str]:
    """Return the variables that tell an agent about these messages."""
    if len(batch) == 1:
        each, closes = batch[0]
        about = {"code": each.code, "subject": each.subject, "severity": each.severity, "desc": batch[0].text}
        return {**about, "state": "resolved" if closes else "problem", "remedy": "" if closes else each.remedy}
    newest = {each.incident.key: each for each in batch}.values()
    lasting = [each for each in newest if not each.closes]
    lines = [each.text for each in (*lasting, *(each for each in newest if each.closes))]
    more = [f"... and {len(lines) - MAX_LISTED} more"] if len(lines) > MAX_LISTED else []
    return {
        "code": "several",
        "subject": "",
        "severity": "error" if any(each.incident.severity == "error" for each in batch) else "warning",
        "desc": f"New problems: {len(lasting)}. Resolved: {len(lines) - len(lasting)}.",
        "state": "problem" if lasting else "resolved",
        "remedy": "\n".join((*lines[:MAX_LISTED], *more, "The present state:  crm status")),
    }


def _merged(one: Incident, other: Incident) -> Incident:
    newer = max(one, other, key=lambda each: (each.begin_ms, each.end_ms, each.opening, each.closing))
    if one.begin_ms != other.begin_ms:  # Two members that did not hear each other have used the same number.
        return newer
    to_open, to_close = set(one.to_open) & set(other.to_open), set(one.to_close) & set(other.to_close)
    return replace(newer, to_open=tuple(sorted(to_open)), to_close=tuple(sorted(to_close)))


def _is_finished(incident: Incident) -> bool:
    return bool(incident.end_ms) and not incident.to_open and not incident.to_close


def _without(names: tuple[str, ...], name: str) -> tuple[str, ...]:
    return tuple(each for each in names if each != name)

"""Keeps the incidents that people were told about, and the messages that they are still owed.

Theory of operation. An incident has two messages: one opens it, and one closes it. Its facts only grow: it gets its
end, and recipients get its messages. So members can merge their lists in any order, and any of them can go on where
the DC has stopped. The last incident of an identity stays after its end. Otherwise a returning node would reopen it.
"""

import json
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import astuple, dataclass, replace
from typing import Any, Final, NamedTuple

from crm.health.codes import Code
from crm.health.finding import Identity
from crm.health.row import Impact

MAX_FINISHED: Final = 1000
MAX_AGE_MS: Final = 86_400_000
"""A message that nobody could deliver for so long is given up."""
MAX_SINGLE: Final = 6
"""If more messages wait for a recipient, it gets them as one."""
MAX_LISTED: Final = 20
MAX_IDS: Final = 1000
"""The kernel limits the length of a variable."""

_FIELDS: Final = (str, str, int, str, str, str, str, str, int, int, str, list, list, str, str, str, bool)
_OLDER_FIELDS: Final = 13
"""Stored lines may have only so many fields, and so may those that 0.6.0 sends."""


@dataclass(frozen=True, slots=True)
class Incident:
    """`number` counts the incidents of one key. An empty `opening` or `closing` is not sent.

    `to_open`, `to_close`: the recipients that still lack each message. `by`: only in those that 0.4 has stored.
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
    node: str = ""
    condition: str = ""
    item: str = ""
    unrepaired: bool = False

    @property
    def key(self) -> Identity:
        return Identity(self.code, self.subject, self.node, self.condition, self.item)

    def ended(self, end_ms: int, text: str) -> Incident:
        return replace(self, end_ms=max(end_ms, self.begin_ms), closing=text)

    def superseded(self, end_ms: int) -> Incident:
        """Return the incident with an end that nobody is told, because it goes on in another one."""
        return replace(self.ended(end_ms, ""), to_close=())


class Message(NamedTuple):
    incident: Incident
    closes: bool

    @property
    def at_ms(self) -> int:
        return self.incident.end_ms if self.closes else self.incident.begin_ms

    @property
    def state(self) -> str:
        return "problem" if not self.closes else "closed" if self.incident.unrepaired else "resolved"

    @property
    def text(self) -> str:
        return self.incident.closing if self.closes else self.incident.opening


class Incidents:
    """One member's list."""

    def __init__(self) -> None:
        self._all: dict[Identity, dict[int, Incident]] = {}

    def last(self, key: Identity) -> Incident | None:
        known = self._all.get(key)
        return known[max(known)] if known else None

    def next(self, key: Identity, severity: str, text: str, remedy: str, since_ms: int) -> Incident:
        """Return the incident that would follow the last one of an identity."""
        last = self.last(key)
        number, begin_ms = (last.number + 1, max(since_ms, last.end_ms)) if last else (1, since_ms)
        found = Incident(key.code, key.subject, number, severity, text, remedy, "", "", begin_ms)
        return replace(found, node=key.node, condition=key.condition, item=key.item)

    def current(self) -> dict[Identity, Incident]:
        """Return the incidents that have not ended."""
        return {key: each for key in self._all if (each := self.last(key)) and not each.end_ms}

    def told_until(self) -> dict[str, int]:
        """Return the end of the last outage of each primitive whose incident is over."""
        outages = (each for each in self._each() if each.closing)
        return {part: each.end_ms for each in outages for part in each.parts.split()}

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
            row = json.loads(line)
            if isinstance(row, list) and tuple(map(type, row)) in (_FIELDS, _FIELDS[:_OLDER_FIELDS]):
                fields: list[Any] = [tuple(map(str, each)) if isinstance(each, list) else each for each in row]
                found.append(Incident(*fields))
    return found


def next_batch(messages: Sequence[Message]) -> Sequence[Message]:
    """Return the messages for the next call of an agent."""
    groups = _groups(messages)
    if groups and len(together := _ends_of_one_accident(messages)) > 1:
        return together
    return groups[0] if 0 < len(groups) <= MAX_SINGLE else messages


def _ends_of_one_accident(messages: Sequence[Message]) -> list[Message]:
    """Return the returns of the services that went down with that of the first message, if that is one of them."""
    begin_ms = messages[0].incident.begin_ms
    unopened = {each.incident.key for each in messages if not each.closes}
    found = [
        each
        for each in messages
        if (each.incident.code, each.state, each.incident.begin_ms) == (Code.SERVICE_DOWN, "resolved", begin_ms)
        and each.incident.key not in unopened
    ]
    return found if messages[0] in found else []


def _groups(messages: Sequence[Message]) -> list[list[Message]]:
    """Return the messages that share a call: those of one code and state, with the same subject or sentence."""
    groups: list[list[Message]] = []
    places: dict[tuple[str, ...], int] = {}
    latest: dict[Identity, int] = {}
    for each in messages:
        incident = each.incident
        kinds = [(incident.code, each.state, name) for name in (incident.subject, each.text)]
        place = max(places.get(kind, -1) for kind in kinds)
        if place <= latest.get(incident.key, -1):  # The messages of one identity keep their order.
            place = len(groups)
            groups.append([])
        groups[place].append(each)
        places.update(dict.fromkeys(kinds, place))
        latest[incident.key] = place
    return groups


def variables(batch: Sequence[Message]) -> dict[str, str]:
    """Return the variables that tell an agent about these messages."""
    newest = {each.incident.key: each for each in batch}
    lasting = [each for each in newest.values() if not each.closes]
    common = {
        "severity": "error" if any(each.incident.severity == "error" for each in batch) else "warning",
        "findings": " ".join(key.id for key in list(newest)[:MAX_IDS]),
        "state": "problem" if lasting else min(each.state for each in newest.values()),
    }
    if len(_groups(batch)) == 1:
        steps = (step for each in lasting for step in each.incident.remedy.splitlines())
        about = {"code": batch[0].incident.code, "subject": batch[0].incident.subject}
        return (
            common
            | about
            | {"desc": " ".join(_listed(each.text for each in batch)), "remedy": "\n".join(_listed(steps))}
        )
    counts = Counter(state for state, _ in {(each.state, each.text) for each in newest.values()})
    closed = f" Closed without a repair: {counts['closed']}." if counts["closed"] else ""
    impacts = list(Impact)
    ordered = sorted(newest.values(), key=lambda each: (each.closes, impacts.index(each.incident.key.row.impact)))
    summary = f"New problems: {counts['problem']}. Resolved: {counts['resolved']}.{closed}"
    lines = _listed(each.text for each in ordered)
    if len(_ends_of_one_accident(batch)) == len(batch):
        summary = " ".join(lines)
    return common | {
        "code": "several",
        "subject": "",
        "desc": summary,
        "remedy": "\n".join((*lines, "The present state:  crm status")),
    }


def _listed(texts: Iterable[str]) -> list[str]:
    lines = list(dict.fromkeys(texts))
    return [*lines[:MAX_LISTED], f"... and {len(lines) - MAX_LISTED} more"] if len(lines) > MAX_LISTED else lines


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

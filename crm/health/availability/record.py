"""Defines the availability record: its pieces, how the pieces of several members merge, and its stored form.

Theory of operation. A piece says what a member knew about a service during some time. Where pieces overlap, the best
evidence counts. So order and repetition do not matter in a merge, members get equal records by merging each other's,
and a correction is just another piece. Time without a piece is unknown.

The stored form has one JSON list a line, so damage costs only the damaged lines:

    [BEGIN_MS, END_MS, EVIDENCE, KIND, TEXT, CAUSE, [SERVICE, ...]]

The text says why a service is down or unknown. For one that is up, it names the nodes
(`crm.health.availability.last_served`).
"""

import heapq
import json
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import date, timedelta
from enum import IntEnum
from itertools import chain, groupby, pairwise, takewhile
from typing import Final, NamedTuple

from crm.health.availability.from_events import FOREVER_MS, Kind, Span, State, Why

FOLDER: Final = "availability"
"""Folder in STATE_DIR. It has a file for each day, in UTC."""
DAY_FILE: Final = re.compile(r"\d{4}-\d\d-\d\d\.jsonl")
RECENT_FILE: Final = "recent.jsonl"
DAY_MS: Final = 86_400_000
LATEST_MS: Final = 7_258_118_400_000
"""The year 2200. A later time is damage."""
NO_REASON: Final = Why(Kind.OTHER, "")
_LINE: Final = re.compile(r".+")
_UNRECORDED: Final = Why(Kind.NODE, "no node has a record of this time")


class Evidence(IntEnum):
    """What a member knew, weakest first."""

    CUT_OFF = 0
    """Unknown: the member had no quorum, so others may have run the service."""
    LEFT_DOWN = 1
    """Down, unless a node that had left has come back unnoticed."""
    REPORTED_UP = 2
    """Up on another node, which may have died since its last heartbeat."""
    UNWATCHED = 3
    """Unknown: its node is lost, or no monitor checks it."""
    INFERRED_DOWN = 4
    """Down, unless it ran on a node that was out of reach."""
    SEEN_UP = 5
    """Up on the member itself."""
    SUSPECTED_DOWN = 6
    """Down from some moment of this time on: it was last known to work at the beginning."""
    SEEN_DOWN = 7
    """Down, and every node was present or known to be off. Or it ran, and did not answer the member."""
    DELETED = 8
    """Marks the moment when it left the configuration."""

    @property
    def state(self) -> State:
        return _STATES.get(self, State.UNKNOWN)


_STATES: Final = {
    **dict.fromkeys((Evidence.REPORTED_UP, Evidence.SEEN_UP), State.UP),
    **dict.fromkeys((Evidence.LEFT_DOWN, Evidence.INFERRED_DOWN), State.DOWN),
    **dict.fromkeys((Evidence.SUSPECTED_DOWN, Evidence.SEEN_DOWN), State.DOWN),
    Evidence.DELETED: State.ABSENT,
}


class Piece(NamedTuple):
    """What was known about a service from `begin_ms` to just before `end_ms`, since the epoch."""

    service: str
    begin_ms: int
    end_ms: int
    evidence: Evidence
    why: Why = NO_REASON


def merged(pieces: Iterable[Piece]) -> list[Piece]:
    """Return the best evidence for each service and moment, sorted by service and time."""
    found: list[Piece] = []
    for service, own in groupby(sorted(pieces, key=lambda each: each[:2]), lambda each: each.service):
        for begin_ms, end_ms, best in _best(list(own)):
            last = found[-1] if found else None
            if last is not None and (last.service, last.end_ms) == (service, begin_ms) and last[3:] == best[3:]:
                found[-1] = last._replace(end_ms=end_ms)
            else:
                found.append(Piece(service, begin_ms, end_ms, best.evidence, best.why))
    return found


def _best(pieces: Sequence[Piece]) -> Iterator[tuple[int, int, Piece]]:
    """Yield the best piece between each two borders. The pieces are sorted by their beginning."""
    begun: list[tuple[tuple[int, bool, int, str, str, str], int]] = []
    count = 0
    for begin_ms, end_ms in pairwise(sorted({at for each in pieces for at in (each.begin_ms, each.end_ms)})):
        while count < len(pieces) and pieces[count].begin_ms <= begin_ms:
            evidence, why = pieces[count][3:]
            # Of equal evidence, the reason that says most counts.
            heapq.heappush(begun, ((-evidence, not why.cause, -len(why.text), why.text, why.cause, why.kind), count))
            count += 1
        while begun and pieces[begun[0][1]].end_ms <= begin_ms:
            heapq.heappop(begun)
        if begun:
            yield begin_ms, end_ms, pieces[begun[0][1]]


def spans(pieces: Iterable[Piece]) -> dict[str, list[Span]]:
    """Return the spans of each service. They begin at time 0, have no gaps, and the last one has no end."""
    found: dict[str, list[Span]] = {}
    for service, own in groupby(merged(pieces), lambda each: each.service):
        found[service] = []
        for state, same in groupby(_filled(own), lambda each: each.state):
            parts = list(same)
            why = min((each.why for each in parts), key=lambda each: (not each.cause, each.kind is Kind.OTHER))
            sure_ms = max((each.sure_ms for each in takewhile(lambda each: each.sure_ms, parts)), default=0)
            found[service].append(Span(parts[0].begin_ms, parts[-1].end_ms, state, why, sure_ms))
    return found


def _filled(pieces: Iterable[Piece]) -> Iterator[Span]:
    """Yield a span for each piece and each gap. A service counts from its first start, even if that has failed."""
    at_ms, counts = 0, False
    for each in (*pieces, Piece("", FOREVER_MS - 1, FOREVER_MS, Evidence.CUT_OFF, _UNRECORDED)):
        if at_ms < each.begin_ms:
            yield Span(at_ms, each.begin_ms, State.UNKNOWN if counts else State.ABSENT, _UNRECORDED)
        state, at_ms = each.evidence.state, each.end_ms
        counts = state is not State.ABSENT and (counts or state is State.UP or each.why.kind is Kind.FAILURE)
        why = NO_REASON if state is State.UP else each.why
        sure_ms = at_ms if each.evidence is Evidence.SUSPECTED_DOWN else 0
        yield Span(each.begin_ms, at_ms, state if counts else State.ABSENT, why, sure_ms)


def of_log(service: str, logged: Iterable[Span], end_ms: int) -> Iterator[Piece]:
    """Yield pieces for the spans that event logs show, up to a time. They have the weakest evidence of their state."""
    for span in logged:
        if 0 < span.begin_ms < end_ms:
            evidence = min(each for each in Evidence if each.state is span.state)
            until_ms = span.begin_ms + 1 if evidence is Evidence.DELETED else min(span.end_ms, end_ms)
            yield Piece(service, span.begin_ms, until_ms, evidence, NO_REASON if span.state is State.UP else span.why)


def by_day(pieces: Iterable[Piece]) -> dict[str, list[Piece]]:
    """Cut pieces at midnight, and return them by the names of their files."""
    found: dict[int, list[Piece]] = {}
    for each in pieces:
        for day in range(each.begin_ms // DAY_MS, (each.end_ms - 1) // DAY_MS + 1):
            part = each._replace(begin_ms=max(each.begin_ms, day * DAY_MS), end_ms=min(each.end_ms, (day + 1) * DAY_MS))
            found.setdefault(day, []).append(part)
    return {day_file(day): parts for day, parts in found.items()}


def day_file(day: int) -> str:
    return f"{date(1970, 1, 1) + timedelta(day)}.jsonl"


def encode(pieces: Iterable[Piece]) -> str:
    """Return the stored form, in ASCII. Equal records have equal texts."""
    lines: dict[tuple[int, int, str, str, str, str], list[str]] = {}
    for service, begin_ms, end_ms, evidence, why in pieces:
        lines.setdefault((begin_ms, end_ms, evidence.name, why.kind, why.text, why.cause), []).append(service)
    return "".join(json.dumps([*key, sorted(lines.pop(key))]) + "\n" for key in sorted(lines))


def decode(text: str) -> list[Piece]:
    """Return the pieces of a stored text, without its damaged lines."""
    return list(pieces_in(text))


def pieces_in(text: str) -> Iterator[Piece]:
    """Yield what `decode` returns, without keeping a whole day in memory."""
    for line in _LINE.finditer(text):
        with suppress(ValueError, KeyError, RecursionError):
            match json.loads(line[0]):
                case [int(begin_ms), int(end_ms), str(evidence), str(kind), str(words), str(cause), list(names)]:
                    known, why = Evidence[evidence], Why(Kind(kind), words, cause)
                    if 0 < begin_ms < end_ms < LATEST_MS:
                        yield from (Piece(str(name), begin_ms, end_ms, known, why) for name in names)


def missing(sent: Iterable[str], stored: Callable[[str], str]) -> list[Piece]:
    """Return the pieces of texts, without the lines that their days have already. `stored` reads a day's file.

    Most lines are in the texts of all members. Each is decoded once.
    """
    known: dict[str, set[str]] = {}
    found: list[Piece] = []
    for text in sent:
        if (first := next(pieces_in(text), None)) is None:
            continue
        if (name := day_file(first.begin_ms // DAY_MS)) not in known:
            known[name] = set(_LINE.findall(stored(name)))
        new = [line for line in _LINE.findall(text) if line not in known[name]]
        known[name].update(new)
        found += (piece for line in new for piece in pieces_in(line))
    return found


def extended(text: str, new: Sequence[Piece]) -> str:
    """Return a stored text with further pieces. Only their services need a merge."""
    names = {each.service for each in new}
    both = merged((*(each for each in pieces_in(text) if each.service in names), *new))
    return encode(chain(both, (each for each in pieces_in(text) if each.service not in names)))

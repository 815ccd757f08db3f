"""Joins the spans of a service's parts. The service is up while all its parts are."""

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Final

from crm.health.availability.from_events import Kind, Span, State

_WORST_FIRST: Final = (State.DOWN, State.UNKNOWN, State.UP, State.ABSENT)


def joined(parts: Sequence[Sequence[Span]]) -> list[Span]:
    """Return the spans of the whole. Those of each part begin at time 0, and have no gaps.

    An outage has the reason of the part with which it began.
    """
    found: list[Span] = []
    moments = sorted({at_ms for spans in parts for each in spans for at_ms in (each.begin_ms, each.end_ms)})
    for begin_ms, end_ms in pairwise(moments):
        present = [spans[bisect_right(spans, begin_ms, key=lambda each: each.begin_ms) - 1] for spans in parts]
        worst = min(present, key=lambda each: (_WORST_FIRST.index(each.state), each.why.kind is Kind.OTHER))
        sure_ms = min(each.sure_ms for each in present if each.state is worst.state)
        if found and found[-1].state is worst.state:
            found[-1] = replace(found[-1], end_ms=end_ms, sure_ms=min(found[-1].sure_ms, max(begin_ms, sure_ms)))
        else:
            found.append(replace(worst, begin_ms=begin_ms, end_ms=end_ms, sure_ms=sure_ms))
    return found

"""Computes the transitions that a running DC would carry out after a first one, until the cluster is idle."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from lxml.etree import _Element

from crm.policy.schedule import Transition, schedule
from crm.policy.simulate import execute

MAX_ROUNDS: Final = 6
"""Maximum number of further transitions. More are rare, and some configurations never come to rest."""


def until_idle(cib: _Element, first: Transition, now: int, *, masked: bool = True) -> Iterator[Transition]:
    """Yield the transitions after the first one, if every action succeeds. Changes the given CIB.

    `masked`: see `schedule`.
    """
    transition = first
    for _ in range(MAX_ROUNDS):
        # The first transition may not be that of a running DC, so another one can follow it in any case.
        if not execute(cib, transition, now, realistic=True).had_effect and transition is not first:
            return
        transition = schedule(cib, now, masked=masked, for_dc=True)
        if transition.idle:
            return
        yield transition

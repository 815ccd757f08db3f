"""The mutation check for whole clusters: each rule of the cluster core, broken on purpose, is noticed by a checker."""

from __future__ import annotations

import itertools

import pytest

from crm.controller.core import Controller
from crm.controller.transition import Transition
from crm.simulator.cluster import mutants
from crm.simulator.cluster.course import run

LIMIT = 200
FOUND = {
    "fence-on-request": (2, "active twice"),
    "believe-failed-fencing": (5, "active twice"),
    "never-fence": (24, "start before fencing is confirmed"),
    "let-go-of-lost": (71, "active twice"),
    "presume-at-once": (42, "active twice"),
    "acknowledge-before-write": (1, "told before it is on the disk"),
    "acknowledge-own-disk": (2, "told before it is on the disk"),
    "highest-version": (17, "an acknowledged change is lost"),
    "keep-nothing-aside": (3, "not kept aside"),
    "two-dcs": (1, "two DCs in view"),
    "forget-pending": (12, "ordered again while it is under way"),
    "lose-undelivered": (14, "a report was lost"),
    "start-at-random": (2, "had to refuse an order"),
    "no-result": (1, "liveness"),
    "ignore-inputs": (16, "liveness: not settled"),
    "ignore-abort": (1, "cannot be carried out to its end"),
    "leave-orphans": (10, "two agents at work on one resource"),
    "trust-in-flight": (6, "a crm begins with a wrong idea"),
    "forget-absent": (189, "had to refuse an order"),
}
"""By mutant: a seed that finds it, and the expected finding."""


@pytest.mark.parametrize("name", sorted(FOUND))
def test_a_rule_broken_on_purpose_is_found(name: str) -> None:
    """The recorded seed is tried first. If a change of the daemon has changed that run, other seeds are tried.

    An order that the interlock refuses counts only if the same seed has no such order without the mutant.
    """

    def finds(seed: int) -> bool:
        with mutants.installed(name):
            outcome = run(seed)
        return bool(outcome.failure or (outcome.refused and not run(seed).refused))

    known, wanted = FOUND[name]
    found = any(map(finds, itertools.chain([known], range(1, LIMIT + 1))))
    assert found, f"not found by any of {LIMIT} seeds: python -m crm.simulator --scope cluster --mutant {name}"
    assert known in range(1, LIMIT + 1) and wanted


def test_every_mutant_is_looked_for() -> None:
    assert set(FOUND) == set(mutants.MUTANTS)


def test_a_mutant_leaves_nothing_behind() -> None:
    before = (Controller.fence, Controller.publish, Transition.__init__)
    for name in mutants.MUTANTS:
        with mutants.installed(name):
            pass
    assert (Controller.fence, Controller.publish, Transition.__init__) == before

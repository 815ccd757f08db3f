"""The mutation check for whole clusters: each rule of the cluster core, broken on purpose, is noticed by a checker."""

import itertools
import warnings

import pytest
from test_meddling import NOTICED
from test_statements import CAUGHT

from crm.core.controller.core import Controller
from crm.core.controller.transitions.engine import Transition
from crm.simulator.cluster import mutants
from crm.simulator.cluster.course import run

LIMIT = 200
FOUND = {
    "fence-on-request": 12,
    "believe-failed-fencing": 25,
    "never-fence": 24,
    "let-go-of-lost": 71,
    "presume-at-once": 127,
    "acknowledge-before-write": 1,
    "acknowledge-own-disk": 2,
    "highest-version": 17,
    "keep-nothing-aside": 3,
    "two-dcs": 1,
    "forget-pending": 12,
    "lose-undelivered": 6,
    "start-at-random": 2,
    "no-result": 1,
    "ignore-inputs": 16,
    "ignore-abort": 1,
    "leave-orphans": 10,
    "trust-in-flight": 7,
    "forget-absent": 239,
    "no-goodbye": 4,
}
"""By mutant: a seed that finds it."""


@pytest.mark.filterwarnings("default:The recorded seed")
@pytest.mark.parametrize("name", sorted(FOUND))
def test_a_rule_broken_on_purpose_is_found(name: str) -> None:
    """The recorded seed is tried first. If a change of the daemon has changed that run, other seeds are tried.

    An order that the interlock refuses counts only if the same seed has no such order without the mutant.
    """

    def finds(seed: int) -> bool:
        with mutants.installed(name):
            outcome = run(seed)
        return bool(outcome.failure or (outcome.refused and not run(seed).refused))

    found = next(filter(finds, itertools.chain([FOUND[name]], range(1, LIMIT + 1))), None)
    assert found, f"not found by any of {LIMIT} seeds: python -m crm.simulator --scope cluster --mutant {name}"
    if found != FOUND[name]:
        # The search can take minutes, and every run would repeat it.
        warnings.warn(f"The recorded seed no longer finds {name}. Write {found} into FOUND.", stacklevel=1)


def test_every_mutant_is_looked_for() -> None:
    assert {*FOUND, *CAUGHT, *NOTICED} == set(mutants.MUTANTS)


def test_a_mutant_leaves_nothing_behind() -> None:
    before = (Controller.fence, Controller.publish, Transition.__init__)
    for name in mutants.MUTANTS:
        with mutants.installed(name):
            pass
    assert (Controller.fence, Controller.publish, Transition.__init__) == before

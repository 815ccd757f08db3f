"""The mutation check: each safety rule, broken on purpose, is noticed by the checker that guards it."""

import pytest
from own_rhythms import run_in_own_rhythms

from crm.simulator import mutants
from crm.simulator.course import run
from messaging.membership.views import Membership
from messaging.quorum import votes

FOUND = {
    "dead-vote": (1, "quorum by 1 of 3 votes"),
    "ignore-wait-for-all": (17, "quorum before all nodes were seen"),
    "evidence-always": (277, "quorum without evidence"),
    "any-tie-node": (28, "half without the node that decides"),
    "cut-off-claims": (49, "has quorum without its network"),
    "old-look": (316, "has quorum without its network"),
    "no-settling": (16, "may fence the others"),
    "off-until-installed": (14, "as off, which could take over"),
    "late-confirmation": (127, "as off, which could take over"),
    "off-though-heard": (66, "as off, which could take over"),
    "off-without-waiting": (104, "as off, which could take over"),
    "never-off": (14, "was off, and"),
    "own-verdict": (84, "view agreement"),
    "old-ballot": (206, "go back"),
    "not-all-accepts": (1, "without the accept of"),
    "forget-sequence": (14, "ballot used twice"),
    "reserve-nothing": (49, "go back"),
    "persist-later": (1195, "ballot used twice"),
    "skip-flush": (79, "virtual synchrony"),
    "no-freeze": (7, "finds itself broken"),
    "out-of-order": (1, "total order"),
    "lose-fate": (1, "no fate"),
    "stale-direct": (84, "message of a dead incarnation"),
    "accept-replays": (127, "replayed"),
    "accept-old-lives": (188, "replayed"),
    "trust-everybody": (38, "nobody sent this"),
    "one-copy": (212, "liveness"),
    "begin-at-one": (869104392, "ballot used twice"),
    "any-boot": (17, "quorum before all nodes were seen"),
    "evidence-for-ever": (14, "two quorate views without a common member"),
    "disk-without-tko": (6, "two masters on the quorum disk"),
    "disk-without-reading": (6, "two masters on the quorum disk"),
    "one-step": (30, "two quorate views without a common member"),
    "old-rows": (18, "which nothing has happened to"),
    "broken-promise": (18, "a view of the others: not within"),
    "no-patience": (11, "which nothing has happened to"),
}
"""By mutant: a seed that finds it, and the expected finding."""


def test_every_mutant_has_a_seed_that_finds_it() -> None:
    assert FOUND.keys() == mutants.MUTANTS.keys()


@pytest.mark.parametrize("seed", sorted({seed for seed, _ in FOUND.values() if seed > 60}))
def test_the_same_seeds_pass_without_the_mutants(seed: int) -> None:
    """test_simulator_membership.py already runs the seeds up to 60."""
    assert not run_in_own_rhythms(seed).failure


@pytest.mark.parametrize("name", sorted(FOUND))
def test_a_rule_broken_on_purpose_is_found_by_its_seed(name: str) -> None:
    seed, wanted = FOUND[name]
    with mutants.installed(name):
        # The command below finds seeds for common ticks.
        found = any(wanted in each(seed).failure for each in (run_in_own_rhythms, run))
    again = f"where the core changed on purpose, find its new seed: python -m crm.simulator --mutant {name}"
    assert found, again


def test_a_mutant_leaves_nothing_behind() -> None:
    before = (votes.judge, dict(vars(Membership)))
    for name in mutants.MUTANTS:
        with mutants.installed(name):
            pass
    assert (votes.judge, dict(vars(Membership))) == before

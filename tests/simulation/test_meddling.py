"""The scope `meddling`: a person works behind the back of random clusters. Each check finds a broken rule."""

import pytest

from crm.simulator.cluster import mutants
from crm.simulator.cluster.course import run

LIMIT = 60
NOTICED = {
    "trust-maintenance": (2, ("a second copy has outlived", "active twice")),
    "trust-vanishing": (4, ("active twice",)),
    "trust-blind-stop": (2, ("active twice",)),
    "skip-spares": (2, ("after a round of checks, a second copy was not found",)),
    "ignore-copies": (2, ("a second copy was found and has stayed",)),
    "always-recover": (5, ("a cluster that only reports",)),
    "overlook-missing": (7, ("counts as able",)),
    "overlook-repairs": (7, ("counts as unable",)),
}
"""By mutant: a seed that finds it, and the words of its check."""


@pytest.mark.parametrize("seed", range(1, 4))
def test_the_cluster_survives_a_person(seed: int) -> None:
    outcome = run(seed, meddled=True)
    assert outcome.failure == "", f"python -m crm.simulator --scope meddling --seeds {seed} --trace"


@pytest.mark.long
@pytest.mark.parametrize("name", NOTICED)
def test_a_rule_broken_on_purpose_is_found(name: str) -> None:
    first, words = NOTICED[name]
    with mutants.installed(name):
        failures = (run(seed, meddled=True).failure for seed in (first, *range(1, LIMIT)))
        assert any(word in failure for failure in failures for word in words)

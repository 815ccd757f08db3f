"""Random trials can be repeated, and they have every kind of fault."""

import pytest
from data_faults import plans


@pytest.mark.parametrize("seed", range(20))
def test_a_seed_gives_the_same_valid_trials_with_all_steps(seed: int) -> None:
    nodes = 2 + seed % 2
    lines = list(plans.at_random(seed, nodes, 50))
    assert lines == list(plans.at_random(seed, nodes, 50)) != list(plans.at_random(seed + 1, nodes, 50))
    steps = plans.parse(" ".join(lines), nodes)
    assert {step.form for step in steps} == plans.STEPS.keys() - plans.ADMINISTRATOR.keys() - {"recovered"}
    administered = plans.parse(
        " ".join(plans.at_random(seed, 3, 100, administered=True, more=plans.QUORUM + plans.MARIADB)), 3
    )
    assert {step.form for step in administered} == plans.STEPS.keys()
    assert plans.count_faults(steps) in (50, 51)


@pytest.mark.parametrize("word", ["crash", "crash:2", "crash:N", "wait:-1", "wait:nan", "update:0", "update:", "fire"])
def test_a_wrong_step_is_named(word: str) -> None:
    with pytest.raises(ValueError, match=f"'{word}' is no step: expected one of crash:N"):
        plans.parse(f"heal {word}", 2)


def test_only_an_accident_of_a_primary_excuses_a_loss() -> None:
    excused = ["kill:0", "power-cut", "begin-switchover:1 crash:1"]
    others = ["lag:1 crash:1", "lag:1 switchover:1", "update", "stop-all"]
    assert [line for line in excused + others if plans.may_hit_primary(plans.parse(line, 2))] == excused

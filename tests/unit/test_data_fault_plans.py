"""Random trials can be repeated, and they have every kind of fault."""

import pytest
from data_faults import plans


@pytest.mark.parametrize("seed", range(20))
def test_a_seed_gives_the_same_valid_trials_with_all_steps(seed: int) -> None:
    nodes = 2 + seed % 2
    lines = list(plans.at_random(seed, nodes, 50))
    assert lines == list(plans.at_random(seed, nodes, 50)) != list(plans.at_random(seed + 1, nodes, 50))
    steps = plans.parse(" ".join(lines), nodes)
    assert {step.name for step in steps} <= plans.names_in(plans.PATTERNS)
    assert plans.count_faults(steps) in (50, 51)
    patterns = plans.PATTERNS + plans.ADMINISTERED + plans.QUORUM + plans.MARIADB + plans.BURDENED + plans.FOLDERS
    steps = plans.parse(" ".join(plans.at_random(seed, 3, 280, patterns + plans.YEAR + plans.HALF_DEAD)), 3)
    assert {step.form for step in steps} == plans.STEPS.keys() - {"all-clear", "idle:S"}


@pytest.mark.parametrize("own", [plans.MARIADB + plans.BURDENED, plans.FOLDERS])
def test_a_run_of_100_steps_has_each_pattern_of_its_service(own: tuple[str, ...]) -> None:
    assert len(list(plans.at_random(1, 2, 100, plans.PATTERNS + own))) >= len(plans.PATTERNS + own)


def test_only_ordinary_work_is_calm() -> None:
    calm = ["empty-queue switchover:1", "rotate-logs standby:0 served online:0", "apply-saved", "stop-all"]
    others = ["rotate-logs crash:1", "lag:1 switchover:1", "serve-by-hand:0", "snapshot:0 roll-back:0", "unmirror:1"]
    assert [line for line in calm + others if plans.is_calm(plans.parse(line, 2))] == calm


@pytest.mark.parametrize("word", ["crash", "crash:2", "crash:N", "wait:-1", "wait:nan", "update:0", "update:", "fire"])
def test_a_wrong_step_is_named(word: str) -> None:
    with pytest.raises(ValueError, match=f"'{word}' is no step: expected one of crash:N"):
        plans.parse(f"heal {word}", 2)


def test_only_an_accident_of_a_primary_excuses_a_loss() -> None:
    excused = ["kill:0", "power-cut", "begin-switchover:1 crash:1"]
    others = ["lag:1 crash:1", "lag:1 switchover:1", "update", "stop-all"]
    assert [line for line in excused + others if plans.may_hit_primary(plans.parse(line, 2))] == excused


def test_the_clients_rest_directly_before_the_first_fault() -> None:
    assert plans.after_idle("rehearse crash:0 wait:2 cut:1", 2) == "rehearse idle:35 crash:0 wait:2 cut:1"

"""The interlock's table: the events that take or free a place, and the reports that it trusts."""

import random

import pytest

from crm.core.interlock.table import Interlock, Step


def start(node: str, what: str = "db", key: str = "k1", **more: object) -> Step:
    return Step(f"{node} {key}", what, node, **more)  # type: ignore[arg-type]


@pytest.fixture
def interlock() -> Interlock:
    """Return an interlock with two nodes that have reported and run nothing."""
    made = Interlock()
    made.agree({"n1": {}, "n2": {}})
    return made


def test_an_ordered_start_takes_the_place_whatever_its_result(interlock: Interlock) -> None:
    interlock.take(start("n1"))
    assert interlock.refusal(start("n2")) == ("n1",)
    interlock.ended("n1 k1")  # the start failed or timed out, so the resource may be active
    assert interlock.refusal(start("n2")) == ("n1",)
    assert interlock.refusal(start("n1", key="k2")) == ()


def test_a_place_is_free_when_nothing_is_found_there_and_no_order_waits(interlock: Interlock) -> None:
    interlock.take(start("n1"))
    interlock.found("n1", "db", False)  # by a monitor that ended before the start began
    assert interlock.refusal(start("n2")) == ("n1",)
    interlock.ended("n1 k1")
    interlock.found("n1", "db", False)
    assert interlock.refusal(start("n2")) == ()


def test_a_node_that_is_off_gives_up_all_its_places(interlock: Interlock) -> None:
    interlock.take(start("n1"))
    interlock.take(start("n1", "web"))
    interlock.off("n1")
    assert interlock.refusal(start("n2")) == interlock.refusal(start("n2", "web")) == ()


def test_an_order_that_makes_several_things_active_ends_for_all_of_them(interlock: Interlock) -> None:
    interlock.take(start("n1", "db"))
    interlock.take(start("n1", "db promoted"))
    interlock.take(start("n1", "web", key="k2"))
    interlock.ended("n1 k1")
    for what in ("db", "db promoted", "web"):
        interlock.found("n1", what, False)
    assert interlock.refusal(start("n2", "db")) == interlock.refusal(start("n2", "db promoted")) == ()
    assert interlock.refusal(start("n2", "web")) == ("n1",), "its own order is still under way"


def test_a_live_migration_takes_two_places_and_excludes_other_nodes(interlock: Interlock) -> None:
    interlock.agree({"n1": {"vm": ()}, "n2": {}, "n3": {}})
    there = Step("n1 m", "vm", "n2", shared_with="n1")
    assert interlock.refusal(there) == ()
    interlock.take(there)
    interlock.take(Step("n1 m", "vm", "n1", shared_with="n2"))
    assert interlock.refusal(start("n3", "vm")) == ("n1", "n2")
    interlock.ended("n1 m")
    interlock.found("n1", "vm", False)
    assert interlock.refusal(start("n1", "vm")) == ("n2",), "the resource has arrived on n2, and runs there"


def test_a_migration_from_a_lost_node_may_arrive_until_that_node_is_off(interlock: Interlock) -> None:
    interlock.take(Step("n1 m", "vm", "n1"))
    interlock.take(Step("n1 m", "vm", "n2"))
    interlock.found("n2", "vm", False)
    assert "n2" in interlock.refusal(start("n3", "vm"))
    interlock.off("n1")
    interlock.found("n2", "vm", False)
    assert interlock.refusal(start("n3", "vm")) == ()


def test_a_promoted_role_has_as_many_places_as_it_is_given(interlock: Interlock) -> None:
    interlock.take(start("n1", "db promoted", limit=2))
    assert interlock.refusal(start("n2", "db promoted", limit=2)) == ()
    interlock.take(start("n2", "db promoted", limit=2))
    assert interlock.refusal(start("n3", "db promoted", limit=2)) == ("n1", "n2")


def test_a_lost_node_may_run_anything_until_it_is_off(interlock: Interlock) -> None:
    assert interlock.refusal(start("n2"), lost=("n1", "n3")) == ("n1", "n3")
    interlock.off("n1")
    interlock.off("n3")
    assert interlock.refusal(start("n2"), lost=("n1", "n3")) == ()


def test_a_lost_node_may_have_taken_a_place_that_was_free_at_its_loss(interlock: Interlock) -> None:
    for what in ("db", "web"):
        interlock.take(start("n1", what))
        interlock.ended("n1 k1")
    interlock.found("n1", "db", False)
    interlock.parted()
    interlock.found("n1", "web", False, private=True)
    assert interlock.refusal(start("n1"), lost=("n2",)) == ("n2",)
    assert interlock.refusal(start("n1", "web"), lost=("n2",)) == (), (
        "this side held the place, so n2 could not take it"
    )
    interlock.off("n2")
    assert interlock.refusal(start("n1"), lost=("n2",)) == ()


def test_a_lost_node_cannot_have_taken_a_place_last_held_on_this_side(interlock: Interlock) -> None:
    interlock.take(start("n1"))
    interlock.ended("n1 k1")
    interlock.found("n1", "db", False, private=True)
    assert interlock.refusal(start("n2"), lost=("n3",)) == ()
    assert interlock.refusal(start("n2"), lost=("n1",)) == ("n1",), (
        "n1 ran the resource last, and may have started it again"
    )
    assert interlock.refusal(start("n2", "web"), lost=("n3",)) == ("n3",)


def test_a_lost_node_may_have_taken_a_place_that_only_it_knew_to_be_free(interlock: Interlock) -> None:
    interlock.take(start("n1"))
    interlock.ended("n1 k1")
    interlock.parted()
    interlock.found("n1", "db", False, private=False)
    assert interlock.refusal(start("n1", key="k2"), lost=("n3",)) == ("n3",)


def test_nothing_is_active_twice_whatever_is_ordered() -> None:
    """Random orders and results on four nodes. Simulated machines carry out every order that is not refused."""
    for seed in range(300):
        rng = random.Random(seed)
        nodes, running, interlock, number = ["n1", "n2", "n3", "n4"], set[str](), Interlock(), 0
        interlock.agree({node: {} for node in nodes})
        for _ in range(60):
            node, number = rng.choice(nodes), number + 1
            step = start(node, key=str(number))
            match rng.randrange(4):
                case 0 | 1 if not interlock.refusal(step):
                    interlock.take(step)
                    if rng.random() < 0.7:
                        running.add(node)
                    interlock.ended(step.order)
                case 2:
                    if rng.random() < 0.8:
                        running.discard(node)
                    interlock.found(node, "db", node in running)
                case 3 if rng.random() < 0.3:
                    running.discard(node)
                    interlock.off(node)
            assert len(running) <= 1, f"seed {seed}"
        for node in nodes:
            interlock.found(node, "db", False)
        assert not interlock.refusal(start("n1")), "a resource that is stopped everywhere can start"

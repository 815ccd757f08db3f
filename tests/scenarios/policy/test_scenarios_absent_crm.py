"""The crm of n3 is absent. Which actions of a plan wait for it, and which run meanwhile?"""

from policy_cib import NOW, cib, clone, group, location, parsed, primitive
from policy_parts import NO_PROBES, ban, order

from crm.core.controller.transitions.engine import Transition
from crm.core.controller.transitions.graph import parse
from crm.policy.schedule import schedule


def meanwhile(*resources: str, constraints: tuple[str, ...], active: dict[str, tuple[str, ...]]) -> list[str]:
    """Return the operations that run while n3 gets no orders. Each succeeds."""
    text = cib(*resources, constraints=constraints, active=active, options=NO_PROBES)
    transition = Transition(parse(schedule(parsed(text), NOW).to_xml().encode()), 1, "dc", absent=frozenset(("n3",)))
    done: list[str] = []
    while runs := transition.step(0):
        for run in runs:
            done.append(f"{run.action.key} on {run.action.node}")
            transition.confirm(run.action.id)
    assert not transition.done
    return sorted(done)


def test_a_group_that_moves_there_keeps_running_and_another_move_happens() -> None:
    resources = (group("g", primitive("A"), primitive("B")), primitive("C"))
    wishes = (location("g", "n3", "INFINITY"), location("C", "n2", "INFINITY"))
    done = meanwhile(*resources, constraints=wishes, active={"n1": ("A", "B", "C")})
    assert done == ["C_start_0 on n2", "C_stop_0 on n1"]


def test_a_service_that_must_restart_after_the_move_keeps_running() -> None:
    wishes = (location("A", "n3", "INFINITY"), location("B", "n2", "INFINITY"), order("A", "B"))
    assert meanwhile(primitive("A"), primitive("B"), constraints=wishes, active={"n1": ("A",), "n2": ("B",)}) == []


def test_a_live_migration_there_does_not_begin() -> None:
    machine = primitive("A", {"allow-migrate": "true"})
    assert meanwhile(machine, constraints=(location("A", "n3", "INFINITY"),), active={"n1": ("A",)}) == []


def test_the_promoted_instance_keeps_its_role() -> None:
    database = clone("c", primitive("x", stateful=True), {"promotable": "true"})
    active: dict[str, tuple[str, ...]] = {"n1": ("x promoted",), "n2": ("x unpromoted",), "n3": ("x unpromoted",)}
    assert meanwhile(database, constraints=(location("c", "n3", 100, role="Promoted"),), active=active) == []


def test_only_the_instance_that_moves_there_keeps_running() -> None:
    unique = clone("c", primitive("x"), {"globally-unique": "true", "clone-max": "2", "clone-node-max": "1"})
    done = meanwhile(unique, constraints=(ban("c", "n1"), ban("c", "n2")), active={"n1": ("x:1",), "n2": ("x:0",)})
    assert len(done) == 1 and "_stop_" in done[0]


def test_a_resource_that_runs_twice_is_stopped_at_once() -> None:
    done = meanwhile(
        primitive("A"), constraints=(location("A", "n3", "INFINITY"),), active={"n1": ("A",), "n2": ("A",)}
    )
    assert done == ["A_stop_0 on n1", "A_stop_0 on n2"]

"""The functions of docs/internals/path-of-a-failover.md exist, and a simulated power cut calls them in that order."""

import inspect
import pkgutil
import re
import sys
from pathlib import Path
from types import CodeType, FrameType

import pytest

from crm.simulator.cluster.agents import SimulatedRunner
from crm.simulator.cluster.course import Course, run
from crm.simulator.cluster.crm import SimulatedPolicy

PAGE = Path(__file__).resolve().parents[2] / "docs/internals/path-of-a-failover.md"
NAMED = re.findall(r"`((?:messaging|crm|fencing|agents)\.[\w.]+)` \|$", PAGE.read_text(encoding="utf-8"), re.MULTILINE)
SIMULATED = {
    SimulatedPolicy.ask: "crm.daemon.scheduler.client.PolicyClient.ask",
    SimulatedRunner.run: "agents.runner.core.Runner.run",
}
"""Methods of the simulator that replace methods on the page."""
SEEDS = range(1, 30)
FAILOVER_MS = 8_000


def codes() -> dict[CodeType, str]:
    named = {inspect.unwrap(pkgutil.resolve_name(name)).__code__: name for name in NAMED}
    return named | {method.__code__: name for method, name in SIMULATED.items()}


def calls_of_a_failover(seed: int, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return the calls after the power cut.

    Empty: this cluster had no node to cut, or its resources did not start elsewhere.
    """
    found: list[str] = []
    started: list[str] = []
    known = codes()

    def note(frame: FrameType, event: str, _: object) -> None:
        name = known.get(frame.f_code) if event == "call" else None
        if name is not None:
            found.append(name)
        if frame.f_code is SimulatedRunner.run.__code__ and event == "call":
            operation = frame.f_locals["operation"]
            if operation.action == "start":
                started.append(operation.resource)

    def cut(course: Course) -> None:
        world = course.world
        victim = next((box for box in world.boxes.values() if box.running and world.dc() not in (None, box)), None)
        if victim is None:
            return
        lost = set(victim.running)
        world.cut_power(victim.node_id)
        sys.setprofile(note)
        try:
            world.run_for(FAILOVER_MS)
        finally:
            sys.setprofile(None)
        if not lost & set(started):
            found.clear()

    monkeypatch.setattr(Course, "safety", cut)
    monkeypatch.setattr(Course, "liveness", lambda course: 0)
    outcome = run(seed)
    assert not outcome.failure, f"seed {seed}: {outcome.failure}"
    return found


def test_the_page_names_functions() -> None:
    assert len(NAMED) > 20


@pytest.mark.parametrize("name", NAMED)
def test_a_function_on_the_path_exists(name: str) -> None:
    assert callable(pkgutil.resolve_name(name))


def test_a_failover_calls_the_functions_in_the_order_of_the_page(monkeypatch: pytest.MonkeyPatch) -> None:
    for seed in SEEDS:
        calls = calls_of_a_failover(seed, monkeypatch)
        if "crm.core.controller.dc.Coordinator.on_fenced" in calls:
            break
    else:
        pytest.fail("no seed has a failover with fencing")
    position = 0
    for name in NAMED:
        assert name in calls[position:], f"seed {seed}: {name} is not called after the function before it on the page"
        position = calls.index(name, position) + 1

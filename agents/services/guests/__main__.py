"""Runs one step: `python -m agents.services.guests STEP`. Order and result are JSON on the standard streams."""

from dataclasses import asdict
from typing import Any

from agents.checks.problem import HostProblem, Unmet
from agents.checks.step_program import serve
from agents.sdk.errors import AgentFailure
from agents.services.guests import containers, machines
from agents.services.guests.facts import MACHINE, Fitness, Order


def _perform(step: str, order: Order) -> dict[str, Any]:
    kind = machines if order.agent == MACHINE else containers
    if step == "find":
        return asdict(kind.find(order))
    if step == "check":
        try:
            return asdict(kind.check(order))
        except AgentFailure as failure:
            return asdict(Fitness(obstacles=[HostProblem(Unmet.OTHER, str(failure))]))
    if order.agent == MACHINE:
        {"take": machines.take, "give": machines.give, "autostart": machines.autostart}[step](order)
    return {}


if __name__ == "__main__":
    serve(lambda step, job: _perform(step, Order(**job)), AgentFailure)

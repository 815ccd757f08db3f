"""Runs one step: `python -m agents.services.compose STEP`. Job and result are JSON on the standard streams."""

from collections.abc import Mapping
from dataclasses import asdict
from typing import Any

from agents.checks.step_program import serve
from agents.runner.host import StepError
from agents.services.compose import setup
from agents.services.compose.facts import Order


def perform(step: str, job: Mapping[str, Any]) -> Mapping[str, Any]:
    order = Order.of(job["order"])
    if step == "inspect":
        return asdict(setup.inspect(order))
    if not order.name:
        raise ValueError("expected the name of a project")
    if step == "install":
        setup.install(order, job["resolved"])
    else:
        {"fetch": setup.fetch, "adopt": setup.adopt, "remove": setup.remove}[step](order)
    return {}


if __name__ == "__main__":
    serve(perform, StepError)

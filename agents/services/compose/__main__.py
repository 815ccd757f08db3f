"""Runs one step: `python -m agents.services.compose STEP`. Job and result are JSON on the standard streams."""

from collections.abc import Mapping
from dataclasses import asdict
from typing import Any

from agents.checks.step_program import serve
from agents.runner.host import StepError
from agents.services.compose import setup
from agents.services.compose.facts import Order
from agents.services.compose.images import Settings


def perform(step: str, job: Mapping[str, Any]) -> Mapping[str, Any]:
    order = Order.of(job["order"])
    for each in Settings.load_all()[:1]:
        each.tell_run_dir()
    if step == "inspect":
        first, *more = map(asdict, setup.inspect(order.parts))
        return {**first, "more": more}
    if not order.name:
        raise ValueError("expected the name of a project")
    if step == "install":
        setup.install(order.parts, job["resolved"])
    elif step in ("adopt", "remove"):
        {"adopt": setup.adopt, "remove": setup.remove}[step](order.parts)
    else:
        for part in order.parts:
            {"fetch": setup.fetch, "pause": setup.pause, "resume": setup.resume}[step](part)
    return {}


if __name__ == "__main__":
    serve(perform, StepError)

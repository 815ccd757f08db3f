"""Runs one step: `python -m agents.application STEP`. Order and result are JSON on the standard streams."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any, Final

from agents import health_check
from agents.application import address, handover, name_server, units
from agents.application.facts import DNS_CHECK, DNS_PORT, Address, Machine, Order
from agents.preparation.job import Obstacle
from agents.step_program import serve

_CHANGES: Final = {"reserve": handover.reserve, "cancel": handover.cancel, "take": handover.take, "give": handover.give}


def _ask(check: str, ip: str) -> str:
    return name_server.sender(ip, DNS_PORT) if check == DNS_CHECK else health_check.problem(check)


def _perform(step: str, order: Order) -> dict[str, Any]:
    if step == "inspect":
        found = {name: units.with_udp(units.inspect(name)) for name in order.units}
        return asdict(Machine(found, address.inspect(order.ip) if order.ip else Address()))
    if step == "discover":
        from agents.application.discovery import belongings  # The other steps start sooner without it.

        return {name: asdict(belongings(name, order.followed)) for name in order.units}
    if step == "ask":
        return {each: _ask(each, order.ip) for each in order.checks}
    _CHANGES[step](order)
    return {}


if __name__ == "__main__":
    serve(lambda step, job: _perform(step, Order(**job)), Obstacle)

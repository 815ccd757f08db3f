"""Runs one step: `python -m agents.application STEP`. Order and result are JSON on the standard streams."""

from __future__ import annotations

import socket
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from functools import partial
from typing import Any, Final

from agents import health_check
from agents.application import address, handover, name_server, units
from agents.application.facts import DNS_CHECK, DNS_PORT, PORT_CHECK, Address, Machine, Order
from agents.conditions.port_probe import CLOSED, MAX_TRIED, knock
from agents.host import StepError
from agents.step_program import serve

_CHANGES: Final = {"reserve": handover.reserve, "cancel": handover.cancel, "take": handover.take, "give": handover.give}


def _ask(check: str, ip: str) -> str:
    if check.startswith(PORT_CHECK) and (port := check.removeprefix(PORT_CHECK)).isdecimal():
        return CLOSED.get(knock(socket.SOCK_STREAM, "", ip, int(port) & 0xFFFF), "")
    return name_server.sender(ip, DNS_PORT) if check == DNS_CHECK else health_check.problem(check)


def _perform(step: str, order: Order) -> dict[str, Any]:
    if step == "inspect":
        found = {name: units.with_udp(units.inspect(name)) for name in order.units}
        return asdict(Machine(found, address.inspect(order.ip) if order.ip else Address()))
    if step == "discover":
        from agents.application.discovery import belongings  # The other steps start sooner without it.

        return {name: asdict(belongings(name, order.followed)) for name in order.units}
    if step == "ask":
        with ThreadPoolExecutor(MAX_TRIED) as threads:  # Each port behind a firewall costs a timeout.
            return dict(zip(order.checks, threads.map(partial(_ask, ip=order.ip), order.checks), strict=True))
    _CHANGES[step](order)
    return {}


if __name__ == "__main__":
    serve(lambda step, job: _perform(step, Order(**job)), StepError)

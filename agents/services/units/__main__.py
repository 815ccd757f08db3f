"""Runs one step: `python -m agents.services.units STEP`. Order and result are JSON on the standard streams."""

import socket
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from functools import partial
from typing import Any, Final

from agents.checks.port_probe import CLOSED, MAX_TRIED, knock
from agents.checks.step_program import serve
from agents.common.net import health_check, requests
from agents.runner.host import StepError
from agents.services.units import address, cron_jobs, dns_query, handover, inspection
from agents.services.units.facts import DNS_CHECK, DNS_PORT, PORT_CHECK, TLS_CHECK, Address, Machine, Order
lazy from agents.services.units.discovery import belongings  # The other steps start sooner without it.

_HANDSHAKE_S: Final = 5
_CHANGES: Final = {
    "reserve": handover.reserve,
    "cancel": handover.cancel,
    "take": handover.take,
    "give": handover.give,
    "take-cron": handover.take_cron,
}


def _ask(check: str, ip: str) -> str:
    if check.startswith(PORT_CHECK) and (port := check.removeprefix(PORT_CHECK)).isdecimal():
        return CLOSED.get(knock(socket.SOCK_STREAM, "", ip, int(port) & 0xFFFF), "")
    if check.startswith(TLS_CHECK) and (port := check.removeprefix(TLS_CHECK)).isdecimal():
        return requests.fingerprint((ip, int(port) & 0xFFFF), _HANDSHAKE_S)
    return dns_query.sender(ip, DNS_PORT) if check == DNS_CHECK else health_check.problem(check)


def _perform(step: str, order: Order) -> dict[str, Any]:
    if step == "inspect":
        found = {name: inspection.with_udp(inspection.inspect(name)) for name in order.units}
        return asdict(Machine(found, address.inspect_any(order.ip) if order.ip else Address()))
    if step == "discover":
        return {name: asdict(belongings(name, order.followed, order.foreign, order.writes)) for name in order.units}
    if step == "cron":
        return asdict(cron_jobs.CronJobs("".join(order.units)).inspect(order.cron))
    if step == "ask":
        with ThreadPoolExecutor(MAX_TRIED) as threads:  # Each port behind a firewall costs a timeout.
            return dict(zip(order.checks, threads.map(partial(_ask, ip=order.ip), order.checks), strict=True))
    _CHANGES[step](order)
    return {}


if __name__ == "__main__":
    serve(lambda step, job: _perform(step, Order(**job)), StepError)

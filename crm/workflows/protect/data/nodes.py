"""Lets the nodes run the steps of `agents.storage.drbd`."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from typing import Any

from lxml.etree import _Element

from agents.common.formats.step_values import known
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.storage.drbd.facts import Gauge, Host, Order, Progress
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.workflows.driver.plan import Run
from crm.workflows.protect.nodes import call
from crm.workflows.steps import orders


def inspect(target: Target, node: str, order: Order) -> Host:
    return Host.of(_look(target, node, "inspect", order))


def list_obstacles(target: Target, cib: _Element, hosts: Sequence[str]) -> Iterator[str]:
    """Yield why these nodes cannot have any volume."""
    if len(hosts) != 2:
        yield "a volume has two nodes; expected --node NODE --node NODE"
    elif not state_in(cib).options.fencing_enabled:
        yield "fencing is off"
    else:
        yield from (f"{node}: {each}" for node in hosts for each in inspect(target, node, Order("any")).problems)


def measure(target: Target, node: str, name: str) -> Gauge:
    return Gauge.of(_look(target, node, "measure", Order(name)))


def change(target: Target, node: str, step: str, order: Order, secret: str = "") -> Any:
    return call(target, "volume.prepare", node, step, orders.Volume(order, secret))


def work(run: Run, node: str, step: str, order: Order, total_bytes: int, secret: str = "") -> None:
    """Run a job to its end, and tell its progress. Raise ApiError if it fails."""
    found: Progress = known(Progress, change(run.target, node, step, order, secret))
    token = found.token
    while not found.ended:
        if found.doing and total_bytes:
            total = size_text(max(total_bytes, found.done_bytes))
            run.tell(f"{node}: {size_text(found.done_bytes)} of {total} {found.doing}")
        found = known(Progress, _look(run.target, node, "progress", Order(order.name)))
        if found.token != token:
            raise ApiError(errors.CONFLICT, f"{node}: a restart or another command has ended the work")
    if found.error:
        raise ApiError(errors.FAILED, f"{node}: {found.error}")


def passes_tunnel(target: Target, node: str, order: Order) -> bool:
    return bool(_look(target, node, "knock", order)["passes"])


def open_link(
    target: Target, trial: Order, links: Sequence[Mapping[str, str]], listening: Sequence[str]
) -> Mapping[str, str] | None:
    """Return the first of the links on which the peer of each `listening` node reaches the port of `trial`."""
    orders = {node: replace(trial, addresses=list(dict.fromkeys(each[node] for each in links))) for node in links[0]}
    reached = {}
    with ExitStack() as stack:
        for node in listening:
            caller = next(each for each in orders if each != node)
            _look(target, node, "listen", orders[node])
            stack.callback(_look, target, node, "hang_up", orders[node])
            reached[node] = _look(target, caller, "reach", orders[node])["reached"]
    return next((each for each in links if all(each[node] in reached[node] for node in listening)), None)


def _look(target: Target, node: str, step: str, order: Order) -> Any:
    return call(target, "volume.inspect", node, step, orders.Volume(order))

"""Lets the nodes run the steps of `agents.services.guests`."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any

from agents.common.formats.step_values import known
from agents.services.guests.facts import Copy, Fitness, Order
from crm.admin.verbs.target import Target
from crm.workflows.protect import nodes
from crm.workflows.steps.orders import Guest


def copies(target: Target, names: Iterable[str], agent: str, guest: str) -> dict[str, Copy]:
    order = Order(agent, {"name": guest})
    return {node: known(Copy, _call(target, "guest.inspect", node, "find", order)) for node in names}


def fitness(target: Target, names: Sequence[str], order: Order, *, live: bool) -> dict[str, Fitness]:
    orders = {node: replace(order, peers=[each for each in names if live and each != node]) for node in names}
    return {node: known(Fitness, _call(target, "guest.inspect", node, "check", each)) for node, each in orders.items()}


def change(target: Target, node: str, step: str, order: Order) -> None:
    _call(target, "guest.prepare", node, step, order)


def _call(target: Target, method: str, node: str, step: str, order: Order) -> Any:
    return nodes.call(target, method, node, step, Guest(order))

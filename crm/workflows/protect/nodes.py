"""Lets the nodes run the steps of `agents.services.units`."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import batched
from typing import Any, Final

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.secrecy import covered, values_in
from agents.services.units.facts import Machine, Unit
from crm.admin.verbs.target import Target
from crm.cib import addresses
from crm.cib.settings import Reader
from crm.config.releases import too_old
from crm.policy.model import ClusterState
from crm.workflows.driver.plan import Action
from crm.workflows.protect.service import staying
from crm.workflows.steps.orders import Application, Order
from crm.workflows.wizards.recipes import WizardError

AT_ONCE: Final = 5
"""So many units with containers can be inspected in the time of one step, also on a busy node."""


@dataclass(frozen=True, slots=True)
class Survey:
    """The answers of the members that are online, and the names of the others."""

    machines: Mapping[str, Machine]
    absent: tuple[str, ...] = ()

    def of(self, unit: str) -> dict[str, Unit]:
        return {node: each.units[unit] for node, each in self.machines.items()}

    def running(self, unit: str) -> list[str]:
        return [node for node, each in self.of(unit).items() if each.running]

    @property
    def with_address(self) -> list[str]:
        return [node for node, each in self.machines.items() if each.address.here]

    @property
    def by_provider(self) -> bool:
        """Whether a provider's API moves the address."""
        return any(each.address.provider for each in self.machines.values())

    def only(self, nodes: Sequence[str]) -> Survey:
        machines = {node: each for node, each in self.machines.items() if node in nodes}
        return Survey(machines, tuple(node for node in self.absent if node in nodes))


def survey(target: Target, state: ClusterState, units: Iterable[str], ip: str = "") -> Survey:
    """Inspect all members. Raise ApiError if one that is online cannot answer."""
    members, asked = [node for node in state.nodes if not node.is_remote], tuple(units)
    online = [node.name for node in members if node.online and not node.unclean]
    machines = {node: inspect(target, node, asked, ip) for node in online}
    return Survey(machines, tuple(node.name for node in members if node.name not in online))


def inspect(target: Target, node: str, units: Iterable[str], ip: str = "") -> Machine:
    first, *more = list(batched(units, AT_ONCE, strict=False)) or [()]
    orders = (Application(first, ip=ip), *map(Application, more))
    found = [Machine.of(call(target, "application.inspect", node, "inspect", each)) for each in orders]
    return replace(found[0], units={name: unit for each in found for name, unit in each.units.items()})


def ask(target: Target, node: str, checks: Iterable[str]) -> dict[str, str]:
    """Run checks on a node. Return those that fail, with their reasons."""
    found = {
        each: call(target, "application.inspect", node, "ask", Application(checks=(each,)))[each] for each in checks
    }
    return {check: covered(problem, values_in({"check": check})) for check, problem in found.items() if problem}


def change(target: Target, node: str, step: str, order: Application) -> None:
    call(target, "application.prepare", node, step, order)


def reserving(node: str, ip: str) -> Action:
    """Return the action that gives a node the address, so that the cluster's probe finds it there."""

    def owners(cib: _Element) -> list[str]:
        settings, primitives = Reader(cib), cib.iterfind("configuration/resources//primitive")
        return staying(cib, (each for each in primitives if ip in addresses.possible(settings, each)))

    return Action(
        f"Add the address {ip} on {node}.",
        lambda run: change(run.target, node, "reserve", Application(ip=ip)),
        lambda run: change(run.target, node, "cancel", Application(ip=ip)),
        owners,
    )


def call(target: Target, method: str, node: str, step: str, order: Order) -> Any:
    """Let a node run a step. Errors have its name."""
    try:
        return target.call(method, node=node, step=step, **order.to_params())
    except ApiError as error:
        if error.code == errors.UNKNOWN_METHOD:
            raise WizardError(too_old(node)) from None
        if error.code == errors.UNAVAILABLE:
            advice = f"This command needs {node}. Repeat it when {node} is online; see:  crm status"
            raise ApiError(error.code, f"{error.message}. {advice}") from None
        raise ApiError(error.code, f"{node}: {error.message}") from None

"""A service with its volume: what the plans that move its data have in common."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.common.ipc.errors import ApiError
from agents.storage.drbd.facts import Order
from crm.admin.verbs.fence import fence_reach
from crm.admin.verbs.lifecycle import resource_in, settle
from crm.admin.verbs.replicas import catching_up, replication
from crm.admin.verbs.resources import find, places, state_of
from crm.admin.verbs.target import Target, local_node
from crm.api.status_answer import StatusAnswer
from crm.cib.settings import Reader
from crm.policy.model import ClusterState
from crm.workflows.driver import driver
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect import nodes as applications
from crm.workflows.protect.data import nodes, resources
from crm.workflows.protect.nodes import Survey
from crm.workflows.protect.service import Service

OPEN_PORTS_S: Final = 120
"""Time for the service to open its ports again, before the proof asks it."""
CURRENT_S: Final = 30
"""Time for the status to learn that the spare has all data."""


@dataclass(frozen=True, slots=True)
class ServiceVolume:
    """The service with its volume. `order` has its folders, and the units that get the guard."""

    name: str
    base: Work
    line: str
    order: Order
    nodes: tuple[str, ...]
    found: Survey
    running: tuple[str, ...]
    """The nodes on which its programs run, with or without the cluster."""

    @property
    def interruption(self) -> tuple[str, ...]:
        return (f"{self.name} will stop while its last changes are copied.",) * bool(self.running)

    def work(
        self, steps: Sequence[str], costs: Sequence[str], actions: Sequence[Action], switch: Callable[[_Element], None]
    ) -> Work:
        """Return the plan that moves data. Its actions include `protecting`."""
        base = self.base
        told = replace(base, line=self.line, steps=(*base.steps, *steps), questions=(*base.questions, *costs))
        return replace(told, actions=tuple(actions), edit=switch, proof=self.prove)

    def protecting(self, pin: Callable[[_Element], None]) -> Action:
        """Return the action that carries out the plan of the service. Its commit also makes the change `pin`."""

        def begin(cib: _Element) -> None:
            if self.base.edit:
                self.base.edit(cib)
            pin(cib)

        def protect(run: Run) -> None:
            again = f"To go on:  {self.line}"  # The outer plan says that.
            try:
                driver.perform(replace(self.base, line=self.line, edit=begin, proof=None), run)
            except ApiError as error:
                message = error.message.removesuffix(f"\n{again}")
                raise ApiError(error.code, message, error.items, error.details) from None
            except KeyboardInterrupt as error:
                error.__notes__ = [each for each in getattr(error, "__notes__", ()) if each != again]
                raise

        # Each action of the service's own plan is listed, so that a change of that plan is noticed.
        return Action(" ".join(("Protect it.", *(each.text for each in self.base.actions))), protect, "")

    def guarding(self, node: str) -> Action:
        text = f"Let {self.name} start only on its volume on {node}."
        return Action(text, lambda run: nodes.change(run.target, node, "guard", self.order), "")

    def prove(self, run: Run) -> Report:
        settle(run.target)
        if self.running and (where := places(find(state_of(run.target), self.name))):
            run.tell(f"{self.name} has started on {where[0].node}. Checking it, and the copy of the spare.")
        catching_up.wait(lambda: self._closed(run.target), OPEN_PORTS_S)
        tidied = {node: nodes.change(run.target, node, "tidy", self.order) for node in self._online}
        catching_up.wait(lambda: " ".join(self._copies(run.target, safe=False)), CURRENT_S)
        remaining = (
            *self._copies(run.target, safe=False),
            *(text for node, answer in tidied.items() for text in _late_changes(node, answer)),
            "A volume is no backup:  crm help guide/backup",
        )
        done = (
            *self._copies(run.target, safe=True),
            *(_originals(node, answer["kept"]) for node, answer in tidied.items() if answer["kept"]),
        )
        proven = self.base.proof(run) if self.base.proof else Report(())
        return proven.followed_by(Report(done, remaining=remaining))

    @property
    def _online(self) -> list[str]:
        return [node for node in self.nodes if node in self.found.machines]

    def _closed(self, target: Target) -> str:
        def ports(found: Survey) -> set[int]:
            return {port for unit in self.order.units for each in found.of(unit).values() for _, port in each.listens}

        state = state_of(target)
        if not ports(self.found) or not places(find(state, self.name)):
            return ""
        now = applications.survey(target, state, self.order.units)
        # Some ports differ with each start.
        return self.name if len(ports(now)) < len(ports(self.found)) else ""

    def _copies(self, target: Target, *, safe: bool) -> Iterator[str]:
        state = state_of(target)
        parts = resources.of_service(state.cib, self.name)
        own = {each.id.partition(":")[0] for each in find(state, parts.clone).leaves()} if parts and parts.clone else ()
        for each in replication.read(state, StatusAnswer.ask(target)):
            if each.instance in own and each.progress.is_safe == safe:
                folders = ", ".join(self.order.folders)
                yield f"{each.node} has each flushed write to {folders}." if safe else f"{each.node} {each.text}."


def _late_changes(node: str, answer: Mapping[str, Sequence[str]]) -> Iterator[str]:
    for path in answer.get("late", ()):
        yield f"{path} on {node} has changed after its folder was copied. Look there for what the volume lacks."


def _originals(node: str, paths: Sequence[str]) -> str:
    return f"{node} keeps what was there before. To discard it, there:  {command_line(('rm', '-r', *paths))}"


def of_shell(target: Target, home: str, folders: Sequence[str]) -> Iterator[str]:
    """Yield a problem if this command stands in a folder that is about to be replaced."""
    with suppress(OSError):
        if any(map(Path.cwd().is_relative_to, folders)) and local_node(target) == home:
            yield f"this shell stands in {Path.cwd()}, which will be replaced; first:  cd /"


def survey(target: Target, state: ClusterState, cib: _Element, service: str, order: Order) -> tuple[Order, Survey]:
    """Return the order with all units that run the service's programs, and what the nodes say about them."""
    units = list(Service.of(Reader(cib), resource_in(cib, service)).units)
    found = applications.survey(target, state, units)
    if parts := {part for unit in units for each in found.of(unit).values() for part in each.parts} - set(units):
        found = applications.survey(target, state, units := [*units, *sorted(parts)])
    return replace(order, units=units), found


def unable(state: ClusterState, names: Sequence[str]) -> Iterator[str]:
    """Yield why these members cannot get a part of a volume now."""
    if not state.options.fencing_enabled:
        yield "fencing is off, so both nodes could write to their copies; first run:  crm fencing setup"
    for node in (each for each in state.nodes if each.name in names):
        if node.name in fence_reach.not_fenceable(state.cib, state.now):
            yield f"no device can fence {node.name}; see:  crm fencing check"
        if not node.online or node.unclean:
            yield f"{node.name} is offline, and both nodes are needed"
        elif node.standby or node.maintenance:
            yield f"{node.name} is in standby or maintenance, and both nodes are needed; see:  crm status"

"""Copies the data of a service while it runs, and stops it for the last changes.

Theory of operation. A constraint keeps the service stopped, also over a power cut. It has a token of this command. The
transaction that switches to the copy needs that token. So the service has not run since the copy was compared, even if
a second command has come between.
"""

import secrets
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from typing import Final

from lxml.etree import _Element

from agents.storage.drbd.facts import Order
from crm.admin.verbs.lifecycle import settle
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.resources import find, places, state_of
from crm.admin.verbs.target import edit, read
from crm.policy.model import ClusterState
from crm.workflows.driver.plan import Action, Run
from crm.workflows.protect import nodes as applications
from crm.workflows.protect.data import nodes, resources
from crm.workflows.protect.service import Phase
from crm.workflows.wizards.recipes import WizardError

PROMOTION_S: Final = 300


@dataclass(frozen=True, slots=True)
class Move:
    """One copy on the node `home`. `phase`: that of the volume as long as the old place counts.

    `mounted`: the folders that are on the volume already.
    """

    service: str
    home: str
    order: Order
    size_bytes: int
    phase: Phase
    mounted: tuple[str, ...] = ()
    token: str = field(default_factory=lambda: f"stopped-{secrets.token_hex(4)}")

    def actions(self, direction: str, undo_copy: Callable[[Run], object]) -> Iterator[Action]:
        """Yield the actions up to a complete copy. `direction`: "in" or "out"."""
        folders = ", ".join(self.order.folders)

        def copy(run: Run) -> None:
            run.tell(f"Copying {folders} on {self.home}, while {self.service} runs.")
            nodes.work(run, self.home, f"copy_{direction}", self.order, self.size_bytes)

        def finish(run: Run) -> None:
            if direction == "in":
                nodes.change(
                    run.target, self.home, "guard", replace(self.order, folders=(*self.mounted, *self.order.folders))
                )
            nodes.work(run, self.home, f"finish_{direction}", self.order, self.size_bytes)

        def give_up(run: Run) -> None:
            step = "cancel" if direction == "out" else "guard" if self.mounted else "unguard"
            nodes.change(run.target, self.home, step, replace(self.order, folders=self.mounted))

        yield Action(f"Copy {folders} on {self.home}.", copy, undo_copy, self._others)
        yield Action(f"Stop {self.service}.", self._stop, self._let_run, self._others)
        yield Action("Copy the last changes, and compare the copy.", finish, give_up, self._others)

    def check(self, cib: _Element) -> None:
        """Raise WizardError unless the copy is still current."""
        if resources.holder(cib, self.order.name) != self.token or self._others(cib):
            raise WizardError(f"{self.service} may have run since its data were copied, so the copy is not used")

    def _stop(self, run: Run) -> None:
        def hold(cib: _Element) -> None:
            if self._has_moved(cib):
                raise WizardError(f"another command has moved the data of {self.service}")
            resources.hold(cib, self.order.name, self.service, self.token)

        run.tell(f"Stopping {self.service} for the last changes.")
        edit(run.target, hold, run.client)
        settle(run.target)
        state = state_of(run.target)
        found = applications.survey(run.target, state, self.order.units)
        if any(map(found.running, self.order.units)) or places(find(state, self.service)):
            raise WizardError(f"{self.service} has not stopped. See:  crm why {self.service}")

    def _let_run(self, run: Run) -> None:
        def let_run(cib: _Element) -> None:
            if not self._others(cib):
                resources.let_run(cib, self.order.name)

        edit(run.target, let_run, run.client)

    def _has_moved(self, cib: _Element) -> bool:
        parts = resources.of_service(cib, self.service)
        return parts is None or parts.phase is not self.phase

    def _others(self, cib: _Element) -> list[str]:
        """Return the service if the copy counts already, or if another command has stopped it."""
        is_foreign = resources.holder(cib, self.order.name) not in ("", self.token)
        return [self.service] if is_foreign or self._has_moved(cib) else []


def committing(text: str, change: Callable[[_Element], object], stays: str = "") -> Action:
    """Return an action that edits the configuration, and waits for the cluster."""

    def commit(run: Run) -> None:
        edit(run.target, change, run.client)
        settle(run.target)

    return Action(text, commit, stays)


def await_place(run: Run, service: str, part: str, node: str) -> None:
    """Wait until the "clone" of a volume is promoted on a node, or its "mount" runs there. Raise WizardError."""
    parts = resources.of_service(read(run.target), service)
    if not (resource := getattr(parts, part, "")):
        raise WizardError(f"another command has removed the volume of {service}")
    settle(run.target)
    if catching_up.wait(lambda: "" if node in serving(state_of(run.target), resource) else node, PROMOTION_S):
        raise WizardError(f"{resource} does not serve on {node}. See:  crm why {resource}")


def serving(state: ClusterState, resource: str) -> list[str]:
    """Return the nodes where a primitive runs, or a clone is promoted."""
    found = find(state, resource)
    return [each.node for each in places(found) if each.promoted or found.id in (leaf.id for leaf in found.leaves())]

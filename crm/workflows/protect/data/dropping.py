"""Moves the folders of one unit from a volume into plain folders. The volume goes on with the others.

Theory of operation. The cluster no longer starts that unit. The order is:

1. The node with the mount copies the folders to places beside them. The unit stops for the last changes.
2. The volume notes that it may be mounted without them, and the guards of the other units no longer name them.
3. One transaction takes them from the mount, and notes the node with the copies. From now on the copies count.
4. The copies take the places of the folders, and the unit loses its guard.

Until the third step the volume counts, and a repeated command copies anew, wherever the volume is by then.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from lxml.etree import _Element

from agents.storage.drbd.facts import Order
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.config.releases import too_old
from crm.workflows.driver.plan import Action
from crm.workflows.protect.data import choices, moving, nodes, release, resources, service_volume
from crm.workflows.protect.data.resources import Parts
from crm.workflows.protect.service import Phase, services
from crm.workflows.wizards.recipes import WizardError


@dataclass(frozen=True, slots=True)
class Part:
    """What leaves. `folders`: those that are still on the volume."""

    primitive: str
    unit: str
    home: str
    folders: Sequence[str]


@dataclass(frozen=True, slots=True)
class Drop:
    """`rest`: the folders and units that stay."""

    parts: Parts
    part: Part
    rest: Order
    size_bytes: int

    @property
    def steps(self) -> tuple[str, ...]:
        folders = f"{', '.join(self.part.folders)} ({size_text(self.size_bytes)})"
        return (f"{self.part.home} copies {folders} from the volume into plain folders.",) * bool(self.part.folders)

    def actions(self, stop: Action) -> Iterator[Action]:
        """`stop` ends all that writes to the folders."""
        home, order = self.part.home, Order(self.parts.name, self.part.folders, (self.part.unit,))

        def copying(step: str, text: str) -> Action:
            return Action(text, lambda run: nodes.work(run, home, step, order, self.size_bytes), "")

        def changing(node: str, step: str, given: Order, text: str) -> Action:
            return Action(text, lambda run: nodes.change(run.target, node, step, given), "")

        if order.folders:
            yield copying("copy_out", f"Copy {', '.join(order.folders)} on {home}.")
            yield replace(stop, undo=f"{self.part.unit} is stopped until you go on. Its data are safe.")
            yield copying("finish_out", "Copy the last changes, and compare the copy.")
            yield changing(home, "let_go", order, "Let the volume do without these folders.")
            yield from (
                changing(node, "guard", self.rest, f"Change the guards on {node}.") for node in self.parts.nodes
            )
            yield moving.committing("Mount the volume without them.", self._switch)
        yield changing(home, "put_back_some", order, f"Use plain folders on {home}.")
        for node in self.parts.nodes:
            yield changing(node, "unguard_some", order, f"Remove the guard of {self.part.unit} on {node}.")

    def _switch(self, cib: _Element) -> None:
        name, service, home = self.parts.name, self.parts.service, self.part.home
        if resources.of_service(cib, service) != self.parts or moving.serving(state_in(cib), self.parts.mount) != [
            home
        ]:
            raise WizardError(f"{service} has moved meanwhile")
        resources.serve(cib, name, service, self.rest.folders)
        resources.note_departure(cib, name, self.part.primitive, home)


def plan(target: Target, cib: _Element, parts: Parts, part: Part, title: str) -> Drop:
    """Raise WizardError with this title."""
    if parts.phase is not Phase.SERVING or resources.holder(cib, parts.name):
        raise WizardError(title, [f"another command is moving the data of {parts.service}; first finish that"])
    if problems := list(service_volume.unable(state_in(cib), parts.nodes)):
        raise WizardError(title, problems)
    hosts = {node: nodes.inspect(target, node, Order(parts.name, part.folders)) for node in parts.nodes}
    problems = [too_old(node) for node, each in hosts.items() if each.is_older]
    problems += (
        *release.of_room(part.home, hosts[part.home]),
        *service_volume.of_shell(target, part.home, parts.folders),
    )
    if problems:
        raise WizardError(title, problems)
    units = next(each.units for each in services(cib) if each.name == parts.service)
    folders = [each for each in parts.folders if each not in part.folders]
    rest = Order(parts.name, folders, [each for each in units if each != part.unit])
    return Drop(parts, part, rest, choices.data_bytes(hosts[part.home]))

"""The rules that must always hold in a cluster, checked against the real state of the machines.

- A primitive is never active on two machines at any moment, and a clone never has two promoted instances. A machine
  that is cut off still runs its resources, so its power must be cut before they start elsewhere.
- If a machine died with a resource, the resource does not start elsewhere until a fence device or the machine's own
  return has confirmed that it is off.
- Each view has one DC. All members name the same one, and only this one decides.
- An order is carried out once. It has one report while the crm that got it lives. The DC in the view of that crm knows
  the report.
- A node that was cut off from its storage starts nothing in its next incarnation before it was unfenced.
- A resource does not start beside the service that its former agent or parameters have started.
- The fencer knows all configured devices when it gets a request.
- A resource has at most one running agent on a machine, whichever process started it.
- A member of a group starts only after the agents of earlier members have ended, and stops only after those of later
  ones. It is not stopped while a later one runs on its machine.
- A crm that starts does not treat a running resource as inactive.
- The DC's orders follow from the configuration that it knows. A transition without an abort can be completed.
- A change that was confirmed to a client exists at the end. `Promise` defines this for each kind of change.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from agents.types import OcfCode, Operation, OperationResult, Standard
from crm.cib.history import is_pending
from crm.cib.replication.replica import GroupView, Reply
from crm.cib.xml import Version
from crm.core.controller import status
from crm.core.controller.messages import Orders
from crm.core.controller.transitions.graph import INFINITY
from crm.core.executor.core import Executor
from crm.core.fencing.configuration import read_configuration
from crm.simulator.cluster.agents import operation_changes
from crm.simulator.cluster.box import PROMOTED, STARTED, Box
from messaging.types import Member, View, ViewId

if TYPE_CHECKING:
    from crm.daemon.node.assembly import Node
    from crm.simulator.cluster.world import ClusterWorld

_INSTANCE: Final = re.compile(":[0-9]+")
_CONNECTED: Final = re.compile("the remote node (.+) is connected")
REPORT_MS: Final = 5_000
"""Maximum time until the DC knows a report of a member, within one view."""


@dataclass(frozen=True, slots=True)
class Promise:
    """A change that was confirmed to a client. `element` is an id in the configuration. `there`: it must exist at the
    end.

    `certain`: more than half of all nodes accepted the change. Otherwise it may be in a file that was set aside
    instead.
    """

    element: str
    there: bool
    certain: bool


@dataclass(frozen=True, slots=True)
class AttributePromise:
    """A transient attribute that was confirmed to a client. It must last while the node stays, even if its crm
    restarts.
    """

    node_id: int
    stay: tuple[int, int]
    name: str
    value: str


@dataclass(slots=True)
class Counts:
    """Counts of one run, for the totals."""

    starts: int = 0
    actions: int = 0
    decisions: int = 0
    fencings: int = 0
    promises: int = 0
    lost_actions: int = 0
    failures: int = 0
    statements: Counter[str] = field(default_factory=Counter)
    events: dict[str, int] = field(default_factory=dict)


class Watch:
    """The checkers of a run. `fail` is called with each violation."""

    def __init__(self, world: ClusterWorld, fail: Callable[[str], None]) -> None:
        self.fenced_as_configured = False
        """Whether a node was fenced without a fault, as by Pacemaker: `on-fail=fence` has answered a failure that an
        edit caused, or a maintenance has ended while a node with running resources was away."""
        self.faults_expected = not world.cluster_swarm.faultless
        self.operated: set[str] = set()
        """Resources that an agent has started, stopped, moved or given another role."""
        self.not_fenced: set[str] = set()
        """Nodes whose fencing has failed."""
        self.newly_scored: set[str] = set()
        """Resources whose agent has set a promotion score on a node that had none."""
        self.counts = Counts()
        self.promises: list[Promise] = []
        self.attributes: list[AttributePromise] = []
        self.refused: list[str] = []
        """Orders that an interlock refused. The decision was wrong, and a later one must correct it."""
        self.answered_in: dict[int, View] = {}
        """Node id -> the view in which this node last confirmed an attribute to a client."""
        self._world = world
        self._fail = fail
        self._owners: dict[str, dict[int, int]] = {}
        """Resource -> node id -> boot in which it was active there and has not been seen to be stopped."""
        self._dcs: dict[tuple[ViewId, tuple[Member, ...]], int] = {}
        """By the id and the members of a view. A leader that could not store an id may use it again after a restart."""
        self._deciders: dict[tuple[ViewId, tuple[Member, ...]], int] = {}
        self._ordered: dict[tuple[int, str], int] = {}
        self._operations: dict[str, str] = {}
        self._reported: dict[tuple[int, str], tuple[int, int]] = {}
        """(node id, transition key) -> the number of the crm process that reported the result, and the time."""
        self._left: dict[int, int] = {}
        self._synced_ms: dict[int, int] = {}
        self._changes: dict[str, int] = {}
        """Id of a crm process -> the number of configuration changes that it knows."""
        self._decisions: dict[tuple[str, int], int] = {}
        """(id of a crm process, number of a decision) -> the number of these changes that the decision considers."""
        self._carrying = 0
        self._answers: dict[tuple[int, Version], GroupView] = {}
        """(node id, version) -> the view in which this node confirmed the change to that version."""

    # --- the truth on the machines

    def active(self, box: Box, name: str) -> None:
        """Check a resource that has become active (or promoted) on a machine."""
        self.counts.starts += 1
        world, base = self._world, name.partition(":")[0]
        if world.configuration.is_promotable(name) and not self._has_score(box, base):
            self.newly_scored.add(base)
        others = [each for each in world.places if each is not box and each.powered]
        if world.configuration.runs_once(base):
            twice = [each.name for each in others if name in each.running]
            if twice:
                self._fail(f"active twice: {name} on {box.name} and {', '.join(twice)}")
            if world.cluster_swarm.fencing:
                self._check_owner(box, name)
        elif box.running.get(name) == PROMOTED:
            twice = [each.name for each in others if PROMOTED in _roles(each, base)]
            if twice:
                self._fail(f"promoted twice: {name} on {box.name} and {', '.join(twice)}")

    def _has_score(self, box: Box, name: str) -> bool:
        path = f"status/node_state[@uname='{box.name}']/transient_attributes/*/nvpair[@name='master-{name}']"
        nodes = (each.node for each in self._world.boxes.values() if each.node and each.node.controller.synced)
        return all(node.cib.document.find(path) is not None for node in nodes)

    def overlooked(self, box: Box, operation: Operation) -> None:
        """Check an operation of a resource's new definition while the service of its former one still runs."""
        if operation.action == "start":
            self._fail(f"started beside the service of its former definition: {operation.resource} on {box.name}")

    def _check_owner(self, box: Box, name: str) -> None:
        owners = self._owners.setdefault(name, {})
        for node_id in owners:
            if node_id != box.node_id:
                self._fail(f"start before fencing is confirmed: {name} on {box.name}, last seen on n{node_id}")
        owners[box.node_id] = box.boots

    def action_begun(self, box: Box, operation: Operation) -> None:
        """Check an agent that is about to start."""
        if operation.agent.standard == Standard.STONITH:
            return
        cut_off = operation.action == "start" and not box.storage
        if cut_off and box.cut_in != self._world.machines[box.node_id].incarnation:
            self._fail(f"started before it was unfenced: {operation.resource} on {box.name}")
        for later in box.running if operation.action == "stop" and operation.resource in box.running else ():
            if (operation.resource, later) in self._world.configuration.follows:
                self._fail(f"out of order: stop of {operation.resource} while {later} runs on {box.name}")
        for job in box.jobs:
            if job.operation.resource == operation.resource:
                text = f"{job.operation.action} and {operation.action} of {operation.resource} on {box.name}"
                self._fail(f"two agents at work on one resource: {text}")
            if self._overtakes(operation, job.operation):
                text = f"{operation.action} of {operation.resource} during {job.operation.action}"
                self._fail(f"out of order: {text} of {job.operation.resource} on {box.name}")

    def _overtakes(self, new: Operation, running: Operation) -> bool:
        """Return whether the order of a group demands that the new operation waits for the running one."""
        pair = {"start": (running.resource, new.resource), "stop": (new.resource, running.resource)}.get(new.action)
        return running.action in ("start", "stop") and pair in self._world.configuration.follows

    def action_ended(self, box: Box, operation: Operation, result: OperationResult) -> None:
        """Note the result of an agent. From now on, the cluster can know of it."""
        self.counts.actions += 1
        if operation_changes(operation):
            self.operated.add(operation.resource.partition(":")[0])
        gone = (operation.action == "stop" and result.ok) or (
            operation.action == "monitor" and result.rc == OcfCode.NOT_RUNNING
        )
        if gone and operation.resource not in box.running:
            self.moved(box, operation.resource)

    def moved(self, box: Box, name: str) -> None:
        """Note that a resource no longer runs on a machine, and that the cluster can know this."""
        self._owners.get(name, {}).pop(box.node_id, None)
        self._without(name)

    def gone(self, box: Box) -> None:
        """Forget what ran on a machine that has left the cluster, except unmanaged resources that still run there.

        That includes resources that had died there unnoticed.
        """
        for name, owners in self._owners.items():
            if name not in box.running and owners.pop(box.node_id, None) is not None:
                self._without(name)

    def _without(self, name: str) -> None:
        """Forget a guest whose containing resource is known to be gone."""
        guest = self._world.remotes.guest_in(name)
        if guest is not None:
            self._world.remotes.follow()  # the resource that contains it may have just died
        for owners in self._owners.values() if guest is not None and not guest.powered else ():
            owners.pop(guest.node_id, None)  # type: ignore[union-attr]

    def guest_ends(self, guest: Box) -> None:
        """Check a guest whose containing resource is gone. After a fault, anything may still run in it."""

    def fencing_confirmed(self, target: Box) -> None:
        self.counts.fencings += 1
        for name, owners in self._owners.items():
            off = not (target.powered and target.storage) or owners.get(target.node_id) != target.boots
            if off and owners.pop(target.node_id, None) is not None:
                self._without(name)

    def came_back(self, box: Box) -> None:
        """Forget what a machine ran before its restart: it is a member or connected again, and reports for itself."""
        for name, owners in self._owners.items():
            if owners.get(box.node_id, box.boots) != box.boots:
                del owners[box.node_id]
                self._without(name)

    # --- the nodes

    def stay_of(self, box: Box) -> tuple[int, int]:
        """Return a value that identifies a node's present stay in the cluster.

        A new stay begins after a restart of the machine, a clean leave or a fencing.
        """
        return box.boots, self._left.get(box.node_id, 0)

    def _is_away_with_resources(self, name: str) -> bool:
        """Return whether a member has left resources running on purpose, and its daemons have not started again."""
        return any(box.name == name and box.node is None and box.left_running for box in self._world.boxes.values())

    def event(self, box: Box, record: dict[str, Any]) -> None:
        """Check a line of a node's event log."""
        name = str(record["event"])
        if name == "leaving":
            self._left[box.node_id] = self._left.get(box.node_id, 0) + 1
        self.counts.events[name] = self.counts.events.get(name, 0) + 1
        node = box.node
        if node is None or node.controller.view is None:
            return
        view_id, controller = node.controller.view.view_id, node.controller
        view = view_id, node.controller.view.members
        match name:
            case "dc":
                self._synced_ms[box.node_id] = self._world.now
                self.came_back(box)
                named = controller.dc or 0
                if self._dcs.setdefault(view, named) != named:
                    self._fail(f"two DCs in view {view_id}: n{self._dcs[view]} and, says {box.name}, n{named}")
            case "decide":
                self.counts.decisions += 1
                self._decisions[node.crm_id, int(record["number"])] = self._changes.get(node.crm_id, 0)
                if self._deciders.setdefault(view, box.node_id) != box.node_id:
                    self._fail(f"two DCs in view {view_id}: n{self._deciders[view]} and {box.name} decide")
            case "fence_requested" if self._is_away_with_resources(str(record["target"])):
                self.fenced_as_configured = True
            case "action_result" if not record["ok"]:
                self.counts.failures += 1
            case "fence_failed":
                self.not_fenced.add(str(record["target"]))
            case "action_lost":
                self.counts.lost_actions += 1
                self._check_lost(box, node, record)
            case "cib_changed":
                self._changes[node.crm_id] = self._changes.get(node.crm_id, 0) + 1
            case "change" if str(record["reason"]).endswith("refreshed"):
                # After a refresh, the cluster may order a stop again. It waits for the first one, and does no harm.
                self._operations.clear()
            case "change" if met := _CONNECTED.fullmatch(str(record["reason"])):
                self.came_back(next(each for each in self._world.places if each.name == met[1]))
            case "interlock":
                order = f"{record['operation']} of {record['resource']}"
                self.refused.append(f"{box.name} had to refuse an order: {order}: {record['text']}")
                self._check_refusal(record)
            case "fenced" if target := self._world.box_named(str(record["target"])):
                if self._world.cluster_swarm.messaging.watchdog_ms:
                    # With watchdogs, only the cluster itself reports that the node is off. Check the real state.
                    self.fencing_confirmed(target)
                if record["action"] != "on":
                    self._left[target.node_id] = self._left.get(target.node_id, 0) + 1
            case "fence_requested":
                self._check_devices(box, node)
            case "transition_stuck":
                self._fail(f"a transition of {box.name} cannot be carried out to its end: {record['actions'][:3]}")
            case _:
                pass

    def _check_refusal(self, record: dict[str, Any]) -> None:
        """Check that the interlock was only cautious. It would not have stopped the same decision for a clone."""
        name, places = str(record["resource"]), map(self._world.box_named, record["places"])
        roles = {box.name: box.running.get(name) for box in places if box is not None and box.powered}
        needed = (PROMOTED,) if record["operation"] == "promote" else (STARTED, PROMOTED)
        if twice := [place for place, role in roles.items() if role in needed]:
            self._fail(f"only the interlock prevented a second {record['operation']} of {name}, beside {twice[0]}")

    def _check_devices(self, box: Box, node: Node) -> None:
        """Check that the fencer knows the devices of the configuration when it gets a request."""
        configured = read_configuration(node.cib.document, {}, int(self._world.wall_s())).devices
        if unknown := {each.id for each in configured} - {each.id for each in node.fencing.devices}:
            self._fail(f"the fencer of {box.name} does not know {', '.join(sorted(unknown))}")

    def _check_lost(self, box: Box, node: Node, record: dict[str, Any]) -> None:
        """Check that an operation that the DC counts as lost was really not reported."""
        world, view = self._world, node.controller.view
        other = world.box_named(str(record["on"]))
        if view is None or other is None or other.node_id not in view.group or not other.crm_up:
            return
        history = status.history_of(node.cib.document, str(other.node_id))
        key = _INSTANCE.sub("", str(record["operation"]))
        for entry in () if history is None else history.iter("lrm_rsc_op"):
            if not is_pending(entry) or entry.get("operation_key") != key:
                continue
            life, when = self._reported.get((other.node_id, entry.get("transition-key", "")), (0, 0))
            known_ms = max(when, self._synced_ms.get(box.node_id, 0), self._synced_ms.get(other.node_id, 0))
            if life == world.life_of(other) and world.now - known_ms > REPORT_MS:
                self._fail(f"a report was lost: {record['operation']} on {other.name} counts as lost by {box.name}")

    def begun(self, box: Box, core: Executor) -> None:
        """Check that a new crm process counts all resources that run on its machine as active."""
        wrong = set(box.running) & set(core._resources) - set(core.active_resources()) - box.guests - box.by_hand
        if wrong:
            self._fail(f"a crm begins with a wrong idea: {', '.join(sorted(wrong))} runs on {box.name}")

    @contextmanager
    def decided(self, number: int) -> Iterator[None]:
        """Accept all orders of this decision inside the context, even if the configuration has changed since then.

        `number`: the number of the decision.
        """
        self._carrying = number
        yield
        self._carrying = 0

    def sent(self, box: Box, node: Node, orders: Orders) -> None:
        """Check orders that the DC sends."""
        known = self._decisions.get((node.crm_id, orders.transition), 0)
        coordinator = node.controller.coordinator
        if orders.transition == self._carrying or known == self._changes.get(node.crm_id, 0):
            return
        if coordinator is None or coordinator.transition is None:
            return
        urgent = {s.action.id for s in coordinator.transition.graph.synapses if s.priority >= INFINITY}
        late = [order.action.key for order in orders.orders if order.action.id not in urgent]
        if late:
            self._fail(f"{box.name} orders {', '.join(late)} by a decision that a change has overtaken")

    def ordered(self, box: Box, life: int, transition_key: str, operation: str) -> None:
        """Check an order that a node's executor gets.

        `operation` is its name. It is empty if a repetition is harmless.
        """
        if (box.node_id, transition_key) in self._ordered:
            self._fail(f"ordered twice: {transition_key} on {box.name}")
        for key in self.unreported(box, life) if operation else ():
            if self._operations.get(key) == operation:
                self._fail(f"ordered again while it is under way: {operation} on {box.name}")
        self._ordered[(box.node_id, transition_key)] = life
        self._operations[transition_key] = operation

    def reported(self, box: Box, transition_key: str) -> None:
        self._reported[box.node_id, transition_key] = (
            self._ordered.get((box.node_id, transition_key), 0),
            self._world.now,
        )
        self._ordered[(box.node_id, transition_key)] = 0

    def unreported(self, box: Box, life: int) -> list[str]:
        """Return the orders of this crm process that have had no report."""
        return [key for (node_id, key), of in self._ordered.items() if node_id == box.node_id and of == life]

    def answering(self, box: Box, view: GroupView | None, reply: Reply) -> None:
        """Note the view in which a node confirms a change to a client."""
        if view is not None and not reply.error:
            self._answers[box.node_id, reply.version] = view

    def promise(self, box: Box, element: str, there: bool, version: Version) -> None:
        """Check that a change that was confirmed to a client is on the disks of all members of the view.

        This is not checked for a change that only half of the nodes have accepted, as in a `two_node` cluster. It must
        at least survive in a file, like a change of a minority.
        """
        view = self._answers[box.node_id, version]
        certain = view.quorate and self._world.cluster_swarm.messaging.is_majority(view.group)
        self.counts.promises += 1
        self.promises.append(Promise(element, there, certain))
        for node_id in sorted(view.group | {box.node_id}) if certain else ():
            file = self._world.boxes[node_id].state_dir / "cib/cib.xml"
            if (f'"{element}"' in file.read_text()) != there:
                self._fail(f"told before it is on the disk of n{node_id}: {element} there={there}")


def _roles(box: Box, base: str) -> set[str]:
    return {role for name, role in box.running.items() if name.partition(":")[0] == base}

"""Clients: people and programs that change the configuration, set attributes, move resources and clean up during the
faults.

A client talks to the crm of one machine, like a process there. If that crm dies, the client gets no answer. A change
that was confirmed to a client becomes a `Promise`, which is checked at the end.
"""

import random
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Final

from agents.common.ipc.errors import ApiError
from crm.api.server import Call, Peer
from crm.cib.operations import Kind, Operation
from crm.core.controller.cleanup import clear
from crm.core.controller.messages import Changes
from crm.daemon.methods.fencing import FencingMethods
from crm.daemon.methods.resources import ResourceMethods
from crm.daemon.node.assembly import Node
from crm.simulator.cluster import editing
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.configuration import VISITOR
from crm.simulator.cluster.loop import Process
from crm.simulator.cluster.moment import Moment
from crm.simulator.cluster.watch import AttributePromise

if TYPE_CHECKING:
    from crm.simulator.cluster.world import ClusterWorld

DOINGS: Final = (
    ("note", 6),
    ("forget_note", 2),
    ("attribute", 4),
    ("move", 2),
    ("unmove", 2),
    ("standby", 1),
    ("parameter", 1),
    ("visitor", 1),
    ("node_maintenance", 1),
    ("target_role", 1),
    ("cleanup", 1),
    ("maintenance", 1),
)


ROOT: Final = Peer(1, 0, 0)


class Clients:
    """The clients of a run. They change the configuration, set attributes, move resources and clean up."""

    def __init__(self, world: ClusterWorld) -> None:
        self._world = world
        self._rng: random.Random = world.dice.of("clients")
        self._last = 0
        self.calls = 0
        self._there = False
        self._open: dict[int, tuple[Process, str]] = {}
        self.refused = 0

    # --- asking

    def ask(self, box: Box, work: Callable[[Node], Awaitable[None]]) -> bool:
        """Start a call to the crm of this machine. Return False if no crm runs there."""
        node, process = box.node, box.process
        if node is None or process is None or not process.alive:
            return False
        self.calls += 1
        number = self.calls
        self._open[number] = (process, f"a client of {box.name} since {self._world.now}")

        async def call() -> None:
            try:
                await work(node)
            except ApiError as error:
                self.refused += 1
                self._world.note(f"{box.name}   client: {error.code}: {error.message}")
            del self._open[number]

        self._world.loop.start(process, call)
        return True

    def waiting(self) -> list[str]:
        """Return the calls without an answer whose crm still runs."""
        return [text for process, text in self._open.values() if process.alive]

    def anything(self) -> None:
        """Have one client do one of its actions, chosen at random."""
        box = self._rng.choice(list(self._world.boxes.values()))
        names, weights = zip(*DOINGS, strict=True)
        getattr(self, self._rng.choices(names, weights)[0])(box)

    def _next(self) -> int:
        self._last += 1
        return self._last

    def _apply(self, box: Box, operation: Operation, promised: str = "", there: bool = True) -> None:
        async def work(node: Node) -> None:
            done = await node.cib.request(operation)
            if promised:
                self._world.watch.promise(box, promised, there, done.version)
                self._world.moment(Moment.TOLD, box)

        self.ask(box, work)

    # --- what they do

    def note(self, box: Box) -> None:
        """Set a permanent attribute that nothing else touches."""
        name = f"note-{self._next()}"
        pair = f'<nvpair id="{name}" name="{name}" value="{box.name}"/>'
        text = f'<node id="1" uname="n1"><instance_attributes id="notes">{pair}</instance_attributes></node>'
        self._apply(box, Operation(Kind.MODIFY, xml=text, scope="nodes", allow_create=True), name)

    def forget_note(self, box: Box) -> None:
        """Remove an attribute that `note` has set. At the end it must not exist."""
        promises = self._world.watch.promises
        known = [promise for promise in promises if promise.there and promise.element.startswith("note-")]
        if known:
            promise = self._rng.choice(known)
            promises.remove(promise)
            self._apply(box, Operation(Kind.DELETE, xpath=f'//nvpair[@id="{promise.element}"]'), promise.element, False)

    def attribute(self, box: Box) -> None:
        """Set a transient attribute of any node, once."""
        target = self._rng.choice(list(self._world.boxes.values()))
        name = f"mark-{self._next()}"

        async def work(node: Node) -> None:
            if not node.controller.synced:
                return
            stay = self._world.watch.stay_of(target)
            word = node.controller.attributes.wish(str(target.node_id), target.name, name, "1")
            await node.controlling.promise(Changes(reason=f"{name} of {target.name} was set", words=(word,)))
            # If a node has not joined since the start of its machine, its attributes are deleted when it joins.
            view = self._world.watch.answered_in.get(box.node_id)
            there = view is not None and target.node_id in view.group
            if there and stay == self._world.watch.stay_of(target):
                self._world.watch.attributes.append(AttributePromise(target.node_id, stay, name, "1"))

        self.ask(box, work)

    def move(self, box: Box) -> None:
        top = self._rng.choice(self._world.configuration.tops)
        target = self._rng.choice(list(self._world.boxes.values())).name
        score = self._rng.choice(("INFINITY", "-INFINITY", "500"))
        text = f'<rsc_location id="cli-{top}" rsc="{top}" node="{target}" score="{score}"/>'
        self._apply(box, Operation(Kind.MODIFY, xml=text, scope="constraints", allow_create=True))

    def unmove(self, box: Box) -> None:
        path = '//rsc_location[starts-with(@id,"cli-")]'
        self._apply(box, Operation(Kind.DELETE, xpath=path, all_matches=True))

    def standby(self, box: Box, value: str = "") -> None:
        target = self._rng.choice(list(self._world.boxes.values()))
        self.set_standby(box, target, value or self._rng.choice(("on", "off")))

    def set_standby(self, box: Box, target: Box, value: str) -> None:
        self._apply(box, self._node_attribute(target, "standby", value))

    @staticmethod
    def _node_attribute(target: Box, name: str, value: str) -> Operation:
        pair = f'<nvpair id="nodes-{target.node_id}-{name}" name="{name}" value="{value}"/>'
        holder = f'<instance_attributes id="nodes-{target.node_id}">{pair}</instance_attributes>'
        text = f'<node id="{target.node_id}" uname="{target.name}">{holder}</node>'
        return Operation(Kind.MODIFY, xml=text, scope="nodes", allow_create=True)

    def parameter(self, box: Box) -> None:
        """Change a parameter, which needs a restart or a reload."""
        configuration = self._world.configuration
        name = self._rng.choice([*configuration.primitives, *configuration.clones])
        which = self._rng.choice(("fixed", "soft"))
        pair = f'<nvpair id="{name}-ia-{which}" name="{which}" value="{self._next()}"/>'
        text = f'<primitive id="{name}"><instance_attributes id="{name}-ia">{pair}</instance_attributes></primitive>'
        self._apply(box, Operation(Kind.MODIFY, xml=text, scope="resources"))

    def visitor(self, box: Box) -> None:
        """Add a resource, or remove it again while it runs."""
        self._there = not self._there
        if self._there:
            body = f'<operations><op id="{VISITOR}-m" name="monitor" interval="2s" timeout="2s"/></operations>'
            text = f'<primitive id="{VISITOR}" class="ocf" provider="sim" type="Dummy">{body}</primitive>'
            self._apply(box, Operation(Kind.CREATE, xml=text, scope="resources"))
        else:
            self._apply(box, Operation(Kind.DELETE, xpath=f'//primitive[@id="{VISITOR}"]'))

    def node_maintenance(self, box: Box, value: str = "") -> None:
        """Put one node into maintenance for a while."""
        target = self._rng.choice(list(self._world.boxes.values()))
        value = value or self._rng.choice(("true", "false"))
        if self._world.cluster_swarm.fencing:
            self.set_maintenance(box, target, value)

    def set_maintenance(self, box: Box, target: Box, value: str) -> None:
        """Begin (`true`) or end the maintenance of a node."""
        self._apply(box, self._node_attribute(target, "maintenance", value))

    def target_role(self, box: Box, value: str = "") -> None:
        name = self._rng.choice(self._world.configuration.tops)
        self._apply(box, self._target_role(name, value or self._rng.choice(("Stopped", "Started", "Started"))))

    @staticmethod
    def _target_role(name: str, value: str) -> Operation:
        tag = {"p": "primitive", "g": "group", "c": "clone", "m": "clone"}[name[0]]
        pair = f'<nvpair id="{name}-meta-target-role" name="target-role" value="{value}"/>'
        text = f'<{tag} id="{name}"><meta_attributes id="{name}-meta">{pair}</meta_attributes></{tag}>'
        return Operation(Kind.MODIFY, xml=text, scope="resources")

    def cleanup(self, box: Box) -> None:
        """Clear failures and histories of everything, as `crm resource refresh` does."""

        async def work(node: Node) -> None:
            updates = [update for each in clear(node.cib.document) for update in each.updates]
            if updates and node.controller.synced:
                await node.controlling.promise(Changes(tuple(updates), (), "all resources refreshed"))

        self.ask(box, work)

    def maintenance(self, box: Box, value: str = "") -> None:
        # Without fencing, a node that is cut off must stop its resources. It would not do this in maintenance.
        value = value or (
            self._rng.choice(("true", "false", "false")) if self._world.cluster_swarm.fencing else "false"
        )
        pair = f'<nvpair id="option-maintenance-mode" name="maintenance-mode" value="{value}"/>'
        text = f'<crm_config><cluster_property_set id="options">{pair}</cluster_property_set></crm_config>'
        self._apply(box, Operation(Kind.MODIFY, xml=text, scope="crm_config", allow_create=True))

    def ticket(self, box: Box, granted: str = "", standby: str = "") -> None:
        """Act as the ticket manager of all sites: grant the tickets, revoke them, or put them in standby."""
        rng = self._world.dice.of("ticket keeper")
        granted = granted or rng.choice(("true", "true", "false"))
        standby = standby or rng.choice(("false", "false", "true"))
        for name in self._world.configuration.tickets:
            state = f'<ticket_state id="{name}" granted="{granted}" standby="{standby}" last-granted="{self._next()}"/>'
            text = f"<status><tickets>{state}</tickets></status>"
            self._apply(box, Operation(Kind.MODIFY, xml=text, scope="status", allow_create=True))

    # --- operators at a bad moment

    def command(self, box: Box) -> None:
        """Execute one of the commands that change running resources, through the API like the shell."""
        rng = self._world.dice.of("operators")
        node = rng.choice(list(self._world.places)).name
        resource = rng.choice(self._world.configuration.primitives + self._world.configuration.clones)
        method, params = rng.choice(
            (
                ("resource.cleanup", {"resource": resource}),
                ("resource.cleanup", {}),
                ("resource.refresh", {"resource": resource}),
                ("resource.refresh", {"node": node}),
                ("resource.fail", {"resource": resource}),
                ("fencing.devices", {"target": node}),
                ("fencing.forget", {}),
                ("fencing.release", {}),
                ("node.fence", {"node": node}),
                ("restart", {}),
                ("unmanage", {}),
            )
        )
        swarm = self._world.cluster_swarm
        if method == "node.fence" and (swarm.sound or not swarm.fencing):
            return
        self._world.note(f"{box.name}   operator: {method} {params}")
        if method == "restart":
            name = rng.choice(self._world.configuration.tops)
            self._apply(box, self._target_role(name, "Stopped"))
            self._world.clock.after(rng.randint(100, 3_000), self._start_again, box, name)
            return
        if method == "unmanage":
            self.maintenance(box)
            return

        async def work(node: Node) -> None:
            methods = FencingMethods(node) if method.startswith(("node", "fencing")) else ResourceMethods(node)
            await getattr(methods, method.partition(".")[2].replace("fence", "node_fence"))(Call(method, params, ROOT))

        self.ask(box, work)

    def _start_again(self, box: Box, name: str) -> None:
        self._apply(box, self._target_role(name, "Started"))

    # --- the administrator

    def configure(self, box: Box) -> None:
        """Set the configuration of this run in one transaction."""
        sections = self._world.configuration.sections()
        steps = tuple(Operation(Kind.REPLACE, xml=text, scope=name) for name, text in sections.items())
        first = self._world.configuration.tops[0]
        self._apply(box, Operation(Kind.TRANSACTION, steps=steps), first)

    def load(self, box: Box, steps: tuple[Operation, ...]) -> None:
        """Replace sections of the configuration in one transaction."""
        self._apply(box, Operation(Kind.TRANSACTION, steps=steps))

    def settle(self, box: Box) -> None:
        """End all standby, maintenance, manual moves, manual stops and edits, at the end of a run."""
        self.maintenance(box, "false")
        self.unmove(box)
        boxes = self._world.boxes.values()
        steps = editing.original(self._world) if self._world.cluster_swarm.edited else []
        steps += [self._node_attribute(target, "standby", "off") for target in boxes]
        steps += [self._node_attribute(target, "maintenance", "false") for target in boxes]
        steps += [self._target_role(name, "Started") for name in self._world.configuration.tops]
        self._apply(box, Operation(Kind.TRANSACTION, steps=tuple(steps)))
        self.ticket(box, "true", "false")
        self.cleanup(box)

    def confirm_off(self, box: Box, target: str) -> None:
        """Confirm that a machine is off, as `crm node clearstate` does."""

        async def work(node: Node) -> None:
            await FencingMethods(node).node_confirm_fenced(Call("node.confirm_fenced", {"node": target}, ROOT))

        self.ask(box, work)

    def recheck(self, box: Box) -> None:
        """Let the DC's next recheck happen now, because it may be a quarter of an hour away."""

        async def work(node: Node) -> None:
            if node.controller.coordinator is not None:
                node.controller.coordinator._recheck_ms = 0
                node.controlling.finish_event()

        self.ask(box, work)

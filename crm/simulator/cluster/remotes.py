"""Remote machines: they run resources, but are not members. One member holds the connection to each.

Theory of operation. `crm.daemon.remote.machine.Machine` runs on a machine like the others (`Box`), in a process of its
own. A simulated wire replaces gRPC between this machine and a member. Messages arrive complete and in order. They
arrive late if the network was cut, and never if it stays cut. If one end is killed, the other notices. An end without
power is only silent.

A guest is a machine inside a resource. It has power while the resource runs somewhere. The container of a bundle is the
same, with `vigil-remote` as its first process, so the container ends with it.

The faults of remote machines are drawn separately: the machine loses its power, its `vigil-remote` is killed, or its
network is cut for a while. The network is cut for long only if the machine runs a resource that may run only once. This
shows whether the cluster waits for the fencing.
"""

import asyncio
import contextlib
import json
import random
from collections import deque
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

from agents.common.ipc.errors import ApiError
from crm.core.remote_link.frames import NotServing, Unreachable
from crm.daemon.remote.machine import Machine
from crm.simulator.cluster.agents import SimulatedRunner
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.loop import Process

if TYPE_CHECKING:
    from crm.core.remote_link.channel import Stream
    from crm.simulator.cluster.world import ClusterWorld

FIRST_ID: Final = 101
"""Node id of the first remote machine. Lower ids belong to members."""
LOOK_MS: Final = 50
"""Time between two checks of a connection: whether the other end still runs, and whether delayed frames may arrive."""
LONELY_S: Final = 5.0
LOST_MS: Final = 20_000
"""Time for which a remote machine is cut off so that it counts as lost. It must be fenced before its resources start
elsewhere.
"""


@dataclass(slots=True, eq=False)
class RemoteBox(Box):
    """A remote machine. `machine` exists while its process serves members."""

    label: str = ""
    machine: Machine | None = None
    cut_until: int = 0

    @property
    def name(self) -> str:
        return self.label


class End:
    """One end of a wire, as `crm.core.remote_link.channel.Stream` is."""

    def __init__(self, wire: Wire, box: Box) -> None:
        self.open = True
        self.arrivals = 0
        self.problem = ""
        self.box, self.process, self.boots = box, box.process, box.boots
        self.arrived: asyncio.Queue[dict[str, Any] | None] = asyncio.Queue()
        self._wire = wire

    @property
    def dead(self) -> bool:
        """Return whether the process is gone while its machine runs, so that writers get an error."""
        gone = self.process is None or not self.process.alive
        return gone and self.box.powered

    def send(self, frame: dict[str, Any]) -> None:
        if self.open:
            self._wire.send(self, json.dumps(frame))

    async def receive(self) -> dict[str, Any] | None:
        frame = await self.arrived.get() if self.open or not self.arrived.empty() else None
        if frame is None:
            self.open = False
        return frame

    async def close(self) -> None:
        if self.open:
            self.open = False
            self._wire.send(self, "")


class Wire:
    """The connection between a remote machine and a member. Frames arrive complete and in order, or not at all."""

    def __init__(self, world: ClusterWorld, member: Box, remote: RemoteBox) -> None:
        self._world = world
        self._remote = remote
        self.ends = End(self, member), End(self, remote)
        self._under_way: dict[End, deque[tuple[int, str]]] = {end: deque() for end in self.ends}
        """For each receiving end, the frames that have not arrived yet, with their earliest time of arrival."""
        world.clock.after(LOOK_MS, self._look)

    def send(self, sender: End, text: str) -> None:
        receiver = self.ends[sender is self.ends[0]]
        delay_ms = self._world.dice.of("remote wires").randint(0, self._world.network.max_delay_ms)
        self._under_way[receiver].append((self._world.now + delay_ms, text))
        self._world.clock.after(delay_ms, self._deliver, receiver)

    def _deliver(self, receiver: End) -> None:
        waiting = self._under_way[receiver]
        while waiting and waiting[0][0] <= self._world.now and self._world.now >= self._remote.cut_until:
            _, text = waiting.popleft()
            receiver.arrived.put_nowait(json.loads(text) if text else None)

    def _look(self) -> None:
        """Deliver delayed frames.

        Report a closed connection if the other end has died and all its frames have arrived.
        """
        for end, other in (self.ends, self.ends[::-1]):
            self._deliver(end)
            if other.dead and not self._under_way[end] and self._world.now >= self._remote.cut_until:
                end.problem = end.problem or "the other end has closed it"
                end.arrived.put_nowait(None)
                return
        if any(end.open and not end.dead and end.box.boots == end.boots for end in self.ends):
            self._world.clock.after(LOOK_MS, self._look)


class Remotes:
    """All remote machines and guests of a run."""

    def __init__(self, world: ClusterWorld, count: int) -> None:
        names = [*(f"r{number + 1}" for number in range(count)), *world.configuration.containers]
        self.boxes = {
            number: RemoteBox(number, world.folder / name, label=name) for number, name in enumerate(names, FIRST_ID)
        }
        self._world = world
        self._rng: random.Random = world.dice.of("remote machines")
        self._raging = False
        guests = world.configuration.guests
        self._containers = {box.name: box for box in self.boxes.values() if box.name in guests.values()}
        if guests:
            world.clock.after(LOOK_MS, self._look)

    # --- power and processes

    def guest_in(self, resource: str) -> RemoteBox | None:
        return self._containers.get(self._world.configuration.guests.get(resource, ""))

    def follow(self) -> None:
        """Switch guests on or off, together with the resources that contain them."""
        for resource in self._world.configuration.guests:
            guest = self.guest_in(resource)
            hosted = any(box.powered and resource in box.running for box in self._world.boxes.values())
            if guest is not None and hosted != guest.powered:
                self._switch_on(guest) if hosted else self._end_guest(guest)

    def _end_guest(self, guest: RemoteBox) -> None:
        self._world.watch.guest_ends(guest)
        self.cut_power(guest.node_id)

    def _look(self) -> None:
        self.follow()
        self._world.clock.after(LOOK_MS, self._look)

    def power_on(self, node_id: int) -> None:
        """Power a remote machine on. A guest has no power switch of its own."""
        if self.boxes[node_id].name not in self._containers:
            self._switch_on(self.boxes[node_id])

    def _switch_on(self, box: RemoteBox) -> None:
        if not box.powered and not box.burnt_out:
            self._world.note(f"{box.name} power on")
            box.power_on()
            self._world.clock.after(self._rng.randint(100, 1_000), partial(self._start, box, box.boots))

    def cut_power(self, node_id: int) -> None:
        box = self.boxes[node_id]
        if box.powered:
            self._world.note(f"{box.name} loses power with {' '.join(sorted(box.running)) or 'nothing'}")
            box.machine = None
            box.power_off(self._rng)

    def _start(self, box: RemoteBox, boot: int) -> None:
        if box.powered and box.boots == boot and not box.crm_up:
            box.process = process = Process(f"vigil-remote of {box.name}")
            self._world.processes.append(process)
            self._world.note(f"{box.name} vigil-remote starts")
            self._world.loop.start(process, partial(self._live, box))

    async def _live(self, box: RemoteBox) -> None:
        runner = SimulatedRunner(self._world, box)

        def broken(error: BaseException) -> None:
            self._world.fail(f"{box.name} finds itself broken: {error!r}")

        machine = Machine(box.name, box.run_dir, runner, f"boot-{box.boots}", broken, LONELY_S)
        await machine.executing.begin()
        self._world.watch.begun(box, machine.executing.core)
        box.machine = machine

    def kill(self, box: RemoteBox) -> None:
        if box.crm_up:
            self._world.note(f"{box.name} vigil-remote is killed")
            box.machine = None
            box.kill_crm(self._rng)
            self._world.clock.after(self._rng.randint(50, 2_000), partial(self._start, box, box.boots))

    def set_attribute(self, box: RemoteBox, name: str, value: str) -> None:
        """Set an attribute as an agent on a remote node does, by crm_attribute."""
        machine, process = box.machine, box.process

        async def call() -> None:
            with contextlib.suppress(ApiError):
                assert machine is not None
                await machine.ask("attribute.update", {"name": name, "value": value})

        if machine is not None and process is not None and process.alive:
            self._world.loop.start(process, call)

    # --- connections

    async def reach(self, member: Box, name: str, limit_s: float) -> Stream:
        """Connect to a remote machine, as `Surroundings.reach` does."""
        world = self._world
        await asyncio.sleep(world.dice.of("remote wires").randint(1, 10) / 1000)
        box = next(box for box in self.boxes.values() if box.name == name)
        if not box.powered or world.now < box.cut_until:
            await asyncio.sleep(limit_s)
            raise Unreachable(f"{name} does not answer")
        machine, process = box.machine, box.process
        if machine is None or process is None or not process.alive:
            raise NotServing(f"vigil-remote does not run on {name}")
        here, there = Wire(world, member, box).ends

        async def serve() -> None:
            await machine.serve(cast("Stream", there), member.name)
            await there.close()

        world.loop.start(process, serve)
        return cast("Stream", here)

    # --- faults

    def begin(self) -> None:
        self._raging = bool(self.boxes)
        self._next()

    def end(self) -> None:
        self._raging = False
        for box in self.boxes.values():
            box.cut_until = 0

    def _end_around(self, guest: RemoteBox) -> None:
        """End the resource that contains a guest, and with it the guest."""
        for host in self._world.boxes.values():
            for resource in [each for each in host.running if self.guest_in(each) is guest]:
                self._world.note(f"{host.name}     {resource} dies")
                del host.running[resource]
        self.follow()

    def _cut_off(self, box: RemoteBox, how_long_ms: int) -> None:
        box.cut_until = self._world.now + how_long_ms
        self._world.note(f"{box.name} is cut off until {box.cut_until}")

    def _next(self) -> None:
        if not self._raging:
            return
        self._world.clock.after(self._rng.randint(500, 5_000), self._next)
        box = self._rng.choice(list(self.boxes.values()))
        single = self._world.configuration.primitives
        match self._rng.randrange(6):
            case 0 if box.name in self._containers:
                self._end_around(box)
            case 1 if box.name in self._world.configuration.containers:
                self._end_around(box)  # vigil-remote is the first process there
            case 0:
                self.cut_power(box.node_id)
                self._world.clock.after(self._rng.randint(500, 6_000), self.power_on, box.node_id)
            case 1:
                self.kill(box)
            case 2:
                self._cut_off(box, self._rng.choice((300, 3_000)))
            case 3 if alone := [each for each in self.boxes.values() if set(each.running) & set(single)]:
                self._cut_off(self._rng.choice(alone), LOST_MS)
            case 4 if box.running:
                name = self._rng.choice(sorted(box.running))
                del box.running[name]
                self._world.note(f"{box.name}     {name} dies")
            case _:
                pass

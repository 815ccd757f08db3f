"""A machine is silent only if this process has listened all the time."""

import asyncio
from typing import Any, cast

from crm.core.remote_link.channel import Stream
from crm.core.remote_link.frames import SILENCE_S
from crm.core.remote_link.silence import STEPS_S, next_frame


class Machine:
    problem = ""
    arrivals = 0

    def __init__(self) -> None:
        self.frames: asyncio.Queue[dict[str, Any]] = asyncio.Queue()

    async def receive(self) -> dict[str, Any]:
        return await self.frames.get()


class Clock:
    """Lets the time of the running event loop jump, as after a pause of this process."""

    def __init__(self) -> None:
        loop = asyncio.get_running_loop()
        real, self.ahead_s = loop.time, 0.0
        loop.time = lambda: real() + self.ahead_s  # type: ignore[method-assign]

    async def jump(self, seconds: float) -> None:
        self.ahead_s += seconds
        for _ in range(10):
            await asyncio.sleep(0)


def test_a_pause_of_this_process_is_no_silence_of_the_machine() -> None:
    async def listen() -> None:
        clock, machine = Clock(), Machine()
        listening = asyncio.create_task(next_frame(cast("Stream", machine)))
        await clock.jump(0)
        await clock.jump(100 * SILENCE_S)
        machine.frames.put_nowait({"do": "ping"})
        assert await listening == {"do": "ping"}

    asyncio.run(listen())


def test_a_machine_that_sends_nothing_is_silent() -> None:
    async def listen() -> None:
        clock, machine = Clock(), Machine()
        listening = asyncio.create_task(next_frame(cast("Stream", machine)))
        await clock.jump(0)
        for step_s in STEPS_S[:-1]:
            assert not listening.done()
            await clock.jump(step_s)
        assert await listening is None
        assert machine.problem == "silent for 5 s"

    asyncio.run(listen())


def test_a_large_object_that_is_on_its_way_is_no_silence() -> None:
    """On a slow line, sending the history of a remote node can take longer than the silence limit."""

    async def listen() -> None:
        clock, machine = Clock(), Machine()
        listening = asyncio.create_task(next_frame(cast("Stream", machine)))
        await clock.jump(0)
        for _ in range(20):
            machine.arrivals += 1
            await clock.jump(SILENCE_S / 2)
        machine.frames.put_nowait({"do": "taken"})
        assert await listening == {"do": "taken"}

    asyncio.run(listen())


def test_data_that_arrived_during_a_pause_in_the_last_step_counts() -> None:
    async def listen() -> None:
        clock, machine = Clock(), Machine()
        listening = asyncio.create_task(next_frame(cast("Stream", machine)))
        await clock.jump(0)
        for step_s in STEPS_S[:-2]:
            await clock.jump(step_s)
        machine.frames.put_nowait({"do": "ping"})
        clock.ahead_s += 100 * SILENCE_S
        assert await listening == {"do": "ping"}

    asyncio.run(listen())

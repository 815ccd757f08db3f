#!/usr/bin/env python3
"""Measures how late recurring monitors begin when one node runs many of them each second.

Usage: python benchmarks/monitors.py [--rate 500] [--interval 1] [--seconds 20] [--agent ocf:vigil:Dummy]

As many resources as `--rate` needs are started and watched through the executor and the runner, as crm does it; each
monitor is a process of the agent. A monitor's lateness is the time from when it was due to the start of its agent.
A monitor is due one interval after its last end, so the measured rate is always below `--rate`.
"""

import argparse
import asyncio
import os
import resource
import statistics
import sys
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.runner.running import RunningAgents
from agents.types import AgentId, Operation
from crm.core.executor.core import Executor
from crm.core.executor.types import CancelTimer, Effect, Order, Run, SetTimer


def now_ms() -> int:
    return time.monotonic_ns() // 1_000_000


class Node:
    """Performs the executor's effects; counts monitors, and how late each began."""

    def __init__(self, runner: Runner) -> None:
        self.core = Executor("n1", "1")
        self.runner = runner
        self.late_ms: list[int] = []
        self.counting = False
        self._due: dict[str, int] = {}
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    def order(self, name: str, agent: AgentId, action: str, interval_ms: int = 0) -> None:
        key = f"{name}-{action}"
        order = Order(name, agent, action, key, interval_ms, parameters={"CRM_meta_timeout": "20000"})
        self.perform(self.core.on_order(order, now_ms(), 0))

    def perform(self, effects: Iterable[Effect]) -> None:
        for effect in effects:
            match effect:
                case Run(call_id, operation):
                    task = asyncio.create_task(self._run(call_id, operation))
                    self._tasks.add(task)
                    task.add_done_callback(self._tasks.discard)
                case SetTimer(name, at_ms):
                    self._due[name] = at_ms
                    delay_s = max(0, at_ms - now_ms()) / 1000
                    self._timers[name] = asyncio.get_running_loop().call_later(delay_s, self._fire, name)
                case CancelTimer(name):
                    if name in self._timers:
                        self._timers.pop(name).cancel()

    def _fire(self, name: str) -> None:
        self.perform(self.core.on_timer(name, now_ms(), 0))

    async def _run(self, call_id: int, operation: Operation) -> None:
        due = self._due.get(f"{operation.resource}|{operation.action}|{operation.interval_ms}")
        counted = self.counting and due is not None and operation.interval_ms > 0
        result = await self.runner.run(operation)
        if counted and due is not None:
            # The monitor may have waited in a queue. `run_ms` begins only with its process.
            self.late_ms.append(now_ms() - result.run_ms - due)
        self.perform(self.core.on_result(call_id, result, now_ms(), 0))

    async def idle(self) -> None:
        while self._tasks:
            await asyncio.wait(tuple(self._tasks))


async def measure(arguments: argparse.Namespace, folder: Path) -> None:
    paths = AgentPaths(rsctmp=folder / "rsctmp", run_dir=folder)
    node, agent = Node(Runner(paths, RunningAgents(folder / "operations"))), AgentId.parse(arguments.agent)
    names = [f"r{number}" for number in range(round(arguments.rate * arguments.interval))]
    for name in names:
        node.order(name, agent, "start")
    await node.idle()
    for name in names:
        node.order(name, agent, "monitor", round(arguments.interval * 1000))
        await asyncio.sleep(arguments.interval / len(names))
    await asyncio.sleep(arguments.interval)
    began, used = time.monotonic(), time.process_time()
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    node.counting = True
    await asyncio.sleep(arguments.seconds)
    node.counting = False
    span, used = time.monotonic() - began, time.process_time() - used
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    agents_s = after.ru_utime + after.ru_stime - children.ru_utime - children.ru_stime
    late = sorted(node.late_ms)
    print(
        f"{len(names)} resources, every {arguments.interval:g} s, {os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}"
    )
    print(f"{len(late) / span:.0f} monitors a second")
    print(f"late: median {statistics.median(late):.0f} ms, 99% {late[int(len(late) * 0.99)]} ms, most {late[-1]} ms")
    print(f"CPU for each: {1000 * used / len(late):.2f} ms of crm, {1000 * agents_s / len(late):.2f} ms of the agent")
    for name in names:
        node.order(name, agent, "stop")
    await node.idle()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rate", type=float, default=500)
    parser.add_argument("--interval", type=float, default=1)
    parser.add_argument("--seconds", type=float, default=20)
    parser.add_argument("--agent", default="ocf:vigil:Dummy")
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(measure(parser.parse_args(), Path(folder)))


if __name__ == "__main__":
    main()

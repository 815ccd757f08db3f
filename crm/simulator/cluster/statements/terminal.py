"""Lets a blocking client, such as a command of the shell, talk to a simulated daemon."""

import json
import time
from contextlib import AbstractContextManager
from typing import Any, Final
from unittest import mock

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api.server import Call
from crm.simulator.clock import Violation
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.clients import ROOT
from crm.simulator.cluster.world import ClusterWorld

LOOK_MS: Final = 5
ANSWER_MS: Final = 600_000
"""Time limit for an answer. It is longer than that of any method."""


class Terminal:
    """A `Target` on one machine. Virtual time passes while it waits for an answer."""

    def __init__(self, world: ClusterWorld, box: Box) -> None:
        self.box = box
        self._world = world

    def call(self, method: str, /, **params: Any) -> Any:
        world, node, process = self._world, self.box.node, self.box.process
        if node is not None and process is not None:
            call, end = Call(method, json.loads(json.dumps(params)), ROOT), world.now + ANSWER_MS
            task = world.loop.start(process, lambda: node.api.answer(call))
            while process.alive and not task.done():
                if world.now > end:
                    raise Violation(f"no answer: {method} on {self.box.name}")
                world.run_for(LOOK_MS)
            if task.done():
                return json.loads(json.dumps(task.result()))
        raise ApiError(errors.UNAVAILABLE, f"the daemon of {self.box.name} has ended")

    def close(self) -> None:
        """Do nothing: there is no socket."""


def virtual_time(world: ClusterWorld) -> AbstractContextManager[object]:
    """Give clients the clock of the simulated machines. Otherwise each failure would seem to be years old."""
    return mock.patch.multiple(
        time, time=world.wall_s, monotonic=world.loop.time, sleep=lambda seconds: world.run_for(int(seconds * 1000))
    )

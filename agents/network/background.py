"""The process of an agent that does its work in the background, and gives signs of life.

The agent starts, watches and stops the process. The process has the agent's environment, so it reads the same
parameters, and no secret is in its command line. What it prints goes to the node's log at the next monitor.
"""

import os
import time
from collections.abc import Sequence
from contextlib import suppress

from agents.common.linux import presence
from agents.sdk import Agent, AgentFailure, Daemon, State


class Background:
    """`silent_s`: the time without a sign of life after which the process has failed."""

    def __init__(self, agent: Agent, silent_s: float) -> None:
        self._agent, self._silent_s = agent, silent_s
        self._alive, self._log = agent.file("alive"), agent.file("log")

    @property
    def has_ended(self) -> bool:
        """Whether the process has ended without a stop."""
        return presence.exists(Daemon(self._agent).path) and Daemon(self._agent).pid is None

    def start(self, command: Sequence[object]) -> None:
        self.stop()
        self._alive.parent.mkdir(parents=True, exist_ok=True)
        Daemon(self._agent).start(command, output=self._log)

    def stop(self) -> None:
        Daemon(self._agent).stop()
        self._alive.unlink(missing_ok=True)
        self._pass_on()

    def state(self, hangs: str) -> State:
        """Return whether the process runs. Raise AgentFailure with the words `hangs` if it gives no sign of life."""
        state = Daemon(self._agent).state()
        if self._agent.ocf_action != "start":  # A start quotes the last line as its reason.
            self._pass_on()
        if state is not State.RUNNING:
            return state
        with suppress(OSError, ValueError):
            if time.monotonic() - int(self._alive.read_bytes()) < self._silent_s:
                return state
        raise AgentFailure(hangs)

    def show_life(self) -> None:
        """Give a sign of life. The process calls this."""
        new = self._agent.file("alive-new")
        new.write_bytes(b"%d" % time.monotonic())
        new.replace(self._alive)

    def _pass_on(self) -> None:
        with suppress(OSError):
            for line in self._log.read_text(encoding="utf-8", errors="replace").splitlines():
                self._agent.log(line, "WARNING")
                os.truncate(self._log, 0)

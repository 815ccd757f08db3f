"""The base of the two agents. Each has a process that works in rounds, and writes its state to a file."""

import json
import os
import sys
import time
from pathlib import Path
from typing import Any, Final

from agents.common.code_root import CODE_ROOT
from agents.common.linux import presence
from agents.common.process import imports
from agents.sdk import Agent, AgentFailure, Daemon, State

ROUND_S: Final = 1.0
LOOK_S: Final = 0.1
STALE_S: Final = 30
"""A process that has not written its state for so long hangs."""
_PROGRAM: Final = "import sys; sys.path.insert(0, {0!r}); from {1} import {2}; {2}().run_process()"


class BaseAgent(Agent):
    def run_process(self) -> None:
        imports.load_all()
        self.keep()

    def keep(self) -> None:
        """Do the work of the process. It has the environment of the start."""
        raise NotImplementedError

    def shared(self, name: str) -> Path:
        """Return the path of a file that all routing resources of the node use."""
        return self.file("").with_name(f"vigil-routing.{name}")

    def launch(self) -> None:
        self.end()
        self.file("log").parent.mkdir(parents=True, exist_ok=True)
        program = _PROGRAM.format(str(CODE_ROOT), type(self).__module__, type(self).__name__)
        Daemon(self).start([sys.executable, "-I", "-S", "-c", program], output=self.file("log"))

    def end(self) -> None:
        Daemon(self).stop()
        for name in ("state", "log"):
            self.file(name).unlink(missing_ok=True)

    def process_state(self) -> State:
        """Return whether the process works. Raise AgentFailure if it has died or hangs."""
        if not presence.exists(self.file("state")):
            return State.STOPPED
        if Daemon(self).pid is None:
            said = self.file("log").read_text(encoding="utf-8", errors="replace").splitlines()
            raise AgentFailure(": ".join(("its process has died", *said[-1:])))
        if not recent(self.file("state")):
            raise AgentFailure(f"its process has done nothing for {STALE_S} s")
        return State.RUNNING


def save(path: Path, **values: object) -> None:
    """Replace a file that only root can read."""
    new = path.with_name(f"{path.name}.{os.getpid()}")
    new.touch(0o600)
    new.write_text(json.dumps({**values, "at_s": time.monotonic()}), encoding="utf-8")
    new.replace(path)


def load(path: Path) -> dict[str, Any]:
    try:
        return dict(json.loads(path.read_text(encoding="utf-8")))
    except OSError, ValueError:
        return {}


def recent(path: Path) -> dict[str, Any]:
    """Return what `save` has written, unless it is stale."""
    found = load(path)
    return found if found and time.monotonic() - found["at_s"] < STALE_S else {}

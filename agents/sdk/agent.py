"""Defines the base class of agents, with the methods that an author writes and those that he can use.

An author writes `start`, `stop` and `monitor`. If the service has them, he adds `promote`, `demote`, `notify`,
`reload`, `migrate_to` and `migrate_from`. The meta-data list the methods that the class defines.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import ClassVar, Final

from agents.common.process import programs
from agents.sdk.errors import AgentFailure, NotInstalled
from agents.sdk.parameters import Parameter
from agents.sdk.score import Score
from agents.sdk.state import Notification, State

PROMOTION_TOOL: Final = "crm_master"
SCORE_SHARE: Final = 0.25
"""Part of the timeout for which a monitor or a stop waits until the cluster has taken a score."""
ACTIONS: Final = {
    "start": "start",
    "stop": "stop",
    "promote": "promote",
    "demote": "demote",
    "notify": "notify",
    "migrate_to": "migrate_to",
    "migrate_from": "migrate_from",
    "reload": "reload-agent",
}
"""Methods of `Agent`, with the names of their actions in the OCF standard."""


class Agent:
    """Base class of agents. The text of the package `agents.sdk` has an example.

    `timeouts`: recommended timeout of each action in seconds. `interval`: recommended seconds between two monitors.
    """

    version: ClassVar[str] = "1.0"
    timeouts: ClassVar[Mapping[str, int]] = {}
    interval: ClassVar[int] = 10
    programs: ClassVar[Sequence[str]] = ()
    """Programs that the agent needs. A name in braces is a parameter: `"{binary}"`."""

    def __init__(self) -> None:
        self.instance = os.environ.get("OCF_RESOURCE_INSTANCE", "default")
        self.node = meta("on_node") or os.uname().nodename
        self.timeout_s = int(meta("timeout") or 20_000) / 1000
        self.ocf_action = ""
        """The OCF action of this run. `validate` and `monitor` are also called as parts of other actions."""
        self.begun: list[tuple[str, subprocess.Popen[bytes], str]] = []
        """Processes that this run has started in the background, with the files of their output."""
        self.daemon_stopped = False
        """True if this run has called `Daemon.stop`."""
        self.kept_score = Score(Agent.file(self, "promotion-score"), self._send_score)

    # --- methods for the author to write -----------------------------------------------------------------------------

    def start(self) -> None:
        """Start the service. It counts as started when `monitor` finds it running."""
        raise NotImplementedError

    def stop(self) -> None:
        """Stop the service. It counts as stopped when `monitor` finds it stopped."""
        raise NotImplementedError

    def monitor(self) -> State:
        """Return the current state of the service."""
        raise NotImplementedError

    def validate(self) -> None:
        """Check more than the types of the parameters. Raise Misconfigured or NotInstalled."""

    # --- methods for the author to use -------------------------------------------------------------------------------

    @classmethod
    def parameters(cls) -> list[Parameter]:
        """Return the parameters in the order of their definition, those of the base classes first."""
        found: dict[str, Parameter] = {}
        for each in reversed(cls.__mro__):
            found.update((name, value) for name, value in vars(each).items() if isinstance(value, Parameter))
        return list(found.values())

    @classmethod
    def has(cls, action: str) -> bool:
        """Return whether the author has written this method."""
        return callable(getattr(cls, action, None)) and getattr(Agent, action, None) is not getattr(cls, action)

    def file(self, name: str) -> Path:
        """Return the path of a file for this resource. The file does not survive a reboot."""
        folder = Path(os.environ.get("HA_RSCTMP") or "/run/resource-agents")
        return folder / f"{type(self).__name__}-{self.instance.replace('/', '_')}.{name}"

    def log(self, text: str, level: str = "INFO") -> None:
        """Write a line to the node's log and to `crm events`."""
        sys.stderr.write(f"{level}: {text}\n")

    def run(self, *command: object, check: bool = True, timeout_s: float | None = None) -> str:
        """Run a program and return its standard output.

        If the program fails, raise AgentFailure with the last line of its output, unless `check` is false.
        """
        words = [str(word) for word in command]
        if timeout_s is None:
            timeout_s = programs.WORK_S  # The cluster ends the action at its own timeout.
        try:
            ended = programs.run(words, limit_s=timeout_s)
        except FileNotFoundError:
            raise NotInstalled(f"the program {words[0]} is not installed") from None
        except subprocess.TimeoutExpired:
            raise AgentFailure(f"{' '.join(words)} did not end within {timeout_s:g} s") from None
        if check and ended.returncode != 0:
            raise AgentFailure(f"{' '.join(words)}: {programs.last_words(ended)}")
        return ended.stdout

    def promotion_score(self, score: int | None) -> None:
        """Set this instance's score for promotion. None: it cannot be promoted. Each monitor renews it."""
        self.kept_score.set(score)

    def _send_score(self, score: int | None) -> None:
        command = (cluster_tool(PROMOTION_TOOL), "-l", "reboot", *(("-D",) if score is None else ("-v", score)))
        if self.ocf_action not in ("monitor", "status", "stop"):
            self.run(*command)
            return
        try:
            self.run(*command, timeout_s=self.timeout_s * SCORE_SHARE or None)
        except AgentFailure as failure:  # A busy cluster is no reason to restart the service, or to fence the node.
            self.log(f"the promotion score was not changed: {failure}", "WARNING")

    def notification(self) -> Notification:
        """Return the details of a notification."""
        return Notification(os.environ)

    def check_begun(self) -> None:
        """Raise AgentFailure if a process that this run has started has already ended."""
        for name, process, output in self.begun:
            code = process.poll()
            if code is not None:
                how = f"was ended by signal {-code}" if code < 0 else f"ended with exit code {code}"
                raise AgentFailure(f"{name} {how}{_last_line(output)}")

    def check_programs(self) -> None:
        """Raise NotInstalled if one of `programs` is missing."""
        for program in self.programs:
            name = program
            if program.startswith("{"):
                name = str(getattr(self, program[1:-1]))
            if shutil.which(name) is None:
                raise NotInstalled(f"the program {name} is not installed")


def meta(name: str) -> str:
    """Return a meta-attribute of the operation or the resource, or an empty text."""
    return os.environ.get(f"OCF_RESKEY_CRM_meta_{name}", "")


def cluster_tool(name: str) -> str:
    """Return the path of one of the cluster's commands for this node's agents."""
    folder = os.environ.get("HA_SBIN_DIR")
    return f"{folder}/{name}" if folder else name


def _last_line(path: str) -> str:
    try:
        lines = Path(path).read_text(encoding="utf-8", errors="replace").strip().splitlines()
    except OSError:
        return ""
    return f": {lines[-1]}" if lines else ""

"""Runs scripts of Heartbeat's `resource.d`, and converts their output to OCF codes.

Theory of operation. The script is called as in `haresources`: first its arguments in their order, then the action. The
resource's parameters `1`, `2`, ... are the arguments. `status` says in words whether the service runs, and its exit
code means nothing. "running" or "OK" means that it runs. "stopped", "not running" and no output mean that it does not.
If the shell could not execute a command of the script, the script has not examined the service, unless it says one of
these words. `start` and `stop` must return 0 even if there is nothing to do.
"""

import re
from collections.abc import Mapping
from typing import Final

from agents.runner.command import Command, exit_reason, finished, not_found
from agents.runner.environment import plain_environment
from agents.runner.paths import AgentPaths, first_existing
from agents.runner.process import Ended
from agents.runner.standards.lsb import unsupported
from agents.types import SHELL_FAILED, OcfCode, Operation, OperationResult

MOST_ARGUMENTS: Final = 32
SUPPORTED: Final[Mapping[str, str]] = {"start": "start", "stop": "stop", "monitor": "status", "status": "status"}
_STOPPED: Final = re.compile(r"stopped|not\s+running|\bdown\b", re.IGNORECASE)
_RUNNING: Final = re.compile(r"running|\bok\b", re.IGNORECASE)


def arguments(parameters: Mapping[str, str]) -> tuple[str, ...]:
    """Return the values of the parameters 1, 2, ... up to the first missing one."""
    found = []
    for number in range(1, MOST_ARGUMENTS + 1):
        value = parameters.get(str(number))
        if value is None:
            break
        found.append(value)
    return tuple(found)


def status_of(said: str) -> OcfCode:
    """Return the state of a service from the output of `status`."""
    runs = _STOPPED.search(said) is None and _RUNNING.search(said) is not None
    return OcfCode.OK if runs else OcfCode.NOT_RUNNING


class HeartbeatConvention:
    def __init__(self, paths: AgentPaths, base: Mapping[str, str]) -> None:
        self._paths = paths
        self._base = base

    def prepare(self, operation: Operation) -> Command | OperationResult:
        word = SUPPORTED.get(operation.action)
        if word is None:
            return unsupported(operation)
        path = first_existing((self._paths.heartbeat / operation.agent.type,))
        if path is None:
            return not_found(f"script {self._paths.heartbeat / operation.agent.type}")
        argv = (str(path), *arguments(operation.parameters), word)
        return Command(argv, plain_environment(operation, self._base))

    def interpret(self, operation: Operation, ended: Ended) -> OperationResult | None:
        assert ended.code is not None
        if SUPPORTED[operation.action] == "status":
            said = (ended.stdout + ended.stderr).decode("utf-8", "replace")
            if ended.code in SHELL_FAILED and not (_STOPPED.search(said) or _RUNNING.search(said)):
                return finished(ended, ended.code, reason=exit_reason(ended.stderr))
            return finished(ended, status_of(said))
        known = ended.code in (OcfCode.OK, *SHELL_FAILED)
        return finished(ended, ended.code if known else OcfCode.UNKNOWN_ERROR, reason=exit_reason(ended.stderr))

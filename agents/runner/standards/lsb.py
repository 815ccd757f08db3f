"""Runs init scripts (LSB), and converts their exit codes to OCF codes.

Theory of operation. `monitor` is the script's `status`. Actions that only OCF has are not supported. A script has no
parameters. The exit codes of `status` have other meanings than those of the other actions:

    status   0 running   1 dead, pid file left   2 dead, lock file left   3 not running   4 unknown
    others   0 success   1 error 2 invalid arguments 3 unimplemented 4 privileges 5 not installed
             6 not configured 7 not running
"""

from collections.abc import Mapping
from typing import Final

from agents.runner.command import Command, exit_reason, finished, not_found
from agents.runner.environment import plain_environment
from agents.runner.paths import AgentPaths, first_existing
from agents.runner.process import Ended
from agents.types import SHELL_FAILED, ExecStatus, OcfCode, Operation, OperationResult

STATUS: Final[Mapping[int, OcfCode]] = {
    0: OcfCode.OK,
    1: OcfCode.NOT_RUNNING,
    2: OcfCode.NOT_RUNNING,
    3: OcfCode.NOT_RUNNING,
    4: OcfCode.UNKNOWN_ERROR,
    150: OcfCode.NOT_INSTALLED,
    151: OcfCode.INSUFFICIENT_PRIV,
}
"""Exit codes of `status`. 150 and 151 are application-specific, but many init scripts use them in this way."""

ACTION: Final[Mapping[int, int]] = {
    0: OcfCode.OK,
    1: OcfCode.UNKNOWN_ERROR,
    2: OcfCode.INVALID_PARAM,
    3: OcfCode.UNIMPLEMENT_FEATURE,
    4: OcfCode.INSUFFICIENT_PRIV,
    5: OcfCode.NOT_INSTALLED,
    6: OcfCode.NOT_CONFIGURED,
    7: OcfCode.NOT_RUNNING,
    **{code: code for code in SHELL_FAILED},
}
"""Exit codes of all actions except `status`. The executor judges those of the shell, as for OCF agents."""

SUPPORTED: Final[Mapping[str, str]] = {
    "start": "start",
    "stop": "stop",
    "restart": "restart",
    "reload": "reload",
    "force-reload": "force-reload",
    "status": "status",
    "monitor": "status",
}


def to_ocf(action: str, code: int) -> int:
    """Convert an init script's exit code to OCF. `action` is the script's own word for the action."""
    if action == "status":
        return STATUS.get(code, OcfCode.UNKNOWN_ERROR)
    if action == "stop" and code == 7:
        # For LSB, stopping a stopped service is a success. Some scripts return 7 nevertheless.
        return OcfCode.OK
    return ACTION.get(code, OcfCode.UNKNOWN_ERROR)


class LsbConvention:
    def __init__(self, paths: AgentPaths, base: Mapping[str, str]) -> None:
        self._paths = paths
        self._base = base

    def prepare(self, operation: Operation) -> Command | OperationResult:
        word = SUPPORTED.get(operation.action)
        if word is None:
            return unsupported(operation)
        path = first_existing((self._paths.lsb / operation.agent.type,))
        if path is None:
            return not_found(f"init script {self._paths.lsb / operation.agent.type}")
        return Command((str(path), word), plain_environment(operation, self._base))

    def interpret(self, operation: Operation, ended: Ended) -> OperationResult | None:
        assert ended.code is not None
        rc = to_ocf(SUPPORTED[operation.action], ended.code)
        return finished(ended, rc, reason=exit_reason(ended.stderr))


def unsupported(operation: Operation) -> OperationResult:
    """Return the result for an action that the agent's class does not have."""
    reason = f"{operation.agent.standard} agents have no action {operation.action!r}"
    return OperationResult(OcfCode.UNIMPLEMENT_FEATURE, ExecStatus.NOT_SUPPORTED, reason)

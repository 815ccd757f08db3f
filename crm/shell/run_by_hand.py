"""Run an agent on this node by hand, and describe the result."""

from agents.types import ExecStatus, OcfCode, OperationResult
from crm.admin.verbs import run_agent
from crm.admin.verbs.target import Target


def run(target: Target, resource: str, action: str, *, unmanaged: bool = False) -> tuple[bool, str]:
    """Run an action of a resource's agent. Return whether it succeeded, and a text with the agent's output.

    Raise VerbError if the action is refused. `unmanaged`: the resource must be unmanaged or in maintenance, except for
    `monitor` and `validate-all`.
    """
    operation, result = (run_agent.run_unmanaged if unmanaged else run_agent.run)(target, resource, action)
    where = f" on {operation.node}" if operation.node else ""
    lines = [f"{action} of {operation.resource}{where}: {_told(result)}"]
    lines += [part.rstrip("\n") for part in (result.stdout, result.stderr) if part.strip()]
    return run_agent.is_fine(operation, result), "\n".join(lines)


def _told(result: OperationResult) -> str:
    reason = f", {result.exit_reason}" if result.exit_reason else ""
    if result.status is not ExecStatus.DONE:
        return f"{result.status.text}{reason}"
    return f"{OcfCode.text_of(result.rc)} ({result.rc}){reason}"

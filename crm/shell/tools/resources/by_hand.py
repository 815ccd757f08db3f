"""`--force-check`, `--force-start` and so on, and `--validate`: run an agent on this node, without the cluster.

Words `NAME=VALUE` change parameters for this run. The agent's result is printed, and is the exit code.
"""

from typing import Final

from agents.types import AgentId, ExecStatus, OcfCode, Operation, OperationResult
from crm.admin.verbs import run_agent as byhand
from crm.admin.verbs.problems import UNSAFE, UNSUPPORTED, VerbError
from crm.admin.verbs.xmltext import around, element
from crm.shell.tools import exits
from crm.shell.tools.cluster import Cluster, milliseconds
from crm.shell.tools.command import Failure, Given, usage

ACTIONS: Final = {
    "force-check": "monitor",
    "force-start": "start",
    "force-stop": "stop",
    "force-promote": "promote",
    "force-demote": "demote",
    "validate": "validate-all",
}
"""Name of the agent's action for each command."""


def run(cluster: Cluster, given: Given) -> int:
    """Run one of `ACTIONS` for a resource of the configuration."""
    command = given.chosen(tuple(ACTIONS)) or ""
    identity = given.text("resource")
    parameters = overrides(given, identity)
    try:
        operation, result = byhand.run(
            cluster,
            identity,
            ACTIONS[command],
            force=given.has("force"),
            parameters=parameters,
            timeout_ms=_timeout_ms(given),
            level=_level(given, command),
        )
    except VerbError as error:
        raise _refusal(error, command, identity) from None
    return _tell(operation, result, command, f"{command} for {identity}", given, parameters, identity)


def _refusal(error: VerbError, command: str, identity: str) -> Exception:
    """Return the error with Pacemaker's text and exit code."""
    if error.code == UNSAFE:
        text = (
            f"It is not safe to {command} {identity} here: {error.message}\n"
            "Try setting target-role=Stopped first or specifying the force option"
        )
        return Failure(text, exits.UNSAFE)
    if error.code == UNSUPPORTED and error.known:
        text = (
            f"Operation {command} for {identity} ({error.known[0]}) could not be executed "
            "(Error: Manual execution of the stonith standard is unsupported)"
        )
        return Failure(text, exits.UNIMPLEMENTED)
    if error.code == UNSUPPORTED:
        return Failure(f"Sorry, the {command} option doesn't support {error.subject} resources", exits.UNIMPLEMENTED)
    return error


def run_agent(cluster: Cluster, given: Given) -> int:
    """Run one of `ACTIONS` with parameters for an agent, without a resource."""
    command = given.chosen(tuple(ACTIONS)) or ""
    agent = AgentId(given.text("class"), given.text("provider"), given.text("agent"))
    parameters = dict(_pair(text, "--option") for text in given.values.get("option", ())) | overrides(given, "")
    timeout_ms = _timeout_ms(given) or byhand.VALIDATE_TIMEOUT_MS
    level = _level(given, command)
    operation, result = byhand.validate_agent(
        agent, parameters, timeout_ms=timeout_ms, level=level, action=ACTIONS[command]
    )
    return _tell(operation, result, command, command, given, parameters, "")


def overrides(given: Given, identity: str) -> dict[str, str]:
    """Return the parameters that were given as `NAME=VALUE`. If they are for a resource, also print them."""
    found = dict(_pair(word, "parameter") for word in given.rest)
    if identity and not given.has("quiet"):
        for name, value in found.items():
            print(f"Overriding the cluster configuration for '{identity}' with '{name}' = '{value}'")
    return found


def _pair(text: str, what: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not name or not equals:
        usage(f"{what}: {text!r} is not NAME=VALUE")
    return name, value


def _timeout_ms(given: Given) -> int | None:
    return milliseconds(given.text("timeout"), "--timeout") if given.has("timeout") else None


def _level(given: Given, command: str) -> str:
    """Return the check level for the agent; empty without one."""
    level = given.text(command) if command in ("force-check", "validate") else ""
    if level and not level.isdigit():
        usage(f"--{command}: {level!r} is no check level, a number was expected")
    return level


def _tell(
    operation: Operation,
    result: OperationResult,
    command: str,
    what: str,
    given: Given,
    parameters: dict[str, str],
    identity: str,
) -> int:
    given.answer(_answer(operation, result, command, parameters, identity))
    if result.status is not ExecStatus.DONE:
        reason = f": {result.exit_reason}" if result.exit_reason else ""
        problem = f"Operation {what} ({operation.agent}) could not be executed ({result.status.text}{reason})"
        raise Failure(problem, result.rc or exits.ERROR)
    reason = f": {result.exit_reason}" if result.exit_reason and result.rc else ""
    print(f"Operation {what} ({operation.agent}) returned {result.rc} ({OcfCode.text_of(result.rc)}{reason})")
    if result.rc or given.has("verbose"):
        for text in (result.stdout, result.stderr):
            if text.strip():
                print(text.rstrip("\n"))
    if result.rc:
        raise Failure("", result.rc)
    return exits.OK


def _answer(
    operation: Operation, result: OperationResult, command: str, parameters: dict[str, str], identity: str
) -> str:
    agent = operation.agent
    fields = {"action": command, "class": agent.standard, "type": agent.type}
    fields |= {"rsc": identity} if identity else {}
    fields |= {"provider": agent.provider} if agent.provider else {}
    changed = [
        element("override", {**({"rsc": identity} if identity else {}), "name": name, "value": value})
        for name, value in parameters.items()
    ]
    status = {"code": str(result.rc), "message": OcfCode.text_of(result.rc)}
    status |= {"execution_code": str(int(result.status)), "execution_message": result.status.text}
    status |= {"reason": result.exit_reason} if result.exit_reason else {}
    return around("resource-agent-action", fields, [around("overrides", {}, changed), element("agent-status", status)])

"""Words for the findings of `crm ra test`: what an action has answered, and what to do about one that hangs."""

from typing import Final

from agents.runner.diagnosis import agent_output
from agents.types import ExecStatus, OcfCode, OperationResult
from crm.shell.agent_tester.report import Finding, Verdict

NEEDS_CLUSTER: Final = "the agent needs a running cluster. Try it in a lab: crm lab up"
_LONGER: Final = "If it only needs longer, advise a longer timeout in the meta-data"
_HANGS: Final = {
    "start": "let it return as soon as the service answers; start a daemon in the background, with its output closed "
    "(>/dev/null 2>&1 </dev/null &)",
    "stop": "wait for the service only for a part of the timeout, and then end it with SIGKILL",
}
_POLLS: Final = "it waits for a state that never comes: check the condition of its loop, and give up with a reason"
_WAITS: Final = "give each command that asks the service a time limit, and answer with an error when it is over"


def mend_hang(action: str, *, polled: bool) -> str:
    """Return the advice for an action that does not end. `polled`: it has run one command after the other."""
    advice = _POLLS if polled and action != "stop" else _HANGS.get(action, _WAITS)
    return f"{advice}. {_LONGER}"


def answer_of(result: OperationResult, hung: bool = False) -> str:
    """Return the exit code of an action with its reason, or that it did not end."""
    if result.status is ExecStatus.TIMEOUT or hung:
        return result.exit_reason or "it did not end in time"
    reason = result.exit_reason or agent_output.last_words(agent_output.lines(result.stderr))
    return f"{result.rc} ({OcfCode.text_of(result.rc)})" + (f": {reason}" if reason else "")


def one_of(codes: tuple[int, ...]) -> str:
    return " or ".join(f"{code} ({OcfCode.text_of(code)})" for code in codes)


def skipped(rule: str, title: str, why: str) -> Finding:
    """Return the result of a rule that does not apply to this agent."""
    return not_tried(rule, title, why, Verdict.HOLDS)


def not_tried(rule: str, title: str, why: str, counts_as: Verdict = Verdict.WARNING) -> Finding:
    """Return the result of a rule that applies, but could not be tried."""
    return Finding(rule, title, Verdict.SKIPPED, seen=why, counts_as=counts_as)


def rest_not_tried(why: str) -> Finding:
    return not_tried("rest", "the rest of the contract", why, Verdict.BROKEN)

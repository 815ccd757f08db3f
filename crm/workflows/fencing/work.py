"""The work of a set-up: prepare the machines, test them, commit, and report the time of a recovery.

The node on which the set-up runs is tested last, after the commit, because its test ends this program. If the program
survives, the test has failed, and the commit is taken back.
"""

from collections.abc import Collection
from copy import deepcopy
from functools import partial
from typing import Final, NoReturn

from lxml.etree import _Element

from agents.common import secrecy
from agents.common.foreign_text import command_line
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.providers.table import FENCE_AGENT
from crm.admin.commands.costs import Cost, Kind, sentences
from crm.admin.commands.nodes import Fence
from crm.admin.editing.configuration import ConfigurationError
from crm.admin.editing.undo import undone
from crm.admin.verbs import quorum
from crm.admin.verbs.fence import fencing
from crm.admin.verbs.lifecycle import settle
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.target import Target, edit, read
from crm.api.status_answer import StatusAnswer
from crm.core.fencing.fence_methods import Kind as Means
from crm.core.fencing.fence_methods import NodeReview
from crm.forecast.review.command import review
from crm.workflows.driver.plan import Action, Report, Run, Tell, Work
from crm.workflows.fencing.plan import Plan, Trial
from crm.workflows.fencing.planning import write
from crm.workflows.fencing.ways import NotPossible, Request

NEVER: Final = frozenset((Kind.DATA, Kind.NO_SUCCESSOR, Kind.QUORUM))
"""No test is worth these costs."""
GRAVE: Final = NEVER | {Kind.STRANDED}
CALM_S: Final = 60.0
"""Time for the cluster to get over one test before the next."""
ANNOUNCED_S: Final = 20.0
"""Time for the members to hear of each other's watchdogs."""


def costs(target: Target, plan: Plan) -> tuple[Cost, ...]:
    """Return what the tests would cost beyond a failover. The own node has the new fencing at its test."""
    return tuple(cost for each in plan.trials for cost in review(Fence(each.node), target).costs(GRAVE))


def warning(target: Target, plan: Plan) -> str:
    """Return what a person must know before the tests."""
    nodes = [each.node for each in plan.all_trials]
    devices = {each.get("id") for each in read(target).iterfind("configuration//primitive[@class='stonith']")}
    running = sorted({name for node in nodes for name in fencing.active_on(target, node)} - devices)
    texts = [f"The test restarts {', then '.join(nodes)} as a power cut does."]
    texts += [f"The restart of {nodes[-1]} ends this session, when all else is done."] if plan.own_trial else []
    texts += [f"That interrupts {', '.join(running)}, at worst until the node is back."] if running else []
    if any(each.parameters.keys() & {"ip", "hosts"} for each in plan.trials):
        texts.append("If the devices are swapped, it hits another node, perhaps this one; then repeat the set-up.")
    return " ".join(texts)


def of(request: Request, plan: Plan, *, test: bool, accepted: Collection[Cost] = ()) -> Work:
    """Return the work of a plan. Its proof fails unless each node can be fenced. `accepted`: the costs of the tests."""
    refused = GRAVE - ({each.kind for each in accepted} - NEVER)
    trials = (Action(f"Test {each.node}.", partial(_try, each, refused), "") for each in plan.trials if test)
    return Work(
        "fencing",
        _line(request, test=test),
        tuple(plan.changes),
        tuple(each.text for each in accepted),
        (*plan.steps, *trials),
        partial(write, plan) if plan.statements else None,
        partial(_prove, plan, refused, test=test),
        plan.warnings,
        settled=frozenset(("lacking-secret",) if request.way.is_rented else ()),  # A step stores it.
    )


def _line(request: Request, *, test: bool) -> str:
    """Return the command without its secrets."""
    options = (
        *(("--user", request.user), ("--password-file", request.password and "FILE"), ("--disk", request.disk)),
        *(("--arbiter", request.arbiter), ("--certificate", request.certificate and "FILE")),
        *(("--timeout", str(request.timeout_s or "")), ("--deadtime", str(request.deadtime_s or ""))),
        *(("--option", f"{name}={secrecy.shown(name, value)}") for name, value in request.options.items()),
    )
    words = (*map("=".join, request.places.items()), *(word for each in options if each[1] for word in each))
    return command_line(("crm", "fencing", "setup", request.way.name, *words, "--test" if test else "--no-test"))


def _prove(plan: Plan, refused: frozenset[Kind], run: Run, *, test: bool) -> Report:
    report = Report(("Fencing is configured.",) if plan.statements else ()).followed_by(_report(run.target, plan))
    if test and plan.own_trial and not report.failures:
        for line in (*report.done, *(f"warning: {each}" for each in report.remaining)):
            run.tell(line)
        _try_own(plan, plan.own_trial, refused, run)
    untested = [each.node for each in plan.all_trials if not test or each is plan.own_trial]
    text = f"only a test shows that this really ends {', '.join(sorted(untested))}. For that, add --test"
    return report.followed_by(Report((), remaining=(text,) if plan.changes and untested else ()))


def _await_calm(node: str, refused: frozenset[Kind], run: Run) -> str:
    """Return what the test of a node would still cost after some patience."""
    settle(run.target)
    return catching_up.wait(lambda: sentences(review(Fence(node), run.target).costs(refused)), CALM_S, run.tell)


def _try_own(plan: Plan, trial: Trial, refused: frozenset[Kind], run: Run) -> NoReturn:
    node = trial.node
    untested = (
        f"fencing is configured, but {node} was not tested. Later, type on another node:  crm fencing test {node}"
    )
    if cost := _await_calm(node, refused, run):
        raise NotPossible(untested, [cost])
    run.tell(f"Testing {node} ... If this session ends and {node} restarts, the set-up is complete.")
    try:
        run.target.call("fencing.trial", node=node, agent=trial.agent, parameters=dict(trial.parameters))
    except ApiError as error:
        if error.code in (errors.BAD_REQUEST, errors.CONFLICT, errors.UNKNOWN_METHOD):  # Nothing was switched.
            raise NotPossible(untested, [error.message]) from None
        reason = error.message if error.code == errors.FAILED else f"{error.message}. {_only_silent(node)}"
    else:
        reason = _only_silent(node)
    raise NotPossible(f"the test of {node} has failed", filter(None, (reason, _take_back(plan, run))))


def _take_back(plan: Plan, run: Run) -> str:
    """Undo the commit, so that the cluster does not rely on a way that has failed. Return a sentence about it."""
    if plan.base is None or not plan.statements:
        return ""
    before, after = plan.base, deepcopy(plan.base)
    write(plan, after)

    def undo(cib: _Element) -> None:
        cib[:] = list(undone(cib, before, after))

    def obstacle() -> str:
        try:
            answer = StatusAnswer.ask(run.target)
            if len(answer.online) < len(answer.nodes):  # The change of a part of the cluster could get lost.
                return "not all nodes are online"
            edit(run.target, undo, run.client)
        except (ApiError, ConfigurationError) as error:
            return str(error)
        return ""

    if left := catching_up.wait(obstacle, CALM_S):
        return f"The new fencing is still configured, because {left}. Do not rely on it."
    return "The new fencing was taken out of the configuration again."


def _only_silent(node: str) -> str:
    return f"{node} was silent, but has not restarted. Does the device power its network switch?"


def _try(trial: Trial, refused: frozenset[Kind], run: Run) -> None:
    node, target, tell = trial.node, run.target, run.tell
    if cost := _await_calm(node, refused, run):
        raise NotPossible(f"{node} was not tested, and the set-up has stopped", [cost])
    tell(f"Testing {node} ...")
    before, failed = (
        StatusAnswer.ask(target).find_incarnation(node),
        f"the test of {node} has failed, so the set-up has stopped",
    )
    try:
        target.call("fencing.trial", node=node, agent=trial.agent, parameters=dict(trial.parameters))
    except ApiError as error:
        raise NotPossible(failed, [error.message]) from None
    tell(f"ok: {node} went down, and no other node.")
    _await_return(target, node, tell, is_rented=trial.agent == FENCE_AGENT)
    if StatusAnswer.ask(target).find_incarnation(node) in (before, None):
        raise NotPossible(failed, [_only_silent(node)])
    tell(f"ok: {node} is back.")


def _await_return(target: Target, node: str, tell: Tell, *, is_rented: bool) -> None:
    advice = "look at it in the provider's console" if is_rented else "set its BIOS to start when the power returns"

    def absent() -> str:
        back = node in StatusAnswer.ask(target).online
        return "" if back else f"{node} starts again. If it stays off, {advice}."

    if catching_up.wait(absent, fencing.RETURN_S, tell):
        raise NotPossible(f"{node} has not come back. Start it, and repeat the set-up")


def _report(target: Target, plan: Plan) -> Report:
    def unannounced() -> str:
        answer = quorum.messaging(target, "watchdog")
        return ", ".join(name for name, ms in answer["peers"].items() if answer["own"].get("presumed_ms") and not ms)

    if not all(each.agent for each in plan.all_trials):
        catching_up.wait(unannounced, ANNOUNCED_S)
    found = fencing.check(target)
    wrong = (each.text for each in found.findings if each.severity == "error")
    return Report(
        tuple(recovery(node, plan.device_s if len(node.means) == 1 else None) for node in found.nodes if node.means),
        () if found.good else ("fencing still has errors", *dict.fromkeys(wrong)),
        tuple(each.text for each in found.findings if each.severity != "error"),
    )


def recovery(node: NodeReview, device_s: int | None) -> str:
    """Return when the services of a lost node start elsewhere. `device_s`: how long its device usually needs."""
    begin, longest = f"If {node.name} fails, its services start elsewhere after", f"{node.longest_ms / 1000:g} s"
    if node.means[0].kind is Means.WATCHDOG:
        return f"{begin} {longest}."
    usual_s = ((node.spans[0].longest_ms or 0) + node.wait_ms) / 1000 + (device_s or 0)
    unknown = "" if device_s else f" and the time that {node.means[0].devices[0]} needs"
    return f"{begin} about {usual_s:g} s{unknown}. A slow device may take up to {longest}."

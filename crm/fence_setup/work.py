"""Carries out the plan of a set-up: prepares the machines, tests them, commits, and reports the time of a recovery."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import TYPE_CHECKING, Final

from crm.api.errors import ApiError
from crm.commands.costs import Cost, Kind, sentences
from crm.commands.nodes import Fence
from crm.commands.review import review
from crm.fence_setup.plan import Plan, Trial
from crm.fence_setup.planning import edited
from crm.fence_setup.ways import NotPossible
from crm.verbs import catching_up, fencing, quorum
from crm.verbs.lifecycle import settle
from crm.verbs.target import edit, read
from fencing.cluster.ways import Kind as Means
from fencing.cluster.ways import NodeReview

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.verbs.target import Target

NEVER: Final = frozenset((Kind.DATA, Kind.QUORUM))
"""No test is worth these costs."""
GRAVE: Final = NEVER | {Kind.STRANDED}
CALM_S: Final = 60.0
"""Time for the cluster to get over one test before the next."""
ANNOUNCED_S: Final = 20.0
"""Time for the members to hear of each other's watchdogs."""
Tell = Callable[[str], object]


def costs(target: Target, plan: Plan) -> tuple[Cost, ...]:
    """Return what the tests would cost beyond a failover."""
    return tuple(cost for each in plan.trials for cost in review(Fence(each.node), target).costs(GRAVE))


def warning(target: Target, plan: Plan) -> str:
    """Return what a person must know before the tests."""
    nodes = [each.node for each in plan.trials]
    devices = {each.get("id") for each in read(target).iterfind("configuration//primitive[@class='stonith']")}
    running = sorted({name for node in nodes for name in fencing.affected(target, node)} - devices)
    texts = [f"The test restarts {', then '.join(nodes)} as a power cut does."]
    texts += [f"That interrupts {', '.join(running)}, at worst until the node is back."] if running else []
    if any(each.parameters.keys() & {"ip", "hosts"} for each in plan.trials):
        texts.append("If the devices are swapped, it hits another node, perhaps this one; then repeat the set-up.")
    return " ".join(texts)


def carry_out(target: Target, plan: Plan, tell: Tell, *, test: bool, accepted: Collection[Cost] = ()) -> None:
    """Do all that the plan says. Raise ApiError unless each node can be fenced in the end."""
    for step in plan.steps:
        step.run(target)
        tell(f"done: {step.text}")
    for trial in plan.trials if test else ():
        _try(target, trial, GRAVE - ({each.kind for each in accepted} - NEVER), tell)
    if plan.statements:
        edit(target, lambda cib: _write(cib, plan))
        tell("Fencing is configured.")
    _report(target, plan, tell)
    untested = [each.node for each in plan.trials if not test] + ([plan.untestable] if plan.untestable else [])
    if test and untested:
        tell(f"{plan.untestable} cannot watch its own test. On another node, type:  crm fencing test {plan.untestable}")
    elif plan.changes and untested:
        tell(f"warning: only a test shows that this really ends {', '.join(sorted(untested))}. For that, add --test")


def _write(cib: _Element, plan: Plan) -> None:
    cib[:] = list(edited(cib, plan))


def _try(target: Target, trial: Trial, refused: frozenset[Kind], tell: Tell) -> None:
    node = trial.node
    settle(target)
    if cost := catching_up.wait(lambda: sentences(review(Fence(node), target).costs(refused)), CALM_S, tell):
        raise NotPossible(f"{node} was not tested, and the set-up has stopped", [cost])
    tell(f"Testing {node} ...")
    before, failed = _incarnation(target, node), f"the test of {node} has failed, so the set-up has stopped"
    try:
        target.call("fencing.trial", node=node, agent=trial.agent, parameters=dict(trial.parameters))
    except ApiError as error:
        raise NotPossible(failed, [error.message]) from None
    tell(f"ok: {node} went down, and no other node.")
    _await_return(target, node, tell)
    if _incarnation(target, node) in (before, None):
        raise NotPossible(
            failed, [f"{node} was silent, but has not restarted. Does the device power its network switch?"]
        )
    tell(f"ok: {node} is back.")


def _incarnation(target: Target, node: str) -> int | None:
    members = (target.call("status")["view"] or {}).get("members", ())
    return next((int(each["incarnation"]) for each in members if each["name"] == node), None)


def _await_return(target: Target, node: str, tell: Tell) -> None:
    def absent() -> str:
        back = any(each["name"] == node and each["state"] == "online" for each in target.call("status")["nodes"])
        return "" if back else f"{node} starts again. If it stays off, set its BIOS to start when the power returns."

    if catching_up.wait(absent, fencing.RETURN_S, tell):
        raise NotPossible(f"{node} has not come back. Start it, and repeat the set-up")


def _report(target: Target, plan: Plan, tell: Tell) -> None:
    def unannounced() -> str:
        answer = quorum.messaging(target, "watchdog")
        return ", ".join(name for name, ms in answer["peers"].items() if answer["own"].get("presumed_ms") and not ms)

    if not all(each.agent for each in plan.trials):
        catching_up.wait(unannounced, ANNOUNCED_S)
    found = fencing.check(target)
    for node in found.nodes:
        if node.means:
            tell(recovery(node, plan.device_s if len(node.means) == 1 else None))
    for finding in found.findings:
        if finding.severity != "error":
            tell(f"warning: {finding.text}")
    if not found.good:
        raise NotPossible(
            "fencing still has errors", (each.text for each in found.findings if each.severity == "error")
        )


def recovery(node: NodeReview, device_s: int | None) -> str:
    """Return when the services of a lost node start elsewhere. `device_s`: how long its device usually needs."""
    begin, longest = f"If {node.name} fails, its services start elsewhere after", f"{node.longest_ms / 1000:g} s"
    if node.means[0].kind is Means.WATCHDOG:
        return f"{begin} {longest}."
    usual_s = ((node.spans[0].longest_ms or 0) + node.wait_ms) / 1000 + (device_s or 0)
    unknown = "" if device_s else f" and the time that {node.means[0].devices[0]} needs"
    return f"{begin} about {usual_s:g} s{unknown}. A slow device may take up to {longest}."

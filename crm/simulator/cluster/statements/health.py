"""Compares the verdict of health with what really runs.

- A service that does not run has a finding: it is down, stopped on purpose, or in maintenance.
- A service that is called down does not run within the reach of the node that says so.
- The health is not good while a service is down or a member is missing.
- The members of one view have the same findings.
"""

from collections.abc import Collection, Iterable, Sequence
from typing import Final

from lxml import etree

from crm.admin.verbs import target
from crm.api.status_answer import StatusAnswer
from crm.health.codes import Code
from crm.health.status.read import read
from crm.simulator.clock import Violation
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.statements import truth
from crm.simulator.cluster.statements.terminal import Terminal
from crm.simulator.cluster.world import ClusterWorld

_HAS_ROLE: Final = etree.XPath("configuration/resources/*[@id=$name]//nvpair[@name='target-role' and @value=$role]")


def check(world: ClusterWorld, terminal: Terminal) -> None:
    """Raise Violation if the verdict on this terminal is wrong."""
    overview = StatusAnswer.ask(terminal)
    cib = target.read(terminal)
    status = read(cib, overview, int(world.wall_s()))
    said = {(each.code, each.subject) for each in status.verdict.findings}
    side, wrong = truth.side_of(world, terminal.box), f"wrong verdict on {terminal.box.name}"
    world.note(f"verdict on {terminal.box.name}: {truth.listed(f'{code} {subject}' for code, subject in said)}")
    for name, parts in truth.services(cib).items():
        if _HAS_ROLE(cib, name=name, role="Stopped"):
            continue
        promoted = () if _HAS_ROLE(cib, name=name, role="Unpromoted") else world.configuration.promotables
        if (Code.SERVICE_DOWN, name) in said and _serves(truth.in_reach(world, side), parts, promoted):
            raise Violation(f"{wrong}: {name} runs, but is called down")
        told = said & {(Code.SERVICE_DOWN, name), (Code.SERVICE_IN_MAINTENANCE, name), (Code.MAINTENANCE_MODE, "")}
        if not _serves(world.places, parts, promoted) and (status.good or not told):
            raise Violation(f"{wrong}: {name} is down, but {'the health is good' if told else 'no finding says so'}")
    if status.good and len(side) < len(world.boxes):
        raise Violation(f"{wrong}: a member is missing, but the health is good")
    _compare(world, [Terminal(world, each) for each in truth.members(world) if each in side])
    world.watch.counts.statements["verdicts"] += 1


def _compare(world: ClusterWorld, terminals: Sequence[Terminal]) -> None:
    def findings(terminal: Terminal) -> set[str]:
        status = read(target.read(terminal), StatusAnswer.ask(terminal), int(world.wall_s()))
        return {" ".join((each.severity, *each.identity)) for each in status.verdict.problems}

    def differences() -> set[str]:
        found = list(map(findings, terminals))
        return {each for other in found for each in other ^ found[0]}

    # The first round of questions lets each member look at itself, as its timer does in a real daemon.
    if len(terminals) > 1 and differences() and (odd := differences()):
        raise Violation(f"wrong verdict: only some members have the findings {truth.listed(odd)}")


def _serves(boxes: Iterable[Box], parts: set[str], promoted: Collection[str]) -> bool:
    return parts <= {each.name for each in truth.running(boxes) if each.promoted or each.name not in promoted}

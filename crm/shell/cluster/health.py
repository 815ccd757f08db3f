"""Implement `crm cluster health`: the verdict of `crm status`, with a fresh look at this node and the fencing."""

import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from agents.checks.check import Topic
from agents.checks.problem import HostProblem, Unmet, told_apart
from agents.common.ipc.errors import PERMISSION_DENIED, ApiError
from crm.health.codes import Code
from crm.health.finding import Finding, Verdict
from crm.health.row import Heading, Level
from crm.health.self_check import own_conditions
from crm.health.status import conditions
from crm.health.status.assessment import assessed, without_effects
from crm.health.status.model import ClusterStatus
from crm.health.status.read import read
from crm.health.status.steps import CHECK_FENCING
from crm.shell.cluster.level import program
from crm.shell.shell import Shell

_REST: Final = "nothing in the way"
_FILES: Final = "files of this node"
_POINTS: Final = (
    *("daemons of this node", Heading.LINKS, Heading.QUORUM, Heading.DC, Heading.NODES, Heading.RESOURCES),
    *(_REST, _FILES),
)
"""The lines of a good cluster. Scripts read them. `_REST` stands for all other headings."""


def examine(shell: Shell) -> Verdict:
    """Return the verdict about the cluster and about this node."""
    about = shell.live.overview()
    known: list[HostProblem] = []
    conditions_kept = dict(about.conditions)
    for node, rows in () if shell.host else about.conditions.items():
        renewed = (Topic.FENCING, Topic.NODE) if node == about.node else (Topic.FENCING,)
        known += (HostProblem.of(each) for row in rows if row["kind"] in renewed for each in row["obstacles"])
        conditions_kept[node] = tuple(each for each in rows if each["kind"] not in renewed)
    status = read(shell.live.query_cib(), about.changed(conditions=conditions_kept), int(time.time()))
    own = () if shell.host else _of_this_machine(shell, status, known)
    return Verdict.of((*status.verdict.findings, *assessed(status, own)))


def lines(verdict: Verdict, *, local: bool, here: str = "") -> Iterator[str]:
    """Yield the bad points with their remedies, worst first, and then the others. `local`: files were checked here."""
    bad: dict[str, list[Finding]] = {}
    for each in without_effects(verdict.problems):
        bad.setdefault(_title(each, here), []).append(each)
    for title, found in bad.items():
        yield from _bad(title, found)
    titles = {_title(each, here) for each in verdict.problems}
    unsaid = {*titles, _REST if titles - {*_POINTS} else "", "" if local else _FILES}
    yield from (f"good  {title}" for title in _POINTS if title not in unsaid)
    yield from dict.fromkeys(each.cause for each in verdict.findings if each.accepted)
    if any(each.is_acceptable for each in verdict.problems):
        yield "To live with a finding:  crm cluster accept"


def _title(finding: Finding, here: str) -> str:
    heading = finding.row.heading
    if heading in (Heading.DAEMONS, Heading.FILES):
        return f"{heading} of {'this node' if finding.node == here else finding.node}"
    return heading


def _bad(title: str, found: Sequence[Finding]) -> Iterator[str]:
    causes: dict[str, dict[str, None]] = {}
    for each in found:
        causes.setdefault(each.cause, {}).update(dict.fromkeys(each.remedy.splitlines()))
    if named := [each for each in found if each.row.listed_as]:
        yield f"BAD   {title}: {named[0].row.listed_as}: {', '.join(sorted({each.subject for each in named}))}"
    for cause, steps in causes.items():
        yield f"        {cause}" if named else f"BAD   {title}: {cause}"
        yield from (f"        {step}" for step in steps)


def _of_this_machine(shell: Shell, status: ClusterStatus, known: Sequence[HostProblem]) -> Iterator[Finding]:
    """Yield what a fresh look finds. `known`: the last results of the daemons."""
    found = list(own_conditions.of_node(shell.live.target, shell.run_dir, program()))
    try:
        if status.dc and all(daemon.running for daemon in status.daemons):
            found += own_conditions.of_fencing(shell.live.target)
    except ApiError as error:
        found += (each for each in known if each.code is Unmet.CANNOT_FENCE)
        # A user may see the status without the right to ask devices.
        if error.code != PERMISSION_DENIED:
            text = f"Fencing was not checked: {error.message}."
            yield Finding(Code.NO_ANSWER, Level.WARNING, "", text, CHECK_FENCING, node=status.here, item="fencing")
    news = {(each.code, each.thing) for each in found} ^ {(each.code, each.thing) for each in known}
    for kind in {
        Topic.FENCING if code is Unmet.CANNOT_FENCE else Topic.NODE for code, _ in news if code is not Unmet.NOT_AT_BOOT
    }:
        with suppress(ApiError):  # The other members and the alerts then learn it in the next round.
            shell.live.call("checks.repeat", kind=kind)
    named = conditions.subjects_of(status.found)
    yield from (conditions.of_cluster(each.on(status.here)) for each in told_apart(found) if each.about not in named)

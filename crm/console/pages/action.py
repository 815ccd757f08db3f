"""The pages of an action: its consequences before it runs, and its progress afterwards."""

from typing import Final

from crm.admin.commands.costs import Client, Stance, sentences
from crm.admin.verbs.target import Target
from crm.console.changes import Changes
from crm.console.commands import Command
from crm.console.jobs import Job
from crm.console.pages import grid, lookup
from crm.console.pages.resource import said
from crm.console.rights import Rights
from crm.health.proof import Grade
from crm.health.status.headline import Health, health, leaves, services
from crm.health.status.model import ClusterStatus, ResourceStatus
lazy from crm.console.html import Html
lazy from crm.console.live import Parts, Snapshot
lazy from crm.forecast.review.plan import Step

WORDS: Final = {
    "Fence": "is fenced",
    "Start": "starts",
    "Stop": "stops",
    "Move": "moves",
    "Migrate": "moves without a stop",
    "Restart": "restarts",
    "Recover": "is stopped and started again",
    "Promote": "is promoted",
    "Demote": "is demoted",
    "Re-promote": "is demoted and promoted again",
    "Reload": "reloads its parameters",
}
"""Phrases for the changes that `crm_simulate` prints, such as "is fenced" for Fence."""
DISTURBING: Final = frozenset(("Fence", "Stop", "Restart", "Recover", "Demote", "Re-promote"))


def place(step: Step) -> str:
    """Return where a step happens: "on n1", "n1 → n2"."""
    if step.origin and step.destination and step.origin != step.destination:
        return f"{step.origin} → {step.destination}"
    return f"on {step.origin or step.destination}" if step.where else ""


class PlanPage:
    """The page `/do?command=...` with the plan, the command, and the button that runs it."""

    def __init__(self, html: Html, command: Command, csrf: str) -> None:
        self._html = html
        self._command = command
        self._csrf = csrf
        # Another login of the same user has another form, so the two share no page.
        self.address = f"/do?command={command.text}#{csrf}"

    def parts(self, snapshot: Snapshot, target: Target) -> Parts:
        allowed = Rights(snapshot, target).run(self._command.text)
        found = self._command.review(target)
        told = Client.CONSOLE.kinds(Stance.WARNS)
        warnings = [each.text for each in (*found.costs(told), *found.problems(told))]
        lost = sentences(found.costs(Client.CONSOLE.kinds(Stance.ASKS)))
        view = self._html.parts("action.parts.html")
        promoted = {each.what.partition(":")[0] for each in found.steps or () if each.change == "Promote"}
        standbys = [
            each
            for each in snapshot.status.standbys
            if each.instance in promoted or each.resource == self._command.about
        ]
        return {
            "plan": str(
                view.plan(found.plan, warnings, lost, WORDS, place, DISTURBING, self._command, standbys, found.risks())
            ),
            "consent": str(view.consent(self._command, allowed)),
        }

    def body(self, parts: Parts) -> str:
        return self._html.render("plan.html", parts=parts, command=self._command, csrf=self._csrf)


class ProgressPage:
    """The page `/progress/ID`, which is updated until the cluster is idle."""

    def __init__(self, html: Html, job: Job) -> None:
        self._html = html
        self._job = job
        self.address = f"/progress/{job.id}"

    def parts(self, snapshot: Snapshot, target: Target) -> Parts:
        job, status = self._job, snapshot.status
        busy = not job.ended_ms
        found = said(
            target,
            [""],
            Changes(target, snapshot.user),
            since_ms=job.began_ms,
            kinds=["resource", "fencing", "configuration"],
        )
        rows = _rows(status, job.about)
        view = self._html.parts("action.parts.html")
        setback = _setback(status, job, rows)
        is_unproven = job.report is not None and job.report.proof not in (None, Grade.PROVEN)
        done = Health.WARNING if setback or is_unproven else Health.GOOD
        how = Health.UNKNOWN if job.lost else Health.DOWN if job.problem else Health.BUSY if busy else done
        first = snapshot.may_change_all and job.adds
        standbys = [each for each in status.standbys if each.resource == job.about]
        return {
            "state": str(view.progress(job, how, status.activity, rows, setback, first)),
            "headline": str(view.after(snapshot.headline, how)),
            "replication": str(self._html.parts("daily.parts.html").replication(standbys)),
            "happened": str(self._html.parts("resource.parts.html").happened(found)),
        }

    def body(self, parts: Parts) -> str:
        return self._html.render("progress.html", parts=parts)


def _setback(status: ClusterStatus, job: Job, rows: list[tuple[str, Health, str]]) -> tuple[str, str] | None:
    """Return a resource with which something has gone wrong since the action began, and what."""
    if down := [name for name, how, _ in rows if how is Health.DOWN]:
        return down[0], "is still down"
    if failed := [each for each in status.failures if each.when >= job.began_ms // 1000 and not each.ignored]:
        return failed[-1].resource, f"failed on {failed[-1].node}"
    if job.miss is not None:
        return job.miss.resource, f"{job.miss.state}: {job.miss.reason}"
    stopped = (each for each in services(status) if any(leaf.since >= job.began_ms // 1000 for leaf in leaves(each)))
    return next(((each.id, "is down") for each in stopped if health(each) is Health.DOWN), None)


def _rows(status: ClusterStatus, name: str) -> list[tuple[str, Health, str]]:
    """Return id, health and description of the resource that the action is about."""
    known = [read for read in lookup.everything(status.resources) if read.id == name]
    return [(read.id, health(read), _with_reason(status, read)) for read in known[:1]]


def _with_reason(status: ClusterStatus, read: ResourceStatus) -> str:
    """Return where a resource runs. If it does not run, include its last failure."""
    names = {read.id, *(leaf.id for leaf in leaves(read))}
    failed = [each for each in status.failures if each.resource in names]
    text = grid.describe(read)
    if health(read) is not Health.DOWN or not failed:
        return text
    last = failed[-1]
    return f"{text}. {last.operation} failed on {last.node}: {last.reason or last.text}"

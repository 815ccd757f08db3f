"""The pages of an action: its consequences before it runs, and its progress afterwards."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from crm.commands.costs import Client, Stance, sentences
from crm.console.commands import Command
from crm.console.pages import grid, lookup
from crm.console.pages.resource import said
from crm.verbs.status.headline import Health, headline, health, leaves

if TYPE_CHECKING:
    from crm.console.html import Html
    from crm.console.jobs import Job
    from crm.console.live import Parts, Snapshot
    from crm.editing.review.plan import Step
    from crm.verbs.status.model import ClusterStatus, ResourceStatus
    from crm.verbs.target import Target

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
        self._may_change = True
        # Another login of the same user has another form, so the two share no page.
        self.address = f"/do?command={command.text}#{csrf}"

    def parts(self, snapshot: Snapshot, target: Target) -> Parts:
        self._may_change = snapshot.may_change
        found = self._command.review(target)
        warnings = [each.text for each in found.costs(Client.CONSOLE.kinds(Stance.WARNS))]
        warnings += [f"{each.element}: {each.message}" for each in found.without_effect()]
        lost = sentences(found.costs(Client.CONSOLE.kinds(Stance.ASKS)))
        view = self._html.parts("action.parts.html")
        return {"plan": str(view.plan(found.plan, warnings, lost, WORDS, place, DISTURBING, self._command))}

    def body(self, parts: Parts) -> str:
        return self._html.render(
            "plan.html", parts=parts, command=self._command, csrf=self._csrf, may_change=self._may_change
        )


class ProgressPage:
    """The page `/progress/ID`, which is updated until the cluster is idle."""

    def __init__(self, html: Html, job: Job) -> None:
        self._html = html
        self._job = job
        self.address = f"/progress/{job.id}"

    def parts(self, snapshot: Snapshot, target: Target) -> Parts:
        job, status = self._job, snapshot.status
        busy = not job.ended_ms
        found = said(target, [""], since_ms=job.began_ms, kinds=["resource", "fencing", "configuration"])
        rows = _rows(status, job.about)
        view = self._html.parts("action.parts.html")
        still_down = any(health is Health.DOWN for _, health, _ in rows)
        done = Health.WARNING if still_down else Health.GOOD
        how = Health.DOWN if job.problem is not None else Health.BUSY if busy else done
        return {
            "state": str(view.progress(job, how, status.activity, rows)),
            "headline": str(view.after(headline(status), how)),
            "happened": str(self._html.parts("resource.parts.html").happened(found)),
        }

    def body(self, parts: Parts) -> str:
        return self._html.render("progress.html", parts=parts)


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

"""The pages of a drill and of a restore of kept files. Neither changes the configuration, so neither has a review.

Theory of operation. GET shows the plan. POST makes the plan anew, and begins only if it has not changed.
"""

import shlex
from collections.abc import Callable

from aiohttp import web

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.commands import risks
from crm.admin.commands.command import Author
from crm.admin.verbs.replicas import kept_files
from crm.admin.verbs.replicas.kept_files import Selection
from crm.admin.verbs.resources import state_of
from crm.admin.verbs.target import Target
from crm.console.commands import PROGRAM
from crm.console.live import digest
from crm.console.web import Console, Visitor, redirect
from crm.workflows.drill import plan, procedure
from crm.workflows.driver.plan import Report, Run, Work


async def drill(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    name, nodes = request.match_info["name"], request.query.getall("node", ())

    def make(target: Target) -> Work:
        made = plan.plan(target, name, nodes)
        untried = tuple(f"The drill cannot try {each.node}: {each.reason}" for each in made.untried)
        if not made.spares:
            raise ApiError(errors.CONFLICT, " ".join(untried))

        def perform(run: Run) -> Report:
            result = procedure.perform(made, run.target, Author(PROGRAM, f"{visitor.name} via the {PROGRAM}"), run.tell)
            return Report(
                tuple(result.done), tuple(result.failures), result.unproven, result.proof, tuple(result.untested)
            )

        line = shlex.join(("crm", "drill", name, *nodes))
        warnings = (*untried, *made.warnings)
        return Work(
            made.subject.name,
            line,
            tuple(made.steps),
            (made.question,),
            proof=perform,
            warnings=warnings,
            risks=made.risks,
        )

    return await ask_or_begin(console, request, visitor, f"Run a drill of {name}", make)


async def restore(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    name, query = request.match_info["name"], request.query
    paths, place = tuple(filter(None, query.getall("path", ()))), query.get("place", "")
    wanted = Selection(paths, place, mass="mass" in query, node=query.get("node", ""))
    if place not in kept_files.PLACES or any(not each.startswith("/") or "\n" in each for each in paths):
        raise ApiError(errors.BAD_REQUEST, "expected the place aside or bin, and absolute paths in one line")

    def make(target: Target) -> Work:
        mirror = kept_files.mirror(state_of(target), name)
        if not (kept := kept_files.read(target, mirror, wanted)).holders:
            raise ApiError(errors.NOT_FOUND, "; ".join(("no such file is kept", *kept.unasked.values())))
        options = ("--mass" if wanted.mass else f"--{place}", *(("--node", wanted.node) if wanted.node else ()))
        line = shlex.join(("crm", "files", "restore", mirror.service, *paths, *options))

        def perform(run: Run) -> Report:
            done = kept_files.restore(run.target, mirror, wanted, kept)
            said = tuple(f"{each.strip().rstrip('.')}." for each in kept_files.outcome(done))
            if left := kept_files.not_restored(done):
                return Report(said, (f"{left} not restored, and still kept. To compare them:  {line} --to FOLDER",))
            return Report(said)

        steps = [f"{node} gives {kept_files.amount(kept.answers[node][place])}." for node in kept.holders]
        steps.append("The primary gets the newest version of each file. A file that exists there stays as it is.")
        unasked = tuple(f"{why}. What it keeps is left out." for why in kept.unasked.values())
        return Work(mirror.service, line, tuple(steps), proof=perform, warnings=unasked)

    return await ask_or_begin(console, request, visitor, f"Restore files of {name}", make)


async def ask_or_begin(
    console: Console, request: web.Request, visitor: Visitor, title: str, make: Callable[[Target], Work]
) -> web.StreamResponse:
    sent = await request.post()
    form = {name: str(value) for name, value in sent.items()}
    if job := console.jobs.begun_by(form.get("plan", ""), visitor.name):
        return redirect(f"/progress/{job.id}")
    work = await console.daemon.verb(visitor.session, make)
    shown = digest({"": repr((work.line, work.steps, work.questions, work.warnings, work.risks))})
    if form.get("digest") != shown or any(each.code not in sent.getall("accept", ()) for each in work.risks):
        body = console.html.render("task.html", title=title, work=work, digest=shown, sent=form, csrf=visitor.csrf)
        return console.page(request, visitor, title, body)
    lines, tell = console.jobs.progress(visitor.name)

    def perform(target: Target) -> Report | None:
        risks.record(target, work.risks, PROGRAM)
        return work.proof(Run(target, PROGRAM, tell)) if work.proof else None

    job = await console.jobs.begin(
        visitor.session, visitor.name, title, perform, work.name, form.get("reason", ""), form.get("plan", ""), lines
    )
    return redirect(f"/progress/{job.id}")

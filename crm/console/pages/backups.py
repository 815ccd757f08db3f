"""The page of `crm backup`, and its tasks. Only a user who may change everything can read the repository."""

import time
from collections.abc import Callable
from typing import Final

from aiohttp import web
from markupsafe import Markup

from agents.backup.layout import Backup, Reason
from agents.common.foreign_text import command_line
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs import backups
from crm.admin.verbs.backups import Entry
from crm.admin.verbs.target import Target, read
from crm.console.pages.tasks import ask_or_begin
from crm.health.backups import ago, list_standings
from crm.workflows.backup import orders, restoring, saving
from crm.workflows.driver.plan import Report, Run, Work
lazy from crm.console.web import Console, Visitor

MAX_ROWS: Final = 200


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show the records. The list of one service follows on request, because the repository may be slow or dead."""
    service = request.query.get("service", "")

    def render(target: Target) -> Markup:
        cib, problem, found = read(target), "", list[Backup]()
        settings, writes = backups.find_settings(cib), target.call("cib.brief")["writes"]
        if service and settings:
            try:
                found, _ = orders.list_backups(target, service)
            except ApiError as error:
                problem = (
                    "Your role may not read the backups." if error.code == errors.PERMISSION_DENIED else error.message
                )
        return console.html.render(
            "backups.html",
            settings=settings,
            standings=list_standings(cib),
            restorable={each.name for each in backups.list_entries(cib) if each.has_data},
            service=service,
            found=found[::-1][:MAX_ROWS],
            problem=problem,
            may_change=writes is None or "cib" in writes,
            label=backups.label,
            ago=lambda time_s: ago(time_s, int(time.time())),
        )

    return console.page(request, visitor, "Backups", await console.daemon.verb(visitor.session, render))


async def save(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    def perform(run: Run, entries: list[Entry]) -> Report:
        return saving.save(run.target, entries, Reason.PERSON, run.tell)

    return await ask_or_begin(
        console, request, visitor, "Back up now", _planner(request, "now", "Back up {}.", perform)
    )


async def prove(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    def perform(run: Run, entries: list[Entry]) -> Report:
        return saving.prove(run.target, entries, run.tell)

    make = _planner(request, "prove", "Restore the last backup of {} into a scratch folder, and test it.", perform)
    return await ask_or_begin(console, request, visitor, "Prove the backups", make)


async def restore(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    name, choice = request.match_info["name"], restoring.Choice(id=request.query.get("id", ""))

    def make(target: Target) -> Work:
        return restoring.plan(target, read(target), name, choice)

    return await ask_or_begin(console, request, visitor, f"Restore {name}", make)


def _planner(
    request: web.Request, verb: str, step: str, perform: Callable[[Run, list[Entry]], Report]
) -> Callable[[Target], Work]:
    names = request.query.getall("service", [])

    def make(target: Target) -> Work:
        settings, entries = orders.need_settings(cib := read(target)), orders.choose_entries(cib, names)
        steps = tuple(step.format(backups.label(each.name)) for each in entries)
        line = command_line(("crm", "backup", verb, *names))
        return Work(settings.id, line, steps, proof=lambda run: perform(run, entries))

    return make

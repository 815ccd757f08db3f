"""Implement `crm availability`: show how long each service was down in each month, and why."""

import json
import time
from pathlib import Path
from typing import Annotated

import typer

from crm.health.availability import report as verbs
from crm.health.availability.report import months
from crm.shell.commands.events import moment_ms
from crm.shell.session import ShellError
from crm.shell.shell import shell_of
lazy from crm.shell.pages import availability as pages

__all__ = ["app", "availability", "months"]

app = typer.Typer(add_completion=False)


@app.command()
def availability(
    context: typer.Context,
    services: Annotated[list[str] | None, typer.Argument(metavar="[RESOURCE]...", help="Only these resources.")] = None,
    since: Annotated[str, typer.Option("--since", help="10m, 2h, 3d, 14:30, or a date and time.")] = "",
    until: Annotated[str, typer.Option("--until", help="The end of that time, written alike.")] = "",
    page: Annotated[Path | None, typer.Option("--html", help="Write a page for a browser.")] = None,
    as_json: Annotated[bool, typer.Option("--json", help="For programs: one JSON object.")] = False,
    file: Annotated[
        list[str] | None,
        typer.Option("--file", help="Read a copied folder `availability`, or each node's events.jsonl."),
    ] = None,
) -> None:
    """Show how long each service was down in each month, and why."""
    shell = shell_of(context)
    paths = list(file or ()) or ([shell.history_file] if shell.history_file else [])
    since_ms, until_ms = (max(1, moment_ms(text, time.time())) if text else 0 for text in (since, until))
    if paths:
        answer = verbs.report(verbs.of_files(paths), services or (), since_ms, until_ms)
    else:
        answer = verbs.read(shell.session, services or (), since_ms, until_ms)
    if page is not None:
        try:
            page.write_text(pages.html(answer, "the services" if paths else shell.session.name), encoding="utf-8")
        except OSError as error:
            raise ShellError(f"cannot write {page}: {error.strerror}") from None
    if as_json:
        print(json.dumps(pages.plain(answer), indent=1, ensure_ascii=False))
        return
    for line in pages.describe(answer):
        shell.say(line, pages.MARKS)
    if page is not None:
        shell.say(f"wrote {page}")

"""Implement `crm why`: explain the cluster's decisions, and how to change them."""

import bz2
import re
import time
from pathlib import Path
from typing import Annotated

import typer
from lxml import etree

from crm.admin.editing.grammar.resources import RESOURCE_TAGS
from crm.api.status_answer import StatusAnswer
from crm.shell import for_programs
from crm.shell.error_text import suggestion
from crm.shell.for_programs import AsJson
from crm.shell.session import LiveSession, ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm.cib import xml
lazy from crm.cib.dates import parse_date
lazy from crm.forecast.why.answer import Answer, answer

app = typer.Typer(add_completion=False)


@app.command()
def why(
    context: typer.Context,
    resource: Annotated[str, typer.Argument(help="The id of a resource.")],
    node: Annotated[
        str | None, typer.Argument(help="Explain why the resource runs, or does not run, on this node.")
    ] = None,
    at: Annotated[
        str,
        typer.Option(
            "--at", help="Explain the decision at this time: a date, or a time of today. Uses the inputs on this node."
        ),
    ] = "",
    as_json: AsJson = False,
) -> None:
    """Explain why a resource runs where it does, or why it does not run.

    Shows the constraints and failures behind it, and what would change it.
    """
    shell = shell_of(context)
    with for_programs.only_json(as_json):
        cib, now = _past(shell, at) if at else (shell.session.query_cib(), int(time.time()))
    about = shell.session.overview() if isinstance(shell.session, LiveSession) and not at else None
    try:
        found = answer(cib, now, resource, node, about, shell.session.target if about is not None else None)
    except KeyError as error:
        raise ShellError(_unknown(cib, resource, node, str(error.args[0]))) from None
    if at:
        found = Answer(found.facts)  # Commands for a past state would be wrong now.
    if as_json:
        _print_json(resource, node, now, found)
        return
    for line in found.lines() if not at else found.facts:
        shell.say(line)


def _print_json(resource: str, node: str | None, now: int, found: Answer) -> None:
    ways = [
        {
            "commands": [{"command": each.command, "condition": each.condition} for each in way.proposals],
            "nodes": way.nodes,
            "moved": way.moved,
        }
        for way in found.ways or ()
    ]
    for_programs.answer(
        resource=resource,
        node=node,
        time_s=now,
        facts=found.facts,
        waiting=[{"kind": each.kind, "text": each.text} for each in found.waiting],
        hints=found.hints,
        ways=None if found.ways is None else ways,
    )


def _unknown(cib: etree._Element, resource: str, node: str | None, name: str) -> str:
    """Return a sentence that names the unknown resource or node, and similar names."""
    if node is not None and name.lower() == node.lower():
        return (
            f"there is no node "
            f"{node!r}{suggestion(node, [str(each.get('uname')) for each in cib.iterfind('configuration/nodes/node')])}"
        )
    known = [str(each.get("id")) for each in cib.iterfind("configuration/resources//*") if each.tag in RESOURCE_TAGS]
    return f"there is no resource {resource!r}{suggestion(resource, known)}"


def _past(shell: Shell, text: str) -> tuple[etree._Element, int]:
    """Return the input of the last decision before that time, and the time of the decision."""
    moment = _moment(text)
    folder = Path(StatusAnswer.ask(shell.live).cib.folder).parent / "pengine"
    # Each file is written right after its decision. The numbers in the names may start again, so they give no order.
    files = sorted(folder.glob("pe-*.bz2"), key=lambda path: path.stat().st_mtime, reverse=True)
    for path in files:
        if path.stat().st_mtime > moment + 60:
            continue
        cib = xml.parse(bz2.decompress(path.read_bytes()))
        decided = int(cib.get("execution-date") or 0)
        if decided <= moment:
            shell.say(f"decided at {time.strftime('%Y-%m-%d %H:%M:%S', time.localtime(decided))} ({path.name}):")
            return cib, decided
    raise ShellError(f"no decision from before {text} is kept in {folder}; the node that was the DC then may have it")


def _moment(text: str) -> int:
    """Return a time of today, or a date in one of the usual forms, as seconds since the epoch.

    Times are in this machine's time zone.
    """
    if re.fullmatch(r"\d{1,2}:\d\d(:\d\d)?", text):
        text = f"{time.strftime('%Y-%m-%d')} {text}"
    form = "%Y-%m-%d %H:%M:%S" if text.count(":") == 2 else "%Y-%m-%d %H:%M"
    try:
        return int(time.mktime(time.strptime(text, form)))
    except ValueError:
        moment = parse_date(text, int(time.time()))
    if moment is None:
        raise ShellError(f"{text!r} is no time; expected 14:30, 2026-01-31 14:30 or an ISO 8601 date")
    return moment

"""Implement `crm events`: show what happened in the cluster, in order, with causes and effects."""

import json
import os
import re
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Any, Final

import typer
lazy from rich.text import Text

from agents.common.ipc.errors import ApiError
from crm.admin.verbs.nodes import why_unknown
from crm.admin.verbs.times import past
from crm.core.events import files, follow, select, words
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm.policy import service_parts  # The import is slow, and only --about needs it.
lazy from crm.shell.status.render import wrapped
lazy from crm.shell.status.show import make_console, style_for

app = typer.Typer(add_completion=False)

POLL_S: Final = 1.0
OVERLAP_MS: Final = 60_000
"""Overlap of two queries of `--follow` in milliseconds, because records of a node that was away arrive late."""
MAX_SEEN: Final = 50_000
"""Maximum number of records that `--follow` remembers, to show each only once."""
DEFAULT_LIMIT: Final = 50
SEARCH_LIMIT: Final = 1000
MAX_WIDENED: Final = 2000
"""Maximum number of records that are read to fill the default number of lines."""
MAX_REPORTERS: Final = 4
"""Maximum number of nodes that the first column names. More are counted."""
_STYLES: Final = {words.ERROR: "bold red", words.WARNING: "yellow", words.INFO: ""}


@app.command()
def events(
    context: typer.Context,
    cause: Annotated[str, typer.Option("--cause", help="Only the causes and effects of the event with this id.")] = "",
    since: Annotated[str, typer.Option("--since", help="10m, 2h, 3d, 14:30, or a date and time.")] = "",
    node: Annotated[
        list[str] | None, typer.Option("--node", help="Only records of this node. Can be repeated.")
    ] = None,
    until: Annotated[str, typer.Option("--until", help="The end of the period, in the same format.")] = "",
    about: Annotated[
        str, typer.Option("--about", help="Only records about this node, or this resource and its parts.")
    ] = "",
    kind: Annotated[
        list[str] | None,
        typer.Option(
            "--kind",
            help=f"Only records of this kind: {', '.join(select.GROUPS)}, or the name of a record; may be repeated.",
        ),
    ] = None,
    follow_on: Annotated[bool, typer.Option("--follow", "-f", help="Continue with new records.")] = False,
    everything: Annotated[bool, typer.Option("--all", "-a", help="Show details, too.")] = False,
    limit: Annotated[int, typer.Option("--limit", "-n", help="Maximum number of records, from the end.")] = 0,
    as_json: Annotated[bool, typer.Option("--json", help="For programs: a JSON object a line.")] = False,
    file: Annotated[
        list[str] | None, typer.Option("--file", help="Read this events.jsonl instead. Several files are merged.")
    ] = None,
) -> None:
    """Show what happened on all nodes, in order.

    Each line ends with the id of its cause. --cause ID shows the whole chain of events.
    """
    shell = shell_of(context)
    asked = Asked(
        cause=cause,
        since=since,
        until=until,
        about=about,
        kinds=tuple(kind or ()),
        nodes=tuple(node or ()),
        limit=limit,
        everything=everything or as_json,
    )
    if follow_on and until:
        raise ShellError("--follow goes on without an end; leave out --until")
    if file and follow_on:
        raise ShellError("a file does not grow by itself; --follow needs a running cluster")
    show(shell, asked, files=tuple(file or ()), as_json=as_json, follow_on=follow_on)


@dataclass(frozen=True, slots=True)
class Asked:
    """Options of the user that select records. `limit` 0: the default limit, which depends on the other options."""

    cause: str = ""
    since: str = ""
    until: str = ""
    about: str = ""
    kinds: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()
    limit: int = 0
    everything: bool = False
    excluded: str = ""
    """Regular expression. Lines that match it are not shown."""

    def params(self, *, follow_on: bool = False) -> dict[str, Any]:
        """Return the parameters for `events.query`. Raise ShellError if a time or a kind is invalid."""
        now_s = time.time()
        try:
            kinds = sorted(select.of_names(self.kinds))
        except select.NoSuchKind as wrong:
            raise ShellError(str(wrong)) from None
        many = self.cause or self.since or self.until or follow_on
        return {
            "cause": self.cause or None,
            "since_ms": moment_ms(self.since, now_s) if self.since else 0,
            "until_ms": moment_ms(self.until, now_s) if self.until else 0,
            "kinds": kinds,
            "about": self.about,
            # A user who names a kind wants to see its details.
            "details": self.everything or bool(self.kinds),
            "limit": self.limit or (SEARCH_LIMIT if many else DEFAULT_LIMIT),
            "nodes": list(self.nodes) or None,
        }


def show(
    shell: Shell, asked: Asked, *, files: tuple[str, ...] = (), as_json: bool = False, follow_on: bool = False
) -> None:
    """Print the records. With `follow_on`, continue with new ones. Raise ShellError if there are none."""
    params = asked.params(follow_on=follow_on)
    parts = _parts(shell, asked.about) if asked.about and not (files or shell.history_file) else []
    answer = _with_parts(shell, params, parts, found(shell, params, files))
    if not (asked.limit or as_json or follow_on) and (wider := _widened(params, answer["events"])):
        answer = _with_parts(shell, wider, parts, found(shell, wider, files))
        answer["events"] = _last_lines(answer["events"])
    _check_names(shell, asked, answer, files)
    if asked.excluded:
        answer["events"] = [each for each in answer["events"] if not re.search(asked.excluded, words.sentence(each))]
    _tell_missing(shell, answer)
    if not answer["events"] and not follow_on:
        if asked.cause and not (asked.about or asked.kinds):
            raise ShellError(f"nothing is known of {asked.cause!r} (crm events shows the ids)")
        raise ShellError("nothing of that kind happened" if asked.about or asked.kinds else "nothing happened")
    printer = _Printer(as_json, asked.cause)
    printer.show(answer["events"])
    if follow_on:
        for fresh in _more(shell, params, parts, answer["events"]):
            printer.show(fresh)


def _widened(params: dict[str, Any], records: list[dict[str, Any]]) -> dict[str, Any] | None:
    """Return a query for more records, if the reports of many nodes have used up the default limit in a few lines."""
    if params["limit"] != DEFAULT_LIMIT or len(records) < DEFAULT_LIMIT:
        return None
    reporters = max(len(nodes) for _, nodes in follow.condensed(records))
    return {**params, "limit": min(MAX_WIDENED, DEFAULT_LIMIT * reporters)} if reporters > MAX_REPORTERS else None


def _last_lines(records: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the records of the last `DEFAULT_LIMIT` lines."""
    wanted = {follow.line_of(first) for first, _ in follow.condensed(records)[-DEFAULT_LIMIT:]}
    return [each for each in records if follow.line_of(each) in wanted]


def _reporters(nodes: list[str]) -> str:
    return ",".join(nodes) if len(nodes) <= MAX_REPORTERS else f"{len(nodes)} nodes"


def _parts(shell: Shell, name: str) -> list[str]:
    """Return the ids of what a resource consists of: its members and its parts."""
    try:
        cib = shell.session.query_cib()
    except ApiError:  # The records are also of use while the CIB cannot be read.
        return []
    return service_parts.of(cib, name)[1:]


def _with_parts(shell: Shell, params: dict[str, Any], parts: list[str], answer: dict[str, Any]) -> dict[str, Any]:
    """Add the records about each part to an answer."""
    if not parts:
        return answer
    answers = [answer, *(shell.session.call("events.query", **{**params, "about": part}) for part in parts)]
    records = {follow.place(record): record for each in answers for record in each["events"]}
    missing = sorted({node for each in answers for node in each["missing"]})
    return {"events": follow.ordered(records.values())[-params["limit"] :], "missing": missing}


def _check_names(shell: Shell, asked: Asked, answer: dict[str, Any], files: tuple[str, ...]) -> None:
    """Raise ShellError for a name that neither the records nor the cluster know. It would look like a quiet time."""
    live = not (files or shell.history_file)

    def has_records(**selected: Any) -> bool:
        return bool(found(shell, Asked(limit=1, everything=True, **selected).params(), files)["events"])

    for name in sorted(set(asked.nodes) - {record["node"] for record in answer["events"]} - set(answer["missing"])):
        if has_records(nodes=(name,)):
            continue
        unknown = why_unknown(shell.session.query_cib(), name) if live else ""
        others = (
            f". What other nodes have recorded of it:  crm events --about {name}" if has_records(about=name) else ""
        )
        raise ShellError((unknown or f"there are no records that a node {name} has written") + others)


def found(shell: Shell, params: dict[str, Any], files: tuple[str, ...] = ()) -> dict[str, Any]:
    """Return the records of these files, else of the shell's history file, else of all nodes."""
    paths = list(files) or ([shell.history_file] if shell.history_file else [])
    answer: dict[str, Any] = from_files(paths, params) if paths else shell.session.call("events.query", **params)
    return answer


def from_files(paths: list[str], params: dict[str, Any]) -> dict[str, Any]:
    """Return the records of files in the form of the answer to `events.query`."""
    try:
        return {"events": files.query(paths, params), "missing": []}
    except OSError as error:
        raise ShellError(f"cannot read {error.filename}: {error.strerror}") from None


def moment_ms(text: str, now_s: float) -> int:
    """Return a time as milliseconds since the epoch. Raise ShellError if the text is no time.

    The text is a span (`10m` ago), a time of day (`14:30`: today, or yesterday if it is still to come), or a date.
    """
    found = past(text, now_s)
    if found is not None:
        return int(found * 1000)
    raise ShellError(f"{text!r} is not a time; expected 10m, 2h, 3d, 14:30, or 2026-01-31 14:30")


def _tell_missing(shell: Shell, answer: dict[str, Any]) -> None:
    if answer["missing"]:
        shell.warn(f"crm: no records of {', '.join(answer['missing'])}: not reachable")


def _more(
    shell: Shell, params: dict[str, Any], parts: list[str], known: list[dict[str, Any]]
) -> Iterator[list[dict[str, Any]]]:
    """Yield new records of all nodes until the user interrupts."""
    seen = {(record["node"], record["order"]) for record in known}
    # A node that was away reports late, and its clock may differ. So each query covers the last minute again.
    params = {**params, "last_ms": OVERLAP_MS, "limit": SEARCH_LIMIT}
    while True:
        time.sleep(POLL_S)
        found = _with_parts(shell, params, parts, shell.session.call("events.query", **params))
        fresh = [record for record in found["events"] if (record["node"], record["order"]) not in seen]
        if len(seen) > MAX_SEEN:
            seen = {(record["node"], record["order"]) for record in found["events"]}
        seen |= {(record["node"], record["order"]) for record in fresh}
        if fresh:
            yield fresh


class _Printer:
    """Prints lines of `time  nodes  what happened  [cause]`, and the date when it changes."""

    def __init__(self, as_json: bool, cause: str) -> None:
        self._json = as_json
        self._cause = cause
        self._day = ""
        self._width = 4

    def show(self, records: list[dict[str, Any]]) -> None:
        if self._json:
            for record in records:
                print(json.dumps(record, ensure_ascii=False))
        else:
            self._show(records)
        sys.stdout.flush()  # A reader at the other end of a pipe waits for the line.

    def _show(self, records: list[dict[str, Any]]) -> None:
        console = make_console()
        # In a pipe each record is one line, however long it is.
        style = style_for(console) if sys.stdout.isatty() or os.environ.get("COLUMNS") else None
        shown = follow.condensed(records)
        self._width = max([self._width, *(len(_reporters(nodes)) for _, nodes in shown)])
        for record, nodes in shown:
            at = datetime.fromtimestamp(record["time_ms"] / 1000).astimezone()
            if (day := f"{at:%a %Y-%m-%d}") != self._day:
                self._day = day
                console.print(Text(day, "dim"))
            line = Text.assemble(
                (f"{at:%H:%M:%S}.{at.microsecond // 1000:03d}  ", "dim"),
                (f"{_reporters(nodes):<{self._width}}  ", "cyan"),
                (words.sentence(record), _STYLES[words.level(record)]),
            )
            if record.get("cause") and record["cause"] != self._cause:
                line.append(f"  [{record['cause']}]", "dim")
            indent = len("00:00:00.000  ") + self._width + 4
            for part in [line] if style is None else wrapped(line, style, indent):
                console.print(part, soft_wrap=True)

"""Draw a `ClusterStatus` as lines of styled text, for any width, with or without colours and special characters.

Theory of operation. Every line is a `rich.text.Text`, which this module builds column by column. So the layout is the
same in a terminal, a pipe and a test. Wide terminals show the agent beside the resource. Narrow ones leave out the
agent and then put notes on lines of their own.
Glyphs have plain equivalents for terminals without UTF-8.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from typing import Final

from rich.text import Text

from crm.admin.verbs.replicas.replication import Progress
from crm.api.status_answer import FenceRequest
from crm.health.row import Level
from crm.health.status import containers, last_served
from crm.health.status.conditions import age_text
from crm.health.status.headline import shown_notices
from crm.health.status.model import (
    STALLED,
    Ban,
    ClusterStatus,
    Failure,
    NodeStatus,
    Notice,
    ResourceStatus,
    State,
)
from crm.shell.status.fold import Folded, fold

WIDE: Final = 84
"""Minimum number of columns at which the agent gets a column of its own."""
DECLARED: Final = "asyncmon"
"""Name of the operation in failures that a user has declared with `crm resource fail`."""
MAX_FAILURES: Final = 10
MAX_FENCING: Final = 5

_STYLES: Final = {
    State.STARTED: "green",
    State.PROMOTED: "bold green",
    State.UNPROMOTED: "green",
    State.STOPPED: "yellow",
    State.FAILED: "bold red",
    State.WAITING: "bold red",
    State.STARTING: "cyan",
    State.STOPPING: "cyan",
    State.MIGRATING: "cyan",
    State.PROMOTING: "cyan",
    State.DEMOTING: "cyan",
    State.MIXED: "",
}
_NODE_STYLES: Final = {
    "online": "green",
    "standby": "yellow",
    "maintenance": "yellow",
    "pending": "cyan",
    "offline": "red",
    "UNCLEAN": "bold red",
}
_PROGRESS: Final = {
    Progress.CURRENT: "green",
    Progress.FOLLOWS: "green",
    Progress.BEHIND: "bold red",
    Progress.UNKNOWN: "dim",
}
_LEVELS: Final = {Level.ERROR: "bold red", Level.WARNING: "yellow", Level.NOTICE: "cyan"}


@dataclass(frozen=True, slots=True)
class Glyphs:
    on: str
    off: str
    bad: str
    busy: str
    promoted: str
    dot: str
    arrow: str


UNICODE: Final = Glyphs("●", "○", "✗", "◌", "★", "·", "→")
ASCII: Final = Glyphs("*", "-", "!", "~", "+", "-", "->")


@dataclass(frozen=True, slots=True)
class Style:
    """Settings for the drawing. `zone` is the time zone; `width` is in columns."""

    width: int = 100
    glyphs: Glyphs = UNICODE
    zone: tzinfo = UTC
    full: bool = False
    """True if each resource gets a line, however many there are."""


def render(status: ClusterStatus, style: Style) -> list[Text]:
    """Return the whole picture, line by line."""
    lines = list(_head(status, style))
    for notice in shown_notices(status):
        lines.extend(_notice(notice, style))
    lines.extend(_section("Nodes", _nodes(status, style)))
    folded = Folded(status.resources) if style.full else fold(status.resources)
    if folded.rest or not folded.by_node:
        lines.extend(_section("Resources", _resources(folded.rest, style)))
    lines.extend(_section("Started, by node (crm status --full has a line for each)", _by_node(folded, style)))
    lines.extend(
        _section("Moves and bans", (line for ban in status.bans if not ban.expired for line in _ban(ban, style)))
    )
    lines.extend(_section("Replication", _replication(status, style)))
    title = "Containers" if style.full else "Containers (crm status --full has their logs)"
    lines.extend(_section(title, (Text(f"  {each}") for each in containers.describe(status.containers))))
    lines.extend(_section("Spares (crm drill RESOURCE tries them)", _spares(status, style)))
    lines.extend(_section("Failures", _failures(status, style)))
    lines.extend(_section("Fencing", _fencing(status, style)))
    lines.extend(_section("Checks", _checks(status, style) if style.full else ()))
    if status.daemons:
        lines.extend(_section("Daemons of this node", _daemons(status, style)))
    return lines


def render_resources(status: ClusterStatus, style: Style) -> list[Text]:
    """Return only the resources, with their moves, bans and failures."""
    lines = list(_resources(status.resources, style))
    lines.extend(
        _section("Moves and bans", (line for ban in status.bans if not ban.expired for line in _ban(ban, style)))
    )
    lines.extend(_section("Failures", _failures(status, style)))
    return lines


def _section(title: str, body: Iterable[Text]) -> list[Text]:
    lines = list(body)
    return [Text(), Text(title, "bold"), *lines] if lines else []


def wrapped(text: Text, style: Style, indent: int) -> list[Text]:
    """Split a text into lines of the terminal's width. All lines after the first are indented."""
    lines: list[Text] = []
    rest = text
    while rest.cell_len > style.width:
        plain = rest.plain
        least = len(plain) - len(plain.lstrip())
        place = plain.rfind(" ", least, style.width + 1)
        if place <= least:
            place = plain.find(" ", least)
        if place < 0:
            break
        line = rest[:place]
        line.rstrip()
        lines.append(line)
        following = rest[place:]
        kept = len(following.plain) - len(following.plain.lstrip())
        rest = Text(" " * min(indent, style.width // 2)).append_text(following[kept:])
        if not following.plain.strip():
            return lines
    return [*lines, rest]


# --- head and notices -------------------------------------------------------------------------------------------------


def _head(status: ClusterStatus, style: Style) -> Iterable[Text]:
    dot = f" {style.glyphs.dot} "
    online = sum(node.state not in ("offline", "UNCLEAN", "pending") for node in status.nodes)
    parts: list[tuple[str, str]] = [(status.name or "cluster", "bold")]
    parts.append((f"{online} of {len(status.nodes)} nodes online", "" if online == len(status.nodes) else "yellow"))
    if status.live or not status.quorate:
        parts.append(("quorum", "green") if status.quorate else ("NO QUORUM", "bold red"))
    parts.append((f"DC {status.dc}" if status.dc else "no DC", "" if status.dc else "yellow"))
    if status.live:
        parts.append((status.activity or "idle", "cyan" if status.activity else ""))
    else:
        parts.append(("from a file", "dim"))
    line = Text()
    for text, look in parts:
        if line.plain and line.cell_len + len(dot) + len(text) > style.width:
            yield line
            line = Text("  ")
        elif line.plain:
            line.append(dot, "dim")
        line.append(text, look)
    yield line
    yield from wrapped(Text(f"  health: {status.verdict.summary}", "green" if status.good else "yellow"), style, 4)
    if problems := status.verdict.problems:
        yield from wrapped(Text(f"  explained by: crm help {problems[0].code}", "dim"), style, 4)
    if status.quorum_reason:
        yield from wrapped(Text(f"  quorum: {status.quorum_reason}", "dim"), style, 4)
    if status.written and style.width >= WIDE:
        yield Text(f"  configuration {status.version}, last changed {status.written}", "dim")


def _notice(notice: Notice, style: Style) -> list[Text]:
    look = _LEVELS[notice.level]
    mark = {Level.ERROR: style.glyphs.bad, Level.WARNING: "!"}.get(notice.level, style.glyphs.dot)
    lines = [Text(), *wrapped(Text(f"{mark} {notice.text}", look), style, 2)]
    for hint in notice.hint.splitlines():
        lines.extend(wrapped(Text(f"  {hint}"), style, 4))
    return lines


# --- nodes ------------------------------------------------------------------------------------------------------------


def _nodes(status: ClusterStatus, style: Style) -> Iterable[Text]:
    width = max((len(node.name) for node in status.nodes), default=0)
    for node in status.nodes:
        yield from wrapped(_node(node, width, style), style, 6)


def _node(node: NodeStatus, width: int, style: Style) -> Text:
    glyphs = style.glyphs
    mark = {"online": glyphs.on, "offline": glyphs.off, "UNCLEAN": glyphs.bad, "pending": glyphs.busy}.get(
        node.state, glyphs.on
    )
    look = _NODE_STYLES.get(node.state, "")
    line = Text("  ")
    line.append(mark, look).append(f" {node.name.ljust(width)}  ", "bold" if node.here else "")
    line.append(node.state.ljust(11), look)
    words = [node.kind, "DC" if node.dc else "", "this node" if node.here else ""]
    if node.state not in ("offline", "UNCLEAN") or node.running:
        words.append(f"{node.running} resource{'' if node.running == 1 else 's'}")
    line.append(f" {', '.join(filter(None, [*words, *node.notes]))}".rstrip())
    line.rstrip()
    return line


# --- resources --------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class _Row:
    depth: int
    name: str
    read: ResourceStatus


def _rows(resources: Sequence[ResourceStatus], depth: int = 0) -> Iterable[_Row]:
    for read in resources:
        yield _Row(depth, "" if read.kind == "instances" else read.id, read)
        yield from _rows(read.children, depth + 1)


def _by_node(folded: Folded, style: Style) -> Iterable[Text]:
    width = max((len(node) for node in folded.by_node), default=0)
    for node, names in folded.by_node.items():
        line = Text("  ").append(style.glyphs.on, _STYLES[State.STARTED])
        line.append(f" {node.ljust(width)}  ", "bold").append(" ".join(names))
        yield from wrapped(line, style, width + 6)


def _resources(resources: Sequence[ResourceStatus], style: Style) -> Iterable[Text]:
    if not resources:
        yield Text("  none", "dim")
        return
    rows = list(_rows(resources))
    names = min(max(2 * row.depth + len(row.name) for row in rows), max(16, style.width // 3))
    places = min(max((len(_place(row.read)) for row in rows), default=0), max(8, style.width // 4))
    for row in rows:
        yield from _resource(row, names, places, style)


def _place(read: ResourceStatus) -> str:
    if read.kind in ("group", "clone", "bundle"):
        return ""
    return " ".join(read.nodes)


def _mark(read: ResourceStatus, glyphs: Glyphs) -> str:
    if read.kind in ("group", "clone", "bundle"):
        return " "
    if read.state is State.FAILED or STALLED in read.flags:
        return glyphs.bad
    if read.state is State.PROMOTED:
        return glyphs.promoted
    if read.state is State.STOPPED:
        return glyphs.off
    return glyphs.on if read.state in (State.STARTED, State.UNPROMOTED) else glyphs.busy


def _resource(row: _Row, names: int, places: int, style: Style) -> list[Text]:
    read = row.read
    disabled = "disabled" in read.flags
    look = "dim" if disabled and read.state is State.STOPPED else _STYLES[read.state]
    line = Text("  ")
    line.append(_mark(read, style.glyphs), look)
    collective = read.kind in ("group", "clone", "bundle")
    line.append(f" {'  ' * row.depth}{row.name}".ljust(names + 1), "bold" if collective else "")
    if collective:
        line.append(f"  {read.kind}", "dim")
    else:
        line.append(f"  {read.state.value.ljust(10)}", look)
        line.append(f" {_place(read).ljust(places)}")
    if read.agent and style.width >= WIDE:
        line.append(f"  {read.agent}", "dim")
    if read.flags:
        line.append(f"  ({', '.join(read.flags)})", "yellow")
    if read.part_of:
        line.append(f"  part of {read.part_of}", "dim")
    line.rstrip()
    # A long list of nodes continues below the first node.
    lines = wrapped(line, style, names + 17 if read.kind == "instances" else 8 + 2 * row.depth)
    if read.reason:
        indent = 6 + 2 * row.depth
        lines.extend(wrapped(Text(f"{' ' * indent}{style.glyphs.arrow} {read.reason}", "yellow"), style, indent + 3))
    return lines


def _checks(status: ClusterStatus, style: Style) -> Iterable[Text]:
    for each in status.checks:
        name, answers = f"{each.kind} {each.subject}".strip(), "".join(f", {url} answers" for url in each.answered)
        line = f"  {each.node}: {name}: {each.state} ({age_text(each.age_s)}){answers}"
        yield from wrapped(Text(line, "yellow" if each.state in ("unmet", "unknown") else ""), style, 6)


def _replication(status: ClusterStatus, style: Style) -> Iterable[Text]:
    for each in status.standbys:
        look = _PROGRESS[each.progress]
        mark = style.glyphs.bad if not each.progress.is_safe else style.glyphs.on
        line = Text("  ").append(mark, look).append(f" {each.resource}: {each.node} ").append(each.in_full, look)
        yield from wrapped(line, style, 6)


def _spares(status: ClusterStatus, style: Style) -> Iterable[Text]:
    for line in last_served.sentences(status.spares, lambda at_s: _when(at_s, status, style), full=style.full):
        yield from wrapped(Text(f"  {line}"), style, 6)


# --- what went wrong --------------------------------------------------------------------------------------------------


def _ban(ban: Ban, style: Style) -> list[Text]:
    what = f"{ban.resource}{' (' + ban.role + ')' if ban.role not in ('', 'Started') else ''}"
    verb = "is to run on" if ban.prefers else "must not run on"
    until = f"until {ban.until}" if ban.until else "until it is cleared"
    until = "as long as its move needs that" if ban.passing else until
    owner = f" (by {ban.owner})" if ban.owner else ""
    line = Text(f"  {style.glyphs.arrow} {what} {verb} {ban.node}, {until}{owner}")
    line.append(f"  {ban.constraint}", "dim")
    return wrapped(line, style, 6)


def _when(seconds: int, status: ClusterStatus, style: Style) -> str:
    if seconds <= 0:
        return ""
    moment = datetime.fromtimestamp(seconds, style.zone)
    today = datetime.fromtimestamp(status.now, style.zone).date()
    return f"{moment:%H:%M:%S}" if moment.date() == today else f"{moment:%Y-%m-%d %H:%M:%S}"


def _failures(status: ClusterStatus, style: Style) -> Iterable[Text]:
    for failure in status.failures[-MAX_FAILURES:]:
        yield from wrapped(_failure(failure, status, style), style, 6)
        if failure.hint:
            yield from wrapped(Text(f"      hint: {failure.hint}", "yellow"), style, 8)
    hidden = len(status.failures) - MAX_FAILURES
    if hidden > 0:
        yield Text(f"    and {hidden} older ones", "dim")
    alike: dict[tuple[str, str, str, bool, int], list[str]] = {}
    for count in status.fail_counts:
        alike.setdefault((count.resource, count.count, count.threshold, count.banned, count.until), []).append(
            count.node
        )
    for (resource, times, threshold, banned, until), nodes in alike.items():
        end = f" until {_when(until, status, style)}" if until else ""
        yield from wrapped(_fail_count(resource, times, threshold, nodes, banned).append(end), style, 6)
    if status.failures or status.fail_counts:
        yield from wrapped(Text("    forget them: crm resource cleanup [RESOURCE]", "dim"), style, 6)


def _failure(failure: Failure, status: ClusterStatus, style: Style) -> Text:
    line = Text("  ")
    line.append(style.glyphs.dot if failure.ignored else style.glyphs.bad, "yellow" if failure.ignored else "red")
    if failure.operation == DECLARED:
        line.append(f" {failure.resource} on {failure.node}: ").append("declared failed by somebody", "red")
    else:
        interval = f" every {failure.interval_ms / 1000:g} s" if failure.interval_ms else ""
        line.append(f" {failure.resource} {failure.operation}{interval} on {failure.node}: ")
        line.append(f"{failure.text} ({failure.rc})", "red")
        line.append(f", {failure.reason}" if failure.reason else "")
    when = _when(failure.when, status, style)
    line.append(f"  {when}" if when else "", "dim")
    return line


def _fail_count(resource: str, count: str, threshold: str, nodes: list[str], banned: bool) -> Text:
    limit = f" of {threshold}" if threshold else ""
    times = "once" if count == "1" and not limit else f"{count}{limit} times"
    on = f"on {', '.join(nodes)}" if len(nodes) == 1 else f"on each of {', '.join(nodes)}"
    text = f"    {resource} has failed {times} {on}"
    if count == "INFINITY":
        text = f"    {resource} has failed {on}, and that counts as fatal"
    return Text(text + ("; it may not run there" if banned else ""), "yellow" if banned else "")


def _fencing(status: ClusterStatus, style: Style) -> Iterable[Text]:
    told: list[tuple[FenceRequest, int]] = []
    for event in status.fencing:
        last, times = told[-1] if told else (None, 0)
        if last is not None and event.outcome == "failed" and _same_failure(event, last):
            told[-1] = (event, times + 1)
        else:
            told.append((event, 1))
    for event, times in told[-MAX_FENCING:]:
        yield from wrapped(_fencing_line(event, times, status, style), style, 6)


def _same_failure(one: FenceRequest, other: FenceRequest) -> bool:
    return (one.target, one.action, one.outcome, one.text) == (other.target, other.action, other.outcome, other.text)


def _fencing_line(event: FenceRequest, times: int, status: ClusterStatus, style: Style) -> Text:
    look = {"done": "green", "failed": "bold red"}.get(event.outcome, "cyan")
    mark = {"done": style.glyphs.on, "failed": style.glyphs.bad}.get(event.outcome, style.glyphs.busy)
    line = Text("  ")
    line.append(mark, look).append(f" {event.target} {event.action}: ").append(event.outcome, look)
    if times > 1:
        line.append(f" {times} times", look)
    if event.device:
        line.append(f" by {event.device}")
    if " " in event.reason:
        # A single word is only the name of the action that requested the fencing. It does not help the user.
        line.append(f", because {event.reason}")
    if event.text and (event.outcome != "done" or not event.device):
        line.append(f" ({event.text})")
    when = _when(event.ended or event.began, status, style)
    line.append(f"  {when}" if when else "", "dim")
    return line


def _daemons(status: ClusterStatus, style: Style) -> Iterable[Text]:
    line = Text(" ")
    for daemon in status.daemons:
        look = "green" if daemon.running else "yellow"
        piece = (
            Text(" ").append(style.glyphs.on if daemon.running else style.glyphs.off, look).append(f" {daemon.name}")
        )
        if daemon.detail:
            piece.append(f" ({daemon.detail})", "dim")
        if line.plain.strip() and line.cell_len + 1 + piece.cell_len > style.width:
            yield from wrapped(line, style, 6)
            line = Text(" ")
        line.append_text(piece).append(" ")
    line.rstrip()
    yield from wrapped(line, style, 6)

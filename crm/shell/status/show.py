"""Show the status on a terminal, in a pipe or to a program; once, or again after each event."""

import json
import os
import sys
import threading
import time
from dataclasses import replace
from datetime import datetime
from typing import Final

lazy from rich.console import Console, Group
lazy from rich.live import Live
lazy from rich.text import Text

from agents.common.ipc.errors import ApiError
from crm.health.status.model import ClusterStatus
from crm.health.status.read import read
from crm.shell.session import LiveSession, Session, ShellError
from crm.shell.status.render import ASCII, UNICODE, Style, render
lazy from crm.admin.verbs import container_logs

PIPE_WIDTH: Final = 160
"""Width in columns if the output is no terminal."""
REFRESH_S: Final = 5.0
"""Seconds after which the picture is drawn again even without an event."""
SETTLE_S: Final = 0.1
"""Seconds to wait after an event. Events come in bursts, and one picture is enough for a burst."""


def get(session: Session, *, full: bool = False) -> ClusterStatus:
    """Return the current status. `full`: with the logs of its containers."""
    overview = session.overview() if isinstance(session, LiveSession) else None
    cib = session.query_cib()
    now = int(time.time())
    if overview is None:
        # The times in a file refer to the moment when it was written.
        recorded = cib.get("execution-date", "")
        now = int(recorded) if recorded.isdigit() else now
    status = read(cib, overview, now)
    return _add_logs(session, status) if full else status


def _add_logs(session: Session, status: ClusterStatus) -> ClusterStatus:
    names = [each.name for each in status.containers]
    places = {(each.service, each.node) for each in status.containers}
    logs = {place: container_logs.read(session.target, *place, names) for place in places}
    logged = (replace(each, log=logs[each.service, each.node][each.name]) for each in status.containers)
    return replace(status, containers=tuple(logged))


def style_for(console: Console, *, full: bool = False) -> Style:
    encoding = (console.encoding or "").lower().replace("-", "")
    zone = datetime.now().astimezone().tzinfo
    default = Style()
    return Style(console.width, UNICODE if encoding.startswith("utf") else ASCII, zone or default.zone, full)


def make_console() -> Console:
    width = None if sys.stdout.isatty() or os.environ.get("COLUMNS") else PIPE_WIDTH
    return Console(width=width, highlight=False, soft_wrap=True)


def once(session: Session, *, full: bool = False) -> ClusterStatus:
    """Print the status once, and return it."""
    status = get(session, full=full)
    console = make_console()
    for line in render(status, style_for(console, full=full)):
        console.print(line)
    return status


def as_json(session: Session) -> ClusterStatus:
    status = get(session)
    print(json.dumps(status.to_json(), indent=2))
    return status


def watch(session: Session, *, full: bool = False) -> None:
    """Draw the status again after each event of the cluster, until the user interrupts."""
    if not session.live:
        raise ShellError("a file does not change by itself; --watch needs a running cluster")
    console = make_console()
    heard = threading.Event()
    listener = threading.Thread(target=_listen, args=(session, heard), daemon=True)
    listener.start()
    with Live(console=console, screen=console.is_terminal, auto_refresh=False, transient=False) as live:
        while True:
            try:
                lines = render(get(session, full=full), style_for(console, full=full))
            except (ApiError, ShellError) as error:
                # The daemon may be restarting. The screen shows the error until it answers.
                lines = [Text(str(error), "red")]
            stamp = Text(f"{datetime.now().astimezone():%H:%M:%S}  Ctrl-C ends", "dim")
            live.update(Group(*lines, Text(), stamp), refresh=True)
            if heard.wait(REFRESH_S):
                time.sleep(SETTLE_S)
                heard.clear()


def _listen(session: Session, heard: threading.Event) -> None:
    """Set `heard` at each event. Subscribe again if the daemon was away."""
    while True:
        try:
            for _ in session.subscribe("events"):
                heard.set()
        except ApiError, ShellError:
            time.sleep(1)

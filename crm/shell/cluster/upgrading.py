"""Implement the commands around an upgrade: `crm cluster upgrade-check` finds decisions that differ between the
installed version and the running one, and `renew-keepers` replaces what has run on with the old code.
"""

import bz2
import json
import os
import re
import sys
import time
from pathlib import Path
from typing import Annotated, Final

import typer

from crm.cib import xml
from crm.shell.cluster import daemons
from crm.shell.cluster.level import app
from crm.shell.records import policy_inputs
from crm.shell.session import ShellError, first_steps
from crm.shell.shell import Shell, shell_of
lazy from agents.runner.paths import AgentPaths
lazy from crm.admin.verbs.replicas import keepers
lazy from crm.forecast.rehearsal import replay
lazy from crm.shell.commands import events

_ASKED: Final = re.compile(rb'<cib [^>]*?execution-date="(\d+)"')
MAX_SHOWN: Final = 20
DECISIONS: Final = 1000


@app.command("renew-keepers")
def renew_keepers(
    context: typer.Context,
    timeout_s: Annotated[int, typer.Option("--timeout", min=0, help="Seconds to wait for each keeper.")] = 120,
) -> None:
    """Replace the keepers of databases and folders on this node that are older than Vigil. No service restarts."""
    shell = shell_of(context)
    shell.need_cluster()
    folder = AgentPaths.from_environment(dict(os.environ, VIGIL_RUN_DIR=str(shell.run_dir)) if shell.run_dir else None)
    node, resources = keepers.older_here(shell.live)
    for resource in resources:
        keepers.renew(shell.live, resource, node, folder.rsctmp, timeout_s)
        shell.say(f"{resource} has a new keeper on {node}")
    if not resources:
        shell.say(f"no keeper on {node} is older than its package")


@app.command("upgrade-check")
def upgrade_check(
    context: typer.Context,
    last: Annotated[
        int, typer.Option("--last", help="How many decisions to check, beginning with the newest.")
    ] = DECISIONS,
    folder: Annotated[
        Path | None, typer.Option("--inputs", help="A folder with inputs (pe-*.bz2). Default: this node's.")
    ] = None,
    events: Annotated[
        list[str] | None,
        typer.Option("--events", help="Files with the events of that time. Default: ask the cluster."),
    ] = None,
) -> None:
    """Repeat past decisions with the newly installed version, before you start it. Exit code 1: a decision differs."""
    shell = shell_of(context)
    records = replay.Records(_events(shell, tuple(events or ())))
    inputs = folder or policy_inputs.folder(shell)
    if folder is None and os.access(inputs.parent, os.X_OK) and not inputs.exists():
        shell.say("nothing to check: this node has stored no decisions; they are on the nodes that were the DC")
        return
    kept = _dated(inputs)
    found, same, unknown = [], 0, 0
    chosen = range(max(0, len(kept) - last), len(kept))
    for number in chosen:
        asked_s, path = kept[number]
        cib = xml.parse(bz2.decompress(path.read_bytes()))
        next_s = kept[number + 1][0] if number + 1 < len(kept) else None
        result = records.judge(path.name, cib, asked_s, next_s)
        if result is replay.Verdict.UNKNOWN:
            unknown += 1
        elif result is replay.Verdict.SAME:
            same += 1
        else:
            found.append(result)
        _progress(number - chosen.start + 1, len(chosen))
    for each in found[:MAX_SHOWN]:
        shell.say(f"{time.strftime('%Y-%m-%d %H:%M:%S', time.localtime(each.at_s))} ({each.input})")
        shell.say(f"  then: {', '.join(each.then) or 'nothing to do'}")
        shell.say(f"  now:  {', '.join(each.now) or 'nothing to do'}")
    if len(found) > MAX_SHOWN:
        shell.say(f"... and {len(found) - MAX_SHOWN} more")
    shell.say(
        f"{same + len(found)} decisions taken again: {len(found) or 'none'} would differ"
        + (f" ({unknown} inputs without a record were left out)" if unknown else "")
    )
    if found:
        raise typer.Exit(1)


def _events(shell: Shell, files: tuple[str, ...]) -> list[dict[str, object]]:
    asked = events.Asked(kinds=("transition",), limit=events.SEARCH_LIMIT, everything=True)
    if not files and not daemons.answers(shell.live):
        folder = _events_folder(shell)
        if (advice := first_steps(shell.run_dir)) and not folder.exists():
            raise ShellError(advice)
        files = _kept(folder)
        shell.warn("the daemons of this node do not run: its own event log is used")
    found: list[dict[str, object]] = events.found(shell, asked.params(), files)["events"]
    return found


def _events_folder(shell: Shell) -> Path:
    """Return the folder of this node's event log."""
    run_dir = shell.run_dir or os.environ.get("VIGIL_RUN_DIR") or "/run/vigil"
    try:
        folder = json.loads((Path(run_dir) / "resolved.json").read_text(encoding="utf-8"))["events"]["folder"]
    except OSError, ValueError, KeyError, TypeError:
        folder = ""
    return Path(folder) if folder else policy_inputs.folder(shell).parent / "events"


def _kept(folder: Path) -> tuple[str, ...]:
    """Return the files of this node's event log, the oldest first. Raise ShellError if there are none."""
    found = sorted(folder.glob("events.jsonl*"), key=lambda path: path.stat().st_mtime)
    if not found:
        raise ShellError(f"there is no event log in {folder}; start the daemons, or name copies of it with --events")
    return tuple(map(str, found))


def _dated(folder: Path) -> list[tuple[int, Path]]:
    """Return the inputs of decisions with their times, the oldest first. Raise ShellError if there are none."""
    found = []
    for path in folder.glob("pe-*.bz2"):
        with bz2.open(path) as stream:
            match = _ASKED.search(stream.read(4096))
        if match is not None:
            found.append((int(match[1]), path))
    if not found:
        raise ShellError(f"there are no inputs of decisions in {folder}; they are on the nodes that were the DC")
    return sorted(found)


def _progress(done: int, of: int) -> None:
    """Show on a terminal how many decisions are done."""
    if sys.stderr.isatty():
        sys.stderr.write("\r\033[K" if done == of else f"\r{done} of {of} decisions")
        sys.stderr.flush()

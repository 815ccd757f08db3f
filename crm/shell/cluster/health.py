"""Implement `crm cluster health`: the verdict of `crm status`, with what only a look at this machine can add."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from crm.api.client import socket_path
from crm.api.errors import PERMISSION_DENIED, ApiError
from crm.cib import xml
from crm.shell.cluster import drbd_handlers, usable
from crm.shell.cluster.daemons import lack_vigild
from crm.shell.cluster.level import program
from crm.shell.shell import Shell
from crm.verbs import callers, fencing, secrets
from crm.verbs.agents import node_paths
from crm.verbs.status.findings import Code, Finding, Level, Verdict
from crm.verbs.status.model import ClusterStatus
from crm.verbs.status.read import read
from crm.verbs.status.remedy import Step
from crm.verbs.status.steps import (
    CHECK_FENCING,
)
from messaging.silent_links import silent_links

_IN_THE_STATUS: Final = frozenset(("disabled", "no-devices", "not-running"))
"""Findings of `crm fencing check` that the status judges itself."""
_OTHERS: Final = "nothing in the way"
_FILES: Final = "files of this node"
_POINTS: Final[dict[str, tuple[Code, ...]]] = {
    "daemons of this node": (Code.DAEMON_DOWN,),
    "links": (Code.LINK_SILENT,),
    "quorum": (Code.NO_QUORUM,),
    "DC": (Code.NO_DC,),
    "nodes": (Code.NODE_LOST, Code.NODE_OFFLINE, Code.NODE_JOINING, Code.NODE_NEVER_JOINED),
    "resources": (Code.OPERATION_FAILED, Code.SERVICE_DOWN, Code.SERVICE_DEGRADED, Code.SERVICE_CHANGING),
    _OTHERS: (),
    _FILES: (Code.LOCAL_FILES,),
}
"""The lines of the output, each with the codes that it shows."""
_LISTS: Final = {
    Code.DAEMON_DOWN: "not running",
    Code.OPERATION_FAILED: "failed",
    **dict.fromkeys(_POINTS["nodes"], "not online"),
}
"""Scripts read these lists of subjects: `not online: n2, n3`."""


def examine(shell: Shell) -> Verdict:
    """Return the verdict about the cluster and about this node."""
    about = shell.live.overview()
    if "silent_links" not in about and about.get("view"):  # The daemon has an earlier version.
        about["silent_links"] = silent_links(shell.live.call("messaging.query", name="links"))
    status = read(shell.live.query_cib(), about, int(time.time()))
    return Verdict.of((*status.verdict.findings, *(() if shell.host else _of_this_machine(shell, status))))


def lines(verdict: Verdict, *, local: bool) -> Iterator[str]:
    """Yield a line for each point, and below a bad one what to do. `local`: this node's files were checked."""
    titles = {code: title for title, codes in _POINTS.items() for code in codes}
    for title in _POINTS:
        found = [each for each in verdict.problems if titles.get(each.code, _OTHERS) == title]
        if not found:
            if local or title != _FILES:
                yield f"good  {title}"
            continue
        named = [each for each in found if each.code in _LISTS]
        causes = list(dict.fromkeys(each.cause for each in found))
        if named:
            yield f"BAD   {title}: {_LISTS[named[0].code]}: {', '.join(sorted({each.subject for each in named}))}"
        else:
            yield f"BAD   {title}: {('; ' if title == _FILES else ' ').join(causes)}"
        steps = dict.fromkeys(step for each in found for step in each.remedy.splitlines())
        yield from (f"        {text}" for text in (*(causes if named else ()), *steps))


def wrong_files(shell: Shell) -> list[str]:
    """Return what is wrong with the files of this node, and which secret values it lacks."""
    lacking = secrets.lacking(shell.live.target, secrets.referred_to(shell.live.query_cib()))
    return [*usable.of_running(Path(socket_path(shell.run_dir)).parent), *lacking]


def _of_this_machine(shell: Shell, status: ClusterStatus) -> Iterator[Finding]:
    if status.dc and all(daemon.running for daemon in status.daemons):
        yield from _fencing(shell, {name for notice in status.notices for name in notice.about})
    if lack_vigild(shell.run_dir):
        cause = "There is no vigild, so a shutdown would get this node fenced."
        yield Finding(
            Code.DAEMON_DOWN,
            Level.ERROR,
            "vigild",
            cause,
            Step("Start it", f"{program()} cluster start", node=status.here),
        )
    for text in wrong_files(shell):
        yield Finding(Code.LOCAL_FILES, Level.WARNING, status.here, text, Step("Correct it before this node restarts."))
    commands = callers.commands_folder(shell.run_dir)
    configured = callers.of_cluster(shell.live.query_cib(), node_paths(shell.run_dir), (commands,))
    calls = {f"{xml.describe(element)}: {call}": call for element, call in configured}
    for text, call in (calls | {str(call): call for call in callers.of_machine((commands,))}).items():
        yield Finding(Code.LOCAL_FILES, Level.WARNING, status.here, text, Step(call.cure))
    for text in (*drbd_handlers.problems(commands), *drbd_handlers.misfits()):
        yield Finding(
            Code.LOCAL_FILES, Level.WARNING, status.here, text, Step("It needs no restart: crm help recipes/drbd")
        )


def _fencing(shell: Shell, named: set[str]) -> Iterator[Finding]:
    """Yield the errors of `crm fencing check` that only agents and devices know.

    `named`: the subjects that notices of the status are about.
    """
    try:
        findings = fencing.check(shell.live.target, trust_monitors=True).findings
    except ApiError as error:
        # A user may see the status without the right to ask devices.
        if error.code != PERMISSION_DENIED:
            yield Finding(
                Code.NO_ANSWER, Level.WARNING, "", f"Fencing was not checked: {error.message}.", CHECK_FENCING
            )
        return
    for each in findings:
        if each.severity == "error" and each.code not in _IN_THE_STATUS and each.subject not in named:
            yield Finding(Code.FENCING_CHECK, Level.ERROR, each.subject, f"Fencing: {each.text}.", CHECK_FENCING)

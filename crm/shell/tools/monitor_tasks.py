"""Runs the additional tasks of `crm_mon`: report events to a program, and continue in the background.

Theory of operation. Each look compares the histories in the CIB with those of the previous look. The program runs once
for each operation that has ended since, with the environment (`CRM_notify_...`) that programs for `crm_mon` expect. The
first look reports nothing. Alerts (docs/guide/alerts.md) do the same without delay, and on every node.
"""

import os
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

from lxml.etree import _Element

from agents.common.process import programs
from agents.types import ExecStatus, OcfCode
from crm.api.status_answer import FenceRequest
from crm.cib.history import read_entry
from crm.shell.tools import exits
from crm.shell.tools.command import Failure


class Watcher:
    """Reports ended operations to a program. `agent` is its path; without one, nothing happens."""

    def __init__(self, agent: str, recipient: str) -> None:
        self.agent = agent
        self.recipient = recipient
        self._known: set[tuple[str, ...]] | None = None

    def look(self, cib: _Element, fencing: Iterable[FenceRequest]) -> None:
        """Report all operations and fencing that have ended since the last look."""
        if not self.agent:
            return
        found = dict([*_operations(cib), *_fencings(fencing)])
        for key, event in found.items():
            if self._known is not None and key not in self._known:
                self._tell(event)
        self._known = set(found)

    def _tell(self, event: dict[str, str]) -> None:
        told = {f"CRM_notify_{name}": value for name, value in {"recipient": self.recipient, **event}.items()}
        try:
            programs.run([self.agent], variables=told, stdout=None, stderr=None, limit_s=programs.JOB_S)
        except OSError as error:
            raise Failure(f"cannot run {self.agent}: {error.strerror}", exits.ERROR) from None


def _operations(cib: _Element) -> Iterator[tuple[tuple[str, ...], dict[str, str]]]:
    for state in cib.iterfind("status/node_state"):
        for entry in state.iterfind("lrm/lrm_resources/lrm_resource/lrm_rsc_op"):
            read, holder = read_entry(entry), entry.getparent()
            if read.status == ExecStatus.PENDING or holder is None:
                continue
            key = (state.get("uname", ""), holder.get("id", ""), read.id, str(read.call_id))
            rc, status = str(read.rc), str(read.status)
            words = OcfCode.text_of(read.rc) if read.status == ExecStatus.DONE else ExecStatus.text_of(read.status)
            yield (
                (*key, rc, status),
                {
                    "node": key[0],
                    "rsc": key[1],
                    "task": entry.get("operation", ""),
                    "desc": words,
                    "rc": rc,
                    "target_rc": str(max(read.expected_rc, 0)),
                    "status": status,
                },
            )


def _fencings(history: Iterable[FenceRequest]) -> Iterator[tuple[tuple[str, ...], dict[str, str]]]:
    for each in history:
        if each.outcome != "pending":
            ok = each.outcome == "done"
            text = f"Operation {each.action} of {each.target}: {'OK' if ok else each.text or 'failed'}"
            yield (
                ("fencing", each.target, str(each.ended)),
                {
                    "node": each.target,
                    "task": "st_notify_fence",
                    "rsc": "",
                    "desc": text,
                    "rc": "0" if ok else "1",
                    "target_rc": "0",
                    "status": "0",
                },
            )


def to_the_background(pid_file: str | None) -> None:
    """Continue in a child process without a terminal, and end this process.

    The child's id is in `pid_file` before this process ends.
    """
    sys.stdout.flush()
    child = os.fork()
    if child:
        if pid_file:
            Path(pid_file).write_text(f"{child:>11}\n", encoding="ascii")
        os._exit(exits.OK)
    os.setsid()
    nothing = os.open(os.devnull, os.O_RDWR)
    for stream in (0, 1, 2):
        os.dup2(nothing, stream)

"""Finds the one process of a node that a person means, for `crm lab hang`."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from crm.shell.lab.layout import LabError


@dataclass(frozen=True, slots=True)
class Process:
    """`pid` and `parent` are ids of the host. `own_pid` is the id that the node shows."""

    pid: int
    parent: int
    own_pid: int
    name: str
    command: str


def describe(pids: Iterable[int]) -> list[Process]:
    found = []
    for pid in pids:
        with suppress(OSError):  # The process has just ended.
            lines = Path(f"/proc/{pid}/status").read_text(errors="replace").splitlines()
            status = {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}
            command = Path(f"/proc/{pid}/cmdline").read_text(errors="replace").replace("\0", " ")
            if command:  # A zombie has none.
                own_pid = int(status.get("NSpid", str(pid)).split()[-1])
                found.append(Process(pid, int(status["PPid"]), own_pid, status["Name"], command))
    return found


def choose(processes: Sequence[Process], wanted: str) -> Process:
    """Return the process with this id or name, or else with this text in its command. Raise LabError unless it is one.

    A process that has forked stands for its children.
    """
    named = [each for each in processes if wanted in (str(each.own_pid), each.name)]
    found = named or [each for each in processes if wanted and not wanted.isdecimal() and wanted in each.command]
    tops = [each for each in found if all(each.parent != other.pid for other in found)]
    if len(tops) == 1:
        return tops[0]
    listed = ", ".join(f"{each.own_pid} ({each.name})" for each in tops or processes)
    raise LabError(f"{len(tops) or 'no'} processes match {wanted!r}; expected one of {listed}")

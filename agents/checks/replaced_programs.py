"""Finds processes that still run a program which an upgrade has replaced.

The kernel marks the file of such a process as deleted. A package that is installed again brings an equal file, which
does not count. Libraries do not count either: needrestart and `dnf needs-restarting` know them.
"""

import filecmp
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.checks.check import SCRIPTS
from agents.checks.notes import Notes
from agents.checks.problem import HostProblem, Unmet

MAX_PROCESSES: Final = 32
"""The other processes of a unit are usually workers like these."""
_DELETED: Final = " (deleted)"
_HELPERS: Final = re.compile(r"(ba|da|z)?sh|sleep|tail|tee|cat|logger|conmon|(docker|podman)(-compose)?|systemd")
"""These only start a service, or wait for it."""


def processes_in(groups: Iterable[str]) -> list[str]:
    """Return the first processes of some control groups."""
    escaped = [re.escape(each) for each in groups if each]
    pattern, found = re.compile(f":({'|'.join(escaped)})(/|\n)"), []
    for pid in filter(str.isdecimal, os.listdir("/proc") if escaped else ()):
        with suppress(OSError), open(f"/proc/{pid}/cgroup", encoding="utf-8", errors="replace") as file:
            found += [pid] if pattern.search(file.read()) else []
    return found[:MAX_PROCESSES]


def programs(pids: Iterable[object], installed: Sequence[str] = ()) -> list[str]:
    """Return the replaced programs of some processes. `installed`: what a restart would run."""
    judged: dict[str, bool] = {}
    for process in (Path("/proc", str(each)) for each in pids):
        with suppress(OSError):
            target = os.readlink(process / "exe")
            # dpkg and rpm give the old file another name before they delete it.
            path = re.sub(r"(\.dpkg-(new|tmp)|;[0-9a-f]{8})$", "", target.removesuffix(_DELETED))
            if target.endswith(_DELETED) and path not in judged and not _HELPERS.fullmatch(os.path.basename(path)):
                places = (path, *(each for each in installed if os.path.basename(each) == os.path.basename(path)))
                new = next(filter(os.path.isfile, (f"{process}/root{each}" for each in places)), "")
                judged[path] = bool(new) and not filecmp.cmp(process / "exe", new, shallow=False)
    return sorted(path for path, is_other in judged.items() if is_other)


def scripts(files: Mapping[str, str], pids: Sequence[str], notes: Notes) -> list[str]:
    """Return the scripts that have changed since these processes began. `files`: a unit's, with digests."""
    own = {path: digest for path, digest in files.items() if path.endswith(SCRIPTS)}
    if not (own and pids):
        return []
    with suppress(OSError, IndexError):
        # A server that loads its code again gets new workers. So the youngest process must be older than the file.
        began = max(int(Path("/proc", each, "stat").read_bytes().rpartition(b")")[2].split()[19]) for each in pids)
        first = notes.cached("scripts", f"{Path('/proc/sys/kernel/random/boot_id').read_text()} {began}", lambda: own)
        return sorted(path for path, digest in own.items() if digest and first.get(path, digest) != digest)
    return []


def obstacle(path: str, remedy: str, command: str) -> HostProblem:
    return HostProblem(Unmet.REPLACED, f"{path} was replaced, and the old version still runs", remedy, command, path)

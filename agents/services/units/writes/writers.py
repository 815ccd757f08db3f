"""Finds the unit to which a writing process belongs.

Theory of operation. A process belongs to the unit of its control group. One that has ended belongs to the unit of its
parent, which the kernel's record of forks tells. systemd moves its own children into their groups, so it is asked for
these. A container has a group of its own, and may have ended before any check has learned its id. It then belongs to
the unit of its parent, because podman's monitor stays in the group of the unit that has started it. A process
that is not surely a unit's belongs to none: a user can give any name to a group below their own.
"""

import re
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from agents.common.process import programs

MAX_GENERATIONS: Final = 32
SYSTEMD_S: Final = 5
_SYSTEMD: Final = 1
_ID: Final = re.compile("[0-9a-f]{64}")
_CONTAINER: Final = re.compile(rf"(?:(?:docker|libpod)-|docker/)({_ID.pattern})(?:\.scope)?(?:/|$)")
_COMMANDS: Final = "Id,ExecMainPID,ExecStartPre,ExecStart,ExecStartPost,ExecReload,ExecStop,ExecStopPost"


class Writer(NamedTuple):
    """`living`: the process itself or its nearest ancestor, to look at its mounts; 0 if all have ended."""

    unit: str
    living: int = 0


def group_of(pid: int) -> str:
    """Return systemd's control group of a process; "" if the process has ended."""
    with suppress(OSError), open(f"/proc/{pid}/cgroup", "rb", 0) as file:
        text = file.read().decode(errors="replace")
        found = re.search(r"^\d+:name=systemd:(.*)", text, re.MULTILINE) or re.search(r"^0::(.*)", text, re.MULTILINE)
        # A process that is ending has left its group.
        return found[1].removesuffix(" (deleted)").rstrip("/") if found else ""
    return ""


def living_parent_of(pid: int) -> int:
    """Return the present parent of a process; 0 if the process has ended."""
    with suppress(OSError), open(f"/proc/{pid}/stat", "rb", 0) as file:
        return int(b"".join(file.read().rpartition(b")")[2].split()[1:2]) or 0)
    return 0


def started_by_systemd(units: Collection[str]) -> dict[int, str]:
    """Return the unit of each process that systemd has last started for these units."""
    found: dict[int, str] = {}
    shown = programs.try_output(("systemctl", "show", f"--property={_COMMANDS}", "--", *units), limit_s=SYSTEMD_S)
    for block in shown.split("\n\n"):
        if name := re.search(r"^Id=(.*)", block, re.MULTILINE):
            pids = re.findall(r"(?:^ExecMainPID=| ; pid=)(\d+)", block, re.MULTILINE)
            found |= dict.fromkeys(map(int, pids), name[1])
    return found


class Writers:
    """The answers hold for one batch of events, because ids are used again.

    `owners`: the observed unit, by the names of the units, the ids of the containers and the ids of the processes
    that work for it. A template stands for all its instances.
    """

    def __init__(
        self,
        owners: Mapping[str, str],
        parent_of: Callable[[int], int],
        group_of: Callable[[int], str] = group_of,
        ask_systemd: Callable[[Collection[str]], Mapping[int, str]] = started_by_systemd,
        living_parent_of: Callable[[int], int] = living_parent_of,
    ) -> None:
        self._living_parent_of = living_parent_of
        self._owners, self._parent_of, self._group_of, self._ask_systemd = owners, parent_of, group_of, ask_systemd
        self._top = group_of(_SYSTEMD).removesuffix("/init.scope")
        self._known: dict[int, Writer | None] = {0: None}
        self._started: Mapping[int, str] | None = None

    def of(self, pid: int, generation: int = 0) -> Writer | None:
        if pid not in self._known:
            self._known[pid] = self._find(pid, generation) if generation < MAX_GENERATIONS else None
        return self._known[pid]

    def _find(self, pid: int, generation: int) -> Writer | None:
        if group := self._group_of(pid):
            if (found := self._writer(name := self._name_of(group), pid)) or not _ID.fullmatch(name):
                return found
            above = self.of(self._living_parent_of(pid) or self._parent_of(pid), generation + 1)
            return Writer(above.unit, pid) if above else None
        if found := self._writer(str(pid)):
            return found
        if (parent := self._parent_of(pid)) != _SYSTEMD:
            return self.of(parent, generation + 1)
        if self._started is None:
            self._started = self._ask_systemd([each for each in self._owners if "." in each and "@." not in each])
        return self._writer(self._started.get(pid, ""))

    def _writer(self, name: str, living: int = 0) -> Writer | None:
        unit = self._owners.get(name) or self._owners.get(re.sub(r"@.*\.", "@.", name))
        return Writer(unit, living) if unit else None

    def _name_of(self, group: str) -> str:
        """Return the outermost unit or container of a group. systemd puts `_` before some names (cg_escape)."""
        if not group.startswith(f"{self._top}/"):
            return ""
        below = re.sub(r"^([^/]+\.slice/)*", "", group.removeprefix(f"{self._top}/"))
        return found[1] if (found := _CONTAINER.match(below)) else below.partition("/")[0].removeprefix("_")

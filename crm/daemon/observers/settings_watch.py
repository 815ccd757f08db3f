"""Lets the other members get the settings that change on this one (`crm.workflows.protect.later_settings`).

Theory of operation. The checks tell which settings the protected units have. While such a unit runs here, inotify
watches their folders, so an idle node does nothing. A process then does the work. It also runs once for each new set of
members, when a check finds other settings, and with each check until it has reached all nodes.
"""

import asyncio
import logging
import os
import re
import sys
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import partial
from typing import Final

from agents.common.foreign_text import unescape_path
from agents.common.linux import inotify
from agents.common.process.daemon_thread import in_loose_thread
from agents.runner.environment import base_environment
from agents.runner.process import run_process
from crm.daemon.base.tasks import Tasks
lazy from crm.daemon.node.assembly import Node
lazy from crm.health.checks.check_schedule import Entry

PROGRAM: Final = (sys.executable, "-P", "-m", "crm.workflows.protect.later_settings")
LIMIT_MS: Final = 900_000
SETTLE_S: Final = 1.0
"""Time for a person or a tool to finish an edit."""
REST: Final = 1
"""After a run, the next one waits so many times as long. An application may write its settings all the time."""
_CHANGES: Final = (
    inotify.CLOSE_WRITE | inotify.ATTRIB | inotify.MOVED_FROM | inotify.MOVED_TO | inotify.CREATE | inotify.DELETE
)
_NO_SETTING: Final = re.compile(r"\.sw[a-p]$|~$|vigil")

_log = logging.getLogger("vigil.conditions")


@dataclass(slots=True)
class _Watched:
    """`settings`: the marks of its last check. `patterns`: their real names. `is_open`: a node still lacks them."""

    primitive: str
    settings: Mapping[str, str]
    patterns: Collection[str] = ()
    is_open: bool = True


class SettingsWatch:
    """One member's part. `places_of`: the nodes that run a primitive."""

    def __init__(self, node: Node, places_of: Callable[[str], Collection[str]], tasks: Tasks) -> None:
        self._node, self._places_of, self._tasks = node, places_of, tasks
        self._units: dict[str, _Watched] = {}
        self._members: set[str] = set()
        self._due: set[str] = set()
        self._working: asyncio.Task[None] | None = None
        self._descriptor: int | None = None
        self._folders: dict[int, str] = {}

    def use(self, units: Collection[str], members: Iterable[str]) -> None:
        """Take the units of a new configuration, or new members."""
        self._units = {unit: each for unit, each in self._units.items() if unit in units}
        before, self._members = self._members, set(members)
        self._run_soon(self._units if self._members - before else ())

    def on_result(self, entry: Entry) -> None:
        unit, settings = entry.check.given["unit"], entry.result.settings
        # Only `crm protect` gives a unit these timeouts.
        is_here = set(self._places_of(entry.check.subject)) == {self._node.settings.node_name}
        if not (is_here and settings and entry.check.given["timeouts_s"]):
            self._units.pop(unit, None)
            return
        known = self._units.setdefault(unit, _Watched(entry.check.subject, settings))
        is_running = self._working is not None and not self._working.done() and known.patterns
        if (known.is_open or known.settings != settings) and not is_running:
            self._run_soon([unit])
        known.settings = settings

    def close(self) -> None:
        if self._descriptor is not None:
            asyncio.get_running_loop().remove_reader(self._descriptor)
            os.close(self._descriptor)
        self._descriptor, self._folders = None, {}

    def _run_soon(self, units: Iterable[str]) -> None:
        self._due.update(units)
        if self._due and (self._working is None or self._working.done()):
            self._working = self._tasks.start(self._work())

    async def _work(self) -> None:
        while self._due:
            await asyncio.sleep(SETTLE_S)
            due, self._due = {unit: self._units[unit] for unit in self._due if unit in self._units}, set()
            await self._watch()
            if due and len(self._members) > 1:
                began_s = time.monotonic()
                is_done = await self._follow(due)
                for each in due.values():
                    each.is_open = not is_done
                await self._watch()  # The program has let the check look again.
                await asyncio.sleep(REST * (time.monotonic() - began_s) if self._due else 0)

    async def _follow(self, due: Mapping[str, _Watched]) -> bool:
        settings = self._node.settings
        environment = base_environment(self._node.executing.runner.paths) | {"VIGIL_RUN_DIR": str(settings.run_dir)}
        try:
            ended = await run_process((*PROGRAM, str(settings.state_dir), *due), environment, LIMIT_MS)
        except OSError as error:
            _log.warning("the settings cannot follow: %s", error)
            return False
        if said := ended.stderr.decode(errors="replace").strip():
            _log.warning("the settings of %s do not follow yet: %s", ", ".join(due), said.rpartition("\n")[2])
        return ended.code == 0

    async def _watch(self) -> None:
        """Watch the folders of the present settings. A disk that hangs holds up one thread."""
        with suppress(OSError, RuntimeError):  # Without inotify, the checks find an edit.
            if self._descriptor is None:
                self._descriptor = inotify.create()
                asyncio.get_running_loop().add_reader(self._descriptor, self._on_events)
            for each in list(self._units.values()):
                each.patterns, folders = await in_loose_thread(partial(_add, self._descriptor, list(each.settings)))
                self._folders |= folders

    def _on_events(self) -> None:
        assert self._descriptor is not None
        with suppress(OSError):
            events = (each for each in inotify.read(self._descriptor) if not _NO_SETTING.search(each[1]))
            paths = {f"{self._folders.get(number)}/{name}" for number, name, _ in events}
            self._run_soon(unit for unit, each in self._units.items() if _concerns(paths, each.patterns))


def _concerns(paths: Collection[str], patterns: Collection[str]) -> bool:
    wild = [each for each in patterns if "*" in each]
    return any(path in patterns or any(fnmatchcase(path, each) for each in wild) for path in paths)


def _add(descriptor: int, settings: Iterable[str]) -> tuple[set[str], dict[int, str]]:
    """Return the real names of some settings, and the watches of their folders."""
    named = list(map(unescape_path, settings))
    beside = (f"{os.path.realpath(folder)}/{name}" for folder, name in map(os.path.split, named))
    patterns, folders = {*beside, *map(os.path.realpath, named)}, {}
    # A folder that is yet to come, such as that of the first drop-in, shows in the folder above it.
    patterns |= {each.removesuffix("/*") for each in patterns}
    listed = (one for each in patterns if each.endswith("/*") for one, _, _ in os.walk(each.removesuffix("/*")))
    for folder in {*map(os.path.dirname, patterns), *listed}:
        with suppress(OSError):
            folders[inotify.watch(descriptor, folder, _CHANGES)] = folder
    return patterns, folders

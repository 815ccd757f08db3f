"""Notes the files that the observed units write.

Theory of operation. The kernel reports each file that was open for writing when it is closed, for all processes of the
machine. The observer takes these events in batches, and drops those of other processes without a look at their files.
After a batch it rests for so long that it stays within `SHARE` of a processor. Events that the kernel drops meanwhile
are a gap, which the observer tells. It never opens a file for writing, and never reads one.
"""

import os
import stat
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from agents.common.linux import fanotify
from agents.common.linux.recent_forks import RecentForks
from agents.services.units import dispensable
from agents.services.units.writes import disks, ledger
from agents.services.units.writes.reads import Reads
from agents.services.units.writes.writers import Writer, Writers
from agents.storage.mirror.scope import is_within

SHARE: Final = 0.019
LEAST_REST_S, LONGEST_REST_S = 0.5, 10.0
RENAME_S: Final = 0.2
"""Time for an application to give a file that it has just closed its final name."""
MAX_HELD: Final = 256
"""So many files of one batch wait for that."""
CALM_S, LOSING_S = 300, 900
"""Gaps with less than `CALM_S` between them are a problem after `LOSING_S`."""
_CLOCK_TICK_S: Final = 1
"""The kernel stamps files with a coarse clock."""


@dataclass(frozen=True, slots=True)
class Order:
    """`units`: for each observed unit, the units, containers and processes that work for it."""

    units: Mapping[str, Sequence[str]] = frozendict()
    mirrored: Sequence[str] = ()
    mounted: Sequence[str] = ()
    stopped: str = ""
    """A unit that has just ended. It renames no more files, and its service waits for the answer."""


class Gaps:
    """Knows for how long no event was lost."""

    def __init__(self, now_s: float) -> None:
        self._whole_since_s, self._losing_since_s = now_s, float("inf")

    def on_loss(self, now_s: float) -> None:
        is_first = self.whole_s(now_s) >= CALM_S
        self._whole_since_s, self._losing_since_s = now_s, now_s if is_first else min(now_s, self._losing_since_s)

    def whole_s(self, now_s: float) -> int:
        return int(now_s - self._whole_since_s)

    def is_overwhelmed(self, now_s: float) -> bool:
        return self.whole_s(now_s) < CALM_S and self._whole_since_s - self._losing_since_s >= LOSING_S


def rest_s(used_s: float) -> float:
    """Return the rest after a batch that has taken so much processor time. A long one would keep mounts busy."""
    return min(max(LEAST_REST_S, used_s / SHARE - used_s), LONGEST_REST_S)


class Observer:
    """Raises OSError if the kernel reports no writes to this process."""

    def __init__(self, file: str, wait: Callable[[float], object] = time.sleep) -> None:
        self.events = fanotify.create()
        self.reads = Reads()
        self._file, self._wait, self._ledger = file, wait, ledger.load(file)
        self._disks, self._gaps = disks.Disks(self.events), Gaps(time.monotonic())
        self._began_s = time.time() - _CLOCK_TICK_S
        self._order, self._owners = Order(), dict[str, str]()
        self._news: set[str] = set()
        self._is_changed, self._unsaved = False, ""
        self._forks: RecentForks | None = None
        with suppress(OSError):
            self._forks = RecentForks()

    @property
    def whole_s(self) -> int | None:
        """The time since the last gap. None: this kernel never tells the unit of a process that has ended."""
        return self._gaps.whole_s(time.monotonic()) if self._forks else None

    @property
    def problem(self) -> str:
        """Why the ledger may lack files, or ""."""
        is_overwhelmed = self._gaps.is_overwhelmed(time.monotonic())
        too_many = "more files are written on this node than Vigil can look at" if is_overwhelmed else ""
        return self._disks.problem or self._unsaved or too_many

    def use(self, order: Order) -> None:
        """Take a new order, and forget the files that are gone or follow now."""
        self._order = order
        self._owners = {name: unit for unit, names in order.units.items() for name in names}
        self._owners |= {unit: unit for unit in order.units}
        self._is_changed |= not self._ledger.keys() <= order.units.keys()
        self._ledger = {unit: self._ledger.get(unit) or ledger.Written() for unit in order.units}
        for each in self._ledger.values():
            each.keep(lambda file: not self._followed_top(file) and os.path.lexists(file))
            each.read = list(filter(os.path.lexists, each.read))
        self.reads.watch()
        self._disks.watch(order.mounted)

    def take(self, stopped: str = "") -> set[str]:
        """Take the waiting events. Return the units that have written in a new place."""
        self._disks.watch(self._order.mounted)
        writers = Writers(self._owners, self._forks.parent_of if self._forks else lambda _: 0)
        held: list[tuple[int, Writer]] = []
        for _ in range(fanotify.QUEUE_EVENTS // fanotify.READ_EVENTS + 1):
            try:
                descriptors, pids = fanotify.read(self.events)
            except BlockingIOError:
                break
            except OSError:  # The file cannot be opened, for example on a disk that has failed.
                self._gaps.on_loss(time.monotonic())
                continue
            self._sort_out(descriptors, pids, writers, held)
        for unit, path in self.reads.take(writers):
            if path not in (known := self._ledger[unit].read) and len(known) < ledger.MAX_READ:
                known.append(path)
                self._is_changed = True
                self._news.add(unit)
        if any(writer.unit != stopped for _, writer in held):
            self._wait(RENAME_S)
        for descriptor, writer in held:
            self._note(descriptor, writer)
            os.close(descriptor)
        self._save()
        news, self._news = self._news, set()
        return news

    def _sort_out(
        self, descriptors: list[int], pids: list[int], writers: Writers, held: list[tuple[int, Writer]]
    ) -> None:
        """Close the descriptors of one read, apart from those that join `held`."""
        if fanotify.OVERFLOW in descriptors:
            self._gaps.on_loss(time.monotonic())
            del pids[descriptors.index(fanotify.OVERFLOW)]
            descriptors.remove(fanotify.OVERFLOW)
        own = {pid: writer for pid in set(pids) if (writer := writers.of(pid))}
        if not own:
            fanotify.close_all(descriptors)
            return
        for descriptor, pid in zip(descriptors, pids, strict=True):
            if pid in own and len(held) < MAX_HELD:
                held.append((descriptor, own[pid]))
                continue
            if pid in own:
                self._note(descriptor, own[pid])
            os.close(descriptor)

    def _note(self, descriptor: int, writer: Writer) -> None:
        written = self._ledger[writer.unit]
        with suppress(OSError):
            name, found = os.readlink(f"/proc/self/fd/{descriptor}"), os.fstat(descriptor)
            # A file that was only opened for writing has an event, too.
            is_changed = stat.S_ISREG(found.st_mode) and found.st_nlink and found.st_ctime >= self._began_s
            if not is_changed:
                return
            # In a container, a name such as /tmp/a can stand for any file of the node.
            is_known = (written.has(name) or self._harmless_top(name) in written.harmless) and _is_at(name, found)
            if is_known or not (file := self._disks.locate(descriptor, name, writer.living)):
                return
            if top := self._harmless_top(file):
                self._is_changed |= written.add_harmless(top)
            elif not written.has(file) and written.add(file, _chooser(found)):
                self._is_changed = True
                self._news.add(writer.unit)

    def _harmless_top(self, file: str) -> str:
        return self._followed_top(file) or dispensable.top_of(file)

    def _followed_top(self, file: str) -> str:
        return next((each for each in (*self._order.mirrored, *self._order.mounted) if is_within(file, each)), "")

    def _save(self) -> None:
        try:
            if self._is_changed:
                ledger.save(self._file, self._ledger)
            self._is_changed, self._unsaved = False, ""
        except OSError as error:
            self._unsaved = f"Vigil cannot write {self._file}: {error.strerror}"


def _is_at(path: str, file: os.stat_result) -> bool:
    with suppress(OSError):
        return os.path.samestat(file, os.lstat(path))
    return False


def _chooser(file: os.stat_result) -> int:
    """Return the user who has chosen the place of a file. A file of root that others may write does not tell."""
    is_open = file.st_uid == 0 and file.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
    return ledger.UNKNOWN_USER if is_open else file.st_uid

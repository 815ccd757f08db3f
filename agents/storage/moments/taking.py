"""Takes a moment, in the process of `camera`.

Theory of operation. A *pass* lists the files with their stamps, brings the copies of the changed ones up to date, and
lists them again. If both lists are equal, the copy is what the files were at the end of the pass. That proof ends each
way, so a writer that nobody has found cannot spoil a moment. The ways only differ in how they make a pass succeed:

1. Passes beside the running application. Each one reads only what has changed during the last.
2. A read transaction keeps the main file of a large SQLite database still.
3. The writers are paused for one pass, if that will be short.

A stamp needs three precautions. The clock of files is coarse, so a pass waits for its next step. A write sets the time
before the content, so a pass waits for the writes that have begun. A write to a mapping sets no time, so a mapped
file has to be equal in two passes, or be compared in a pause.
"""

import os
import stat
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import Final, NamedTuple

from agents.common.linux import linkless, xattrs
from agents.storage.moments import places, sqlite_reader
from agents.storage.moments.image import Image, TooSlow
from agents.storage.moments.pause import WORK_S, Pause
from agents.storage.moments.writers import Writers

FREE_PASSES, MAX_PASSES = 2, 6
MAX_PAUSES: Final = 2
SHORTCUTS: Final = 10
"""After a moment that has needed a pause, so many begin with one. The passes before it would only cost time."""
SETTLED_NS: Final = 2 * 10**9
"""A file that was younger at its comparison is compared again for the next moment, whatever its stamp says."""
COARSE_CLOCK: Final = 5  # CLOCK_REALTIME_COARSE, from which files get their times
_SECOND_NS: Final = 10**9
_ABSENT: Final = (FileNotFoundError, NotADirectoryError)

type Listing = dict[str, os.stat_result]


class NoMoment(OSError):
    """The files cannot be copied as they are at one instant. The text says why."""


class Part(NamedTuple):
    """One file of a moment. `attributes`: the extended ones, in hexadecimal.

    `blocks`: those that differ from the last moment; None if any may. `is_lent`: the copy lacks this file. The original
    stands for it as long as that has this `stamp`. `is_mapped`: it can change without an event.
    """

    name: str
    size: int
    mtime_ns: int
    uid: int
    gid: int
    mode: int
    attributes: Mapping[str, str]
    stamp: str
    is_lent: bool
    is_mapped: bool = False
    blocks: Collection[int] | None = ()


class _Seen(NamedTuple):
    """`cost_s`: the processor time of the last comparison."""

    part: Part
    is_settled: bool
    ctime_ns: int
    cost_s: float
    has_wal: bool


def stamp_of(found: os.stat_result) -> str:
    return f"{found.st_ino} {found.st_ctime_ns} {found.st_mtime_ns} {found.st_size}"


class Taker:
    """`paused_s`: the pauses of the last attempt. `work_s`: the longest one that is allowed."""

    def __init__(self, top: str, work_s: float = WORK_S) -> None:
        self._work_s = work_s
        self.paused_s: list[float] = []
        self._image, self._writers = Image(top), Writers()
        self._seen: dict[str, _Seen] = {}
        self._present: set[str] = set()
        self._places: Collection[str] = ()
        self._excluded: Sequence[str] = ()
        self._lent_before_ns = self._shortcuts = 0

    def take(self, wanted: Collection[str], excluded: Sequence[str], lend_after_s: float | None) -> list[Part]:
        """Raise OSError. `Camera.take` explains the arguments."""
        self._places, self._excluded, self.paused_s = set(wanted), excluded, []
        self._lent_before_ns = 0 if lend_after_s is None else time.time_ns() - int(lend_after_s * _SECOND_NS)
        for name, each in self._seen.items():
            if not each.is_settled:
                self._seen[name] = each._replace(part=each.part._replace(stamp=""))
        try:
            with ExitStack() as readers:
                self._prove(readers)
        finally:
            for name in self._seen.keys() - self._present:
                del self._seen[name]
                self._image.remove(name)
        changed, self._image.changed = self._image.changed, {}
        self._flush(changed)
        self._lend_old_files(changed)
        blocks = {name: None if each is None else sorted(each) for name, each in changed.items()}
        return [each.part._replace(blocks=blocks.get(name, ())) for name, each in sorted(self._seen.items())]

    def _lend_old_files(self, changed: Collection[str]) -> None:
        for name, each in self._seen.items():
            if (
                each.is_settled
                and name not in changed
                and not each.part.is_lent
                and self._may_lend(name, each.ctime_ns)
            ):
                self._seen[name] = each._replace(part=each.part._replace(is_lent=True))
                self._image.remove(name)

    def _may_lend(self, name: str, ctime_ns: int) -> bool:
        return ctime_ns < self._lent_before_ns and name not in self._writers.written

    def _prove(self, readers: ExitStack) -> None:
        self._search()
        if self._takes_shortcut():
            return
        busy, read = set[str](), set[str]()
        for number in range(MAX_PASSES):
            if number == FREE_PASSES and busy - self._writers.written:
                self._search(fully=True)
            may_pause = number >= FREE_PASSES and len(self.paused_s) < MAX_PAUSES
            if may_pause and self._fits_into_pause(self._due()):
                with suppress(TooSlow):
                    if not (busy := self._paused_pass()):
                        self._shortcuts = SHORTCUTS
                        return
                self._search(fully=True)
            elif not (busy := self._free_pass(is_first=not number)):
                return
            for name in busy - read:
                if self._cost_s([name]) > WORK_S / 2 and self._seen[name].has_wal:
                    readers.enter_context(sqlite_reader.reading(name))
                    read.add(name)
        worst = max(sorted(busy), key=lambda name: self._cost_s([name]))
        if not self._writers.pids:
            raise NoMoment(f"{worst} is written all the time, by processes that do not keep it open")
        pause_ms = self._work_s * 1000
        raise NoMoment(f"{worst} is written all the time, and cannot be compared in a pause of {pause_ms:.0f} ms")

    def _takes_shortcut(self) -> bool:
        """Return whether a pause at once has given the moment."""
        left, self._shortcuts = self._shortcuts, 0
        if left and (due := self._due()) and self._fits_into_pause(due):
            with suppress(TooSlow):
                if not self._paused_pass():
                    self._shortcuts = left - 1
                    return True
        return False

    def _due(self) -> list[str]:
        return [name for name, each in self._list().items() if self._is_due(name, each)]

    def _fits_into_pause(self, names: Collection[str]) -> bool:
        return bool(self._writers.pids) and self._cost_s(names) < self._work_s

    def _search(self, *, fully: bool = False) -> None:
        self._writers.search({name: each.st_ino for name, each in self._list().items()}, fully=fully)

    def _cost_s(self, names: Collection[str]) -> float:
        return sum(self._seen[name].cost_s for name in names if name in self._seen)

    def _free_pass(self, *, is_first: bool) -> set[str]:
        self._image.written.clear()
        busy = self._pass()
        return busy | (self._writers.mapped if is_first else self._writers.mapped & self._image.written)

    def _paused_pass(self) -> set[str]:
        pause = Pause(self._writers.pids, self._work_s)
        try:
            with pause.holding() as deadline:
                busy = self._pass(deadline)
        finally:
            self.paused_s.append(pause.taken_s)
            self._release()
        return busy

    def _release(self) -> None:
        try:
            self._image.release()
        except OSError:
            self._seen = {name: each._replace(is_settled=False) for name, each in self._seen.items()}
            raise

    def _pass(self, deadline: float | None = None) -> set[str]:
        """Return the files that have changed meanwhile. `deadline`: the end of the pause, if there is one."""
        before = self._list(deadline)
        due = {name: each for name, each in before.items() if self._is_due(name, each)}
        await_next_time(due.values(), deadline)
        for name, found in due.items():
            with suppress(*_ABSENT):
                self._read(name, found, deadline)
        after = {name: stamp_of(each) for name, each in self._list(deadline).items()}
        self._present = set(before)
        copied = {name: each.part.stamp for name, each in self._seen.items() if name in before}
        return {name for name in {*before, *after} if copied.get(name, "") != after.get(name)}

    def _is_due(self, name: str, found: os.stat_result) -> bool:
        if (seen := self._seen.get(name)) is None or seen.part.stamp != stamp_of(found):
            return True
        return name in self._writers.mapped or (seen.part.is_lent and not self._lent_before_ns)

    def _read(self, name: str, found: os.stat_result, deadline: float | None) -> None:
        is_mapped, began_s = name in self._writers.mapped, time.process_time()
        is_settled = not is_mapped and time.time_ns() - found.st_ctime_ns > SETTLED_NS
        is_lent = self._may_lend(name, found.st_ctime_ns)
        if former := self._seen.get(name):  # An error can leave the copy half done.
            self._seen[name] = former._replace(part=former.part._replace(stamp=""))
        with _opened(name) as original:
            if os.fstat(original).st_ino != found.st_ino:
                return
            with suppress(OSError):  # It needs the lock of the inode, which a write holds to its end.
                os.lseek(original, 0, os.SEEK_DATA)
            if is_lent:
                self._image.remove(name)
                self._image.changed[name] = None
            elif deadline is None:
                self._image.update(name, original, found)
            else:
                self._image.hold(name, original, found.st_size, deadline)
            attributes = {
                key: value.hex() for key, value in xattrs.read(f"/proc/self/fd/{original}", follow=True).items()
            }
            has_wal = sqlite_reader.has_wal(os.pread(original, 32, 0))
        rights = found.st_uid, found.st_gid, stat.S_IMODE(found.st_mode), attributes
        part = Part(name, found.st_size, found.st_mtime_ns, *rights, stamp_of(found), is_lent, is_mapped)
        self._seen[name] = _Seen(part, is_settled, found.st_ctime_ns, time.process_time() - began_s, has_wal)

    def _list(self, deadline: float | None = None) -> Listing:
        found = {}
        for place in self._places:
            with suppress(*_ABSENT), linkless.folder(places.folder_of(place)) as folder:
                names = (
                    [place + each for each in os.listdir(folder)] if places.is_folder(place) else places.family(place)
                )
                for name in names:
                    _check_time(deadline)
                    if self._belongs(place, name):
                        with suppress(FileNotFoundError):
                            found[name] = os.lstat(f"{folder}/{name.rpartition('/')[2]}")
        return {name: each for name, each in found.items() if stat.S_ISREG(each.st_mode)}

    def _belongs(self, place: str, name: str) -> bool:
        is_left_out = places.is_rebuilt(name) or places.matches(name, self._excluded)
        return bool(places.holding([place], name)) and not is_left_out

    def _flush(self, names: Collection[str]) -> None:
        """Bring the originals to the disk, so that a power cut cannot set them back behind their moment.

        It also protects mapped pages again. So the next write to one of them sets the time of its file.
        """
        for name in names:
            with suppress(OSError), _opened(name) as original:
                os.fdatasync(original)


@contextmanager
def _opened(name: str) -> Iterator[int]:
    with linkless.folder(places.folder_of(name)) as folder:
        path, flags = f"{folder}/{name.rpartition('/')[2]}", os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
        try:
            descriptor = os.open(path, flags | os.O_NOATIME)
        except PermissionError:
            descriptor = os.open(path, flags)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def await_next_time(files: Collection[os.stat_result], deadline: float | None) -> None:
    """Wait until a further write would give each of these files another time. Raise TooSlow."""
    # Some file systems have only whole seconds.
    ends = (each.st_ctime_ns + (0 if each.st_ctime_ns % _SECOND_NS else _SECOND_NS) for each in files)
    horizon_ns = time.time_ns() + _SECOND_NS  # A later time is from before a change of the clock.
    end_ns = max((each for each in ends if each <= horizon_ns), default=0)
    while 0 <= end_ns - time.clock_gettime_ns(COARSE_CLOCK) <= 2 * _SECOND_NS:
        _check_time(deadline)
        time.sleep(0.0005)


def _check_time(deadline: float | None) -> None:
    if deadline is not None and time.monotonic() > deadline:
        raise TooSlow

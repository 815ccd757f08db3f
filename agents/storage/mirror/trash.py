"""Keeps files outside the folders, but on their file system, so that each move is one rename.

    incoming/        what rsync has received
    aside/BATCH/     versions that no primary has seen. They stay until a person decides
    deleted/BATCH/   the bin: what the primary has deleted
    replaced/BATCH/  the bin: what the primary has replaced
    mass/            one note for each mass deletion
    taken/           the source's copies of its databases (`moment_source`)
    moment           the next state of a spare's databases (`redo_log`)

A batch has the files of one minute under their whole paths, in folders with the owners and modes of the real ones.
Its name has "-overruled" if a person has decided against these files with `--source`. They raise no warning.
A batch with "-database" or "-dbfolder" in its name has only one database, with all its files.
What version 0.3.0 has stored has one batch for each hour, in which all folders belong to root.

The bin keeps a file for a day, and a mass deletion for a week. If room is short, replaced files go first, and mass
deletions last. The shelf is in the state folder, or else at the top of the file system. Only root can enter it.
"""

import calendar
import errno
import hashlib
import itertools
import json
import math
import os
import re
import shutil
import stat
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import lru_cache
from pathlib import Path
from typing import Final, NamedTuple

from agents.common.linux import durable, xattrs
from agents.storage.mirror import mounts, tree
from agents.storage.mirror.scope import SHELF, Scope, parent_of
from agents.storage.moments import chunks

ASIDE, DELETED, REPLACED, INCOMING = "aside", "deleted", "replaced", "incoming"
TAKEN: Final = "taken"
BIN: Final = (REPLACED, DELETED)
BATCH_S: Final = 60
DELETED_S, MASS_S = 24 * 3600, 7 * 24 * 3600
BIN_SHARE: Final = 0.1
"""The bin takes at most this part of the file system."""
ROOMY, MAX_ROOMY_BYTES = 0.2, 20 << 30
"""The bin leaves this part free. A large disk is not short of room just because it is well used."""
TIGHT, MAX_TIGHT_BYTES = 0.05, 10 << 30
"""A mass deletion stays while this part is free. So does each deletion that may still become part of one."""
MAX_INODES: Final = 5_000_000
"""Both parts also apply to the inodes, of which at most so many are counted."""
RESERVE, MAX_RESERVE_BYTES = 0.02, 256 << 20
"""A transfer leaves this part free for the node's other work."""
MASS_WINDOW_S: Final = 600
MASS_FILES, MASS_MOST_FILES = 1000, 10
"""A mass deletion shrinks a folder by the first number of files, or by the second and by half."""
BURST_S: Final = 3
"""Removals with shorter pauses between them are one act."""
_NOTES: Final = "mass"
_OVERRULED: Final = "-overruled"
_OF_A_FILE, _OF_FOLDERS = "-database", "-dbfolder"
_COPYING, _REMOVING = "copying", "removing"
_PRIVATE: Final = 0o700
_MINUTE, _HOUR = "%Y-%m-%dT%H%MZ", "%Y-%m-%d-%Hh"
_BATCH: Final = re.compile(r"(?:(\d{4}-\d\d-\d\dT\d{4}Z)|(\d{4}-\d\d-\d\d-\d\dh))(?:-(\d+))?")
_LOCAL: Final = re.compile(r"ext[234]|xfs|btrfs|zfs|f2fs|bcachefs|jfs|tmpfs|overlay")
"""Shelves of former folders are sought on these file systems. A look at another one could hang."""


class NoRoom(OSError):
    """A transfer was not begun."""


class MassDeletion(NamedTuple):
    """`root` has shrunk by `files` between two times of this node's clock."""

    root: str
    since_s: float
    until_s: float
    files: int


class Batch(NamedTuple):
    """`number` orders the batches of one time. `has_rights`: its folders have the owners and modes of the real ones."""

    time_s: float
    number: int
    shelf: str
    part: str
    name: str
    has_rights: bool

    @property
    def path(self) -> str:
        return f"{self.shelf}/{self.part}/{self.name}"

    @property
    def is_database(self) -> bool:
        return _OF_A_FILE in self.name or self.has_whole_folders

    @property
    def has_whole_folders(self) -> bool:
        """Whether its database consists of all files of some folders."""
        return _OF_FOLDERS in self.name

    def belongs_to(self, mass: MassDeletion) -> bool:
        return self.part in BIN and mass.since_s - BATCH_S < self.time_s <= mass.until_s


class Deletions:
    """Recognizes mass deletions (sans-I/O). It compares sizes, so a busy queue that keeps its length is none."""

    def __init__(self) -> None:
        self._peaks: dict[str, deque[tuple[float, int, float]]] = {}
        self._open: dict[str, tuple[MassDeletion, int]] = {}

    def count(self, root: str, before: int, after: int, began_s: float, now_s: float) -> MassDeletion | None:
        """Note a removal that has changed the number of a root's files. Return the mass deletion that it is part of."""
        mass, peak = self._open.pop(root, (None, 0))
        if mass and began_s - mass.until_s <= BATCH_S and peak - after > mass.files:
            self._open[root] = (mass._replace(until_s=now_s, files=peak - after), peak)
            return self._open[root][0]
        peaks = self._peaks.setdefault(root, deque())
        while peaks and peaks[-1][1] <= before:
            peaks.pop()
        peaks.append((began_s, before, now_s))
        while began_s - peaks[0][0] > MASS_WINDOW_S:
            peaks.popleft()
        enough = after + min(MASS_FILES, max(MASS_MOST_FILES, after))
        if peaks[0][1] < enough:
            return None
        # It begins as late as possible, so that the ordinary deletions before it are no part of it.
        since_s, peak, _ = peaks.pop()
        while peaks and (peak < enough or since_s - peaks[-1][2] <= BURST_S):
            since_s, peak, _ = peaks.pop()
        peaks.clear()
        self._open[root] = (MassDeletion(root, since_s, now_s, peak - after), peak)
        return self._open[root][0]


class Trash:
    """The shelves of one resource. It reads the mount points once, so make a new one for each round."""

    def __init__(self, scope: Scope, home: Path, clock: Callable[[], float] = time.time) -> None:
        self._scope, self._home, self._clock = scope, os.path.realpath(home), clock
        self._points = mounts.mounted()
        self._known: dict[str, str] = {}

    def of(self, folder: str) -> str:
        """Return the shelf for the files in a folder."""
        if folder not in self._known:
            top = mounts.top_of(folder, self._points)
            self._known[folder] = self._home if top == mounts.top_of(self._home, self._points) else self._at(top)
        return self._known[folder]

    def existing(self) -> list[str]:
        """Return the shelves, also those of folders that are no longer mirrored."""
        folders = (*self._scope.roots, *filter(self._scope.has, self._points))
        present = [self._home, *map(self.of, folders)]
        former = [self._at(point) for point, kind in self._points.items() if _LOCAL.fullmatch(kind)]
        found: dict[tuple[int, int], str] = {}
        for shelf in (*present, *former):
            with suppress(OSError), tree.folder(shelf) as path:
                given = os.stat(path)
                if shelf in present or given.st_uid == os.geteuid():  # Anybody can make a folder in /tmp.
                    found.setdefault((given.st_dev, given.st_ino), shelf)
        return sorted(found.values())

    def with_files_aside(
        self, hides: Callable[[str, int], bool] = lambda *_: False, among: Sequence[str] = ()
    ) -> list[str]:
        """Return the places with files that a person has to decide about. `hides` gets former name and inode.

        `among`: the result of `existing`, if the caller has it.
        """

        def is_open(batch: Batch) -> bool:
            def skips(name: str, inode: int) -> bool:
                return hides(name.removeprefix(batch.path), inode)

            return _OVERRULED not in batch.name and not tree.is_empty(Scope((batch.path,)), batch.path, skips)

        return [f"{shelf}/{ASIDE}" for shelf in among or self.existing() if any(map(is_open, batches(shelf, ASIDE)))]

    def keep(self, path: str, name: str, part: str, *, overruled: bool = False) -> None:
        """Keep a file, a link or a folder without its content. Call this while its folders still exist. Raise OSError.

        A file gets a second name on the shelf. So its own name is never missing while it is replaced. Of a file that
        changes all the time, the bin keeps the first and the last version of each minute.
        """
        self._keep(path, name, part, self.of(parent_of(name)), self._begun() + _OVERRULED * overruled)

    def keep_database(
        self, entries: Sequence[tree.Entry], part: str, *, is_folder: bool, overruled: bool = False
    ) -> None:
        """Copy the files of a database into a batch of their own, which appears when it is whole. Raise OSError."""
        place = self.of(parent_of(entries[0].name))
        make_room(place, sum(each.room for each in entries))
        with entered(place) as shelf:
            shutil.rmtree(draft := f"{shelf}/{_COPYING}", ignore_errors=True)
            try:
                os.mkdir(draft, _PRIVATE)
                for each in entries:
                    with _mirrored(parent_of(each.name), draft, "/", durable=False) as folder:
                        _copy(each, f"{folder}/{each.name.rpartition('/')[2]}")
                for folder, _, _ in os.walk(draft):
                    durable.flush(Path(folder))
                mark = (_OF_FOLDERS if is_folder else _OF_A_FILE) + _OVERRULED * overruled
                _name_batch(draft, shelf, part, self._begun() + mark)
            finally:
                shutil.rmtree(draft, ignore_errors=True)

    def move_to_bin(self, batch: Batch) -> None:
        """Move a whole database that is set aside."""
        with tree.folder(batch.shelf) as shelf:
            mark = _OF_FOLDERS if batch.has_whole_folders else _OF_A_FILE
            _name_batch(f"{shelf}/{batch.part}/{batch.name}", shelf, REPLACED, self._begun() + mark)

    def keep_in_bin(self, batch: Batch, name: str) -> None:
        """Give a file that is set aside a second name in the bin."""
        with tree.folder(batch.path) as top, tree.reach(name, below=top) as path:
            self._keep(path, name, REPLACED, batch.shelf, self._begun(has_rights=batch.has_rights), top)

    def _begun(self, *, has_rights: bool = True) -> str:
        now_s = self._clock()
        return time.strftime(_MINUTE, time.gmtime(now_s)) if has_rights else time.strftime(_HOUR, time.localtime(now_s))

    def _keep(self, path: str, name: str, part: str, place: str, begun: str, below: str = "/") -> None:
        is_folder = stat.S_ISDIR(os.lstat(path).st_mode)
        with entered(place) as shelf:
            for number in itertools.count(1):
                batch = f"/{part}/{begun}" + (f"-{number}" if number > 1 else "")
                with (
                    suppress(FileExistsError, _Taken),
                    tree.folder(batch, below=shelf, create=_PRIVATE) as top,
                    _mirrored(name if is_folder else parent_of(name), top, below, durable=part == ASIDE) as folder,
                ):
                    if not is_folder:
                        kept = f"{folder}/{name.rpartition('/')[2]}"
                        if part in BIN and number > 1:
                            with suppress(FileNotFoundError, IsADirectoryError):
                                os.unlink(kept)
                        os.link(path, kept, follow_symlinks=False)
                    return

    def hold(self, mass: MassDeletion) -> bool:
        """Keep what the bin has got during a mass deletion for a week. Return whether this one is new."""
        name = f"{mass.since_s:.3f}-{hashlib.sha256(os.fsencode(mass.root)).hexdigest()[:8]}"
        new = []
        for shelf in self.existing():
            with suppress(OSError), entered(shelf) as path, tree.folder(_NOTES, below=path, create=_PRIVATE) as notes:
                new.append(not os.path.exists(f"{notes}/{name}"))
                Path(notes, ".new").write_text(json.dumps(mass))
                os.rename(f"{notes}/.new", f"{notes}/{name}")
        return bool(new) and all(new)

    def _at(self, top: str) -> str:
        return f"{top.rstrip('/')}/{SHELF}/{os.path.basename(self._home)}"


def batches(shelf: str, *parts: str) -> list[Batch]:
    """Return the batches in some parts of a shelf, oldest first."""
    found = []
    for part in parts:
        with suppress(*tree.ABSENT), tree.folder(f"{shelf}/{part}") as path:
            for name in os.listdir(path):
                time_s, number, has_rights = _read_name(re.sub(f"{_OVERRULED}|{_OF_A_FILE}|{_OF_FOLDERS}", "", name))
                with suppress(FileNotFoundError):
                    found.append(
                        Batch(time_s or os.lstat(f"{path}/{name}").st_mtime, number, shelf, part, name, has_rights)
                    )
    return sorted(found)


def mass_deletions(shelf: str) -> dict[str, MassDeletion]:
    """Return the mass deletions that a shelf holds, by the names of their notes."""
    found = {}
    with suppress(*tree.ABSENT), tree.folder(f"{shelf}/{_NOTES}") as path:
        for name in sorted(os.listdir(path)):
            with suppress(OSError, ValueError, TypeError), tree.opened(f"/{name}", path) as file:
                root, since_s, until_s, files = json.load(file)[:4]
                found[name] = MassDeletion(str(root), float(since_s), float(until_s), int(files))
    return found


@contextmanager
def incoming(shelf: str, size: int) -> Iterator[str]:
    """Yield an empty folder with room for so many bytes. Raise OSError."""
    with entered(shelf) as path:
        shutil.rmtree(place := f"{path}/{INCOMING}", ignore_errors=True)
        make_room(shelf, size)
        os.mkdir(place, _PRIVATE)
        try:
            yield place
        finally:
            shutil.rmtree(place, ignore_errors=True)


def make_room(shelf: str, size: int) -> None:
    """Empty the bin as far as so many bytes need it. Raise NoRoom if they cannot fit; then the bin stays as it is."""
    with entered(shelf) as path:
        usage = shutil.disk_usage(path)
        lacking = size + min(usage.total * RESERVE, MAX_RESERVE_BYTES) - usage.free
        if size and (lacking <= 0 or lacking <= sum(_blocks(each.path) for each in batches(shelf, *BIN))):
            if usage.free - size < _roomy_bytes(usage.total):
                tidy(shelf, size, skipped_s=math.inf)
            lacking -= shutil.disk_usage(path).free - usage.free
        if size and lacking > 0:
            raise NoRoom(errno.ENOSPC, f"{size} bytes do not fit into the file system of {shelf}")


def tidy(shelf: str, needed: int = 0, now_s: float | None = None, *, skipped_s: float = 0) -> None:
    """Remove from the bin what is old, or whose room is needed. Files that are set aside are never removed.

    `skipped_s`: the clock has jumped ahead by so much.
    """
    now_s = time.time() if now_s is None else now_s
    with suppress(*tree.ABSENT), tree.folder(shelf) as path:
        masses = mass_deletions(shelf)
        for name in [name for name, each in masses.items() if now_s - skipped_s - each.until_s > MASS_S]:
            del masses[name]
            os.unlink(f"{path}/{_NOTES}/{name}")
        plain, precious = [], []
        for batch in sorted(batches(shelf, *BIN), key=lambda each: BIN.index(each.part)):
            age_s = now_s - batch.time_s - BATCH_S
            if any(map(batch.belongs_to, masses.values())) or (batch.part == DELETED and age_s < MASS_WINDOW_S):
                precious.append(batch)
            elif age_s - skipped_s > DELETED_S:
                remove(batch)
            else:
                plain.append(batch)
        usage = shutil.disk_usage(path)
        taken = sum(_closed_blocks(each.path) for each in plain if now_s - each.time_s > 2 * BATCH_S)
        _shrink(plain, max(_roomy_bytes(usage.total) + needed - usage.free, taken - usage.total * BIN_SHARE), ROOMY)
        tight = min(usage.total * TIGHT, MAX_TIGHT_BYTES)
        _shrink(precious, tight + needed - shutil.disk_usage(path).free, TIGHT, gently=True)


def remove(batch: Batch) -> None:
    with suppress(*tree.ABSENT), tree.reach(batch.path) as path, tree.folder(batch.shelf) as shelf:
        doomed = path
        if batch.is_database:  # A crash must not leave a part of it in the list.
            shutil.rmtree(f"{shelf}/{_REMOVING}", ignore_errors=True)
            with suppress(OSError):
                os.rename(path, f"{shelf}/{_REMOVING}")
                doomed = f"{shelf}/{_REMOVING}"
        shutil.rmtree(doomed, ignore_errors=True)


def give_rights(path: str, owner: int, group: int, mode: int, attributes: dict[str, bytes]) -> None:
    """Give a file or a folder exactly these rights. It may have inherited others. `path` is followed."""
    os.chown(path, owner, group)
    with suppress(OSError):  # Not each file system has extended attributes.
        for name in {*xattrs.names(path, follow=True)} - {*attributes, "security.selinux"}:
            os.removexattr(path, name)
    for name, value in attributes.items():
        os.setxattr(path, name, value)
    os.chmod(path, stat.S_IMODE(mode))


@contextmanager
def entered(shelf: str) -> Iterator[str]:
    """Yield a path to a shelf, which is made if it is missing."""
    with tree.folder(shelf, create=_PRIVATE) as path:
        found = os.stat(path)
        if found.st_uid != os.geteuid() or found.st_mode & 0o077:  # As after a `chown -R` of the file system.
            os.chown(path, os.geteuid(), -1)
            os.chmod(path, _PRIVATE)
        yield path


def _copy(entry: tree.Entry, path: str) -> None:
    with tree.opened(entry.name) as original, open(path, "xb", buffering=0) as own:
        own.truncate(entry.size)
        for offset in chunks.with_data(original.fileno(), entry.size):
            chunks.write(own.fileno(), offset, chunks.read(original.fileno(), offset, entry.size))
        given, attributes = os.fstat(original.fileno()), xattrs.read(f"/proc/self/fd/{original.fileno()}", follow=True)
        give_rights(path, given.st_uid, given.st_gid, given.st_mode, attributes)
        os.utime(path, ns=(entry.mtime_ns, entry.mtime_ns))
        os.fsync(own.fileno())


def _name_batch(path: str, shelf: str, part: str, begun: str) -> None:
    with tree.folder(part, below=shelf, create=_PRIVATE) as folder:
        names = (f"{folder}/{begun}" + (f"-{number}" if number > 1 else "") for number in itertools.count(1))
        os.rename(path, next(each for each in names if not os.path.lexists(each)))
        durable.flush(Path(folder))
    durable.flush(Path(shelf))


class _Taken(Exception):
    """A batch has a file where a folder is needed."""


@contextmanager
def _mirrored(name: str, top: str, below: str, *, durable: bool) -> Iterator[str]:
    """Yield the folder that stands for a real one in a batch. Missing ones get the rights of the real ones.

    `durable`: flush it afterwards, because the caller is about to remove the only other name of a file.
    """
    with ExitStack() as held:
        try:
            path = held.enter_context(tree.folder(name, below=top))
        except NotADirectoryError:
            raise _Taken from None
        except FileNotFoundError:
            path = _make_mirrors(name, top, below, held)
        yield path
        if durable:
            os.fsync(int(path.rpartition("/")[2]))


def _make_mirrors(name: str, top: str, below: str, held: ExitStack) -> str:
    real, path = below, top
    with ExitStack() as models:
        for part in filter(None, name.split("/")):
            real = models.enter_context(tree.folder(part, below=real))
            if is_new := not os.path.lexists(f"{path}/{part}"):
                os.mkdir(f"{path}/{part}", _PRIVATE)
            path = held.enter_context(tree.folder(part, below=path))
            if is_new:
                given = os.stat(real)
                with suppress(OSError):  # The file matters more. A folder above may be on another file system.
                    give_rights(path, given.st_uid, given.st_gid, given.st_mode, tree.attributes(f"{real}/."))
    return path


@lru_cache(maxsize=1 << 14)
def _read_name(name: str) -> tuple[float, int, bool]:
    """Return time, number and `has_rights` of a batch. The time is 0 for a folder that a person has made."""
    with suppress(ValueError):
        if (found := _BATCH.fullmatch(name)) and found[1]:
            return calendar.timegm(time.strptime(found[1], _MINUTE)), int(found[3] or 1), True
        if found:
            return time.mktime(time.strptime(found[2], _HOUR)), int(found[3] or 1), False
    return 0, 1, False


def _roomy_bytes(total: int) -> float:
    return min(total * ROOMY, MAX_ROOMY_BYTES)


def _sizes(top: str) -> Iterator[tuple[str, os.stat_result]]:
    for path, _ in tree.paths(Scope((top,))):
        with suppress(FileNotFoundError):
            yield path, os.lstat(path)


def _blocks(top: str) -> int:
    """Return the bytes that a removal frees."""
    return sum(512 * each.st_blocks for _, each in _sizes(top) if each.st_nlink == 1 or stat.S_ISDIR(each.st_mode))


_closed_blocks: Final = lru_cache(maxsize=1 << 14)(_blocks)


def _shrink(given: list[Batch], excess: float, free_inodes: float, *, gently: bool = False) -> None:
    """Remove batches until `excess` bytes, and this part of the inodes, are free. `gently`: file by file."""
    for batch in given:
        counts = os.statvfs(batch.shelf)
        if counts.f_favail >= min(counts.f_files, MAX_INODES) * free_inodes:
            if excess <= 0:
                return
            if batch.is_database:  # A part of it would be worse than nothing.
                excess -= _blocks(batch.path)
            for path, found in () if batch.is_database else _sizes(batch.path):
                if not stat.S_ISDIR(found.st_mode) and found.st_nlink == 1:
                    excess -= 512 * found.st_blocks
                    with suppress(FileNotFoundError):
                        os.unlink(path)
                    if gently and excess <= 0:
                        return
        remove(batch)

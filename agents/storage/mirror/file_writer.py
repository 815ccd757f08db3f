"""Changes the files of a spare. Only `redo_log` does so, too, for the databases.

A file reaches the disk before it gets its name, and its name before its row in the ledger. A row goes before its file.
So after a power cut no file is torn, and the ledger lists nothing that is missing.

A version that the source has had goes to the bin, also under another name. Any other is set aside, and stays in its
place if that fails. `keeping` decides which it is.
"""

import errno
import os
from collections.abc import Collection, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from functools import cached_property
from typing import Final

from agents.common.linux.syscalls import by_library
from agents.storage.mirror import keeping, local_edits, trash, tree
from agents.storage.mirror.local_copy import LocalCopy, row_for
from agents.storage.mirror.rules import Row
from agents.storage.mirror.scope import Scope, parent_of
from agents.storage.mirror.transfer import sparse_files
from agents.storage.mirror.trash import ASIDE, DELETED, REPLACED, Trash
from agents.storage.mirror.tree import Entry

FLUSH_EACH: Final = 50
"""For more files than this, one flush of the whole file system is faster."""
MAX_GROWN_BYTES: Final = 1 << 20
"""The bin does not keep a larger file that has only grown, or has only got other rights."""
_AT_FDCWD, _NO_REPLACE = -100, 1


class Placer:
    """Works for one round of a source with this term and this history. `failed`: files that have failed before.

    `seen`: the rows of another spare from which the files come. They keep its terms and ticks.
    """

    def __init__(
        self,
        copy: LocalCopy,
        term: str,
        history: Mapping[str, int],
        failed: Collection[str] = (),
        *,
        seen: Mapping[str, Row] | None = None,
    ) -> None:
        self._copy, self._term, self._history, self._failed = copy, term, history, failed
        self._seen = seen or {}
        self.strangers: set[str] = set()

    @cached_property
    def shelves(self) -> Trash:
        return Trash(self._copy.scope, self._copy.home, self._copy.clock.epoch_s)  # An idle round needs none.

    def install(self, entries: Sequence[Entry], staged: str, tick: int) -> dict[str, str]:
        """Move received files to their places, folders first.

        Return those that are not there, with the cause. It is empty if the file or its folder is missing.
        """
        flush([each.name for each in entries if each.kind == tree.FILE], staged)
        lacking = {pair: tree.strangers(*pair) for pair in {(each.owner, each.group) for each in entries}}
        self.strangers.update(*lacking.values())
        rows: dict[str, Row] = {}
        causes = {}
        with self._copy.lock:
            self._copy.check_ground()
            for entry in entries:
                try:
                    if placed := self._place(entry, staged):
                        # Without an origin, each full comparison tries the owner again.
                        origin = "" if lacking[entry.owner, entry.group] else entry.version
                        rows[entry.name] = self._row(placed, tick, origin)
                except tree.ABSENT:
                    continue
                except OSError as error:
                    causes[entry.name] = tree.cause_of(error)
            flush({*map(parent_of, rows), *(name for name, row in rows.items() if row.mtime is None)})
            self._copy.received(rows)
        return {each.name: causes.get(each.name, "") for each in entries if each.name not in rows}

    def move(self, entries: Mapping[str, Entry], tick: int, staying: Collection[str] = ()) -> set[str]:
        """Rename files to the entries that have their content. Return the new names of those for which that works.

        `staying`: the former names to which the databases may still refer. They stay until the source deletes them.
        """
        with self._copy.lock:
            self._copy.check_ground()
            rows = {old: row for old, entry in entries.items() if (row := self._movable(old, entry))}
            linked = self._link({old: entries[old] for old in rows if old in staying}, tick)
            rows = {old: row for old, row in rows.items() if old not in staying}
            self._copy.received(dict.fromkeys(rows))
            placed: dict[str, Row] = {}
            for old, row in rows.items():
                entry = entries[old]
                try:
                    with self._changing(old) as former, self._changing(entry.name) as path:
                        # A program such as logrotate may have given either name to another file since the look.
                        rename_to_free(former, path)
                        found = tree.entry_at(path, entry.name)
                        if found and local_edits.identity(found.stamp) == local_edits.identity(row.stamp):
                            placed[entry.name] = self._row(found, tick, entry.version)
                except OSError:
                    if tree.look(old):
                        placed[old] = row
            flush(set(map(parent_of, (*rows, *placed))))
            self._copy.received(placed)
            # The source names them as gone only at the end of the round, and may fail before it.
            moved = {old: placed[new] for old in rows if (new := entries[old].name) in placed}
            self._copy.note_deleted({old: self._copy.notes.moment(row) for old, row in moved.items()})
        return linked | (placed.keys() - rows.keys())

    def _link(self, entries: Mapping[str, Entry], tick: int) -> set[str]:
        """Give files a further name. Return the names for which that works; the others are transferred."""
        rows: dict[str, Row] = {}
        for old, entry in entries.items():
            with suppress(OSError), tree.reach(old) as former, self._changing(entry.name) as path:
                before = tree.entry_at(former, old)
                os.link(former, path, follow_symlinks=False)
                found = tree.entry_at(path, entry.name)
                if before and found and _is_same_file(found, before):
                    self._copy.twins.setdefault(found.inode, set()).update((old, entry.name))
                    rows |= self._restamped(before) | {entry.name: self._row(found, tick, entry.version)}
        flush(set(map(parent_of, rows)))
        self._copy.received(rows)
        return rows.keys() - entries.keys()

    def _restamped(self, before: Entry) -> dict[str, Row]:
        """Return new rows for the twins of a file. A name that comes or goes changes the stamp of each other one."""
        rows = {}
        for name in self._copy.twins.get(before.inode, ()):
            row, found = self._copy.ledger.row(name), tree.look(name)
            if row and found and row.stamp == before.stamp and _is_same_file(found, before):
                rows[name] = row._replace(stamp=found.stamp)
        return rows

    def _drop_twin(self, path: str, found: Entry) -> bool:
        """Remove the former name of a renamed file, and return True. The bin needs no file that is still there."""
        twins = self._copy.twins
        if found.name not in twins.get(found.inode, ()):
            return False
        twins[found.inode].remove(found.name)
        if has_twin := bool(self._restamped(found)):
            os.unlink(path)
            self._copy.received(self._restamped(found))
        if len(twins[found.inode]) < 2:
            del twins[found.inode]
        return has_twin

    def remove(self, entries: Sequence[Entry]) -> dict[str, str]:
        """Remove files of one root, and their folders, which come first. Return those that stay, with the cause."""
        copy, causes, began_s = self._copy, {}, self._copy.clock.epoch_s()
        with copy.lock:
            rows = {each.name: copy.ledger.row(each.name) for each in entries}
            copy.received(dict.fromkeys(rows))
            binned = 0
            for name in reversed(rows):
                try:
                    binned += self._remove(name, rows[name])
                except tree.ABSENT:
                    continue
                except OSError as error:
                    causes[name] = tree.cause_of(error)
            flush(set(map(parent_of, rows)))
            copy.ledger.write((name, rows[name]) for name in causes)
            if binned:
                root = copy.scope.root_of(entries[0].name)
                left = copy.ledger.count_files(root)
                mass = copy.deletions.count(root, left + binned, left, began_s, self._copy.clock.epoch_s())
                if mass and self.shelves.hold(mass):
                    copy.mass_deletions.append(mass)
        return causes

    def is_known(self, found: Entry) -> bool:
        """Return whether the source has had this version of a file."""
        with tree.reach(found.name) as path:
            return self._is_known(path, found, self._copy.ledger.row(found.name))

    def keep_database(self, entries: Sequence[Entry], part: str, *, is_folder: bool) -> None:
        """Keep a copy of all files of a database. Raise OSError if they cannot be set aside."""
        overruled = part == ASIDE and self._copy.is_overruled(entries[0].name)
        try:
            self.shelves.keep_database(entries, part, is_folder=is_folder, overruled=overruled)
        except OSError:
            if part == ASIDE:
                raise

    def keep_deleted(self, found: Entry) -> None:
        """Give the bin a file that a moment is about to delete."""
        with tree.reach(found.name) as path:
            self._keep(path, found, None, DELETED)

    def _row(self, entry: Entry, tick: int, origin: str) -> Row:
        seen = self._seen.get(entry.name)
        return row_for(entry, seen.term, seen.tick, origin) if seen else row_for(entry, self._term, tick, origin)

    def _movable(self, old: str, entry: Entry) -> Row | None:
        found, row = tree.look(old), self._copy.ledger.row(old)
        if found is None or row is None or row.stamp != found.stamp or tree.look(entry.name):
            return None
        return row if entry.version in (found.version, row.origin) else None

    def _remove(self, name: str, row: Row | None) -> bool:
        """Return whether a file has gone to the bin."""
        with self._changing(name) as path:
            if (found := tree.entry_at(path, name)) is None:
                os.unlink(path)
                return False
            if self._drop_twin(path, found):
                return False
            known = found.kind == tree.FOLDER or self._is_known(path, found, row)
            self._keep(path, found, row, DELETED if known else ASIDE)
            if found.kind == tree.FOLDER:
                self._remove_folder(path, found)
                return False
            os.unlink(path)
            return known

    def _remove_folder(self, path: str, found: Entry) -> None:
        try:
            os.rmdir(path)
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.EBUSY):
                raise
            # It has files that are left out, or it is a mount point.
            self._copy.received({found.name: row_for(found, self._term, 0)})

    def _place(self, entry: Entry, staged: str) -> Entry | None:
        name = entry.name
        if name in self._copy.scope.roots:
            _make_parents(name, staged)
        with self._changing(name) as path, tree.reach(name, below=staged) as new:
            old, fresh = tree.entry_at(path, name), tree.entry_at(new, name)
            if fresh is None or fresh.kind != entry.kind:
                return None
            if old and (old.kind == tree.FOLDER) != (fresh.kind == tree.FOLDER):
                if causes := self.remove(list(tree.walk(Scope((name,))))):
                    raise OSError(min(causes.values()))
            elif old and old.kind != tree.FOLDER:
                is_contained = _has_all_of(fresh, old, staged)
                if is_contained and old.version == fresh.version:  # It may be locked.
                    flush([name] if old.kind == tree.FILE else [])
                    return old
                self._keep_replaced(path, old, is_contained=is_contained)
            if fresh.kind == tree.FOLDER:
                _make_like(new, name)
                set_time(entry)
            else:
                os.rename(new, path)
            placed = tree.entry_at(path, name)
            untouched = placed and (placed.kind == tree.FOLDER or placed.version == fresh.version)
            return placed if untouched else None

    def _keep_replaced(self, path: str, old: Entry, *, is_contained: bool) -> None:
        """`is_contained`: the new version has all of the old one's content."""
        row = self._copy.ledger.row(old.name)
        if not is_contained:
            self._keep(path, old, row, REPLACED if self._is_known(path, old, row) else ASIDE)
        elif old.size <= MAX_GROWN_BYTES:
            self._keep(path, old, row, REPLACED)

    def _is_known(self, path: str, found: Entry, row: Row | None) -> bool:
        name, former = self._copy.displaced.get(local_edits.identity(found.stamp), (found.name, None))
        facts = keeping.Found(
            found.stamp,
            found.size,
            found.mtime_ns / 1e9,
            row,
            row_before_rename=former if name != found.name else None,
            has_failed=found.name in self._failed,
            names=os.lstat(path).st_nlink,
        )
        return keeping.may_go_to_bin(facts, self._history, was_leading=self._copy.notes.leading)

    def _keep(self, path: str, found: Entry, row: Row | None, part: str) -> None:
        overruled = part == ASIDE and self._copy.is_overruled(found.name)
        if part == ASIDE and not overruled and (row is None or row.stamp != found.stamp):
            self._copy.rotations.add(found)
        try:
            self.shelves.keep(path, found.name, part, overruled=overruled)
        except OSError:
            if part == ASIDE:
                raise

    def _changing(self, name: str) -> AbstractContextManager[str]:
        return tree.changing(name, keeps_time=name not in self._copy.scope.roots)


def rename_to_free(old: str, new: str) -> None:
    """Rename a file or a folder. Raise FileExistsError if the new name is taken."""
    try:
        by_library("renameat2", _AT_FDCWD, os.fsencode(old), _AT_FDCWD, os.fsencode(new), _NO_REPLACE)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOSYS):  # ZFS has this flag only since 2.2.
            raise
        if os.path.isdir(old) and not os.path.islink(old):
            os.rename(old, new)  # That can only replace an empty folder.
        else:
            os.link(old, new, follow_symlinks=False)
            os.unlink(old)


def set_time(entry: Entry) -> None:
    with suppress(*tree.ABSENT), tree.folder(entry.name) as path:
        os.utime(path, ns=(entry.mtime_ns, entry.mtime_ns))


def cut_to(entry: Entry, staged: str, checksum: str) -> bool:
    """Give a file that has grown during its transfer its former size. Return whether it has the former content."""
    found = tree.look(entry.name, staged)
    if not found or found.kind != tree.FILE or tree.checksum(entry.name, entry.size, staged) != checksum:
        return False
    with tree.reach(entry.name, below=staged) as path:
        os.truncate(path, entry.size)
        os.utime(path, ns=(entry.mtime_ns, entry.mtime_ns))
    return True


def _is_same_file(one: Entry, other: Entry) -> bool:
    return local_edits.identity(one.stamp) == local_edits.identity(other.stamp)


def _has_all_of(fresh: Entry, old: Entry, staged: str) -> bool:
    """Return whether a received file is equal to the present one, or has only grown."""
    if tree.LINK in (old.kind, fresh.kind):
        return (old.kind, old.traits) == (fresh.kind, fresh.traits)
    own = sparse_files.digest(old.name, old.size) if old.size <= fresh.size else ""
    return bool(own) and own == sparse_files.digest(old.name, old.size, staged)


def _make_parents(name: str, staged: str) -> None:
    """Make the missing folders above a root. rsync has sent the source's, because they are part of the path."""
    if (parent := parent_of(name)) != "/" and tree.look(parent) is None:
        _make_parents(parent, staged)
        with tree.reach(parent, below=staged) as model:
            _make_like(model, parent)
        flush([parent, parent_of(parent)])


def _make_like(model: str, name: str) -> None:
    """Give a folder what rsync has given to its model."""
    given, attributes = os.lstat(model), tree.attributes(model)
    with tree.reach(name) as place, suppress(FileExistsError):
        os.mkdir(place, 0o700)
    with tree.folder(name) as path:
        trash.give_rights(path, given.st_uid, given.st_gid, given.st_mode, attributes)


def flush(names: Collection[str], below: str = "/") -> None:
    """Bring files and folders to the disk."""
    flushed = set()
    for name in names:
        with suppress(*tree.ABSENT), tree.reach(name, below=below) as path:
            if os.path.islink(path):  # It has taken the place of a folder.
                continue
            descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
            try:
                if len(names) <= FLUSH_EACH:
                    os.fsync(descriptor)
                elif (device := os.fstat(descriptor).st_dev) not in flushed:
                    by_library("syncfs", descriptor)
                    flushed.add(device)
            finally:
                os.close(descriptor)

"""Puts kept files back into the folders of the primary.

Theory of operation. This runs on the primary. It asks each node that keeps something for its items, chooses one version
of each name, and lets rsync copy these to the shelf beside their place. From there one rename makes each file appear,
as if the application had written it, and the mirror sends it to the spares. An item leaves its shelf only when the file
is on the primary's disk. What was set aside then stays in the bin for a day.

A database is restored with all its files or not at all, and only while no program has it open. The present one goes to
the bin first, also as a whole.

The application owns the folders, and this code runs as root. So no link is followed, and a folder gets its rights
before it gets its name.
"""

import fcntl
import os
import shutil
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Final, NamedTuple, Protocol

from agents.common.foreign_text import printable
from agents.common.linux import xattrs
from agents.common.linux.syscalls import by_library
from agents.common.process import programs
from agents.storage.mirror import embedded_databases, kept_files, trash, tree
from agents.storage.mirror.databases import kept_databases, moment_spare
from agents.storage.mirror.databases.kept_databases import KeptDatabase
from agents.storage.mirror.file_writer import rename_to_free
from agents.storage.mirror.kept_files import Item, Selection
from agents.storage.mirror.scope import Scope, order_of, parent_of
from agents.storage.mirror.transfer import rsync
from agents.storage.mirror.transfer.connection import Link
from agents.storage.mirror.trash import ASIDE, Batch, Trash
from agents.storage.moments import places

CHUNK_FILES, CHUNK_BYTES = 2000, 256 << 20
MAX_NAMED: Final = 20
"""So many of the files that were left out are named."""
RESTORED, SAME, EXISTS, OUTSIDE, FAILED = "restored", "same", "exists", "outside", "failed"
_STAGE: Final = "restoring"


class Giver(Protocol):
    """A node that keeps items."""

    def items(self) -> list[Item]: ...

    def copy(self, chosen: Sequence[Item], into: str) -> str:
        """Copy items with their whole paths into a folder. Return rsync's complaint, if it has one."""

    def release(self, done: Sequence[Item]) -> None:
        """Take items off their shelves."""


class Here:
    def __init__(self, store: Trash, wanted: Selection) -> None:
        self._store, self._wanted = store, wanted

    def items(self) -> list[Item]:
        return list(kept_files.items(self._store, self._wanted))

    def copy(self, chosen: Sequence[Item], into: str) -> str:
        names = b"".join(os.fsencode(each.path) + b"\0" for each in chosen)
        command = ("rsync", "-ldogtpAXRS", *xattrs.RSYNC_FILTERS, "--from0", "--files-from=-", "/", ".")
        return programs.try_run(command, text=names, cwd=into).stderr.partition("\n")[0]

    def release(self, done: Sequence[Item]) -> None:
        for batch in {each.batch for each in done if each.batch.is_database}:
            with suppress(OSError):
                (self._store.move_to_bin if batch.part == ASIDE else trash.remove)(batch)
        for item in (each for each in done if not each.batch.is_database):
            with suppress(OSError):  # It stays where it is.
                if item.batch.part == ASIDE and item.entry.kind != tree.FOLDER:
                    self._store.keep_in_bin(item.batch, item.entry.name)
                kept_files.forget(item)


class There:
    """Another node, which runs `serve`. Items are named by their number, so it gives nothing that it has not listed."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._numbers: dict[Item, int] = {}

    def items(self) -> list[Item]:
        given = (Item(tree.Entry(*entry), Batch(*batch)) for entry, batch in self._link.receive()["items"])
        self._numbers = {item: number for number, item in enumerate(given)}
        return list(self._numbers)

    def copy(self, chosen: Sequence[Item], into: str) -> str:
        self._link.send(copy=[self._numbers[each] for each in chosen])
        complaint = rsync.receive(self._link, into)
        return str(self._link.receive()["complaint"]) or complaint

    def release(self, done: Sequence[Item]) -> None:
        self._link.send(release=[self._numbers[each] for each in done])
        self._link.receive()

    def end(self) -> None:
        self._link.send()


def serve(link: Link, own: Here) -> None:
    """Answer the requests of `There`."""
    link.send(items=(found := own.items()))
    while request := link.receive():
        if "copy" in request:
            link.send(complaint=rsync.send(link, [found[each].path for each in request["copy"]]))
        else:
            own.release([found[each] for each in request["release"]])
            link.send()


class RestoreRequest(NamedTuple):
    """`since_s`: take the versions of this time, not the newest. `to`: a new folder to copy the items into."""

    overwrite: bool = False
    since_s: int = 0
    to: str = ""


class Restorer:
    def __init__(self, scope: Scope, store: Trash, wish: RestoreRequest) -> None:
        self._scope, self._store, self._wish = scope, store, wish
        self._counts: Counter[str] = Counter()
        self._left_out: list[dict[str, str]] = []
        self._guessed = False

    def run(self, givers: Mapping[str, Giver]) -> dict[str, Any]:
        """Restore all items of these nodes, and return what has become of them. Raise OSError."""
        found = [(node, item) for node, giver in givers.items() for item in giver.items()]
        databases = kept_databases.choose(found, self._wish.since_s)
        held = {place for each in databases for place in each.places}
        found = [each for each in found if not (each[1].batch.is_database or places.holding(held, each[1].entry.name))]
        best = _chosen(found, self._wish.since_s)
        others = [each for each in found if each[1].batch.part == ASIDE and best.get(each[1].entry.name) != each]
        if self._wish.to and (best or databases):
            _make_empty(self._wish.to)
        for database in databases:
            self._restore_database(givers[database.node], database)
        # Another node may have set aside the same version. If it differs, it stays for a person.
        for chosen, overwrite in ((list(best.values()), self._wish.overwrite), (others, False)):
            for node, giver in givers.items():
                self._restore(giver, [item for holder, item in chosen if holder == node], overwrite=overwrite)
        counts = {each: self._counts[each] for each in (RESTORED, SAME, EXISTS, OUTSIDE, FAILED)}
        return {**counts, "left_out": self._left_out, "guessed_rights": self._guessed}

    def _restore(self, giver: Giver, given: list[Item], *, overwrite: bool) -> None:
        needed = [
            each
            for each in sorted(given, key=lambda each: order_of(each.entry.name))
            if self._is_needed(each, overwrite)
        ]
        for shelf, chunk in self._chunks(needed):
            with _stage(shelf) as stage:
                complaint = giver.copy(chunk, stage)
                _flush(stage)
                done = [each for each in chunk if self._try(each, stage, complaint, overwrite=overwrite)]
                _flush(stage)
            if not self._wish.to:
                giver.release(done)

    def _restore_database(self, giver: Giver, database: KeptDatabase) -> None:
        with _stage(self._store.of(parent_of(self._wish.to + database.items[0].entry.name))) as stage:
            try:
                outcome, why = self._put_database(giver, database, stage)
            except OSError as error:
                outcome, why = FAILED, tree.cause_of(error)
        for item in database.items:
            self._count(item, outcome, why)
        if outcome == RESTORED and not self._wish.to:
            giver.release(database.items)

    def _put_database(self, giver: Giver, database: KeptDatabase, stage: str) -> tuple[str, str]:
        """Return the outcome for all its files, and the reason if they are left out."""
        wish, names = self._wish, [each.entry.name for each in database.items]
        if not all(Scope((name,)).has(name) and (wish.to or self._scope.root_of(name)) for name in names):
            return OUTSIDE, "its database is in none of the mirrored folders"
        present = {} if wish.to else moment_spare.files_of(self._scope, database.places)
        if database.is_in_bin and present and max(each.ctime_ns for each in present.values()) < wish.since_s * 10**9:
            return SAME, ""
        if any(map(tree.has_writer, present)):
            return FAILED, "its database is open; stop the service first"
        if present and not wish.overwrite:
            return EXISTS, "another state of its database is there, and a database is only replaced as a whole"
        complaint = giver.copy(database.items, stage)
        fresh = {each: tree.look(each.path, stage) for each in database.items}
        if not all(entry and (entry.kind, entry.size) == (tree.FILE, each.entry.size) for each, entry in fresh.items()):
            return FAILED, complaint or "a file of its database is no longer kept"
        _flush(stage)
        self._clear(present, is_folder=database.items[0].batch.has_whole_folders)
        for item in database.items:
            self._make_folders(item, parent_of(item.entry.name), stage)
            with tree.reach(wish.to + item.entry.name) as path, tree.reach(item.path, below=stage) as new:
                rename_to_free(new, path)
        _flush(stage)
        return RESTORED, ""

    def _clear(self, present: Mapping[str, tree.Entry], *, is_folder: bool) -> None:
        """Move a database to the bin. A journal that stayed would be applied to the restored one."""
        if kept := [each for name, each in present.items() if not places.is_rebuilt(name)]:
            self._store.keep_database(kept, trash.REPLACED, is_folder=is_folder)
        if any(map(tree.has_writer, present)):
            raise OSError("its database was opened meanwhile; stop the service first")
        for name in present:
            with tree.reach(name) as path:
                os.unlink(path)

    def _is_needed(self, item: Item, overwrite: bool) -> bool:
        """Return whether an item has to be fetched. If not, count it."""
        entry = item.entry
        if not Scope((entry.name,)).has(entry.name) or not (self._wish.to or self._scope.root_of(entry.name)):
            return self._count(item, OUTSIDE, "it is in none of the mirrored folders")
        try:
            present = tree.look(self._wish.to + entry.name)
        except OSError as error:
            return self._count(item, FAILED, error.strerror or str(error))
        if present and item.batch.part != ASIDE and present.ctime_ns < self._wish.since_s * 10**9:
            return self._count(item, SAME, "")  # It has not changed since then. A spare has only heard of it late.
        if not self._wish.to and _harms_store(entry.name, overwrite):
            return self._count(item, FAILED, "it would corrupt a database that is there; copy it with --to")
        if present is None or overwrite or (present.kind, present.size) == (entry.kind, entry.size):
            return True
        return self._count(item, EXISTS, f"another {present.kind} has this name")

    def _chunks(self, given: Sequence[Item]) -> Iterator[tuple[str, list[Item]]]:
        chunk: list[Item] = []
        shelf, size = "", 0
        for item in given:
            own = self._store.of(parent_of(self._wish.to + item.entry.name))
            if chunk and (own != shelf or len(chunk) >= CHUNK_FILES or size + item.entry.size > CHUNK_BYTES):
                yield shelf, chunk
                chunk, size = [], 0
            chunk.append(item)
            shelf, size = own, size + item.entry.size
        if chunk:
            yield shelf, chunk

    def _try(self, item: Item, stage: str, complaint: str, *, overwrite: bool) -> bool:
        """Put one item into its place. Return whether the primary has it now. Its problem stops no other."""
        try:
            fresh = tree.look(item.path, stage)
            if fresh is None or (fresh.kind, fresh.size) != (item.entry.kind, item.entry.size):
                return self._count(item, FAILED, complaint or "it is no longer kept")
            outcome = self._place(item, fresh, stage, overwrite=overwrite)
        except NotADirectoryError:
            return self._count(item, FAILED, "a file or a link has the name of one of its folders")
        except OSError as error:
            return self._count(item, FAILED, error.strerror or str(error))
        self._count(item, outcome, "another version has this name" if outcome == EXISTS else "")
        return outcome != EXISTS

    def _place(self, item: Item, fresh: tree.Entry, stage: str, *, overwrite: bool) -> str:
        name = self._wish.to + item.entry.name
        if (present := tree.look(name)) and _is_same(present, fresh, stage):
            return SAME
        if present and not (overwrite and tree.FOLDER not in (present.kind, fresh.kind)):
            return EXISTS
        self._make_folders(item, item.entry.name if fresh.kind == tree.FOLDER else parent_of(item.entry.name), stage)
        if fresh.kind == tree.FOLDER:
            return RESTORED
        with tree.reach(name) as path, tree.reach(item.path, below=stage) as new:
            if present:
                self._store.keep(path, name, trash.REPLACED)
                os.rename(new, path)
            else:
                try:
                    rename_to_free(new, path)
                except FileExistsError:
                    return EXISTS
        return RESTORED

    def _make_folders(self, item: Item, folder: str, stage: str) -> None:
        """Make a folder and those above it, if they are missing. Those that exist stay as they are."""
        if folder == "/":
            return
        with suppress(FileNotFoundError), tree.folder(self._wish.to + folder):
            return
        self._make_folders(item, parent_of(folder), stage)
        new = f"{stage}/.folder"
        with suppress(FileExistsError):
            os.mkdir(new, 0o700)
        with tree.reach(self._wish.to + folder) as path:
            if item.batch.has_rights:
                with tree.folder(item.batch.path + folder, below=stage) as model:
                    given = os.stat(model)
                    trash.give_rights(new, given.st_uid, given.st_gid, given.st_mode, tree.attributes(f"{model}/."))
            else:
                self._guess_rights(item, new, stage)
            with suppress(FileExistsError):
                rename_to_free(new, path)

    def _guess_rights(self, item: Item, folder: str, stage: str) -> None:
        """Give a folder to the owner of its first file, and open it to those who may read that file."""
        with tree.reach(item.path, below=stage) as path:
            given = os.lstat(path)
        readers = given.st_mode & 0o044
        trash.give_rights(folder, given.st_uid, given.st_gid, 0o700 | readers | readers >> 2, {})
        self._guessed = True

    def _count(self, item: Item, outcome: str, why: str) -> bool:
        self._counts[outcome] += 1
        if why and len(self._left_out) < MAX_NAMED:
            self._left_out.append({"path": printable(item.entry.name), "outcome": outcome, "why": printable(why)})
        return False


def _chosen(found: Sequence[tuple[str, Item]], since_s: int) -> dict[str, tuple[str, Item]]:
    """Return the newest version of each name with its node, or the one of a time.

    A node has kept its own versions in their order. But one that was off keeps an old version late. So between nodes
    the time of the file decides.
    """
    own: dict[tuple[str, str], Item] = {}
    for node, item in sorted(found, key=lambda each: each[1].age, reverse=not since_s):
        own.setdefault((node, item.entry.name), item)

    def rank(item: Item) -> tuple[object, ...]:
        is_later = bool(since_s) and item.entry.mtime_ns > since_s * 10**9
        return not is_later, -item.entry.mtime_ns if is_later else item.entry.mtime_ns, item.age

    best = {name: (node, item) for (node, name), item in sorted(own.items(), key=lambda each: rank(each[1]))}
    # A name may have been a file at one time, and a folder at another.
    below: dict[str, list[Item]] = {}
    for name, (_, item) in best.items():
        while (name := parent_of(name)) != "/":
            if name in best and best[name][1].entry.kind != tree.FOLDER:
                below.setdefault(name, []).append(item)
    for name, inner in below.items():
        if name in best:
            file, ages = best[name][1], [each.age for each in inner]
            file_wins = file.age < min(ages) if since_s else file.age > max(ages)
            for each in inner if file_wins else [file]:
                best.pop(each.entry.name, None)
    return best


def _harms_store(name: str, overwrite: bool) -> bool:
    """Return whether a file would go into an open database, or would be an old journal beside a later one."""
    main = embedded_databases.main_file(name)
    if main == name and embedded_databases.has_format(current := f"{parent_of(name)}/CURRENT"):
        main = current  # Each file in the folder of LevelDB is a part of it.
        if tree.has_writer(f"{parent_of(name)}/LOCK"):
            return True
    return embedded_databases.has_format(main) and (tree.has_writer(main) or (main != name and not overwrite))


def _is_same(present: tree.Entry, fresh: tree.Entry, stage: str) -> bool:
    if present.kind != fresh.kind or present.size != fresh.size:
        return False
    if present.kind != tree.FILE:
        return present.kind == tree.FOLDER or present.traits == fresh.traits
    own = tree.checksum(present.name, present.size)
    return bool(own) and own == tree.checksum(fresh.name, fresh.size, stage)


def _make_empty(folder: str) -> None:
    try:
        with tree.reach(folder) as path:
            os.mkdir(path, 0o700)
    except OSError as error:
        raise OSError(
            f"cannot make {folder}: {error.strerror}; expected a new folder, and no link in its path"
        ) from None


@contextmanager
def _stage(shelf: str) -> Iterator[str]:
    """Yield an empty folder on a shelf. A second restore waits for it."""
    with trash.entered(shelf) as path, _opened(path) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(place := f"{path}/{_STAGE}", ignore_errors=True)
        os.mkdir(place, 0o700)
        try:
            yield place
        finally:
            shutil.rmtree(place, ignore_errors=True)


def _flush(folder: str) -> None:
    with _opened(folder) as descriptor:
        by_library("syncfs", descriptor)


@contextmanager
def _opened(folder: str) -> Iterator[int]:
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)

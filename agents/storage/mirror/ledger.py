"""Keeps on a node's disk which version of each file it has received or served, and its notes.

With it, a node tells a file that the source has deleted from one that the source has never seen.
"""

import json
import os
import sqlite3
import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from agents.storage.mirror.rules import Moment, Notes, Row
from agents.storage.mirror.transfer.first_copy import Amount

PAGE: Final = 2000
_BELOW: Final = "name > ? and name < ?"
# The exclusive mode needs no file for shared memory, which a full disk would refuse.
_SCHEMA: Final = """
pragma locking_mode = exclusive; pragma journal_mode = wal; pragma synchronous = full;
create table if not exists notes (id integer primary key, text);
create table if not exists files (name blob primary key, stamp, size, mtime, term, tick, origin) without rowid;
"""


def _opened(path: Path | str) -> sqlite3.Connection:
    database = sqlite3.connect(path, check_same_thread=False)
    try:
        database.executescript(_SCHEMA)
    except sqlite3.Error:
        database.close()
        raise
    with suppress(sqlite3.OperationalError):  # A full disk must not hide a ledger that was stored without it.
        database.execute("create index if not exists alike on files (size, mtime)")
    return database


class Ledger:
    """Each method can raise OSError."""

    def __init__(self, path: Path) -> None:
        self._path, self._lock = path, threading.Lock()
        self._sums: dict[str, int] | None = None
        self.amount: Amount | None = None
        """The files and their bytes, from the first `measure` on. Reading it never waits for the disk."""
        path.parent.mkdir(0o700, parents=True, exist_ok=True)
        try:
            self._database = _opened(path)
        # A node without a ledger counts as new. That destroys nothing, and does not stop a running service.
        except sqlite3.OperationalError:
            self._database = _opened(":memory:")
        except sqlite3.DatabaseError:
            path.unlink()
            self._database = _opened(path)

    def close(self) -> None:
        with self._lock:
            self._database.close()

    def notes(self) -> Notes:
        with self._using() as database:
            found = database.execute("select text from notes").fetchone()
        return Notes.of(json.loads(found[0]) if found else {})

    def save(self, notes: Notes) -> None:
        with self._using() as database:
            database.execute("replace into notes values (1, ?)", (json.dumps(notes._asdict()),))

    def row(self, name: str) -> Row | None:
        with self._using() as database:
            found = database.execute("select * from files where name = ?", (os.fsencode(name),)).fetchone()
        return Row(*found[1:]) if found else None

    def names(self, top: str = "") -> Iterator[str]:
        """Yield the names below a folder. Default: all."""
        last, end = _span(top)
        while True:
            with self._using() as database:
                query = f"select name from files where {_BELOW} order by name limit ?"
                page = database.execute(query, (last, end, PAGE)).fetchall()
            yield from (os.fsdecode(name) for (name,) in page)
            if len(page) < PAGE:
                return
            (last,) = page[-1]

    def unlisted(self, names: Sequence[str]) -> list[str]:
        """Return those of some names that have no row. This is fast for a page of sorted names."""
        keys = list(map(os.fsencode, names))
        with self._using() as database:
            found = database.execute("select name from files where name between ? and ?", (min(keys), max(keys)))
            return list(map(os.fsdecode, set(keys).difference(name for (name,) in found)))

    def after(self, term: str, tick: int) -> list[str]:
        """Return the names that were seen after a tick of a term."""
        with self._using() as database:
            found = database.execute("select name from files where term = ? and tick > ?", (term, tick))
            return [os.fsdecode(name) for (name,) in found]

    def named(self, part: str) -> list[str]:
        """Return the files with this last name, in any folder."""
        query, ending = "select name from files where substr(name, ?) = ? and mtime not null", os.fsencode(f"/{part}")
        with self._using() as database:
            return [os.fsdecode(name) for (name,) in database.execute(query, (-len(ending), ending))]

    def count(self) -> int:
        with self._using() as database:
            return int(database.execute("select count(*) from files").fetchone()[0])

    def measure(self) -> Amount:
        with self._using() as database:
            if self.amount is None:
                files, size = database.execute("select count(mtime), total(size) from files").fetchone()
                self.amount = Amount(files, int(size))
            return self.amount

    def count_files(self, top: str) -> int:
        """Return the number of files and links below a folder."""
        query = f"select count(mtime) from files where {_BELOW}"
        with self._using() as database:
            return int(database.execute(query, _span(top)).fetchone()[0])

    def alike(self, size: int, mtime: float) -> list[str]:
        with self._using() as database:
            found = database.execute("select name from files where size = ? and mtime = ?", (size, mtime))
            return [os.fsdecode(name) for (name,) in found]

    def newest(self, term: str, limit: int) -> dict[str, int]:
        """Return the files that were seen last in a term, with their ticks."""
        query = "select name, tick from files where term = ? and mtime not null order by tick desc limit ?"
        with self._using() as database:
            return {os.fsdecode(name): tick for name, tick in database.execute(query, (term, limit))}

    def front(self, notes: Notes) -> Moment:
        """Return the moment of the latest file that a spare has received. It is empty if the notes cannot tell."""
        ticks = ((begun, self.newest(term, 1).values()) for term, begun in notes.terms.items())
        latest = [(*begun, tick) for begun, newest in ticks for tick in newest]
        return max([tuple(notes.position), *latest]) if notes.terms else ()

    def marks(self, folder: str) -> dict[str, int]:
        """Return a number for each part of a folder's content. It changes with the name, and with a file's stamp."""
        span = _span(folder)
        query = f"select name, stamp, mtime from files where {_BELOW} and not instr(substr(name, ?), x'2f')"
        with self._using() as database:
            found = (_marked(*each) for each in database.execute(query, (*span, len(span[0]) + 1)))
            return {part: mark for _, part, mark in found}

    def sums(self) -> dict[str, int]:
        """Return the sum of the marks in each folder. Only the first call reads the disk."""
        with self._using() as database:
            if self._sums is None:
                self._sums = {}
                for each in database.execute("select name, stamp, mtime from files"):
                    self._add(each, 1)
            return dict(self._sums)

    def write(self, rows: Iterable[tuple[str, Row | None]]) -> None:
        with self._using() as database:
            for name, row in rows:
                key = os.fsencode(name)
                if self._sums is not None or self.amount is not None:
                    query = "select stamp, mtime, size from files where name = ?"
                    for stamp, mtime, size in database.execute(query, (key,)):
                        self._add((key, stamp, mtime), -1)
                        self._count(mtime, size, -1)
                if row is None:
                    database.execute("delete from files where name = ?", (key,))
                else:
                    database.execute("replace into files values (?, ?, ?, ?, ?, ?, ?)", (key, *row))
                    self._add((key, row.stamp, row.mtime), 1)
                    self._count(row.mtime, row.size, 1)

    def begin_term(self, term: str, history: Mapping[str, int]) -> None:
        """Note that the files which a history does not cover were there at the beginning of a term."""
        reached = f"case term {'when ? then ? ' * len(history)}else -1 end" if history else "-1"
        values = [value for each in reversed(list(history.items())) for value in each]
        with self._using() as database:
            database.execute(f"update files set term = ?, tick = 0 where tick > {reached}", (term, *values))

    def _count(self, mtime: float | None, size: int, sign: int) -> None:
        if self.amount is not None and mtime is not None:
            self.amount = Amount(self.amount.files + sign, self.amount.size + sign * size)

    def _add(self, row: tuple[bytes, str, float | None], sign: int) -> None:
        if self._sums is not None:
            folder, _, mark = _marked(*row)
            if total := self._sums.pop(folder, 0) + sign * mark:
                self._sums[folder] = total

    @contextmanager
    def _using(self) -> Iterator[sqlite3.Connection]:
        try:
            with self._lock, self._database:
                yield self._database
        except sqlite3.Error as error:
            with self._lock:
                self._sums = self.amount = None  # They may include rows that were rolled back.
            raise OSError(f"{self._path}: {error}") from None


def _span(folder: str) -> tuple[bytes, bytes]:
    return os.fsencode(f"{folder}/"), os.fsencode(f"{folder}0")


def _marked(name: bytes, stamp: str, mtime: float | None) -> tuple[str, str, int]:
    """Return folder, last part and mark of a row."""
    folder, _, part = os.fsdecode(name).rpartition("/")
    return folder, part, hash((part,) if mtime is None else (part, *map(int, stamp.split())))

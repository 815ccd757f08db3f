"""Keeps on a node's disk which version of each file it has received or served, and its notes.

With it, a node tells a file that the source has deleted from one that the source has never seen.
"""

from __future__ import annotations

import json
import os
import sqlite3
import threading
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from agents.folders.rules import Notes, Row

PAGE: Final = 2000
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
    return database


class Ledger:
    """Each method can raise OSError."""

    def __init__(self, path: Path) -> None:
        self._path, self._lock = path, threading.Lock()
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
        given = json.loads(found[0]) if found else {}
        return Notes(**{name: value for name, value in given.items() if name in Notes._fields})

    def save(self, notes: Notes) -> None:
        with self._using() as database:
            database.execute("replace into notes values (1, ?)", (json.dumps(notes._asdict()),))

    def row(self, name: str) -> Row | None:
        with self._using() as database:
            found = database.execute("select * from files where name = ?", (os.fsencode(name),)).fetchone()
        return Row(*found[1:]) if found else None

    def names(self, top: str = "") -> Iterator[str]:
        """Yield the names below a folder. Default: all."""
        last, end = os.fsencode(f"{top}/"), os.fsencode(f"{top}0")
        while True:
            with self._using() as database:
                query = "select name from files where name > ? and name < ? order by name limit ?"
                page = database.execute(query, (last, end, PAGE)).fetchall()
            yield from (os.fsdecode(name) for (name,) in page)
            if len(page) < PAGE:
                return
            (last,) = page[-1]

    def write(self, rows: Iterable[tuple[str, Row | None]]) -> None:
        with self._using() as database:
            for name, row in rows:
                if row is None:
                    database.execute("delete from files where name = ?", (os.fsencode(name),))
                else:
                    database.execute("replace into files values (?, ?, ?, ?, ?, ?, ?)", (os.fsencode(name), *row))

    def begin_term(self, term: str, history: Mapping[str, int]) -> None:
        """Note that the files which a history does not cover were there at the beginning of a term."""
        with self._using() as database:
            database.create_function("reached", 1, lambda each: history.get(each, -1))
            database.execute("update files set term = ?, tick = 0 where tick > reached(term)", (term,))

    @contextmanager
    def _using(self) -> Iterator[sqlite3.Connection]:
        try:
            with self._lock, self._database:
                yield self._database
        except sqlite3.Error as error:
            raise OSError(f"{self._path}: {error}") from None

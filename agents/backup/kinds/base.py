"""The interface of a kind of data, with the ways of plain files."""

import os
import sqlite3
from collections.abc import Collection, Sequence
from contextlib import closing
from pathlib import Path
from typing import Final
from urllib.parse import quote

from agents.backup import trees
from agents.backup.layout import Subject
from agents.runner.host import StepError
from agents.storage.mirror.scope import NEVER_COPIED

_COMPOSE: Final = [f"/usr/{each}/docker/cli-plugins/docker-compose" for each in ("lib", "libexec")]
_SQLITE: Final = b"SQLite format 3\0"
_PAGE_BYTES: Final = 512
"""The size of each SQLite file is a multiple of this."""
_DAMAGED: Final = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)


class Data:
    """A subject on this node. Methods raise StepError or OSError. A `tree` has files under their whole paths."""

    def __init__(self, subject: Subject) -> None:
        self.subject = subject

    def list_folders(self) -> list[str]:
        return list(self.subject.folders)

    def list_excluded(self) -> list[str]:
        """Return the patterns of what a backup leaves out, and a restore leaves alone."""
        return [*sorted(NEVER_COPIED), *self.subject.excluded]

    def list_programs(self) -> list[str]:
        """Return the programs that a new server needs, besides those of the units."""
        return ["docker", "dockerd", *_COMPOSE] if self.subject.projects else []

    def list_settings(self) -> list[str]:
        """Return the files and folders of settings that a new server needs, besides those of the units."""
        return []

    def check(self, tree: Path, changed: Collection[str]) -> str:
        """Open the databases in a restored tree, which may change them. Return words about them, or ""."""
        files = (each for each in trees.walk(str(tree)) if each.is_file(follow_symlinks=False))
        found = [each.path for each in files if _is_sqlite(each)]
        for path in found:
            name = path.removeprefix(str(tree))
            # Any other file is equal to its original, and may be a broken upload.
            if (damage := _find_damage(path)) and any(name + each in changed for each in ("", "-wal", "-journal")):
                raise StepError(f"the SQLite database {name} is damaged: {damage}")
        return f"{len(found)} SQLite {'database opens' if len(found) == 1 else 'databases open'}" if found else ""

    def export(self, tree: Path, database: str, file: Path) -> None:
        """Write one database of a restored tree as SQL."""
        raise StepError(f"{self.subject.name} has no databases with names; expected --path, or neither")

    def make_ready(self, tree: Path) -> Sequence[str]:
        """Prepare a restored tree for its place. Return more patterns of what has to stay there."""
        return ()


def _is_sqlite(entry: os.DirEntry[str]) -> bool:
    if not (size := entry.stat().st_size) or size % _PAGE_BYTES:
        return False
    with Path(entry.path).open("rb") as file:
        return file.read(len(_SQLITE)) == _SQLITE


def _find_damage(path: str) -> str:
    try:
        with closing(sqlite3.connect(f"file:{quote(os.fsencode(path))}?mode=rw", uri=True)) as database:
            database.execute("pragma trusted_schema = off")
            said = str(database.execute("pragma quick_check(1)").fetchone()[0])
    except sqlite3.DatabaseError as error:  # The application may have collations and modules of its own.
        return str(error) if (getattr(error, "sqlite_errorcode", 0) & 0xFF) in _DAMAGED else ""
    return "" if said == "ok" else " ".join(said.split())

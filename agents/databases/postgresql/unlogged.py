"""Tells from the files of a data folder whether an unlogged table has rows. No standby gets them.

Each unlogged relation has a file `N_init`. That of a table is empty, and that of an index or a sequence is not
(PostgreSQL's manual: The Initialization Fork). The files need no connection to each database.
"""

from contextlib import suppress
from pathlib import Path

from agents.common.linux import presence


class UnloggedTables:
    """A database can have very many files, so its folder is only listed again after a change."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._listed: dict[Path, tuple[int, bool, list[Path]]] = {}

    def have_rows(self) -> bool:
        with suppress(OSError):
            for database in (*presence.glob(self._folder, "base/*"), *presence.glob(self._folder, "pg_tblspc/*/*/*")):
                if any(map(_has_rows, self._marks_in(database))):
                    return True
        return False

    def _marks_in(self, database: Path) -> list[Path]:
        try:
            changed_ns = database.stat().st_mtime_ns
        except FileNotFoundError:
            return []
        known_ns, is_settled, marks = self._listed.get(database, (-1, False, []))
        # A file that appears in the same tick of the clock leaves the time as it is. A second look finds it.
        if known_ns != changed_ns or not is_settled:
            marks = presence.glob(database, "*_init")
            self._listed[database] = changed_ns, known_ns == changed_ns, marks
        return marks


def _has_rows(mark: Path) -> bool:
    try:
        return not mark.stat().st_size and mark.with_name(mark.name.removesuffix("_init")).stat().st_size > 0
    except FileNotFoundError:  # The table was dropped.
        return False

"""Watches each disk that the server writes to."""

import errno
import os
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.databases.mariadb.background_probe import BackgroundProbe
from agents.keeper.clock import Clock
from agents.keeper.files import read
from agents.keeper.set_aside import is_full

START_BYTES: Final = 16 << 20
"""Room in the data folder that a start needs. InnoDB creates a temporary file of 12 MiB."""
SEARCH_S: Final = 10.0
"""Time between two searches for tables on other disks."""
WRITE_S: Final = 2.0
"""Time between two trial writes."""
_FULL: Final = os.strerror(errno.ENOSPC)
_OF_THE_DISK: Final = (errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EIO)


class Disks:
    """`vital`: by folder, why data or binary logs cannot be written. `other`: the same for temporary files."""

    def __init__(self, datadir: Path, hung_s: float, clock: Clock) -> None:
        self._clock = clock
        self.vital: dict[Path, str] = {}
        self.other: dict[Path, str] = {}
        self._datadir = datadir
        self._hung_s = hung_s
        self._places: list[Path] = []
        self._searched: tuple[str, float] = "", -SEARCH_S
        self._trial = BackgroundProbe(self._write, WRITE_S, clock)
        self._tried = datadir
        self._refused: dict[Path, str] = {}

    def look(self, binary_log: str, tmpdir: str = "") -> None:
        """Look at the room, and try a write. That also shows quotas and disks that have failed or hang."""
        if self._searched[0] != binary_log or self._clock.steady_s() > self._searched[1] + SEARCH_S:
            self._searched, self._places = (binary_log, self._clock.steady_s()), self._search(binary_log)
        self.vital = {each: _FULL for each in self._places if is_full(each)}
        temporary = (self._datadir / each for each in tmpdir.split(":") if each)
        self.other = {each: _FULL for each in temporary if is_full(each)}
        self._trial.repeat()
        self.vital = self._refused | self.vital
        if self._trial.running_s > self._hung_s:
            self.vital[self._tried] = "the disk does not answer"

    def obstacle(self, binary_log: str) -> str:
        """Return why a start would fail at a disk; empty if it would not."""
        self.look(binary_log)
        return text_of(self.vital or ({self._datadir: _FULL} if is_full(self._datadir, START_BYTES) else {}))

    def _search(self, binary_log: str) -> list[Path]:
        """Return one folder on each disk with data or binary logs. A database may be a link or a mount point."""
        datadir, found = self._datadir, dict[int, Path]()
        folders = [datadir, (datadir / binary_log).parent, *datadir.glob("[!.]*/")]
        with suppress(OSError):  # Each table with DATA DIRECTORY has a file with its path.
            folders += [(datadir / read(each).strip()).parent for each in datadir.glob("[!.]*/*.isl")]
        for each in folders:
            with suppress(OSError):
                found.setdefault(each.stat().st_dev, each)
        return list(found.values())

    def _write(self) -> None:
        refused = {}
        for place in self._places:
            self._tried = place
            try:
                with tempfile.TemporaryFile(dir=place, prefix=".vigil", buffering=0) as file:
                    file.write(b"\0")
                    os.fsync(file)
            except OSError as error:
                if error.errno in _OF_THE_DISK:
                    refused[place] = os.strerror(error.errno)
        self._refused = refused


def text_of(problems: dict[Path, str]) -> str:
    return ", ".join(f"{place}: {reason}" for place, reason in problems.items())

"""Keeps what each unit has written on this node, across boots.

Theory of operation. A file that may have data is noted by name. Of the others, only the place is noted, so that a
cache cannot crowd out data. A folder keeps its first few files, because they stand for it. So the ledger of a working
application soon stops changing, and is no longer written.
"""

import json
import os
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Final

from agents.common.linux import durable
from agents.storage.mirror.scope import parent_of

FILE: Final = "writes.json"
"""It is in the daemon's state folder."""
MAX_FOLDERS, MAX_NAMES, MAX_HARMLESS, MAX_READ = 200, 16, 20, 200
"""These hold for each unit."""
UNKNOWN_USER: Final = -1


@dataclass(slots=True)
class Written:
    """The files of one unit. All paths are real ones."""

    folders: dict[str, dict[str, int]] = field(default_factory=dict)
    """The names of the files that may have data, each with the user who has chosen its place."""
    harmless: list[str] = field(default_factory=list)
    """The places that follow or are dispensable. They are only shown."""
    read: list[str] = field(default_factory=list)
    """The files in /etc that it has opened for reading."""

    @property
    def files(self) -> dict[str, int]:
        return {
            os.path.join(folder, name): user for folder, names in self.folders.items() for name, user in names.items()
        }

    def has(self, file: str) -> bool:
        return os.path.basename(file) in self.folders.get(parent_of(file), ())

    def add(self, file: str, user: int) -> bool:
        """Note a file, and return whether it was taken. A full ledger gives up a folder of its largest tree."""
        if (folder := parent_of(file)) not in self.folders and len(self.folders) >= MAX_FOLDERS:
            del self.folders[self._most_crowded()]
        if len(names := self.folders.setdefault(folder, {})) >= MAX_NAMES:
            return False
        names[os.path.basename(file)] = user
        return True

    def add_harmless(self, place: str) -> bool:
        if is_new := place not in self.harmless and len(self.harmless) < MAX_HARMLESS:
            self.harmless.append(place)
        return is_new

    def keep(self, counts: Callable[[str], bool]) -> None:
        """Forget the other files, which makes room for new ones."""
        kept = (
            (folder, {name: user for name, user in names.items() if counts(os.path.join(folder, name))})
            for folder, names in self.folders.items()
        )
        self.folders = {folder: names for folder, names in kept if names}

    def _most_crowded(self) -> str:
        """Return a folder that shares the longest path with another one. That one then stands for both."""
        return max(pairwise(sorted(self.folders)), key=lambda pair: os.path.commonpath(pair).count("/"))[1]


def load(file: str) -> dict[str, Written]:
    """Return the ledger by unit. A missing or damaged one is empty."""
    with suppress(OSError, ValueError, TypeError, AttributeError):
        return {unit: Written(**each) for unit, each in json.loads(Path(file).read_bytes()).items()}
    return {}


def of_units(file: str, units: Collection[str]) -> Written:
    """Return the part of the first of these names that the ledger has."""
    found = load(file)
    return next((found[each] for each in units if each in found), Written())


def save(file: str, ledger: dict[str, Written]) -> None:
    text = json.dumps({unit: asdict(each) for unit, each in ledger.items()})
    durable.write_atomically(Path(file), text.encode(), temporary=f"{FILE}+")

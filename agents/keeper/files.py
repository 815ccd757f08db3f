"""Reads and writes the files of a keeper, and keeps its notes."""

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import durable, presence
from agents.keeper import facts
from agents.keeper.clock import Clock
from agents.keeper.facts import Notes
from agents.sdk import NotInstalled

DECIDED: Final = "decided: "
"""The beginning of a line in the log that gives a condition with its evidence."""


class Notebook:
    def __init__(self, folder: Path) -> None:
        self._notes_file = folder / "notes.json"
        self._notes: Notes | None = None

    @property
    def notes(self) -> Notes:
        if self._notes is None:
            file = self._notes_file
            self._notes = facts.parse_notes(read(file)) if presence.exists(file) else Notes()
            if self._notes is None:
                raise NotInstalled(f"{file} is damaged. Remove it; the other nodes have what it said")
        return self._notes

    def note(self, notes: Notes) -> None:
        if notes != self.notes:
            write(self._notes_file, facts.text_of(notes))
            self._notes = notes

    def note_past(self, past: facts.Past) -> None:
        self.note(self.notes._replace(past=past))


def entries(folder: Path) -> list[Path]:
    return sorted(folder.iterdir()) if presence.exists(folder) else []


def read(path: Path) -> str:
    """Return the text of a file; empty if it does not exist."""
    try:
        return path.read_text(encoding="utf-8", errors="surrogateescape")
    except FileNotFoundError:
        return ""


def last_lines(path: Path, most_bytes: int = 8192, *, since: int = 0) -> list[str]:
    """Return the end of a log without the keeper's decisions. They follow a server's error, and would hide it."""
    with path.open("rb") as file:
        file.seek(max(since, path.stat().st_size - most_bytes))
        return [each for each in file.read().decode(errors="replace").splitlines() if f"vigil: {DECIDED}" not in each]


def log(path: Path, text: str, clock: Clock) -> None:
    with suppress(OSError), path.open("a", encoding="utf-8", errors="replace") as file:
        file.write(f"{clock.local_text('%F %T %Z')} vigil: {text}\n")


def write(path: Path, text: str) -> None:
    """Replace a file. A power cut leaves the old or the new one, and the new one after this has returned."""
    path = Path(os.path.realpath(path))  # For a loop of links, `Path.resolve` raises an error that is no OSError.
    mode = path.stat().st_mode & 0o777 if presence.exists(path) else path.parent.stat().st_mode & 0o640
    temporary = f"pgsql_tmp.{path.name}"  # pg_basebackup and pg_rewind skip files with this prefix.
    durable.write_atomically(path, text.encode("utf-8", "surrogateescape"), mode=mode, temporary=temporary)

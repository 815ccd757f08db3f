"""Keeps the data of a Redis primary until it is known whether the next primary has them all.

Theory of operation. Debian's agent lets a former primary follow at once, and Redis then replaces its files. Nothing can
come in between reliably. So the primary's files get a second name beforehand: a hard link in a folder beside the data.
That needs no room and no time, and the link sees all that Redis appends. Redis replaces a file by a new one, and never
overwrites it. So the links still have the former data when the node is found to follow another primary. They are then
deleted if that primary has provably got all of them. Otherwise they are set aside for a person (`set_aside`).
"""

import json
import os
import re
import shutil
import time
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from agents.common.formats.replication_lag import ReplicationLag
from agents.common.linux import durable, presence
from agents.keeper import set_aside

HELD: Final = "last-primary"
ASIDE: Final = "aside-"
HEADER_BYTES: Final = 512
_NOTE: Final = "vigil.json"
_DATA: Final = re.compile(r"(?!temp-).*\.(rdb|aof|manifest)")
_PLACE: Final = re.compile(
    rb"\xfa\x05ctime\xc2(.{4}).*?\xfa\x07repl-id\x28([0-9a-f]{40})\xfa\x0brepl-offset(.)(.*)", re.DOTALL
)
"""Three fields in the header of a snapshot (`rdbSaveInfoAuxFields` in Redis's rdb.c)."""
_INTEGER_BYTES: Final = {0xC0: 1, 0xC1: 2, 0xC2: 4}


class _Note(NamedTuple):
    """The files with these `stamps` had nothing beyond `offset` of the stream `source`. `sealed`: the server ended."""

    source: str = ""
    offset: int = 0
    stamps: str = ""
    sealed: bool = False


class FormerData:
    """The links of one data folder. The methods raise OSError."""

    def __init__(self, place: Path) -> None:
        self._place = place
        self._held = set_aside.folder_for(place, HELD)

    @property
    def is_held(self) -> bool:
        return presence.is_dir(self._held)

    def stamps(self) -> str:
        """Return a text that changes with each write to the data."""
        return _stamps(self._place)

    def hold(self, source: str, offset: int, stamps: str) -> None:
        """Link the files of a primary. `stamps` must be older than `offset`."""
        self._link()
        self._write(_Note(source, offset, stamps))

    def seal(self) -> None:
        """Link the files that a stopped primary has made since its last monitor."""
        if not self.is_held or (note := self._read()).sealed:
            return
        logs = {name for name in _files(self._held) if name.suffix == ".aof"}
        if not logs <= _files(self._place).keys():
            # Its own rewrite of the log looks like a copy from another primary. So both versions are kept.
            self._keep()
        self._link()
        self._write(note._replace(sealed=True))

    def settle(self, continued: str, primary: ReplicationLag) -> Path | None:
        """End the hold of a server that follows this primary. Return the folder, if the data are set aside.

        `continued`: the stream that this server has left without a new copy.
        """
        note = self._read()
        source, offset = self._end(note)
        is_contained = bool(source) and (
            source == primary.source or (source == primary.former and offset < (primary.fork or 0))
        )
        if is_contained or (continued and continued == note.source) or not _files(self._held):
            self.release()
            return None
        return self._keep()

    def release(self) -> None:
        if self.is_held:
            shutil.rmtree(self._held)
            set_aside.remove_if_unused(self._place)

    def kept(self) -> list[Path]:
        """Return the folders that only a person may delete."""
        first = set_aside.folder_for(self._place, ASIDE)
        return sorted(each for each in presence.glob(first.parent, "*") if each.name.startswith(first.name))

    def lack_of_room(self) -> str:
        """Return why a new copy does not fit beside the held data; empty if it does."""
        size_bytes = set_aside.used_bytes(self._held / name for name in _files(self._held))
        return set_aside.lack_of_room({self._place: size_bytes})

    def _end(self, note: _Note) -> tuple[str, int]:
        """Return the stream and the offset at which the held data end; no stream if that is unknown."""
        if note.stamps == _stamps(self._held):
            return note.source, note.offset
        # A shutdown ends with a snapshot.
        files = _files(self._held)
        last = max(files, key=lambda name: (files[name].st_mtime_ns, name.suffix == ".rdb"), default=Path())
        logged_s = max((int(each.st_mtime) for name, each in files.items() if name.suffix == ".aof"), default=0)
        return _place_of(self._held / last, logged_s) if last.suffix == ".rdb" and len(last.parts) == 1 else ("", 0)

    def _link(self) -> None:
        if presence.is_symlink(self._held.parent) and self._held.parent.parent == self._place:
            raise NotADirectoryError(f"{self._held.parent} is a link; expected a folder")
        self._held.parent.mkdir(0o700, exist_ok=True)
        self._held.mkdir(0o700, exist_ok=True)
        set_aside.label(self._held)
        present, linked = _files(self._place), _files(self._held)
        new = [name for name, each in present.items() if name not in linked or linked[name].st_ino != each.st_ino]
        for name in new:
            target, spare = self._held / name, self._held / "new"
            target.parent.mkdir(0o700, exist_ok=True)
            spare.unlink(missing_ok=True)
            os.link(self._place / name, spare, follow_symlinks=False)
            spare.replace(target)
        for name in linked.keys() - present.keys():
            (self._held / name).unlink()
        if new:
            for each in (*{(self._held / name).parent for name in new}, self._held, self._held.parent):
                durable.flush(each)

    def _keep(self) -> Path:
        target = set_aside.new_folder(self._place, f"{ASIDE}{time.strftime('%Y%m%dT%H%M%S')}")
        self._held.rename(target)
        (target / _NOTE).unlink(missing_ok=True)
        durable.flush(target.parent)
        return target

    def _read(self) -> _Note:
        with suppress(FileNotFoundError, TypeError, ValueError):
            return _Note(*json.loads((self._held / _NOTE).read_bytes()))
        return _Note()

    def _write(self, note: _Note) -> None:
        """Write the note without a sync. A lost one only means that the data are kept."""
        if note != self._read():
            (self._held / _NOTE).write_text(json.dumps(note))


def _files(place: Path) -> dict[Path, os.stat_result]:
    """Return the snapshots and logs in a folder, by their relative paths. Since Redis 7, the log has a folder."""
    found = {}
    for each in (*presence.glob(place, "*"), *presence.glob(place, "*/*")):
        with suppress(FileNotFoundError):  # A running server removes files.
            if _DATA.fullmatch(each.name) and not any(map(presence.is_symlink, (each, each.parent))):
                found[each.relative_to(place)] = each.lstat()
    return found


def _stamps(place: Path) -> str:
    return " ".join(sorted(f"{name}:{each.st_size}:{each.st_mtime_ns}" for name, each in _files(place).items()))


def _place_of(snapshot: Path, logged_s: int) -> tuple[str, int]:
    """Return the stream and the offset of a snapshot; no stream if it has none, or was begun before the last write."""
    with snapshot.open("rb") as file:
        found = _PLACE.search(file.read(HEADER_BYTES))
    if found is None or int.from_bytes(found[1], "little") < logged_s:
        return "", 0
    source, kind, rest = found[2].decode(), found[3][0], found[4]
    if kind in _INTEGER_BYTES:
        return source, int.from_bytes(rest[: _INTEGER_BYTES[kind]], "little")
    return (source, int(rest[:kind])) if rest[:kind].isdigit() else ("", 0)

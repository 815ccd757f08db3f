"""Reads a data folder without its server, and keeps the node's notes beside it."""

import re
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.databases.mariadb import facts, gtids
from agents.databases.mariadb.facts import Life
from agents.databases.mariadb.gtids import Gtids
from agents.databases.mariadb.options import Options
from agents.databases.mariadb.parameters import Parameters
from agents.keeper.files import Notebook, entries, read, write

_OF_THE_SYSTEM: Final = frozenset(("mysql", "performance_schema", "sys", "lost+found"))


class DataFolder(Notebook):
    def __init__(self, given: Parameters) -> None:
        super().__init__(given.notes_dir)
        self.path = given.datadir
        self.unfinished = self.path / "#vigil-copy"
        """A new copy arrives here. While it exists, the data folder has nothing else."""
        self._node = given.node
        self._stamp = self.path / "vigil-stamp"
        self._life_file = given.notes_dir / "server.json"
        self._life: Life | None = None

    @property
    def life(self) -> Life:
        if self._life is None:
            self._life = facts.parse(Life, read(self._life_file))
        return self._life

    def note_life(self, life: Life) -> None:
        if life != self.life:
            write(self._life_file, facts.text_of(life))
            self._life = life

    def has_database(self) -> bool:
        return presence.is_dir(self.path / "mysql") and not presence.exists(self.unfinished)

    def content(self) -> list[Path]:
        return [each for each in entries(self.path) if each.name != "lost+found"]

    def needs_relay_log(self) -> bool:
        """Return whether the relay log may have transactions that this copy has confirmed, and not applied."""
        past = self.notes.past
        return bool(self.life.terms) and self.life.sealed is None and not (past.led or past.restoring)

    def only_follows(self) -> bool:
        """Return whether this is a standby of the cluster, in whose history its own `server_id` has no place."""
        past, life = self.notes.past, self.life
        return bool(self.notes.era) and not (past.led or past.outside or past.restoring or life.server_id in life.terms)

    def is_replaced(self) -> bool:
        """Return whether these are not the data that the agent has last started. No backup tool copies the stamp."""
        node, _, starts = read(self._stamp).partition(" ")
        return node != self._node or not starts.isdecimal() or int(starts) < self.life.starts

    def stamp(self, life: Life) -> None:
        """Note the data as the agent's own."""
        write(self._stamp, f"{self._node} {life.starts + 1}")
        self.note_life(life._replace(starts=life.starts + 1))

    def backup_note(self) -> Path | None:
        """Return the file that mariadb-backup has left, if the agent has not yet run these data."""
        return next(filter(presence.exists, (self.path / "mariadb_backup_info", self.path / "xtrabackup_info")), None)

    def outer_logs(self, options: Options) -> list[Path]:
        """Return the binary logs and their index, as far as they are outside the data folder."""
        base = self.path / options.binary_log
        found = {
            each
            for each in presence.glob(base.parent, f"{base.stem}.*")
            if re.fullmatch(r"\.(\d+|idx|index|state)", each.suffix)
        }
        if index := options.values.get("log_bin_index"):
            found.add((self.path / index).with_suffix(".index"))
        return sorted(each for each in found if presence.exists(each) and not each.is_relative_to(self.path))


def position_of(backup_note: Path) -> Gtids:
    return gtids.parse("".join(re.findall(r"GTID of the last change '([^']*)'", read(backup_note))))


def is_used(datadir: Path) -> bool:
    """Return whether somebody has created a database."""
    return any(presence.is_dir(each) and each.name not in _OF_THE_SYSTEM for each in presence.glob(datadir, "[!.]*"))

"""Rewinds or replaces a copy in the background.

Theory of operation. Former data can be inside the folders of the database, if those are mount points (`set_aside`).
pg_basebackup wants empty folders, so a copy then arrives in a subfolder. pg_rewind and a restore by `copy_command`
would delete what they do not know, so they do not run there.
"""

import re
import shutil
from collections.abc import Generator, Iterator, Mapping
from pathlib import Path
from typing import Final

from agents.common.formats.replication_record import Condition, ReplicationRecord
from agents.common.linux import presence
from agents.databases.postgresql.data_folder import SKIPPED, relink
from agents.databases.postgresql.own_files import OwnFiles
from agents.databases.postgresql.server import Server
from agents.keeper import set_aside
from agents.keeper.background_repair import BackgroundRepair
from agents.keeper.facts import Past, Stage
from agents.keeper.files import entries, last_lines, read
from agents.keeper.rules import MAX_REWINDS
from agents.sdk import AgentFailure

MAX_REFUSALS: Final = 3
"""Number of times that a reachable primary refuses pg_rewind, after which the database is copied."""
_ARRIVING: Final = ".vigil-copy"
_SIZES: Final = """SELECT 'size', CASE WHEN pg_has_role('pg_read_all_stats', 'usage') OR oid = (SELECT dattablespace
    FROM pg_database WHERE datname = current_database()) THEN pg_tablespace_size(oid) ELSE 0 END,
    pg_tablespace_location(oid) FROM pg_tablespace"""
"""In a database that an earlier version has set up, the standbys' user may lack that role."""


class Repairs(BackgroundRepair):
    """`rewinds`: attempts so far."""

    def __init__(self, server: Server) -> None:
        output = server.given.notes_dir / "repair.log"
        super().__init__(server.folder, server.account, output, server.clock, server.log)
        self.rewinds = 0
        self._server = server
        self._folder = server.folder
        self._own_files = OwnFiles(server.folder, server.given.notes_dir / "own-files", self._run)
        self._has_tried_backup = False
        self._refusals = 0

    @property
    def may_rewind(self) -> bool:
        return not any(map(set_aside.holds_former_data, self._folder.places()))

    def rewind(self, connection: str) -> None:
        self.doing, self._work = Condition.REWINDING, self._rewind(connection)

    def copy(self, connection: str, record: ReplicationRecord, *, superseded: bool) -> None:
        self.doing, self._work = Condition.COPYING, self._copy(connection, record, superseded)

    def progress(self) -> str:
        lines = last_lines(self._output) if self.doing and presence.exists(self._output) else []
        found = re.findall(r"\d+/(\d+) kB \((\d+)%\)", " ".join(lines))
        return f"{found[-1][1]}% of {int(found[-1][0]) * 1024 / 1e6:,.0f} MB" if found else self.problem

    def tidy(self) -> None:
        self._has_tried_backup, self.rewinds, self._refusals = False, 0, 0
        super().tidy()

    def _rewind(self, connection: str) -> Iterator[None]:
        yield from self._stop_server()
        yield from self._own_files.save()
        self.enter(Stage.REWINDING)
        program, target = self._server.given.programs_dir / "pg_rewind", self._folder.path
        try:
            yield from self._run(program, "-D", target, "--source-server", connection, "-P", "--no-ensure-shutdown")
        except AgentFailure:
            # pg_rewind says how much it needs to copy before it changes the first file.
            if "need to copy" not in (said := read(self._output)) and "pg_rewind: " in said:
                self.enter(Stage.READY)
            if "connected to server" in said:
                self.rewinds += 1
            else:
                # pg_rewind needs an ordinary connection. Commits that wait for this standby may have them all.
                yield from self._measure(connection)
                self._refusals += 1
                self.rewinds = MAX_REWINDS if self._refusals >= MAX_REFUSALS else self.rewinds
            raise
        self.rewinds += 1
        yield from self._own_files.put_back()
        self._folder.forbid_writable_start()
        self._folder.note(self._folder.notes._replace(stage=Stage.REWOUND, past=Past(led=False)))
        yield from self._own_files.discard()

    def _measure(self, connection: str) -> Generator[None, None, dict[str, int]]:
        """Return the primary's bytes by the folder of their tablespace, or by "". This takes no client's connection."""
        psql = self._server.given.programs_dir / "psql"
        yield from self._run(psql, "-XAtwd", f"{connection} replication=database", "-c", _SIZES)
        sizes: dict[str, int] = {}
        for size, location in re.findall(r"(?m)^size\|(\d+)\|(.*)$", read(self._output)):
            place = location if location.startswith("/") else ""
            sizes[place] = sizes.get(place, 0) + int(size)
        return sizes

    def _copy(self, connection: str, record: ReplicationRecord, superseded: bool) -> Iterator[None]:
        folder, given = self._folder, self._server.given
        # Nothing is moved for a primary that cannot be reached, or for a copy that does not fit.
        measured = yield from self._measure(connection)
        places = self._places()
        sizes = dict.fromkeys(places, 0) | {Path(each or folder.path).resolve(): n for each, n in measured.items()}
        content = [each for place in places for each in set_aside.content(place) if each not in places]
        self._check_room(sizes, content, disposable=superseded or self._is_unfinished)
        yield from self._stop_server()
        yield from self._own_files.save(wanted=folder.notes.era > 0 and folder.database() == record.database)
        yield from self._clear(superseded)
        yield from self._make_room(sizes)
        # All that the empty folders get from now on belongs to the copy.
        tablespaces = [Path(each) for each in measured if each and not set_aside.content(Path(each))]
        noted = {*folder.notes.tablespaces, *(str(each.resolve()) for each in tablespaces)}
        folder.note(folder.notes._replace(stage=Stage.COPYING, tablespaces=tuple(sorted(noted))))
        if (
            given.copy_command
            and not self._has_tried_backup
            and not any(map(set_aside.holds_former_data, self._places()))
        ):
            self._has_tried_backup = True  # If the backup is of no use, the next copy comes from the primary.
            yield from self._run("env", f"PGDATA={folder.path}", "sh", "-c", given.copy_command)
            if folder.database() != record.database:
                raise AgentFailure(f"copy_command has not put this database into {folder.path}")
            folder.end_restore()
        else:
            yield from self._base_backup(connection, tablespaces)
        yield from self._own_files.put_back()
        folder.forbid_writable_start()
        folder.note(folder.notes._replace(stage=Stage.READY, era=record.era, past=Past(led=False)))
        self.rewinds = self._refusals = 0
        yield from self._own_files.discard()

    def _base_backup(self, connection: str, tablespaces: list[Path]) -> Iterator[None]:
        folder, given = self._folder, self._server.given
        wal = [Path(folder.notes.wal)] if folder.notes.wal else []
        targets = {each: each / _ARRIVING if entries(each) else each for each in (*tablespaces, *wal, folder.path)}
        options = ["--checkpoint=fast", "--progress", "--no-password", "--no-manifest"]
        options += [f"--waldir={targets[each]}" for each in wal]
        options += [f"--tablespace-mapping={_escaped(each)}={_escaped(targets[each])}" for each in tablespaces]
        options += [f"--max-rate={given.copy_rate_mb}M"] if given.copy_rate_mb else []
        yield from self._run(
            given.programs_dir / "pg_basebackup", "-D", targets[folder.path], "-d", connection, *options
        )
        if moved := {target: place for place, target in targets.items() if target != place}:
            _move_up(targets[folder.path], moved)
            yield from self._run("sync", "--file-system", *targets)

    @property
    def _is_unfinished(self) -> bool:
        """Whether the folders have only a part of a copy. Its control file comes last."""
        return self._folder.notes.stage is Stage.COPYING and not self._folder.database()

    def _places(self) -> list[Path]:
        """Return the folders of the database. During a copy, the links to them may be missing."""
        folder = self._folder
        if not self._is_unfinished and folder.notes.stage is not Stage.CLEARING:
            return folder.places()
        return [folder.path.resolve(), *map(Path, filter(None, (folder.notes.wal, *folder.notes.tablespaces)))]

    def _clear(self, superseded: bool) -> Iterator[None]:
        """Empty the folders of the database. They stay, because they may be mount points or targets of links."""
        folder, account, unfinished = self._folder, self._server.account, self._is_unfinished
        if not unfinished and folder.notes.stage is not Stage.CLEARING:
            wal, tablespaces = folder.outer_wal(), folder.linked("pg_tblspc/*")
            folder.note(folder.notes._replace(stage=Stage.CLEARING, wal=wal, tablespaces=tablespaces))
        if (
            set_aside.content(folder.path) == [link := folder.path / "pg_wal"]
            and presence.is_symlink(link)
            and folder.notes.wal
        ):
            link.unlink()  # The link only says where the WAL belongs.
        precious = not superseded and not (folder.database() and folder.is_unused())
        moved: dict[Path, Path] = {}
        for each in (places := self._places()):
            if content := [entry for entry in set_aside.content(each) if entry not in places]:
                if each.stat().st_uid != account.uid:
                    raise AgentFailure(f"{each} does not belong to {self._server.given.user}")
                if sum(entry.name.startswith("PG_") and presence.is_dir(entry) for entry in content) > 1:
                    raise AgentFailure(f"the tablespace {each} also has data of another version of PostgreSQL")
                if unfinished:
                    yield from self._run("rm", "-rf", "--", *content)
                else:
                    moved[each] = yield from self._set_aside(
                        each, content, superseded=superseded, precious=precious, prefix=SKIPPED
                    )
                    relink(moved)
            set_aside.remove_if_unused(each)
        account.make_folder(folder.path)
        folder.path.chmod(0o700)

    def _stop_server(self) -> Iterator[None]:
        """Wait for a clean shutdown, which pg_rewind needs."""
        while self._server.begin_shutdown():
            yield
            if self._server.waits_in_vain():
                break
        self._server.stop(0)


def _escaped(path: Path) -> str:
    return str(path).replace("=", "\\=")


def _move_up(data: Path, places: Mapping[Path, Path]) -> None:
    """Move a copy from the subfolders in which it has arrived to their places. The data folder is the last of them."""
    for link in (data / "pg_wal", *presence.glob(data, "pg_tblspc/*")):
        if presence.is_symlink(link):
            place = places.get(link.readlink(), link.readlink())
            link.unlink()
            if place != places.get(data, data).resolve() / "pg_wal":  # That is a mount point, and needs no link.
                link.symlink_to(place)
    for arrived, place in places.items():
        for each in sorted(set_aside.content(arrived), key=lambda each: each.name == "global"):
            each.rename(place / each.name)
        shutil.rmtree(arrived)

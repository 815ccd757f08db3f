"""Rewinds or replaces a copy in the background."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from agents.postgresql.folder import relink
from agents.postgresql.server import Server
from agents.replicated.background import Background
from agents.replicated.facts import Past, Stage
from agents.replicated.files import entries, last_lines, read
from agents.replicated.record import Condition, Record
from agents.sdk import AgentFailure


class Repairs(Background):
    """`rewinds`: attempts so far."""

    def __init__(self, server: Server) -> None:
        super().__init__(server.folder, server.account, server.given.notes_dir / "repair.log", server.log)
        self.rewinds = 0
        self._server = server
        self._folder = server.folder
        self._has_tried_backup = False

    def rewind(self, connection: str) -> None:
        self.doing, self._work = Condition.REWINDING, self._rewind(connection)

    def copy(self, connection: str, record: Record, *, superseded: bool) -> None:
        self.doing, self._work = Condition.COPYING, self._copy(connection, record, superseded)

    def progress(self) -> str:
        lines = last_lines(self._output) if self.doing and self._output.exists() else []
        found = re.findall(r"\d+/(\d+) kB \((\d+)%\)", " ".join(lines))
        return f"{found[-1][1]}% of {int(found[-1][0]) * 1024 / 1e6:,.0f} MB" if found else self.problem

    def tidy(self) -> None:
        self._has_tried_backup, self.rewinds = False, 0
        super().tidy()

    def _rewind(self, connection: str) -> Iterator[None]:
        yield from self._stop_server()
        self.enter(Stage.REWINDING)
        program, target = self._server.given.programs_dir / "pg_rewind", self._folder.path
        try:
            yield from self._run(program, "-D", target, "--source-server", connection, "-P", "--no-ensure-shutdown")
        except AgentFailure:
            # pg_rewind says how much it needs to copy before it changes the first file.
            if "need to copy" not in (said := read(self._output)) and "pg_rewind: " in said:
                self.enter(Stage.READY)
            self.rewinds += "connected to server" in said
            raise
        self.rewinds += 1
        self._folder.forbid_writable_start()
        self._folder.note(self._folder.notes._replace(stage=Stage.REWOUND, past=Past(led=False)))

    def _copy(self, connection: str, record: Record, superseded: bool) -> Iterator[None]:
        folder, programs = self._folder, self._server.given.programs_dir
        # Nothing is moved for a primary that cannot be reached.
        yield from self._run(programs / "psql", "-Xwd", connection, "-c", "SELECT")
        yield from self._stop_server()
        yield from self._clear(superseded)
        self.enter(Stage.COPYING)
        given = self._server.given
        if given.copy_command and not self._has_tried_backup:
            self._has_tried_backup = True  # If the backup is of no use, the next copy comes from the primary.
            yield from self._run("env", f"PGDATA={folder.path}", "sh", "-c", given.copy_command)
            if folder.database() != record.database:
                raise AgentFailure(f"copy_command has not put this database into {folder.path}")
            folder.end_restore()
        else:
            wal = ("--waldir", folder.notes.wal) if folder.notes.wal else ()
            rate = (f"--max-rate={given.copy_rate_mb}M",) if given.copy_rate_mb else ()
            options = ("--checkpoint=fast", "--progress", "--no-password", "--no-manifest", *wal, *rate)
            yield from self._run(programs / "pg_basebackup", "-D", folder.path, "-d", connection, *options)
        folder.forbid_writable_start()
        folder.note(folder.notes._replace(stage=Stage.READY, era=record.era, past=Past(led=False)))
        self.rewinds = 0

    def _clear(self, superseded: bool) -> Iterator[None]:
        """Empty the folders of the database. They stay, because they may be mount points or targets of links."""
        folder, account = self._folder, self._server.account
        # pg_basebackup writes the control file last.
        unfinished = folder.notes.stage is Stage.COPYING and not folder.database()
        if not unfinished and folder.notes.stage is not Stage.CLEARING:
            wal, tablespaces = "".join(folder.linked("pg_wal")), folder.linked("pg_tblspc/*")
            folder.note(folder.notes._replace(stage=Stage.CLEARING, wal=wal, tablespaces=tablespaces))
        if not folder.database() and [each.name for each in entries(folder.path)] == ["pg_wal"] and folder.notes.wal:
            (folder.path / "pg_wal").unlink()  # The link only says where the WAL belongs.
        precious = not superseded and not (folder.database() and folder.is_unused())
        moved: dict[Path, Path] = {}
        for each in map(Path, filter(None, (str(folder.path.resolve()), folder.notes.wal, *folder.notes.tablespaces))):
            if not (content := entries(each)):
                continue
            if each.stat().st_uid != account.uid:
                raise AgentFailure(f"{each} does not belong to {self._server.given.user}")
            if sum(entry.name.startswith("PG_") and entry.is_dir() for entry in content) > 1:
                raise AgentFailure(f"the tablespace {each} also has data of another version of PostgreSQL")
            if unfinished:
                yield from self._run("rm", "-rf", "--", *content)
                continue
            moved[each] = yield from self._set_aside(each, content, superseded=superseded, precious=precious)
            relink(moved)
        account.make_folder(folder.path)
        folder.path.chmod(0o700)

    def _stop_server(self) -> Iterator[None]:
        """Wait for a clean shutdown, which pg_rewind needs."""
        while self._server.begin_shutdown():
            yield
            if self._server.waits_in_vain():
                break
        self._server.stop(0)

"""Archives the WAL that a former primary has left unarchived.

A demotion does not wait for the archiver, and a crash cannot. The new primary takes these segments as archived, and a
standby would recycle them. So they are copied to the agent's folder, and `archive_command` gets them from there.
pgBackRest with `archive-async` takes its work from an `archive_status` beside the file, and only below the data folder.
So the agent's folder has one, and pg_wal has a link to it meanwhile.
"""

import os
import re
import shlex
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.databases.postgresql.data_folder import SKIPPED
from agents.databases.postgresql.server import Server
from agents.keeper.files import entries

RETRY_S: Final = 10.0
SHARE_S: Final = 0.2
"""Time of a round that the copying may take."""
RESERVE: Final = 0.1
"""Part of the disk that the copies leave free."""


class Backlog:
    def __init__(self, server: Server) -> None:
        self.path = server.given.notes_dir / "unarchived"
        self._status = self.path / "archive_status"
        self._server = server
        self._clock = server.clock
        self._wal = server.folder.path / "pg_wal"
        self._link = self._wal / f"{SKIPPED}unarchived"
        self._job: tuple[Path, subprocess.Popen[bytes]] | None = None
        self._not_before_s = 0.0

    @property
    def has_failed(self) -> bool:
        return self._not_before_s > 0 and bool(self._saved())

    @property
    def is_empty(self) -> bool:
        return self._job is None and not self._saved()

    def save(self) -> bool:
        """Copy some of the unarchived files. Return whether nothing is left to do."""
        deadline = self._clock.steady_s() + SHARE_S
        waiting, server = sorted(presence.glob(self._wal, "archive_status/*.ready")), self._server
        if waiting and server.connection is not None and server.query("SHOW archive_mode") == [["always"]]:
            return True  # A standby has an archiver of its own then.
        for ready in waiting:
            source, new = self._wal / ready.stem, self.path / ".new"
            if self._clock.steady_s() > deadline:
                return False
            self.path.mkdir(0o700, exist_ok=True)
            disk = shutil.disk_usage(self.path)
            if disk.free < RESERVE * disk.total and disk.free < 1 << 30:
                return True
            with suppress(FileNotFoundError):
                shutil.copyfile(source, new)
                with new.open("rb") as file:
                    os.fsync(file)
                source.stat()  # A segment is renamed before it is used again.
                new.replace(self.path / ready.stem)
            with suppress(FileNotFoundError):
                ready.replace(ready.with_suffix(".done"))
        return True

    def send(self) -> None:
        """Run `archive_command` for the next copy, in the background."""
        if self._job is not None:
            file, process = self._job
            if process.poll() is None:
                return
            self._job, self._not_before_s = None, self._clock.steady_s() + RETRY_S if process.returncode else 0
            if not process.returncode:
                (self._status / f"{file.name}.ready").unlink(missing_ok=True)
                file.unlink(missing_ok=True)
                self._server.log(f"archived {file.name}")
                if not self._saved():
                    self._link.unlink(missing_ok=True)
        if (
            self._clock.steady_s() < self._not_before_s
            or self._server.connection is None
            or not (saved := self._saved())
        ):
            return
        [[command]] = self._server.query("SHOW archive_command")
        if command in ("", "(disabled)"):
            self._not_before_s = self._clock.steady_s() + RETRY_S
            return
        self._mark_ready(saved)
        words = {"%p": f"pg_wal/{self._link.name}/{saved[0].name}", "%f": saved[0].name, "%%": "%"}
        script = f"cd {shlex.quote(str(self._wal.parent))} || exit\n" + re.sub("%[pf%]", lambda m: words[m[0]], command)
        with self._server.given.log_path.open("ab") as log:
            self._job = saved[0], self._server.account.spawn(("sh", "-c", script), log)

    def _mark_ready(self, saved: list[Path]) -> None:
        self._status.mkdir(0o700, exist_ok=True)
        if not presence.is_symlink(self._link):
            self._link.symlink_to(self.path)
        wanted, present = (
            {self._status / f"{each.name}.ready" for each in saved},
            set(presence.glob(self._status, "*.ready")),
        )
        for each in wanted - present:
            each.touch()
        for each in present - wanted:  # A person has deleted the file.
            each.unlink()

    def _saved(self) -> list[Path]:
        return [each for each in entries(self.path) if presence.is_file(each) and not each.name.startswith(".")]

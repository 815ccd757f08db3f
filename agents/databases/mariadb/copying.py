"""Makes a new copy: the primary's keeper runs mariadb-backup, and the standby's keeper unpacks and prepares it.

The donor sends the size of its data, and waits for the standby's word to begin. Then come the parts of the backup, an
empty message, the backup's error or another empty message, and its exact position.
"""

import errno
import os
import signal
import socket
import subprocess
import threading
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import groupby
from pathlib import Path
from typing import Final

from agents.common.formats.replication_record import Condition, ReplicationRecord
from agents.common.linux import presence
from agents.common.process.tool_errors import first_error_in
from agents.databases.mariadb import foreign_files
from agents.databases.mariadb.backup_channel import MAX_MESSAGE_BYTES, BackupChannel
from agents.databases.mariadb.data_folder import is_used
from agents.databases.mariadb.facts import Life
from agents.databases.mariadb.server import Server
from agents.databases.mariadb.session import KEEPER
from agents.keeper import set_aside
from agents.keeper.background_repair import BackgroundRepair
from agents.keeper.facts import Past, Stage
from agents.keeper.files import entries, read, write
from agents.sdk import AgentFailure

CONNECT_S: Final = 10.0
SILENCE_S: Final = 20
"""A copy fails if the kernel of the other node does not answer for so long."""
STOP_S: Final = 60.0
MANY_KEPT: Final = 3
"""After so many kept copies, a new one needs twice its room. A job that writes on a standby would fill the disk."""


class Copying(BackgroundRepair):
    """The standby's side."""

    def __init__(self, server: Server) -> None:
        output = server.given.notes_dir / "repair.log"
        super().__init__(server.folder, server.account, output, server.clock, server.log)
        self._server = server
        self._folder = server.folder
        self._done_bytes = self._total_bytes = 0
        self._position = ""

    def begin(self, address: str, record: ReplicationRecord, stopping: Callable[[], None], *, superseded: bool) -> None:
        """Begin a copy. `stopping` is called before the server is stopped."""
        self._log(f"copy from {record.primary}")
        self._done_bytes = self._total_bytes = 0
        self._position = ""
        self.doing, self._work = Condition.COPYING, self._copy(address, record, stopping, superseded)

    def progress(self) -> str:
        if not (self.doing and self._total_bytes):
            return self.problem
        return f"{min(99, 100 * self._done_bytes // self._total_bytes)}% of {self._total_bytes / 1e6:,.0f} MB"

    def remove_stale_logs(self) -> None:
        """Move binary logs out of the way that are older than a restored backup. They would misstate its position."""
        note, logs = self._folder.backup_note(), self._folder.outer_logs(self._server.options)
        if note and logs and max(each.stat().st_mtime for each in logs) < note.stat().st_ctime:
            for _ in self._set_logs_aside(logs, superseded=False, precious=True):
                self._clock.sleep(0.02)

    def _copy(
        self, address: str, record: ReplicationRecord, stopping: Callable[[], None], superseded: bool
    ) -> Iterator[None]:
        folder, given, program = self._folder, self._server.given, self._server.options.program
        with socket.socket(_family(address)) as connection:
            try:  # Nothing is moved for a primary that cannot be reached.
                channel, size_bytes = yield from _beside(lambda: self._connect(connection, address))
            except OSError as error:
                raise AgentFailure(f"port {given.copy_port} of {record.primary} gives no copy: {error}") from None
            # A backup has no redo log of the configured size. The first start makes it.
            sizes = {folder.path: size_bytes + set_aside.used_bytes(presence.glob(folder.path, "ib_logfile*"))}
            superseded = superseded and not folder.notes.past.outside
            disposable = superseded or self._is_unfinished
            crowded = (
                not disposable and sum(presence.exists(Path(each, "mysql")) for each in folder.notes.kept) >= MANY_KEPT
            )
            wanted = {folder.path: 2 * sizes[folder.path]} if crowded else sizes
            self._check_room(wanted, self._content(), disposable=disposable)
            self._total_bytes = size_bytes
            stopping()
            yield from self._stop_server()
            yield from self._clear(superseded and not folder.notes.past.outside)
            yield from self._make_room(sizes)
            with self._output.open("wb") as output:
                words = (program("mbstream"), "-x", "-C", folder.unfinished)
                unpacking = self._account.spawn(words, output, source=subprocess.PIPE)
            yield from _beside(lambda: self._receive(channel, unpacking))
        # This file has the settings with which the data were written, such as the plugin with their keys.
        settings = f"--defaults-file={folder.unfinished / 'backup-my.cnf'}"
        yield from self._run(program("mariadb-backup"), settings, "--prepare", f"--target-dir={folder.unfinished}")
        if clashing := [
            path for each in entries(folder.unfinished) if presence.exists(path := folder.path / each.name)
        ]:
            yield from self._set_aside(folder.path.resolve(), clashing, superseded=False, precious=True)
        for each in entries(folder.unfinished):
            each.rename(folder.path / each.name)
        yield from self._run("sync", "--file-system", folder.path)
        folder.unfinished.rmdir()
        folder.note(folder.notes._replace(stage=Stage.READY, era=record.era, past=Past(led=False)))
        folder.stamp(Life(folder.life.starts, copied=self._position))

    def _connect(self, connection: socket.socket, address: str) -> tuple[BackupChannel, int]:
        connection.settimeout(CONNECT_S)
        connection.connect((address, self._server.given.copy_port))
        channel = BackupChannel(connection, self._server.given.password, donor=False)
        _be_patient(connection)
        return channel, int(channel.receive())

    def _stop_server(self) -> Iterator[None]:
        self._server.disconnect()
        deadline = self._clock.steady_s() + STOP_S
        while self._server.processes():
            self._server.signal(signal.SIGTERM if self._clock.steady_s() < deadline else signal.SIGKILL)
            yield

    @property
    def _is_unfinished(self) -> bool:
        return self._folder.notes.stage is Stage.COPYING and presence.exists(self._folder.unfinished)

    def _content(self) -> list[Path]:
        return foreign_files.of_database(
            self._folder.path, self._server.options.values.get("innodb_data_file_path", "")
        )

    def _clear(self, superseded: bool) -> Iterator[None]:
        """Take the database out of its folder. That stays, because it may be a mount point or have other files."""
        folder = self._folder
        if self._is_unfinished:
            content = [each for each in self._content() if each != folder.unfinished]
            yield from self._run("rm", "-rf", "--", *content, *entries(folder.unfinished))
            return
        self.enter(Stage.CLEARING)
        self._account.make_folder(folder.path, 0o755)
        place, logs = folder.path.resolve(), folder.outer_logs(self._server.options)
        near, precious = [each for each in logs if set_aside.is_same_mount(each.parent, place)], is_used(place)
        for database, found in groupby(
            foreign_files.among_tables(place) if superseded else (), lambda each: each.parent
        ):
            self._log(f"{database} has files that are no tables")
            yield from self._set_aside(place, list(found), superseded=False, precious=True)
        if content := self._content() + near:
            yield from self._set_aside(place, content, superseded=superseded, precious=precious)
        far = [each for each in logs if each not in near]
        yield from self._set_logs_aside(far, superseded=superseded, precious=precious)
        folder.unfinished.mkdir(0o700)
        self.enter(Stage.COPYING)

    def _set_logs_aside(self, logs: list[Path], *, superseded: bool, precious: bool) -> Iterator[None]:
        """Move binary logs to a folder that is where they are."""
        for parent in sorted({each.parent for each in logs}):
            own = [each for each in logs if each.parent == parent]
            yield from self._set_aside(own[0].with_suffix(""), own, superseded=superseded, precious=precious)

    def _receive(self, channel: BackupChannel, unpacking: subprocess.Popen[bytes]) -> None:
        assert unpacking.stdin is not None
        complete = False
        try:
            with suppress(BrokenPipeError), unpacking.stdin:
                channel.send(b"")
                while part := channel.receive():
                    unpacking.stdin.write(part)
                    self._done_bytes += len(part)
                if error := channel.receive():
                    raise AgentFailure(f"mariadb-backup has failed on the primary: {error.decode()}")
                self._position, complete = channel.receive().decode(), True
        finally:
            unpacking.wait()
        if unpacking.returncode or not complete:
            raise AgentFailure(f"the backup is not complete: {first_error_in(self._output)}")


class Donor:
    """The primary's side. It listens only while a standby wants a copy, and runs one backup at a time."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._listeners: list[socket.socket] = []
        self._login = server.given.notes_dir / "backup.cnf"
        self._output = server.given.notes_dir / "backup.log"
        self._turn = threading.Lock()

    def offer(self, addresses: Iterable[str]) -> None:
        """Serve a standby that has connected, over any link."""
        life = self._server.folder.life
        if not self._listeners:
            write(self._login, f"[client]\nuser={KEEPER}\npassword={life.password}\nsocket={life.socket}\n")
            self._output.touch()
            self._listen(addresses)
        for listener in self._listeners:
            with suppress(BlockingIOError):
                connection = listener.accept()[0]
                # The thread opens no file for writing, because the keeper is root at times.
                output = os.open(self._output, os.O_WRONLY | os.O_APPEND)
                threading.Thread(target=self._serve, args=(connection, output), daemon=True).start()

    def _listen(self, addresses: Iterable[str]) -> None:
        port = self._server.given.copy_port
        for address in dict.fromkeys(addresses):
            try:
                self._listeners.append(socket.create_server((address, port), family=_family(address)))
                self._listeners[-1].setblocking(False)
            except OSError as error:
                if error.errno != errno.EADDRNOTAVAIL:  # A network manager removes the address of a cut link.
                    self.close()
                    raise AgentFailure(f"copy_port {port} cannot be used: {error.strerror}") from None
        if not self._listeners:
            raise AgentFailure(f"copy_port {port} cannot be used: {os.strerror(errno.EADDRNOTAVAIL)}")

    def close(self) -> None:
        while self._listeners:
            self._listeners.pop().close()

    def _serve(self, connection: socket.socket, output: int) -> None:
        with suppress(OSError, AgentFailure), connection, os.fdopen(output, "ab") as log:
            connection.settimeout(CONNECT_S)
            channel = BackupChannel(connection, self._server.given.password, donor=True)
            _be_patient(connection)
            channel.send(b"%d" % size_of_copy(self._server.folder.path))
            channel.receive()
            with self._turn:
                log.truncate(0)
                self._send(channel, output)

    def _send(self, channel: BackupChannel, output: int) -> None:
        server = self._server
        words = (server.options.program("mariadb-backup"), f"--defaults-file={self._login}", "--backup")
        places = (f"--datadir={server.folder.path}", f"--target-dir={server.given.notes_dir}")
        with server.account.spawn((*words, "--stream=mbstream", *places), subprocess.PIPE, errors=output) as backup:
            assert backup.stdout is not None
            try:
                while part := backup.stdout.read(MAX_MESSAGE_BYTES):
                    channel.send(part)
            except OSError:
                backup.kill()  # It may hold a lock for which all commits wait.
                raise
        channel.send(b"")
        error = (first_error_in(self._output) or f"exit code {backup.returncode}") if backup.returncode else ""
        channel.send(error.encode())
        channel.send(server.position_of_backup(read(self._output)).encode())


def _beside[T](work: Callable[[], T]) -> Generator[None, None, T]:
    """Yield while a thread does the work."""
    threads = ThreadPoolExecutor(1)
    result = threads.submit(work)
    threads.shutdown(wait=False)
    while not result.done():
        yield
    return result.result()


def _be_patient(connection: socket.socket) -> None:
    """Wait for the other keeper as long as its machine answers."""
    connection.settimeout(None)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, SILENCE_S * 1000)
    for option in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL):
        connection.setsockopt(socket.IPPROTO_TCP, option, SILENCE_S // 4)


def _family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def size_of_copy(datadir: Path) -> int:
    """Return the bytes of the tables. A backup has no binary logs."""
    databases = (each for each in set_aside.content(datadir) if presence.is_dir(each))
    return set_aside.used_bytes(
        each.resolve() for each in (*databases, *presence.glob(datadir, "ibdata*"), *presence.glob(datadir, "undo*"))
    )

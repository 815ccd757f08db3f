"""What the database servers have in common: their tools run as their owner, and a scratch server reaches nobody.

A tool always writes to the local disk. A slow repository at the end of a pipe could let it hold a lock for long.
"""

import os
import pwd
import shutil
import subprocess
import tempfile
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from agents.backup import scratch, trees
from agents.backup.kinds.base import Data
from agents.common.process import programs
from agents.common.process.tool_errors import first_error
from agents.common.process.waiting import poll
from agents.keeper import set_aside
from agents.runner.host import StepError

START_S: Final = 6 * 3600
"""Time for the recovery of a scratch server."""
LOOK_S: Final = 0.2


class Database(Data, ABC):
    @property
    @abstractmethod
    def user(self) -> str:
        """The owner of the data."""

    @abstractmethod
    def dump(self, tree: Path) -> None:
        """Copy the running database into a tree that has its empty folders."""

    @abstractmethod
    def list_user_files(self, tree: Path) -> Iterable[Path]:
        """Return the files that an unused database lacks. Their sizes show whether it was emptied."""

    def list_excluded(self) -> list[str]:
        return [*super().list_excluded(), set_aside.INSIDE]

    def estimate_bytes(self) -> int:
        """Return the least room that `dump` needs."""
        return set_aside.used_bytes(self.list_user_files(Path("/")))

    @property
    def account(self) -> pwd.struct_passwd:
        try:
            return pwd.getpwnam(self.user)
        except KeyError:
            raise StepError(f"there is no user {self.user} on this node") from None

    @contextmanager
    def admitted(self, work: Path) -> Iterator[None]:
        """Let the owner pass through a work folder, and nobody else."""
        os.chown(work, -1, self.account.pw_gid)
        work.chmod(0o710)
        try:
            yield
        finally:
            work.chmod(0o700)

    def give_parameters(self) -> None:
        """Let the agent's own classes read the resource's parameters."""
        for name in [each for each in os.environ if each.startswith("OCF_RESKEY_")]:
            del os.environ[name]
        os.environ.update({f"OCF_RESKEY_{name}": value for name, value in self.subject.parameters.items()})
        os.environ["OCF_RESOURCE_INSTANCE"] = self.subject.name

    def run(self, *words: object, variables: Mapping[str, str] = frozendict(), **options: Any) -> str:
        """Return the output of a tool that runs as the owner."""
        ended = scratch.run(self._as_owner(words), env=self._environment() | dict(variables), **options)
        if ended.returncode:
            said = first_error((ended.stderr or ended.stdout).splitlines()) or f"exit code {ended.returncode}"
            raise StepError(f"{Path(str(words[0])).name} has failed: {said}")
        return ended.stdout

    @contextmanager
    def private_folder(self) -> Iterator[Path]:
        """Yield a folder for sockets and settings. The path of a socket has to be short."""
        with tempfile.TemporaryDirectory(prefix="vigil-backup.") as name:
            os.chown(name, self.account.pw_uid, self.account.pw_gid)
            yield Path(name)

    def write_private(self, file: Path, text: str) -> None:
        descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with os.fdopen(descriptor, "w", encoding="utf-8") as opened:
            os.fchown(descriptor, self.account.pw_uid, self.account.pw_gid)
            opened.write(text)

    @contextmanager
    def serving(self, tree: Path, words: Sequence[object], answers: Callable[[], object], end: int) -> Iterator[None]:
        """Run a scratch server in a network of its own. `end`: the signal that ends it at once."""
        apart = ("unshare", "--net") if programs.try_run(("unshare", "--net", "true")).returncode == 0 else ()
        command = [str(each) for each in (*apart, *self._as_owner(words))]
        with self.admitted(tree.parent), scratch.output_file() as log:
            streams: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            with subprocess.Popen(command, cwd="/", env=self._environment(), **streams) as server:
                try:
                    if not _has_started(server, answers, tree):
                        log.seek(0)
                        raise StepError(f"the restored database does not start: {first_error(log)}")
                    yield
                finally:
                    server.send_signal(end)

    def confine(self, tree: Path) -> None:
        """Let the owner reach the data in a tree, and let no link lead to the real ones."""
        trees.confine_links(str(tree))
        for folder in self.list_folders():
            for each in Path(folder).parents:
                with suppress(FileNotFoundError):
                    inside(tree, each).chmod(0o755)

    def _as_owner(self, words: Sequence[object]) -> Sequence[object]:
        if (account := self.account).pw_uid == os.geteuid():
            return words
        ids = f"--reuid={account.pw_uid}", f"--regid={account.pw_gid}"
        return shutil.which("setpriv") or "setpriv", *ids, "--init-groups", "--", *words

    def _environment(self) -> dict[str, str]:
        return {"PATH": os.environ.get("PATH", os.defpath), "HOME": "/nonexistent", "LC_MESSAGES": "C"}


def inside(tree: Path, path: Path | str) -> Path:
    return tree / str(path).lstrip("/")


def _has_started(server: subprocess.Popen[bytes], answers: Callable[[], object], tree: Path) -> bool:
    for _ in poll(START_S, LOOK_S):
        if server.poll() is not None:
            return False
        scratch.keep_reserve(tree)
        with suppress(StepError):
            if answers():
                return True
    return False

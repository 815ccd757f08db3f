"""The folders in which backups are prepared and tried, and the programs that write there.

The folders may share their disk with a service. So a program is ended before it has used up the reserve.
"""

import fcntl
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any, Final

from agents.common.linux import presence
from agents.common.process import programs
from agents.common.process.waiting import poll
from agents.runner.host import StepError

RESERVE, MAX_RESERVE_BYTES = 0.1, 2 << 30
LOOK_S: Final = 0.1
_ADVICE: Final = "To use another disk:  crm backup setup --scratch FOLDER"


class Scratch:
    def __init__(self, top: str) -> None:
        self.top = Path(top)
        self.cache = self.top / "cache"

    def prepare(self) -> None:
        if not presence.exists(self.top):
            self.top.mkdir(parents=True, exist_ok=True)
            self.top.chmod(0o711)  # The owners of databases work in folders below.

    def locate(self, purpose: str, name: str) -> Path:
        return self.top / f"vigil-work.{purpose}.{name}"

    @contextmanager
    def folder(self, purpose: str, name: str, *, lasts: bool = False) -> Iterator[Path]:
        """Yield a folder for this process alone. It begins empty and is removed afterwards, unless it `lasts`."""
        folder = self.locate(purpose, name)
        with self.alone(folder.name):
            if not lasts:
                remove(folder)
            folder.mkdir(0o700, exist_ok=True)
            try:
                yield folder
            finally:
                if not lasts:
                    remove(folder)

    @contextmanager
    def alone(self, name: str, flags: int = 0) -> Iterator[None]:
        self.prepare()
        with (self.top / f".{name}.lock").open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | flags)
            yield

    def sweep(self, spared: Sequence[Path] = ()) -> None:
        """Remove what interrupted work has left."""
        for each in presence.glob(self.top, "vigil-work.*"):
            with suppress(BlockingIOError), self.alone(each.name, fcntl.LOCK_NB):
                if each not in spared:
                    remove(each)


def remove(path: Path) -> None:
    if os.path.lexists(path):
        programs.run(("rm", "-rf", "--one-file-system", "--", path))


def usable_bytes(folder: Path) -> int:
    usage = shutil.disk_usage(folder)
    return usage.free - int(min(usage.total * RESERVE, MAX_RESERVE_BYTES))


def check_room(folder: Path, size_bytes: int) -> None:
    if (usable := usable_bytes(folder)) < size_bytes:
        needs = f"needs {size_bytes / 1e6:,.0f} MB in {folder.parent}, which can give {max(0, usable) / 1e6:,.0f} MB"
        raise StepError(f"a copy of the data {needs}. {_ADVICE}")


def run(
    command: Sequence[object], *, into: Path | None = None, limit_s: float = programs.WORK_S, **options: Any
) -> subprocess.CompletedProcess[str]:
    """Run a program that writes `into` a folder. Raise StepError if that disk fills up, and OSError."""
    words = [str(each) for each in command]
    with output_file() as output, output_file() as errors:
        streams: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": errors, "cwd": "/"}
        with subprocess.Popen(words, **(streams | options)) as process:
            try:
                if not _has_ended(process, into, limit_s):
                    raise programs.Overdue(words[0], limit_s)
            finally:
                process.kill()
        output.seek(0)
        errors.seek(0)
        return subprocess.CompletedProcess(words, process.returncode, output.read(), errors.read())


def output_file() -> IO[str]:
    """Return a file in memory if possible, because the reason of a failure may be a full disk."""
    folder = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
    return tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace", dir=folder)


def _has_ended(process: subprocess.Popen[bytes], into: Path | None, limit_s: float) -> bool:
    for _ in poll(limit_s, 0):
        with suppress(subprocess.TimeoutExpired):
            process.wait(LOOK_S)
            return True
        if into:
            keep_reserve(into)
    return False


def keep_reserve(folder: Path) -> None:
    if usable_bytes(folder) < 0:
        raise StepError(f"the disk of {folder} is nearly full, so the work there was ended. {_ADVICE}")

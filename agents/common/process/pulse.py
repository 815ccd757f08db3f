"""Lets a keeper or an observer show progress while it only waits, and asks the daemon to watch it.

Theory of operation. Such a process may wait for many seconds: for a server that hangs, or for a disk. Its replacement
would begin that wait again. So a thread of it wakes each `BEAT_S`, and uses the processor for a moment. A note in
RUN_DIR/pulses names the process. The daemon ends a noted process that shows no progress (`crm.daemon.base.progress`).
"""

import os
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.ipc.client import socket_path
from agents.common.linux.process_start import start_time

BEAT_S: Final = 1.0
_FOLDER: Final = "pulses"


def begin(name: str, run_dir: str | None = None) -> None:
    """`name` stands in a sentence, such as "the keeper of db". The default folder is that of the API's clients."""
    folder = Path(socket_path(run_dir)).with_name(_FOLDER)
    is_noted = _note(folder, name)  # The caller may give up its rights next.
    threading.Thread(target=_beat, args=(folder, name, is_noted), daemon=True).start()


def _beat(folder: Path, name: str, is_noted: bool) -> None:
    while True:
        time.sleep(BEAT_S)
        is_noted = is_noted or _note(folder, name)  # At a boot, a unit can start before RUN_DIR exists.


def _note(folder: Path, name: str) -> bool:
    with suppress(OSError):
        folder.mkdir(0o700, exist_ok=True)
        new = folder / f"{os.getpid()}.new"
        new.write_text(name, encoding="utf-8")
        new.replace(folder / f"{os.getpid()}-{start_time(os.getpid())}")
        return True
    return False


def locate(run_dir: Path) -> Path:
    return run_dir / _FOLDER


def list_living(run_dir: Path) -> dict[int, Path]:
    """Return the notes by process id. Each has the name as its text. Remove those of processes that have ended."""
    found = {}
    with suppress(OSError):
        for note in locate(run_dir).iterdir():
            if is_living(note):
                found[int(note.name.partition("-")[0])] = note
            elif not note.suffix:
                note.unlink()
    return found


def is_living(note: Path) -> bool:
    pid, _, began = note.name.partition("-")
    return pid.isdecimal() and bool(began) and start_time(int(pid)) == began

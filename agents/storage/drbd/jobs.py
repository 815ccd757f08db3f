"""Runs the long work on a volume in the background, so that a client can show its progress and end it.

Theory of operation. A job is a session of its own, whose processes hold the volume's lock. So a volume has one job at
most, and a free lock without a result means that the job was killed. A new job ends the one before.
"""

import fcntl
import json
import os
import secrets
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, replace
from pathlib import Path
from typing import IO, Final

from agents.common.linux import durable
from agents.common.process.waiting import wait_until
from agents.common.secrecy import covered
from agents.runner.host import StepError
from agents.storage.drbd import records
from agents.storage.drbd.facts import Progress

Tell = Callable[[str, int], None]
"""Gets what the job has done, and with how many bytes."""
PATIENCE_S: Final = 10
"""How long a step waits for the end of a job, before it answers with the progress."""
_LOOK_AGAIN_S: Final = 0.2


@contextmanager
def alone(name: str) -> Iterator[IO[str]]:
    """End the job of a volume, and keep others from starting."""
    with _lock_file(name) as lock:
        while not _locks(lock):
            with suppress(ProcessLookupError, ValueError):  # The holder may be no job.
                os.killpg(int(_file(name, "lock").read_text()), signal.SIGKILL)
            time.sleep(_LOOK_AGAIN_S)
        lock.truncate(0)
        yield lock


def start(name: str, work: Callable[[Tell], object]) -> Progress:
    begun = Progress(token=secrets.token_hex(8))
    with alone(name) as lock:
        _publish(name, begun)
        if not (child := os.fork()):
            try:
                os.setsid()
                lock.write(str(os.getpgrp()))
                lock.flush()
                if not os.fork():
                    _be_job(name, begun, work, lock)
            finally:
                os._exit(0)
        os.waitpid(child, 0)
    found = progress(name)
    return found if found.token == begun.token else replace(begun, ended=True, error="another command has taken over")


def progress(name: str) -> Progress:
    with _lock_file(name) as lock:
        if is_free := wait_until(lambda: _locks(lock), PATIENCE_S, _LOOK_AGAIN_S):
            lock.truncate(0)
        found = Progress()
        with suppress(FileNotFoundError):
            found = Progress(**json.loads(_file(name, "progress").read_bytes()))
    return replace(found, ended=True, error="the work was interrupted") if is_free and not found.ended else found


def _be_job(name: str, begun: Progress, work: Callable[[Tell], object], lock: IO[str]) -> None:
    os.set_inheritable(lock.fileno(), True)
    for stream in range(3):
        os.dup2(os.open(os.devnull, os.O_RDWR), stream)
    due = 0.0

    def tell(doing: str, done_bytes: int) -> None:
        nonlocal due
        if time.monotonic() >= due:
            due = time.monotonic() + 1
            _publish(name, replace(begun, doing=doing, done_bytes=done_bytes))

    try:
        work(tell)
    except (OSError, ValueError, StepError) as error:
        # drbdadm quotes the command that has failed, with the secret.
        _publish(name, replace(begun, ended=True, error=covered(str(error)) or type(error).__name__))
    else:
        _publish(name, replace(begun, ended=True))


def _publish(name: str, state: Progress) -> None:
    durable.write(_file(name, "progress"), json.dumps(asdict(state)))


def _file(name: str, kind: str) -> Path:
    return records.RUN / f"{name}.{kind}"


def _lock_file(name: str) -> IO[str]:
    records.RUN.mkdir(0o700, exist_ok=True)
    return _file(name, "lock").open("a")


def _locks(file: IO[str]) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True

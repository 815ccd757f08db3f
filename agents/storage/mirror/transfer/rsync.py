"""Runs rsync at both ends of a link.

Each end writes its own command line. The source names the files, and the spare names the empty folder that gets them.
Only the letters with which rsync announces its abilities come from the other end.
"""

import math
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import IO, Any, Final

from agents.common.linux import xattrs
from agents.common.linux.syscalls import memory_file
from agents.storage.mirror.transfer.connection import Link

_OPTIONS: Final = "-ldogtpAXRIS"
"""Links, folders without their content, owners, times, modes, ACLs, attributes, whole paths, no quick check, holes."""
_ABILITIES: Final = re.compile(r"e\d*\.\d*[A-Za-z]*")


def send(link: Link, names: Iterable[str]) -> str:
    """Send these files. Return rsync's complaint, if it has one."""
    with ExitStack() as stack:
        listed, errors = (stack.enter_context(os.fdopen(memory_file("rsync"), "w+b")) for _ in range(2))
        listed.write(b"".join(os.fsencode(name) + b"\0" for name in names))
        listed.seek(0)
        ours, theirs = map(stack.enter_context, socket.socketpair())
        shell = f'"{sys.executable}" -I -S "{Path(__file__).with_name("rsh.py")}" {theirs.fileno()}'
        words = (_OPTIONS, *xattrs.RSYNC_FILTERS, "--from0", "--files-from=-", f"--rsh={shell}", "/", "spare:.")
        with _running(words, errors, stdin=listed, stdout=errors, pass_fds=[theirs.fileno()]) as process:
            theirs.close()
            arguments, descriptors, _, _ = socket.recv_fds(ours, 4096, 2)
            streams = [stack.enter_context(socket.socket(fileno=each)) for each in descriptors]
            if not (abilities := _ABILITIES.search(arguments.decode())):
                raise OSError(f"rsync does not start: {_complaint(process, errors)}")
            link.send(abilities=abilities[0])
            link.relay(streams[0].fileno(), streams[1])
            return _complaint(process, errors)


def receive(link: Link, into: str, *, filled: bool = False, limit: int | None = None) -> str:
    """Receive files below a folder. The present ones are only read, so that just their changes have to travel.

    `filled`: the folder has their content already, so only their attributes travel. `limit`: the most bytes to take. A
    file can get huge holes at any moment, and rsync would send their zeros for hours.
    """
    if not _ABILITIES.fullmatch(abilities := link.receive()["abilities"]):
        raise ValueError(f"rsync's abilities are {abilities!r}; expected letters such as e.LsfxCIvu")
    with ExitStack() as stack:
        errors = stack.enter_context(os.fdopen(memory_file("rsync"), "w+b"))
        ours, theirs = map(stack.enter_context, socket.socketpair())
        options = _OPTIONS.replace("I", "") if filled else _OPTIONS
        largest = () if filled or limit is None else (f"--max-size={limit}",)
        basis = "--size-only" if filled else "--copy-dest=/"
        words = ("--server", options + abilities, *xattrs.RSYNC_FILTERS, basis, *largest, ".", ".")
        with _running(words, errors, stdin=theirs, stdout=theirs, cwd=into) as process:
            theirs.close()
            link.relay(ours.fileno(), stack.enter_context(ours.dup()), limit or math.inf)
            return _complaint(process, errors)


@contextmanager
def _running(words: Iterable[str], errors: IO[bytes], **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    environment = {"PATH": os.environ.get("PATH", os.defpath), "LC_ALL": "C"}
    with subprocess.Popen(["rsync", *words], stderr=errors, env=environment, process_group=0, **options) as process:
        try:
            yield process
        finally:
            if process.returncode is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)


def _complaint(process: subprocess.Popen[bytes], errors: IO[bytes]) -> str:
    if not process.wait():
        return ""
    errors.seek(0)
    return errors.readline().decode(errors="replace").strip() or f"rsync has ended with code {process.returncode}"

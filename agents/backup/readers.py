"""Ends the work on a resource's data when that resource stops or is demoted on this node.

So no backup holds a mount or a database up, and none is finished from a copy that has stopped being current. A step
leads its process group, and leaves a file with its id in the daemon's folder, which is in memory.
"""

import os
import signal
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.common.linux.process_start import start_time

FOLDER: Final = "backup-readers"


@contextmanager
def reading(run_dir: Path, resources: Iterable[str]) -> Iterator[None]:
    """Let this process and its programs be killed if one of the resources stops meanwhile."""
    (run_dir / FOLDER).mkdir(0o700, exist_ok=True)
    files = [run_dir / FOLDER / f"{os.getpid()} {start_time(os.getpid())} {each}" for each in resources]
    try:
        for each in files:
            each.touch()
        yield
    finally:
        for each in files:
            each.unlink(missing_ok=True)


def interrupt(run_dir: Path, resource: str) -> None:
    """Kill the readers of a resource, without waiting for them."""
    with suppress(OSError):
        for each in presence.glob(run_dir / FOLDER, "* * *"):
            pid, began, name = each.name.split(" ", 2)
            if name == resource and int(pid) != os.getpid():
                with suppress(OSError):
                    if start_time(int(pid)) == began:
                        os.killpg(int(pid), signal.SIGKILL)
                    each.unlink()

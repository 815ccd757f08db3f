"""The request with which a command makes this node's speakers hand their addresses over."""

import fcntl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

_LEAVING: Final = "vrrp-leaving"


@contextmanager
def leaving(run_dir: Path) -> Iterator[None]:
    """Ask this node's speakers to hand the addresses over. The request is a lock, so it ends with its process."""
    (run_dir / _LEAVING).touch(mode=0o600)
    with (run_dir / _LEAVING).open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def is_leaving(run_dir: Path) -> bool:
    try:
        with (run_dir / _LEAVING).open() as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False

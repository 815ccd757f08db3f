"""Lists the files that processes have open, or have mapped for writing."""

import os
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path


def open_files(pids: Iterable[str] | None = None) -> Iterator[tuple[str, str]]:
    """Yield each link in /proc that leads to an open or a writably mapped file, and the path in its process's view."""
    for pid in filter(str.isdecimal, os.listdir("/proc")) if pids is None else pids:
        with suppress(OSError):
            links = [f"/proc/{pid}/fd/{each}" for each in os.listdir(f"/proc/{pid}/fd")]
            for line in Path(f"/proc/{pid}/maps").read_bytes().splitlines():
                if b" rw-s " in line:
                    start, end = (int(each, 16) for each in line.split()[0].split(b"-"))
                    links.append(f"/proc/{pid}/map_files/{start:x}-{end:x}")
            for link in links:
                with suppress(OSError):
                    yield link, os.readlink(link)


def inode_of(link: str, path: str) -> int:
    """Return the inode behind a result of `open_files`. Only the host's root can follow the links of mappings."""
    return os.stat(link if "/fd/" in link else f"{link.partition('/map_files/')[0]}/root{path}").st_ino

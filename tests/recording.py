"""A client that records which writes a service has acknowledged, and the judge of its record.

This file needs only the standard library, so it can be copied to any machine:

    python3 recording.py /mnt/data/lines --client a > record

The record must outlive the faults: keep it outside the machine that loses its power. Afterwards,
`lost(parse(record), lines.split())` is empty if the service has kept its word.
"""

import argparse
import bisect
import itertools
import json
import os
import sys
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import NamedTuple, Protocol

INTERVAL_S = 0.05


class Write(NamedTuple):
    """One attempt. Without an acknowledgement the service may have the write or not."""

    client: str
    number: int
    began: float
    ended: float
    by: str
    """The node that has acknowledged the write. Empty if none has."""
    error: str = ""

    @property
    def key(self) -> str:
        return _key(self.client, self.number)


class Store(Protocol):
    def write(self, key: str) -> str:
        """Store a key, and connect first if necessary. Return the node that has acknowledged it, or raise OSError."""

    def close(self) -> None:
        """Give up the connection, if there is one."""


class Lines:
    """Appends each key to a file, and counts fsync as the acknowledgement.

    The file must exist. So nothing is written into the mount point while the file system is elsewhere.
    """

    def __init__(self, path: str, node: str, *, keep_open: bool = False) -> None:
        self._path, self._node, self._keep_open = path, node, keep_open
        self._file: int | None = None

    def write(self, key: str) -> str:
        if self._file is None:
            self._file = os.open(self._path, os.O_WRONLY | os.O_APPEND)
        line = f" {key}\n".encode()  # The space separates it from a line that a power cut has torn.
        try:
            if os.write(self._file, line) != len(line):
                raise OSError("short write")
            os.fsync(self._file)
        except OSError:
            self.close()
            raise
        if not self._keep_open:
            self.close()
        return self._node

    def close(self) -> None:
        file, self._file = self._file, None
        if file is not None:
            os.close(file)


def _key(client: str, number: int) -> str:
    # A client may have a node's name. As a word of its own in a file's name, that would be reported as `host-in-path`.
    return f"{client}w{number}"


def record(store: Store, client: str, stop: threading.Event, interval_s: float = INTERVAL_S) -> Iterator[Write]:
    """Write new keys until `stop` is set, and yield each attempt. Each call needs its own name for `client`."""
    for number in itertools.count(1):
        began, by, error = time.time(), "", ""
        try:
            by = store.write(_key(client, number))
        except OSError as problem:
            error = str(problem) or type(problem).__name__
        yield Write(client, number, began, time.time(), by, error)
        if stop.wait(interval_s):
            break
    with suppress(OSError):
        store.close()


def parse(text: str) -> list[Write]:
    """Read a printed record. A last line without its end is left out."""
    return [Write(*json.loads(line)) for line in text.split("\n")[:-1]]


def acknowledged(writes: Iterable[Write]) -> list[Write]:
    return [write for write in writes if write.by]


def lost(writes: Iterable[Write], stored: Iterable[str]) -> list[Write]:
    """Return the acknowledged writes whose keys the service does not have."""
    keys = set(stored)
    return [write for write in acknowledged(writes) if write.key not in keys]


def rivals(writes: Iterable[Write]) -> list[tuple[str, Write]]:
    """Return each write that was acknowledged while another node was serving, with that node.

    A node is serving as long as it acknowledges all writes of one client. The clients need a common clock.
    """
    attempts = sorted(writes)
    good = sorted(acknowledged(attempts), key=lambda write: write.began)
    times = [write.began for write in good]
    found = set()
    for (_, node), group in itertools.groupby(attempts, lambda write: (write.client, write.by)):
        row = list(group)
        since, until = row[0].ended, row[-1].began
        meanwhile = good[bisect.bisect(times, since) : bisect.bisect(times, until)] if node else []
        found |= {(node, write) for write in meanwhile if write.by != node and write.ended < until}
    return sorted(found)


def longest_gap_s(writes: Iterable[Write], since: float, until: float) -> float:
    """Return the longest time without an acknowledgement in this period."""
    times = sorted(write.ended for write in acknowledged(writes) if since < write.ended < until)
    return max(then - first for first, then in itertools.pairwise([since, *times, until]))


def main() -> None:
    parser = argparse.ArgumentParser(description="Append lines to a file with fsync, and print each attempt.")
    parser.add_argument("file", help="an existing file")
    parser.add_argument("--client", required=True, help="a word that no other run of this program uses")
    parser.add_argument("--interval", type=float, default=INTERVAL_S, help="seconds between two writes")
    parser.add_argument("--count", type=int, help="end after so many attempts")
    parser.add_argument("--keep-open", action="store_true", help="keep the file open, which prevents an unmount")
    options = parser.parse_args()
    store = Lines(options.file, os.uname().nodename, keep_open=options.keep_open)
    for write in itertools.islice(record(store, options.client, threading.Event(), options.interval), options.count):
        sys.stdout.write(json.dumps(write) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()

"""Keeps the main file of a busy SQLite database still, as each long reader does (sqlite.org/wal.html).

A checkpoint stops at the oldest reader, and commits go on in the WAL. A database with a rollback journal is never
opened, because a reader would block its writers.
"""

import os
import socket
import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final
from urllib.parse import quote

from agents.common.linux import linkless
from agents.storage.moments import places

_HEAD, _WAL_VERSIONS = b"SQLite format 3\0", b"\2\2"
_VERSIONS_AT: Final = 18


def has_wal(header: bytes) -> bool:
    return header.startswith(_HEAD) and header.startswith(_WAL_VERSIONS, _VERSIONS_AT)


@contextmanager
def reading(name: str) -> Iterator[None]:
    """Hold a read transaction in a process of the database's owner. If that fails, the file just stays busy."""
    ours, theirs = socket.socketpair()
    if not (child := os.fork()):
        try:
            ours.close()
            _read(name, theirs)
        finally:
            os._exit(0)
    try:
        theirs.close()
        ours.recv(1)
        yield
    finally:
        with suppress(OSError):
            ours.shutdown(socket.SHUT_RDWR)  # A later child has inherited this end.
        ours.close()
        os.waitpid(child, 0)


def _read(name: str, parent: socket.socket) -> None:
    last = os.path.basename(name)
    with linkless.folder(places.folder_of(name)) as folder:
        # Without this file, the application has closed the database, or keeps it to itself.
        owner = os.lstat(f"{folder}/{last}-shm")
        os.chdir(folder)
    if not os.geteuid():
        os.chroot(".")  # The owner may lack the right to the folders above, as with DynamicUser=.
        os.setgroups([])
        os.setgid(owner.st_gid)
        os.setuid(owner.st_uid)
    database = sqlite3.connect(f"file:{quote(os.fsencode(last))}?mode=ro", uri=True, timeout=0, isolation_level=None)
    database.execute("begin")
    database.execute("pragma schema_version").fetchall()
    parent.send(b"!")
    parent.recv(1)

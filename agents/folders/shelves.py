"""Keeps files outside the folders, but on their file system, so that each move is one rename.

    incoming/       what rsync has received
    aside/TIME/     what only this node had. It stays until a person deletes it
    deleted/TIME/   what the source has deleted. It stays for a day, if there is room

The shelf is in the state folder, or else at the top of the file system. Only root can enter it.
"""

from __future__ import annotations

import errno
import itertools
import os
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from agents.folders import mounts, tree
from agents.folders.scope import SHELF, Scope, parent_of

ASIDE, DELETED, INCOMING = "aside", "deleted", "incoming"
DELETED_S: Final = 24 * 3600
ROOMY: Final = 0.2
"""Deleted files are kept while this part of the file system is free."""
RESERVE, MAX_RESERVE_BYTES = 0.02, 256 << 20
"""A transfer leaves this part free for the node's other work."""
_PRIVATE: Final = 0o700


class NoRoom(OSError):
    """A transfer was not begun."""


class Shelves:
    def __init__(self, scope: Scope, home: Path) -> None:
        self._scope, self._home = scope, os.path.realpath(home)
        self._points = mounts.mounted()
        self._known: dict[str, str] = {}

    def of(self, folder: str) -> str:
        """Return the shelf for the files in a folder."""
        if folder not in self._known:
            top = mounts.top_of(folder, self._points)
            own = f"{top.rstrip('/')}/{SHELF}/{os.path.basename(self._home)}"
            self._known[folder] = self._home if top == mounts.top_of(self._home, self._points) else own
        return self._known[folder]

    def existing(self) -> list[str]:
        folders = (*self._scope.roots, *filter(self._scope.has, self._points))
        return sorted(filter(tree.look, {self._home, *map(self.of, folders)}))

    def with_files_aside(self) -> list[str]:
        places = (f"{shelf}/{ASIDE}" for shelf in self.existing())
        return [each for each in places if not tree.is_empty(Scope((each,)), each)]

    def keep(self, path: str, name: str, part: str) -> None:
        """Give a file a second name on its shelf. So its own name is never missing while it is replaced."""
        hour = time.strftime("%Y-%m-%d-%Hh")
        with _entered(self.of(parent_of(name))) as shelf:
            for number in itertools.count(1):
                batch = hour if number == 1 else f"{hour}-{number}"
                with (
                    suppress(FileExistsError, NotADirectoryError),
                    tree.reach(f"/{part}/{batch}{name}", below=shelf, create=_PRIVATE) as kept,
                ):
                    if part == DELETED and tree.entry_at(kept, name) and not os.path.isdir(kept):
                        os.unlink(kept)  # A lock file would otherwise get thousands of folders.
                    os.link(path, kept, follow_symlinks=False)
                    return


@contextmanager
def incoming(shelf: str, size: int) -> Iterator[str]:
    """Yield an empty folder with room for so many bytes. Raise OSError."""
    with _entered(shelf) as path:
        shutil.rmtree(place := f"{path}/{INCOMING}", ignore_errors=True)
        tidy(shelf, size)
        usage = shutil.disk_usage(path)
        if size and usage.free - size < min(usage.total * RESERVE, MAX_RESERVE_BYTES):
            raise NoRoom(errno.ENOSPC, f"{size} bytes do not fit into the file system of {shelf}")
        os.mkdir(place, _PRIVATE)
        try:
            yield place
        finally:
            shutil.rmtree(place, ignore_errors=True)


def tidy(shelf: str, needed: int = 0) -> None:
    """Remove the deleted files that are old, or whose room is needed."""
    with suppress(FileNotFoundError), _entered(shelf) as path:
        for batch in sorted(Path(path, DELETED).iterdir()):
            usage = shutil.disk_usage(path)
            if time.time() - batch.stat().st_mtime > DELETED_S or usage.free - needed < usage.total * ROOMY:
                shutil.rmtree(batch, ignore_errors=True)


@contextmanager
def _entered(shelf: str) -> Iterator[str]:
    with tree.folder(shelf, create=_PRIVATE) as path:
        found = os.stat(path)
        if found.st_uid != os.geteuid() or found.st_mode & 0o077:  # As after a `chown -R` of the file system.
            os.chown(path, os.geteuid(), -1)
            os.chmod(path, _PRIVATE)
        yield path

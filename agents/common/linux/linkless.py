"""Opens a folder without following a link in any part of its path. Root needs that in an application's folders."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

FOLDER_ONLY: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW


@contextmanager
def folder(name: str, *, below: str = "/", create: int = 0) -> Iterator[str]:
    """Yield a path that leads to this folder, whatever is renamed meanwhile. `create`: the mode for missing ones."""
    descriptor = os.open(below, os.O_RDONLY | os.O_DIRECTORY)
    try:
        for part in filter(None, name.split("/")):
            if create:
                with suppress(FileExistsError):
                    os.mkdir(part, create, dir_fd=descriptor)
            outer, descriptor = descriptor, os.open(part, FOLDER_ONLY, dir_fd=descriptor)
            os.close(outer)
        yield f"/proc/self/fd/{descriptor}"
    finally:
        os.close(descriptor)

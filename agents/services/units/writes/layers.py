"""Finds the data that a container keeps where no mirror can take them: in its own layer, or in a volume without a name.

Theory of operation. A mark of the observer would keep the container's root busy, and none is needed: the layer has
exactly the files that the container has written. They are judged by their paths in the container. A place has the form
CONTAINER:PATH, which `podman cp` and `docker cp` take. The folder on the node would be another one for each container.
"""

import os
import re
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import PurePosixPath
from typing import Final

from agents.runner.containers.engine import Container
from agents.services.units import dispensable
from agents.services.units.writes.places import widest_first

MAX_ENTRIES, MAX_PLACES = 2000, 10
"""These hold for each layer, and for each container. The upper entries come first."""
STARTUP_S: Final = 30
"""An entry point makes settings in /etc from the container's variables, and does that again on another node."""
_NO_DATA: Final = re.compile(r"/(run|dev|proc|sys)(/|$)|.*/\.\w+_history$")


def places_of(container: Container) -> list[str]:
    found = set[str]()
    for folder, inside in container.private:
        files = (file for file, changed_s in _files(folder, inside) if _has_data(container, file, changed_s))
        places = {_place_of(each) if inside == "/" else inside for each in files}
        found |= {each for each in places if places.isdisjoint(map(str, PurePosixPath(each).parents))}
    return [f"{container.name}:{each}" for each in sorted(found)[:MAX_PLACES]]


def _place_of(file: str) -> str:
    return next((each for each in widest_first(file, (), lambda _: False) if each != "/"), file)


def _has_data(container: Container, file: str, changed_s: float) -> bool:
    """Judge a file by its time. One of the image keeps that if only its owner is changed."""
    is_early = any(0 <= changed_s - each < STARTUP_S for each in (container.created_s, container.started_s))
    return changed_s >= container.created_s and not (is_early and file.startswith("/etc/"))


def _files(top: str, inside: str) -> Iterator[tuple[str, float]]:
    """Yield the inner path and the time of each file that is neither empty nor dispensable. No link is followed."""
    waiting, left = deque([(top, inside)]), MAX_ENTRIES
    while waiting and left:
        folder, name = waiting.popleft()
        with suppress(OSError), os.scandir(folder) as entries:
            for entry in islice(entries, left):
                left, path = left - 1, os.path.join(name, entry.name)
                if entry.is_dir(follow_symlinks=False):
                    waiting += [] if _is_dispensable(f"{path}/a/a") else [(entry.path, path)]
                elif entry.is_file(follow_symlinks=False) and not _is_dispensable(path):
                    with suppress(OSError):
                        if (found := entry.stat(follow_symlinks=False)).st_size:
                            yield path, found.st_mtime


def _is_dispensable(file: str) -> bool:
    return bool(_NO_DATA.match(file) or dispensable.top_of(file))

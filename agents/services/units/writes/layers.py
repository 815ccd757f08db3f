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
from dataclasses import replace
from itertools import islice
from pathlib import Path, PurePosixPath
from typing import Final

from agents.runner.containers.engine import Container
from agents.services.units import dispensable
from agents.services.units.writes.places import widest_first

MAX_ENTRIES, MAX_PLACES = 2000, 10
"""These hold for each layer, and for each container. The upper entries come first."""
STARTUP_S: Final = 30
"""An entry point makes settings in /etc or directly in /, and does that again on another node. So does Compose."""
LINKS = Path("/run/vigil-layers")
_ROOT_OVERLAY: Final = re.compile(r"(?m)^(?:\S+ ){4}/ .* - overlay .*[ ,]upperdir=([^,\s]+)")
_NO_DATA: Final = re.compile(r"/(run|dev|proc|sys)(/|$)|.*/\.\w+_history$")


def places_of(container: Container) -> list[str]:
    if all(inside != "/" for _, inside in container.private) and (layer := _find_layer(container)):
        container = replace(container, private=(*container.private, (layer, "/")))
    return places_of_folders(container)


def _find_layer(container: Container) -> str:
    """Return the layer that containerd's store does not tell. Only a running container shows it, so a link keeps it."""
    link = LINKS / container.id
    with suppress(OSError):
        rows = Path(f"/proc/{container.pid}/mountinfo").read_text("utf-8", "replace") if container.pid else ""
        if layer := _ROOT_OVERLAY.search(rows):
            if not link.is_symlink():
                LINKS.mkdir(0o700, exist_ok=True)
                for gone in (each for each in LINKS.iterdir() if not os.path.exists(each)):
                    gone.unlink(missing_ok=True)
                link.symlink_to(layer[1])
            return layer[1]
        return str(link.readlink())
    return ""


def places_of_folders(container: Container) -> list[str]:
    """Return the places in exactly the folders that a container lists as private."""
    found = set[str]()
    for folder, inside in container.private:
        files = (file for file, changed_s in _files(folder, inside) if has_data(container, file, changed_s))
        places = {_place_of(each) if inside == "/" else inside for each in files}
        found |= {each for each in places if places.isdisjoint(map(str, PurePosixPath(each).parents))}
    return [f"{container.name}:{each}" for each in sorted(found)[:MAX_PLACES]]


def _place_of(file: str) -> str:
    return next((each for each in widest_first(file, (), lambda _: False) if each != "/"), file)


def has_data(container: Container, file: str, changed_s: float) -> bool:
    """Judge a file by its time. One of the image keeps that if only its owner is changed."""
    is_early = any(0 <= changed_s - each < STARTUP_S for each in (container.created_s, container.started_s))
    return changed_s >= container.created_s and not (is_early and (file.startswith("/etc/") or is_at_top(file)))


def is_at_top(file: str) -> bool:
    return os.path.dirname(file) == "/"


def _files(top: str, inside: str) -> Iterator[tuple[str, float]]:
    """Yield the inner path and the time of each file that is neither empty nor dispensable. No link is followed."""
    waiting, left = deque([(top, inside)]), MAX_ENTRIES
    while waiting and left:
        folder, name = waiting.popleft()
        with suppress(OSError), os.scandir(folder) as entries:
            for entry in islice(entries, left):
                left, path = left - 1, os.path.join(name, entry.name)
                if entry.is_dir(follow_symlinks=False):
                    waiting += [] if is_dispensable(f"{path}/a/a") else [(entry.path, path)]
                elif entry.is_file(follow_symlinks=False) and not is_dispensable(path):
                    with suppress(OSError):
                        if (found := entry.stat(follow_symlinks=False)).st_size:
                            yield path, found.st_mtime


def is_dispensable(file: str) -> bool:
    return bool(_NO_DATA.match(file) or dispensable.top_of(file))

"""Lets the anonymous volumes follow that Docker makes after the set-up, as for an `up` after a `down`.

Theory of operation. The list of a service's folders cannot change without a restart. But the folder of the record
follows already. So a new volume gets a folder there, and a link takes the place of its own one.

That has to happen between the creation and the start of the container, and Docker does not wait. So the first folder
stays under another name until it is certain that no container has got it. Otherwise it gets its place back, and the
volume counts as one that does not follow. Nothing is stopped for this, because a new container may be migrating data.

Docker deletes nothing behind a link. So a volume that the project no longer uses becomes a plain one again.
"""

import errno
import fcntl
import hashlib
import json
import os
import stat
import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from itertools import islice
from pathlib import Path
from typing import Final

from agents.common.linux import durable, presence, syscalls
from agents.runner.host import StepError, run
from agents.services.compose import docker, facts, leftovers, places
from agents.services.compose.project import Json, is_anonymous
from agents.storage.drbd.copying import walk

MAX_ENTRIES, MAX_BYTES = 500, 32 << 20
"""An image may fill its volume. A larger copy would not be ready before the start."""
_FOLDER: Final = "volumes"
_FIRST: Final = "_data.first-"
"""The first folder has this name meanwhile. The digest of its content follows."""


def _locate(project: str, volume: str = "") -> Path:
    return facts.HOME / project / _FOLDER / volume


def list_all(project: str) -> list[str]:
    return sorted(each.name for each in presence.glob(_locate(project), "*") if is_anonymous({"Name": each.name}))


def take(project: str, container: str) -> None:
    """Link the volumes of a container that has just been created. `settle` has to follow."""
    # The whole description would wait for the end of a start.
    found = docker.call("GET", "/containers/json", all="1", filters=json.dumps({"id": [container]}))
    for volume in (name for each in found for name in docker.list_anonymous(each)):
        made = docker.find(f"/volumes/{volume}")
        if made.get("Driver") == "local" and not made.get("Options"):
            with _alone(folder := Path(made["Mountpoint"])):
                is_new = not (presence.exists(_locate(project, volume)) or places.follows(project, folder))
                if is_new and all(each["State"] == "created" for each in _list_users(volume)):
                    _exchange(folder, _locate(project, volume))


def _exchange(folder: Path, place: Path) -> None:
    if digest := _digest(folder):
        with suppress(OSError, StepError):  # The finding about a volume that does not follow has the remedy.
            (first := folder.with_name(_FIRST + digest)).symlink_to(place)
            place.parent.mkdir(0o700, exist_ok=True)
            run("cp", "--archive", "--", folder, place)
            if _digest(folder) == digest:
                syscalls.exchange(str(first), str(folder))


def settle(project: str, containers: Iterable[Json]) -> None:
    """Finish or take back what `take` has begun. `containers`: whole descriptions."""
    mounts = (mount for each in containers for mount in each.get("Mounts") or () if is_anonymous(mount))
    for folder in {Path(each["Source"]) for each in mounts if each.get("Source")}:
        if presence.glob(folder.parent, f"{_FIRST}*"):
            with _alone(folder):
                for first in presence.glob(folder.parent, f"{_FIRST}*"):
                    _decide(project, folder, first)


def _decide(project: str, folder: Path, first: Path) -> None:
    volume, digest = folder.parent.name, first.name.removeprefix(_FIRST)
    # The engine describes a container only after a start that is under way: both hold the container's lock.
    users = docker.describe(_list_users(volume))
    if not first.is_symlink() and (_is_mounted(f"{volume}/{first.name}", users) or _digest(first) != digest):
        syscalls.exchange(str(first), str(folder))
    if folder.is_symlink():
        _flush(_locate(project, volume))
    elif not _is_mounted(f"/{_FOLDER}/{volume}", users):
        _delete(_locate(project, volume))
    durable.flush(folder.parent)
    _delete(first)


@contextmanager
def _alone(folder: Path) -> Iterator[None]:
    descriptor = os.open(folder.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def _list_users(volume: str) -> list[Json]:
    return list(docker.call("GET", "/containers/json", all="1", filters=json.dumps({"volume": [volume]})))


def _digest(folder: Path) -> str:
    """Return a text that changes with each write below a folder; "" if the folder is too large."""
    entries = sorted(islice(walk(folder), MAX_ENTRIES + 1), key=lambda each: each[0])
    if len(entries) > MAX_ENTRIES or sum(each.st_size for _, each in entries) > MAX_BYTES:
        return ""
    top = folder.stat()
    marks = [(top.st_uid, top.st_gid, top.st_mode), *((name, each.st_ctime_ns, each.st_size) for name, each in entries)]
    return hashlib.sha256(ascii(marks).encode()).hexdigest()[:16]


def _is_mounted(ending: str, containers: Sequence[Json]) -> bool:
    """Return whether a running container has a folder whose path ends with this."""
    for pid in filter(None, (each["State"].get("Pid") for each in containers)):
        with suppress(FileNotFoundError, ProcessLookupError):
            if f"{ending} " in Path(f"/proc/{pid}/mountinfo").read_text("utf-8", "replace"):
                return True
    return False


def _flush(place: Path) -> None:
    below = (place / name for name, each in walk(place) if stat.S_ISREG(each.st_mode) or stat.S_ISDIR(each.st_mode))
    for each in (*islice(below, MAX_ENTRIES), place, place.parent, place.parent.parent):
        with suppress(FileNotFoundError):  # The container may be at work.
            descriptor = os.open(each, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
            try:
                os.fsync(descriptor)
            finally:
                os.close(descriptor)


def _delete(path: Path) -> None:
    run("rm", "-rf", "--one-file-system", "--", path)


def link(project: str, volume: str) -> Path:
    """Give this node's Docker a volume that has come with the record. Return its folder."""
    made = docker.find(f"/volumes/{volume}") or docker.call("POST", "/volumes/create", {"Name": volume})
    if not (folder := Path(made["Mountpoint"])).is_symlink():
        if presence.exists(folder) and any(folder.iterdir()):
            folder.rename(f"{folder}.before-vigil.{time.time_ns()}")
        with suppress(FileNotFoundError):
            folder.rmdir()
        folder.symlink_to(_locate(project, volume))
        durable.flush(folder.parent)
    return folder


def list_unused(project: str, recorded: Collection[str]) -> list[str]:
    return [each for each in list_all(project) if each not in recorded and not _list_users(each)]


def give_back(project: str, volume: str) -> None:
    """Make it a plain volume of this node. Its containers stop meanwhile if the data have to be copied."""
    place = _locate(project, volume)
    if not place.is_symlink():  # Otherwise an interrupted call has exchanged the two.
        folder = link(project, volume)
        try:
            syscalls.exchange(str(place), str(folder))
            durable.flush(folder.parent)
        except OSError as error:
            if error.errno != errno.EXDEV:
                raise
            _copy_back(place, folder)
    durable.delete(place)


def _copy_back(place: Path, folder: Path) -> None:
    copy, gone = folder.with_name("_data.back"), place.with_suffix(".gone")
    with ExitStack() as afterwards:
        afterwards.callback(_delete, gone)
        afterwards.callback(_delete, copy)
        for each in (each for each in _list_users(place.name) if each["State"] not in docker.ENDED):
            leftovers.stop(each)
            afterwards.callback(docker.call, "POST", f"/containers/{each['Id']}/start")
        _delete(copy)
        run("cp", "--archive", "--", place, copy)
        run("sync", "--file-system", copy)
        syscalls.exchange(str(copy), str(folder))
        durable.flush(folder.parent)
        place.rename(gone)
        durable.flush(place.parent)

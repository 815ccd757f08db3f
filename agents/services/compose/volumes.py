"""Makes a project's volumes known to the Docker of a node, and gives its anonymous ones back to their services.

Theory of operation. The data are at the place where Docker expects them, but a spare's Docker has never heard of the
volume. So it is created there as it was made.

No file names an anonymous volume. But when Compose replaces a container, the new one inherits them. So a start creates
a stand-in that has the volumes and never runs, and lets Compose replace it. The container is then exactly the one of
the files, and a person's next `up` leaves it alone.
"""

import os
import stat
import tarfile
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.common.linux import durable, presence
from agents.runner.containers.container_names import COMPOSE
from agents.runner.host import StepError
from agents.services.compose import docker, late_volumes, project, record
from agents.services.compose.project import Json
from agents.services.compose.record import Record

type Slot = tuple[str, str]
"""A service, and the number of one of its containers."""
type Anonymous = Mapping[Slot, Mapping[str, str]]
"""The path of each anonymous volume, for each container."""
_EMPTY_IMAGE: Final = "localhost/vigil-stand-in"
"""A stand-in has this one if the node lacks that of its service."""
_ANONYMOUS: Final = "com.docker.volume.anonymous"
"""A prune deletes an unused volume with this label, and so the copies of both nodes."""


def describe(names: Iterable[str]) -> dict[str, Json]:
    """Return the request that creates each of these volumes, if this node has it from the driver `local`."""
    found = {name: docker.find(f"/volumes/{name}") for name in names}
    return {
        name: {
            "DriverOpts": each.get("Options") or {},
            "Labels": {key: value for key, value in (each.get("Labels") or {}).items() if key != _ANONYMOUS},
        }
        for name, each in found.items()
        if each.get("Driver") == "local"
    }


def register(found: Record, config: Json, root: str) -> None:
    """Create the volumes that Docker lacks.

    Docker gives the folder of a new volume to root, even if it has data. The record keeps the true owner meanwhile.
    """
    name = found.invocation.name
    for each in found.anonymous.keys() & late_volumes.list_all(name):
        late_volumes.link(name, each)
    own = project.list_own_volumes(config, found.images)
    wanted: dict[str, Json] = {each: {} for each in found.anonymous}
    wanted |= {each: {"Labels": {f"{COMPOSE}.project": name, f"{COMPOSE}.volume": key}} for key, each in own.items()}
    unknown = {each: made for each, made in {**wanted, **found.volumes}.items() if not docker.find(f"/volumes/{each}")}
    folders = {each: Path(project.locate_volume(root, each)) for each in unknown}
    stats = {str(each): each.stat() for each in folders.values() if presence.exists(each)}
    owners = {path: [each.st_uid, each.st_gid, stat.S_IMODE(each.st_mode)] for path, each in stats.items()}
    noted = record.change(name, lambda old: replace(old, owners={**owners, **old.owners}))
    for each, made in unknown.items():
        if str(folders[each]) in stats or made.get("DriverOpts"):
            docker.call("POST", "/volumes/create", {**made, "Name": each})
    for path, (user, group, mode) in noted.owners.items() if noted else ():
        if presence.exists(Path(path)):
            os.chown(path, user, group)
            Path(path).chmod(mode)
            durable.flush(Path(path))
    record.change(name, lambda old: replace(old, owners={}))


def sort_by_slot(anonymous: Mapping[str, Sequence[str]]) -> Anonymous:
    found: dict[Slot, dict[str, str]] = {}
    for volume, (service, number, path) in anonymous.items():
        found.setdefault((service, number), {})[volume] = path
    return found


def create_stand_in(found: Record, slot: Slot, paths: Mapping[str, str]) -> None:
    service, number = slot
    labels = {"project": found.invocation.name, "service": service, "container-number": number}
    labels |= {"oneoff": "False", "config-hash": project.STAND_IN}
    mounts = [docker.format_mount(volume, path) for volume, path in paths.items()]
    if not docker.find_image(image := found.images[service][1]) and not docker.find_image(image := _EMPTY_IMAGE):
        with docker.request("POST", "/images/create", [bytes(tarfile.RECORDSIZE)], fromSrc="-", repo=image) as answer:
            answer.read()
    docker.create_idle(image, {f"{COMPOSE}.{key}": each for key, each in labels.items()}, mounts)


def check_inherited(name: str, wanted: Anonymous) -> None:
    """Raise StepError if a container would start with an empty volume in place of its data."""
    for each in docker.describe(docker.list_containers(name)):
        paths = {} if project.is_one_off(each) else wanted.get(project.read_slot(each), {})
        for volume, path in docker.list_anonymous(each).items():
            if path in paths.values() and volume not in paths:
                container = each["Name"].removeprefix("/")
                raise StepError(
                    f"Compose has given {container} a new volume at {path}; give that volume a name in the files"
                )

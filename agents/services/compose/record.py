"""The record of the images that have last run on a project's data. It lies on the volume, beside these data.

Theory of operation. Compose creates a container before it starts it. The keeper notes the image at that event, and the
volume has the note on both nodes when the write returns. So a spare that takes over knows which image the data need,
even if it has not got that image yet.

Only a new container changes the record. A node may still have containers from its last turn, with older images. The
record lists those as seen. If another node has had the project last, a container also has to be younger than this
node's boot and than its last look without the data. That leaves out a second copy, and what a power cut has left.

The record also has what else a spare cannot read from the files: the networks and volumes as they were made, and the
anonymous volumes of each container. The keeper brings those up to date while the project runs.

Only the node with the data has the file. A change holds its folder open, so it cannot land beside an unmounted volume.
The copy that a mirror gives to the spare counts as absent.
"""

import fcntl
import json
import os
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, Final

from agents.common.formats.step_values import known
from agents.common.linux import durable, presence
from agents.runner.containers.engine import Container
from agents.services.compose import docker, facts, mirrored
from agents.services.compose.docker import Invocation
from agents.services.compose.project import STAND_IN, Json, is_one_off, read_label, read_slot

FILE: Final = "record.json"


@dataclass(frozen=True, slots=True)
class Record:
    """`node`: where the project has last run. Nodes are given by their ids, which a rename does not change."""

    invocation: Invocation
    node: str
    images: Mapping[str, Sequence[str]] = frozendict()
    """The name and the id of each service's image."""
    seen: Mapping[str, Sequence[str]] = frozendict()
    """The ids of each node's containers."""
    owners: Mapping[str, Sequence[int]] = frozendict()
    """User, group and mode of each volume's folder that Docker is about to change (`starting`)."""
    chosen: Sequence[str] = ()
    """The services that the last `crm protect` has taken over."""
    accepted: Sequence[str] = ()
    """The sentences about what cannot follow, as the last `crm protect` has shown them."""
    duties: Mapping[str, Sequence[Any]] = frozendict()
    """The `Duty` of each service."""
    helpers: Mapping[str, str] = frozendict()
    """The id of each image that a hook runs or a service mounts, by its name."""
    networks: Mapping[str, Json] = frozendict()
    volumes: Mapping[str, Json] = frozendict()
    """Both have the request that creates each one, by its name."""
    anonymous: Mapping[str, Sequence[str]] = frozendict()
    """The service, the number of the container and the path of each anonymous volume."""
    takes_all_volumes: bool = False
    """False if 0.6.0 has made the set-up. Its user has agreed that external and anonymous volumes stay on a node."""
    failed_on: Sequence[str] = ()
    """The nodes on which the project has not worked since it last did (`independence`)."""

    @property
    def wanted(self) -> dict[str, str]:
        """A name for each id of an image."""
        return {image: name for name, image in (*self.helpers.items(), *self.images.values())}

    def with_anonymous(self, containers: Sequence[Json]) -> Record:
        """Return the record with the anonymous volumes of these containers. A removed container keeps its entries."""
        own = (each for each in containers if not is_one_off(each) and read_label(each, "service") in self.images)
        newest = {read_slot(each): each for each in sorted(own, key=_created_s)}  # Compose may be replacing one.
        found = {
            name: each
            for name, each in self.anonymous.items()
            if each[0] in self.images and tuple(each[:2]) not in newest
        }
        # With `volumes_from`, a container also has those of another one.
        for each in sorted(newest.values(), key=lambda each: bool((each.get("HostConfig") or {}).get("VolumesFrom"))):
            for name, path in docker.list_anonymous(each).items():
                found.setdefault(name, [*read_slot(each), path])
        return replace(self, anonymous=found)

    def with_containers(
        self, node: str, containers: Sequence[Json], absent_s: float, is_newer: Callable[[str, str], bool]
    ) -> Record:
        """Return the record after a look at a node's containers. `absent_s`: when the data were last elsewhere."""
        images, invocation, last = dict(self.images), self.invocation, self.node
        real = (each for each in containers if read_label(each, "config-hash") != STAND_IN)
        for each in sorted(real, key=_created_s):
            if each["Id"] in self.seen.get(node, ()) or (node != self.node and _created_s(each) < absent_s):
                continue
            service, name = read_label(each, "service"), each["Config"]["Image"]
            if name == each["Image"] and service in images:  # A start has named it by its id.
                name = images[service][0]
            # `compose run` can migrate the data, too. But it does not take them back to an older image.
            if not is_one_off(each) or (service in images and is_newer(each["Image"], images[service][1])):
                images[service] = [name, each["Image"]]
            if not is_one_off(each) and (called := Invocation.of(each)).folder == invocation.folder:
                invocation, last = replace(called, home=invocation.home), node
        seen = {**self.seen, node: sorted(each["Id"] for each in containers)}
        return replace(self, invocation=invocation, node=last, images=images, seen=seen)


def _created_s(container: Json) -> float:
    return Container.of("docker", container).created_s


def read(project: str) -> Record | None:
    return None if mirrored.is_spare(project) else read_copy(project)


def read_copy(project: str) -> Record | None:
    """Return this node's record, even if it is only a spare's copy."""
    return read_file(facts.HOME / project / FILE)


def read_file(file: Path) -> Record | None:
    with suppress(FileNotFoundError):
        values = json.loads(file.read_bytes())
        made: Record = known(Record, {**values, "invocation": known(Invocation, values["invocation"])})
        return made
    return None


def change(project: str, edit: Callable[[Record], Record], first: Record | None = None) -> Record | None:
    """Change the record, and return it; None if this node has none. `first`: what stands for a missing one."""
    if first is None and mirrored.is_spare(project):
        return None
    try:
        folder = os.open(facts.HOME / project, os.O_RDONLY | os.O_DIRECTORY)
    except FileNotFoundError:
        return None
    try:
        fcntl.flock(folder, fcntl.LOCK_EX)
        file = Path(f"/proc/self/fd/{folder}/{FILE}")
        if (base := (before := read_file(file)) or first) is None:
            return None
        if (after := edit(base)) != before:
            # The mirror would take a file that is rewritten in place for a database.
            durable.write_atomically(file, json.dumps(asdict(after)).encode(), recycle=not mirrored.is_used(project))
        return after
    finally:
        os.close(folder)


def note_containers(project: str, node: str) -> Record | None:
    """Note the images and the anonymous volumes of new containers."""
    absence, now_s = facts.RUN / f"{project}.absent", time.time()

    def edit(record: Record) -> Record:
        listed = docker.list_containers(project)
        # A record of 0.6.0 has seen containers without noting their volumes.
        if record.takes_all_volumes and sorted(each["Id"] for each in listed) == record.seen.get(node):
            return record
        absent_s = (
            absence.stat().st_mtime if presence.exists(absence) else now_s - time.clock_gettime(time.CLOCK_BOOTTIME)
        )
        noted = record.with_containers(node, containers := docker.describe(listed), absent_s, docker.is_newer)
        return noted.with_anonymous(containers) if noted.node == node else noted

    if (found := change(project, edit)) is None:
        facts.RUN.mkdir(0o700, exist_ok=True)
        absence.touch()
        os.utime(absence, (now_s, now_s))
    return found

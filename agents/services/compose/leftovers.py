"""Removes the ended containers of a project, but never the data that one has written into itself.

Theory of operation. A container's layer does not follow the project. So a container with data there stays on its node,
and runs again when the project returns. If the project has changed meanwhile, Compose would replace it. Then a copy of
the whole container stays under another name, and a finding names it until a person removes it.

The engine tells what a container has changed, with any store of images. To look at a file, it mounts the container's
folders, and makes those that are missing. A spare must not get these, so there each changed path counts as data.
"""

import base64
import json
import posixpath
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Final

from agents.common.foreign_text import command_line
from agents.runner.containers.container_names import COMPOSE, DOCKER
from agents.runner.containers.engine import Container
from agents.runner.host import StepError
from agents.services.compose import docker, places
from agents.services.compose.project import Json
from agents.services.units.writes import layers
from agents.storage.mirror.scope import is_within

KEPT: Final = "vigil.kept"
"""The label of a copy. Its value is the project."""
_ADDED, _DELETED = 1, 2
_NO_PLAIN_FILE: Final = 0xFFF00000 & ~0x00D00000
"""The bits of Go's FileMode for the kinds of files. The others in that range are setuid, setgid and sticky."""
_OF_THE_ENGINE: Final = ("/.dockerenv", "/sbin/docker-init", "/usr/sbin/docker-init", "/etc/hosts", "/etc/resolv.conf")


def remove_empty(project: str, stay: set[str], follows: Callable[[str], bool] = lambda _: False) -> None:
    """Remove from a spare the ended containers that surely have no data. `stay` gets the ids of the others."""
    ended = [each for each in docker.list_containers(project) if each["State"] in docker.ENDED]
    stay &= {each["Id"] for each in ended}
    for each in docker.describe(each for each in ended if each["Id"] not in stay):
        if has_data(each, follows, may_look=False):
            stay.add(each["Id"])
        else:
            remove(each)


def has_data(container: Json, follows: Callable[[str], bool], *, may_look: bool) -> bool:
    """Return whether an ended container may have data in its layer, or in an anonymous volume that does not follow."""
    own = Container.of(DOCKER, container)
    staying = (each for each in own.private if not (follows(each[0]) or places.is_linked(each[0])))
    volumes = tuple(each for each in staying if each[1] != "/")
    if own.started_s <= 0:
        return False
    if layers.places_of_folders(replace(own, private=volumes)):
        return True
    try:
        return any(not may_look or _is_data(own, path, is_added) for path, is_added in _list_changed(container))
    except docker.NotFound:
        return False
    except StepError:  # A power cut can tear a layer. Its files may still be on the disk.
        layer = tuple(each for each in own.private if each[1] == "/")
        return not layer or bool(layers.places_of_folders(replace(own, private=layer)))


def _list_changed(container: Json) -> Iterator[tuple[str, bool]]:
    """Yield each changed path without changes below it, and whether the image lacks it."""
    changes = {
        each["Path"]: each["Kind"] for each in docker.call("GET", f"/containers/{container['Id']}/changes") or ()
    }
    mounts = (each["Destination"] for each in container.get("Mounts") or ())
    covered = [*mounts, *((container.get("HostConfig") or {}).get("Tmpfs") or ()), *_OF_THE_ENGINE]
    for path in sorted(changes.keys() - set(map(posixpath.dirname, changes))):
        is_covered = any(is_within(path, each) for each in covered)
        if changes[path] != _DELETED and not (is_covered or layers.is_dispensable(path)):
            yield path, changes[path] == _ADDED


def _is_data(container: Container, file: str, is_added: bool) -> bool:
    with suppress(docker.NotFound), docker.request("HEAD", f"/containers/{container.id}/archive", path=file) as answer:
        found = json.loads(base64.b64decode(answer.headers["X-Docker-Container-Path-Stat"]))
        changed_s = datetime.fromisoformat(found["mtime"]).timestamp()
        # A file that was copied or unpacked into the container may have kept an old time.
        is_new = layers.has_data(container, file, changed_s) or (is_added and changed_s < container.created_s)
        is_new = is_new or layers.is_at_top(file)  # A start may have made it, but that is only a guess.
        return bool(found["size"]) and not found["mode"] & _NO_PLAIN_FILE and is_new
    return False


def stop(container: Json) -> None:
    with (
        suppress(docker.NotFound),
        docker.request("POST", f"/containers/{container['Id']}/stop", None, docker.STREAM_S),
    ):
        return


def remove(container: Json) -> None:
    """Remove a container that does not run. Its volumes stay."""
    with suppress(docker.NotFound):
        docker.call("DELETE", f"/containers/{container['Id']}")


def set_aside(project: str, container: Json) -> None:
    """Replace a container by a copy that Compose does not know, with its layer and its anonymous volumes."""
    own = Container.of(DOCKER, container)
    name = f"{own.name}.kept-{own.id[:12]}"
    if not docker.find(f"/containers/{name}/json"):
        try:
            with docker.request("POST", "/commit", b"{}", docker.STREAM_S, container=own.id) as answer:
                image = json.load(answer)["Id"]
        except StepError as error:
            advice = f"Save them with docker cp, and then:  {command_line(('docker', 'rm', own.name))}"
            raise StepError(f"{own.name} may have data in its layer, and cannot be kept ({error}). {advice}") from None
        labels = {key: "" for key in container["Config"].get("Labels") or () if key.startswith(COMPOSE)}
        mounts = [docker.format_mount(volume, path) for volume, path in docker.list_anonymous(container).items()]
        docker.create_idle(image, {**labels, KEPT: project}, mounts, name)
    docker.flush_images()
    remove(container)


def list_kept(project: str) -> Sequence[str]:
    """Return the names of the copies."""
    found = docker.call("GET", "/containers/json", all="1", filters=json.dumps({"label": [f"{KEPT}={project}"]}))
    return sorted(each["Names"][0].removeprefix("/") for each in found)

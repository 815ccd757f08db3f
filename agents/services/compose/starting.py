"""Starts a project with the images of its record: `python -m agents.services.compose.starting PROJECT`.

Theory of operation. The cluster never changes an image: only a person's `docker compose up` does. So a start pulls and
builds nothing, and fails if an image of the record cannot be had. It also fails if a volume or a written folder
has stayed on another node.

Compose finds images by their names. So each name is given to the recorded image, and a later `up` by hand finds the
same one. If the name was on a newer image, as after a pull, that image gets it back afterwards. Where a name cannot be
given, a further file names the image by its id.
"""

import json
import os
import stat
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.common.foreign_text import command_line
from agents.common.linux import durable, presence
from agents.common.process.waiting import poll
from agents.common.secrecy import covered
from agents.runner.containers.container_names import COMPOSE
from agents.runner.host import StepError
from agents.services.compose import docker, facts, images, logs, mirrored, outlook, places, project, record
from agents.services.compose.images import FAILURES, Exchange, Settings
from agents.services.compose.project import Json
from agents.services.compose.record import Record

MARGIN_S: Final = 20
"""A start gives up so long before systemd would, so that it can say why."""
LOOK_S: Final = 1
KEPT_LINES: Final = 60


def locate_adoption(name: str) -> Path:
    """Return the file that lets one start leave the running containers as they are."""
    return facts.RUN / f"{name}.adopt"


def start(settings: Settings, exchange: Exchange, limit_s: float = facts.START_S - MARGIN_S) -> None:
    """Return when the project's health checks pass. Raise StepError."""
    name, end_s = settings.name, time.monotonic() + limit_s
    if mirrored.is_used(name) and not mirrored.is_source_of(facts.HOME / name):
        node = settings.describe(settings.node)
        raise StepError(f"{node} is not the source of the mirror, so its data of {name} may be old")
    if (found := record.note_containers(name, settings.node)) is None:
        raise StepError(f"{facts.HOME / name} has no record of the images, so the data of {name} are not here")
    config = found.invocation.resolve()
    if not (services := project.choose_started(config, found.images, found.chosen)):
        raise StepError(f"the files of {name} have none of the services that have run")
    root, volumes = docker.call("GET", "/info")["DockerRootDir"], project.list_own_volumes(config, services)
    found = replace(found, images={each: found.images[each] for each in services})
    last = settings.describe(found.node)
    _need_images(found, last, exchange)
    if found.node != settings.node:
        _need_folders(found, last, config, root)
        docker.remove_ended(name)  # Their layers and anonymous volumes are from this node's last turn.
    _register_volumes(name, root, volumes)
    record.change(name, lambda old: replace(old, node=settings.node, images={**found.images, **_updated(old, found)}))
    with ExitStack() as names:
        by_id = {each: found.images[each][1] for each in services if not _give_name(names, config, found, each)}
        _bring_up(found, services, by_id, end_s)
    for _ in poll(end_s - time.monotonic(), LOOK_S):
        if not (waiting := list(_list_unready(name, services))):
            return
    raise StepError(
        f"the health check of {waiting[0]} has not passed; see:  {command_line(('docker', 'logs', waiting[0]))}"
    )


def _updated(now: Record, used: Record) -> dict[str, Sequence[str]]:
    """Return the present images of the services that are still in the files."""
    return {name: image for name, image in now.images.items() if name in used.images}


def _advise(found: Record, last: str) -> str:
    by_hand = f"{command_line(('cd', found.invocation.folder))} && docker compose up -d"
    return f"Bring {last} back. Or, to go on with what this node has or can pull:  {by_hand}"


def _need_images(found: Record, last: str, exchange: Exchange) -> None:
    failed = exchange.fetch(found.wanted) if images.list_missing(found.wanted) else {}
    for image, why in failed.items():
        named = images.describe(image, found.wanted[image])
        advice = _advise(found, last)
        raise StepError(f"the data have last run with the image {named}, which is missing ({why}). {advice}")


def _need_folders(found: Record, last: str, config: Json, root: str) -> None:
    """Raise StepError unless all that the services write has come with the record from the node `last`."""
    site = project.Site(os.path.realpath(found.invocation.folder), root, "", places.look_at)
    for each in outlook.list_staying(found, project.survey(config, list(found.images), (), (), site).folders, root):
        raise StepError(f"{each} has its data only on {last}. {_advise(found, last)}")


def _register_volumes(name: str, root: str, volumes: Mapping[str, str]) -> None:
    """Make the mounted volumes known to Docker.

    Docker gives the folder of a new volume to root, even if it has data. The record keeps the true owner meanwhile.
    """
    folders = {key: Path(project.locate_volume(root, each)) for key, each in volumes.items()}
    unknown = {
        key: each
        for key, each in folders.items()
        if presence.exists(each) and not docker.find(f"/volumes/{volumes[key]}")
    }
    stats = {str(each): each.stat() for each in unknown.values()}
    owners = {path: [each.st_uid, each.st_gid, stat.S_IMODE(each.st_mode)] for path, each in stats.items()}
    noted = record.change(name, lambda old: replace(old, owners={**owners, **old.owners}))
    for key in unknown:
        labels = {f"{COMPOSE}.project": name, f"{COMPOSE}.volume": key}
        docker.call("POST", "/volumes/create", {"Name": volumes[key], "Labels": labels})
    for path, (user, group, mode) in noted.owners.items() if noted else ():
        if presence.exists(Path(path)):
            os.chown(path, user, group)
            Path(path).chmod(mode)
            durable.flush(Path(path))
    record.change(name, lambda old: replace(old, owners={}))


def _give_name(afterwards: ExitStack, config: Json, found: Record, service: str) -> bool:
    """Let the name in a service's files lead to its recorded image. Return whether it does."""
    name, image = found.images[service]
    if config["services"][service].get("image", f"{found.invocation.name}-{service}") != name:
        return False  # A person has edited the files, and has not applied them.
    sharing = [docker.find_image(other) for each, other in found.images.values() if each == name]
    if max(sharing, key=docker.read_age)["Id"] != image:
        return False  # A person has updated only another service with this name.
    present = docker.find_image(name)
    if present.get("Id") == image:
        return True
    if "@" in name or name == image:  # A copy has no digest of a registry.
        return False
    docker.tag(image, name)
    if present and docker.read_age(present) > docker.read_age(docker.find_image(image)):
        afterwards.callback(docker.tag, present["Id"], name)
    return True


def _bring_up(found: Record, services: Sequence[str], by_id: Mapping[str, str], end_s: float) -> None:
    name = found.invocation.name
    override = facts.RUN / name / docker.OVERRIDE
    facts.RUN.mkdir(0o700, exist_ok=True)
    durable.write(override, json.dumps({"services": {each: {"image": image} for each, image in by_id.items()}}))
    words = ("up", "--detach", "--pull", "never", "--no-build", "--no-deps", "--", *services)
    for left_s in poll(end_s - time.monotonic(), LOOK_S):
        try:
            found.invocation.run(*words, more=[str(override)] * bool(by_id), limit_s=max(left_s, 1))
            return
        except StepError as error:
            failure = error
        # Compose gives up on an unhealthy dependency, but a database may still be recovering from a crash.
        if time.monotonic() >= end_s or "unhealthy" not in _list_unready(name, services).values():
            break
    raise failure


def _list_unready(name: str, services: Sequence[str]) -> dict[str, str]:
    """Return the health of each running container whose check has not passed."""

    def pairs() -> Iterator[tuple[str, str]]:
        for each in docker.describe(docker.list_containers(name)):
            health = (each["State"].get("Health") or {}).get("Status", "healthy")
            is_own = project.read_label(each, "service") in services and not project.is_one_off(each)
            if is_own and each["State"]["Running"] and health != "healthy":
                yield each["Name"].removeprefix("/"), health

    return dict(pairs())


def main(name: str) -> None:
    if presence.exists(adoption := locate_adoption(name)):
        adoption.unlink()
        return
    try:
        start(settings := Settings.load(name), Exchange(settings))
    except FAILURES as error:
        # A spare removes ended containers, and their logs with them. The journal keeps these lines.
        sys.stderr.writelines(f"{each}\n" for each in logs.read(name, KEPT_LINES))
        raise SystemExit(covered(str(error))) from None


if __name__ == "__main__":
    main(sys.argv[1])

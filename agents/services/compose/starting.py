"""Starts a project with the images of its record: `python -m agents.services.compose.starting PROJECT`.

Theory of operation. The cluster never changes an image: only a person's `docker compose up` does. So a start pulls and
builds nothing, and fails if an image of the record cannot be had. It also fails if a volume or a written folder
has stayed on another node.

Compose finds images by their names. So each name is given to the recorded image, and a later `up` by hand finds the
same one. If the name was on a newer image, as after a pull, that image gets it back afterwards. Where a name cannot be
given, a further file names the image by its id.

Compose may replace no container but a stand-in (`volumes`), because that would delete its layer. `leftovers` takes the
outdated ones away first. A service that no published port depends on may fail to start. The monitor then reports it.
"""

import json
import sys
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

from agents.common.foreign_text import command_line
from agents.common.linux import durable, presence
from agents.common.process.waiting import poll
from agents.common.secrecy import covered
from agents.runner.containers import duties, excuses
from agents.runner.host import StepError
from agents.services.compose import (
    agreement,
    docker,
    facts,
    images,
    independence,
    leftovers,
    logs,
    mirrored,
    networks,
    outlook,
    places,
    project,
    record,
    volumes,
)
from agents.services.compose.images import FAILURES, Exchange, Settings
from agents.services.compose.project import Json
from agents.services.compose.record import Record
from agents.services.compose.volumes import Anonymous

LIMIT_S: Final = facts.START_S - 20
"""A start gives up before systemd would, so that it can say why."""
LOOK_S: Final = 1
KEPT_LINES: Final = 60
SIDE_S: Final = 120
"""A start waits so long for the first health checks of the services that cannot fail it, unless others wait."""


def locate_adoption(name: str) -> Path:
    """Return the file that lets one start leave the running containers as they are."""
    return facts.RUN / f"{name}.adopt"


def start(settings: Settings, exchange: Exchange, limit_s: float = LIMIT_S) -> None:
    """Return when the project's health checks pass. Raise StepError."""
    name, end_s = settings.name, time.monotonic() + limit_s
    if mirrored.is_used(name) and not mirrored.is_source_of(facts.HOME / name):
        node = settings.describe(settings.node)
        raise StepError(f"{node} is not the source of the mirror, so its data of {name} may be old")
    if (found := record.note_containers(name, settings.node)) is None:
        raise StepError(f"{facts.HOME / name} has no record of the images, so the data of {name} are not here")
    config = found.invocation.resolve(found.images)
    if not (services := project.choose_started(config, found.images, found.chosen)):
        raise StepError(f"the files of {name} have none of the services that have run")
    root, last, has_moved = docker.read_root(), settings.describe(found.node), found.node != settings.node
    found = replace(found, images={each: found.images[each] for each in services})
    networks.create(found.networks)
    volumes.register(found, config, root)
    anonymous = _choose_anonymous(found, root, has_moved=has_moved)
    try:
        _need_images(found, last, exchange)
        if has_moved:
            _need_folders(found, last, config)
    except StepError:
        _prepare_start_by_hand(found, anonymous)
        raise
    _clear_the_way(found, config, anonymous, has_moved=has_moved)
    record.change(name, lambda old: replace(old, node=settings.node, images={**found.images, **_updated(old, found)}))
    asked, has_neighbours = project.read_duties(config, services), settings.has_neighbours()
    duties.write(facts.name_unit(name), asked, has_neighbours=has_neighbours)
    needed = [each for each in services if asked[each].is_needed]
    with ExitStack() as names:
        for helper, image in found.helpers.items():
            docker.tag(image, helper)
        by_id = {each: found.images[each][1] for each in services if not _give_name(names, config, found, each)}
        compose = _Compose(found, config, by_id, end_s)
        if first := _create_stand_ins(found, config, anonymous):
            compose.up(first, "--no-start")
            volumes.check_inherited(name, anonymous)
        compose.start_all(services, needed)
    _await_health(name, needed if has_neighbours else services, needed, end_s)


def _await_health(name: str, services: Sequence[str], needed: Sequence[str], end_s: float) -> None:
    side_end_s = time.monotonic() + SIDE_S
    for _ in poll(end_s - time.monotonic(), LOOK_S):
        waiting = list(_list_unready(name, needed))
        if not waiting and (time.monotonic() >= side_end_s or "starting" not in _list_unready(name, services).values()):
            return
    for each in waiting:
        raise StepError(f"the health check of {each} has not passed; see:  {command_line(('docker', 'logs', each))}")


def _updated(now: Record, used: Record) -> dict[str, Sequence[str]]:
    """Return the present images of the services that are still in the files."""
    return {name: image for name, image in now.images.items() if name in used.images}


def _advise(found: Record, last: str, more: str = "") -> str:
    by_hand = f"{command_line(('cd', found.invocation.folder))} && docker compose up -d"
    return f"Bring {last} back{more}. Or, to go on with what this node has or can pull:  {by_hand}"


def _prepare_start_by_hand(found: Record, anonymous: Anonymous) -> None:
    """Let the `up` of `_advise` inherit the anonymous volumes that have come. It would make empty ones."""
    missing = anonymous.keys() - set(map(project.read_slot, _list_own(found.invocation.name)))
    for slot in missing:
        with suppress(*FAILURES):
            volumes.create_stand_in(found, slot, anonymous[slot])


def _need_images(found: Record, last: str, exchange: Exchange) -> None:
    failed = exchange.fetch(found.wanted) if images.list_missing(found.wanted) else {}
    for image, why in failed.items():
        named = images.describe(image, found.wanted[image])
        advice = _advise(found, last)
        raise StepError(f"the data have last run with the image {named}, which is missing ({why}). {advice}")


def _need_folders(found: Record, last: str, config: Json) -> None:
    """Raise StepError unless all that the services write has come with the record from the node `last`."""
    site = outlook.read_site(found.invocation, "", lambda _: False)
    external = {each["name"] for each in (config.get("volumes") or {}).values() if each.get("external")}
    # The record knows how an external volume was made. This node's Docker may have another one with that name.
    made = {name: {"Driver": "local", "Options": each["DriverOpts"]} for name, each in found.volumes.items()}
    site = replace(site, volumes={name: each for name, each in {**site.volumes, **made}.items() if name in external})
    folders = set(project.survey(config, list(found.images), (), (), site).folders)
    if not found.takes_all_volumes:
        folders -= {project.locate_volume(site.root, each) for each in external}
    for each in outlook.list_staying(found, found.images, folders, site.root):
        raise StepError(f"{each} has its data only on {last}. {_advise(found, last, ' and move the service there')}")


def _choose_anonymous(found: Record, root: str, *, has_moved: bool) -> Anonymous:
    """Return the anonymous volumes whose present data this node has."""

    def is_here(volume: str) -> bool:
        folder = Path(project.locate_volume(root, volume))
        return places.follows(found.invocation.name, folder) if has_moved else presence.exists(folder)

    own = {name: each for name, each in found.anonymous.items() if each[0] in found.images}
    return volumes.sort_by_slot({name: each for name, each in own.items() if is_here(name)})


def _clear_the_way(found: Record, config: Json, anonymous: Anonymous, *, has_moved: bool) -> None:
    """Leave only the containers that can run as they are. Those of an earlier turn stay only for their data."""
    name = found.invocation.name
    left = [each for each in _list_own(name) if project.read_label(each, "service") in found.images]
    differing = {each["Id"] for each in agreement.list_differing(found.invocation, config, left)}

    inherited = {volume for each in anonymous.values() for volume in each}

    def retire(container: Json, *, is_usable: bool) -> None:
        if container["State"]["Running"]:
            leftovers.stop(container)
        if not leftovers.has_data(container, lambda folder: Path(folder).parent.name in inherited, may_look=True):
            leftovers.remove(container)
        elif is_usable:
            return
        else:
            leftovers.set_aside(name, container)
        left.remove(container)

    for each in list(left):
        has_volumes = anonymous.get(project.read_slot(each), {}).items() <= docker.list_anonymous(each).items()
        has_image = each["Image"] == found.images[project.read_label(each, "service")][1]
        if not (is_usable := has_volumes and has_image and each["Id"] not in differing) or has_moved:
            retire(each, is_usable=is_usable)
    while lost := [each for each in left if not _has_its_partners(each)]:
        for each in lost:
            retire(each, is_usable=False)


def _create_stand_ins(found: Record, config: Json, anonymous: Anonymous) -> list[str]:
    """Return the services that Compose has to create first: those with a stand-in, and those that they join."""
    present = set(map(project.read_slot, _list_own(found.invocation.name)))
    for slot in anonymous.keys() - present:
        volumes.create_stand_in(found, slot, anonymous[slot])
    first = sorted({service for service, _ in anonymous.keys() - present})
    missing = found.images.keys() - {service for service, _ in present}
    for service in first:
        first += [each for each in project.list_joined(config["services"][service]) if each in missing - {*first}]
    return first


def _list_own(name: str) -> list[Json]:
    return [each for each in docker.describe(docker.list_containers(name)) if not project.is_one_off(each)]


def _has_its_partners(container: Json) -> bool:
    """Return whether the networks and containers still exist to which a container is tied by their ids."""
    host = container.get("HostConfig") or {}
    nets = (each.get("NetworkID") for each in ((container.get("NetworkSettings") or {}).get("Networks") or {}).values())
    modes = (host.get(key) or "" for key in project.SHARED_SPACES.values())
    others = [each.removeprefix("container:") for each in modes if each.startswith("container:")]
    others += [each.partition(":")[0] for each in host.get("VolumesFrom") or ()]
    paths = (*(f"/networks/{each}" for each in nets if each), *(f"/containers/{each}/json" for each in others))
    return all(map(docker.find, paths))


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


class _Compose:
    """Runs `up` with the recorded images. `by_id`: those that no name leads to."""

    def __init__(self, found: Record, config: Json, by_id: Mapping[str, str], end_s: float) -> None:
        self._called, self._config, self._end_s = found.invocation, config, end_s
        self._profiles = project.list_profiles(config, found.images)
        override = facts.RUN / found.invocation.name / docker.OVERRIDE
        durable.write(override, json.dumps({"services": {each: {"image": image} for each, image in by_id.items()}}))
        self._more = [str(override)] * bool(by_id)

    def up(self, services: Sequence[str], *options: str) -> None:
        words = ("up", *options, "--pull", "never", "--no-build", "--no-deps", "--", *services)
        left_s = max(self._end_s - time.monotonic(), 1)
        self._called.run(*words, profiles=self._profiles, more=self._more, limit_s=left_s)

    def start_all(self, services: Sequence[str], needed: Sequence[str]) -> None:
        """Raise StepError unless the needed services start. If none is needed, any one has to."""
        try:
            self._start(services, needed or services)
        except StepError as error:
            if len(needed) == len(services) or time.monotonic() >= self._end_s:
                raise
            sys.stderr.write(f"{covered(str(error))}\n")
            if needed:
                self._start(needed, needed)
            for each in sorted({*services} - {*needed} - _list_running(self._called.name)):
                with suppress(StepError):  # Compose gives up on all services at the first one that fails.
                    self._start(project.with_dependencies(self._config, [each], services), ())
            if not _list_running(self._called.name):
                raise

    def _start(self, services: Sequence[str], awaited: Collection[str]) -> None:
        for _ in poll(self._end_s - time.monotonic(), LOOK_S):
            try:
                self.up(services, "--detach", "--no-recreate")
                return
            except StepError as error:
                failure = error
            # Compose gives up on an unhealthy dependency, but a database may still be recovering from a crash.
            if "unhealthy" not in _list_unready(self._called.name, awaited).values():
                break
        raise failure


def _list_running(name: str) -> set[str]:
    return {project.read_label(each, "service") for each in _list_own(name) if each["State"]["Running"]}


def _list_unready(name: str, services: Collection[str]) -> dict[str, str]:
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
        excuses.set_mark(facts.name_unit(name), excuses.Mark.ARRIVED, is_set=True)
        return
    try:
        (settings := Settings.load(name)).tell_run_dir()
        independence.start(settings, partial(start, settings, Exchange(settings)), LIMIT_S)
    except FAILURES as error:
        # A spare removes ended containers, and their logs with them. The journal keeps these lines.
        sys.stderr.writelines(f"{each}\n" for each in logs.read(name, KEPT_LINES))
        raise SystemExit(covered(str(error))) from None


if __name__ == "__main__":
    main(sys.argv[1])

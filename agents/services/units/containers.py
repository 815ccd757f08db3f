"""Adds the containers of a unit to its inspection, and takes their start at boot from the engine."""

import asyncio
import os
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from agents.checks.problem import HostProblem, Unmet
from agents.runner.containers import boot_guard, container_names
from agents.runner.containers.engine import Container, EngineError, Engines
from agents.runner.host import StepError, run
from agents.runner.systemd.parts import Properties
from agents.services.compose.facts import find_project
from agents.services.units.facts import Unit
from agents.services.units.writes import layers

LIMIT_S: Final = 20
_AT_BOOT: Final = "podman-restart.service"


def added_to(unit: Unit, family: Sequence[Properties]) -> Unit:
    named = [each for one in family for each in container_names.of_unit(one.get("Id", ""), one)]
    unread = {each for one in family for each in container_names.unread(one)}
    if not (named or unread):
        return unit
    try:
        found, fixed = asyncio.run(_ask(named))
        others = asyncio.run(Engines(os.environ, LIMIT_S).containers(map(container_names.Named, sorted(unread))))
    except EngineError as error:
        lack = HostProblem(Unmet.HOST_UNFIT, f"the containers of {unit.name} are unknown: {error}", item="engine")
        return replace(unit, obstacles=(*unit.obstacles, lack))
    obstacles = []
    if find_project(unit.name):
        found = list(map(_with_following_volumes, found))
    if not unit.running and (strays := [each.name for each in found if each.running]):
        cause = f"{', '.join(strays)} runs, although {unit.name} is inactive"
        remedy = "stop the container. Or start the unit, if the service belongs on this node"
        obstacles.append(HostProblem(Unmet.NOT_NOW, cause, remedy))
    own = {each.id for each in found}
    armed = [each for each in others if each.starts_at_boot and each.id not in own]
    published = sorted({place for each in found if each.running for place in each.ports})
    return replace(
        unit,
        obstacles=(*unit.obstacles, *obstacles),
        containers=[each.name for each in found],
        container_ids=sorted(own),
        restarting=[each.name for each in found if each.starts_at_boot and each not in fixed],
        maybe_own=[each.name for each in armed if each.engine == container_names.DOCKER or _podman_starts_them()],
        volumes=sorted({path for each in found for path in each.written}),
        in_containers=[place for each in found for place in layers.places_of(each)],
        listens=sorted({*unit.listens, *published}),
        forwarded=published,
    )


def _with_following_volumes(container: Container) -> Container:
    """Count the anonymous volumes of a protected Compose project as named ones, because they can follow."""
    volumes = (os.path.realpath(folder) for folder, inside in container.private if inside != "/")
    layer = tuple(each for each in container.private if each[1] == "/")
    return replace(container, written=(*container.written, *volumes), private=layer)


def without_guarded(unit: Unit, family: Sequence[Properties]) -> Unit:
    """Leave out the restart policies that the boot guard makes harmless, as during a start.

    The guard does not help on a spare, because a restart of Docker alone would start the containers there.
    """
    if not (unit.running and unit.restarting):
        return unit
    named = ((one.get("Id", ""), each) for one in family for each in container_names.of_unit(one.get("Id", ""), one))
    is_guarded = all(each.engine == container_names.DOCKER and boot_guard.is_guarded(owner) for owner, each in named)
    return replace(unit, restarting=[]) if is_guarded else unit


def disarm(unit: Properties) -> None:
    """Switch off the restart policies of a unit's containers. Raise HostProblem."""

    async def work() -> None:
        engines = Engines(os.environ, LIMIT_S)
        await engines.disarm(await engines.containers(container_names.of_unit(unit.get("Id", ""), unit)))

    try:
        asyncio.run(work())
    except EngineError as error:
        raise StepError(f"a restart policy stays on: {error}") from None


async def _ask(named: Sequence[container_names.Named]) -> tuple[list[Container], list[Container]]:
    """Return all containers, and those with a restart policy that only `boot_guard` can make harmless."""
    engines = Engines(os.environ, LIMIT_S)
    found = await engines.containers(named)
    armed = [each for each in found if each.starts_at_boot]
    able = {engine: await engines.can_disarm(engine) for engine in {each.engine for each in armed}}
    return found, [each for each in armed if not able[each.engine]]


def _podman_starts_them() -> bool:
    shown = run("systemctl", "show", "--value", "--property=UnitFileState,WantedBy,RequiredBy", _AT_BOOT).split()
    return any(each.startswith("enabled") or "." in each for each in shown)

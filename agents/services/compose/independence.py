"""Keeps the trouble of one project away from the other projects of its service, as Docker does.

Theory of operation. The projects are members of a group, so a failed unit stops the later ones and moves all. So among
neighbours, a unit fails only if the other node can be expected to do better. While the project runs, that needs a node
which cannot run a container (`agents.runner.repair.projects`). A start that does not succeed fails in these cases:

    Docker does not answer, or the data are not here    always
    the node cannot run a trial container               if the other node can take over, and has not failed at it
    it is the first start since the data have come      the same, if the project has worked until then

Otherwise the project gets an excuse: its unit counts as started, and a finding tells what is wrong.
"""

import asyncio
import os
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from typing import Final

from agents.common.ipc.errors import ApiError
from agents.common.secrecy import covered
from agents.runner.containers import excuses
from agents.runner.containers.container_names import DOCKER
from agents.runner.containers.duties import LASTING, Duty
from agents.runner.containers.engine import TRIAL_S, Container, Engines
from agents.runner.containers.excuses import Excuse, Mark
from agents.services.compose import docker, facts, places, project, record
from agents.services.compose.images import FAILURES, Settings
from agents.services.compose.project import Json
from agents.services.compose.record import Record

AGAIN_S: Final = 120
"""The later projects wait only so long for one that has not worked before this start."""


def start(settings: Settings, attempt: Callable[[float], None], limit_s: float) -> None:
    """Call `attempt` with its time. Raise FAILURES if the cluster has to act."""
    name, unit, began_s = settings.name, facts.name_unit(settings.name), time.time()
    excuses.end(unit)
    excuses.set_mark(unit, Mark.FAILING, is_set=False)
    if not (settings.has_neighbours() and places.follows(name, facts.HOME / name) and (found := record.read(name))):
        attempt(limit_s)
    else:
        try:
            attempt(min(limit_s, AGAIN_S) if found.failed_on else limit_s - TRIAL_S)
            _note_success(name)
        except FAILURES as error:
            docker.read_root()
            _note_failure(name, settings.node)
            if _is_better_elsewhere(settings, found):
                raise
            excuses.write(unit, Excuse(began_s, covered(str(error))))
            sys.stderr.write(f"The other projects go on without {name}: {covered(str(error))}\n")
    excuses.set_mark(unit, Mark.ARRIVED, is_set=True)


def _is_better_elsewhere(settings: Settings, found: Record) -> bool:
    """`found`: the record from before the start."""
    if not _list_spares(settings) - {*found.failed_on}:
        return False
    is_arriving = not excuses.has_mark(facts.name_unit(settings.name), Mark.ARRIVED)
    return (is_arriving and not found.failed_on) or not _can_run(found)


def _list_spares(settings: Settings) -> set[str]:
    """Return the ids of the other nodes that could take the service now."""
    with suppress(ApiError, OSError), closing(settings.connect()) as client:
        online = (each for each in client.call("status")["nodes"] if each["state"] == "online")
        willing = (each for each in online if not any(map(each.get, ("standby", "maintenance", "shutdown"))))
        return {str(each["id"]) for each in willing} & {*settings.peers}
    return set()


def _can_run(found: Record) -> bool:
    """Return whether this node runs a trial in place of each container that is down, or else with each image."""
    own = docker.describe(docker.list_containers(found.invocation.name))
    down = [Container.of(DOCKER, each) for each in own if not each["State"]["Running"]]
    models = down or [Container(DOCKER, "", "", image=each) for each in found.wanted]
    engines = Engines(os.environ, TRIAL_S)
    return not any(asyncio.run(engines.try_out(each)) for each in models)


def _note_failure(name: str, node: str) -> None:
    record.change(name, lambda old: old if node in old.failed_on else replace(old, failed_on=[*old.failed_on, node]))


def _note_success(name: str) -> None:
    record.change(name, lambda old: replace(old, failed_on=()) if old.failed_on else old)


def review(found: Record, node: str, containers: Sequence[Json]) -> str:
    """Note whether a project works, and end its excuse if so. Return why its start has failed, if that still stands."""
    name = found.invocation.name
    excuse = excuses.read(unit := facts.name_unit(name))
    if excuses.has_mark(unit, Mark.FAILING):
        _note_failure(name, node)
    elif (excuse or found.failed_on) and found.node == node and _works(found, containers):
        _note_success(name)
        excuses.end(unit)
        return ""
    return excuse.failure if excuse else ""


def _works(found: Record, containers: Sequence[Json]) -> bool:
    own = (Container.of(DOCKER, each) for each in containers if not project.is_one_off(each))
    well = {each.service for each in own if each.running and each.health in ("", "healthy")}
    asked = {service: Duty(*each) for service, each in found.duties.items()}
    return bool(well) and well >= {name for name, each in asked.items() if each.is_needed and each.policy in LASTING}

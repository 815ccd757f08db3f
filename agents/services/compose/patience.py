"""Keeps one broken project from holding the other projects of its service down.

Theory of operation. The projects are members of a group, so one that fails stops the later ones, and the proxy is the
last. That is worth it while the other node may do better. After that, the project gets an excuse: its unit counts as
started, it no longer fails, and a finding tells what is wrong. The record carries the failures from node to node.

    the project                         the cluster
    cannot start                        tries the other node
    cannot start again, or has no spare goes on without it
    fails while it runs                 restarts it. The second time it moves it, and the third time it goes on
"""

import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from agents.common.secrecy import covered
from agents.runner.containers import excuses
from agents.runner.containers.container_names import DOCKER
from agents.runner.containers.duties import LASTING, Duty
from agents.runner.containers.engine import Container
from agents.runner.containers.excuses import Excuse
from agents.runner.host import StepError
from agents.runner.systemd.watch import WINDOW_S
from agents.services.compose import docker, facts, places, project, record
from agents.services.compose.images import FAILURES, Exchange, Settings
from agents.services.compose.project import Json
from agents.services.compose.record import Record

FAULTS_S: Final = 900
"""Faults count together within this time."""
FAULTS_TO_MOVE: Final = 2
AGAIN_S: Final = 120
"""The later projects wait only so long for one whose last start has failed."""


def run(settings: Settings, exchange: Exchange, start: Callable[[float], None], limit_s: float) -> None:
    """Call `start` with its time. Raise FAILURES if the cluster has to act."""
    name, unit, began_s = settings.name, facts.name_unit(settings.name), time.time()
    excuses.end(unit)
    new = excuses.take_faults(unit)

    def add_faults(old: Record) -> Record:
        return replace(old, faults=[each for each in (*old.faults, *new) if each > began_s - FAULTS_S])

    is_among_others = len(Settings.load_all(settings.keeper_name)) > 1 and places.follows(name, facts.HOME / name)
    if not is_among_others or (found := record.change(name, add_faults)) is None:
        start(limit_s)
        return
    try:
        if new and len(found.faults) == FAULTS_TO_MOVE and not found.has_failed and _has_spare(exchange):
            raise StepError(f"{name} has failed {FAULTS_TO_MOVE} times in {FAULTS_S // 60} minutes, so it has to move")
        start(min(limit_s, AGAIN_S) if found.has_failed else limit_s)
    except FAILURES as error:
        docker.read_root()  # An engine that does not answer is the node's fault, and no project's.
        record.change(name, lambda old: replace(old, has_failed=True))
        if not found.has_failed and _has_spare(exchange):
            raise
        excuses.write(unit, Excuse(began_s, covered(str(error))))
        sys.stderr.write(f"The other projects go on without {name}: {covered(str(error))}\n")
    else:
        record.change(name, lambda old: replace(old, has_failed=False))
        if len(found.faults) > FAULTS_TO_MOVE:
            excuses.write(unit, Excuse(began_s))


def _has_spare(exchange: Exchange) -> bool:
    try:
        exchange.ask_wanted()
    except FAILURES:
        return False
    return True


def review(found: Record, node: str, containers: Sequence[Json]) -> str:
    """End the excuse of a project that works again. Return why its start has failed, if that still stands."""
    name = found.invocation.name
    if (excuse := excuses.read(unit := facts.name_unit(name))) is None:
        return ""
    own = [Container.of(DOCKER, each) for each in containers if not project.is_one_off(each)]
    latest_s = time.time() - (0 if excuse.failure else WINDOW_S)
    running = (each for each in own if each.running and each.started_s < latest_s)
    well = {each.service for each in running if each.health in ("", "healthy")}
    asked = {service: Duty(*each) for service, each in found.duties.items()}
    needed = {service for service, each in asked.items() if each.is_needed and each.policy in LASTING}
    if found.node != node or not well or not needed <= well:
        return excuse.failure
    record.change(name, lambda old: replace(old, has_failed=False, faults=()))
    excuses.end(unit)
    return ""

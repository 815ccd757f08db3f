"""Repeats the checks of the set-up while a project runs, because an edit or an update can spoil the failover.

Theory of operation. Only the node with the data can read the project's files. It writes down what they need of another
node, and the spare fetches that with the list of images. So the spare reports each obstacle, as one of its own.
"""

import json
import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import asdict, replace
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from agents.checks.problem import Unmet
from agents.common.foreign_text import command_line
from agents.common.linux import durable, presence
from agents.common.secrecy import covered
from agents.network.cloud import inspection as cloud
from agents.runner.containers import kept_services
from agents.runner.host import StepError
from agents.services.compose import docker, facts, mirrored, places, project, record
from agents.services.compose.facts import Order, Survey
from agents.services.compose.project import Json
from agents.services.compose.record import Record
from agents.services.units import address

AGAIN_S: Final = 3600
"""The survey is repeated after this time, for the files that the project only includes."""
FAILED_AGAIN_S: Final = 60


class Lookout:
    """Surveys a project on its active node. It starts Compose only if the containers or the files have changed.

    `node`: the id of this node. `describe` returns the name for an id.
    """

    def __init__(self, name: str, node: str, describe: Callable[[str], str] = str) -> None:
        self._name, self._node, self._describe, self._due_s = name, node, describe, 0.0
        self._basis: object = None
        self._root, self._survey = "", Survey()

    def look(self, found: Record, now_s: float) -> None:
        called = found.invocation
        basis = found, list(map(_read_change_ns, (*called.files, *called.env_files, f"{called.folder}/.env")))
        if basis != self._basis or now_s >= self._due_s:
            self._root, self._survey = _ask_root(), survey_now(found)
            self._basis, self._due_s = basis, now_s + (FAILED_AGAIN_S if self._survey.problems else AGAIN_S)
            if found.node == self._node:  # Otherwise the project has not started here yet.
                self._note_services(self._survey)
        again = command_line(("crm", "protect", "--compose", called.folder))
        staying = (
            f"{each} does not follow, so the project would not start. On {self._describe(found.node)}, type:  {again}"
            for each in list_staying(found, self._survey.folders, self._root)
        )
        new = (
            f"{each}. If that is meant, type:  {again}" for each in self._survey.limits if each not in found.accepted
        )
        text = json.dumps(asdict(replace(self._survey, problems=[*staying, *self._survey.problems, *new], limits=())))
        if json.loads(text) != read(self._name):
            durable.write(_locate(self._name), text)

    def _note_services(self, survey: Survey) -> None:
        """Let the monitor and the next start do without the services that a person has removed."""

        def edit(old: Record) -> Record:
            return replace(old, images={name: each for name, each in old.images.items() if name not in survey.removed})

        record.change(self._name, edit)
        durable.write(kept_services.locate(facts.name_unit(self._name)), " ".join(survey.services))

    def forget(self) -> None:
        """Note that the data are elsewhere, where they can change."""
        self._basis = None
        for each in (_locate(self._name), kept_services.locate(facts.name_unit(self._name))):
            each.unlink(missing_ok=True)


def _read_change_ns(path: str) -> int:
    with suppress(OSError):
        return Path(path).stat().st_ctime_ns
    return 0


def read(name: str) -> Json:
    """Return the last survey of this node, in the form in which it is sent."""
    with suppress(FileNotFoundError):
        return dict(json.loads(_locate(name).read_bytes()))
    return {}


def _locate(name: str) -> Path:
    return facts.RUN / f"{name}.survey"


def _ask_root() -> str:
    return str(docker.call("GET", "/info")["DockerRootDir"])


def survey_now(found: Record) -> Survey:
    """Judge what a start would do now, and compare that with the containers that run."""
    called = found.invocation
    try:
        config = called.resolve()
    except StepError as error:
        text = f"Compose cannot read the files of {called.name}: {covered(str(error))}"
        if not all(map(os.path.exists, called.files)):  # Only a new container tells the names of its files.
            text += ". If you have renamed a file, type:  docker compose up -d --force-recreate"
        return Survey(problems=[text])
    site = project.Site(os.path.realpath(called.folder), _ask_root(), _find_service_address(config), places.look_at)
    containers = docker.describe(docker.list_containers(called.name))
    removed = project.list_removed(config, found.images.keys() - found.chosen, containers)
    services = project.choose_started(config, found.images.keys() - removed, found.chosen)
    own = [each for each in containers if project.read_label(each, "service") in services]
    return replace(project.survey(config, services, own, (), site), services=services, removed=removed)


def _find_service_address(config: Json) -> str:
    """Return an address of a published port that does not belong to this node for good; "" if there is none."""
    ports = (port for service in config["services"].values() for port in service.get("ports") or ())
    hosts = {ip_address(each.get("host_ip") or "0.0.0.0") for each in ports}
    named = sorted(str(each) for each in hosts if not (each.is_unspecified or each.is_loopback))
    return next((each for each in named if not _is_own(each)), "")


def _is_own(ip: str) -> bool:
    if cloud.is_started(ip):  # A provider's address can be the only one in its network.
        return False
    return any(each.code is Unmet.ADDRESS_TAKEN for each in address.inspect(ip, ask_network=False).obstacles)


def list_staying(found: Record, folders: Iterable[str], root: str) -> Iterator[str]:
    """Yield the names of those written folders and volumes that do not go with the record."""
    for each in map(Path, sorted({*folders} - {os.path.realpath(found.invocation.folder)})):
        if not _follows(found.invocation.name, each):
            yield f"the volume {each.parent.name}" if each.is_relative_to(root) else str(each)


def _follows(name: str, folder: Path) -> bool:
    if not presence.exists(folder):
        return False
    if mirrored.is_used(name):
        return mirrored.is_source_of(folder)
    return folder.stat().st_dev == (facts.HOME / name).stat().st_dev


def list_lacks(needs: Order | Survey) -> Iterator[str]:
    """Yield what this node lacks of the things that each node needs."""
    yield from (each for each in needs.paths if not os.path.lexists(each))
    yield from (f"the volume {each}" for each in needs.volumes if not docker.find(f"/volumes/{each}"))
    yield from (f"the network {each}" for each in needs.networks if not docker.find(f"/networks/{each}"))


def list_obstacles(survey: Survey) -> list[str]:
    """Return why this spare could not start the project, apart from its images."""
    lacks = (f"it lacks {each}, which the project uses and which does not follow" for each in list_lacks(survey))
    return [*survey.problems, *lacks]

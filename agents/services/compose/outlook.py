"""Repeats the checks of the set-up while a project runs, because an edit or an update can spoil the failover.

Theory of operation. Only the node with the data can read the project's files. It writes down what they need of another
node, and the spare fetches that with the list of images. So the spare reports each obstacle, as one of its own.
"""

import json
import os
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from agents.checks.problem import Unmet
from agents.common.foreign_text import command_line
from agents.common.linux import durable
from agents.common.secrecy import covered
from agents.network.cloud import inspection as cloud
from agents.runner.containers import duties, excuses
from agents.runner.host import StepError
from agents.services.compose import agreement, docker, facts, networks, places, project, record, sources, volumes
from agents.services.compose.docker import Invocation
from agents.services.compose.facts import Order, Survey
from agents.services.compose.project import Json
from agents.services.compose.record import Record
from agents.services.units import address

AGAIN_S: Final = 3600
"""The survey is repeated after this time, for what has changed outside the project's files."""
FAILED_AGAIN_S: Final = 60


@dataclass(frozen=True, slots=True)
class Look:
    """A project as Compose resolves it now. `services`: those that a start would bring up. `files`: its sources."""

    survey: Survey
    config: Json = frozendict()
    services: Sequence[str] = ()
    removed: Sequence[str] = ()
    """The services of profiles that a person has brought up after the set-up, and has taken down again."""
    files: Sequence[str] = ()

    def added_to(self, old: Record, *, has_new_containers: bool) -> Record:
        """Return a record with what the monitor and another node need. Only a person's `up` changes an image."""
        if not self.services:
            return old
        helpers = {name: old.helpers.get(name, "") for name in project.list_helpers(self.config, self.services)}
        for name in (name for name, image in helpers.items() if has_new_containers or not image):
            helpers[name] = docker.find_image(name).get("Id", helpers[name])
        nets = project.list_networks(self.config, self.services)
        stores = [each["name"] for each in (self.config.get("volumes") or {}).values()]
        return replace(
            old,
            images={name: each for name, each in old.images.items() if name not in self.removed},
            duties={name: list(each) for name, each in project.read_duties(self.config, self.services).items()},
            helpers={name: image for name, image in helpers.items() if image},
            # `down` removes them, but the next start needs them.
            networks={name: old.networks[name] for name in nets if name in old.networks} | networks.describe(nets),
            volumes={name: old.volumes[name] for name in stores if name in old.volumes} | volumes.describe(stores),
        )


class Lookout:
    """Surveys a project on its active node. It starts Compose only if the containers or the files have changed.

    `node`: the id of this node. `describe` returns the name for an id.
    """

    def __init__(
        self, name: str, node: str, describe: Callable[[str], str] = str, *, has_neighbours: bool = False
    ) -> None:
        self._has_neighbours = has_neighbours
        self._name, self._node, self._describe, self._due_s = name, node, describe, 0.0
        self._basis: object = None
        self._seen: object = None
        self._root, self._look = "", Look(Survey())

    def look(self, found: Record, now_s: float) -> None:
        if (basis := self._read_basis(found)) != self._basis or now_s >= self._due_s:
            self._root, self._look = docker.read_root(), survey_now(found)
            self._basis = basis
            self._due_s = now_s + (FAILED_AGAIN_S if self._look.survey.problems else AGAIN_S)
            if found.node == self._node:  # Otherwise the project has not started here yet.
                self._note(found)
        survey = self._look.survey
        again = command_line(("crm", "protect", "--compose", found.invocation.folder))
        staying = (
            f"{each} does not follow, so the project would not start. On {self._describe(found.node)}, type:  {again}"
            for each in list_staying(found, self._look.services, survey.folders, self._root)
        )
        new = (f"{each}. If that is meant, type:  {again}" for each in survey.limits if each not in found.accepted)
        text = json.dumps(asdict(replace(survey, problems=[*staying, *survey.problems, *new], limits=())))
        if json.loads(text) != read(self._name):
            durable.write(_locate(self._name), text)

    def _read_basis(self, found: Record) -> object:
        called = found.invocation
        files = (*called.files, *called.env_files, f"{called.folder}/.env", *self._look.files)
        return (
            called,
            found.node,
            found.seen,
            found.images,
            found.accepted,
            {each: _read_change_ns(each) for each in files},
        )

    def _note(self, found: Record) -> None:
        has_new, self._seen = self._seen not in (None, found.seen), found.seen
        if noted := record.change(self._name, lambda old: self._look.added_to(old, has_new_containers=has_new)):
            duties.write(facts.name_unit(self._name), noted.duties, has_neighbours=self._has_neighbours)

    def forget(self) -> None:
        """Note that the data are elsewhere, where they can change."""
        self._basis = self._seen = None
        for each in (_locate(self._name), duties.locate(facts.name_unit(self._name))):
            each.unlink(missing_ok=True)
        excuses.forget(facts.name_unit(self._name))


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


def survey_now(found: Record) -> Look:
    """Judge what a start would do now, and compare that with the containers that run."""
    called = found.invocation
    containers = docker.describe(docker.list_containers(called.name))
    try:
        config = called.resolve(found.images)
        removed = project.list_removed(config, found.images.keys() - found.chosen, containers)
        services = project.choose_started(config, found.images.keys() - removed, found.chosen)
        own = [each for each in containers if project.read_label(each, "service") in services]
        site = read_site(called, _find_service_address(config), lambda path: places.follows(called.name, Path(path)))
        return replace(judge(called, config, services, own, site), removed=removed)
    except StepError as error:
        return Look(Survey(problems=[explain(called, error)]))


def explain(called: Invocation, error: StepError) -> str:
    text = f"Compose cannot read the files of {called.name}: {covered(str(error))}"
    if not all(map(os.path.exists, called.files)):  # Only a new container tells the names of its files.
        return f"{text}. If you have renamed a file, type:  docker compose up -d --force-recreate"
    unset = ", ".join(agreement.list_unset(called)[: project.MAX_NAMED])
    return f"{text}. If your shell or a script sets {unset}, put that into {called.folder}/.env" if unset else text


def read_site(called: Invocation, ip: str, follows_already: Callable[[str], bool]) -> project.Site:
    nets = {each["Name"]: each for each in docker.call("GET", "/networks")}
    stores = {each["Name"]: each for each in docker.call("GET", "/volumes").get("Volumes") or ()}
    folder = os.path.realpath(called.folder)
    return project.Site(folder, docker.read_root(), ip, places.look_at, nets, stores, follows_already)


def judge(
    called: Invocation, config: Json, services: Sequence[str], containers: Sequence[Json], site: project.Site
) -> Look:
    """Survey some services, with Compose's verdict on their containers. Raise StepError."""
    own = [each for each in containers if project.read_label(each, "service") in services]
    differing = {project.read_label(each, "service") for each in agreement.list_differing(called, config, own)}
    has_secrets = bool(config.get("secrets") or config.get("configs"))
    judgement = project.Judgement(
        differing,
        agreement.list_unset(called) if differing else (),
        agreement.read_variables(called) if has_secrets else (),
    )
    files, doubts = sources.list_files(called, services)
    survey = project.survey(config, services, containers, files, site, judgement)
    return Look(replace(survey, limits=[*survey.limits, *doubts]), config, services, files=files)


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


def list_staying(found: Record, services: Collection[str], folders: Iterable[str], root: str) -> Iterator[str]:
    """Yield the names of the folders and volumes which these services write, and which do not go with the record.

    An anonymous volume counts even while it is empty, because a crash can come right after its first write.
    """
    anonymous = {project.locate_volume(root, name): name for name in found.anonymous}
    named = {*folders} - anonymous.keys() - {os.path.realpath(found.invocation.folder)}
    own = {folder for folder, name in anonymous.items() if found.anonymous[name][0] in services}
    for each in sorted(named | own if found.takes_all_volumes else named):
        if places.follows(found.invocation.name, Path(each)):
            continue
        if each in anonymous:
            service, _, path = found.anonymous[anonymous[each]]
            yield f"the anonymous volume of {service} at {path}"
        else:
            yield f"the volume {Path(each).parent.name}" if Path(each).is_relative_to(root) else each


def list_lacks(needs: Order | Survey) -> Iterator[str]:
    """Yield what this node lacks of the things that each node needs."""
    yield from (each for each in needs.paths if not os.path.lexists(each))
    yield from (f"the volume {each}" for each in needs.volumes if not docker.find(f"/volumes/{each}"))
    yield from (f"the network {each}" for each in needs.networks if not docker.find(f"/networks/{each}"))


def list_obstacles(survey: Survey) -> list[str]:
    """Return why this spare could not start the project, apart from its images."""
    lacks = (f"it lacks {each}, which the project uses and which does not follow" for each in list_lacks(survey))
    return [*survey.problems, *lacks]

"""Decides which projects a command takes over, and the service to which they belong. It asks no node.

Theory of operation. The user names a project's folder, or a folder above several. A new project brings along all new
ones that are tied to it. It joins the service of a project to which it is tied, on any node, or that of `--name`
or `--ip`. A project that has left a service stays out of it until the user names it again.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.services.compose import facts
from agents.services.compose.facts import Neighbour
from crm.policy.reasons.words import listed
from crm.workflows.protect.request import ProtectRequest
from crm.workflows.protect.service import Service, services
from crm.workflows.protect.work import refusal

OF_A_HOST: Final = "docker"
"""The name of a new service, if the user has named a folder with several projects."""


@dataclass(frozen=True, slots=True)
class Members:
    """`taken`: the projects that the command sets up. `service`: the one that exists. `everyone`: those of the node."""

    name: str
    taken: Sequence[Neighbour]
    service: Service | None
    everyone: Sequence[Neighbour]

    @property
    def present(self) -> list[str]:
        """The projects that the service has already."""
        return list_projects(self.service) if self.service else []

    @property
    def units(self) -> tuple[str, ...]:
        """All units in the order of their start. A proxy is last, so it finds its applications, and restarts alone."""
        ranks, names = {each.name: each.rank for each in self.everyone}, self.present
        for new in sorted(each.name for each in self.taken if each.name not in names):
            later = (place for place, name in enumerate(names) if ranks.get(name, 0) > ranks.get(new, 0))
            names.insert(next(later, len(names)), new)
        return tuple(map(facts.name_unit, names))

    def list_left_out(self) -> Iterator[str]:
        """Yield a sentence for what shares a network or a folder with a project, and does not move with it."""
        own = {*self.present, *(each.name for each in self.taken)}
        for each in self.taken:
            if others := [*(f"the project {name}" for name in each.tied if name not in own), *each.strangers]:
                yield f"{each.name} shares a network or a folder with {listed(others)}, which will not follow"


def list_projects(service: Service) -> list[str]:
    return list(filter(None, map(facts.find_project, service.units)))


def choose(
    cib: _Element,
    wish: ProtectRequest,
    asked: Sequence[Neighbour],
    everyone: Sequence[Neighbour],
    elsewhere: Sequence[Neighbour] = (),
) -> Members:
    """`elsewhere`: the projects of the other nodes. Raise WizardError if the projects cannot be one service."""
    known = services(cib)
    owners = {project: each for each in known for project in list_projects(each)}
    taken = _with_tied(asked, everyone, owners)
    named = [each for each in owners.values() if each.name == wish.name or wish.ip in each.addresses]
    own = [owners[each.name] for each in asked if each.name in owners]
    found = {each.name: each for each in own or named or _list_near(taken, [*everyone, *elsewhere], owners)}
    if len(found) > 1:
        leave = command_line(("crm", "unprotect", max(found)))
        advice = f"name one project's folder and its service with --name, or first:  {leave}"
        raise refusal(
            asked[0].name, [f"the services {listed(sorted(found))} each have some of these projects; {advice}"]
        )
    service = next(iter(found.values()), None)
    name = wish.name or (service.name if service else _propose_name(asked))
    if not service and any(each.name == name for each in known):
        raise refusal(name, [f"the cluster has a resource {name} already; expected another --name"])
    return Members(name, taken, service, everyone)


def _with_tied(
    asked: Sequence[Neighbour], everyone: Sequence[Neighbour], owners: Mapping[str, Service]
) -> list[Neighbour]:
    taken, by_name = list(asked), {each.name: each for each in everyone}
    for each in (each for each in taken if each.name not in owners):
        taken += [by_name[name] for name in each.tied if name not in owners and by_name[name] not in taken]
    return taken


def _list_near(taken: Sequence[Neighbour], known: Sequence[Neighbour], owners: Mapping[str, Service]) -> list[Service]:
    """Return the services that these projects need, also if one is stopped or on another node."""
    return [
        owners[other.name]
        for each in taken
        for other in known
        if other.name in owners and (other.name in each.tied or each.needs(other))
    ]


def _propose_name(asked: Sequence[Neighbour]) -> str:
    name = OF_A_HOST if asked[1:] else asked[0].name
    return f"compose-{name}" if name[0].isdigit() else name  # A resource's id cannot begin with a digit.

"""Finds the resources of a service by their agents and parameters, because users may rename and regroup them."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from lxml.etree import _Element

from agents.common import known_agents
from agents.common.known_agents import Kind
from agents.runner.systemd.units import unit_name
from crm.cib import addresses, claims
from crm.cib.settings import Reader
from crm.policy.hosts import Hosts

ONLY_ON: Final = "{}-nodes"
"""Id of the constraint that keeps a service on some nodes."""
LEAVING: Final = "{}-unprotect"
"""Id of the constraint that a primitive has during `crm unprotect`."""
DATA_STOP: Final = "{}-data-stop"
"""Id of the constraint that stops a service for the last changes of its data."""


class Phase(StrEnum):
    """How far a move of a service's data has come (`crm.workflows.protect.data.resources`).

    The values end the id of its pin.
    """

    FILLING = "-data-source"
    ADDING = "-data-adding"
    RETURNED = "-data-returned"
    GIVEN_UP = "-data-given-up"
    SERVING = ""


_TEMPORARY: Final = (DATA_STOP.format(""), Phase.FILLING, Phase.ADDING)
"""The ends of the constraints that last only until `crm protect --data` has finished."""


@dataclass(frozen=True, slots=True)
class Service:
    """A resource at the top level. Its primitives are in their order, by their unit, address or check."""

    element: _Element
    units: dict[str, _Element]
    addresses: dict[str, _Element]
    checks: dict[str, _Element]
    others: tuple[_Element, ...]
    access: tuple[_Element, ...] = ()
    """Its probe ports and DNS names."""

    @classmethod
    def of(cls, settings: Reader, element: _Element) -> Service:
        units, ips, checks, others, access = {}, {}, {}, [], []
        for each in element.iter("primitive"):
            agent = settings.definition(each)
            if agent.get("class") in ("systemd", "service"):
                units[unit_name(agent.get("type", ""))] = each
            elif ip := addresses.set_by(settings, each):
                ips[ip] = each
            elif claims.uses(settings, each, known_agents.SERVICE_CHECK):
                checks[settings.parameter(each, "check").text] = each
            elif claims.row_of(settings, each).leads_clients:
                access.append(each)
            else:
                others.append(each)
        return cls(element, units, ips, checks, tuple(others), tuple(access))

    @property
    def name(self) -> str:
        return self.element.get("id", "")

    @property
    def is_cloned(self) -> bool:
        return self.element.tag not in ("group", "primitive")

    @property
    def members(self) -> list[str]:
        return ids(self.element.iter("primitive"))


def ids(elements: Iterable[_Element]) -> list[str]:
    return [each.get("id", "") for each in elements]


def services(cib: _Element) -> list[Service]:
    settings = Reader(cib)
    return [Service.of(settings, each) for each in cib.iterfind("configuration/resources/*") if each.tag != "template"]


def followed_places(cib: _Element) -> list[str]:
    """Return all places that the cluster mirrors or mounts."""
    settings, primitives = Reader(cib), cib.iterfind("configuration/resources//primitive")
    claimed = (claim for each in primitives for claim in claims.of(settings, each))
    return [each.value for each in claimed if each.kind in (Kind.MIRRORED_FOLDER, Kind.MOUNT_POINT)]


def constraint(cib: _Element, identity: str) -> _Element | None:
    return next((each for each in cib.iterfind("configuration/constraints/*") if each.get("id") == identity), None)


def staying(cib: _Element, primitives: Iterable[_Element]) -> list[str]:
    """Return the ids of those primitives that `crm unprotect` has not begun to give back."""
    return [each for each in ids(primitives) if constraint(cib, LEAVING.format(each)) is None]


def only_on(cib: _Element, name: str) -> _Element | None:
    """Return the constraint of `--node`. It keeps its id when the service is renamed."""
    own = (each for each in cib.iterfind("configuration/constraints/rsc_location") if each.get("rsc") == name)
    named = (each for each in own if each.get("id", "").endswith(ONLY_ON.format("")))
    return next((each for each in named if each.find("rule/expression[@operation='ne']") is not None), None)


def allowed(cib: _Element, name: str, nodes: Iterable[str], joining: Iterable[Service] = ()) -> list[str]:
    """Return the nodes that are meant to run a service.

    A move, a ban by command, and the pin of an unfinished command are temporary, and do not count.
    `joining`: the resources that become part of it, with their constraints.
    """
    leaving = {LEAVING.format(each) for each in ids(cib.iterfind("configuration/resources//primitive"))}
    pins = {each for each in ids(cib.iter("rsc_location")) if each.endswith(_TEMPORARY)}
    hosts = Hosts(cib, leaving | pins, planned=name)
    for each in joining:
        nodes = hosts.of(each.name, nodes)
    return hosts.of(name, nodes)

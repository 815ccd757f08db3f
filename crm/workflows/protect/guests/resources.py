"""Finds and writes the resources of a guest. The user's own edits stay."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import PurePath
from typing import Final

from lxml.etree import _Element

from agents.common import known_agents
from agents.common.known_agents import Kind
from agents.services.guests.container_agent import Container
from agents.services.guests.facts import CONTAINER, MACHINE
from agents.services.guests.vm_agent import VirtualMachine
from crm.admin.editing import elements
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import generated_settings
from crm.admin.verbs.lifecycle import is_promotable, resource_in
from crm.cib import claims, nvpairs
from crm.cib.nvpairs import META, PARAMETERS, free_id
from crm.cib.settings import Reader
from crm.policy.values import truthy
from crm.workflows.protect import resources
from crm.workflows.protect.access.resources import keep_last
from crm.workflows.protect.service import Service, services

_AGENTS: Final = {MACHINE: VirtualMachine, CONTAINER: Container}
WARMUP_S: Final = 90
_ABOVE: Final = {Kind.MOUNT_POINT: "", Kind.VOLUME_GROUP: "/dev", Kind.DRBD_RESOURCE: "/dev/drbd/by-res"}
"""The kinds of claims that provide files or devices, and the folders in which these appear."""


@dataclass(frozen=True, slots=True)
class Guest:
    """A guest in the configuration."""

    service: Service
    element: _Element
    agent: str
    parameters: Mapping[str, str]
    live: bool

    @property
    def id(self) -> str:
        return self.element.get("id", "")


def guests(cib: _Element) -> Iterator[Guest]:
    settings = Reader(cib)
    for service in services(cib):
        for element in service.others:
            definition = settings.definition(element)
            if definition.get("provider") == "vigil" and (agent := definition.get("type", "")) in _AGENTS:
                given = {each.name: settings.parameter(element, each.name).text for each in _AGENTS[agent].parameters()}
                parameters = {name: value for name, value in given.items() if value}
                yield Guest(service, element, agent, parameters, truthy(settings.meta(element, "allow-migrate").text))


def named(cib: _Element, agent: str, name: str) -> Guest | None:
    return next((each for each in guests(cib) if (each.agent, each.parameters.get("name")) == (agent, name)), None)


def rivals(cib: _Element, agent: str, name: str) -> Iterator[str]:
    """Yield the resources that seem to run the guest with another agent."""
    settings, own = Reader(cib), known_agents.row(agent)
    for element in cib.iterfind("configuration/resources//primitive"):
        if claims.row_of(settings, element).manager == own.manager and not claims.uses(settings, element, own):
            identity = element.get("id", "")
            if name in (identity, *(claims.guest_name(each.value) for each in claims.of(settings, element))):
                yield identity
    for bundle in cib.iterfind("configuration/resources/bundle"):
        if agent == CONTAINER and name.startswith(f"{bundle.get('id')}-podman-"):
            yield bundle.get("id", "")


@dataclass(frozen=True, slots=True)
class Store:
    """A resource at the top level that provides files or devices. `everywhere`: on several nodes at once."""

    name: str
    everywhere: bool
    promoted: bool


def stores(cib: _Element, paths: Iterable[str]) -> dict[str, Store]:
    """Return the resources that provide these paths."""
    settings, folders = Reader(cib), {}
    for element in cib.iterfind("configuration/resources//primitive"):
        for path in (
            PurePath(_ABOVE[each.kind], each.value) for each in claims.of(settings, element) if each.kind in _ABOVE
        ):
            top = elements.top(element)
            promoted = top.tag in ("clone", "master") and is_promotable(top)
            folders[path] = Store(top.get("id", ""), top.tag == "clone" and not promoted, promoted)
    # The innermost folder comes last.
    return {path: folders[each] for path in paths for each in sorted(folders) if PurePath(path).is_relative_to(each)}


@dataclass(frozen=True, slots=True)
class Design:
    """A guest as it is to be. `parameters`: only those that change. `nodes`: (), to keep the present ones."""

    agent: str
    name: str
    parameters: Mapping[str, str]
    live: bool = False
    ip: str = ""
    nodes: tuple[str, ...] = ()
    stores: tuple[Store, ...] = ()
    checks: tuple[str, ...] | None = None
    """None: keep the present ones."""
    by_provider: bool = False


def write(configuration: Configuration, design: Design) -> Guest:
    """Create or update the guest in a configuration, and return it."""
    root = configuration.root
    present = named(root, design.agent, design.name)
    element = _create(configuration, design) if present is None else present.element
    for name, value in design.parameters.items():
        nvpairs.put(root, element, PARAMETERS, name, value)
    if design.live != (present is not None and present.live):
        nvpairs.put(root, element, META, "allow-migrate", str(design.live).lower())
    if design.agent == CONTAINER and elements.top(element) is element:
        resources.new_group(configuration, free_id(root, resources.id_for(design.name)), element.get("id", ""))
    service = Service.of(Reader(root), elements.top(resource_in(root, element.get("id", ""))))
    if design.ip and design.ip not in service.addresses:
        wanted = resources.Design(service.name, {}, design.ip, (), by_provider=design.by_provider)
        address = resources.address(configuration, wanted, service)
        if address not in service.members:
            resource_in(root, service.members[0]).addprevious(resource_in(root, address))
    if design.checks is not None:
        # A container has no unit, so the check only gets the resource to restart.
        wanted = resources.Design(service.name, {"": (WARMUP_S, 0)}, design.ip, design.checks)
        for check in resources.write_checks(configuration, wanted, service, {"": element.get("id", "")}):
            service.element.append(resource_in(root, check))
    keep_last(root, service.element)
    resources.end_leaving(configuration, service.element)
    resources.keep_on(configuration, service.name, design.nodes)
    for store in design.stores:
        _tie(configuration, service.name, store)
    written = named(root, design.agent, design.name)
    assert written is not None
    return written


def _create(configuration: Configuration, design: Design) -> _Element:
    agent = _AGENTS[design.agent]
    operations = " ".join(
        f"op {action} timeout={limit_s}s interval={agent.interval if action == 'monitor' else 0}s"
        for action, limit_s in agent.timeouts.items()
    )
    name = design.name if design.agent == MACHINE else f"{design.name}-container"
    element = resources.create(configuration, name, f"ocf:vigil:{design.agent} {operations}")
    if design.agent == MACHINE:
        generated_settings.give(configuration.root, element, {**resources.STICKY, **generated_settings.SERVICE})
    return element


def _tie(configuration: Configuration, name: str, store: Store) -> None:
    root = configuration.root
    role, action = (":Promoted", ":promote") if store.promoted else ("", "")
    wanted = {
        ("rsc", "with-rsc"): f"colocation {free_id(root, f'{name}-with-{store.name}')} inf: {name} {store.name}{role}",
        ("then", "first"): (
            f"order {free_id(root, f'{name}-after-{store.name}')} Mandatory: {store.name}{action} {name}:start"
        ),
    }
    for (own, other), text in wanted.items():
        present = ((each.get(own), each.get(other)) for each in root.iterfind("configuration/constraints/*"))
        if name != store.name and (name, store.name) not in present:
            configuration.apply(parse(text), Mode.CREATE)

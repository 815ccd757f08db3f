"""Writes the resources of a service. It changes only what the wish is about, so the user's own edits stay."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from lxml import etree
from lxml.etree import _Element

from agents.common.durations import milliseconds
from agents.common.known_agents import SERVICE_CHECK, Kind, Row
from agents.network.cloud import START_S
from agents.types import RELEASED
from crm.admin.editing import elements, references
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.editing.grammar.words import quote
from crm.admin.verbs import generated_settings
from crm.admin.verbs.lifecycle import resource_in
from crm.cib import claims, nvpairs, protected_units
from crm.cib.nvpairs import META, PARAMETERS, free_id
from crm.cib.options import CHECK_TIMEOUTS
from crm.cib.settings import Reader
from crm.policy.inject import child
from crm.workflows.protect.access.resources import keep_last
from crm.workflows.protect.service import LEAVING, ONLY_ON, Service, constraint, ids, only_on, services
from crm.workflows.wizards import address_resources

MARGIN_S: Final = 30
"""Time beyond systemd's own limits. systemd must kill a unit before the cluster gives up, and fences the node."""
LEAST_S: Final = 100
"""The timeout that is advised for all units. A shorter one would gain nothing."""
STICKY: Final = {"resource-stickiness": "1"}
"""Without stickiness, the cluster could move a service that it has just found running."""


@dataclass(frozen=True, slots=True)
class Design:
    """A service as it is to be. `units`: the seconds for start and stop of each, in their order.

    `nodes`: (), to keep the present ones.
    """

    name: str
    units: Mapping[str, tuple[int, int]]
    ip: str
    checks: tuple[str, ...]
    nodes: tuple[str, ...] = ()
    by_provider: bool = False
    """Whether a provider's API moves the address."""
    ids: Mapping[str, str] = frozendict()
    """The ids for the new primitives of some units. The others get the name of their unit."""


def id_for(text: str) -> str:
    return re.sub(r"^(?![A-Za-z_])", "_", re.sub(r"[^A-Za-z0-9_.-]", "-", text))


def in_order(present: Sequence[str], wanted: Sequence[str]) -> list[str]:
    """Return all names, those of `wanted` in its order. The others keep their places."""
    known = iter(name for name in wanted if name in present)
    found = [next(known) if name in wanted else name for name in present]
    place = len(found)
    for name in reversed(wanted):
        if name not in found:
            found.insert(place, name)
        place = found.index(name)
    return found


def write(configuration: Configuration, design: Design) -> Service:
    """Create or update the service in a configuration, and return it."""
    root = configuration.root
    known = services(root)
    present = {unit: element for each in known for unit, element in each.units.items()}
    units = [
        unit_in(configuration, unit, present.get(unit), *limits, name=design.ids.get(unit, ""))
        for unit, limits in design.units.items()
    ]
    if design.name not in (each.name for each in known):
        new_group(configuration, design.name, units[0].get("id", ""))
    group = resource_in(root, design.name)
    before = Service.of(Reader(root), group)
    order = [name for name in before.members if name not in ids(before.checks.values())]
    order = in_order(order, ids(units))
    if design.ip and design.ip not in before.addresses:
        added = address(configuration, design, before)
        order = order if added in order else [added, *order]
    checks = write_checks(configuration, design, before, dict(zip(design.units, ids(units), strict=True)))
    if set(members := ids(group.iter("primitive"))) != {*order, *checks} or in_order(members, order) != members:
        for name in (*order, *checks):
            if name not in members:
                references.follow(root, name, design.name, {LEAVING.format(name)})
            group.append(resource_in(root, name))
    keep_last(root, group)
    end_leaving(configuration, group)
    keep_on(configuration, design.name, design.nodes)
    return Service.of(Reader(root), group)


def keep_on(configuration: Configuration, name: str, nodes: Sequence[str]) -> None:
    """Let only these nodes run a service. Without nodes, change nothing."""
    root = configuration.root
    if nodes:
        old = only_on(root, name)
        identity = free_id(root, ONLY_ON.format(name)) if old is None else old.get("id")
        elsewhere = " and ".join(f"#uname ne {quote(node)}" for node in nodes)
        configuration.apply(parse(f"location {identity} {name} rule -inf: {elsewhere}"), Mode.UPDATE)


def create(configuration: Configuration, name: str, rest: str) -> _Element:
    identity = free_id(configuration.root, id_for(name))
    configuration.apply(parse(f"primitive {identity} {rest}"), Mode.CREATE)
    return resource_in(configuration.root, identity)


def new_group(configuration: Configuration, name: str, member: str) -> None:
    root = configuration.root
    configuration.apply(parse(f"group {name} {member}"), Mode.CREATE)
    group = resource_in(root, name)
    generated_settings.give(root, group, {**STICKY, **generated_settings.SERVICE})


def unit_in(
    configuration: Configuration, unit: str, element: _Element | None, start_s: int, stop_s: int, *, name: str = ""
) -> _Element:
    """Return the primitive of a unit. `name`: the id for a new one. Timeouts only grow."""
    root = configuration.root
    if element is None:
        element = create(configuration, name or unit, f"systemd:{id_for(unit)}")
        element.set("type", unit.removesuffix(".service"))
    if not protected_units.is_protected(settings := Reader(root), element):
        # A node without a guard yet may start a second copy. The one that has the clients runs on.
        if settings.own(element, META, "multiple-active").given is None:
            nvpairs.put(root, element, META, "multiple-active", "stop_unexpected")
        nvpairs.put(root, element, META, CHECK_TIMEOUTS, "true")
    holders = (element, Reader(root).definition(element))
    # A probe waits for the end of a `systemctl restart`.
    for action, limit_s in {"start": start_s, "stop": stop_s, "monitor": start_s + stop_s}.items():
        found = next((op for holder in holders for op in holder.iterfind(f"operations/op[@name='{action}']")), None)
        if found is None:
            interval = "10s" if action == "monitor" else "0s"
            identity = free_id(root, f"{element.get('id')}-{action}-{interval}")
            found = etree.SubElement(child(element, "operations"), "op", id=identity, name=action, interval=interval)
        elif action == "monitor" or (milliseconds(found.get("timeout")) or 0) > limit_s * 1000:
            continue
        found.set("timeout", f"{max(limit_s + MARGIN_S, LEAST_S)}s")
    return element


def address(configuration: Configuration, design: Design, before: Service) -> str:
    """Return the id of the primitive for an address that the service does not have yet."""
    root, agent = configuration.root, address_resources.choose_agent(by_provider=design.by_provider)
    element = next((each.addresses[design.ip] for each in services(root) if design.ip in each.addresses), None)
    if element is None and before.addresses:
        element = next(iter(before.addresses.values()))
        if claims.row_of(Reader(root), element).by_provider != design.by_provider:
            _change_agent(root, element, agent)
        claim = claims.row_of(Reader(root), element).claim(Kind.ADDRESS)
        assert claim is not None
        nvpairs.put(root, element, PARAMETERS, claim.parameters[0], design.ip)
    if element is None:
        operations = address_resources.format_operations(by_provider=design.by_provider)
        element = create(configuration, f"{design.name}-ip", f"{agent.name} params ip={quote(design.ip)} {operations}")
    return element.get("id", "")


def _change_agent(root: _Element, element: _Element, agent: Row) -> None:
    """Give an address the agent of the other kind. The parameters of the old one do not fit."""
    element.attrib.pop("template", "")
    element.attrib.update({"class": "ocf", "provider": agent.provider, "type": agent.type})
    for each in (*element.findall(PARAMETERS), *element.findall("operations/op[@name='start']")):
        elements.remove(each)
    if agent.by_provider:
        start = {"id": free_id(root, f"{element.get('id')}-start-0s"), "name": "start", "interval": "0s"}
        etree.SubElement(child(element, "operations"), "op", start, timeout=f"{START_S}s")


def write_checks(configuration: Configuration, design: Design, before: Service, units: Mapping[str, str]) -> list[str]:
    """Write the checks, and return their ids. `units`: the id of each unit's primitive."""
    root, found = configuration.root, []
    spare = [element for check, element in before.checks.items() if check not in design.checks]
    warmup_s = max(start_s for start_s, _ in design.units.values())
    for check in design.checks:
        element = before.checks.get(check)
        if element is None:
            times = f"op start timeout={max(warmup_s, 90) + MARGIN_S}s op monitor interval=5s timeout=20s"
            text = f"{SERVICE_CHECK.name} params check=true warmup={warmup_s} {times}"
            element = spare.pop(0) if spare else create(configuration, f"{design.name}-check", text)
            nvpairs.put(root, element, PARAMETERS, "check", check)
        restarted = Reader(root).meta(element, "container").text
        is_lost = bool(restarted) and restarted not in ids(root.iter("primitive"))
        if check not in before.checks or list(units) != list(before.units) or is_lost:
            attach(root, element, units)
        found.append(element.get("id", ""))
    if spare:
        configuration.delete(ids(spare))
    return found


def attach(root: _Element, check: _Element, units: Mapping[str, str]) -> None:
    """Let the failure of a check restart the first service among these units. The group restarts those after it."""
    nvpairs.put(root, check, PARAMETERS, "units", " ".join(units))
    nvpairs.put(root, check, META, "container", units[min(units, key=lambda name: not name.endswith(".service"))])


def begin_leaving(configuration: Configuration, element: _Element) -> None:
    """Let the cluster leave a primitive alone, never start it, and no longer find it."""
    root, name = configuration.root, element.get("id")
    nvpairs.put(root, element, META, "maintenance", "true")
    nvpairs.put(root, _probe(root, element), META, RELEASED, "true")
    configuration.apply(parse(f"location {LEAVING.format(name)} {name} rule -inf: defined #uname"), Mode.UPDATE)


def end_leaving(configuration: Configuration, group: _Element) -> None:
    """Take back an interrupted `crm unprotect`."""
    for member in group.iter("primitive"):
        if constraint(configuration.root, mark := LEAVING.format(member.get("id"))) is not None:
            configuration.delete([mark])
            nvpairs.take(nvpairs.pairs(member, META, "maintenance"))
            probe = _probe(configuration.root, member)
            nvpairs.take(nvpairs.pairs(probe, META, RELEASED))
            if not len(probe) and not probe.get("timeout"):
                elements.remove(probe)


def _probe(root: _Element, element: _Element) -> _Element:
    """Return the operation for the probes of a primitive. Add it if there is none."""
    for each in element.iterfind("operations/op[@name='monitor']"):
        if not milliseconds(each.get("interval")):
            return each
    identity = free_id(root, f"{element.get('id')}-probe")
    return etree.SubElement(child(element, "operations"), "op", id=identity, name="monitor", interval="0s")

"""Finds and writes the resources of a volume.

Theory of operation. A volume is a promotable clone of DRBD and one `ocf:vigil:Volume`, which the service follows.
While the data move, a pin keeps the service on one node. Its id says which copy counts:

    pin            phase     the data that count
    -data-source   FILLING   the plain folders of that node
    none           SERVING   the volume
    -data-adding   ADDING    the volume, and the plain folders of that node for those that the mount does not have
    -data-returned RETURNED  the copies beside the folders of that node
    -data-given-up GIVEN_UP  the plain folders of that node

Each change of the phase is one transaction. So no power cut leaves a doubt about the data that count.
"""

import re
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from agents.common import known_agents
from agents.common.known_agents import Kind, resource_of
from agents.runner.systemd.units import unit_name
from agents.storage.drbd.facts import Volume
from crm.admin.editing import elements
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.editing.grammar.words import quote
from crm.admin.verbs import generated_settings
from crm.admin.verbs.lifecycle import resource_in
from crm.cib import addresses, claims, nvpairs, xml
from crm.cib.nvpairs import META, PARAMETERS, free_id
from crm.cib.options import VOLUME_WAY
from crm.cib.settings import Reader
from crm.policy.replicas import drbd_bans
from crm.workflows.protect import resources
from crm.workflows.protect.folders.resources import mirror_of
from crm.workflows.protect.service import DATA_STOP, Phase, constraint, ids, only_on, services
from crm.workflows.wizards.recipes import WizardError

_PRIMARY: Final = "{}-data-primary"
_LOSING: Final = "{}-data-losing"
_CHECKING: Final = "{}-data-checking"
_SAVING: Final = "{}-data-saving"
_NEW_DISK: Final = "{}-data-new-"
_LEFT: Final = "-data-left-"
_DRBD: Final = (
    # With a first score of 0, a node does not try to serve a copy that may be outdated.
    'adjust_master_score="0 10 1000 10000" op start timeout=240s op stop timeout=240s op promote timeout=240s '
    "op demote timeout=240s op notify timeout=240s op monitor interval=29s role=Promoted timeout=120s "
    "op monitor interval=31s role=Unpromoted timeout=120s"
)
_MOUNT: Final = "op start timeout=300s op stop timeout=300s op monitor interval=20s timeout=120s"


@dataclass(frozen=True, slots=True)
class Parts:
    """A volume in the configuration. `clone` and `mount` are ids, or "". `home`: the node of the pin."""

    name: str
    service: str
    phase: Phase
    home: str = ""
    clone: str = ""
    mount: str = ""
    folders: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()


def folders_in(cib: _Element) -> list[str]:
    """Return the folders of all volumes."""
    settings = Reader(cib)
    return [each for mount in _mounts(cib).values() for each in claims.words(settings.parameter(mount, "folders").text)]


def folders_of(cib: _Element, service: str) -> Sequence[str]:
    return parts.folders if (parts := of_service(cib, service)) else ()


def of_service(cib: _Element, service: str) -> Parts | None:
    mounts = _mounts(cib)
    for pin in cib.iterfind("configuration/constraints/rsc_location"):
        for phase in (each for each in Phase if each and pin.get("id", "").endswith(each)):
            if pin.get("rsc") == service:
                return _parts(cib, pin.get("id", "").removesuffix(phase), service, phase, _named_in(pin)[0])
    followed = _followed_by(cib, service)
    name = next((name for name, each in mounts.items() if each.get("id") in followed), None)
    return None if name is None else _parts(cib, name, service, Phase.SERVING)


def every(cib: _Element) -> list[Parts]:
    return list(filter(None, (of_service(cib, each.name) for each in services(cib))))


def named(cib: _Element, name: str) -> Parts:
    """Return the volume of a service, or of one of its resources or units. Raise WizardError."""
    found, by_name = every(cib), {each.name: each for each in services(cib)}
    for parts in sorted(found, key=lambda each: each.service != name):
        service = by_name[parts.service]
        own = (parts.service, parts.name, parts.clone, parts.mount, *service.members)
        if name in own or unit_name(name) in service.units:
            return parts
    others = " or ".join(each.service for each in found)
    raise WizardError(f"{name} has no volume; expected {others or 'a service of:  crm protect UNIT --data FOLDER'}")


def volume_groups(cib: _Element) -> set[str]:
    """Return the volume groups that the cluster manages."""
    settings = Reader(cib)
    return {claims.first(settings, each, Kind.VOLUME_GROUP) for each in _primitives(cib)}


def floating(cib: _Element) -> set[str]:
    """Return the addresses that the cluster manages."""
    settings = Reader(cib)
    return {ip for each in _primitives(cib) for ip in addresses.possible(settings, each)}


def is_taken(cib: _Element, name: str) -> bool:
    return name in _mounts(cib) or bool(_clone(cib, name))


def begin(cib: _Element, name: str, service: str, home: str, nodes: Sequence[str]) -> None:
    """Pin the service, and let the cluster run DRBD with its primary there."""
    if not (clone := _clone(cib, name)):
        drbd, clone = free_id(cib, f"{name}-drbd"), free_id(cib, f"{name}-mirror")
        _write(
            cib,
            f"primitive {drbd} {known_agents.DRBD.name} params drbd_resource={resource_of(name)} {_DRBD}",
            f"clone {clone} {drbd} meta promotable=true promoted-max=1 clone-max=2 notify=true "
            f"{generated_settings.words(cib, generated_settings.RETRY)}",
        )
        _allow(cib, clone)
        resources.keep_on(Configuration(cib, cib), clone, nodes)
    pin(cib, name, service, Phase.FILLING, home)


def pin(cib: _Element, name: str, service: str, phase: Phase, home: str) -> None:
    """Keep the service and DRBD's primary on one node, also while the service is stopped."""
    _pin(cib, name, service, phase, home)
    _write(
        cib, f"location {_PRIMARY.format(name)} {_clone(cib, name)} rule role=Promoted -inf: #uname ne {quote(home)}"
    )


def unpin(cib: _Element, name: str) -> None:
    _delete(cib, name + Phase.FILLING, name + Phase.ADDING, _PRIMARY.format(name))


def add_mount(cib: _Element, volume: Volume) -> None:
    """Let the cluster mount the volume, without folders. It can then end a copy before it demotes DRBD."""
    name, device = volume.name, volume.device
    if name not in _mounts(cib):
        mount, clone = free_id(cib, f"{name}-data"), _clone(cib, name)
        _write(
            cib,
            f"primitive {mount} {known_agents.VOLUME.name} params volume={name} device={device} "
            f"meta {generated_settings.words(cib, generated_settings.RETRY)} resource-stickiness=1 {_MOUNT}",
            f"colocation {free_id(cib, f'{mount}-on-primary')} inf: {mount} {clone}:Promoted",
            f"order {free_id(cib, f'{mount}-after-primary')} Mandatory: {clone}:promote {mount}:start",
        )
        _allow(cib, mount)
        note_way(cib, name, volume.way)


def note_way(cib: _Element, name: str, way: str) -> None:
    """Tell the health how a volume replicates. Only the nodes have its settings."""
    if way:
        nvpairs.put(cib, _mounts(cib)[name], META, VOLUME_WAY, way)


def hold(cib: _Element, name: str, service: str, token: str) -> None:
    """Keep the service stopped. No node has the token as its name."""
    _write(cib, f"location {DATA_STOP.format(name)} {service} rule -inf: #uname ne {token}")


def holder(cib: _Element, name: str) -> str:
    """Return the token of the command that keeps the service stopped; "" if none does."""
    found = constraint(cib, DATA_STOP.format(name))
    return "" if found is None else _named_in(found)[0]


def let_run(cib: _Element, name: str) -> None:
    _delete(cib, DATA_STOP.format(name))


def serve(cib: _Element, name: str, service: str, folders: Sequence[str]) -> None:
    """Switch the service over to the volume."""
    element = _mounts(cib)[name]
    mount = element.get("id")
    nvpairs.put(cib, element, PARAMETERS, "folders", shlex.join(folders))
    if mount not in _followed_by(cib, service):
        _write(
            cib,
            f"colocation {free_id(cib, f'{service}-with-data')} inf: {service} {mount}",
            f"order {free_id(cib, f'{service}-after-data')} Mandatory: {mount} {service}",
        )
    unpin(cib, name)
    let_run(cib, name)


def forbid_serving(cib: _Element, parts: Parts, node: str) -> None:
    """Keep DRBD's primary off the node that gives up its changes after a split brain."""
    _write(cib, f"location {_LOSING.format(parts.name)} {parts.clone} rule role=Promoted -inf: #uname eq {quote(node)}")


def may_not_serve(cib: _Element, name: str) -> bool:
    return constraint(cib, _LOSING.format(name)) is not None


def let_serve(cib: _Element, name: str) -> None:
    _delete(cib, _LOSING.format(name))


def trust(cib: _Element, parts: Parts, node: str) -> None:
    """Let the copy of one node count, although a comparison is still due. The other one is compared with it instead."""
    _delete(cib, *(drbd_bans.doubt_id(parts.name, each) for each in parts.nodes))
    for other in (each for each in parts.nodes if each != node):
        doubt = xml.parse_fragment(drbd_bans.doubt_xml(parts.name, other, parts.clone))
        xml.ensure_section(cib, "constraints").append(doubt)


def lift_bans(cib: _Element, bans: Iterable[str]) -> None:
    _delete(cib, *bans)


def unmount(cib: _Element, parts: Parts, home: str) -> None:
    """Keep the volume unmounted, and DRBD's primary on its node."""
    _write(
        cib,
        f"location {_CHECKING.format(parts.name)} {parts.mount} rule -inf: defined #uname",
        f"location {_PRIMARY.format(parts.name)} {parts.clone} rule role=Promoted -inf: #uname ne {quote(home)}",
    )


def is_unmounted(cib: _Element, name: str) -> bool:
    return constraint(cib, _CHECKING.format(name)) is not None


def let_mount(cib: _Element, name: str) -> None:
    _delete(cib, _CHECKING.format(name), _PRIMARY.format(name))


def pause_drbd(cib: _Element, parts: Parts, node: str) -> None:
    """Keep DRBD off the node that saves its disk."""
    _write(cib, f"location {_SAVING.format(parts.name)} {parts.clone} rule -inf: #uname eq {quote(node)}")


def is_paused(cib: _Element, name: str) -> bool:
    return constraint(cib, _SAVING.format(name)) is not None


def resume_drbd(cib: _Element, name: str) -> None:
    _delete(cib, _SAVING.format(name))


def begin_replacing(cib: _Element, parts: Parts, nodes: Sequence[str], disk: str) -> None:
    """Keep DRBD off some nodes. `disk`: the id of the new disk."""
    _end_ban(cib, parts.name)
    there = " or ".join(f"#uname eq {quote(node)}" for node in dict.fromkeys(nodes))
    _write(cib, f"location {_NEW_DISK.format(parts.name)}{disk} {parts.clone} rule -inf: {there}")


def new_disk(cib: _Element, name: str) -> str:
    """Return the id of the disk that an unfinished `crm data replace` makes, or ""."""
    own = (re.fullmatch(f"{re.escape(_NEW_DISK.format(name))}(.{{8}})", each) for each in ids(cib.iter("rsc_location")))
    return next((each[1] for each in own if each), "")


def end_replacing(cib: _Element, parts: Parts, old: str, new: str) -> None:
    """Let `new` run all that only `old` and its peer could run."""
    _end_ban(cib, parts.name)
    resume_drbd(cib, parts.name)
    _delete(cib, drbd_bans.doubt_id(parts.name, old))  # The new disk gets a whole copy.
    mirror = mirror_of(cib, parts.service)
    for each in (parts.clone, parts.service, *([mirror.clone] if mirror else ())):
        if (limit := only_on(cib, each)) is not None and old != new:
            nodes = dict.fromkeys(new if node == old else node for node in _named_in(limit))
            resources.keep_on(Configuration(cib, cib), each, list(nodes))


def leave(cib: _Element, parts: Parts, phase: Phase, home: str) -> None:
    """Let the service do without the volume, on one node."""
    _delete(cib, parts.mount, parts.name + Phase.FILLING)
    _pin(cib, parts.name, parts.service, phase, home)


def note_departure(cib: _Element, name: str, primitive: str, home: str) -> None:
    """Note that the folders of a unit have left a volume, and that one node has their copies. It ends with the unit."""
    _write(cib, f"location {primitive}{_LEFT}{name} {primitive} rule -inf: #uname ne {quote(home)}")


def find_departure(cib: _Element, primitive: str) -> tuple[str, str] | None:
    """Return the volume and the node of `note_departure`."""
    for each in cib.iterfind("configuration/constraints/rsc_location"):
        if each.get("rsc") == primitive and (name := each.get("id", "").partition(_LEFT)[2]):
            return name, _named_in(each)[0]
    return None


def stop_drbd(cib: _Element, parts: Parts) -> None:
    if parts.clone:
        nvpairs.put(cib, resource_in(cib, parts.clone), META, "target-role", "Stopped")


def remove_drbd(cib: _Element, parts: Parts) -> None:
    if clone := _clone(cib, parts.name):
        _delete(cib, clone, *(each.get("id", "") for each in resource_in(cib, clone).iter("primitive")))


def _end_ban(cib: _Element, name: str) -> None:
    if disk := new_disk(cib, name):
        _delete(cib, _NEW_DISK.format(name) + disk)


def _followed_by(cib: _Element, service: str) -> set[str | None]:
    return {each.get("with-rsc") for each in cib.iter("rsc_colocation") if each.get("rsc") == service}


def _primitives(cib: _Element) -> list[_Element]:
    return cib.findall("configuration/resources//primitive")


def _parts(cib: _Element, name: str, service: str, phase: Phase, home: str = "") -> Parts:
    mount, clone = _mounts(cib).get(name), _clone(cib, name)
    folders = () if mount is None else tuple(claims.words(Reader(cib).parameter(mount, "folders").text))
    nodes = () if (limit := only_on(cib, clone)) is None else _named_in(limit)
    return Parts(name, service, phase, home, clone, "" if mount is None else mount.get("id", ""), folders, nodes)


def _mounts(cib: _Element) -> dict[str, _Element]:
    settings = Reader(cib)
    own = (each for each in _primitives(cib) if claims.uses(settings, each, known_agents.VOLUME))
    return {settings.parameter(each, "volume").text: each for each in own}


def _clone(cib: _Element, name: str) -> str:
    settings, primitives = Reader(cib), cib.iterfind("configuration/resources/*/primitive")
    own = (each for each in primitives if claims.first(settings, each, Kind.DRBD_RESOURCE) == resource_of(name))
    return next((elements.top(each).get("id", "") for each in own), "")


def _named_in(location: _Element) -> tuple[str, ...]:
    if names := tuple(expression.get("value", "") for expression in location.iterfind("rule/expression")):
        return names
    raise WizardError(f"the constraint {location.get('id')} names no node; see:  crm cib history")


def _pin(cib: _Element, name: str, service: str, phase: Phase, home: str) -> None:
    _write(cib, f"location {name}{phase} {service} rule -inf: #uname ne {quote(home)}")


def _allow(cib: _Element, resource: str) -> None:
    if not Reader(cib).option("symmetric-cluster").is_true:
        _write(cib, f"location {free_id(cib, f'{resource}-allowed')} {resource} rule 0: defined #uname")


def _write(cib: _Element, *lines: str) -> None:
    Configuration(cib, cib).apply(parse("\n".join(lines)), Mode.UPDATE)


def _delete(cib: _Element, *identities: str) -> None:
    configuration = Configuration(cib, cib)
    if present := [each for each in identities if each and configuration.find(each) is not None]:
        configuration.delete(present)

"""Finds and writes the resources of a volume.

Theory of operation. A volume is a promotable clone of DRBD and one `ocf:vigil:Volume`, which the service follows.
While the data move, a pin keeps the service on one node. Its id says which copy counts:

    pin            phase     the data that count
    -data-source   FILLING   the plain folders of that node
    none           SERVING   the volume
    -data-returned RETURNED  the copies beside the folders of that node
    -data-given-up GIVEN_UP  the plain folders of that node

Each change of the phase is one transaction. So no power cut leaves a doubt about the data that count.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from agents import known
from agents.known import Kind
from agents.volumes.facts import resource_of
from crm.cib import claims, nvpairs
from crm.cib.nvpairs import META, PARAMETERS, free_id
from crm.cib.settings import Reader
from crm.editing import elements
from crm.editing.configuration import Configuration, Mode
from crm.editing.grammar.statements import parse
from crm.editing.grammar.words import quote
from crm.protect import resources
from crm.protect.service import constraint, only_on
from crm.verbs import generated
from crm.verbs.lifecycle import resource_in
from crm.wizards.recipes import WizardError

if TYPE_CHECKING:
    from lxml.etree import _Element

_STOP: Final = "{}-data-stop"
_PRIMARY: Final = "{}-data-primary"
_DRBD: Final = (
    # With a first score of 0, a node does not try to serve a copy that may be outdated.
    'adjust_master_score="0 10 1000 10000" op start timeout=240s op stop timeout=240s op promote timeout=240s '
    "op demote timeout=240s op notify timeout=240s op monitor interval=29s role=Promoted timeout=120s "
    "op monitor interval=31s role=Unpromoted timeout=120s"
)
_MOUNT: Final = "op start timeout=300s op stop timeout=300s op monitor interval=20s timeout=120s"


class Phase(StrEnum):
    """The values end the id of the pin."""

    FILLING = "-data-source"
    RETURNED = "-data-returned"
    GIVEN_UP = "-data-given-up"
    SERVING = ""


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


def of_service(cib: _Element, service: str) -> Parts | None:
    mounts = _mounts(cib)
    for pin in cib.iterfind("configuration/constraints/rsc_location"):
        for phase in (each for each in Phase if each and pin.get("id", "").endswith(each)):
            if pin.get("rsc") == service:
                return _parts(cib, pin.get("id", "").removesuffix(phase), service, phase, _named_in(pin)[0])
    followed = {each.get("with-rsc") for each in cib.iter("rsc_colocation") if each.get("rsc") == service}
    name = next((name for name, each in mounts.items() if each.get("id") in followed), None)
    return None if name is None else _parts(cib, name, service, Phase.SERVING)


def is_taken(cib: _Element, name: str) -> bool:
    return name in _mounts(cib) or bool(_clone(cib, name))


def begin(cib: _Element, name: str, service: str, home: str, nodes: Sequence[str]) -> None:
    """Pin the service, and let the cluster run DRBD with its primary there."""
    _pin(cib, name, service, Phase.FILLING, home)
    if not (clone := _clone(cib, name)):
        drbd, clone = free_id(cib, f"{name}-drbd"), free_id(cib, f"{name}-mirror")
        _write(
            cib,
            f"primitive {drbd} {known.DRBD.name} params drbd_resource={resource_of(name)} {_DRBD}",
            f"clone {clone} {drbd} meta promotable=true promoted-max=1 clone-max=2 notify=true "
            f"{generated.words(cib, generated.RETRY)}",
        )
        _allow(cib, clone)
        resources.keep_on(Configuration(cib, cib), clone, nodes)
    _write(cib, f"location {_PRIMARY.format(name)} {clone} rule role=Promoted -inf: #uname ne {quote(home)}")


def add_mount(cib: _Element, name: str, device: str) -> None:
    """Let the cluster mount the volume, without folders. It can then end a copy before it demotes DRBD."""
    if name not in _mounts(cib):
        mount, clone = free_id(cib, f"{name}-data"), _clone(cib, name)
        _write(
            cib,
            f"primitive {mount} {known.VOLUME.name} params volume={name} device={device} "
            f"meta {generated.words(cib, generated.RETRY)} resource-stickiness=1 {_MOUNT}",
            f"colocation {free_id(cib, f'{mount}-on-primary')} inf: {mount} {clone}:Promoted",
            f"order {free_id(cib, f'{mount}-after-primary')} Mandatory: {clone}:promote {mount}:start",
        )
        _allow(cib, mount)


def hold(cib: _Element, name: str, service: str, token: str) -> None:
    """Keep the service stopped. No node has the token as its name."""
    _write(cib, f"location {_STOP.format(name)} {service} rule -inf: #uname ne {token}")


def holder(cib: _Element, name: str) -> str:
    """Return the token of the command that keeps the service stopped; "" if none does."""
    found = constraint(cib, _STOP.format(name))
    return "" if found is None else _named_in(found)[0]


def let_run(cib: _Element, name: str) -> None:
    _delete(cib, _STOP.format(name))


def serve(cib: _Element, name: str, service: str, folders: Sequence[str]) -> None:
    """Switch the service over to the volume."""
    element = _mounts(cib)[name]
    mount = element.get("id")
    nvpairs.put(cib, element, PARAMETERS, "folders", shlex.join(folders))
    _write(
        cib,
        f"colocation {free_id(cib, f'{service}-with-data')} inf: {service} {mount}",
        f"order {free_id(cib, f'{service}-after-data')} Mandatory: {mount} {service}",
    )
    _delete(cib, name + Phase.FILLING, _PRIMARY.format(name), _STOP.format(name))


def leave(cib: _Element, parts: Parts, phase: Phase, home: str) -> None:
    """Let the service do without the volume, on one node."""
    _delete(cib, parts.mount, parts.name + Phase.FILLING)
    _pin(cib, parts.name, parts.service, phase, home)


def stop_drbd(cib: _Element, parts: Parts) -> None:
    if parts.clone:
        nvpairs.put(cib, resource_in(cib, parts.clone), META, "target-role", "Stopped")


def remove_drbd(cib: _Element, parts: Parts) -> None:
    if clone := _clone(cib, parts.name):
        _delete(cib, clone, *(each.get("id", "") for each in resource_in(cib, clone).iter("primitive")))


def _parts(cib: _Element, name: str, service: str, phase: Phase, home: str = "") -> Parts:
    mount, clone = _mounts(cib).get(name), _clone(cib, name)
    folders = () if mount is None else tuple(claims.words(Reader(cib).parameter(mount, "folders").text))
    nodes = () if (limit := only_on(cib, clone)) is None else _named_in(limit)
    return Parts(name, service, phase, home, clone, "" if mount is None else mount.get("id", ""), folders, nodes)


def _mounts(cib: _Element) -> dict[str, _Element]:
    settings, primitives = Reader(cib), cib.iterfind("configuration/resources//primitive")
    own = (each for each in primitives if claims.uses(settings, each, known.VOLUME))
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

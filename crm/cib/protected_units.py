"""Finds the units that may start only where the cluster allows it (`agents.runner.systemd.guard`).

These are the units that `crm protect` has written, in any release. Other software on each node may rely on a unit that
was configured by hand. So that gets a guard only on a node whose systemd would start it by itself. A unit has none if
it may run on this node while it runs on another one: that of a clone, or of a resource for which the cluster does not
look here.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from lxml.etree import _Element

from agents.runner.systemd.units import unit_name
from agents.types import RELEASED, Standard
from crm.cib import claims
from crm.cib.maintenance import is_unmanaged
from crm.cib.nvpairs import META
from crm.cib.options import CHECK_TIMEOUTS
from crm.cib.settings import Reader

_UNIT: Final = re.compile(r"[\w:.@\\-]+", re.ASCII)
"""The characters of a unit's name (systemd.unit(5)). The name becomes a path."""
type Limit = tuple[str, str]
"""A value of `resource-discovery`, and its node. That is "" for a rule."""
_NOWHERE: Final = ("never", "")


@dataclass(frozen=True, slots=True)
class ProtectedUnit:
    name: str
    resource: str
    service: frozenset[str]
    """The ids of its primitive and of the others in its group."""
    is_unmanaged: bool
    """Whether people may start it on any node. The maintenance of one node does not count: it may run on another."""
    is_by_hand: bool = False
    """It lacks the marks of `crm protect`."""
    limits: frozenset[Limit] = frozenset()

    def encode(self) -> list[Any]:
        """Return the form in which a remote node gets it."""
        return [self.name, self.resource, sorted(self.service), self.is_unmanaged, self.is_by_hand, sorted(self.limits)]

    @classmethod
    def decode(cls, data: Sequence[Any]) -> ProtectedUnit:
        """Raise ValueError or TypeError."""
        name, resource, service, is_left_alone, is_by_hand, limits, *_ = data
        pairs = frozenset((kind, node) for kind, node in limits)
        return cls(str(name), str(resource), frozenset(service), is_left_alone, is_by_hand, pairs)


def unit_of(standard: str, agent: str) -> str:
    """Return the unit of an agent; "" if it has none. systemd also makes a unit of each init script."""
    if standard in (Standard.LSB, Standard.SERVICE):
        return unit_name(agent.removesuffix(".sh"))
    return unit_name(agent) if standard == Standard.SYSTEMD else ""


def is_protected(settings: Reader, primitive: _Element) -> bool:
    """Return whether a primitive has one of the marks that `crm protect` gives to a unit."""
    has_mark = settings.own(primitive, META, CHECK_TIMEOUTS).given is not None
    return has_mark or claims.looks_protected(settings, primitive)


def read(settings: Reader) -> list[ProtectedUnit]:
    """Return the units that are resources, protected or not."""
    limits: dict[str, set[Limit]] = {}
    for each in settings.document.iterfind("configuration/constraints/rsc_location[@resource-discovery]"):
        limits.setdefault(each.get("rsc", ""), set()).add((each.get("resource-discovery", ""), each.get("node", "")))
    primitives = settings.document.iterfind("configuration/resources//primitive")
    agents = ((each, settings.definition(each)) for each in primitives)
    named = ((each, unit_of(agent.get("class", ""), agent.get("type", ""))) for each, agent in agents)
    return [_describe(settings, primitive, name, limits) for primitive, name in named if name]


def select(units: Collection[ProtectedUnit], node: str) -> list[ProtectedUnit]:
    """Return the units that can have a guard on a node."""
    free = {each.name for each in units if not _is_probed(each.limits, node)}
    return [each for each in units if each.name not in free and _UNIT.fullmatch(each.name)]


def _describe(settings: Reader, primitive: _Element, name: str, limits: Mapping[str, set[Limit]]) -> ProtectedUnit:
    top = next(primitive.iterancestors("group"), primitive)
    is_cloned = next(primitive.iterancestors("clone", "master", "bundle"), None) is not None
    is_leaving = "true" in settings.possible(primitive.find("operations"), META, RELEASED)
    own = {limit for each in (primitive, top) for limit in limits.get(each.get("id", ""), ())}
    # `crm protect` writes only this class. The others have no drop-in that would let a start of 0.6.0 pass.
    is_marked = settings.definition(primitive).get("class") == Standard.SYSTEMD and is_protected(settings, primitive)
    return ProtectedUnit(
        name,
        primitive.get("id", ""),
        frozenset(each.get("id", "") for each in top.iter("primitive")),
        is_unmanaged(settings, primitive),
        not is_marked,
        frozenset({_NOWHERE} if is_cloned or is_leaving else own),
    )


def _is_probed(limits: Collection[Limit], node: str) -> bool:
    """Return whether the cluster certainly looks for a resource on a node. A rule may concern any node."""
    if ("never", node) in limits or _NOWHERE in limits:
        return False
    return ("exclusive", node) in limits or all(kind != "exclusive" for kind, _ in limits)

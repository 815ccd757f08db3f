"""Finds the colocations that count when a resource is assigned.

Theory of operation. Every resource has two ordered lists: the colocations in which it is the dependent, and those in
which it is the primary (spec: Dependents and primaries). The colocations of its group, clone or bundle can also apply
to it (spec: Effective colocations). These effective lists are computed on first use and cached. They change only when
implicit colocations are added, a member becomes unmanaged, or an instance inside a promotable bundle is assigned.

Merging a list into one that is not empty repeats its first element and loses the others. This is a defect of Pacemaker.
It affects real configurations, so the engine reproduces it (spec: Effective colocations).
"""

from bisect import insort_left
from operator import attrgetter
from typing import TYPE_CHECKING

from crm.policy.constraints.model import Colocation
from crm.policy.model import INFINITY, Bundle, Clone, Group, Primitive, Resource

if TYPE_CHECKING:
    from crm.policy.assign.state import Run

_BY_PRIMARY = attrgetter("primary_key")
_BY_DEPENDENT = attrgetter("dependent_key")
_NONE: list[Colocation] = []


class EffectiveColocations:
    """The colocations of each resource, and the effective colocations that follow from them. Both are by
    `Resource.index`.
    """

    def __init__(self, run: Run, count: int) -> None:
        self.run = run
        self.as_dependent: list[list[Colocation]] = [_NONE] * count
        self.as_primary: list[list[Colocation]] = [_NONE] * count
        self.sorting_roles: set[Resource] = (
            set()
        )  # inner clones whose role sorting has begun (spec: Final promotion score)
        self._dependent: list[list[Colocation] | None] = [None] * count
        self._primary: list[list[Colocation] | None] = [None] * count

    def add(self, colocation: Colocation) -> None:
        """Add a colocation to the lists of its dependent and of its primary, before equal ones (spec: Dependents and
        primaries).
        """
        for lists, rsc, key in (
            (self.as_dependent, colocation.dependent, _BY_PRIMARY),
            (self.as_primary, colocation.primary, _BY_DEPENDENT),
        ):
            if lists[rsc.index] is _NONE:
                lists[rsc.index] = [colocation]
            else:
                insort_left(lists[rsc.index], colocation, key=key)

    def of_dependent(self, rsc: Resource) -> list[Colocation]:
        """Return the colocations in which the resource is, in effect, the dependent (Deff). Do not change the list."""
        found = self._dependent[rsc.index]
        if found is None:
            found = self._dependent[rsc.index] = []
            self._contribute(rsc, rsc, found, self.as_dependent, True)
        return found

    def of_primary(self, rsc: Resource) -> list[Colocation]:
        """Return the colocations in which the resource is, in effect, the primary (Peff). Do not change the list."""
        found = self._primary[rsc.index]
        if found is None:
            found = self._primary[rsc.index] = []
            self._contribute(rsc, rsc, found, self.as_primary, False)
        return found

    def forget(self, rsc: Resource) -> None:
        """Delete the cached lists of a resource and of everything inside it, because they may have changed."""
        self._dependent[rsc.index] = None
        self._primary[rsc.index] = None
        self.run.changing(rsc)
        for child in rsc.children:
            self.forget(child)

    # --- collecting ---------------------------------------------------------------------------------------------------

    def _contribute(
        self, rsc: Resource, asker: Resource, into: list[Colocation], lists: list[list[Colocation]], down: bool
    ) -> None:
        """Add the colocations of `rsc` to the effective list of `asker`. `down`: the asker is the dependent."""
        own = lists[rsc.index]
        if isinstance(rsc, Primitive):
            if rsc is asker:
                _merge(into, own, down)
                if rsc.parent is not None:
                    self._contribute(rsc.parent, asker, into, lists, down)
            else:
                _insert(into, [c for c in own if c.explicit], down)
        elif isinstance(rsc, Group):
            self._contribute_group(rsc, asker, into, lists, down)
        elif isinstance(rsc, Clone):
            _merge(into, own, down)
            if rsc.parent is not None:
                self._contribute(rsc.parent, asker, into, lists, down)
        elif isinstance(rsc, Bundle) and self._concerns_bundle(rsc, asker):
            _merge(into, own, down)

    def _contribute_group(
        self, group: Group, asker: Resource, into: list[Colocation], lists: list[list[Colocation]], down: bool
    ) -> None:
        members = group.children
        representative = members[0] if down else members[-1]
        if asker is group or asker is representative:
            _merge(into, lists[group.index], down)
            if group.parent is not None:
                self._contribute(group.parent, asker, into, lists, down)
            if not down or group.colocated:
                for member in members:
                    if member is not asker:
                        _insert(into, [c for c in lists[member.index] if c.explicit], down)
        elif down and asker in members:
            mandatory = [c for c in lists[group.index] if c.score >= INFINITY]
            if mandatory and not all(self.run.managed[member.index] for member in members[: members.index(asker)]):
                _insert(into, mandatory, down)

    def _concerns_bundle(self, bundle: Bundle, asker: Resource) -> bool:
        if asker is bundle or any(asker is replica.container for replica in bundle.replicas):
            return True
        inner = bundle.inner_clone
        if inner is None or not inner.promotable:
            return False
        if asker is inner:
            return inner in self.sorting_roles
        return asker.parent is inner and self.run.settled[asker.index]


def _insert(into: list[Colocation], found: list[Colocation], down: bool) -> None:
    for colocation in found:
        insort_left(into, colocation, key=_BY_PRIMARY if down else _BY_DEPENDENT)


def _merge(into: list[Colocation], found: list[Colocation], down: bool) -> None:
    if into and found:
        _insert(into, found[:1] * len(found), down)  # the defect described above
    else:
        into += found

"""Gives each instance of an anonymous clone one number in all transitions of a plan.

The history does not record these numbers, so each decision counts the running instances anew. A person who reads a plan
would take `db:0` in its first and its second transition for the same instance.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import count

from crm.policy.model import Clone, ClusterState, Node, Primitive
from crm.policy.render.summary import Change


class Numbering:
    """The numbers of the instances, by clone and node. They begin as in the given state."""

    def __init__(self, state: ClusterState) -> None:
        self._numbers: dict[tuple[str, str], int] = {}
        for rsc in state.all_resources:
            if isinstance(rsc, Primitive) and (number := _number(rsc)) is not None:
                for node in rsc.active_nodes:
                    self._numbers.setdefault((rsc.top.id, node.name), number)
        self._first = state

    def of(self, state: ClusterState, changes: Sequence[Change]) -> list[Change]:
        """Return the changes of the next transition with the numbers of the earlier ones. It was decided in `state`."""
        instances = [each for each in changes if _number(each.resource) is not None]
        chosen = {} if state is self._first else self._choose(state, instances)
        found = [_renamed(each, chosen.get(_key(each.resource))) for each in changes]
        for each in found:
            if each.destination is not None and (number := _number(each.resource)) is not None:
                self._numbers[each.resource.top.id, each.destination.name] = number
        return found

    def ended(self, changes: Iterable[Change]) -> list[Change]:
        """Return stops that follow the last transition, with the numbers of their nodes."""
        known = ((each, self._on(each.resource, [each.origin] if each.origin else [])) for each in changes)
        return [_renamed(each, next(numbers, None)) for each, numbers in known]

    def _choose(self, state: ClusterState, changes: Sequence[Change]) -> dict[tuple[str, int | None], int]:
        """Return the number for each instance. One that starts gets the last number of its node, if that is free."""
        active = (rsc for rsc in state.all_resources if isinstance(rsc, Primitive) and rsc.active_nodes)
        places = [(rsc, rsc.active_nodes) for rsc in active if _number(rsc) is not None]
        places += [(each.resource, [each.destination] if each.destination else []) for each in changes]
        chosen: dict[tuple[str, int | None], int] = {}
        taken: set[tuple[str, int]] = set()
        for is_new in (False, True):
            for rsc, nodes in places:
                wanted = (n for n in (count() if is_new else self._on(rsc, nodes)) if (rsc.top.id, n) not in taken)
                if _key(rsc) not in chosen and (number := next(wanted, None)) is not None:
                    chosen[_key(rsc)] = number
                    taken.add((rsc.top.id, number))
        return chosen

    def _on(self, rsc: Primitive, nodes: Iterable[Node]) -> Iterator[int]:
        known = (self._numbers.get((rsc.top.id, node.name)) for node in nodes if _number(rsc) is not None)
        return (number for number in known if number is not None)


def _number(rsc: Primitive) -> int | None:
    """Return the number of an instance that may change it. In a bundle, it belongs to the replica."""
    return rsc.instance if isinstance(rsc.outermost, Clone) and not rsc.unique else None


def _key(rsc: Primitive) -> tuple[str, int | None]:
    return rsc.top.id, _number(rsc)


def _renamed(change: Change, number: int | None) -> Change:
    rsc = change.resource
    if number is None or number == rsc.instance:
        return change
    return replace(change, resource=replace(rsc, id=f"{rsc.config_id}:{number}", instance=number))

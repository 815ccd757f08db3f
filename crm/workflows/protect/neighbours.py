"""Decides which neighbours of an application belong to each node, so that the proposal leaves them out. It does no I/O.

Packages start their units on every node, so an application and its workers may run everywhere before `crm protect`. A
neighbour (`agents.services.units.neighbours`) therefore needs a second sign: it has a port of its own, or it also runs
where the application does not.
"""

from collections.abc import Iterator, Mapping, Sequence

from agents.services.units.facts import Belongings

Found = Mapping[str, Mapping[str, Belongings]]
"""By node, and then by unit."""


def is_of_each_node(unit: str, own: Sequence[str], found: Found) -> bool:
    """Judge a possible companion. `own`: the units of the application."""
    nodes = [answers for answers in found.values() if all(unit in answers[each].neighbours for each in own)]
    has_sign = any(answers[unit].ports or not any(answers[each].running for each in own) for answers in nodes)
    return len(nodes) > 1 and has_sign


def folders(found: Found, home: str) -> dict[str, str]:
    """Return the folders that belong to each node, with their units. Data that only `home` has may be the service's."""
    here, there = _folders(found[home]), [_folders(each) for node, each in found.items() if node != home]
    return {
        path: unit
        for (unit, path), has_data in here.items()
        if any((unit, path) in each and (each[unit, path] or not has_data) for each in there)
    }


def _folders(answers: Mapping[str, Belongings]) -> dict[tuple[str, str], bool]:
    return {
        (unit, path): has_data
        for each in answers.values()
        for unit, paths in each.neighbours.items()
        for path, has_data in paths.items()
        if unit not in answers
    }


def described(units: Sequence[str], left_out: Mapping[str, str]) -> Iterator[str]:
    for unit in units:
        yield f"{unit} is left out, because it runs on each node. If it has to move with the service, name it, too."
    for path, unit in left_out.items():
        yield f"{path} is left out, because {unit} uses it on each node. If it is state, name it with --folder."

"""Follows content from its old name to its new one (sans-I/O).

The source holds the old name back until the new one has arrived. The spare finds a file that it can rename itself.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final

from agents.storage.mirror.scope import parent_of

SUFFIX_PARTS: Final = 3
"""So many last parts of a path tell files of the same size and time apart."""


def former_names(origins: Mapping[str, Collection[str]], names: Iterable[str]) -> set[str]:
    """Return all names under which a spare may have the content of these. `origins`: what was renamed to each name."""
    found: set[str] = set()
    waiting = list(names)
    while waiting:
        new = set(origins.get(waiting.pop(), ())) - found
        found |= new
        waiting += new
    return found


def with_folders(names: Iterable[str]) -> set[str]:
    """Return names and all folders above them. The deletion of a folder takes its content along."""
    found: set[str] = set()
    for name in names:
        while name not in found:
            found.add(name)
            name = parent_of(name)
    return found


def pair(new: Iterable[str], old: Iterable[str]) -> dict[str, str]:
    """Give new names an old one each, the one whose path ends most alike. All have the same size and time."""
    by_ending: dict[tuple[str, ...], list[str]] = {}
    for name in old:
        for ending in _endings(name):
            by_ending.setdefault(ending, []).append(name)
    pairs: dict[str, str] = {}
    taken: set[str] = set()
    endings = {name: list(_endings(name)) for name in new}
    for step in range(SUFFIX_PARTS + 1):
        for name in [each for each in endings if each not in pairs]:
            candidates = by_ending.get(endings[name][step], [])
            while candidates and candidates[-1] in taken:
                candidates.pop()
            if candidates:
                pairs[name] = candidates.pop()
                taken.add(pairs[name])
    return pairs


def _endings(name: str) -> Iterator[tuple[str, ...]]:
    parts = name.split("/")
    return (tuple(parts[max(0, len(parts) - count) :]) for count in range(SUFFIX_PARTS, -1, -1))

"""Follows a cause through the records of all nodes.

Theory of operation. Three kinds of records belong to a cause: those that carry it; those that led to it (the causes
that its records name in `after`, and the causes of these); and its consequences (records that name it in `after`, and
the consequences of these). Other causes of its consequences do not belong to it, since they have ids of their own.
`Search` names the ids to look for next. Each source of records (a file, another node) answers with the records that
`matches` accepts. The records' `order` (`crm.core.events.clock`) sorts the result.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from crm.core.events import words

Record = dict[str, Any]

MAX_ROUNDS: Final = 5
"""Number of links that are followed in each direction."""


def matches(record: Mapping[str, Any], causes: frozenset[str]) -> bool:
    """Return whether a record carries one of the causes, or names one in `after`."""
    return record.get("cause") in causes or not causes.isdisjoint(record.get("after") or ())


class Search:
    """A search for all records that belong to one cause.

    `wanted` has the ids for the next round; empty when the search is over.
    """

    def __init__(self, cause: str) -> None:
        self._before = {cause}
        self._behind = {cause}
        self._rounds = 0
        self._seen: dict[tuple[Any, Any], Record] = {}
        self.wanted: frozenset[str] = frozenset((cause,))

    def on_found(self, records: Iterable[Record]) -> None:
        """Add the records of all nodes that match `wanted`."""
        for record in records:
            self._seen[(record.get("node"), record.get("order"))] = record
        self._rounds += 1
        asked = self._before | self._behind
        # Go through all known records until nothing changes, since a later round may have found the middle of a chain.
        growing = True
        while growing:
            growing = False
            for record in self._seen.values():
                cause, after = str(record.get("cause", "")), set(record.get("after") or ())
                if cause in self._before and not after <= self._before:
                    self._before |= after
                    growing = True
                if cause and after & self._behind and cause not in self._behind:
                    self._behind.add(cause)
                    growing = True
        new = (self._before | self._behind) - asked
        self.wanted = frozenset() if self._rounds >= MAX_ROUNDS else frozenset(new)

    def result(self) -> list[Record]:
        belonging = self._before | self._behind
        return ordered(record for record in self._seen.values() if record.get("cause") in belonging)


def ordered(records: Iterable[Record]) -> list[Record]:
    """Return the records of several nodes in order, causes before their consequences."""
    return sorted(records, key=place)


def place(record: Mapping[str, Any]) -> tuple[int, str]:
    """Return the key by which the records of several nodes are sorted."""
    return record.get("order", 0), str(record.get("node", ""))


def condensed(records: Sequence[Record]) -> list[tuple[Record, list[str]]]:
    """Combine the records in which several nodes report the same event, such as a new view.

    Return the first record of each event, with the names of these nodes. The order stays the same.
    """
    found: dict[tuple[str, str, str], tuple[Record, list[str]]] = {}
    for record in records:
        _, nodes = found.setdefault(line_of(record), (record, []))
        if record["node"] not in nodes:
            nodes.append(str(record["node"]))
    return [(record, sorted(nodes)) for record, nodes in found.values()]


def line_of(record: Record) -> tuple[str, str, str]:
    """Return a key that is the same for the records which `condensed` combines."""
    event, cause = str(record["event"]), str(record.get("cause", ""))
    if event not in _COMMON or not record.get("cause"):
        return event, cause, f"{record.get('node')} {record.get('order')}"
    return event, cause, str(record["peer"]) if "peer" in record else words.sentence(record)


_COMMON: Final = frozenset(("view", "dc", "peer_lost", "peer_late", "peer_deaf", "cib_changed", "fencing_known"))
"""Events that several nodes notice. They count as the same although the length of a silence differs by milliseconds."""

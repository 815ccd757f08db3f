"""Chooses among the kept copies of databases (sans-I/O). Each is a batch of its own, and is only used as a whole."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from agents.storage.mirror.embedded_databases import main_file
from agents.storage.mirror.kept_files import Item
from agents.storage.mirror.trash import ASIDE, Batch
from agents.storage.moments import places


class KeptDatabase(NamedTuple):
    node: str
    items: Sequence[Item]

    @property
    def places(self) -> set[str]:
        place_of = places.whole_folder if self.items[0].batch.has_whole_folders else main_file
        return {place_of(each.entry.name) for each in self.items}

    @property
    def is_in_bin(self) -> bool:
        return self.items[0].batch.part != ASIDE

    @property
    def written_ns(self) -> int:
        return max(each.entry.mtime_ns for each in self.items)

    def overlaps(self, other: KeptDatabase) -> bool:
        pairs = ((self, other), (other, self))
        return any(places.holding(one.places, each.entry.name) for one, two in pairs for each in two.items[:1]) or (
            not self.places.isdisjoint(other.places)
        )


def choose(found: Iterable[tuple[str, Item]], since_s: int) -> list[KeptDatabase]:
    """Return the newest copy of each database. With `since_s`: the last one before that time, or else the next."""
    batches: dict[tuple[str, Batch], list[Item]] = {}
    for node, item in found:
        if item.batch.is_database:
            batches.setdefault((node, item.batch), []).append(item)

    def rank(copy: KeptDatabase) -> tuple[bool, int]:
        is_later = bool(since_s) and copy.written_ns > since_s * 10**9
        return is_later, copy.written_ns if is_later else -copy.written_ns

    chosen: list[KeptDatabase] = []
    for copy in sorted((KeptDatabase(node, items) for (node, _), items in batches.items()), key=rank):
        if not any(map(copy.overlaps, chosen)):
            chosen.append(copy)
    return chosen

"""Watches how the application writes the files of a source, and notes its stores. `embedded_databases` has the signs.

The kernel reports a write only afterwards. So the files that are open for writing are also sought in /proc now and
then, and sampled. The first write to one of them then shows what it is.
"""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from agents.common.linux.open_files import open_files
from agents.storage.mirror import embedded_databases, tree
from agents.storage.mirror.embedded_databases import MAX_STORES, Sample
from agents.storage.mirror.journal import Change, Feed
from agents.storage.mirror.local_copy import LocalCopy
from agents.storage.moments import places

LOOK_S: Final = 2.0
MAX_SEARCH_S: Final = 120.0
"""The time between two searches in /proc doubles up to this. An application opens its stores soon after its start."""
OPEN_S: Final = 5.0
"""A file that is closed within this time travels whole, however it was written."""
GROWING_S: Final = 120.0
"""The same for a new file that grows. An archive or a recording rewrites its headers."""
MAX_WATCHED: Final = 500
BLIND_WRITES: Final = 3
"""A large file counts as rewritten if so many looks in a row find writes that neither add to it nor fill a gap."""
TRANSACTIONS, TRANSACTIONS_S = 3, 600.0
"""A database that is opened for each request counts if so many looks find it changed within this time."""
UNUSED_S, UNUSED_FORMAT_S = 3600.0, 7 * 24 * 3600.0
"""A file that nobody has opened for writing for so long is no store any more. The second is for known formats."""


@dataclass(slots=True)
class _Open:
    """A file that had a writer at each look from `since` on. `judged`: it is no store, as far as is known."""

    sample: Sample
    since: float
    is_new: bool
    rewritten: bool = False
    grown: bool = False
    judged: bool = False
    blind_writes: int = 0
    records: int = 0
    """The looks that have found it a little longer, less those that have found it much longer."""

    @property
    def is_appended(self) -> bool:
        return self.records > 0 and not self.rewritten

    def compare(self, now: Sample) -> None:
        before, self.sample = self.sample, now
        grown = now.entry.size > before.entry.size
        if now.filled > before.filled:
            was_appended = self.is_appended
            self.records += 1 if now.filled - before.filled <= embedded_databases.RECORD_BYTES else -1
            self.judged &= was_appended == self.is_appended
        blind = before.is_partial and not before.has_gaps and now.entry.size == before.entry.size
        self.blind_writes = self.blind_writes + 1 if blind else 0
        if self.blind_writes >= BLIND_WRITES or embedded_databases.is_rewritten(before):
            self.judged &= self.rewritten
            self.rewritten, self.grown = True, grown
        else:
            self.grown |= grown and not self.rewritten

    def is_due(self, now: float) -> bool:
        """Return whether it is time to ask who has it open."""
        name, is_filled = self.sample.entry.name, self.grown and not (self.rewritten or self.is_appended)
        if self.judged or (is_filled and embedded_databases.main_file(name) == name):
            return False
        young = (
            self.is_new
            and self.grown
            and not embedded_databases.has_format(embedded_databases.main_file(self.sample.entry.name))
        )
        return now - self.since >= (GROWING_S if young else OPEN_S)


class DatabaseWatch:
    """One thread calls `look` every `LOOK_S`. The results are `stores` and `written` in the notes, also of spares."""

    def __init__(self, copy: LocalCopy, feed: Feed) -> None:
        self._copy, self._feed = copy, feed
        self._open: dict[str, _Open] = {}
        self._used: dict[str, float] = {}
        self._transactions: dict[str, dict[str, float]] = {}
        self._writes: set[str] = set()
        """The files that were written, and that may still turn out to be stores."""
        self._search_at, self._search_s = -math.inf, LOOK_S

    def look(self, now: float) -> None:
        """Raise OSError."""
        copy = self._copy
        changes, _ = copy.journal.take(self._feed)
        if not copy.term or copy.unmounted:
            self._open, self._used, self._search_at, self._search_s = {}, {}, -math.inf, LOOK_S
            return
        self._follow()
        if now >= self._search_at:
            self._search_at, self._search_s = now + self._search_s, min(MAX_SEARCH_S, 2 * self._search_s)
            self._add({path for _, path in open_files() if copy.scope.has(path)}, now, changes)
        self._add((name for name, each in changes.items() if each.spoils and not each.closed), now, changes)
        found = [*self._remaining(changes, now), *self._judge(now), *self._reopened(changes, now)]
        stores = self._choose(filter(copy.scope.has, found))
        copy.note(stores=stores, written=self._written(stores, changes))

    def _choose(self, found: Iterable[str]) -> list[str]:
        """Return the stores that fit into the notes. Those without moments come first: they make a spare wait."""
        is_carried = partial(places.holding, self._copy.notes.databases)
        ranked = sorted(dict.fromkeys(found), key=lambda each: bool(is_carried(each)))
        later = {each for each in ranked[MAX_STORES:] if not is_carried(each)}  # Their next write finds them again.
        self._open = {key: each for key, each in self._open.items() if embedded_databases.main_file(key) not in later}
        return sorted(ranked[:MAX_STORES])

    def _written(self, stores: Sequence[str], changes: Mapping[str, Change]) -> list[str]:
        """Return the stores that a crash can tear, and that the application does more than read."""
        watched = {*stores, *map(embedded_databases.main_file, self._open)}
        writes = {
            embedded_databases.written_by(name, is_open=not each.closed)
            for name, each in changes.items()
            if each.spoils and watched
        }
        self._writes = watched & {*self._copy.notes.written, *self._writes, *writes}
        return [each for each in stores if each in self._writes and embedded_databases.can_tear(each)]

    def _add(self, names: Iterable[str], now: float, changes: Mapping[str, Change]) -> None:
        for name in names:
            known = name in self._open or embedded_databases.main_file(name) in self._copy.notes.stores
            if (
                not known
                and len(self._open) < MAX_WATCHED
                and _is_open(name)
                and (sample := embedded_databases.sample_of(name))
            ):
                self._open[name] = _Open(sample, now, name in changes and changes[name].creates)

    def _follow(self) -> None:
        for name, each in list(self._open.items()):
            entry = tree.look(name)
            known = embedded_databases.main_file(name) in self._copy.notes.stores
            if known or entry is None or entry.inode != each.sample.entry.inode or not tree.has_writer(name):
                del self._open[name]
            elif entry.version != each.sample.entry.version and (sample := embedded_databases.sample_of(name)):
                each.compare(sample)

    def _judge(self, now: float) -> list[str]:
        due = {name: each for name, each in self._open.items() if each.is_due(now)}
        # A blank table may still be filled, so it waits for its verdict.
        due = {name: each for name, each in due.items() if not embedded_databases.is_blank(each.sample.entry)}
        uses = embedded_databases.uses_of([each.sample.entry for each in due.values()])
        found, appended = [], []
        for name, each in due.items():
            entry, writers = each.sample.entry, uses.get(name, ())
            each.judged = True
            if embedded_databases.is_store(entry, writers, rewritten=each.rewritten):
                found.append(embedded_databases.main_file(name))
            elif each.is_appended and embedded_databases.is_appended_store(each.sample, writers):
                appended.append(name)
        return [*found, *embedded_databases.without_journals(appended, (*found, *self._copy.notes.stores))]

    def _reopened(self, changes: Iterable[str], now: float) -> Iterator[str]:
        """Yield the databases whose journal comes and goes, as with Mnesia, or SQLite in a PHP application."""
        parts = [(main, each) for each in changes if (main := embedded_databases.main_file(each)) != each]
        for name, part in dict(sorted(parts, reverse=True)).items():  # LATEST.LOG counts, and not PREVIOUS.LOG.
            if embedded_databases.has_format(name) and (entry := tree.look(embedded_databases.witness_of(part))):
                self._transactions.setdefault(name, {}).setdefault(f"{entry.mtime_ns} {entry.size}", now)
        for name in list(self._transactions):
            recent = {key: at for key, at in self._transactions.pop(name).items() if now - at < TRANSACTIONS_S}
            if len(recent) >= TRANSACTIONS:
                yield name
            elif recent:
                self._transactions[name] = recent

    def _remaining(self, changes: Iterable[str], now: float) -> Iterator[str]:
        """Yield the known stores that are still there, and still used."""
        copy = self._copy
        changed = set(map(embedded_databases.main_file, changes)) if copy.notes.stores else set()
        self._used = {name: self._used.get(name, now) for name in copy.notes.stores}
        for name in self._used:
            if (entry := tree.look(name)) is None or entry.kind != tree.FILE or embedded_databases.is_blank(entry):
                continue
            if name in changed or tree.has_writer(name):
                self._used[name] = now
            if name not in changed and (row := copy.ledger.row(name)) and row.stamp != entry.stamp:
                copy.journal.mark(name)  # The kernel reports no writes to a mapping (inotify(7)).
                self._writes.add(name)
            if now - self._used[name] < (UNUSED_FORMAT_S if embedded_databases.has_format(name) else UNUSED_S):
                yield name


def _is_open(name: str) -> bool:
    entry = tree.look(name)  # Opening a pipe would wake its writer.
    return entry is not None and entry.kind == tree.FILE and tree.has_writer(name)

"""Compares the files of this node with its ledger, whenever the kernel reports a change, and now and then all of them.

On the source, a difference is the application's work, and goes into the ledger. On any other node it is an edit, which
the spare repairs, and which counts against a promotion.
"""

from __future__ import annotations

import secrets
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, suppress
from itertools import islice
from pathlib import Path
from typing import Any, Final

from agents.folders import mounts, rules, tree
from agents.folders.journal import Journal
from agents.folders.ledger import Ledger
from agents.folders.rules import Health, Row
from agents.folders.scope import Scope
from agents.folders.tree import Entry

REST_S: Final = 0.2
LOOK_S: Final = 1.0
BLIND_S: Final = 10.0
"""Time between two full comparisons while some folders cannot be watched."""


def row_for(entry: Entry, term: str, tick: int, origin: str = "") -> Row:
    if entry.kind == tree.FOLDER:
        return Row(entry.stamp, 0, None, term, tick)
    return Row(entry.stamp, entry.size, entry.mtime_ns / 1e9, term, tick, origin)


class Copy:
    """The files of this node. Whoever changes them or the ledger holds `lock`.

    `term`: the present one, while this node is the source. `edits`: the names that differ from the ledger, with True
    for a loss. `changed` gets the files that the application has changed.
    """

    def __init__(self, scope: Scope, home: Path, compare_s: float, changed: Callable[[str], None]) -> None:
        self.scope, self.home, self.compare_s, self._changed = scope, home, compare_s, changed
        self._parts = ExitStack()
        self.ledger = Ledger(home / "ledger")
        self._parts.callback(self.ledger.close)
        self.journal = Journal(scope)
        self._parts.callback(self.journal.close)
        self._feed = self._parts.enter_context(self.journal.feed())
        self.notes = self._saved = self.ledger.notes()
        self.lock, self._noting = threading.RLock(), threading.Lock()
        self.term, self.problem, self.health = "", "", Health.CHECKING
        self.edits: dict[str, bool] = {}
        self.unmounted: list[str] = []
        self._ground: mounts.Ground | None = None
        self._compared, self._ledger_term = 0.0, ""
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._keep, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._closed.set()
        self._feed.news.set()
        self._thread.join()
        self._parts.close()

    def note(self, **values: Any) -> None:
        """Change the notes. A full disk must not stop the service, so a later call may have to save them."""
        with self._noting, suppress(OSError):
            self.notes = self.notes._replace(**values)
            if self.notes != self._saved:
                self.ledger.save(self.notes)
                self._saved = self.notes

    def lead(self, version: tuple[int, int]) -> None:
        """Begin a term under a record with this version."""
        with self.lock:
            trusted = self.health in (Health.SOUND, Health.CRASHED) and version[0] == self.notes.era
            self._begin_term(version, self.notes.history if trusted else {})
            self.health = Health.SOUND
            self._feed.news.set()

    def resign(self) -> None:
        """End the term. From now on, a change is an edit."""
        with self.lock:
            if self.term:
                with suppress(OSError):
                    self.settle()
                    self.note(leading=False)
                self.term = ""

    def check_ground(self) -> None:
        """Raise OSError if the folders are no longer those that were compared with the ledger."""
        if self.unmounted or mounts.ground_of(self.scope) != self._ground:
            self._feed.news.set()
            raise OSError("a folder was replaced or unmounted")

    def settle(self, *, fully: bool = False) -> int:
        """Deal with all changes so far, and return their last tick. Raise OSError."""
        with self.lock:
            self._find_ground()
            changes, tick = self.journal.take(self._feed)
            fully, self._feed.gap = fully or self._feed.gap, False
            try:
                names = {*changes, *(self.edits if self.term or fully else ())}
                names.update(*(self.ledger.names(name) for name, each in changes.items() if each.moves_folder))
                for name in self._differences() if fully else ():
                    if self.term and name not in names and self.scope.has(name):
                        self.journal.mark(name)
                    names.add(name)
                (self._enter if self.term else self._audit)(names)
            except OSError:
                self.journal.put_back(self._feed, changes)
                self._feed.gap |= fully
                raise
            if self.term:
                history = rules.extended(self.notes.history, self.term, tick)
                self.note(position=[*self.notes.position[:3], tick], history=history)
            self.health = Health.SOUND if self.term else self._judged()
            return self.journal.tick

    def received(self, rows: Mapping[str, Row | None]) -> None:
        """Note files that are now as on the source."""
        with self.lock:
            self.ledger.write(rows.items())
            for name in rows:
                self.edits.pop(name, None)

    def _keep(self) -> None:
        while not self._closed.is_set():
            try:
                due = time.monotonic() - self._compared > (BLIND_S if self.journal.blind else self.compare_s)
                if due and self.journal.blind:
                    self.journal.watch_all()
                self.settle(fully=due and bool(self.term or self.journal.blind))  # A spare compares with its source.
                self.problem = ""
            except OSError as error:
                self.problem = str(error)
            self._closed.wait(REST_S)
            if not self._closed.is_set():
                self._feed.news.wait(LOOK_S)

    def _begin_term(self, version: Iterable[int], history: Mapping[str, int]) -> None:
        position = [*version, self.notes.position[2] + 1, 0]
        self.note(scope=self.scope.digest, position=position, history=history, leading=True)
        self.term = secrets.token_hex(6)

    def _find_ground(self) -> None:
        ground = mounts.ground_of(self.scope)
        if ground == self._ground:
            return
        self.unmounted = mounts.missing(self.scope, self.notes.mounts)
        if self.unmounted:
            self.health, self._ground = Health.UNMOUNTED, None
            raise OSError(f"{', '.join(self.unmounted)} is not mounted")
        if self.term:  # Nobody knows where the new folder comes from.
            self._begin_term(self.notes.position[:2], {})
        self.journal.watch_all()
        self.note(mounts=sorted(ground.points))
        self._ground, self._feed.gap = ground, True

    def _differences(self) -> Iterator[str]:
        known = 0
        for entry in tree.walk(self.scope):
            row = self.ledger.row(entry.name)
            known += row is not None
            if row is None or row.stamp != entry.stamp:
                yield entry.name
        if known != sum(1 for _ in self.ledger.names()):
            yield from (name for name in self.ledger.names() if not (self.scope.has(name) and tree.look(name)))
        self._compared = time.monotonic()

    def _compare(self, names: Iterable[str]) -> list[tuple[str, Entry | None, Row | None]]:
        found = ((name, tree.look(name) if self.scope.has(name) else None, self.ledger.row(name)) for name in names)
        differing = [(name, entry, row) for name, entry, row in found if (entry and entry.stamp) != (row and row.stamp)]
        self.check_ground()
        return differing

    def _enter(self, names: set[str]) -> None:
        if self._ledger_term != self.term:
            self.ledger.begin_term(self.term, self.notes.history)
            self._ledger_term = self.term
        differing, tick = self._compare(names) if names else [], self.journal.drain()
        self.ledger.write((name, entry and row_for(entry, self.term, tick)) for name, entry, _ in differing)
        for name, _, _ in differing:
            if name not in self.edits:
                self._changed(name)
        self.edits = {}

    def _audit(self, names: set[str]) -> None:
        differing = self._compare(names) if names else []
        self.ledger.write((name, None) for name, _, _ in differing if not self.scope.has(name))
        for name in names:
            self.edits.pop(name, None)
        self.edits.update((name, _is_loss(entry, row)) for name, entry, row in differing if self.scope.has(name))

    def _judged(self) -> Health:
        lost = [name for name, is_loss in self.edits.items() if is_loss]
        files = sum(1 for _ in islice(self.ledger.names(), 2 * len(lost)))
        emptied = any(tree.is_empty(self.scope, root) for root in set(map(self.scope.root_of, lost)))
        return rules.health(self.notes, edited=bool(self.edits), lost=len(lost), files=files, emptied=emptied)


def _is_loss(entry: Entry | None, row: Row | None) -> bool:
    if row is None or row.mtime is None:
        return False
    # After a power cut, a file that was never flushed can have its name, but no content.
    return entry is None or entry.mtime_ns / 1e9 < row.mtime or (entry.size == 0 and row.size > 0)

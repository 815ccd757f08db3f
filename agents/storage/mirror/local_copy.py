"""Compares the files of this node with its ledger, whenever the kernel reports a change, and now and then all of them.

On the source, a difference is the application's work, and goes into the ledger. On any other node it is an edit, which
the spare repairs, and which counts against a promotion.
"""

import secrets
import shutil
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from itertools import batched
from pathlib import Path
from typing import Any, Final

from agents.common.foreign_text import escape_path
from agents.common.formats.mirror_attributes import Overruled
from agents.keeper.clock import Clock
from agents.storage.mirror import local_edits, mounts, rules, scan, trash, tree
from agents.storage.mirror.databases import redo_log
from agents.storage.mirror.journal import Change, Journal
from agents.storage.mirror.ledger import Ledger
from agents.storage.mirror.log_rotations import LogRotations
from agents.storage.mirror.rules import Edit, Evidence, Health, Kind, Moment, Row
from agents.storage.mirror.scope import Scope, is_within
from agents.storage.mirror.trash import Deletions, MassDeletion
from agents.storage.mirror.tree import Entry

REST_S: Final = 0.2
LOOK_S: Final = 1.0
BLIND_S: Final = 10.0
"""Time between two full comparisons while some folders cannot be watched."""
SERVED_S: Final = 10.0
"""A source notes so often that it still runs, unless all spares follow it. What was put on a spare before its crash is
no work by hand."""
START_S: Final = 30.0
"""A new source puts a full comparison off for so long, because that would slow the start of the service down."""
MAX_DELETED: Final = 20_000
"""A spare remembers so many deletions beyond its position. Another spare may bring the files of older ones back."""
BATCH: Final = 2000
"""So many names are compared at once."""
MAX_EDITS: Final = 20_000
"""A spare remembers so many edits. With more, it does not serve unasked. A former source remembers all."""
MAX_MINOR_EDITS: Final = 5000
"""The same for edits that cannot change a verdict: of mere rights and times, or of a copy that was never complete."""
COARSE_S: Final = 0.02
"""The time of a new file can be so much behind the clock, because the kernel takes it from a coarser one."""


def row_for(entry: Entry, term: str, tick: int, origin: str = "") -> Row:
    if entry.kind == tree.FOLDER:
        return Row(entry.stamp, 0, None, term, tick)
    return Row(entry.stamp, entry.size, entry.mtime_ns / 1e9, term, tick, origin)


class LocalCopy:
    """The files of this node. Whoever changes them or the ledger holds `lock`.

    `term`: the present one, while this node is the source. `local_edits`: the names that differ from the ledger.
    `covered`: the mounts that hide files of the source. `changed` gets the files that the application has changed.
    """

    def __init__(
        self,
        scope: Scope,
        home: Path,
        compare_s: float,
        changed: Callable[[str], None],
        units: Sequence[str] = (),
        clock: Clock | None = None,
    ) -> None:
        self.clock = clock or Clock()
        self.scope, self.home, self.compare_s, self._changed, self._units = scope, home, compare_s, changed, units
        self._parts = ExitStack()
        self.ledger = Ledger(home / "ledger")
        self._parts.callback(self.ledger.close)
        self.journal = Journal(scope, self.clock)
        self._parts.callback(self.journal.close)
        self.ground_watch = mounts.GroundWatch(scope, self.clock)
        self._parts.callback(self.ground_watch.close)
        self._feed = self._parts.enter_context(self.journal.feed())
        self.notes = self._saved = self.ledger.notes()
        self.lock, self._noting = threading.RLock(), threading.Lock()
        self.term, self.problem, self.evidence = "", "", Evidence(Health.CHECKING)
        self.edits: dict[str, Edit] = {}
        self.displaced: dict[str, tuple[str, Row]] = {}
        """Name and row of the edited files, by their `local_edits.identity`. They may have other names now."""
        self.twins: dict[int, set[str]] = {}
        """The names of each renamed file whose former name waits for a moment, by its inode."""
        self.rotations = LogRotations(self.ledger)
        self.overruled: Overruled | None = None
        self.deleted: dict[str, Moment] = {}
        """The deletions that this spare has received after the moment up to which it is complete."""
        self.followed_until = 0.0
        """Until then, no other copy can have work by hand, because each one follows this source."""
        self.placing = False
        """Files have arrived that `front` does not count yet."""
        self._front: Moment = ()
        with suppress(OSError):
            self.advance(self.ledger.front(self.notes))
        self.covered: frozenset[str] = frozenset()
        self._visitors: dict[str, float] = {}
        """The mounts that the service has not used yet, each with a time just before it appeared."""
        self._looked_s = 0.0
        self.deletions = Deletions()
        self.mass_deletions: deque[MassDeletion] = deque()
        """Those that the cluster has not been told yet."""
        self.unmounted: list[str] = []
        self._ground: mounts.Ground | None = None
        self._compared, self._ledger_term = 0.0, ""
        self._has_forgotten = False
        """`edits` lacks some files."""
        self.is_unjudged = False
        """Those files could change the verdict."""
        self._unfinished: list[str] | None = None
        """The shelves with a moment that may be half written. None: they were not searched yet."""
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._keep, daemon=True)
        self._thread.start()

    @property
    def health(self) -> Health:
        return self.evidence.health

    @property
    def front(self) -> Moment:
        """The moment of the latest change that this spare has. It is empty if the notes cannot tell."""
        return max(self._front, tuple(self.notes.position)) if self.notes.terms else ()

    def is_overruled(self, name: str) -> bool:
        """Return whether an operator has just decided against this node's version of a file."""
        order = self.overruled
        if order is None or order.scope != self.scope.digest or order.is_done(self.notes.era, self.notes.scope):
            return False
        return escape_path(self.scope.root_of(name)) in order.roots and any(
            each[0] >= order.era for each in self.notes.terms.values()
        )

    def advance(self, front: Moment) -> None:
        self._front = max(self._front, front)

    def note_deleted(self, moments: Mapping[str, Moment]) -> None:
        if moments:
            with self.lock:
                self.advance(max(moments.values()))
                both = self.deleted | {name: max(each, self.deleted.get(name, ())) for name, each in moments.items()}
                complete = self.notes.complete
                self.deleted = dict([each for each in both.items() if each[1] > complete][-MAX_DELETED:])

    def close(self) -> None:
        self._closed.set()
        self._feed.news.set()
        self._thread.join()
        self._parts.close()

    def note(self, **values: Any) -> None:
        """Change the notes. A full disk must not stop the service, so a later call may have to save them."""
        if self.notes._replace(**values) == self.notes == self._saved:  # Another thread may wait for a frozen disk.
            return
        with self._noting, suppress(OSError):
            self.notes = rules.noted(self.notes, values, self.clock.epoch_s())
            if self.notes != self._saved:
                self.ledger.save(self.notes)
                self._saved = self.notes

    def lead(self, version: tuple[int, int]) -> None:
        """Begin a term under a record with this version."""
        with self.lock:
            self._begin_term(version, rules.inherited(self.notes, self.health, version))
            self.evidence = Evidence(Health.SOUND)
            self._compared = max(self._compared, self.clock.steady_s() - max(0, self.compare_s - START_S))
            self._feed.news.set()

    def resign(self) -> None:
        """End the term. From now on, a change is an edit."""
        with self.lock:
            if self.term:
                with suppress(OSError):
                    self.settle()
                    self.note(leading=False)
                self.term, self.covered = "", frozenset()

    def check_ground(self) -> None:
        """Raise OSError if the folders are no longer those that were compared with the ledger."""
        if self.unmounted or self._present_ground() != self._ground:
            self._feed.news.set()
            raise OSError("a folder was replaced or unmounted")

    def settle_all(self) -> int:
        """Do the same as `settle`, and also find the changes that the kernel has not reported. This is fast."""
        with self.lock:
            self.settle(fully=bool(self.journal.blind))
            for name, _, _ in self._compare(scan.suspects(self.scope, self.ledger)):
                self.journal.mark(name)
            return self.settle()

    def settle(self, *, fully: bool = False) -> int:
        """Deal with all changes so far, and return their last tick. Raise OSError."""
        with self.lock:
            self._find_ground()
            self._finish_moments()
            changes, tick = self.journal.take(self._feed)
            has_room = bool(self.term) or len(self.edits) < MAX_MINOR_EDITS / 2
            has_to_recall = self._has_forgotten and bool(self.notes.scope) and has_room
            fully, self._feed.gap = fully or self._feed.gap or has_to_recall, False
            try:
                self._deal_with(changes, fully=fully)
            except OSError:
                self.journal.put_back(self._feed, changes)
                self._feed.gap |= fully
                raise
            if self.term:
                history = rules.extended(self.notes.history, self.term, tick)
                self.note(position=[*self.notes.position[:3], tick], history=history)
                self.evidence = Evidence(Health.SOUND)
            else:
                found = local_edits.weigh(self.scope, self.ledger, self.notes, self.edits, self._units)
                self.evidence = found._replace(health=Health.OLD) if self.is_unjudged else found
            return self.journal.tick

    def _deal_with(self, changes: Mapping[str, Change], *, fully: bool) -> None:
        named = {*changes, *(self.edits if self.term or fully else ())}
        named.update(*(self.ledger.names(name) for name, each in changes.items() if each.moves_folder))
        deal = self._enter if self.term else self._audit
        if fully and not self.term:
            self._has_forgotten = self.is_unjudged = False
        for names in batched(named, BATCH, strict=False) if named else [()]:
            deal(names)
        for names in batched(self._differences() if fully else (), BATCH, strict=False):
            # The spares of a new source compare everything anyway.
            for name in filter(self.scope.has, names) if self.term and not self._has_forgotten else ():
                self.journal.mark(name)
            deal(names)
        if self.term:
            self.edits, self._has_forgotten, self.is_unjudged = {}, self._has_forgotten and not fully, False

    def received(self, rows: Mapping[str, Row | None]) -> None:
        """Note files that are now as on the source."""
        with self.lock:
            self.ledger.write(rows.items())
            for name in rows:
                self.edits.pop(name, None)
            self.advance(max((self.notes.moment(row) for row in rows.values() if row), default=()))
            for point in [each for each in self._visitors if any(is_within(name, each) for name in rows)]:
                self._adopt(point)

    def change_moment(self, shelf: str) -> None:
        """Write the draft of a moment into the databases. Raise OSError; the copy then does not serve."""
        with self.lock:
            self._unfinished = [shelf]
            redo_log.commit(shelf)
            self._finish_moments()

    def _finish_moments(self) -> None:
        if self._unfinished is None:
            self._unfinished = trash.Trash(self.scope, self.home).existing()
            for shelf in self._unfinished if not self.term else ():
                shutil.rmtree(f"{shelf}/{trash.TAKEN}", ignore_errors=True)
        try:
            for shelf in filter(redo_log.exists, self._unfinished):
                # An operator may have chosen this copy as it is.
                if not self.term and (plan := redo_log.replay(shelf, local_edits.booted_s())):
                    found = {name: tree.look(name) for name in plan.names}
                    self.received(
                        {name: e and row_for(e, plan.term, plan.tick, e.version) for name, e in found.items()}
                    )
                redo_log.end(shelf)
        except OSError:
            self.evidence = Evidence(Health.OLD)
            raise
        self._unfinished = []

    def _keep(self) -> None:
        is_busy = True
        while not self._closed.is_set():
            try:
                due = self.clock.steady_s() - self._compared > (BLIND_S if self.journal.blind else self.compare_s)
                if due and self.journal.blind:
                    self.journal.watch_all()
                self.settle(fully=due and bool(self.term or self.journal.blind))  # A spare compares with its source.
                unfollowed = self.term and self.clock.steady_s() > self.followed_until
                if unfollowed and abs(self.clock.epoch_s() - self.notes.served_s) > SERVED_S:
                    self.note(served_s=self.clock.epoch_s())
                self.problem = ""
            except OSError as error:
                self.problem = str(error)
            if is_busy:
                self._closed.wait(REST_S)
            if not self._closed.is_set():
                is_busy = self._feed.news.wait(LOOK_S if is_busy else LOOK_S + REST_S)

    def _begin_term(self, version: Sequence[int], history: Mapping[str, int]) -> None:
        self.note(**rules.new_term(self.notes, self.scope.digest, version, history))
        self.deleted, self.twins, self._front = {}, {}, ()
        self.term = secrets.token_hex(6)

    def _present_ground(self) -> mounts.Ground:
        return self.ground_watch.look(self.journal.drain())

    def _find_ground(self) -> None:
        now_s, ground = self.clock.epoch_s(), self._present_ground()
        if ground != self._ground:
            self.unmounted = mounts.needed(self.scope, self.notes.mounts, self.ledger)
            if self.unmounted:
                self.evidence, self._ground = Evidence(Health.UNMOUNTED), None
                raise OSError(f"{', '.join(self.unmounted)} is not mounted")
            hides = self._meet(ground, self._ground or ground)
            if self.term:  # Nobody knows where the files of a mount come from that hides others.
                history = rules.extended(self.notes.history, self.term, self.journal.drain())
                self._begin_term(self.notes.position[:2], {} if hides else history)
            self.journal.watch_all()
            self._ground, self._feed.gap = ground, True
        self._looked_s = now_s - COARSE_S
        for point in [each for each, since_s in self._visitors.items() if now_s - since_s > mounts.VISIT_S]:
            if point not in self.covered:
                self._adopt(point)

    def _meet(self, ground: mounts.Ground, former: mounts.Ground) -> bool:
        """Note the mounts that have come and gone. Return whether a new one hides files."""
        changed = {
            each for each in {*ground.points, *former.points} if ground.points.get(each) != former.points.get(each)
        }
        new = (changed & ground.points.keys()) - self._visitors.keys()
        hiding = {each for each in new if mounts.lacks_files(self.scope, each, self.ledger)}
        staying = {each: since_s for each, since_s in self._visitors.items() if each not in changed}
        self._visitors = staying | dict.fromkeys(new, self._looked_s)
        self.covered = (self.covered - changed) | (hiding if self.term else set())
        self.note(
            mounts=sorted(each for each in ground.points if each in self.notes.mounts or each not in self._visitors)
        )
        return bool(hiding)

    def _adopt(self, point: str) -> None:
        del self._visitors[point]
        self.covered -= {point}
        self.note(mounts=sorted({*self.notes.mounts, point}))

    def _differences(self) -> Iterator[str]:
        known = 0
        for entry in tree.walk(self.scope):
            row = self.ledger.row(entry.name)
            known += row is not None
            if row is None or row.stamp != entry.stamp:
                yield entry.name
        self.ledger.sums()  # The first call is slow, and must not fall into a planned move.
        if known != self.ledger.count():
            yield from (name for name in self.ledger.names() if not (self.scope.has(name) and tree.look(name)))
        self._compared = self.clock.steady_s()

    def _compare(self, names: Iterable[str]) -> list[tuple[str, Entry | None, Row | None]]:
        found = ((name, tree.look(name) if self.scope.has(name) else None, self.ledger.row(name)) for name in names)
        differing = [(name, entry, row) for name, entry, row in found if (entry and entry.stamp) != (row and row.stamp)]
        self.check_ground()
        return differing

    def _enter(self, names: Sequence[str]) -> None:
        if self._ledger_term != self.term:
            self.ledger.begin_term(self.term, self.notes.history)
            self._ledger_term = self.term
        differing, tick = self._compare(names) if names else [], self.journal.drain()
        files = [entry for _, entry, _ in differing if entry and entry.kind != tree.FOLDER]
        for point, since_s in self._visitors.copy().items():
            if any(is_within(each.name, point) and each.ctime_ns / 1e9 > since_s for each in files):
                self._adopt(point)
        self.ledger.write((name, entry and row_for(entry, self.term, tick)) for name, entry, _ in differing)
        for name, _, _ in differing:
            if name not in self.edits and not self._has_forgotten:
                self._changed(name)

    def _audit(self, names: Sequence[str]) -> None:
        differing = self._compare(names) if names else []
        if not self.edits:
            self.displaced = {}
        self.ledger.write((name, None) for name, _, _ in differing if not self.scope.has(name))
        for name in names:
            self.edits.pop(name, None)
        for name, entry, row in differing:
            if self.scope.has(name) and self._remember(name, local_edits.edit_of(name, entry, row, self.notes)):
                self.displaced.update({local_edits.identity(row.stamp): (name, row)} if row and row.mtime else {})

    def _remember(self, name: str, edit: Edit) -> bool:
        """Return whether an edit fits into the memory. A full comparison finds the others when there is room."""
        is_minor = edit.kind is Kind.TOUCHED or not self.notes.scope
        if self.notes.was_source or len(self.edits) < (MAX_MINOR_EDITS if is_minor else MAX_EDITS):
            self.edits[name] = edit
            return True
        self._has_forgotten = True
        self.is_unjudged |= not is_minor
        return False

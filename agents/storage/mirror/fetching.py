"""Gets the files that the source offers in one round. A file that fails is noted, and the others go on."""

import errno
import os
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from agents.storage.mirror import file_writer, renames, trash, tree
from agents.storage.mirror.failed_files import MAX_LACKING, Failures
from agents.storage.mirror.file_writer import Placer
from agents.storage.mirror.local_copy import LocalCopy
from agents.storage.mirror.scope import parent_of
from agents.storage.mirror.transfer import rsync, sparse_files
from agents.storage.mirror.transfer.connection import Link
from agents.storage.mirror.tree import Entry

BATCH_FILES, BATCH_BYTES = 2000, 64 << 20
"""The most for one run of rsync. The disk needs room for a batch beside its former versions."""
GROWTH_BYTES: Final = 256 << 20
"""A batch may grow by so much beyond twice its size. Then its files have to be offered again."""
SMALL_BYTES: Final = 1 << 20
"""If such a file does not fit, the disk is full. If a larger one does not, that is its own problem."""
NO_ROOM: Final = (os.strerror(errno.ENOSPC), os.strerror(errno.EDQUOT))
_CAUSE: Final = re.compile(r": ([^:]+) \(\d+\)$")
"""rsync ends a line about a failed system call with the error's text and number."""


class Fetcher:
    """`wishes`: names to ask for again. `cramped`: the disk is full. `flaw`: something has arrived imperfectly.

    `since`: the spare has all changes before that time.
    """

    def __init__(
        self,
        copy: LocalCopy,
        link: Link,
        placer: Placer,
        failures: Failures,
        check_unused: Callable[[], None],
        *,
        since: float,
    ) -> None:
        self._copy, self._link, self._placer, self._failures = copy, link, placer, failures
        self._check_unused, self._since = check_unused, since
        self.wishes: set[str] = set()
        self.spoilt: set[str] = set()
        """The names that were written during their transfer."""
        self.cramped: trash.NoRoom | None = None
        self.flaw = ""

    def fetch(self, entries: Sequence[Entry], may_move: Callable[[str], bool] = bool) -> None:
        """Get these entries, which are sorted. Raise OSError for a problem of the connection or of the whole disk.

        `may_move` says whether a present file may give up its name. The other end has to agree, too.
        """
        wanted = [each for each in entries if self._needs_transfer(each)]
        if pairs := self._pairs(wanted, may_move):
            self._fetch_all(each for each in wanted if each.kind == tree.FOLDER)
            moved = self._move(pairs, {each.name: each for each in wanted})
            wanted = [each for each in wanted if each.kind != tree.FOLDER and each.name not in moved]
        self._fetch_all(wanted)

    def _needs_transfer(self, entry: Entry) -> bool:
        """Return False for a folder of which only the time has changed, and set that."""
        own = tree.look(entry.name) if entry.kind == tree.FOLDER else None
        if own is None or own.rights != entry.rights or entry.name in self._copy.edits:
            return True
        try:
            if own.mtime_ns != entry.mtime_ns:
                file_writer.set_time(entry)
        except PermissionError:  # It is locked. The transfer names it, and is tried again.
            return True
        self._failures.forget([entry.name])
        return False

    def _pairs(self, entries: Iterable[Entry], may_move: Callable[[str], bool]) -> dict[str, str]:
        """Return for new names the present files that may be the same."""
        alike: dict[tuple[int, float], list[str]] = {}
        for each in entries:
            if each.size and self._copy.ledger.row(each.name) is None:
                alike.setdefault((each.size, each.mtime_ns / 1e9), []).append(each.name)
        pairs: dict[str, str] = {}
        for key, names in alike.items():
            pairs |= renames.pair(names, filter(may_move, self._copy.ledger.alike(*key)))
        return pairs

    def _move(self, pairs: dict[str, str], entries: dict[str, Entry]) -> set[str]:
        """Rename the files whose old name is gone on the source, and whose content is equal. Return their new names."""
        self._link.send(fetch=[], renamed=pairs)
        answer = self._link.receive()
        sums = {name: digest for name, digest in answer["sums"].items() if name in pairs}
        equal = [
            name for name, digest in sums.items() if digest == sparse_files.digest(pairs[name], entries[name].size)
        ]
        self._check_unused()
        staying = set(answer.get("staying", ()))
        moved = self._placer.move({pairs[name]: entries[name] for name in equal}, answer["tick"], staying)
        self._failures.forget(moved)
        return moved

    def _fetch_all(self, entries: Iterable[Entry]) -> None:
        for shelf, batch in self._batches(entries):
            self._fetch_fitting(batch, shelf)

    def _batches(self, entries: Iterable[Entry]) -> Iterator[tuple[str, list[Entry]]]:
        """Split entries into runs for one shelf each, and keep their order."""
        # A file that has failed may have ended the rsync of its whole batch.
        suspects = self._failures.files if len(self._failures.files) <= MAX_LACKING else {}
        shelf, size = "", 0
        batch: list[Entry] = []
        for entry in entries:
            own = self._placer.shelves.of(entry.name if entry.kind == tree.FOLDER else parent_of(entry.name))
            weight = BATCH_BYTES + 1 if entry.name in suspects else entry.size
            if batch and (own != shelf or len(batch) >= BATCH_FILES or size + weight > BATCH_BYTES):
                yield shelf, batch
                batch, size = [], 0
            batch.append(entry)
            shelf, size = own, size + weight
        if batch:
            yield shelf, batch

    def _fetch_fitting(self, batch: list[Entry], shelf: str) -> None:
        try:
            with trash.incoming(shelf, sum(each.room for each in batch)) as staged:
                self._transfer(batch, staged)
        except trash.NoRoom as error:
            if batch[1:] and sum(each.room for each in batch) > SMALL_BYTES:
                self._fetch_fitting(batch[: len(batch) // 2], shelf)
                self._fetch_fitting(batch[len(batch) // 2 :], shelf)
            elif batch[0].room > SMALL_BYTES:
                self._fail(batch[0].name, f"there is no room for its {batch[0].room / 1e6:.0f} MB")
            else:
                self.cramped = error

    def _transfer(self, batch: list[Entry], staged: str) -> None:
        began, filled = self._copy.clock.steady_s(), sparse_files.is_sparse(batch[0])
        if filled:
            self._link.send(fetch=[], sparse=batch[0].name)
            if cause := sparse_files.receive(self._link, batch[0], staged):
                self._fail(batch[0].name, cause, began)
                return
        self._link.send(fetch=[each.name for each in batch])
        limit = GROWTH_BYTES + (0 if filled else 2 * sum(each.size for each in batch))
        complaint, verdict = rsync.receive(self._link, staged, filled=filled, limit=limit), self._link.receive()
        complaint = complaint if complaint.startswith("rsync:") else verdict["complaint"] or complaint
        spoilt, grown = set(verdict["spoilt"]), verdict["grown"]
        torn = {e.name for e in batch if e.name in grown and not file_writer.cut_to(e, staged, grown[e.name])}
        whole = [each for each in batch if each.name not in spoilt and each.name not in torn]
        absent = {each.name for each in whole if tree.look(each.name, staged) is None} if complaint else set()
        self._copy.placing = True
        try:
            self._check_unused()
            unplaced = self._placer.install(whole, staged, verdict["tick"])
        finally:
            self._copy.placing = False
        self._failures.forget(each.name for each in whole if each.name not in unplaced)
        cause = found[1] if (found := _CAUSE.search(complaint)) else complaint
        if absent and cause in NO_ROOM and all(each.room <= SMALL_BYTES for each in batch):
            raise OSError(complaint)
        for name, error in unplaced.items():
            lineage = self._copy.scope.lineage(name)
            above = next((self._failures.files[each].cause for each in lineage[1:] if each in self._failures.files), "")
            if why := error or (cause if name in absent and not spoilt else above):
                self._fail(name, why, began)
            else:
                self.wishes.update(lineage)
        self.wishes |= torn
        self.spoilt |= spoilt
        if strangers := self._placer.strangers:
            self.flaw = f"lacks {' and '.join(sorted(strangers))}, so some files have a wrong owner"
        elif complaint and not spoilt and not absent:
            self.flaw = f"has not got all attributes of a file: {complaint}"

    def _fail(self, name: str, cause: str, began: float | None = None) -> None:
        now = self._copy.clock.steady_s()
        self._failures.add(name, cause, self._since, now, now - (began or now))

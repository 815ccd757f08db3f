"""Fetches the files of one source, until it is closed. `source` describes the rounds."""

from __future__ import annotations

import errno
import os
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from itertools import islice
from typing import Any, Final

from agents.folders import placing, rsync, rules, shelves, tree
from agents.folders.copy import Copy, row_for
from agents.folders.link import BROKEN, VERSION, Certificates, Link
from agents.folders.placing import Placer
from agents.folders.scope import order_of, parent_of
from agents.folders.tree import Entry

BATCH_FILES, BATCH_BYTES = 2000, 64 << 20
"""The most for one run of rsync. The disk needs room for a batch beside its former versions."""
RETRY_S, MAX_RETRY_S = 0.25, 4.0
REST: Final = 4
"""After a failure on its disk, a spare rests for so many times as long as it had tried. That spares the source."""
MAX_REST_S: Final = 60.0
RESTORE_S: Final = 10.0
"""For so long after a sign of a restore, deleted files are set aside. The backup may just be older than they are."""


class InUse(OSError):
    """Somebody works with the files of this spare."""


class Spare:
    """`as_of`: this node has all that the source had closed at that time. `withheld`: the names that it has not
    deleted, because their root is empty on the source. `flaw`: something that has not arrived as it should.

    `user` says who works with the files here, if anybody does. It gets whether some were edited.
    """

    def __init__(
        self,
        copy: Copy,
        source: str,
        addresses: Sequence[tuple[str, int]],
        certificates: Certificates,
        user: Callable[[bool], str],
    ) -> None:
        self.copy, self.source, self.addresses, self.user = copy, source, addresses, user
        self.as_of: float | None = None
        self.error: Exception | None = None
        self.withheld: frozenset[str] = frozenset()
        self.withheld_roots: list[str] = []
        self.flaw = ""
        self.entitled = False
        """The cluster counts on this copy."""
        self._certificates = certificates
        self._link: Link | None = None
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._keep, daemon=True)
        self._thread.start()

    @property
    def is_full(self) -> bool:
        text = str(self.error)
        signs = (os.strerror(errno.ENOSPC), os.strerror(errno.EDQUOT), f"[Errno {errno.ENOSPC}]", "disk is full")
        return any(each in text for each in signs)

    def close(self) -> None:
        """Return when no more files change."""
        self._closed.set()
        while self._thread.is_alive():
            if self._link is not None:
                self._link.cut()
            self._thread.join(RETRY_S)
        self.copy.note(following=False)

    def check_unused(self) -> None:
        self.copy.settle()
        # What a crashed source or a new spare has is no sign of a person.
        if user := self.user(bool(self.copy.edits and self.copy.notes.scope) and not self.copy.notes.leading):
            raise InUse(user)

    def _keep(self) -> None:
        rest_s, attempt = 0.0, 0
        while not self._closed.wait(rest_s):
            before, began = self.as_of, time.monotonic()
            try:
                self.check_unused()
                self._follow(*self.addresses[attempt % len(self.addresses)])
            except BROKEN as error:
                self.error, attempt = error, attempt + 1
            rest_s = RETRY_S if self.as_of != before else min(MAX_RETRY_S, 2 * rest_s + RETRY_S)
            if self.is_full and self.as_of == before:
                rest_s += min(MAX_REST_S, REST * (time.monotonic() - began))

    def _follow(self, host: str, port: int) -> None:
        context = self._certificates.context(server=False)
        family, _, _, _, address = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)[0]
        with closing(Link(socket.socket(family), context)) as link:
            self._link = link
            try:
                link.dial(address)
            except OSError as error:
                raise OSError(f"no connection to TCP port {port} of {self.source}: {error.strerror or error}") from None
            link.identify([self.source])
            link.send(version=VERSION, scope=self.copy.scope.digest)
            session = _Session(self, link, link.receive())
            self.copy.note(following=True)
            while not self._closed.is_set():
                session.round()


class _Session:
    def __init__(self, spare: Spare, link: Link, hello: dict[str, Any]) -> None:
        self._spare, self._link, self._copy, self._scope = spare, link, spare.copy, spare.copy.scope
        self._term, self._position = hello["term"], hello["position"]
        self._history = {**hello["history"], self._term: sys.maxsize}
        if self._position < list(self._copy.notes.position[:2]):
            raise ValueError(f"{spare.source} is no longer the primary")
        self._wishes: set[str] = set()
        self._asked: set[str] = set()
        self._reached = self._complete = False
        self._listing: Iterator[Entry] = iter(())
        self._next: Entry | None = None
        self._wary_until = 0.0
        self._cramped: shelves.NoRoom | None = None

    def round(self) -> None:
        spare, copy, began = self._spare, self._copy, time.monotonic()
        self._link.send(wishes=sorted(self._wishes), reached=self._reached)
        self._asked, self._wishes = self._asked | self._wishes, set()
        offer = self._link.receive()
        spare.check_unused()
        placer = Placer(copy, self._term, self._history)
        entries = sorted(self._entries(offer["entries"]), key=lambda each: order_of(each.name))
        if "page" in offer:
            self._compare(offer)
        self._wishes.update(name for top in self._checked(offer["moved"]) for _, name in tree.paths(self._scope, top))
        self._wishes.difference_update(each.name for each in entries)
        for shelf, batch in _batches(filter(self._needs_transfer, entries), placer):
            try:
                self._fetch(batch, shelf, placer)
            except shelves.NoRoom as error:
                if spare.entitled:  # It must not delete a file whose new name does not fit.
                    raise
                spare.error = self._cramped = error  # The deletions may make the room.
        if entries:
            spare.withheld -= {each.name for each in entries}
        self._link.send(fetch=[])
        end = self._link.receive()
        if offer["unpacked"] or placer.set_back:
            self._wary_until = time.monotonic() + RESTORE_S
        self._delete(self._checked(end["gone"]), end["empty"], placer)
        if self._cramped and end["reached"] is not None and "page" not in offer:
            raise self._cramped
        self._asked.difference_update(end["gone"], (each.name for each in entries))
        self._reached = end["reached"] is not None and not (self._wishes or self._cramped)
        with copy.lock:
            if end["reached"] is not None:
                edited = copy.edits.keys() - self._asked - spare.withheld
                self._wishes.update(*(self._scope.lineage(name)[:2] for name in edited))
            self._reached &= self._complete or not self._wishes
        if self._reached:
            history = rules.extended(self._history, self._term, end["reached"])
            position = [*self._position, end["reached"]]
            copy.note(scope=self._scope.digest, position=position, history=history, leading=False, led=False)
            if not self._complete:
                copy.settle()
            spare.as_of, self._complete = began + end["waited_s"], True
        if self._reached or not spare.is_full:
            spare.error = None

    def _checked(self, names: list[str]) -> list[str]:
        if strange := [name for name in names if not self._scope.has(name)]:
            raise ValueError(f"{self._spare.source} has named {strange[0]!r}, which is outside the configured paths")
        return names

    def _entries(self, given: list[list[Any]]) -> list[Entry]:
        self._checked([each[0] for each in given])
        return [Entry(*each[: len(Entry._fields)]) for each in given]

    def _compare(self, offer: dict[str, Any]) -> None:
        """Wish for all that differs in one page of the source's files."""
        if offer["first"]:
            self._listing, self._spare.flaw = tree.walk(self._scope), ""
            self._next = next(self._listing, None)
        page, own, rows = self._entries(offer["page"]), {}, {}
        while self._next and (offer["last"] or order_of(self._next.name) <= order_of(page[-1].name)):
            own[self._next.name], self._next = self._next, next(self._listing, None)
        for theirs, seen in zip(page, offer["seen"], strict=True):
            mine, row = own.pop(theirs.name, None), self._copy.ledger.row(theirs.name)
            edited = mine and row and row.stamp != mine.stamp
            missed = theirs.size and rules.may_have_missed(row, seen, self._copy.notes.history, self._term)
            if not mine or edited or missed or theirs.version not in (mine.version, row and row.origin):
                self._wishes.add(theirs.name)
            elif row is None or row.term != self._term:
                rows[mine.name] = row_for(mine, self._term, offer["tick"], theirs.version)
        self._wishes.update(own)
        self._copy.received(rows)

    def _needs_transfer(self, entry: Entry) -> bool:
        """Return False for a folder of which only the time has changed, and set that."""
        own = tree.look(entry.name) if entry.kind == tree.FOLDER else None
        if own is None or own.rights != entry.rights or entry.name in self._copy.edits:
            return True
        placing.set_time(entry)
        return False

    def _fetch(self, batch: list[Entry], shelf: str, placer: Placer) -> None:
        with shelves.incoming(shelf, sum(each.size for each in batch)) as staged:
            self._link.send(fetch=[each.name for each in batch])
            complaint, verdict = rsync.receive(self._link, staged), self._link.receive()
            complaint = complaint if complaint.startswith("rsync:") else verdict["complaint"] or complaint
            spoilt, grown = set(verdict["spoilt"]), verdict["grown"]
            torn = {e.name for e in batch if e.name in grown and not placing.cut_to(e, staged, grown[e.name])}
            whole = [each for each in batch if each.name not in spoilt and each.name not in torn]
            self._spare.check_unused()
            failed = placer.install(whole, staged, verdict["tick"])
            if not spoilt and (missing := [name for name in failed if tree.look(name, staged) is None]):
                raise OSError(complaint or f"{missing[0]} has not arrived")
        self._wishes.update(torn, *map(self._scope.lineage, failed))
        if placer.strangers:
            self._spare.flaw = f"lacks {' and '.join(sorted(placer.strangers))}, so some files have a wrong owner"
        elif complaint and not spoilt:
            self._spare.flaw = f"has not got all attributes of a file: {complaint}"

    def _delete(self, gone: list[str], empty: list[str], placer: Placer) -> None:
        spare, copy = self._spare, self._copy
        for root in set(map(self._scope.root_of, gone)):
            spare.check_unused()
            names = {name for name in gone if self._scope.root_of(name) == root}
            tops = (name for name in names if names.isdisjoint(self._scope.lineage(name)[1:]))
            present = {each.name: each for top in tops for each in tree.walk(self._scope, top)}
            files = [name for name, each in present.items() if each.kind != tree.FOLDER]
            copy.received(dict.fromkeys(names - present.keys()))
            # In a new era, an operator has chosen the source as it is.
            if root in empty and copy.notes.era == self._position[0] and any(map(copy.ledger.row, files)):
                spare.withheld |= set(present)
                # No history covers a row without a term. So these files are set aside if they ever have to go.
                copy.ledger.write([(name, row._replace(term="")) for name in files if (row := copy.ledger.row(name))])
                continue
            counted = islice(copy.ledger.names(root), 2 * len(present))
            most = len(files) >= rules.MANY and sum(1 for _ in counted) < 2 * len(present)
            placer.remove(list(present.values()), suspect=most or time.monotonic() < self._wary_until)
            spare.withheld -= {*names, *present}
        if gone or not set(spare.withheld_roots) <= set(empty):
            spare.withheld_roots = sorted(set(map(self._scope.root_of, spare.withheld)))
            self._wishes |= {name for name in spare.withheld if self._scope.root_of(name) not in empty} - self._asked


def _batches(entries: Iterable[Entry], placer: Placer) -> Iterator[tuple[str, list[Entry]]]:
    """Split entries into runs for one shelf each, and keep their order."""
    shelf, size = "", 0
    batch: list[Entry] = []
    for entry in entries:
        own = placer.shelves.of(entry.name if entry.kind == tree.FOLDER else parent_of(entry.name))
        if batch and (own != shelf or len(batch) >= BATCH_FILES or size + entry.size > BATCH_BYTES):
            yield shelf, batch
            batch, size = [], 0
        batch.append(entry)
        shelf, size = own, size + entry.size
    if batch:
        yield shelf, batch

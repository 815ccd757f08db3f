"""Fetches the files of one source, until it is closed. `source` describes the rounds."""

import errno
import math
import ssl
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

from agents.common.foreign_text import printable
from agents.common.formats.mirror_attributes import FOLLOWS_S
from agents.common.formats.replication_lag import FirstCopy, ReplicationLag, number_in
from agents.keeper.clock import Clock
from agents.storage.mirror import embedded_databases, external_links, file_writer, local_edits, rules, trash, tree
from agents.storage.mirror.databases.moment_spare import Receiver
from agents.storage.mirror.failed_files import MAX_LACKING, OF_RUNNING_SERVICE, REST, Failures
from agents.storage.mirror.fetching import NO_ROOM, Fetcher
from agents.storage.mirror.file_writer import Placer
from agents.storage.mirror.local_copy import LocalCopy, row_for
from agents.storage.mirror.scope import is_within, order_of
from agents.storage.mirror.transfer import first_copy
from agents.storage.mirror.transfer.connection import BROKEN, LEVEL, VERSION, Caller, Certificates, Link
from agents.storage.mirror.transfer.first_copy import Amount
from agents.storage.mirror.tree import Entry
from agents.storage.moments import places

RETRY_S, MAX_RETRY_S = 0.25, 4.0
MAX_REST_S: Final = 60.0
"""A spare whose disk is full rests like a file that has failed, up to this time."""
_OF_THE_DISK: Final = (errno.EROFS, errno.EIO, errno.EUCLEAN)


class InUse(OSError):
    """Somebody works with the files of this spare."""


def check_unused(copy: LocalCopy, user: Callable[[bool], str]) -> None:
    copy.settle()
    # What a crashed source or a new spare has is no sign of a person.
    if found := user(bool(copy.edits and copy.notes.scope) and not copy.notes.leading):
        raise InUse(found)


class Spare:
    """`as_of`: this node has all that the source had closed at that time, except for `lacking`. `withheld`: the names
    that it has not deleted, because their folder is gone or hidden on the source. `flaw`: something that has not
    arrived as it should.

    `user` says who works with the files here, if anybody does. It gets whether some were edited.
    """

    def __init__(
        self,
        copy: LocalCopy,
        source: str,
        addresses: Sequence[tuple[str, int]],
        certificates: Certificates,
        user: Callable[[bool], str],
    ) -> None:
        self.copy, self.source, self.addresses, self.user = copy, source, addresses, user
        self._dialled: tuple[str, int] | None = None
        self.as_of: float | None = None
        self.error: Exception | None = None
        self.withheld: frozenset[str] = frozenset()
        self.withheld_roots: list[str] = []
        self.flaw = ""
        self.failures = Failures()
        self.unsent: dict[str, str] = {}
        """What the source cannot send, with the cause."""
        self.owed_since = math.inf
        """The time of the oldest change that the source has put off."""
        self.outdated_since = math.inf
        """The same for the databases alone."""
        self.entitled = False
        """The cluster counts on this copy."""
        self._session: _Session | None = None
        self._caller = Caller(certificates)
        self._thread = threading.Thread(target=self._keep, daemon=True)
        self._thread.start()

    @property
    def is_full(self) -> bool:
        text = str(self.error)
        return any(each in text for each in (*NO_ROOM, f"[Errno {errno.ENOSPC}]", "disk is full"))

    @property
    def cannot_write(self) -> bool:
        error = self.error
        return isinstance(error, OSError) and not isinstance(error, ssl.SSLError) and error.errno in _OF_THE_DISK

    @property
    def lacking(self) -> dict[str, str]:
        """The files that a failover would lack for a lasting cause, with that cause."""
        return {name: each.cause for name, each in self.failures.files.copy().items()} | self.unsent

    @property
    def lacks_store(self) -> bool:
        return any(map(self._is_store, self.lacking))

    @property
    def lacks_only_busy_stores(self) -> bool:
        return all(cause in OF_RUNNING_SERVICE and self._is_store(name) for name, cause in self.lacking.items())

    def _is_store(self, name: str) -> bool:
        notes = self.copy.notes
        is_carried = places.holding(notes.databases, name) or f"{name}/" in notes.databases
        return bool(is_carried) or embedded_databases.main_file(name) in notes.stores

    @property
    def complete_at(self) -> float | None:
        """The time of the oldest change that is still owed. Without one, that of the last round."""
        failed = (each.since for each in self.failures.files.copy().values())
        return None if self.as_of is None else min(self.as_of, self.owed_since, *failed)

    @property
    def first_copy(self) -> FirstCopy | None:
        is_new = self.as_of is None and self.copy.notes.scope != self.copy.scope.digest
        return self._session.progress() if is_new and self._session else None

    def close(self) -> None:
        """Return when no more files change."""
        self._caller.end(self._thread)
        self.copy.note(following=False)

    def use(self, addresses: Sequence[tuple[str, int]]) -> None:
        """Take the source's present addresses. End a connection over a link that is cut: TCP would wait much longer."""
        self.addresses = addresses
        if self._dialled is not None and self._dialled not in addresses:
            self._dialled = None
            self._caller.cut()

    def check_unused(self) -> None:
        check_unused(self.copy, self.user)

    def _keep(self) -> None:
        rest_s, attempt = 0.0, 0
        while not self._caller.ended.wait(rest_s):
            before, began = self.as_of, self.copy.clock.steady_s()
            try:
                self.check_unused()
                self._follow(*self.addresses[attempt % len(self.addresses)])
            except BROKEN as error:
                self.error, attempt = error, attempt + 1
            rest_s = RETRY_S if self.as_of != before else min(MAX_RETRY_S, 2 * rest_s + RETRY_S)
            if self.is_full and self.as_of == before:
                rest_s += min(MAX_REST_S, REST * (self.copy.clock.steady_s() - began))

    def _follow(self, host: str, port: int) -> None:
        self._dialled = host, port
        with self._caller.call(self.source, host, port) as link:
            link.send(version=VERSION, scope=self.copy.scope.digest, level=LEVEL, moments=True)
            session = self._session = _Session(self, link, link.receive())
            while not self._caller.ended.is_set():
                session.round()


class LagMeter:
    """Measures the lag of a spare, and answers the question whether it has the files of this moment.

    A resting keeper does not repeat its measurement each second. So a planned move asks it, with a number in an
    attribute. The measurement has that number as soon as the spare has all that the source had closed by then.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._question = self._answer = 0
        self._asked_s = -math.inf

    @property
    def is_awaited(self) -> bool:
        """Whether somebody waits for an answer, so that the next round should follow soon."""
        return self._answer != self._question and self._clock.steady_s() < self._asked_s + FOLLOWS_S

    def measure(self, spare: Spare, question: str) -> ReplicationLag:
        """`question`: the value of the attribute."""
        if (number := number_in(question)) != self._question:
            self._question, self._asked_s = number, self._clock.steady_s()
        if spare.as_of is not None and spare.as_of >= self._asked_s:
            self._answer = self._question
        lag_s, flow_s, moment_s = self.lags_s(spare)
        problem = printable(tree.cause_of(error)) if (error := spare.error) else ""
        at_s = int(self._clock.epoch_s())
        copied = found.text() if (found := spare.first_copy) else ""
        return ReplicationLag(
            at_s, problem=problem, lag_s=lag_s, flow_s=flow_s, moment_s=moment_s, answer=self._answer, first_copy=copied
        )

    def lags_s(self, spare: Spare) -> list[int | None]:
        """Return `lag_s`, `flow_s` and `moment_s` of a measurement."""
        moment = spare.as_of and min(spare.as_of, spare.outdated_since) if spare.copy.notes.databases else None
        times, now = (spare.complete_at, spare.as_of, moment), self._clock.steady_s()
        return [None if each is None else max(1, math.ceil(now - each)) for each in times]


class _Session:
    def __init__(self, spare: Spare, link: Link, hello: dict[str, Any]) -> None:
        self._spare, self._link, self._copy, self._scope = spare, link, spare.copy, spare.copy.scope
        self._term, self._position = hello["term"], hello["position"]
        self._history = {**hello["history"], self._term: sys.maxsize}
        if self._position < list(self._copy.notes.position[:2]):
            raise ValueError(f"{spare.source} is no longer the primary")
        self._copy.note(following=True, terms=rules.with_term(self._copy.notes, self._term, self._position))
        self._moments = Receiver(self._copy, link, spare.check_unused)
        self._databases: frozenset[str] = frozenset()
        self._whole: Amount | None = None
        self._at_first, self._began_s = self._copy.ledger.measure(), self._copy.clock.steady_s()
        self._wishes: set[str] = set()
        self._asked: set[str] = set()
        self._reached = self._complete = False
        self._listing: Iterator[Entry] = iter(())
        self._next: Entry | None = None
        self._outward: dict[str, str] = {}
        self._kept: set[str] | None = None
        self._cramped: trash.NoRoom | None = None
        self._end: dict[str, Any] = {}
        """The last message of the last whole round."""

    def progress(self) -> FirstCopy | None:
        """Return how much of the source's files is here. Any thread may ask."""
        if self._whole is None or (placed := self._copy.ledger.amount) is None:
            return None
        taken_s = self._copy.clock.steady_s() - self._began_s
        return first_copy.estimate(self._whole, self._at_first, placed, self._link.received_bytes, taken_s)

    def round(self) -> None:
        spare, began = self._spare, self._copy.clock.steady_s()
        self._wishes |= spare.failures.due(began) - self._asked
        lacking = [*spare.lacking, *spare.withheld_roots]
        idle = self._reached and not (self._wishes or lacking or spare.withheld)
        self._link.send(wishes=sorted(self._wishes), reached=self._reached, lacking=lacking, idle=idle)
        self._asked, self._wishes = self._asked | self._wishes, set()
        offer = self._link.receive()
        spare.check_unused()
        if "again" in offer:
            self._end["waited_s"] = offer["waited_s"]
        else:
            self._end = self._work(offer, began)
        self._conclude(self._end, began)

    def _work(self, offer: dict[str, Any], began: float) -> dict[str, Any]:
        """Carry out a round from its offer on. Return its last message."""
        spare = self._spare
        placer, since = Placer(self._copy, self._term, self._history, spare.failures.files), spare.as_of or began
        self._whole = Amount(*offer["amount"][:2]) if "amount" in offer else None
        self._databases = frozenset(offer.get("databases", ()))  # A source of 0.6.0 takes no moments.
        self._copy.note(databases=sorted(self._databases))
        entries = self._take(offer, placer, min(since, spare.owed_since))
        if offer.get("moment") and not self._cramped:
            self._take_moment(placer)
        self._link.send(fetch=[], failed=list(spare.failures.files))
        end = self._link.receive()
        self._delete([name for name in self._checked(end["gone"]) if not self._is_carried(name)], end, placer, since)
        deleted = (name for name in end["gone"] if name not in spare.withheld)
        self._copy.note_deleted(dict.fromkeys(deleted, (*self._position, offer["tick"])))
        if self._cramped and end["reached"] is not None and "page" not in offer:
            raise self._cramped
        self._asked.difference_update(end["gone"], (each.name for each in entries))
        self._note_unsent(offer, end)
        if "stores" in end:
            stores = list(filter(self._scope.has, end["stores"]))
            written = end.get("written", self._copy.notes.written)  # A source of 0.6.0 does not tell.
            self._copy.note(stores=stores, written=[each for each in written if each in stores])
        spare.owed_since = began + end["waited_s"] - end["owed_s"] if end["owed_s"] else math.inf
        spare.outdated_since = began + end["waited_s"] - end["moment_s"] if end.get("moment_s") else math.inf
        return end

    def _is_carried(self, name: str) -> bool:
        """Return whether only a moment may change a file of this node."""
        entry = tree.look(name) if self._databases and places.holding(self._databases, name) else None
        return entry is not None and entry.kind == tree.FILE

    def _take_moment(self, placer: Placer) -> None:
        failures = self._spare.failures
        if not self._moments.receive(placer, self._term, (*self._wishes, *failures.files)):
            done = list(filter(self._is_carried, (*self._wishes, *failures.files)))
            self._wishes.difference_update(done)
            failures.forget(done)
            self._asked = {name for name in self._asked if not places.holding(self._databases, name)}

    def _take(self, offer: dict[str, Any], placer: Placer, since: float) -> list[Entry]:
        """Get what the source offers, and return its entries."""
        spare, entries = self._spare, sorted(self._entries(offer["entries"]), key=lambda each: order_of(each.name))
        if "page" in offer:
            self._compare(offer)
        self._wishes.update(name for top in self._checked(offer["moved"]) for _, name in tree.paths(self._scope, top))
        self._wishes.difference_update(each.name for each in entries)
        fetcher = Fetcher(self._copy, self._link, placer, spare.failures, spare.check_unused, since=since)
        fetcher.fetch(entries, may_move=lambda name: not self._is_carried(name))
        self._wishes |= fetcher.wishes
        spare.flaw = fetcher.flaw or spare.flaw
        if fetcher.cramped:
            if spare.entitled:  # It must not delete a file whose new name does not fit.
                raise fetcher.cramped
            spare.error = self._cramped = fetcher.cramped  # The deletions may make the room.
        if entries:
            spare.withheld -= {each.name for each in entries}
        return entries

    def _note_unsent(self, offer: dict[str, Any], end: dict[str, Any]) -> None:
        answered = {*end["gone"], *(each[0] for each in offer["entries"])}
        links = {name: target for name, target in self._outward.items() if name not in answered}
        links |= offer["outward"]
        self._outward = external_links.unmatched({name: target for name, target in links.items() if tree.look(name)})
        self._spare.unsent = {
            **{
                name: f"it leads to {target.rstrip('/')}, which is not copied" for name, target in self._outward.items()
            },
            **dict.fromkeys(end["covered"], "a mount hides its files on the primary"),
            **dict.fromkeys(end["links"], "it has become a link on the primary, and links are never followed"),
            **end["stuck"],
        }

    def _conclude(self, end: dict[str, Any], began: float) -> None:
        spare, copy, failed = self._spare, self._copy, self._spare.failures.files
        hindered = self._wishes or self._cramped or end["links"] or len(failed) > MAX_LACKING
        self._reached = end["reached"] is not None and not hindered
        with copy.lock:
            if end["reached"] is not None:
                edited = copy.edits.keys() - self._asked - spare.withheld - failed.keys()
                self._wishes.update(*(self._scope.lineage(name)[:2] for name in edited))
            self._reached &= self._complete or not self._wishes
        if self._reached:
            # As a source, this node must not claim that it has had a version which it lacks.
            whole = not failed and not end["stuck"]
            history = rules.extended(self._history, self._term, end["reached"]) if whole else copy.notes.history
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
        unflushed_s = rules.unflushed_since(self._copy.notes, local_edits.booted_s())
        for theirs, seen in zip(page, offer["seen"], strict=True):
            mine, row = own.pop(theirs.name, None), self._copy.ledger.row(theirs.name)
            unflushed = mine and mine.kind == tree.FILE and mine.size and mine.ctime_ns / 1e9 > unflushed_s
            edited = unflushed or (mine and row and row.stamp != mine.stamp)
            missed = theirs.size and rules.may_have_missed(row, seen, self._copy.notes.history, self._term)
            if theirs.kind == tree.FILE and places.holding(self._databases, theirs.name):
                self._wishes.update([theirs.name] if self._complete else [])  # The first moment comes unasked.
            elif not mine or edited or missed or theirs.version not in (mine.version, row and row.origin):
                self._wishes.add(theirs.name)
            elif row is None or row.term != self._term:
                rows[mine.name] = row_for(mine, self._term, offer["tick"], theirs.version)
        self._wishes.update(own)
        # A former source, or a person, may have written these files without a flush.
        file_writer.flush([name for name, row in rows.items() if row.size])
        self._copy.received(rows)

    def _delete(self, gone: list[str], end: dict[str, Any], placer: Placer, since: float) -> None:
        spare, copy, hidden = self._spare, self._copy, {*end["links"], *end["covered"]}
        # In a new era, an operator has chosen the source as it is.
        missing = set(end["empty"]) - hidden if copy.notes.era == self._position[0] else set()

        def is_kept(name: str) -> bool:
            return any(is_within(name, each) for each in (*hidden, *missing))

        for root in set(map(self._scope.root_of, gone)):
            spare.check_unused()
            names = {name for name in gone if self._scope.root_of(name) == root}
            tops = (name for name in names if names.isdisjoint(self._scope.lineage(name)[1:]))
            present = {each.name: each for top in tops for each in tree.walk(self._scope, top)}
            copy.received(dict.fromkeys(names - present.keys()))
            kept = set(filter(is_kept, present))
            if not any(present[name].kind != tree.FOLDER and copy.ledger.row(name) for name in kept):
                kept = set()
            causes = placer.remove([each for name, each in present.items() if name not in kept])
            spare.withheld = (spare.withheld - {*names, *present}) | kept
            spare.failures.forget({*names, *present} - causes.keys())
            for name, cause in causes.items():
                spare.failures.add(name, f"it cannot be deleted: {cause}", since, self._copy.clock.steady_s())
        if gone or hidden | missing != self._kept:
            self._kept = hidden | missing
            spare.withheld_roots = sorted(missing.intersection(map(self._scope.root_of, spare.withheld)))
            self._wishes |= {name for name in spare.withheld if not is_kept(name)} - self._asked

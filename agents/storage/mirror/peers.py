"""Lets the spares complete each other while no source runs. So it does not matter which of them the cluster promotes.

    taker   the moment up to which it has all changes
    giver   its notes, and its last deletions
    taker   its names, page by page. It hears which of them the giver lacks
    giver   the entries that it has received after that moment
    taker   fetches the later ones, as from a source, and the databases as one moment, if that is later
    taker   deletes what the source had deleted

Only versions of the last source travel, and no edits. They keep their terms and ticks, so an interrupted exchange can
be repeated. `merging` compares them.
"""

import secrets
import sys
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import closing
from itertools import islice
from typing import Any, Final, NamedTuple

from agents.storage.mirror import failed_files, merging, trash, tree
from agents.storage.mirror.databases import moment_pieces, moment_spare
from agents.storage.mirror.fetching import Fetcher
from agents.storage.mirror.file_writer import Placer
from agents.storage.mirror.ledger import PAGE
from agents.storage.mirror.local_copy import LocalCopy
from agents.storage.mirror.merging import Version
from agents.storage.mirror.rules import Kind, Moment, Notes, Row
from agents.storage.mirror.scope import order_of
from agents.storage.mirror.spare import check_unused
from agents.storage.mirror.transfer import rsync, sparse_files
from agents.storage.mirror.transfer.connection import BROKEN, Caller, Certificates, Link, Port, Server
from agents.storage.mirror.tree import Entry
from agents.storage.moments import places
from agents.storage.moments.camera import Camera

RETRY_S, MAX_RETRY_S = 0.1, 15.0
SILENT_S: Final = 5.0
"""A promotion waits so long for a spare that does not answer."""
MAX_ATTEMPTS: Final = 3
"""It waits for so many exchanges that fail half way."""


class Giver:
    """Answers the other spares, until it is closed. It changes nothing."""

    def __init__(self, copy: LocalCopy, listener: Port, certificates: Certificates, members: Collection[str]) -> None:
        self._copy, self._members = copy, members
        self._server = Server(listener, certificates, self._serve)

    def close(self) -> None:
        self._server.close()

    def _serve(self, link: Link) -> None:
        link.identify(self._members)
        copy, hello = self._copy, link.receive()
        if hello["scope"] != copy.scope.digest or "complete" not in hello:
            link.send(refused="that node has other folders, or is not the primary")
            return
        with copy.lock:
            copy.settle()
            notes, front, deletions = copy.notes, copy.front, dict(copy.deleted)
            whole = not copy.is_unjudged and all(each.kind is Kind.TOUCHED for each in copy.edits.values())
            carried = _last_carried(copy)
        link.send(notes=notes._asdict(), front=front, deletions=deletions, whole=whole, carried=carried)
        absent: list[str] = []
        while names := link.receive()["names"]:
            absent += (found := list(filter(self._is_deleted, copy.ledger.unlisted(names))))
            link.send(absent=found)
        offer = list(self._offer(tuple(hello["complete"]), absent))
        copy.check_ground()
        link.send(offer=offer)
        self._send(link, {entry.name: entry for entry, _ in offer}, set(absent))

    def _is_deleted(self, name: str) -> bool:
        """Return whether a name is gone here. A missing root does not count, because a spare keeps its files."""
        scope = self._copy.scope
        return scope.has(name) and tree.look(name) is None and tree.look(scope.root_of(name)) is not None

    def _offer(self, since: Moment, absent: Sequence[str]) -> Iterator[tuple[Entry, Row]]:
        """Yield what has arrived after a moment and was not edited here, and the folders that have changed with it."""
        copy, names = self._copy, list(absent)
        for term, begun in copy.notes.terms.items():
            if tuple(begun) >= since[:3]:
                names += copy.ledger.after(term, since[3] if tuple(begun) == since[:3] else -1)
        for name in {each for last in filter(copy.scope.has, names) for each in copy.scope.lineage(last)}:
            entry, row = tree.look(name), copy.ledger.row(name)
            if entry and row and (entry.stamp == row.stamp or entry.version == row.origin):
                yield entry, row

    def _send(self, link: Link, offered: Mapping[str, Entry], absent: Collection[str]) -> None:
        while True:
            match link.receive():
                case {"renamed": pairs}:
                    moved = (offered[name] for name, old in pairs.items() if old in absent)
                    sums = {each.name: found for each in moved if (found := sparse_files.digest(each.name, each.size))}
                    link.send(tick=0, sums=sums)
                case {"sparse": name}:
                    sparse_files.send(link, offered[name])
                case {"moment": _}:
                    self._send_moment(link)
                case {"fetch": names}:
                    complaint = rsync.send(link, [offered[name].name for name in names])
                    spoilt = [
                        name for name in names if not (now := tree.look(name)) or now.stamp != offered[name].stamp
                    ]
                    link.send(tick=0, spoilt=spoilt, grown={}, complaint=complaint)

    def _send_moment(self, link: Link) -> None:
        copy = self._copy
        with closing(Camera(f"{copy.home}/{trash.TAKEN}/{secrets.token_hex(4)}")) as camera:
            parts = camera.take(copy.notes.databases, copy.scope.excluded, lend_after_s=0).parts
            parts = [each for each in parts if copy.scope.has(each.name)]
            if (row := _last_carried(copy)) is None:
                raise OSError("its databases were edited")
            held = sorted({places.holding(copy.notes.databases, each.name) for each in parts})
            moment_pieces.send(link, parts, camera.top, places=held, awaited=[], tick=row.tick)


def _last_carried(copy: LocalCopy) -> Row | None:
    """Return the latest row of the databases; None unless they are as the source has sent them."""
    if copy.is_unjudged:
        return None
    files = moment_spare.files_of(copy.scope, copy.notes.databases)
    rows = {name: copy.ledger.row(name) for name in files if not places.is_rebuilt(name)}
    sound = [row for name, row in rows.items() if row and row.stamp == files[name].stamp]
    has_lost = any(places.holding(copy.notes.databases, name) for name in copy.edits.copy().keys() - files.keys())
    return max(sound, key=copy.notes.moment, default=None) if len(sound) == len(rows) and not has_lost else None


class Peer(NamedTuple):
    """Another spare. It is asked again when `state` has changed."""

    node: str
    addresses: tuple[tuple[str, int], ...]
    state: tuple[Moment, ...] = ()


class Taker:
    """Fetches from `peers`, until it is closed. `errors`: why that fails, by node. `user`: see `Spare`."""

    def __init__(
        self, copy: LocalCopy, certificates: Certificates, user: Callable[[bool], str], log: Callable[[str], object]
    ) -> None:
        self.peers: Sequence[Peer] = ()
        self.errors: dict[str, str] = {}
        self._copy, self._user, self._log = copy, user, log
        self._done: dict[str, Peer] = {}
        self._heard, self._fetching, self._failures = self._copy.clock.steady_s(), False, 0
        self._caller = Caller(certificates)
        self._thread = threading.Thread(target=self._keep, daemon=True)
        self._thread.start()

    @property
    def pending(self) -> list[Peer]:
        return [each for each in self.peers if self._done.get(each.node) != each]

    @property
    def gets_on(self) -> bool:
        """Whether files may still arrive, so that a promotion has to wait."""
        alive = self._fetching or self._copy.clock.steady_s() - self._heard < SILENT_S
        return bool(self.pending) and alive and self._failures < MAX_ATTEMPTS

    def close(self) -> None:
        """Return when no more files change."""
        self._caller.end(self._thread)

    def _keep(self) -> None:
        attempt = 0
        while not self._caller.ended.wait(min(MAX_RETRY_S, RETRY_S * (1 + attempt))):
            for peer in self.pending:
                try:
                    with self._caller.call(peer.node, *peer.addresses[attempt % len(peer.addresses)]) as link:
                        self._take(link, peer)
                except BROKEN as error:
                    self.errors[peer.node] = tree.cause_of(error)
            attempt = attempt + 1 if self.pending else 0
            if not attempt:
                self._hear()

    def _hear(self) -> None:
        self._heard = self._copy.clock.steady_s()

    def _take(self, link: Link, peer: Peer) -> None:
        copy, following = self._copy, self._copy.notes.following
        try:
            exchange = _Exchange(copy, link, lambda: check_unused(copy, self._user))
            absent = exchange.absent(self._hear)
            self._fetching = True
            copy.note(following=True)
            fetched, deleted = exchange.take(absent)
        except BROKEN:
            self._failures += 1
            raise
        finally:
            self._hear()
            self._fetching = False
            copy.note(following=following)
        self._done[peer.node] = peer
        self.errors.pop(peer.node, None)
        self._log(f"has compared its files with those of {peer.node}: {fetched} fetched, {deleted} deleted")


class _Exchange:
    def __init__(self, copy: LocalCopy, link: Link, check: Callable[[], None]) -> None:
        self._copy, self._link, self._check, self._scope = copy, link, check, copy.scope
        check()
        link.send(scope=copy.scope.digest, complete=copy.notes.complete)
        hello = link.receive()
        self._theirs = Notes.of(hello["notes"])
        self._front, self._whole = tuple(hello["front"]), hello["whole"]
        self._carried = Row(*hello["carried"]) if hello.get("carried") else None  # 0.6.0 has no moments.
        self._databases = {*copy.notes.databases, *self._theirs.databases}
        self._deletions = {name: tuple(moment) for name, moment in hello["deletions"].items()}
        if self._front[:1] != (copy.notes.era,):
            raise ValueError("its files come from another choice of the source")
        # The changes of an earlier term that this spare lacks were given up by a later source.
        later = {term: each for term, each in self._theirs.terms.items() if tuple(each) >= copy.notes.complete[:3]}
        copy.note(terms={**copy.notes.terms, **later})
        self._mine = copy.notes

    def absent(self, hear: Callable[[], None]) -> list[str]:
        """Return this spare's names that the other one lacks, if it can know of more deletions."""
        ledger, found = self._copy.ledger, list[str]()
        knows_more = self._theirs.complete > self._mine.complete or any(map(ledger.row, self._deletions))
        # An edited copy may lack the new name of a renamed file. Then the old one has to stay.
        names = filter(self._scope.root_of, ledger.names() if knows_more and self._whole else ())
        while page := list(islice(names, PAGE)):
            self._link.send(names=page)
            found += filter(self._scope.has, self._link.receive()["absent"])
            hear()
        self._link.send(names=[])
        return found

    def take(self, absent: Sequence[str]) -> tuple[int, int]:
        """Return the numbers of fetched and of deleted names. Raise OSError unless all has arrived."""
        copy, offer = self._copy, self._read(self._link.receive()["offer"])
        history = {**self._mine.history, **dict.fromkeys(self._mine.terms, sys.maxsize)}
        placer = Placer(copy, self._mine.term, history, seen={name: row for name, (_, row) in offer.items()})
        wanted = [each for each in self._wanted(offer) if not self._is_carried(each)]
        gone = [name for name in absent if self._is_gone(name) and not self._is_carried(tree.look(name))]
        gone.sort(key=order_of)
        self._fetch(wanted, placer, gone)
        self._take_moment(placer)
        self._delete(gone, placer)
        with copy.lock:
            copy.note_deleted(self._deletions if self._whole else {})
            copy.advance(self._front)
            notes = merging.merged(self._mine, self._theirs, whole=self._whole)
            # No source has run meanwhile. A later time would hide work that somebody has done by hand.
            copy.note(position=notes.position, history=notes.history, changed_s=notes.changed_s)
            copy.settle()
        return sum(each.kind != tree.FOLDER for each in wanted), len(gone)

    def _is_carried(self, entry: Entry | None) -> bool:
        return entry is not None and entry.kind == tree.FILE and bool(places.holding(self._databases, entry.name))

    def _take_moment(self, placer: Placer) -> None:
        theirs, own = self._carried, _last_carried(self._copy)
        if theirs and (own is None or self._mine.moment(theirs) > self._mine.moment(own)):
            if problem := moment_spare.Receiver(self._copy, self._link, self._check).receive(placer, theirs.term):
                raise OSError(f"cannot copy its databases: {problem}")
            self._copy.note(databases=sorted(self._databases))

    def _read(self, offer: Sequence[Any]) -> dict[str, tuple[Entry, Row]]:
        found = {each[0]: (Entry(*each[: len(Entry._fields)]), Row(*row[: len(Row._fields)])) for each, row in offer}
        if not all(map(self._scope.has, found)):
            raise ValueError("it has named a file outside the configured paths")
        return found

    def _wanted(self, offer: Mapping[str, tuple[Entry, Row]]) -> list[Entry]:
        names = {name for name, (entry, row) in offer.items() if self._is_later(entry, row)}
        folders = {each for name in names for each in self._scope.lineage(name)[1:]} & offer.keys()
        names.update(each for each in folders if not (own := tree.look(each)) or own.kind != tree.FOLDER)
        return [offer[name][0] for name in sorted(names, key=order_of)]

    def _is_later(self, entry: Entry, row: Row) -> bool:
        mine, ledger, seen = self._mine, self._copy.ledger, self._mine.moment(row)
        own, own_row = tree.look(entry.name), ledger.row(entry.name)
        if own is None or own_row is None:
            lineage = self._scope.lineage(entry.name)
            # A file that has taken the place of a folder has deleted its content.
            files = {name: mine.moment(each) for name in lineage[1:] if (each := ledger.row(name)) and each.mtime}
            deleted = any(merging.was_deleted(lineage, seen, each) for each in (self._copy.deleted, files))
            return seen > mine.complete and not deleted
        if own.version in (entry.version, row.origin):
            return False
        if own.kind == tree.FOLDER and own.rights == entry.rights:
            return entry.mtime_ns > own.mtime_ns
        theirs, present = Version(seen, entry.mtime_ns), Version(mine.moment(own_row), own.mtime_ns)
        return merging.is_later(theirs, self._theirs.complete, present, mine.complete)

    def _is_gone(self, name: str) -> bool:
        if (row := self._copy.ledger.row(name)) is None:
            return False
        seen = max(self._mine.moment(row), self._mine.complete)
        known = self._theirs.complete > self._mine.complete and merging.has_had(self._theirs, row)
        return known or merging.was_deleted(self._scope.lineage(name), seen, self._deletions)

    def _fetch(self, entries: Sequence[Entry], placer: Placer, gone: Sequence[str]) -> None:
        failures = failed_files.Failures()
        fetcher = Fetcher(self._copy, self._link, placer, failures, self._check, since=0)
        fetcher.fetch(entries, may_move=set(gone).__contains__)
        if fetcher.cramped:
            raise fetcher.cramped
        causes = {name: each.cause for name, each in failures.files.items()}
        if causes := dict.fromkeys(fetcher.wishes | fetcher.spoilt, "it has changed meanwhile") | causes:
            raise OSError(f"cannot copy {failed_files.with_causes(causes)}")

    def _delete(self, names: Sequence[str], placer: Placer) -> None:
        for root in set(map(self._scope.root_of, names)):
            self._check()
            found = (tree.look(name) for name in names if self._scope.root_of(name) == root)
            if causes := placer.remove(list(filter(None, found))):
                raise OSError(f"cannot delete {failed_files.with_causes(causes)}")

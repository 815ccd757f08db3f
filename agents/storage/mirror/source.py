"""Serves the files of this node to the spares. Each has a thread and a feed, so a slow one holds nobody up.

A connection is a series of rounds:

    spare    wishes: the names that it has found different
    source   the entries of the changed and wished names, and the next page of a full comparison
    spare    fetches some of them with rsync, and hears which of those were written meanwhile. This can be repeated.
             It can also ask whether a file was only renamed, or for the blocks of a sparse one
    spare    asks for the moment of the databases, if one is offered (`moment_source`)
    spare    the names that it could not place
    source   the names that are gone, the tick that the spare has reached, and what it is still owed

If the spare calls itself idle and nothing has changed, the source answers its wishes with `again`: the end of the last
round still holds. The period stays, because it measures the lag.

A file that is being written waits for a later round. A name is deleted or replaced only after its content has arrived
under its new name. A deletion also waits for the next moment, because the last one may refer to the file. For the same
reason, a renamed file keeps both names until then. A new file that stays open comes before a moment, if it is at rest.
"""

import math
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from itertools import islice
from typing import Any, Final

from agents.common.formats.mirror_attributes import FOLLOWS_S, MAX_LAG_S
from agents.storage.mirror import embedded_databases, external_links, failed_files, file_writer, renames, tree
from agents.storage.mirror.databases.moment_source import Carrier
from agents.storage.mirror.journal import WISHED, Change, Feed
from agents.storage.mirror.local_copy import LocalCopy
from agents.storage.mirror.rules import WRITEBACK_S, Progress
from agents.storage.mirror.transfer import rsync, sparse_files
from agents.storage.mirror.transfer.connection import BROKEN, LEVEL, VERSION, Certificates, Link, Port, Server
from agents.storage.mirror.tree import Entry
from agents.storage.moments import places

PAGE: Final = 2000
IDLE_S: Final = 0.5
GATHER_S: Final = 0.05
MOMENT_GATHER_S: Final = 0.2
"""Time between two rounds while a database is written. Its events never end."""
OPEN_S: Final = 30.0
"""A file that stays open, such as a log, is sent as it is after this time. After twice as long, it is stuck."""
WISHED_OPEN_S: Final = 3.0
"""The same for a file without which the spare is not complete."""
RESTING_BYTES_PER_S: Final = 20e6
"""A new, open file is at rest after a second without a write for so many bytes. That bounds the cost of an upload."""
QUIET_S, REMOVAL_S = 0.4, 5.0
"""Deletions wait for a pause, up to a limit. So the spare sees the whole of an `rm -r`."""


class Standing:
    """What a spare has confirmed. It has all files that were closed before `as_of`.

    `heard`: when it has last got on. `lacking`: the files that it was known to lack while the service ran. A planned
    move has asked about them. `owed`: the names that were put off or have failed, each with the time of its oldest
    change that has not arrived. `whole`: the places of its last moment. `outdated_since`: the time of the oldest change
    of a database that it lacks.
    """

    def __init__(self, now: float) -> None:
        self.as_of = self.heard = now
        self.tick: int | None = None
        self.link: Link | None = None
        self.busy = False
        self.lacking: frozenset[str] = frozenset()
        self.owed: Mapping[str, float] = {}
        self.carrier: Carrier | None = None
        self.whole: frozenset[str] = frozenset()
        self.outdated_since = math.inf


class Source:
    """`final`: the service has stopped, so nothing waits any longer. `wake` is called when a spare has caught up."""

    def __init__(
        self,
        copy: LocalCopy,
        listener: Port,
        certificates: Certificates,
        members: Collection[str],
        wake: Callable[[], None],
    ) -> None:
        self.copy, self.members, self.wake, self.final = copy, members, wake, False
        self.max_lag_s: float = MAX_LAG_S
        self._began = self.copy.clock.steady_s()
        self._spares: dict[str, Standing] = {}
        self._server = Server(listener, certificates, self._serve)

    def close(self) -> None:
        for each in self._carriers:
            each.interrupt()
        self._server.close()

    @property
    def _carriers(self) -> list[Carrier]:
        return [each.carrier for each in self._spares.copy().values() if each.carrier]

    @property
    def moment_problem(self) -> str:
        """Why no moment can be taken, if that lasts."""
        now, spares = self.copy.clock.steady_s(), self._spares.copy().values()
        late = (each.carrier for each in spares if now - each.outdated_since > FOLLOWS_S)
        return next((each.problem for each in late if each and each.problem), "")

    @property
    def links(self) -> list[str]:
        """The roots that have become links."""
        with suppress(OSError):
            return [each.name for each in map(tree.look, self.copy.scope.roots) if each and each.kind == tree.LINK]
        return []

    def standing(self, node: str) -> Standing:
        return self._spares.setdefault(node, Standing(self._began))

    def progress(self) -> dict[str, Progress]:
        now, known, found = self.copy.clock.steady_s(), set(self.copy.notes.stores), {}
        for node in self.members:
            each = self.standing(node)
            ages = (
                now - since
                for name, since in each.owed.items()
                if known and embedded_databases.main_file(name) in known
            )
            is_torn = not all(places.holding(each.whole, name) for name in self.copy.notes.written)
            found[node] = Progress(now - each.as_of, each.tick, max(0, now - each.outdated_since, *ages), is_torn)
        return found

    def _serve(self, link: Link) -> None:
        standing, hello = self.standing(link.identify(self.members)), link.receive()
        if standing.link is not None:
            standing.link.cut()
        standing.link = link
        try:
            if (hello["version"], hello["scope"]) != (VERSION, self.copy.scope.digest):
                raise ValueError("the nodes have different folders, or versions of Vigil that do not fit")
            with self.copy.journal.feed() as feed, closing(Carrier(self.copy, feed)) as carrier:
                # A spare of 0.6.0 gets the files of a database one by one.
                standing.carrier = carrier if hello.get("moments") else None
                standing.whole = standing.whole if standing.carrier else frozenset()
                _Session(self, link, feed, standing).run()
        except BROKEN as error:
            standing.busy = False
            link.send(refused=f"on the primary: {error}")


class _Session:
    def __init__(self, source: Source, link: Link, feed: Feed, standing: Standing) -> None:
        self._source, self._link, self._feed, self._standing = source, link, feed, standing
        self._copy, self._journal, self._scope = source.copy, source.copy.journal, source.copy.scope
        self._term, self._carrier = source.copy.term, standing.carrier
        self._missing: set[str] = set()
        """The names that were absent in the last round, and whose deletion waits."""
        self._has_carried = False
        """The spare has got a moment in this round."""
        self._outdated_since = min(standing.outdated_since, standing.as_of)
        """Until its first moment, the spare may lack all changes since this time."""
        self._listing: Iterator[Entry] | None = None
        self._compared = 0.0
        self._catching_up = True
        """The feed does not have all that the spare lacks."""
        self._changes: dict[str, Change] = {}
        self._deferred: dict[str, Change] = {}
        self._refused: dict[str, frozenset[str]] = {}
        """The files that the spare could not place, with their origins."""
        self._sent_open: set[str] = set()
        """The open files that do not wait in this round."""
        self._new_open: set[str] = set()
        """The files that have not been closed since they were made."""
        self._owed = dict(standing.owed)
        self._told_stores: Mapping[str, Sequence[str]] = {}
        self._repeatable: int | None = None
        """The tick of the last round, if that had nothing to offer, to owe or to hide."""

    @property
    def _open_s(self) -> float:
        return min(OPEN_S, self._source.max_lag_s / 2)

    @property
    def _uncarried(self) -> Mapping[str, Change]:
        return self._carrier.owed if self._carrier else {}

    def run(self) -> None:
        notes, standing = self._copy.notes, self._standing
        self._link.send(term=self._term, position=notes.position[:3], history=notes.history, level=LEVEL)
        request = self._link.receive()
        while True:
            asked = self._await_news(request["wishes"])
            as_of, tick = (request["idle"] and self._repeat(asked)) or self._round(asked)
            request = self._link.receive()
            standing.busy = False
            lacking = frozenset(request["lacking"])
            if not self._source.final:
                standing.lacking = lacking
            if request["reached"] and tick is not None and lacking <= standing.lacking:
                if self._catching_up or tick != standing.tick:
                    standing.heard = self._copy.clock.steady_s()
                news = self._catching_up or (self._source.final and tick != standing.tick)
                standing.owed = self._owed
                standing.as_of, standing.tick, self._catching_up = as_of, tick, False
                if news:
                    self._source.wake()

    def _await_news(self, wishes: list[str]) -> float:
        """Return the time at which the spare has asked."""
        asked = self._copy.clock.steady_s()
        if not all(map(self._scope.has, wishes)):
            raise ValueError("a wish is outside the configured paths")
        self._journal.put_back(self._feed, dict.fromkeys(wishes, Change(WISHED, asked)))
        if not (wishes or self._feed.gap or (self._listing and self._catching_up)):
            final, is_written = self._source.final, bool(self._uncarried)
            patience_s = GATHER_S if final and (self._deferred or is_written) else IDLE_S
            if self._feed.news.wait(patience_s + GATHER_S):
                self._copy.clock.sleep(MOMENT_GATHER_S if is_written and not final else GATHER_S)
        if self._carrier:
            self._carrier.watch_mappings()
        return asked

    def _repeat(self, asked: float) -> tuple[float, int | None] | None:
        """Do the same as `_round` with one message, if that would only repeat the last one. Otherwise return None."""
        copy, feed, began = self._copy, self._feed, self._copy.clock.steady_s()
        if self._journal.drain() != self._repeatable or feed.pending or feed.gap or feed.news.is_set():
            return None
        if self._journal.blind or began - self._compared > copy.compare_s or self._told_stores != self._stores:
            return None
        self._tell(again=True, waited_s=began - asked)
        return began, self._repeatable

    def _round(self, asked: float) -> tuple[float, int | None]:
        """Return the time and the tick that the spare has reached if it has no more wishes."""
        page, began = self._page(), self._copy.clock.steady_s()
        tick = self._take_changes()
        found = {name: self._look(name) for name in self._changes}
        offered = self._offer(found, page)
        failed = self._answer(offered)
        origins = self._origins()
        self._refused = {name: origins.get(name, frozenset()) for name in failed}
        self._note_owed()
        stuck = {name for name, each in self._deferred.items() if found[name] and self._is_stuck(each, began)}
        gone = self._gone([name for name, entry in found.items() if entry is None], origins, stuck, bool(page))
        self._journal.put_back(self._feed, self._deferred)
        self._missing = {name for name in self._deferred if not found[name]}
        held = renames.with_folders(renames.former_names(origins, {*failed, *stuck})) & self._deferred.keys()
        causes = dict.fromkeys(stuck, failed_files.REWRITTEN)
        causes |= {name: "its former content has not arrived under its new name" for name in held if found[name]}
        causes |= (databases := self._stuck_databases(began))
        if databases and not self._standing.whole:  # The spare may have any old version.
            self._standing.outdated_since = self._outdated_since = -math.inf
        owed = [*self._deferred.items(), *self._uncarried.items()]
        tick = min([tick, *(each.tick - 1 for name, each in owed if not self._is_given_up(name, causes, held))])
        links = self._source.links
        unknown = self._feed.gap or links or (self._catching_up and (self._listing is not None or tick < WISHED))
        reached = None if unknown else max(tick, self._standing.tick or 0)
        self._tell(
            gone=gone,
            empty=[*(root for root in self._scope.roots if self._look(root) is None), *self._copy.covered],
            links=links,
            covered=sorted(self._copy.covered),
            stuck=causes,
            reached=reached,
            waited_s=began - asked,
            owed_s=max((began - each.since for _, each in owed), default=0),
            moment_s=max((began - each.since for each in self._uncarried.values()), default=0),
            **self._news_of_stores(),
        )
        self._repeatable = None if any((self._changes, page, failed, owed, self._copy.covered)) else reached
        return began, reached

    def _take_changes(self) -> int:
        """Take a moment if one is due, and then the changes of this round. Return their last tick."""
        carrier, is_comparing = self._carrier, self._catching_up and self._listing is not None
        if carrier and not is_comparing:
            self._standing.busy = bool(carrier.owed)
            carrier.take(self._missing, final=self._source.final)
        changes, tick = self._journal.take(self._feed)
        self._changes = carrier.claim(changes, self._missing) if carrier else changes
        self._deferred, self._sent_open, self._has_carried = {}, set(), False
        self._new_open = set(filter(tree.has_writer, self._new_open))
        return tick

    def _is_stuck(self, change: Change, now: float) -> bool:
        return now - change.since > 2 * self._open_s

    def _stuck_databases(self, now: float) -> dict[str, str]:
        """Return the databases that have had no moment for too long, with the cause."""
        carrier = self._carrier
        if carrier is None or self._source.final or not (carrier.problem or carrier.refusal):
            return {}
        cause = failed_files.NO_MOMENT if carrier.problem else carrier.refusal
        is_stuck = carrier.has_failed or any(self._is_stuck(each, now) for each in carrier.owed.values())
        return dict.fromkeys((each.rstrip("/") for each in carrier.places), cause) if is_stuck else {}

    def _is_given_up(self, name: str, causes: Collection[str], held: Collection[str]) -> bool:
        """Return whether the spare goes on without a change, and counts it as lacking."""
        place = places.holding(self._carrier.places, name) if self._carrier else ""
        return name in causes or name in held or place.rstrip("/") in causes

    def _awaits_moment(self, name: str) -> bool:
        """Return whether the spare's databases may still refer to a file that is gone."""
        if self._has_carried and self._carrier and self._carrier.has_seen_loss_of(name):
            return False
        now = self._copy.clock.steady_s()
        return bool(owed := self._uncarried.values()) and not any(self._is_stuck(each, now) for each in owed)

    def _carry(self, carrier: Carrier) -> None:
        now = self._copy.clock.steady_s()
        # No row refers to a file that is still being written, or that is rewritten all the time.
        recent = (name for name, each in self._deferred.items() if now - each.since < self._open_s)
        if carrier.send(self._link, [name for name in recent if tree.look(name) and not tree.has_writer(name)]):
            self._has_carried, self._outdated_since = True, math.inf
            self._standing.whole, self._standing.heard = carrier.whole, self._copy.clock.steady_s()

    def _note_owed(self) -> None:
        if times := [each.since for each in self._uncarried.values()]:
            self._standing.outdated_since = min(self._outdated_since, *times)
        else:
            self._standing.outdated_since = self._outdated_since = math.inf

        def since(name: str) -> float:
            change = self._changes.get(name)
            if change and change.tick != WISHED:
                return change.since
            # A spare that has just connected may have any old version.
            return self._standing.owed.get(name, -math.inf) if self._catching_up else self._standing.as_of

        names = (*self._deferred, *self._refused)
        self._owed = {name: min(self._owed.get(name, math.inf), since(name)) for name in names}

    @property
    def _stores(self) -> Mapping[str, Sequence[str]]:
        notes = self._copy.notes
        return {"stores": notes.stores, "written": notes.written}

    def _news_of_stores(self) -> Mapping[str, Sequence[str]]:
        told, self._told_stores = self._told_stores, self._stores
        return {} if told == self._told_stores else self._told_stores

    def _look(self, name: str) -> Entry | None:
        """Return what a spare should have. A root that has become a link must not replace its files."""
        entry = tree.look(name)
        return None if entry and entry.kind == tree.LINK and name in self._scope.roots else entry

    def _origins(self) -> dict[str, frozenset[str]]:
        """Return the former names of all that has not arrived yet."""
        found = dict(self._refused)
        for name, change in (*self._changes.items(), *self._journal.peek(self._feed).items()):
            if change.origins:
                found[name] = found.get(name, frozenset()) | change.origins
        return found

    def _offer(self, found: Mapping[str, Entry | None], page: Mapping[str, Any]) -> dict[str, Entry]:
        offered = {name: entry for name, entry in found.items() if entry and not self._waits(entry)}
        origins = self._origins()
        files = [name for name, entry in offered.items() if entry.kind != tree.FOLDER]
        owed = renames.former_names(origins, {*self._deferred, *self._refused})
        for name in (owed | renames.former_names(origins, files)) & offered.keys():
            # The limit keeps a name from starving that is rotated in each round. Swapped names cannot wait at all.
            patient = name in owed or self._copy.clock.steady_s() - self._changes[name].since < REMOVAL_S
            if patient and name not in renames.former_names(origins, [name]):
                self._deferred[name] = self._changes[name]
                del offered[name]
                if name not in owed:
                    self._feed.news.set()
        carrier = self._carrier
        about: dict[str, object] = {}
        if carrier:
            about = {"databases": sorted(carrier.places), "moment": carrier.has_moment}
        if self._catching_up:
            with suppress(OSError):
                about["amount"] = self._copy.ledger.measure()
        self._standing.busy = bool(offered or page or about.get("moment"))
        moved = [name for name in offered if self._changes[name].moves_folder]
        links = external_links.targets(self._scope, (*offered.values(), *page.get("page", ())))
        self._tell(entries=list(offered.values()), moved=moved, outward=links, **page, **about)
        return offered

    def _answer(self, offered: Mapping[str, Entry]) -> list[str]:
        """Serve the requests of the spare. Return the names that it could not place."""
        while True:
            match self._link.receive():
                case {"renamed": pairs}:
                    staying = [old for old in pairs.values() if self._awaits_moment(old) and self._is_missing(old)]
                    self._tell(sums=self._sums(pairs, offered), staying=staying)
                case {"sparse": name}:
                    sparse_files.send(self._link, offered[name])
                case {"moment": _} if self._carrier:
                    self._carry(self._carrier)
                case {"fetch": names} if names:
                    self._transfer([offered[name] for name in names])
                case last:
                    return list(last["failed"])

    def _is_missing(self, name: str) -> bool:
        return self._scope.has(name) and tree.look(name) is None

    def _sums(self, pairs: Mapping[str, str], offered: Mapping[str, Entry]) -> dict[str, str]:
        """Return the digests of the files that the spare may take from their old names."""
        origins, sums = self._origins(), {}
        for name, old in pairs.items():
            if self._is_missing(old) or old in renames.former_names(origins, [name]):
                sums[name] = sparse_files.digest(name, offered[name].size)
        self._journal.drain()
        return {
            name: each for name, each in sums.items() if each and not self._is_spoilt(offered[name], tree.look(name))
        }

    def _gone(
        self, missing: Iterable[str], origins: Mapping[str, frozenset[str]], stuck: Collection[str], comparing: bool
    ) -> list[str]:
        """Return the missing names that the spare may delete now. The others wait."""
        owed = {*self._deferred, *self._refused, *self._journal.peek(self._feed)}
        held = renames.with_folders(renames.former_names(origins, owed))
        # Nobody knows what was renamed while the spare was away.
        wished = any(each.tick == WISHED and name not in stuck for name, each in self._deferred.items())
        unsure = self._feed.gap or (self._catching_up and (comparing or wished))
        gone = []
        for name in missing:
            if unsure or name in held or self._is_unfinished(name) or self._awaits_moment(name):
                self._deferred[name] = self._changes[name]
            else:
                gone.append(name)
        return gone

    def _tell(self, **message: object) -> None:
        """Send what was read from the disk, unless the folders were swapped meanwhile."""
        self._copy.check_ground()
        if self._copy.term != self._term:
            raise OSError("a new term has begun")
        self._link.send(tick=self._journal.drain(), **message)

    def _page(self) -> dict[str, Any]:
        gap = self._feed.gap
        if gap:
            self._feed.gap, self._catching_up = False, True
            if self._carrier:
                self._carrier.doubt_all()
        first = gap or (self._listing is None and self._copy.clock.steady_s() - self._compared > self._copy.compare_s)
        if first:
            self._journal.drain()  # After an overflow, this waits for the new watches.
            self._listing = tree.walk(self._scope)
        if self._listing is None:
            return {}
        entries = list(islice(self._listing, PAGE))
        self._standing.heard = self._copy.clock.steady_s()
        if len(entries) < PAGE:
            self._listing, self._compared = None, self._copy.clock.steady_s()
        return {"page": entries, "seen": list(map(self._seen, entries)), "first": first, "last": self._listing is None}

    def _seen(self, entry: Entry) -> tuple[str, int]:
        """Return the term and the tick since which a file is known to be unchanged."""
        with suppress(OSError):
            if (row := self._copy.ledger.row(entry.name)) and row.stamp == entry.stamp:
                return row.term, row.tick
        return self._term, self._journal.tick

    def _is_overdue(self, name: str) -> bool:
        change = self._changes[name]
        limit_s = WISHED_OPEN_S if change.tick == WISHED and self._catching_up else self._open_s
        return self._source.final or name in self._sent_open or self._copy.clock.steady_s() - change.since > limit_s

    def _waits(self, entry: Entry) -> bool:
        name, change = entry.name, self._changes[entry.name]
        recent = entry.kind == tree.FILE and self._copy.clock.epoch_s() - entry.ctime_ns / 1e9 < OPEN_S
        if recent and not change.closed and not self._is_overdue(name) and tree.has_writer(name):
            # The application looks for a renamed file at the new place from now on.
            if change.origins or self._may_have_row(entry):
                self._sent_open.add(name)
            else:
                self._deferred[name] = change
        return name in self._deferred

    def _may_have_row(self, entry: Entry) -> bool:
        """Return whether a moment may refer to an open file. Only a new one counts: it replaces no whole version."""
        carrier, written_s = self._carrier, entry.ctime_ns / 1e9
        if not (carrier and carrier.places) or embedded_databases.is_expendable(entry.name):
            return False
        if self._changes[entry.name].is_new:
            self._new_open.add(entry.name)
        is_at_rest = self._copy.clock.epoch_s() - written_s > entry.size / RESTING_BYTES_PER_S
        return entry.name in self._new_open and written_s < carrier.taken_s and is_at_rest

    def _transfer(self, entries: list[Entry]) -> None:
        # A busy log changes during each transfer. If its former content is still there, that part is whole.
        growing = (each for each in entries if each.kind == tree.FILE and self._is_overdue(each.name))
        sums = {each.name: tree.checksum(each.name, each.size) for each in growing if not sparse_files.is_sparse(each)}
        # rsync would send all holes of a sparse file that has another size by now.
        sent = (
            each
            for each in entries
            if not (sparse_files.is_sparse(each) and self._is_spoilt(each, tree.look(each.name)))
        )
        complaint = rsync.send(self._link, (each.name for each in sent))
        _flush(entries, self._copy.clock.epoch_s())
        after = [tree.look(each.name) for each in entries]
        self._journal.drain()
        spoilt, grown = [], {}
        for entry, now in zip(entries, after, strict=True):
            if self._is_spoilt(entry, now):
                name = entry.name
                if sums.get(name) and now and now.size > entry.size and tree.checksum(name, entry.size) == sums[name]:
                    grown[name] = sums[name]
                else:
                    spoilt.append(name)
                    self._deferred[name] = self._changes[name]
        if len(spoilt) < len(entries):
            self._standing.heard = self._copy.clock.steady_s()
        self._tell(spoilt=spoilt, grown=grown, complaint=complaint)

    def _is_spoilt(self, entry: Entry, now: Entry | None) -> bool:
        if now is None or now.kind != entry.kind or self._has_moved(entry.name):
            return True
        if change := self._feed.pending.get(entry.name):
            return change.spoils or self._feed.gap
        return now.stamp != entry.stamp

    def _has_moved(self, name: str) -> bool:
        return any(each and each.moves_folder for each in map(self._feed.pending.get, self._scope.lineage(name)))

    def _is_unfinished(self, name: str) -> bool:
        """Return whether a missing file waits for the rest of a removal, or for its next change."""
        now = self._copy.clock.steady_s()
        unfinished = now - self._journal.last_removal < QUIET_S or name in self._feed.pending or self._has_moved(name)
        return unfinished and now - self._changes[name].since < REMOVAL_S and not self._source.final


def _flush(entries: Iterable[Entry], now_s: float) -> None:
    """Bring fresh files to this node's disk, before a spare takes them.

    The application need not do that. A power cut could then leave the right size and times with older content, and
    this node could serve that file again beside a spare with the whole one.
    """
    since_ns = (now_s - WRITEBACK_S) * 1e9
    with suppress(OSError):  # With a failing disk, the spare needs the files all the more.
        file_writer.flush([each.name for each in entries if each.kind == tree.FILE and each.ctime_ns > since_ns])

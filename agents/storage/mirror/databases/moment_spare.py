"""Receives the moments of the databases on a spare. `moment_pieces` describes the messages.

A moment counts only when the files have arrived that it can refer to. Before it replaces a database that no source has
seen, that database is set aside as a whole. The bin gets a whole copy of the others now and then.
"""

import math
import os
import stat
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any, BinaryIO, Final, NamedTuple

from agents.storage.mirror import embedded_databases, scratch_files, trash, tree
from agents.storage.mirror.databases import moment_pieces, named_rights, redo_log
from agents.storage.mirror.databases.redo_log import PIECE, File, Plan
from agents.storage.mirror.file_writer import Placer
from agents.storage.mirror.local_copy import LocalCopy
from agents.storage.mirror.scope import Scope, parent_of
from agents.storage.mirror.transfer.connection import Link
from agents.storage.mirror.tree import Entry
from agents.storage.moments import places

BIN_BYTES: Final = 64 << 20
"""The bin gets a copy of a database each minute, or one for so many bytes of it."""
MAX_BIN_BYTES: Final = 2 << 30
"""The copy of a larger one would hold the moments up."""


class Offered(NamedTuple):
    """`is_listed`: the sender knows the blocks that differ from its last moment. `has_blocks`: there are some."""

    file: File
    is_listed: bool
    has_blocks: bool
    is_lent: bool


def files_of(scope: Scope, held: Iterable[str]) -> dict[str, Entry]:
    """Return this node's files in some places."""
    names: list[str] = []
    for place in held:
        if not places.is_folder(place):
            names += places.family(place)
        elif (top := tree.look(place.rstrip("/"))) and top.kind == tree.FOLDER:
            with tree.folder(place) as path:
                names += (name for each in os.listdir(path) if places.holding([place], name := place + each))
    found = filter(None, map(tree.look, filter(scope.has, names)))
    return {each.name: each for each in found if each.kind == tree.FILE}


def databases_in(held: Collection[str], names: Iterable[str]) -> dict[str, list[str]]:
    """Return the names by the database that is kept and restored as one. "/" stands for all folders together."""
    found: dict[str, list[str]] = {}
    for name in names:
        if (place := places.holding(held, name)) and not places.is_rebuilt(name):
            found.setdefault("/" if places.is_folder(place) else place, []).append(name)
    return found


class Receiver:
    """It lasts as long as its link."""

    def __init__(self, copy: LocalCopy, link: Link, check_unused: Callable[[], None]) -> None:
        self._copy, self._link, self._check_unused = copy, link, check_unused
        self._last: dict[str, tuple[str, File]] = {}
        """The files of the last moment, with the stamps that they had here."""
        self._binned: dict[str, float] = {}

    def receive(self, placer: Placer, term: str, lacking: Iterable[str] = ()) -> str:
        """Ask for the moment. Return why it does not count; "" if it does. `lacking`: files that may not have come."""
        self._link.send(fetch=[], moment=True)
        offer = self._link.receive()
        offered, held = self._read(offer), set(offer["places"])
        present = files_of(self._copy.scope, held)
        if why := self._obstacle(held, present, (*offer["awaited"], *lacking)):
            self._link.send(waits=why)
            return why
        compared = [name for name, each in offered.items() if self._is_unsure(each, present.get(name))]
        files = [each.file for name, each in offered.items() if name in compared or self._has_news(each)]
        plan = Plan(term, offer["tick"], files, sorted(present.keys() - offered.keys()))
        digests = list(map(moment_pieces.digests, compared))
        self._link.send(files=[each.name for each in files], compared=compared)
        for each in digests:
            self._link.send_bytes(each)
        if not (problem := self._install(placer, plan, held, present)):
            stamps = {name: each.stamp for name, each in present.items()} | self._stamps(plan)
            self._last = {name: (stamps[name], each.file) for name, each in offered.items()}
        self._link.send(problem=problem)
        return problem

    def _read(self, offer: Mapping[str, Any]) -> dict[str, Offered]:
        found = {
            name: Offered(File(name, int(size), int(mtime_ns), named_rights.adopt(rights)), *more[:3])
            for name, size, mtime_ns, rights, *more in offer["files"]
        }
        has, held = self._copy.scope.has, set(offer["places"])
        if not all(has(each.rstrip("/")) for each in held) or not all(
            has(n) and places.holding(held, n) for n in found
        ):
            raise ValueError("a moment has a file outside the configured paths")
        return found

    def _obstacle(self, held: Collection[str], present: Collection[str], needed: Iterable[str]) -> str:
        for folder in set(map(places.folder_of, held)):
            if not self._copy.scope.has(folder):  # The database is a root.
                with tree.folder(folder, create=0o755):
                    continue
            if not ((entry := tree.look(folder)) and entry.kind == tree.FOLDER):
                return f"{folder} has not arrived"
        for name in needed:
            if not (places.holding(held, name) or scratch_files.top_of(name) or tree.look(name)):
                return f"it may refer to {name}, which has not arrived"
        return next((f"a program has {name} open on the spare" for name in present if tree.has_writer(name)), "")

    def _is_unsure(self, offered: Offered, own: Entry | None) -> bool:
        """Return whether only digests can tell which pieces of a file this node lacks."""
        if own is None:
            return True
        if offered.is_listed and own.name in self._last:
            return own.stamp != self._last[own.name][0]
        # Like each closed file, an old one is not read again after a new connection.
        row, file, mode = self._copy.ledger.row(own.name), offered.file, int(own.traits.partition("-")[0], 8)
        is_received = row is not None and row.stamp == own.stamp and bool(row.origin)
        is_alike = (own.size, own.mtime_ns, mode) == (file.size, file.mtime_ns, stat.S_IMODE(file.rights.mode))
        return not (offered.is_lent and is_received and is_alike) or own.name in self._last

    def _has_news(self, offered: Offered) -> bool:
        last = self._last.get(offered.file.name)
        return offered.has_blocks or last is None or last[1] != offered.file

    def _stamps(self, plan: Plan) -> dict[str, str]:
        return {each.name: row.stamp if (row := self._copy.ledger.row(each.name)) else "" for each in plan.files}

    def _install(self, placer: Placer, plan: Plan, held: Collection[str], present: Mapping[str, Entry]) -> str:
        """Read all pieces, whatever fails here, so that the link stays in step."""
        pieces = _Pieces(self._link)
        try:
            shelf = placer.shelves.of(places.folder_of(min(held, default="/")))
            with redo_log.drafting(shelf, plan) as draft:
                written = pieces.store(plan, draft)
                if pieces.problem or not plan.names:
                    return pieces.problem
                resized = (
                    each.name for each in plan.files if each.name in present and present[each.name].size != each.size
                )
                self._keep_former(placer, held, present, {*written, *resized, *plan.removed})
                _make_room(placer, plan, present, written)
                draft.flush()
                os.fsync(draft.fileno())
                self._commit(placer, shelf, plan, held, present)
        except OSError as error:
            pieces.skip()
            return tree.cause_of(error)
        return ""

    def _commit(
        self, placer: Placer, shelf: str, plan: Plan, held: Collection[str], present: Mapping[str, Entry]
    ) -> None:
        self._check_unused()
        with self._copy.lock:
            self._copy.check_ground()
            if any(not (now := tree.look(name)) or now.stamp != each.stamp for name, each in present.items()):
                raise OSError("a file of the database was changed on the spare")
            in_the_way = [
                entry for each in plan.files if each.name not in present for entry in tree.walk(Scope((each.name,)))
            ]
            if in_the_way and (causes := placer.remove(in_the_way)):
                raise OSError(min(causes.values()))
            for name in present.keys() & plan.names:  # A locked file has to fail now, and not half way.
                with tree.reach(name) as path:
                    os.close(os.open(path, os.O_WRONLY | os.O_NOFOLLOW | os.O_NONBLOCK))
            for name in databases_in(held, plan.removed).get("/", ()):  # Such a folder may also have documents.
                if embedded_databases.main_file(name) == name:
                    placer.keep_deleted(present[name])
            self._copy.change_moment(shelf)

    def _keep_former(
        self, placer: Placer, held: Collection[str], present: Mapping[str, Entry], changing: set[str]
    ) -> None:
        changed, now_s = databases_in(held, changing), self._copy.clock.epoch_s()
        for key, names in databases_in(held, present).items():
            if key not in changed:
                continue
            entries = [present[name] for name in names]
            if not all(map(placer.is_known, entries)):
                placer.keep_database(entries, trash.ASIDE, is_folder=key == "/")
            elif self._is_due_for_bin(key, entries, now_s):
                self._binned[key] = now_s // trash.BATCH_S
                placer.keep_database(entries, trash.REPLACED, is_folder=key == "/")

    def _is_due_for_bin(self, key: str, entries: Sequence[Entry], now_s: float) -> bool:
        size = sum(each.room for each in entries)
        minutes = abs(now_s // trash.BATCH_S - self._binned.get(key, -math.inf))
        return size <= MAX_BIN_BYTES and minutes >= max(1, size // BIN_BYTES)


def _make_room(placer: Placer, plan: Plan, present: Mapping[str, Entry], written: Mapping[str, int]) -> None:
    """Raise NoRoom unless the files can grow as the moment needs it."""
    growth: dict[str, int] = {}
    for file in plan.files:
        shelf, own = placer.shelves.of(parent_of(file.name)), present[file.name].room if file.name in present else 0
        growth[shelf] = growth.get(shelf, 0) + max(0, min(written.get(file.name, 0), file.size - own))
    for shelf, size in growth.items():
        trash.make_room(shelf, size)


class _Pieces:
    """`problem`: why the sender has given up."""

    def __init__(self, link: Link) -> None:
        self.problem = ""
        self._link, self._has_ended = link, False

    def store(self, plan: Plan, draft: BinaryIO) -> dict[str, int]:
        """Return how many bytes each file gets."""
        written: dict[str, int] = {}
        last = 0
        while piece := self._next():
            number, offset, length = PIECE.unpack_from(piece.ljust(PIECE.size))
            is_inside = last <= number < len(plan.files) and offset + length <= plan.files[number].size
            if not is_inside or length != len(piece) - PIECE.size:
                raise ValueError("a piece of a moment is outside its file")
            draft.write(piece)
            last, name = number, plan.files[number].name
            written[name] = written.get(name, 0) + length
        return written

    def skip(self) -> None:
        while self._next():
            pass

    def _next(self) -> bytes:
        piece = b"" if self._has_ended else self._link.receive_bytes()
        if not piece and not self._has_ended:
            self.problem, self._has_ended = str(self._link.receive()["problem"]), True
        return piece

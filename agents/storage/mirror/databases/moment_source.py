"""Takes the moments of the source's databases for one spare (`agents.storage.moments`).

Theory of operation. A change of a database's file never travels by itself. It is owed until the spare has a moment that
was taken after it. One moment has all databases of the service, so an index fits its rows. It is taken before a round
looks at the other files, so each file that it can refer to is part of that round, or of an earlier one.
"""

import math
import secrets
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Final

from agents.storage.mirror import embedded_databases, trash, tree
from agents.storage.mirror.databases import moment_pieces
from agents.storage.mirror.journal import WISHED, Change, Feed
from agents.storage.mirror.local_copy import LocalCopy
from agents.storage.mirror.scope import is_within
from agents.storage.mirror.transfer.connection import Link
from agents.storage.moments import places
from agents.storage.moments.camera import REST, Camera
from agents.storage.moments.taking import Part

MAX_PLACES: Final = 2 * embedded_databases.MAX_STORES
LEND_AFTER_S: Final = 30.0
"""A closed file of this age is sent from its place. So only the files in use need room for a copy."""


class Carrier:
    """`places`: those of the databases. `whole`: those of the spare's last moment.

    `problem`: why the last attempt has taken no moment. `refusal`: why the spare has not got the last one.
    """

    def __init__(self, copy: LocalCopy, feed: Feed) -> None:
        self.places: frozenset[str] = frozenset()
        self.whole: frozenset[str] = frozenset()
        self.problem = self.refusal = ""
        self.has_failed = False
        """The spare could not write the last moment. Waiting alone does not end that."""
        self.taken_s = -math.inf
        """When the last moment was taken, by the clock of the files."""
        self._copy, self._feed = copy, feed
        self._camera: Camera | None = None
        self._due = -math.inf
        self._of_stores: dict[str, str] = {}
        self._taken: dict[str, Change] = {}
        """The changes before the last attempt."""
        self._later: dict[str, Change] = {}
        self._parts: dict[str, Part] = {}
        """The last moment, with all blocks that have changed since the spare's."""
        self._offered: frozenset[str] | None = None
        """Its places, while it can be sent."""
        self._tick, self._missing = 0, frozenset[str]()

    @property
    def owed(self) -> dict[str, Change]:
        return _joined(self._taken, self._later)

    @property
    def has_moment(self) -> bool:
        return self._offered is not None

    def close(self) -> None:
        if self._camera:
            self._camera.close()

    def interrupt(self) -> None:
        if self._camera:
            self._camera.interrupt()

    def doubt_all(self) -> None:
        """Owe a moment, because changes may have been missed."""
        self._later = _joined(self._later, dict.fromkeys(self.places, Change(WISHED, self._copy.clock.steady_s())))

    def has_seen_loss_of(self, name: str) -> bool:
        """Return whether a file was gone already when the last moment was taken."""
        return name in self._missing

    def watch_mappings(self) -> None:
        """Report the writes that the kernel does not (inotify(7))."""
        for part in self._parts.values() if not self.owed else ():
            if part.is_mapped and (entry := tree.look(part.name)) and entry.stamp != part.stamp:
                self._copy.journal.mark(part.name)

    def claim(self, changes: Mapping[str, Change], missing: Collection[str]) -> dict[str, Change]:
        """Note the changes of databases, and return the others. `missing`: those that were absent in the last round.

        An absent name is both, because the spare may have a folder there.
        """
        self._find_places(changes)
        others, own = dict(changes), {}
        for name, change in changes.items() if self.places else ():
            if places.holding(self.places, name):
                if (entry := tree.look(name)) and entry.kind == tree.FILE:
                    own[name] = others.pop(name)
                elif name in self._parts or (change.tick == WISHED and entry is None and name not in missing):
                    own[name] = change
        self._later = _joined(self._later, own)
        return others

    def take(self, missing: Collection[str], *, final: bool) -> None:
        """Take a moment if one is due. `final`: the service has stopped."""
        copy = self._copy
        if not (final or copy.clock.steady_s() >= self._due):
            return
        changes, _ = copy.journal.take(self._feed)
        copy.journal.put_back(self._feed, self.claim(changes, missing))
        if not self.owed:
            return
        self._taken, self._later, self._offered, self._missing = self.owed, {}, None, frozenset(missing)
        camera = self._camera = self._camera or self._new_camera()
        # The last moment must not fail for lack of room.
        lend_after_s = 0 if final and self.problem else LEND_AFTER_S
        try:
            moment = camera.take(self.places, copy.scope.excluded, lend_after_s)
        except OSError as error:
            self.problem = tree.cause_of(error)
        else:
            self._keep(each for each in moment.parts if copy.scope.has(each.name))
        self._due = copy.clock.steady_s() + camera.rest_s

    def send(self, link: Link, awaited: Collection[str]) -> bool:
        """Return whether the spare has the moment now. `awaited`: the files that it needs first."""
        if self._offered is None or self._camera is None:
            raise ValueError("the spare has asked for a moment, but none was offered")
        began, about = self._copy.clock.steady_s(), {"places": sorted(self._offered), "awaited": sorted(awaited)}
        self._copy.check_ground()
        try:
            moment_pieces.send(link, list(self._parts.values()), self._camera.top, tick=self._tick, **about)
        except moment_pieces.Waits as error:
            self.refusal = str(error)
            return False
        except moment_pieces.Refused as error:
            self.has_failed = bool(self.refusal)  # One attempt can fail by a race.
            self.refusal, self._offered, now = str(error), None, self._copy.clock.steady_s()
            self._due = max(self._due, now + REST * (now - began))
            return False
        self.whole, self._offered, self._taken, self.refusal = self._offered, None, {}, ""
        self.has_failed = False
        for part in self._parts.values():
            if part.is_mapped and part.blocks != ():  # It may have been written again before its flush.
                self._copy.journal.mark(part.name)
        self._parts = {name: each._replace(blocks=()) for name, each in self._parts.items()}
        return True

    def _keep(self, parts: Iterable[Part]) -> None:
        def with_earlier(part: Part) -> Part:
            earlier = self._parts[part.name].blocks if part.name in self._parts else None
            blocks = None if earlier is None or part.blocks is None else tuple({*earlier, *part.blocks})
            return part._replace(blocks=blocks)

        self._parts = {each.name: with_earlier(each) for each in parts}
        # The loss of a whole database travels like that of other files, with the guards against an empty folder.
        self._offered = frozenset(places.holding(self.places, name) for name in self._parts)
        self._tick, self.problem, self.taken_s = self._copy.journal.drain(), "", self._copy.clock.epoch_s()

    def _new_camera(self) -> Camera:
        shelf = trash.Trash(self._copy.scope, self._copy.home).of(places.folder_of(min(self.places)))
        with trash.entered(shelf):
            return Camera(f"{shelf}/{trash.TAKEN}/{secrets.token_hex(4)}")

    def _find_places(self, changed: Iterable[str]) -> None:
        copy = self._copy
        # A journal gives a database away at once. The notes have it only after some seconds.
        mains = {main for name in changed if (main := embedded_databases.main_file(name)) != name}
        new = (each for each in mains if not places.holding(self.places, each) and embedded_databases.is_known(each))
        self._of_stores = {each: self._of_stores.get(each) or self._place_of(each) for each in copy.notes.stores}
        # At the limit, no database loses its place. The others stay among the stores, and make the spare wait.
        wanted = dict.fromkeys((*copy.notes.databases, *self._of_stores.values(), *map(self._place_of, new)))
        present = [each for each in wanted if each and self._is_present(each)]
        folders = set(filter(places.is_folder, present))
        found = frozenset(
            [each for each in present if each in folders or not places.holding(folders, each)][:MAX_PLACES]
        )
        if found != self.places:
            self._change_places(found)

    def _change_places(self, found: frozenset[str]) -> None:
        copy, owed = self._copy, self.owed
        fresh = dict.fromkeys(found - self.places, Change(WISHED, copy.clock.steady_s()))
        kept = {name: each for name, each in owed.items() if name in found or places.holding(found, name)}
        dropped = {name: each for name, each in owed.items() if name not in kept and not places.is_folder(name)}
        copy.journal.put_back(self._feed, dropped)
        self.places, self._taken, self._later, self._offered = found, {}, _joined(kept, fresh), None
        copy.note(databases=sorted(found))

    def _place_of(self, store: str) -> str:
        place = embedded_databases.place_of(store)
        return store if place and not self._copy.scope.has(place.rstrip("/")) else place

    def _is_present(self, place: str) -> bool:
        name = place.rstrip("/")
        if self._copy.scope.has(name) and not any(is_within(name, each) for each in self._copy.covered):
            with suppress(OSError):
                entry = tree.look(name)
                return entry is not None and entry.kind == (tree.FOLDER if places.is_folder(place) else tree.FILE)
        return False


def _joined(earlier: Mapping[str, Change], later: Mapping[str, Change]) -> dict[str, Change]:
    return {**later, **{name: each.then(later[name]) if name in later else each for name, each in earlier.items()}}

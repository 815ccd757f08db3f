"""Collects the names that the kernel reports as changed, once for each reader.

Each change gets the next number, its tick. A reader has reached a tick if it has dealt with all changes up to that one.
Events only say where to look. What a reader does follows from the file as it finds it.
"""

import fcntl
import os
import select
import sys
import termios
import threading
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Final, NamedTuple

from agents.common.linux import inotify
from agents.keeper.clock import Clock
from agents.storage.mirror import tree
from agents.storage.mirror.scope import Scope, is_within, parent_of

GATHER_S: Final = 0.02
"""The kernel joins equal events while nobody reads them."""
MAX_LEAVING: Final = 1000
"""So many renames wait for their second event. It never comes if a file has left the folders."""
WISHED: Final = 0
"""The tick of a wish. Nobody knows when that file has changed."""
MAX_PENDING: Final = 20_000
"""A reader with more changes compares everything instead. That limits the memory."""
_ARRIVES: Final = inotify.CREATE | inotify.MOVED_TO
_LEAVES: Final = inotify.DELETE | inotify.MOVED_FROM
_MASK: Final = _ARRIVES | _LEAVES | inotify.MODIFY | inotify.ATTRIB | inotify.CLOSE_WRITE | inotify.EXCLUDE_UNLINKED


class Change(NamedTuple):
    """All events of a name since a reader has looked. `tick` and `since` are those of the first one."""

    tick: int
    since: float
    events: int = 0
    closed: bool = False
    """The last writer has finished."""
    origins: frozenset[str] = frozenset()
    """The names that were renamed to this one."""

    @property
    def spoils(self) -> bool:
        """Whether a reader of the file may have got parts of two versions. A rename onto it is harmless."""
        return bool(self.events & (inotify.MODIFY | inotify.CREATE | _LEAVES))

    @property
    def creates(self) -> bool:
        return bool(self.events & inotify.CREATE)

    @property
    def is_new(self) -> bool:
        """Whether the file was made under a name that was free."""
        return self.creates and not self.events & _LEAVES

    @property
    def moves_folder(self) -> bool:
        """Whether the content may have changed without events of its own."""
        return bool(self.events & inotify.IS_FOLDER and self.events & (inotify.MOVED_TO | _LEAVES))

    def then(self, later: Change) -> Change:
        closed = later.closed or (self.closed and not later.spoils)
        tick, since = min(self.tick, later.tick), min(self.since, later.since)
        return Change(tick, since, self.events | later.events, closed, self.origins | later.origins)


class Feed:
    """The changes that one reader has yet to deal with. `gap`: some are unknown, so it has to compare everything."""

    def __init__(self) -> None:
        self.pending: dict[str, Change] = {}
        self.gap = True
        self.news = threading.Event()


class Journal:
    """`blind`: why some folders are not watched. `last_removal`: when a file was last deleted."""

    def __init__(self, scope: Scope, clock: Clock) -> None:
        self._clock = clock
        self.tick, self.blind, self.last_removal = 0, "", 0.0
        self._scope = scope
        self._lock = threading.RLock()
        self._feeds: list[Feed] = []
        self._folders: dict[int, str] = {}
        self._leaving: dict[int, str] = {}
        self._descriptor = inotify.create()
        self._end = os.eventfd(0)
        self._reader = threading.Thread(target=self._listen, daemon=True)
        self._reader.start()

    def close(self) -> None:
        os.eventfd_write(self._end, 1)
        self._reader.join()
        os.close(self._end)
        os.close(self._descriptor)

    def watch_all(self) -> None:
        with self._lock:
            self.blind = ""
            former, self._folders = self._folders, {}
            for parent in map(parent_of, self._scope.roots):
                with suppress(*tree.ABSENT), tree.folder(parent) as path:
                    self._watch(path, parent)
            for _ in tree.paths(self._scope, entering=self._watch):
                pass
            self._forget(former.keys() - self._folders.keys())

    @contextmanager
    def feed(self) -> Iterator[Feed]:
        made = Feed()
        with self._lock:
            self._feeds.append(made)
        try:
            yield made
        finally:
            with self._lock:
                self._feeds.remove(made)

    def take(self, feed: Feed) -> tuple[dict[str, Change], int]:
        """Empty a feed. Return its changes, and the last tick."""
        with self._lock:
            self.drain()
            feed.news.clear()
            taken, feed.pending = feed.pending, {}
            return taken, self.tick

    def put_back(self, feed: Feed, changes: Mapping[str, Change]) -> None:
        with self._lock:
            for name, change in changes.items():
                feed.pending[name] = change.then(feed.pending[name]) if name in feed.pending else change

    def peek(self, feed: Feed) -> dict[str, Change]:
        """Return the changes of a feed, and leave them there."""
        with self._lock:
            self.drain()
            return dict(feed.pending)

    def mark(self, name: str, events: int = 0, origin: str = "") -> None:
        """Tell all readers about a change."""
        with self._lock:
            self.tick += 1
            change = Change(self.tick, self._clock.steady_s(), events, bool(events & inotify.CLOSE_WRITE))
            if origin:
                change = change._replace(origins=frozenset((origin,)))
            for feed in self._feeds:
                if name in feed.pending:
                    feed.pending[name] = feed.pending[name].then(change)
                elif len(feed.pending) < MAX_PENDING:
                    feed.pending[name] = change
                else:
                    feed.gap = True
                feed.news.set()

    def drain(self) -> int:
        """Take in all events that the kernel has now. Return the last tick."""
        with self._lock:
            waiting = int.from_bytes(fcntl.ioctl(self._descriptor, termios.FIONREAD, bytes(4)), sys.byteorder)
            for event in inotify.read_with_cookies(self._descriptor, waiting) if waiting else ():
                try:
                    self._take_in(*event)
                except OSError as error:
                    self.blind = str(error)
            return self.tick

    def _listen(self) -> None:
        while self._end not in select.select([self._descriptor, self._end], [], [])[0]:
            self.drain()
            self._clock.sleep(GATHER_S)

    def _take_in(self, number: int, part: str, events: int, cookie: int) -> None:
        if events & inotify.OVERFLOW or (events & inotify.UNMOUNT and number in self._folders):
            self.tick += 1
            for feed in self._feeds:
                feed.gap = True
                feed.news.set()
            self.watch_all()
        elif events & inotify.IGNORED:
            self._folders.pop(number, None)
        elif (parent := self._folders.get(number)) is not None:
            name = f"{parent.rstrip('/')}/{part}" if part else parent
            if self._scope.has(name):
                self._changed(name, events, cookie)

    def _changed(self, name: str, events: int, cookie: int) -> None:
        origin = self._leaving.pop(cookie, "") if events & inotify.MOVED_TO else ""
        if events & inotify.MOVED_FROM:
            self._leaving[cookie] = name
            if len(self._leaving) > MAX_LEAVING:
                del self._leaving[next(iter(self._leaving))]
        self.mark(name, events, origin)
        if events & (_ARRIVES | _LEAVES) and name not in self._scope.roots:
            self.mark(parent_of(name))
        if events & inotify.DELETE:
            self.last_removal = self._clock.steady_s()
        if events & inotify.IS_FOLDER and events & inotify.MOVED_FROM:
            self._forget([number for number, each in self._folders.items() if is_within(each, name)])
        # If two folders are exchanged, the other one has arrived before this one is said to leave.
        if events & inotify.IS_FOLDER and events & (_ARRIVES | inotify.MOVED_FROM):
            for _, inner in tree.paths(self._scope, name, self._watch):
                self.mark(inner, events & inotify.CREATE, origin and origin + inner.removeprefix(name))

    def _watch(self, path: str, name: str) -> None:
        try:
            self._folders[inotify.watch(self._descriptor, path, _MASK)] = name
        except OSError:
            self.blind = "the kernel refuses more watches; raise fs.inotify.max_user_watches"

    def _forget(self, numbers: Iterable[int]) -> None:
        for number in numbers:
            self._folders.pop(number, None)
            with suppress(OSError):
                inotify.forget(self._descriptor, number)

"""Copies all that has changed in some folders since its start, as it was at one instant.

Theory of operation. This process watches the folders while restic reads them. A file without a change is right in that
snapshot. All others are copied afterwards, in the ways of `agents.storage.moments.taking`. A pass begins with the
changes that the kernel has reported so far, and counts if none of those names changes until its end. Later changes of
other names do not matter, so a stream of new files cannot spoil it.

The kernel reports no write to a mapping and no asynchronous one. Such a file is open, and is judged by its time.

A pause may end this process, so it is one of its own. Orders and answers are lines of JSON.
"""

import json
import os
import select
import stat
import subprocess
import sys
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import Any, Final

from agents.backup import trees
from agents.backup.trees import Rights
from agents.common.linux import inotify
from agents.common.linux.open_files import open_files
from agents.common.process.waiting import poll
from agents.keeper.clock import Clock
from agents.runner.host import StepError
from agents.storage.mirror import tree
from agents.storage.mirror.journal import Change, Feed, Journal
from agents.storage.mirror.scope import Scope, parent_of
from agents.storage.moments import places
from agents.storage.moments.image import TooSlow
from agents.storage.moments.taking import COARSE_CLOCK, SETTLED_NS, Listing, NoMoment, Taker, await_next_time

PAUSE_S: Final = 0.5
"""The longest pause of the writers. It comes once an hour, so it may be longer than the mirror's."""
LIMIT_S, REST_S = 120, 1.0
"""Attempts go on for so long, with such a rest between them."""
GATHER_S: Final = 0.2


class LostTrack(StepError):
    """Some changes are unknown. Another attempt has less to read, and may succeed."""


class Changes(Taker):
    """`_loose`: the names whose copy may be outdated. `_others`: all that is no regular file; None if it is absent."""

    def __init__(self, top: str, scope: Scope, journal: Journal, feed: Feed) -> None:
        super().__init__(top, PAUSE_S)
        self._top, self._journal, self._feed = top, journal, feed
        self._loose: set[str] = set()
        self._replaced: set[str] = set()
        self._others: dict[str, tuple[Rights, str] | None] = {}
        self._named: dict[str, list[str]] = {}
        self.began_ns = time.time_ns() - SETTLED_NS
        feed.gap = False
        journal.watch_all()
        for _, name in tree.paths(scope):
            self._named.setdefault(name.rpartition("/")[2], []).append(name)
        self._search()
        self._flush(self._writers.mapped)  # From now on, a write to them sets their time.
        self.take_in()

    def take_in(self) -> dict[str, Change]:
        """Note the changes since the last call, and return them."""
        taken, _ = self._journal.take(self._feed)
        if self._journal.blind:
            raise OSError(self._journal.blind)
        if self._feed.gap:
            raise LostTrack("the files change faster than Vigil can follow")
        found = {name: each for name, each in taken.items() if each.events != inotify.CLOSE_WRITE or self._is_new(name)}
        if moved := {name for name, each in found.items() if each.moves_folder}:
            self._drop(moved)
        for name in found:
            if seen := self._seen.get(name):
                self._seen[name] = seen._replace(part=seen.part._replace(stamp=""))
            elif name not in self._loose:
                self._named.setdefault(name.rpartition("/")[2], []).append(name)
            self._loose.add(name)
        return found

    def finish(self) -> list[str]:
        """Complete the copy. Return the names whose versions in restic's snapshot do not count."""
        for left_s in poll(LIMIT_S, REST_S):
            try:
                self._attempt()
                break
            except NoMoment:
                if not left_s:
                    raise
        folders = self._write_others()
        for name, seen in self._seen.items():
            part, attributes = seen.part, {key: bytes.fromhex(each) for key, each in seen.part.attributes.items()}
            Rights(stat.S_IFREG | part.mode, part.uid, part.gid, part.mtime_ns, attributes).give(self._top + name)
        for name in sorted(folders, reverse=True):
            folders[name].give(self._top + name)
        return sorted({*self._seen, *self._replaced, *(self._others.keys() - folders.keys())})

    def _attempt(self) -> None:
        self.paused_s = []
        self.take_in()
        with ExitStack() as readers:
            self._prove(readers)
        known = set(self._writers.written)
        self._search()
        late = self._writers.written - known - self._loose - self._journal.peek(self._feed).keys()
        if unseen := [name for name in late if name not in self._seen and self._is_new(name)]:
            raise NoMoment(f"{unseen[0]} is written by processes that do not keep it open")

    def _write_others(self) -> dict[str, Rights]:
        folders = {}
        for name, (rights, target) in sorted((name, each) for name, each in self._others.items() if each):
            if stat.S_ISDIR(rights.mode):
                os.makedirs(self._top + name, 0o700, exist_ok=True)
                folders[name] = rights
            elif target:
                os.symlink(target, self._top + name)
                rights.give(self._top + name)
            elif stat.S_ISFIFO(rights.mode):
                os.mkfifo(self._top + name)
                rights.give(self._top + name)
        return folders

    def _drop(self, folders: Collection[str]) -> None:
        """Forget what was in folders that have come or gone. The journal names their present content."""
        self._replaced.update(folders)
        for name in [each for each in (*self._seen, *self._others) if each in folders or is_below(each, folders)]:
            self._seen.pop(name, None)
            self._others.pop(name, None)
        for name in folders:
            trees.delete(self._top + name)

    def _is_new(self, name: str) -> bool:
        found = _look(name)
        return found is not None and (found.st_ctime_ns >= self.began_ns or name in self._seen)

    def _search(self, *, fully: bool = False) -> None:
        endings = {path.rpartition("/")[2] for _, path in open_files()}
        looked = {name: _look(name) for ending in endings for name in self._named.get(ending, ())}
        self._writers.search({name: each.st_ino for name, each in looked.items() if each}, fully=True)

    def _list(self, deadline: float | None = None) -> Listing:
        found = {}
        for name in self._loose | self._writers.written:
            if deadline is not None and time.monotonic() > deadline:
                raise TooSlow
            if not (each := _look(name)) or not stat.S_ISREG(each.st_mode) or _is_rebuilt(name):
                continue
            if name in self._loose or name in self._seen or each.st_ctime_ns >= self.began_ns:
                found[name] = each
        return found

    def _pass(self, deadline: float | None = None) -> set[str]:
        if deadline is not None:  # So the last write of a paused process is earlier than the instant.
            await_next_time(self._list(deadline).values(), deadline)
        instant_ns = time.clock_gettime_ns(COARSE_CLOCK)
        self.take_in()
        judged, files = set(self._loose), self._list(deadline)
        for name in judged - files.keys():
            self._note_other(name)
        busy = super()._pass(deadline)
        for name in self._present & self._seen.keys():
            self._others.pop(name, None)
            self._note_folders(name)
        self._loose = set(busy)
        busy |= self._list_overtaken(judged | self._present, instant_ns, is_paused=deadline is not None)
        self._loose |= busy
        return busy

    def _list_overtaken(self, judged: set[str], instant_ns: int, *, is_paused: bool) -> set[str]:
        """Return the names whose copy may be later than the instant, or that the pass should have had."""
        later = {name: each for name, each in self.take_in().items() if each.events}
        found = {name for name, each in later.items() if name in judged or each.moves_folder}
        found |= {name for name, each in later.items() if each.events == inotify.CLOSE_WRITE and name not in self._seen}
        if later:  # A write without an event may have followed one of those changes.
            found |= {name for name in self._present & self._seen.keys() if self._seen[name].ctime_ns >= instant_ns}
            found |= set() if is_paused else self._writers.mapped & self._present
        return found

    def _note_other(self, name: str) -> None:
        if self._seen.pop(name, None):
            self._image.remove(name)
        self._others[name] = None
        with suppress(*tree.ABSENT), tree.reach(name) as path:
            rights = Rights.read(path)
            self._others[name] = rights, os.readlink(path) if stat.S_ISLNK(rights.mode) else ""
            self._note_folders(name)

    def _note_folders(self, name: str) -> None:
        if (parent := parent_of(name)) != "/" and not self._others.get(parent):
            self._note_other(parent)


def _look(name: str) -> os.stat_result | None:
    with suppress(*tree.ABSENT), tree.reach(name) as path:
        return os.lstat(path)
    return None


def _is_rebuilt(name: str) -> bool:
    return places.is_rebuilt(name) and _look(f"{name.removesuffix('-shm')}-wal") is not None


def is_below(name: str, folders: Collection[str]) -> bool:
    while folders and (name := parent_of(name)) != "/":
        if name in folders:
            return True
    return False


class Watch:
    """The other end of that process. `began_ns`: a file that has changed earlier is right in restic's snapshot."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._process = process
        self.began_ns: int = self._receive()["began_ns"]

    def finish(self) -> list[str]:
        """Return what `Changes.finish` does. Raise StepError."""
        if self._process.stdin:
            self._process.stdin.close()
        return list(self._receive()["removed"])

    def _receive(self) -> Mapping[str, Any]:
        line = self._process.stdout.readline() if self._process.stdout else ""
        answer = json.loads(line) if line.endswith("\n") else {"lost": "the process that watches the files has ended"}
        if "lost" in answer:
            raise LostTrack(answer["lost"])
        if "problem" in answer:
            raise StepError(f"the files cannot be copied as of one moment: {answer['problem']}")
        return dict(answer)


@contextmanager
def watching(scope: Scope, top: str) -> Iterator[Watch]:
    """Yield when all folders are watched. The changes will be copied below `top`."""
    command = (sys.executable, "-P", "-X", "utf8", "-m", __name__, top, json.dumps([scope.roots, scope.excluded]))
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Watch(process)
        finally:
            process.kill()


def _send(**values: object) -> None:
    sys.stdout.write(json.dumps(values) + "\n")
    sys.stdout.flush()


def main() -> None:
    scope = Scope(*map(tuple, json.loads(sys.argv[2])))
    try:
        with closing(Journal(scope, Clock())) as journal, journal.feed() as feed:
            changes = Changes(sys.argv[1], scope, journal, feed)
            _send(began_ns=changes.began_ns)
            while not select.select([sys.stdin], [], [], GATHER_S)[0]:
                changes.take_in()
            _send(removed=changes.finish())
    except LostTrack as error:
        _send(lost=str(error))
    except OSError as error:
        _send(problem=str(error).removeprefix(f"[Errno {error.errno}] "))


if __name__ == "__main__":
    main()

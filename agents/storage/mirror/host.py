"""The parts of a keeper that have threads, or that work on files and connections.

The keeper decides when each begins and ends. Seeded histories replace this class, with disks in memory.
"""

import os
import threading
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from agents.common.foreign_text import printable
from agents.keeper.clock import Clock
from agents.storage.mirror import trash
from agents.storage.mirror.agent import Folders
from agents.storage.mirror.clock_jumps import ClockJumps
from agents.storage.mirror.cluster import Members
from agents.storage.mirror.databases import database_watch
from agents.storage.mirror.local_copy import LocalCopy
from agents.storage.mirror.peers import Giver, Taker
from agents.storage.mirror.service import Service
from agents.storage.mirror.source import Source
from agents.storage.mirror.spare import Spare
from agents.storage.mirror.stopped_peers import StoppedPeers
from agents.storage.mirror.transfer.connection import Certificates
from agents.storage.mirror.transfer.link_port import LinkPort

SHELVES_S: Final = 2.0
MAX_LOG_BYTES: Final = 1 << 20
"""The log is in memory. At this size it loses its older half."""


class MirrorHost:
    """`aside`: the places with files that a person has to decide about. `bell` has input when a round is due."""

    def __init__(self, given: Folders, members: Members, clock: Clock) -> None:
        self._given, self._clock, self.service = given, clock, Service(given, clock)
        units = given.units.split()
        self.copy = LocalCopy(given.scope, members.home, given.compare_every, self.service.changed, units, clock)
        self.witnesses = StoppedPeers(partial(members.examine, given.scope, units), clock)
        self.aside = ""
        self.bell = os.eventfd(0)
        self._certificates = Certificates(members.key_file, given.node)
        self._listen = partial(LinkPort, given.port, members.own_hosts)
        threading.Thread(target=self._tend_shelves, daemon=True).start()
        threading.Thread(target=self._watch_stores, daemon=True).start()

    def source(self, members: Collection[str]) -> Source:
        """Raise OSError if the port is taken."""
        return Source(self.copy, self._listen(), self._certificates, members, partial(os.eventfd_write, self.bell, 1))

    def spare(self, source: str, addresses: Sequence[tuple[str, int]]) -> Spare:
        return Spare(self.copy, source, addresses, self._certificates, self.service.user)

    def giver(self, members: Collection[str]) -> Giver:
        """Raise OSError if the port is taken."""
        return Giver(self.copy, self._listen(), self._certificates, members)

    def taker(self, log: Callable[[str], object]) -> Taker:
        return Taker(self.copy, self._certificates, self.service.user, log)

    def log(self, text: str) -> None:
        path = self._given.log_path
        with suppress(OSError):
            if path.stat().st_size > MAX_LOG_BYTES:
                path.write_bytes(path.read_bytes()[-MAX_LOG_BYTES // 2 :].partition(b"\n")[2])
        with suppress(OSError):
            self._given.log(printable(f"{self._clock.local_text('%F %T %Z')} {self._given.node} {text}"))

    def _watch_stores(self) -> None:
        with self.copy.journal.feed() as feed:
            watch = database_watch.DatabaseWatch(self.copy, feed)
            while True:
                with suppress(OSError):
                    watch.look(self._clock.steady_s())
                self._clock.sleep(database_watch.LOOK_S)

    def _tend_shelves(self) -> None:
        copy = self.copy
        jumps = ClockJumps(copy.home / "clock", self._clock.epoch_s(), self._clock.steady_s())
        searched = None
        while True:
            with suppress(OSError):
                # The search looks at each file system. A shelf appears only with a mount, or with a changed file.
                if (readings := copy.ground_watch.readings) != searched:
                    found = trash.Trash(copy.scope, copy.home, self._clock.epoch_s)
                    existing, searched = found.existing(), readings
                copy.rotations.review(found, self._clock.steady_s(), repairing=bool(copy.edits))
                self.aside = ", ".join(found.with_files_aside(copy.rotations.hides, existing))
                skipped_s = jumps.skipped_s(now_s := self._clock.epoch_s(), self._clock.steady_s())
                for each in existing:
                    trash.tidy(each, now_s=now_s, skipped_s=skipped_s)
            self._clock.sleep(SHELVES_S)

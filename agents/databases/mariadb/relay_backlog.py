"""Finds the transactions in a relay log that a copy has not applied (sans-I/O).

The input is the output of SHOW RELAYLOG EVENTS, so the server decodes and decrypts. Only complete transactions count:
the standby cannot have confirmed any other.
"""

import re
from typing import Final, NamedTuple

from agents.databases.mariadb import gtids
from agents.databases.mariadb.gtids import Gtid, Gtids

_GTID: Final = re.compile(r"(BEGIN |XA START .* )?GTID (\d+-\d+-\d+)")


class Event(NamedTuple):
    file: str
    offset: int
    kind: str
    info: str


class RelayBacklog:
    """What the events so far show. `state`: the GTIDs that the copy has, with the last one of each domain and server.

    `first`: where the replay has to begin; None if nothing is left. `end`: the position after it. `is_detached`: the
    log does not begin where the copy ends. `has_holes`: some numbers are skipped within the log.
    """

    def __init__(self, state: Gtids) -> None:
        self.first: Event | None = None
        self.is_detached = self.has_holes = False
        self._applied = {each[:2]: each.number for each in sorted(state)}
        self._last = {each.domain: each for each in gtids.newest(state)}
        self._begun: set[int] = set()
        self._open: tuple[Event, Gtid, bool] | None = None

    @property
    def end(self) -> Gtids:
        return tuple(sorted(self._last.values()))

    def add(self, event: Event) -> None:
        if event.kind == "Gtid" and (found := _GTID.match(event.info)):
            self._open = event, gtids.parse(found[2])[0], not found[1]
        elif self._open and _ends_transaction(event, standalone=self._open[2]):
            self._complete(*self._open[:2])
            self._open = None

    def _complete(self, beginning: Event, gtid: Gtid) -> None:
        if gtid.number > self._applied.get(gtid[:2], 0):
            last = self._last.get(gtid.domain)
            if gtid.number != (last.number if last else 0) + 1:
                self.has_holes |= gtid.domain in self._begun
                self.is_detached |= gtid.domain not in self._begun
            self.first, self._last[gtid.domain] = self.first or beginning, gtid
        self._begun.add(gtid.domain)


def _ends_transaction(event: Event, *, standalone: bool) -> bool:
    if event.kind in ("Query", "Query_compressed"):
        return standalone or event.info in ("COMMIT", "ROLLBACK")
    return event.kind in ("Xid", "XA_prepare")

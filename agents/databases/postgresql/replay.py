"""Judges whether a standby replays the WAL that it confirms (sans-I/O).

A standby confirms WAL when it is on its disk. That keeps a write only if the replay can get there.
"""

import sys
from collections import deque
from typing import Final

from agents.keeper.facts import Hold

PAGE_BYTES: Final = 8192
HEADER_BYTES: Final = 16
"""The part of a record's header with its length, its transaction, and the place of the record before it."""
STALL_S: Final = 5.0
"""Time for which the replay has to look for WAL in vain, before that has consequences."""
_PAGE_HEADER_BYTES: Final = 24
_SEGMENT_HEADER_BYTES: Final = 40
_MAX_RECORD_BYTES: Final = 1 << 30
_HOLDS: Final = {
    "RecoveryWalStream": Hold.NO_WAL,
    "RecoveryRetrieveRetryInterval": Hold.NO_WAL,
    "RecoveryPause": Hold.PAUSE,
    "RecoveryApplyDelay": Hold.DELAY,
    "RestoreCommand": Hold.ARCHIVE,
    "RecoveryConflictSnapshot": Hold.READER,
    "RecoveryConflictTablespace": Hold.READER,
}


def hold_of(kind: str, event: str) -> Hold:
    """Translate the wait event of the startup process (PostgreSQL's manual: Wait Event Types)."""
    return Hold.READER if kind in ("Lock", "BufferPin", "Buffer") else _HOLDS.get(event, Hold.NONE)


def next_record(replayed: int, segment_bytes: int) -> int:
    """Return the place of the record that follows the replayed ones."""
    if replayed % PAGE_BYTES:
        return replayed
    return replayed + (_PAGE_HEADER_BYTES if replayed % segment_bytes else _SEGMENT_HEADER_BYTES)


def is_fragment(place: int, header: bytes, received: int) -> bool:
    """Return whether the WAL from a record's place to `received` is only the beginning of that record.

    A primary that crashes can leave one. Nothing in it was acknowledged, and no replay gets past it.
    """
    if received % PAGE_BYTES or len(header) < HEADER_BYTES:
        return False  # A primary divides a record only at the border of a page.
    length, previous = int.from_bytes(header[:4], sys.byteorder), int.from_bytes(header[8:16], sys.byteorder)
    on_one_page = place % PAGE_BYTES + HEADER_BYTES <= PAGE_BYTES
    if length > _MAX_RECORD_BYTES or (on_one_page and not 0 < place - previous <= 2 * _MAX_RECORD_BYTES):
        return False
    borders = (received - 1) // PAGE_BYTES - place // PAGE_BYTES
    # The header of a segment is longer than that of a page, and a segment has at least 128 pages.
    slack = (borders + 127) // 128 * (_SEGMENT_HEADER_BYTES - _PAGE_HEADER_BYTES)
    return length > received - place - borders * _PAGE_HEADER_BYTES - slack


class Replay:
    """Follows the replay of one run of a server.

    `lagging`: it has not replayed what it had `patience_s` ago. `starved`: it has looked for WAL in vain for a while.
    `drained`: it has replayed all that it has. That takes two looks, because one does not read all values at once.
    """

    def __init__(self, patience_s: float) -> None:
        self.lagging = False
        self.starved = False
        self.drained = False
        self._idle_at: int | None = None
        self._patience_s = patience_s
        self._owed: deque[tuple[float, int]] = deque()
        self._waiting: tuple[float, int, bool] | None = None

    def see(self, now_s: float, replayed: int, received: int, hold: Hold, *, unreplayed: bool) -> None:
        """`unreplayed`: it has received more than a fragment beyond `replayed`."""
        idle_at = replayed if hold is Hold.NO_WAL and not unreplayed else None
        self.drained, self._idle_at = idle_at is not None and idle_at == self._idle_at, idle_at
        while self._owed and (not unreplayed or self._owed[0][1] <= replayed):
            self._owed.popleft()
        if unreplayed and (not self._owed or self._owed[-1][1] < received):
            self._owed.append((now_s, received))
        self.lagging = bool(self._owed) and now_s >= self._owed[0][0] + self._patience_s
        if hold in (Hold.READER, Hold.PAUSE, Hold.DELAY):
            self._waiting = None
        elif self._waiting is None or self._waiting[1:] != (replayed, unreplayed):
            self._waiting = now_s, replayed, unreplayed
        self.starved = hold is Hold.NO_WAL and self._waiting is not None and now_s >= self._waiting[0] + STALL_S


class Rereading:
    """Follows a restarted server to the end of the WAL on its disk. Until then, its position is only a lower bound.

    A server that takes no connections never shows that end. So a position that stands for `patience_s` counts, too.
    """

    def __init__(self, patience_s: float) -> None:
        self._patience_s = patience_s
        self._ended = False
        self._moved: tuple[int, float] | None = None

    def goes_on(self, now_s: float, replayed: int, *, ended: bool) -> bool:
        self._ended |= ended
        if self._moved is None or self._moved[0] != replayed:
            self._moved = replayed, now_s
        return not self._ended and now_s < self._moved[1] + self._patience_s

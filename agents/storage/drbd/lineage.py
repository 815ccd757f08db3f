"""Decides whether a copy that returns may have gone back in time, as after a snapshot was put back (sans-I/O).

Theory of operation. DRBD tells copies apart by their *generation*, which changes only when the nodes part. So it takes
an older state of the same generation for the copy that left, and copies only what has changed since. Two further facts
close that gap:

- The last *commit* in the journal of ext4 orders two copies of one generation.
- A node that stops DRBD in good order leaves the *fingerprint* of its disk with its peer. A snapshot of the node cannot
  take that note back. A copy that returns with this fingerprint is the one that left.

A crash leaves no fingerprint, and a snapshot looks like a crash. Such a copy is compared with the one that serves.
Both nodes may judge at the same time. They reach the same result, because neither disk changes before the two connect.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from agents.common.formats.step_values import known

_COMMITS: Final = 1 << 32
"""The numbers of commits begin again after so many."""
IN_FLIGHT: Final = 1
"""So many commits can have reached only one disk at a crash. No client has seen them."""


class Fate(StrEnum):
    TRUSTED = "trusted"
    COMPARE = "compare"
    """It may not serve until all its blocks have been compared with those of the active node."""
    COPY = "copy"
    """It is the older one, and DRBD might let it overwrite the other. It gets a whole copy instead."""
    SPLIT = "split"
    """It has writes that the other one lacked when a person let that serve alone. A person has to choose."""


@dataclass(frozen=True, slots=True)
class Disk:
    """One copy. `ancestors`: its earlier generations. `commit`: None if it has no sound file system.

    `may_be_source`: DRBD would send its blocks to a peer of the same generation, as after the crash of a primary.
    """

    generation: int
    ancestors: Sequence[int] = ()
    commit: int | None = None
    may_be_source: bool = False
    fingerprint: str = ""
    has_parted: bool = False
    """It has begun a generation that its peer does not have."""


@dataclass(frozen=True, slots=True)
class Side:
    """What one node knows.

    `arrived`: the fingerprint with which it has started DRBD; "" if that start has been judged. `peer_left`: the
    fingerprint that the peer has left here. `fork`: its disk when a person let it serve alone. `is_doubted`: it waits
    for a comparison already.
    """

    disk: Disk
    is_primary: bool = False
    is_connected: bool = False
    arrived: str = ""
    peer_left: str = ""
    fork: Disk | None = None
    is_doubted: bool = False

    @classmethod
    def of(cls, answer: Mapping[str, Any]) -> Side:
        disks = {name: answer[name] and known(Disk, answer[name]) for name in ("disk", "fork")}
        found: Side = known(cls, {**answer, **disks})
        return found


def judge(own: Side, peer: Side) -> Fate:
    """Return the fate of the copy `own`. Unless one of the two serves, at least one of them may serve afterwards."""
    if own.is_primary:
        return Fate.TRUSTED
    if peer.fork and not own.is_connected and _lead(own.disk, peer.fork) > 0:
        return Fate.SPLIT
    if not peer.is_primary and own.disk.generation == peer.disk.generation:
        return _judge_in_one_generation(own, peer)
    is_proven = own.arrived in ("", peer.peer_left)
    follows = peer.is_primary or (own.disk.generation in peer.disk.ancestors and not peer.is_doubted)
    return Fate.COMPARE if follows and not is_proven else Fate.TRUSTED


def _judge_in_one_generation(own: Side, peer: Side) -> Fate:
    """Two copies at the same commit prove each other. A doubted peer counts only if it is clearly the newer one."""
    lacking = _lead(peer.disk, own.disk)
    if lacking <= IN_FLIGHT * peer.is_doubted:
        return Fate.TRUSTED
    # A copy that has certainly gone back in time is not left to DRBD's choice of the source.
    is_danger = own.disk.may_be_source or peer.is_doubted or lacking > IN_FLIGHT
    return Fate.COPY if is_danger and not own.is_connected else Fate.COMPARE


def _lead(one: Disk, other: Disk) -> int:
    """Return by how many commits a disk is ahead of another one; 0 if the two cannot be ordered by their commits."""
    if one.generation != other.generation or one.commit is None or other.commit is None:
        return 0
    return (one.commit - other.commit + _COMMITS // 2) % _COMMITS - _COMMITS // 2

"""Decides which peers are alive, as far as this node hears them.

A peer is alive while authentic packets from it arrive within `deadtime`. It is late after `warntime` without one. A new
incarnation ends the old one at once, so a restart is noticed even if it is faster than `deadtime`.

A node that was itself delayed has read nothing in that time, so the silence is its own fault. `excuse` then moves every
deadline far enough into the future for the peers' next heartbeats to arrive. Until then no peer is late, either.
"""

from dataclasses import dataclass
from enum import StrEnum


class Liveness(StrEnum):
    LATE = "late"
    BACK = "back"
    DEAD = "dead"


@dataclass(frozen=True, slots=True)
class Change:
    """A change of a peer's state. `silent_ms` is the time since the last packet from this peer."""

    peer: int
    liveness: Liveness
    silent_ms: int


class Peer:
    """Times of the last heartbeats of a peer that is alive, and the deadline for the next one."""

    __slots__ = ("deadline_ms", "heard_ms", "incarnation", "late", "links", "warn_ms")

    def __init__(self, incarnation: int) -> None:
        self.incarnation = incarnation
        self.heard_ms = 0
        self.deadline_ms = 0
        self.warn_ms = 0
        self.late = False
        self.links: dict[int, int] = {}


class FailureDetector:
    """Decides which peers are alive, late or dead. `due_ms` is when to call `expire`."""

    def __init__(self, warntime_ms: int, deadtime_ms: int) -> None:
        self._warntime_ms = warntime_ms
        self._deadtime_ms = deadtime_ms
        self.alive: dict[int, Peer] = {}
        self.due_ms: int | None = None

    def retime(self, warntime_ms: int, deadtime_ms: int, now_ms: int) -> None:
        """Use other limits from now on. The silence of a peer until now does not count."""
        self._warntime_ms, self._deadtime_ms = warntime_ms, deadtime_ms
        for peer in self.alive.values():
            peer.deadline_ms = now_ms + deadtime_ms
            peer.warn_ms = now_ms + warntime_ms
        self.due_ms = now_ms if self.alive else None

    def heard(self, peer_id: int, incarnation: int, link: int, now_ms: int) -> Change | None:
        """Record that a packet of a peer arrived. Return a change if the peer was late.

        The caller first handles a new incarnation (see `forget`).
        """
        peer = self.alive.get(peer_id)
        if peer is None:
            peer = self.alive[peer_id] = Peer(incarnation)
        silent_ms = now_ms - peer.heard_ms
        peer.heard_ms = now_ms
        peer.deadline_ms = now_ms + self._deadtime_ms
        peer.warn_ms = now_ms + self._warntime_ms
        peer.links[link] = now_ms
        if self.due_ms is None:
            self.due_ms = now_ms + self._warntime_ms
        if peer.late:
            peer.late = False
            return Change(peer_id, Liveness.BACK, silent_ms)
        return None

    def heard_in_time(self, peer_id: int, incarnation: int, link: int, now_ms: int) -> bool:
        """Do the same as `heard` for a peer that is alive and not late.

        Otherwise do nothing and return False.
        """
        peer = self.alive.get(peer_id)
        if peer is None or peer.late or peer.incarnation != incarnation:
            return False
        peer.heard_ms = now_ms
        peer.deadline_ms = now_ms + self._deadtime_ms
        peer.warn_ms = now_ms + self._warntime_ms
        peer.links[link] = now_ms
        return True

    def in_time(self, now_ms: int, next_ms: int) -> bool:
        """Return whether no peer is late or dead. If so, `expire` is not needed before `next_ms` or `due_ms`."""
        if self.due_ms is None or self.due_ms > next_ms:
            return True
        soonest_ms = min(
            [peer.warn_ms if peer.warn_ms < peer.deadline_ms else peer.deadline_ms for peer in self.alive.values()],
            default=None,
        )
        if soonest_ms is not None and soonest_ms <= now_ms:
            return False
        self.due_ms = soonest_ms
        return True

    def forget(self, peer_id: int) -> None:
        """Forget an incarnation of a peer that has ended."""
        self.alive.pop(peer_id, None)

    def late(self) -> tuple[int, ...]:
        """Return the peers that have been silent for `warntime`."""
        for peer in self.alive.values():
            if peer.late:
                return tuple(sorted(peer_id for peer_id, each in self.alive.items() if each.late))
        return ()

    def silent_ms(self, now_ms: int) -> int:
        """Return the longest silence of a peer that counts as alive. Silence that `excuse` has excused is included."""
        return max((now_ms - peer.heard_ms for peer in self.alive.values()), default=0)

    def excuse(self, until_ms: int) -> None:
        """Let no peer be late or dead before `until_ms`, because this node was delayed."""
        for peer in self.alive.values():
            peer.deadline_ms = max(peer.deadline_ms, until_ms)
            peer.warn_ms = max(peer.warn_ms, until_ms)

    def expire(self, now_ms: int) -> list[Change]:
        """Return the peers that became late or dead, and forget the dead ones. Sets the next `due_ms`."""
        changes: list[Change] = []
        soonest_ms: int | None = None
        for peer_id, peer in list(self.alive.items()):
            silent_ms = now_ms - peer.heard_ms
            if now_ms >= peer.deadline_ms:
                del self.alive[peer_id]
                if not peer.late:  # nobody dies without having been late, however rarely this node looks
                    changes.append(Change(peer_id, Liveness.LATE, silent_ms))
                changes.append(Change(peer_id, Liveness.DEAD, silent_ms))
                continue
            if not peer.late and now_ms >= peer.warn_ms:
                peer.late = True
                changes.append(Change(peer_id, Liveness.LATE, silent_ms))
            due_ms = peer.warn_ms
            if peer.late or peer.deadline_ms < due_ms:
                due_ms = peer.deadline_ms
            if soonest_ms is None or due_ms < soonest_ms:
                soonest_ms = due_ms
        self.due_ms = soonest_ms
        return changes

"""Measures each link to every other node: state, loss and round trip, from the heartbeats themselves.

A heartbeat begins with reports about some of the other nodes, in turn:

    1  number of reports
    per report:
    1  node id
    8  newest sequence number that has arrived from this node on this link
    4  microseconds since its arrival
    2  packets of this node that were lost, in thousandths
    1  flags: 1 = its group packets arrive

A node learns three things from reports about itself: the duration from a packet to its answer, the part of its packets
that is lost, and whether its multicast or broadcast packets arrive. It counts the losses in the other direction itself.
No packets are sent only for the measurement.

A link to a node is *up* while packets arrive over it, *late* after `warntime`, and *down* after `deadtime`. These are
the terms and times for nodes, but the state of a link does not change the membership. If the packets to a multicast or
broadcast group do not reach a node in both directions, and the configuration permits it, `needs_unicast` names the
node. It then also gets unicast packets, while the packets to the group continue.

This module has no I/O and no clock. Times are microseconds of one monotonic clock.
"""

import struct
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from messaging.effects import Level, Report
from messaging.errors import Malformed
from messaging.links.flaps import Flaps

REPORTS = 4
"""Number of reports in one heartbeat. With 32 nodes, every eighth heartbeat has a report about a certain node."""

_REPORT = struct.Struct(">BQIHB")
_GROUP_ARRIVES = 1
_RING = 256
_MAX_HOLD_US = 0xFFFFFFFF
SMOOTHING = 8
"""A new round trip moves the mean by the difference divided by this number (as in RFC 6298)."""

MAX_REPORTS_BYTES = 1 + REPORTS * _REPORT.size


NO_PRIORITIES: Mapping[int, int] = {}


class LinkState(StrEnum):
    NEVER = "never heard"
    UP = "up"
    LATE = "late"
    DOWN = "down"


@dataclass(slots=True)
class _Path:
    """The state of one link to one peer. A time of 0 means never."""

    heard_us: int = 0
    newest: int = 0
    newest_us: int = 0
    group_us: int = 0
    group_there_us: int = 0
    rtt_us: int | None = None
    loss_there: int | None = None
    state: LinkState = LinkState.NEVER
    by_unicast: bool = False
    up_us: int = 0
    """Time at which the link came up. Reports about a group are complete only a moment later."""
    flaps: Flaps = field(default_factory=Flaps)


class LinkMonitor:
    """Measures all links of one node.

    `links`: the other nodes on each link. `groups`: the numbers of the links that use multicast or broadcast.
    """

    def __init__(
        self,
        node_id: int,
        names: dict[int, str],
        links: Sequence[Sequence[int]],
        groups: Iterable[int],
        warntime_ms: int,
        deadtime_ms: int,
    ) -> None:
        self._me = node_id
        self._groups = frozenset(groups)
        self.retime(warntime_ms, deadtime_ms)
        self._paths: dict[tuple[int, int], _Path] = {}
        self._sent: list[list[tuple[int, int]]] = []
        self.relist(names, links)

    def retime(self, warntime_ms: int, deadtime_ms: int) -> None:
        self._warntime_us = warntime_ms * 1000
        self._deadtime_us = deadtime_ms * 1000

    def relink(self, names: dict[int, str], links: Sequence[Sequence[int]], groups: Iterable[int]) -> None:
        """Watch other links from now on.

        The measurements of a link number are kept at first. New ones replace them soon.
        """
        self._groups = frozenset(groups)
        self.relist(names, links)

    def relist(self, names: dict[int, str], links: Sequence[Sequence[int]]) -> None:
        """Replace the list of the cluster's nodes. Keep the measurements of nodes that stay."""
        self._names = names
        self._on = [sorted(peers) for peers in links]
        paths = [(link, peer) for link, peers in enumerate(self._on) for peer in peers]
        self._paths = {path: self._paths.get(path) or _Path() for path in paths}
        self._turn = [0] * len(links)
        self._sent = [*self._sent[: len(links)], *([(0, 0)] * _RING for _ in links[len(self._sent) :])]

    # --- what goes out and comes in

    def reports(self, link: int, sequence: int, losses: dict[int, int], now_us: int) -> bytes:
        """Return the reports for the heartbeat with this sequence number.

        `losses`: the packet loss from each peer that `due` has named, in thousandths.
        """
        self._sent[link][sequence % _RING] = (sequence, now_us)
        told = []
        for peer in self.due(link):
            path = self._paths[link, peer]
            silent_us = now_us - path.heard_us
            if not path.heard_us or silent_us > self._deadtime_us:
                told.append(_REPORT.pack(peer, 0, 0, 0, 0))
                continue
            flags = _GROUP_ARRIVES if self._fresh(path.group_us, now_us) else 0
            hold_us = min(max(0, now_us - path.newest_us), _MAX_HOLD_US)
            told.append(_REPORT.pack(peer, path.newest, hold_us, losses.get(peer, 0), flags))
        if told:
            self._turn[link] = (self._turn[link] + len(told)) % len(self._on[link])
        return bytes([len(told)]) + b"".join(told)

    def due(self, link: int) -> Sequence[int]:
        """Return the peers on which the next heartbeat on a link reports."""
        start = self._turn[link]
        turned = self._on[link][start:] + self._on[link][:start]
        return turned[:REPORTS]

    def arrived(self, link: int, peer: int, sequence: int, data: bytes, by_group: bool, now_us: int) -> bytes:
        """Read the reports at the start of a packet, and return the rest. Raise Malformed if they are invalid."""
        path = self._paths.get((link, peer))
        if path is None or not data or len(data) < 1 + data[0] * _REPORT.size:
            raise Malformed("a heartbeat without its reports")
        lost, silent_us = sequence - path.newest - 1, now_us - path.heard_us
        # Without a silence, this node's own buffer has overflowed, or packets have overtaken each other.
        if path.newest and lost > 0 and silent_us > self._warntime_us // 2:
            path.flaps.on_gap(sequence, lost, silent_us, now_us)
        path.heard_us = now_us
        if sequence > path.newest or path.newest_us < now_us - self._deadtime_us:
            path.newest, path.newest_us = sequence, now_us
        if by_group:
            path.group_us = now_us
        end = 1 + data[0] * _REPORT.size
        for at in range(1, end, _REPORT.size):
            if data[at] == self._me:
                self._learn(link, path, data, at, now_us)
        return data[end:]

    def _learn(self, link: int, path: _Path, data: bytes, at: int, now_us: int) -> None:
        _, newest, hold_us, loss, flags = _REPORT.unpack_from(data, at)
        path.group_there_us = now_us if flags & _GROUP_ARRIVES else 0
        path.loss_there = loss if newest else 1000
        sequence, sent_us = self._sent[link][newest % _RING]
        if not newest or sequence != newest:
            return
        taken_us = now_us - sent_us - hold_us
        if taken_us >= 0:
            path.rtt_us = taken_us if path.rtt_us is None else path.rtt_us + (taken_us - path.rtt_us) // SMOOTHING

    def restarted(self, peer: int) -> None:
        """Expect the sequence numbers of a peer to start again, because it has a new incarnation."""
        for (_, other), path in self._paths.items():
            if other == peer:
                path.newest = path.newest_us = 0
                path.flaps = Flaps()

    # --- what follows from it

    def _fresh(self, since_us: int, now_us: int, rounds: int = 1) -> bool:
        return since_us > 0 and now_us - since_us <= rounds * self._warntime_us

    def needs_unicast(self, link: int, now_us: int) -> list[int]:
        """Return the peers that seem not to receive packets to the group of this link."""
        if link not in self._groups:
            return []
        rounds = 1 + (len(self._on[link]) - 1) // REPORTS  # number of reports that cover all peers
        return [
            peer
            for peer in self._on[link]
            if not (
                self._fresh((path := self._paths[link, peer]).group_us, now_us)
                and self._fresh(path.group_there_us, now_us, rounds)
            )
        ]

    def fresh_links(self, peer: int, now_us: int, priorities: Mapping[int, int] = NO_PRIORITIES) -> list[int]:
        """Return the links over which a peer is heard, the best first.

        Links without a recent loss come first, then those with a high priority, then the configured order decides.
        """
        heard = [
            (now_us - path.heard_us > self._warntime_us // 2, -priorities.get(link, 0), link)
            for (link, other), path in self._paths.items()
            if other == peer and self._fresh(path.heard_us, now_us)
        ]
        return [link for *_, link in sorted(heard)]

    def is_calm(self, now_us: int) -> bool:
        """Return whether all peers were up on all their links at the last review, and still are."""
        since_us = now_us - self._warntime_us
        return all(path.state is LinkState.UP and path.heard_us >= since_us for path in self._paths.values())

    def is_sound(self, now_us: int) -> bool:
        """Return whether no link to a peer is silent, flaps, or needs unicast packets in place of its group."""
        paths = self._paths.values()
        return self.is_calm(now_us) and not any(each.by_unicast or each.flaps.status(now_us) for each in paths)

    def review(self, now_us: int, fallback: Iterable[int]) -> list[Report]:
        """Update the state of all links, and return log messages about changes.

        `fallback`: links on which nodes that the group does not reach may get unicast packets.
        """
        told: list[Report] = []
        alive = {peer for (_, peer), path in self._paths.items() if self._judge(path, now_us) is LinkState.UP}
        permitted = set(fallback)
        for link, peers in enumerate(self._on):
            beside = set(self.needs_unicast(link, now_us)) if link in permitted else set()
            for peer in peers:
                path = self._paths[link, peer]
                told += self._note(link, peer, path, now_us, peer in alive)
                settled = path.state is LinkState.UP and now_us - path.up_us > 2 * self._warntime_us
                by_unicast = peer in beside and settled
                if by_unicast != path.by_unicast:
                    path.by_unicast = by_unicast
                    told.append(self._fallback_report(link, peer, by_unicast))
        return told

    def _judge(self, path: _Path, now_us: int) -> LinkState:
        if not path.heard_us:
            return LinkState.NEVER
        silent_us = now_us - path.heard_us
        if silent_us <= self._warntime_us:
            return LinkState.UP
        return LinkState.LATE if silent_us <= self._deadtime_us else LinkState.DOWN

    def _note(self, link: int, peer: int, path: _Path, now_us: int, alive: bool) -> list[Report]:
        before, path.state = path.state, self._judge(path, now_us)
        if before is path.state:
            return []
        name = self._names[peer]
        if path.state is LinkState.UP and before is not LinkState.LATE:
            path.up_us = now_us
        if path.state is LinkState.DOWN and alive:  # the membership reports a node that is silent on all links
            silent_ms = (now_us - path.heard_us) // 1000
            text = f"link {link} to node {name} is down: silent for {silent_ms} ms; other links go on"
            return [Report(Level.WARNING, text)]
        if path.state is LinkState.UP and before in (LinkState.DOWN, LinkState.NEVER):
            return [Report(Level.INFO, f"link {link} to node {name} is up")]
        return []

    def _fallback_report(self, link: int, peer: int, by_unicast: bool) -> Report:
        name = self._names[peer]
        if by_unicast:
            text = f"link {link}: the group does not work both ways with node {name}; it gets unicast packets instead"
            return Report(Level.WARNING, text)
        return Report(Level.INFO, f"link {link}: the group reaches node {name} again")

    def status(self, link: int, losses: dict[int, int], now_us: int) -> list[dict[str, object]]:
        """Return the state of a link to each peer, for `query("links")`.

        Loss is in percent, and the round trip in milliseconds. None means unknown.
        """
        answer: list[dict[str, object]] = []
        for peer in self._on[link]:
            path = self._paths[link, peer]
            state = self._judge(path, now_us)
            there = state is LinkState.UP and path.loss_there is not None
            answer.append(
                {
                    "id": peer,
                    "name": self._names[peer],
                    "state": state.value,
                    "silent_ms": None if not path.heard_us else (now_us - path.heard_us) // 1000,
                    "loss_in": losses.get(peer, 0) / 10 if state is LinkState.UP else None,
                    "loss_out": (path.loss_there or 0) / 10 if there else None,
                    "rtt_ms": None if path.rtt_us is None or state is not LinkState.UP else path.rtt_us / 1000,
                    "by_unicast": path.by_unicast,
                    "flapping": path.flaps.status(now_us),
                }
            )
        return answer

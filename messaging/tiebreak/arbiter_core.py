"""Decides when a node reports to the network arbiter, and how long an answer is valid. No I/O.

A node has one report on its way at a time. It sends the next one an interval after the answer, or at once if it is
asked to check. A grant is valid from the moment when its report was *sent*. The arbiter counts from its answer, and one
interval longer. So the grant has ended here before the arbiter gives the vote to others. The core of the node gets the
grant with its end and its nodes, and counts it only while all of these are in the node's own part.

If no answer comes for as long as a grant would be valid, the connection is replaced. A node that leaves, or that
returns after it was killed, reports this and waits until the others have the vote that they will need without it.
"""

from dataclasses import dataclass, replace

from messaging.arbiter.protocol import VERSION, Hello, Report, Verdict
from messaging.config import MessagingConfig
from messaging.quorum.preference import Prefer
from messaging.tiebreak import Surroundings
from messaging.types import Member


@dataclass(frozen=True, slots=True)
class Send:
    report: Report


@dataclass(frozen=True, slots=True)
class Granted:
    """The arbiter's vote until this time. It counts for parts that contain all these nodes."""

    until_ms: int
    members: frozenset[int]


@dataclass(frozen=True, slots=True)
class Reconnect:
    """Close this connection, which is useless now, and open a new one."""

    why: str


Effect = Send | Granted | Reconnect


class ArbiterClient:
    """A node's side of the network arbiter: when to report, and how long an answer is valid.

    `due_ms` is when to call `tick`, if nothing happens before.
    """

    def __init__(self, config: MessagingConfig, me: Member) -> None:
        rules = config.quorum.tie_breaker
        self.interval_ms = rules.interval_ms
        self.lease_ms = (rules.tko - 1) * rules.interval_ms
        # All evidence has expired one deadtime earlier. The second deadtime lets the others ask once more.
        self.hand_over_ms = rules.tko * rules.interval_ms + 2 * config.timers.deadtime_ms
        self.hello = Hello(
            version=VERSION,
            cluster=config.cluster,
            node_id=me.node_id,
            name=me.name,
            incarnation=me.incarnation,
            stale_ms=rules.tko * rules.interval_ms,
            deadtime_ms=config.timers.deadtime_ms,
            prefer=Prefer(rules.prefer),
            votes=tuple((node.node_id, node.votes) for node in config.nodes),
        )
        self.connected = False
        self.leaving = False
        self.followed = False
        self.others_leaving: frozenset[int] = frozenset()
        self.until_ms = 0
        self.members: frozenset[int] = frozenset()
        self.weights: dict[int, int] = {}
        self.reason = "not connected"
        self.due_ms: int | None = None
        self._sequence = 0
        self._sent_ms: int | None = None

    def relist(self, config: MessagingConfig) -> None:
        """Replace the list of the cluster's nodes in the next greeting."""
        self.hello = replace(self.hello, votes=tuple((node.node_id, node.votes) for node in config.nodes))

    def on_connected(self, now_ms: int) -> None:
        """Make the first report due, after the greeting."""
        self.connected = True
        self.reason = "connected"
        self._sent_ms = None
        self.due_ms = now_ms

    def on_disconnected(self, why: str) -> None:
        """Store why the connection ended. A vote that the arbiter has granted stays valid until its end."""
        self.connected = False
        self.reason = why
        self.others_leaving = frozenset()
        self.due_ms = self._sent_ms = None

    def ask(self, now_ms: int) -> None:
        """Send a report of the present state at once, even if another one is on its way."""
        if self.connected:
            self._sent_ms = None
            self.due_ms = now_ms

    def leave(self, now_ms: int) -> None:
        """Report at once that this node leaves. Only answers to this report and later ones can set `followed`."""
        self.leaving, self.followed = True, False
        self.ask(now_ms)

    def stay(self) -> None:
        """Take part in the vote again from the next report on."""
        self.leaving = False

    def tick(self, around: Surroundings, now_ms: int) -> list[Effect]:
        """Send a report if it is due, or give up waiting for an answer. `around` is the state of the cluster without
        `others_leaving`.
        """
        if not self.connected or self.due_ms is None or now_ms < self.due_ms:
            return []
        if self._sent_ms is not None:
            return [Reconnect(f"no answer for {now_ms - self._sent_ms} ms")]
        self._sequence += 1
        self._sent_ms = now_ms
        self.due_ms = now_ms + self.lease_ms
        report = Report(
            sequence=self._sequence,
            part=tuple(sorted(around.part)),
            needs=around.needs and not self.leaving,
            view=tuple(member.node_id for member in around.members),
            leaving=self.leaving,
            weight=around.weight,
        )
        return [Send(report)]

    def on_verdict(self, verdict: Verdict, now_ms: int) -> list[Effect]:
        """Handle an answer of the arbiter. Ignore it if it is not the answer to the last report."""
        if self._sent_ms is None or verdict.sequence != self._sequence:
            return []
        sent_ms, self._sent_ms = self._sent_ms, None
        self.due_ms = max(now_ms, sent_ms + self.interval_ms)
        leaving = frozenset(verdict.leaving) - {self.hello.node_id}
        if leaving != self.others_leaving:
            self.others_leaving = leaving
            self.due_ms = now_ms
        self.followed = verdict.followed
        self.reason = verdict.reason
        self.weights = dict(verdict.weights)
        until_ms = sent_ms + self.lease_ms
        if not verdict.grant or now_ms >= until_ms:
            return []
        self.until_ms, self.members = until_ms, frozenset(verdict.part)
        return [Granted(until_ms, self.members)]

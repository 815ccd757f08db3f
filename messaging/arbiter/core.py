"""Decides which part of a split cluster gets the arbiter's vote. It has no I/O.

The arbiter has one vote for each cluster. It gives this vote to a *part*: a set of nodes that hear each other. Such a
*grant* is for exactly these nodes. A node counts its grant only while all nodes of the grant are in its own part, and
only until the grant ends by the node's own clock. The node renews its grant all the time.

There are never two winners, for three reasons:

  1. **Grants that count at the same time have a node in common.** The arbiter gives a grant only if the new part shares
     a node with each grant that may still count somewhere. A node that counts a grant has all nodes of the grant in its
     part. So two parts that have the vote at the same time share a node. They cannot be the two halves of a split.
  2. The arbiter never takes a grant back. It assumes that a grant counts for `stale_ms` after the last answer that gave
     or renewed it. The node counts from the time of its *request*, and for one interval less. If other members of a
     view depend on the node's grant, the arbiter adds the cluster's deadtime. They may need this time to notice that
     the node is gone.
  3. The arbiter stores a grant on stable storage before it answers. After a restart, all stored grants count for their
     full time again. If the arbiter finds no record of a cluster (a new arbiter, a lost disk), it gives no vote until
     every unknown grant must have ended.

The arbiter compares only durations, never the clocks of two machines. `stale_ms` has one interval of margin for clocks
that run at different speeds.

If several parts could win, the part that has the vote keeps it while it asks for it. Otherwise `preference.preferred`
chooses one of the parts that contend. A part contends if its connected nodes all report this same part, and need the
vote. While connected nodes contradict each other, the arbiter waits for half of `stale_ms`. Then it decides anyway.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from messaging.arbiter.protocol import VERSION, Hello, Message, Refused, Report, Verdict
from messaging.quorum.preference import Contender, Prefer, preferred

PATIENCE_PARTS = 2
"""While nodes contradict each other, the arbiter waits for `stale_ms` divided by this number. Then it decides."""

MAX_NODES = 64


@dataclass(frozen=True, slots=True)
class Kept:
    """A vote as it is stored on disk. `hold_ms`: how long it may be valid after the last answer."""

    grant: int
    part: tuple[int, ...]
    hold_ms: int


@dataclass(frozen=True, slots=True)
class Record:
    """The part of a cluster's state that survives a restart."""

    last_grant: int = 0
    grants: tuple[Kept, ...] = ()


@dataclass(frozen=True, slots=True)
class Persist:
    """Write a record to stable storage before the next effect."""

    cluster: str
    record: Record


@dataclass(frozen=True, slots=True)
class Answer:
    connection: int
    message: Message


@dataclass(frozen=True, slots=True)
class Close:
    connection: int


@dataclass(frozen=True, slots=True)
class Say:
    text: str


Effect = Persist | Answer | Close | Say


@dataclass(slots=True)
class Grant:
    """A vote that the arbiter has given to `part`. Its nodes may rely on it until `until_ms`."""

    number: int
    part: frozenset[int]
    hold_ms: int
    until_ms: int


@dataclass(slots=True)
class Voter:
    """A connected node, with its last report.

    `told`: the leaving nodes in the last answer to this node. `knows`: those in the answer before its last report.
    """

    connection: int
    hello: Hello
    report: Report | None = None
    heard_ms: int = 0
    told: frozenset[int] = frozenset()
    knows: frozenset[int] = frozenset()


@dataclass(slots=True)
class Docket:
    """One cluster's state.

    `worst_until_ms`: until this time, a vote of which the arbiter has no record may be valid.
    """

    name: str
    last_grant: int = 0
    grants: dict[int, Grant] = field(default_factory=dict)
    voters: dict[int, Voter] = field(default_factory=dict)
    worst_until_ms: int | None = None
    unsettled: dict[frozenset[int], tuple[int, int]] = field(default_factory=dict)
    """For each part that asked while nodes contradicted each other: the time of its first and last request."""
    votes: dict[int, int] = field(default_factory=dict)
    prefer: Prefer = Prefer.LOWEST


class Arbiter:
    """The state of all clusters of one arbiter. Its methods return effects, which the caller executes in order."""

    def __init__(self, records: Mapping[str, Record], now_ms: int) -> None:
        self._dockets: dict[str, Docket] = {}
        self._connections: dict[int, tuple[str, int]] = {}
        for name, record in records.items():
            docket = self._dockets[name] = Docket(name, record.last_grant, worst_until_ms=now_ms)
            for kept in record.grants:
                grant = Grant(kept.grant, frozenset(kept.part), kept.hold_ms, now_ms + kept.hold_ms)
                docket.grants[kept.grant] = grant

    # --- connections

    def on_hello(self, connection: int, hello: Hello, now_ms: int) -> list[Effect]:
        """Register a node that has connected. Its right to speak for the cluster was checked before."""
        if connection in self._connections:
            return [Close(connection), *self.on_closed(connection)]  # the client has identified itself
        refusal = _refusal(hello)
        docket = self._dockets.setdefault(hello.cluster, Docket(hello.cluster))
        known = docket.voters.get(hello.node_id)
        if not refusal and known is not None and known.hello.incarnation > hello.incarnation:
            refusal = f"node {hello.name} has restarted and connected again"
        if refusal:
            return [
                Answer(connection, Refused(refusal)),
                Close(connection),
                Say(f"{hello.cluster}: refused: {refusal}"),
            ]
        effects: list[Effect] = []
        if known is not None:
            self._connections.pop(known.connection, None)
            effects.append(Close(known.connection))
        docket.voters[hello.node_id] = Voter(connection, hello, None, now_ms)
        docket.votes = dict(hello.votes)
        docket.prefer = hello.prefer
        if docket.worst_until_ms is None:
            docket.worst_until_ms = now_ms + hello.stale_ms + hello.deadtime_ms
        self._connections[connection] = (hello.cluster, hello.node_id)
        return [*effects, Say(f"{hello.cluster}: node {hello.name} is connected")]

    def on_closed(self, connection: int) -> list[Effect]:
        """Forget a connection that ended. Grants stay valid until their end."""
        cluster, node_id = self._connections.pop(connection, ("", 0))
        if not cluster:
            return []
        voter = self._dockets[cluster].voters.pop(node_id)
        return [Say(f"{cluster}: node {voter.hello.name} is not connected any more")]

    def drop_cluster(self, cluster: str) -> list[Effect]:
        """Close the connections of a cluster that may not use the arbiter any more."""
        docket = self._dockets.get(cluster)
        effects: list[Effect] = []
        for voter in list(docket.voters.values()) if docket else []:
            effects += [Close(voter.connection), *self.on_closed(voter.connection)]
        return effects

    # --- reports

    def on_report(self, connection: int, report: Report, now_ms: int) -> list[Effect]:
        """Answer a report. Ignore it if the node has a newer connection."""
        cluster, node_id = self._connections.get(connection, ("", 0))
        if not cluster:
            return [Close(connection)]
        docket = self._dockets[cluster]
        voter = docket.voters[node_id]
        if node_id not in report.part:
            return [Answer(connection, Refused("a part without the node that reports it")), Close(connection)]
        if _begins_to_leave(voter.report, report):
            for other in docket.voters.values():
                other.told, other.knows = other.told - {node_id}, other.knows - {node_id}
        voter.report, voter.heard_ms = report, now_ms
        docket.grants = {number: grant for number, grant in docket.grants.items() if now_ms < grant.until_ms}
        leaving = tuple(sorted(each for each, other in docket.voters.items() if other.report and other.report.leaving))
        voter.knows, voter.told = voter.told, frozenset(leaving)
        if report.leaving:
            followed = self._members_know(docket, node_id, report.view, now_ms)
            followed = followed and self._followed(docket, node_id, now_ms)
            return [Answer(connection, Verdict(report.sequence, 0, (), "it leaves", leaving, followed))]
        number, reason, effects = self._decide(docket, voter, report, now_ms)
        part = tuple(sorted(docket.grants[number].part)) if number else ()
        verdict = Verdict(report.sequence, number, part, reason, leaving, weights=_weights(docket))
        return [*effects, Answer(connection, verdict)]

    def _decide(self, docket: Docket, voter: Voter, report: Report, now_ms: int) -> tuple[int, str, list[Effect]]:
        """Return the number of the vote (0: none), the reason, and the effects that must come before the answer."""
        part = frozenset(report.part)
        if not report.needs:
            return 0, "the vote is not needed", []
        hold_ms = voter.hello.stale_ms
        if len(part) > 1 or len(report.view) > 1:
            hold_ms += voter.hello.deadtime_ms
        held = _held(docket, voter.hello.node_id, part)
        if held is not None:
            return self._renew(docket, held, hold_ms, now_ms)
        if docket.worst_until_ms is not None and now_ms < docket.worst_until_ms:
            return 0, "the arbiter has no record of this cluster yet: an earlier one's vote may still count", []
        blocking = [grant for grant in docket.grants.values() if not grant.part & part]
        if blocking:
            return 0, f"the vote is with {self._names(docket, blocking[0].part)}", []
        reason = self._contest(docket, part, now_ms)
        if reason:
            return 0, reason, []
        docket.last_grant += 1
        grant = Grant(docket.last_grant, part, hold_ms, now_ms + hold_ms)
        docket.grants[grant.number] = grant
        docket.unsettled.clear()
        said = f"{docket.name}: the vote goes to {self._names(docket, part)} (grant {grant.number})"
        return grant.number, "the vote is here", [self._record(docket), Say(said)]

    def _renew(self, docket: Docket, grant: Grant, hold_ms: int, now_ms: int) -> tuple[int, str, list[Effect]]:
        effects: list[Effect] = []
        if hold_ms > grant.hold_ms:
            grant.hold_ms = hold_ms
            effects = [self._record(docket)]
        grant.until_ms = max(grant.until_ms, now_ms + hold_ms)
        return grant.number, "the vote is here", effects

    def _record(self, docket: Docket) -> Persist:
        kept = tuple(Kept(each.number, tuple(sorted(each.part)), each.hold_ms) for each in docket.grants.values())
        return Persist(docket.name, Record(docket.last_grant, kept))

    def _contest(self, docket: Docket, part: frozenset[int], now_ms: int) -> str:
        """Decide whether this part may get the vote while no other part has it.

        Return the reason for a refusal, or "" if the part gets the vote.
        """
        reports = self._live(docket, now_ms)
        stale_ms = max(voter.hello.stale_ms for voter in docket.voters.values())
        # The other nodes must agree, too. A side whose reports still differ may be the one that wins.
        settled = all(
            frozenset(reports[other].part) == frozenset(report.part)
            for report in reports.values()
            for other in report.part
            if other in reports
        )
        if settled:
            docket.unsettled.pop(part, None)
        else:
            since_ms, last_ms = docket.unsettled.get(part, (now_ms, now_ms))
            if now_ms - last_ms >= stale_ms:  # this side had stopped asking
                since_ms = now_ms
            docket.unsettled[part] = (since_ms, now_ms)
            if now_ms - since_ms < stale_ms // PATIENCE_PARTS:
                return "nodes that are connected do not agree yet on who hears whom"
        sides = {part: self._contender(docket, part, reports)}
        for report in reports.values():
            other = frozenset(report.part)
            agreed = all(frozenset(reports[each].part) == other for each in other if each in reports)
            if report.needs and agreed and not other & part and self._open_to(docket, other):
                sides[other] = self._contender(docket, other, reports)
        winner = preferred(sides.values(), docket.prefer)
        if winner is not None and winner.members != part:
            return f"{self._names(docket, winner.members)} goes first ({docket.prefer.value})"
        return ""

    def _open_to(self, docket: Docket, part: frozenset[int]) -> bool:
        return all(grant.part & part for grant in docket.grants.values())

    def _live(self, docket: Docket, now_ms: int) -> dict[int, Report]:
        """Return the reports of the connected nodes that are not leaving."""
        return {
            node_id: voter.report
            for node_id, voter in docket.voters.items()
            if voter.report is not None and not voter.report.leaving and now_ms - voter.heard_ms < voter.hello.stale_ms
        }

    def _contender(self, docket: Docket, part: frozenset[int], reports: Mapping[int, Report]) -> Contender:
        votes = sum(docket.votes.get(node_id, 0) for node_id in part)
        return Contender(part, votes, sum(reports[each].weight for each in part if each in reports))

    def _members_know(self, docket: Docket, leaver: int, view: tuple[int, ...], now_ms: int) -> bool:
        """Return whether the other members of the leaver's view have reported since they were told that it leaves.

        An older report may be from the member's start. It does not show whether the member needs the vote.
        """
        return all(
            leaver in voter.knows
            for node_id, voter in docket.voters.items()
            if node_id != leaver and node_id in view and now_ms - voter.heard_ms < voter.hello.stale_ms
        )

    def _followed(self, docket: Docket, leaver: int, now_ms: int) -> bool:
        """Return whether the others know that this node leaves, and have the vote if they need it."""
        others = self._live(docket, now_ms)
        asking = [frozenset(report.part) for report in others.values() if report.needs]
        unaware = any(leaver in report.part for report in others.values())
        unaware = unaware or any(voter.report is None for voter in docket.voters.values())
        return not unaware and all(any(grant.part <= part for grant in docket.grants.values()) for part in asking)

    # --- for people

    def _names(self, docket: Docket, part: frozenset[int]) -> str:
        known = {node_id: voter.hello.name for node_id, voter in docket.voters.items()}
        return " ".join(known.get(node_id, f"node {node_id}") for node_id in sorted(part))

    def status(self, now_ms: int) -> dict[str, object]:
        """Return what `vigil-arbiter status` shows."""
        answer: dict[str, object] = {}
        for name, docket in sorted(self._dockets.items()):
            live = self._live(docket, now_ms)
            answer[name] = {
                "nodes": {
                    voter.hello.name: {
                        "id": node_id,
                        "heard_ms_ago": now_ms - voter.heard_ms,
                        "live": node_id in live,
                        "part": list(voter.report.part) if voter.report else [],
                        "needs": bool(voter.report and voter.report.needs),
                    }
                    for node_id, voter in sorted(docket.voters.items())
                },
                "votes_given": [
                    {"grant": each.number, "part": sorted(each.part), "counts_for_ms": each.until_ms - now_ms}
                    for each in docket.grants.values()
                    if now_ms < each.until_ms
                ],
                "prefer": docket.prefer.value,
            }
        return answer


def _begins_to_leave(before: Report | None, report: Report) -> bool:
    """Return whether a node reports a new leave. It also reports a leave at its start, but without a view."""
    return report.leaving and (before is None or not before.leaving or not before.view)


def _held(docket: Docket, node_id: int, part: frozenset[int]) -> Grant | None:
    """Return the vote to renew: the one for exactly this part, or else for a smaller part that contains the node."""
    fitting = [grant for grant in docket.grants.values() if node_id in grant.part and grant.part <= part]
    return max(fitting, key=lambda grant: (len(grant.part), grant.number), default=None)


def _weights(docket: Docket) -> tuple[tuple[int, int], ...]:
    """Return the weights of the nodes, so that each node can forecast the winner."""
    if docket.prefer is not Prefer.RESOURCES:
        return ()
    return tuple((node_id, voter.report.weight) for node_id, voter in sorted(docket.voters.items()) if voter.report)


def _refusal(hello: Hello) -> str:
    if hello.version != VERSION:
        return f"protocol version {hello.version}; this arbiter speaks {VERSION}"
    if hello.node_id not in dict(hello.votes):
        return f"node id {hello.node_id} is not one of its cluster's nodes"
    if len(hello.votes) > MAX_NODES:
        return f"more than {MAX_NODES} nodes"
    return ""

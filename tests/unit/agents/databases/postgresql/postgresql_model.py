"""A model of nodes, their cluster and PostgreSQL around `agents.keeper.rules`.

A seed chooses the events. Any fault can come between two steps of a keeper. The cluster asks any node to become the
primary, as a wrong constraint would. One node of a pair always has quorum. The judge is the set of acknowledged writes.
"""

import itertools
import random
from dataclasses import dataclass, field

from agents.common.formats.replication_record import PROMOTABLE, ReplicationRecord
from agents.databases.postgresql import promotion_origin
from agents.databases.postgresql.control_file import ControlFile
from agents.keeper import rules
from agents.keeper.facts import Copy, Notes, Past, Position, Report, Source, Stage
from agents.keeper.rules import Do, Knowledge, Mode, Repair, Step, Store, WaitFor

Log = tuple[tuple[int, int], ...]
"""Timeline and number of each WAL record. The LSN is the length."""


@dataclass(eq=False)
class Node:
    name: str
    log: Log = ()
    torn: bool = False
    notes: Notes = field(default_factory=Notes)
    cib: tuple[int, ReplicationRecord | None] = (0, None)
    waited: tuple[str, ...] = ()
    slack: int = 0
    # A power cut ends the rest.
    side: int | None = 0
    writable: bool = False
    report: Report | None = None
    fenced: set[str] = field(default_factory=set)
    steps: list[Step | Repair] = field(default_factory=list)
    read: int = 0
    mark: int | None = None
    by_hand: bool = False
    ballot: str = ""
    before: ReplicationRecord | None = None

    @property
    def copy(self) -> Copy:
        return Copy("db", Position(self.log[-1][0], len(self.log)), len(self.log), drained=True) if self.log else Copy()


class World:
    def __init__(self, seed: int, size: int, mode: Mode, quorum: int = 0) -> None:
        """With a `quorum`, commits wait for any so many standbys, and an operator keeps changing that number."""
        self.quorum, self.elections, self.fetches = quorum, 0, 0
        self.random, self.mode = random.Random(seed), mode
        self.nodes = [Node(f"n{number}") for number in range(size)]
        self.nodes[0].log = ((1, 0),)
        self.acknowledged: set[tuple[int, int]] = set()
        self.timelines = {1}
        self.by_hand: set[tuple[int, int]] = set()
        self.kept: set[tuple[int, int]] = set()
        self.given_back = 0
        self._numbers = itertools.count(1)
        self._records: list[ReplicationRecord | None] = [None]
        self._work = [self.decide] * 4 + [self.step] * 4 + [self.stream] * 3 + [self.write, self.write, self.elect]
        self._faults = [self.power_cut, self.cut_off, self.kill_keeper, self.demote, self.fence, self.lose_data]
        self._faults.append(self.run_by_hand)
        if quorum:
            self._faults += [self.change_quorum, self.fail_over, self.fail_over, self.calm_down, self.calm_down]
        self._calm = True

    def run(self, events: int) -> None:
        self.settle()
        self._calm = False
        for _ in range(events):
            node, luck = self.random.choice(self.nodes), self.random.random()
            if luck < 0.002:
                self.restore_cluster()
            elif luck < 0.04:
                self.join(node, self.random.choice((0, 0, 0, 1)))
            elif node.side is not None:
                self.random.choice(self._faults if luck < 0.08 else self._work)(node)
        self.settle()

    def settle(self) -> None:
        """End all faults. All copies must become entitled without an operator."""
        self._calm = True
        for node in self.nodes:
            self.join(node, 0)
            node.ballot = ""
        for _ in range(10):
            for node, event in itertools.product(self.nodes, (self.elect, self.decide, self.write, self.stream)):
                event(node)
                while node.steps:
                    self.step(node)
        record = self.nodes[0].cib[1]
        assert record is not None
        assert len(record.entitled) == len(self.nodes), f"not healed: {record}"
        assert all(self.acknowledged <= set(node.log) for node in self.nodes), "lost writes"
        assert self.by_hand <= self.kept.union(self.nodes[0].log), "lost writes by hand"

    # --- the cluster

    def _with(self, node: Node) -> list[Node]:
        return [each for each in self.nodes if each.side == node.side]

    def _quorate(self, node: Node) -> bool:
        members = self._with(node)
        return len(self.nodes) == 2 or 2 * len(members) + (self.nodes[0] in members) * 0.5 > len(self.nodes)

    def join(self, node: Node, side: int) -> None:
        node.side = side
        members = self._with(node)
        newest = max((each.cib for each in members), key=lambda cib: cib[0])
        for each in members:
            each.cib, each.fenced = newest, set()

    def fence(self, node: Node) -> None:
        for other in self.nodes:
            if other.side != node.side and self._quorate(node):
                self.power_cut(other)
                node.fenced.add(other.name)

    def elect(self, node: Node) -> None:
        busy = any(each.writable or Do.PROMOTE in each.steps for each in self._with(node))
        busy |= any(each.ballot for each in self._with(node) if each is not node)
        if self._quorate(node) and not busy and not node.steps and not node.notes.attempt:
            self.fence(node)
            known = self._know(node)
            chosen, node.before = known.record is None and node is self.nodes[0], known.record
            votes = self._canvass(node, known)
            given = node.name, known, node.notes, node.copy, self.mode
            node.steps = [*rules.promote(*given, chosen=chosen, now_s=1, votes=votes)]
            if node.steps:
                node.ballot, self.elections = "", self.elections + bool(votes)

    def _canvass(self, node: Node, known: Knowledge) -> dict[str, Position]:
        """Ask for votes, and perhaps fetch some WAL from a copy that is ahead."""
        promotable = rules.condition(node.name, known, node.notes, node.copy) in PROMOTABLE
        if not promotable or not known.record or rules.is_covered(known.record, {node.name}):
            node.ballot = ""
            return {}
        node.ballot = node.ballot or str(next(self._numbers))
        node.report = Report(node.notes.record, node.notes.floor, known.informed, True, ballot=node.ballot)
        votes = rules.votes_for(node.ballot, known.record, self._reports(node))
        for donor in self._with(node):
            ahead = donor.name in votes and len(donor.log) > len(node.log) and node.name in self._senders(donor)
            if ahead and (self._calm or self.random.random() < 0.5):
                node.log, self.fetches = donor.log[: None if self._calm else len(node.log) + 2], self.fetches + 1
        return votes

    def _store(self, node: Node, record: ReplicationRecord) -> bool:
        members = self._with(node)
        binds = rules.binds([each.name for each in self.nodes], [each.name for each in members], node.fenced)
        if not self._quorate(node) or not binds or node.read != node.cib[0]:
            return False
        self._records.append(record)
        cib = next(self._numbers), record
        for each in members:
            each.cib = cib
        return self._calm or self.random.random() < 0.9  # The answer can get lost.

    # --- the keeper

    def _reports(self, node: Node) -> dict[str, Report]:
        return {each.name: each.report for each in self._with(node) if each.report}

    def _know(self, node: Node) -> Knowledge:
        reports = self._reports(node)
        if node.by_hand:
            traces = promotion_origin.Traces(ControlFile("shut down", Position(1, 1)), foreign=True)
            node.notes, node.by_hand = (
                node.notes._replace(past=promotion_origin.examined(node.notes.past, traces)),
                False,
            )
        node.notes, node.read = rules.learn(node.notes, reports.values()), node.cib[0]
        return rules.know(node.name, node.cib[1], node.notes, reports, len(self.nodes))

    def decide(self, node: Node) -> None:
        if node.steps or node.ballot:
            return
        known = self._know(node)
        if before := node.notes.attempt:
            back = rules.is_promoting(node.name, known.record, before) and rules.given_back(known.record, before)
            node.notes = rules.learn(node.notes, [Report(back or None)])._replace(attempt=None)
            self.given_back += bool(back and self._store(node, back))
            return
        source = self._lead(node, known) if node.writable else None
        repair = rules.repair(node.name, known, node.notes, node.copy)
        if repair and rules.may_repair(node.name, known):
            if repair is Repair.COPY and not rules.is_superseded(known.record, node.notes, node.copy):
                self.kept.update(node.log)
            node.notes = node.notes._replace(stage=Stage.REWINDING if repair is Repair.REWIND else Stage.COPYING)
            node.torn, node.steps = True, [repair]
            assert any(map(self._is_complete, self.nodes)), "lost the only copy"
        node.report = Report(node.notes.record, node.notes.floor, known.informed, True, bool(repair), source)
        if not node.writable:
            ballot = rules.ballot_for(node.name, known, node.notes, node.copy, self._reports(node))
            node.report = node.report._replace(vote=rules.vote(ballot, known, node.notes, node.copy))

    def _lead(self, node: Node, known: Knowledge) -> Source:
        assert known.record is not None
        assert known.record.primary == node.name
        replayed = self._senders(node)
        fit = {name: lsn for name, lsn in replayed.items() if self._calm or self.random.random() < 0.85}
        if floor := rules.floor(known.record, node.waited, replayed, len(node.log)):
            node.notes = node.notes._replace(floor=max(node.notes.floor, Position(node.log[floor - 1][0], floor)))
        node.steps = [*rules.lead(known, self.mode, node.waited, fit, node.mark, slack=node.slack, quorum=self.quorum)]
        *forks, end = map(Position._make, {timeline: lsn for lsn, (timeline, _) in enumerate(node.log, 1)}.items())
        return Source(end, tuple(forks), 0, tuple(each.name for each in self.nodes), True)

    def step(self, node: Node) -> None:
        match node.steps.pop(0) if node.steps else None:
            case Store(record) if self._store(node, record):
                node.notes = rules.learn(node.notes, [Report(record)])._replace(era=record.era)
                if Do.PROMOTE in node.steps:
                    node.notes = node.notes._replace(attempt=node.before)
            case Store():
                node.steps = []
            case WaitFor(names, slack):
                node.waited, node.slack, node.mark = names, slack, None
            case Do.MARK:
                node.mark = len(node.log)
            case Do.PROMOTE if not self._calm and self.random.random() < 0.2:
                pass  # The server fails before it is writable.
            case Do.PROMOTE:
                node.notes = node.notes._replace(attempt=None, past=Past(led=True))
                assert self._is_complete(node), f"lost writes at the promotion of {node.name}"
                timeline = node.log[-1][0] + 1
                assert timeline not in self.timelines, "lost a timeline"
                self.timelines.add(timeline)
                node.log, node.writable = (*node.log, (timeline, 0)), True
            case Repair() if primary := self._primary(node):
                node.log, node.torn = primary.log, False
                node.notes = node.notes._replace(stage=Stage.READY, era=primary.notes.era, past=Past(led=False))

    # --- PostgreSQL

    def _is_complete(self, node: Node) -> bool:
        return bool(node.log) and not node.torn and self.acknowledged <= set(node.log)

    def _primary(self, node: Node) -> Node | None:
        return next((each for each in self._with(node) if each.writable), None)

    def _senders(self, primary: Node) -> dict[str, int]:
        sound = (each for each in self._with(primary) if each is not primary and each.log and not each.torn)
        return {each.name: len(each.log) for each in sound if primary.log[: len(each.log)] == each.log}

    def write(self, node: Node) -> None:
        if node.writable:
            node.log += ((node.log[-1][0], next(self._numbers)),)
            senders = self._senders(node)
            ends = sorted(senders.get(name, 0) for name in node.waited)
            confirmed = node.log[: ends[node.slack]] if ends else node.log
            assert node.waited or self.mode is not Mode.STRICT, "acknowledged alone"
            self.acknowledged.update(confirmed)

    def stream(self, node: Node) -> None:
        if (primary := self._primary(node)) and node.name in self._senders(primary):
            node.log = primary.log if self._calm else primary.log[: len(node.log) + self.random.randint(1, 3)]

    # --- faults

    def kill_keeper(self, node: Node) -> None:
        node.steps, node.mark, node.ballot = [], None, ""

    def change_quorum(self, _: Node) -> None:
        self.quorum = self.random.choice((1, self.random.randrange(len(self.nodes))))

    def fail_over(self, node: Node) -> None:
        """Let the standbys drift apart while the list changes, then lose the primary and promote this node."""
        if not (primary := self._primary(node)) or primary is node:
            return
        quick = self.random.sample(self.nodes, len(self.nodes) - 1)
        for _ in range(3):
            self.write(primary)
            for each in quick:
                self.stream(each)
        self.change_quorum(primary)
        for event in ([self.decide, self.step, self.write, self.step] * 4)[: self.random.randrange(17)]:
            event(primary)
            self.stream(self.random.choice(quick))
        self.power_cut(primary)
        for other in self._with(node) * 2:
            self.elect(node)
            self.decide(other)
            self.step(node)

    def calm_down(self, _: Node) -> None:
        """Let all copies become entitled. Amid faults, a record seldom gets enough standbys for a slack."""
        self.settle()
        self._calm = False

    def demote(self, node: Node) -> None:
        self.kill_keeper(node)
        node.writable = False

    def power_cut(self, node: Node) -> None:
        self.demote(node)
        node.side, node.report = None, None

    def cut_off(self, node: Node) -> None:
        self.join(node, 1)

    def lose_data(self, node: Node) -> None:
        """Empty a folder, or restore old data, while there is no primary and another entitled copy exists."""
        if any(each.writable or Do.PROMOTE in each.steps for each in self.nodes):
            return
        records = [each for other in self.nodes for each in (other.cib[1], other.notes.record) if each]
        newest = max(each.version for other in self.nodes if (each := other.notes.record))
        floor = max(each.notes.floor.lsn for each in self.nodes)
        others = {each.name for each in self.nodes if each is not node and len(each.log) >= max(1, floor)}
        records += [each.notes.attempt._replace(era=newest[0] + 1) for each in self.nodes if each.notes.attempt]
        if self.by_hand.difference(self.kept).intersection(node.log):
            return
        if all(rules.is_covered(each, others) for each in records if each.version >= newest):
            node.log = node.log[: self.random.choice((0, max(0, node.notes.floor.lsn - 1)))]

    def run_by_hand(self, node: Node) -> None:
        """Write on a copy that no record names, without the cluster. Its timeline stays the same."""
        records = [each for other in self.nodes for each in (other.cib[1], other.notes.record) if each]
        named = any(node.name in each.entitled for each in records) or any(each.writable for each in self.nodes)
        if (
            node.log
            and not node.torn
            and not named
            and not any(each.steps or each.notes.attempt for each in self.nodes)
        ):
            self.power_cut(node)
            node.log, node.by_hand = (*node.log, (node.log[-1][0], next(self._numbers))), True
            self.by_hand.add(node.log[-1])

    def restore_cluster(self) -> None:
        """Restore an old CIB on all nodes. More than two nodes have to meet once, as the manual says."""
        cib = next(self._numbers), self.random.choice(self._records)
        for node in self.nodes:
            self.power_cut(node)
            node.cib = cib
        for node in self.nodes * 2 if len(self.nodes) > 2 else ():
            self.join(node, 0)
            self.decide(node)

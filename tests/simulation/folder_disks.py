"""Stands in for `agents.storage.mirror.host`: disks in memory, and transfers that happen when the world makes a step.

The real rules judge these disks. Each file is written once and has a name of its own, so nobody may ever delete one.
The lab's tests cover what is left out here: rsync, inotify, mounts, and files that change.
"""

import math
from types import SimpleNamespace

from agents.storage.mirror import merging, rules
from agents.storage.mirror.local_copy import SERVED_S
from agents.storage.mirror.rules import Edit, Evidence, Health, Kind, Notes, Progress, Row
from agents.storage.mirror.source import Standing


class Disk:
    """What a node keeps over a power cut. `files` has the time at which each was made here."""

    def __init__(self):
        self.files, self.ledger, self.notes = {}, {}, Notes()
        self.aside, self.binned = set(), set()
        self.booted_s = 0.0

    def differences(self):
        gained = {
            name: Edit(Kind.GAINED, made_s, file=f"{name} {name}")
            for name, made_s in self.files.items()
            if name not in self.ledger
        }
        return gained | {
            name: Edit(Kind.LOST, tick=row.tick) for name, row in self.ledger.items() if name not in self.files
        }

    @property
    def front(self):
        latest = (tuple(self.notes.position), *map(self.notes.moment, self.ledger.values()))
        return max(latest) if self.notes.terms else ()

    def judge(self):
        found = rules.Disk(self.differences(), len(self.ledger), bool(self.ledger) and not self.files, self.booted_s)
        return rules.judge(self.notes, found, lambda *_: False)


class Copy:
    def __init__(self, world, disk, scope):
        self.world, self.disk, self.scope = world, disk, scope
        self.term, self.problem, self.evidence = "", "", Evidence(Health.CHECKING)
        self.unmounted, self.mass_deletions, self.edits, self.placing = [], [], {}, False
        self.tick = self.followed_until = 0
        self.journal = SimpleNamespace(blind="", drain=lambda: self.tick)
        self.checked_s = world.now_s + world.random.choice((0, 0, 0.6))
        self.latest = max(map(disk.notes.moment, disk.ledger.values()), default=())

    notes = property(lambda self: self.disk.notes)
    health = property(lambda self: self.evidence.health)
    front = property(lambda self: max(self.latest, tuple(self.notes.position)) if self.notes.terms else ())

    def note(self, **values):
        self.disk.notes = rules.noted(self.notes, values, self.world.now_s)

    def lead(self, version):
        history = rules.inherited(self.notes, self.health, version)
        self.note(**rules.new_term(self.notes, self.scope.digest, version, history))
        self.term, self.latest, self.evidence = self.world.new_name("term"), (), Evidence(Health.SOUND)
        ledger = self.disk.ledger
        ledger.update(
            {name: _row(self.term, 0) for name, row in ledger.items() if row.tick > history.get(row.term, -1)}
        )

    def resign(self):
        self.settle()
        if not self.unmounted:
            self.note(leading=False)
        self.term = ""

    def settle(self):
        disk = self.disk
        if self.unmounted:
            self.evidence = Evidence(Health.UNMOUNTED)
            return
        if not self.term:
            self.edits, self.evidence = disk.differences(), disk.judge()
            return
        for name in disk.differences():
            self.tick += 1
            if disk.ledger.pop(name, None) is None:
                disk.ledger[name] = _row(self.term, self.tick)
        history, self.edits = rules.extended(self.notes.history, self.term, self.tick), {}
        self.note(position=[*self.notes.position[:3], self.tick], history=history)

    settle_all = settle

    def receive(self, name, row):
        self.disk.files.setdefault(name, self.world.now_s)
        self.disk.ledger[name] = row
        self.latest = max(self.latest, self.notes.moment(row))

    def step(self):
        if self.world.now_s >= self.checked_s:
            self.settle()
        if self.term and self.world.now_s > max(self.followed_until, self.notes.served_s + SERVED_S):
            self.note(served_s=self.world.now_s)


class Role:
    """One end of a connection. It works until it is closed."""

    def __init__(self, machine):
        self.machine, self.copy, self.world = machine, machine.copy, machine.world
        machine.roles[type(self)] = self

    def close(self):
        del self.machine.roles[type(self)]

    def step(self):
        pass

    def reach(self, node, kind):
        other = self.world.nodes[node].machine
        return other and not self.world.is_cut(self.machine.name, node) and other.roles.get(kind)


class Source(Role):
    def __init__(self, machine, members):
        super().__init__(machine)
        self.members, self.final, self.links, self.moment_problem = members, False, [], ""
        self.began_s, self.spares = self.world.now_s, {}

    def standing(self, node):
        return self.spares.setdefault(node, Standing(self.began_s))

    def progress(self):
        spares = {node: self.standing(node) for node in self.members}
        return {node: Progress(self.world.now_s - each.as_of, each.tick) for node, each in spares.items()}


class Spare(Role):
    as_of = complete_at = error = first_copy = None
    is_full = cannot_write = lacks_store = False
    flaw, withheld_roots, lacking = "", (), ()

    def __init__(self, machine, source):
        super().__init__(machine)
        self.source, self.term = source, ""

    def use(self, addresses):
        pass

    def close(self):
        super().close()
        self.copy.note(following=False)

    def step(self):
        """Fetch some of the missing files. Each spare has its own luck, so each can have what the other lacks."""
        source, copy, world = self.reach(self.source, Source), self.copy, self.world
        if not source or copy.unmounted or source.copy.unmounted or (world.has_uploads and world.random.random() < 0.3):
            return
        theirs = source.copy
        theirs.settle()
        begun = theirs.notes.position[:3]
        if begun < list(copy.notes.position[:2]):
            return
        if self.term != theirs.term:
            self.term = theirs.term
            copy.note(following=True, terms=rules.with_term(copy.notes, self.term, begun))
        for name in theirs.disk.files:
            row = copy.disk.ledger.get(name)
            if (row.term != self.term if row else True) if name in copy.disk.files else world.random.random() < 0.7:
                copy.receive(name, _row(self.term, theirs.tick))
        if theirs.disk.files.keys() <= copy.disk.files.keys():
            self.conclude(source, theirs)

    def conclude(self, source, theirs):
        copy, disk, history = self.copy, self.copy.disk, {**theirs.notes.history, self.term: math.inf}
        for name in {*disk.files, *disk.ledger} - theirs.disk.files.keys():
            known = rules.is_superseded(disk.ledger.pop(name, None), "", history)
            if disk.files.pop(name, None) is not None:
                (disk.binned if known else disk.aside).add(name)
        history = rules.extended(history, self.term, theirs.tick)
        copy.note(scope=copy.scope.digest, position=theirs.notes.position, history=history, leading=False, led=False)
        copy.settle()
        standing = source.standing(self.machine.name)
        self.as_of = self.complete_at = standing.as_of = standing.heard = self.world.now_s
        standing.tick, self.world.nodes[self.machine.name].synced_s = theirs.tick, self.world.now_s


class Giver(Role):
    pass


class Taker(Role):
    def __init__(self, machine):
        super().__init__(machine)
        self.peers, self.errors, self.done, self.heard_s = (), {}, {}, self.world.now_s

    pending = property(lambda self: [each for each in self.peers if self.done.get(each.node) != each])
    gets_on = property(lambda self: bool(self.pending) and self.world.now_s - self.heard_s < 5)

    def step(self):
        for peer in self.pending:
            if (giver := self.reach(peer.node, Giver)) and self.world.random.random() < 0.7:
                self.take(giver.copy)
                self.done[peer.node] = peer
        if not self.pending:
            self.heard_s = self.world.now_s

    def take(self, theirs):
        copy, complete = self.copy, self.copy.notes.complete
        later = {term: each for term, each in theirs.notes.terms.items() if tuple(each) >= complete[:3]}
        copy.note(terms={**copy.notes.terms, **later})
        for name, row in theirs.disk.ledger.items():
            if name in theirs.disk.files and name not in copy.disk.files and copy.notes.moment(row) > complete:
                copy.receive(name, row)
        copy.latest = max(copy.latest, theirs.front)
        notes = merging.merged(copy.notes, theirs.notes, whole=not theirs.disk.differences())
        copy.note(position=notes.position, history=notes.history, changed_s=notes.changed_s)
        copy.settle()


class Machine:
    aside, bell = "", staticmethod(lambda: False)

    def __init__(self, world, node):
        self.world, self.name, self.roles = world, node.name, {}
        self.copy = Copy(world, node.disk, node.given.scope)
        self.service = SimpleNamespace(failure="", has_reload_due=False, tend=lambda **_: None)
        self.witnesses = SimpleNamespace(heard=self.examine)
        self.copy.step()

    def examine(self, reports):
        disks = {node: self.world.nodes[node].disk for node, each in reports.items() if not each.health}
        return reports | {
            node: rules.report(each.notes, each.judge())._replace(resting=True, front=each.front)
            for node, each in disks.items()
        }

    def source(self, members):
        return Source(self, members)

    def spare(self, source, addresses):
        return Spare(self, source)

    def giver(self, members):
        return Giver(self)

    def taker(self, log):
        return Taker(self)

    def log(self, text):
        self.world.tell(f"{self.name} {text}")

    def step(self):
        self.copy.step()
        for each in list(self.roles.values()):
            each.step()


def _row(term, tick):
    return Row("", 1, 1.0, term, tick)

"""Runs three real keepers of folders through a seeded history, and checks their promises from outside.

    python tests/simulation/folder_world.py 7          prints the history of one seed, with the keepers' logs
    python tests/simulation/folder_world.py 0 500      tries a range of seeds

The keeper, its rules and its dealings with the cluster are real. The daemon is a table of attributes and one record.
The policy promotes any node with a score, as constraints could, and at times by a score that is no longer true. Time
passes only while a keeper waits, or between two actions. So faults also strike amid a promotion or a demotion.
`folder_rests` has the histories in which keepers rest.
"""

import inspect
import json
import os
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path
from unittest import mock

from folder_disks import Disk, Machine
from keeper_cluster import NAMES, Broken, Cluster, Killed, main

from agents.common.formats import replication_record
from agents.common.formats.mirror_attributes import Loss
from agents.keeper.loop import CALM_S
from agents.keeper.rules import NEVER
from agents.sdk import AgentFailure
from agents.storage.mirror.agent import Folders
from agents.storage.mirror.cluster import Members
from agents.storage.mirror.keeper import Keeper
from agents.storage.mirror.rules import LEFT_S, MANY

STEP_S, DEADTIME_S, MAX_LAG_S = 0.25, 1.0, 15
KNOWN_S = 2.0
"""After this time, the others know what a running keeper has found on its disk."""
FAULTS_S, HEALING_S = 60, 60
FAULTS = {
    "power cut": 4,
    "power cut of all": 1,
    "death at a write": 2,
    "killed keeper": 1,
    "cut link": 2,
    "move": 2,
    "deaf node": 2,
    "last move": 1,
    "standby": 1,
    "stray file": 1,
    "service by hand": 1,
    "emptied disk": 1,
}


class Life:
    """One process of a keeper: its clock, and its connection to the daemon."""

    def __init__(self, world, node):
        self.world, self.node, self.path = world, node, str(world.home / "crm.sock")
        self.began_s = world.now_s

    def steady_s(self):
        return self.world.now_s

    epoch_s = steady_s

    def sleep(self, seconds):
        until_s = self.world.now_s + seconds
        while self.world.now_s < until_s:
            self.world.step()
            self.check()

    def wait(self, descriptors, within_s):
        self.sleep(within_s)
        return set()

    def check(self):
        if self.node.life is not self:
            raise Killed

    def call(self, method, **given):
        self.check()
        answer = self.world.answer(method, given)
        if method in ("cib.apply", "attribute.update") and self.node.writes_left:
            self.node.writes_left -= 1
            if not self.node.writes_left:
                self.world.cut_power(self.node)
                raise Killed
        return answer


class Node:
    """`is_on`: it has power. `is_member`: the cluster takes it for alive. `due_s`: its next boot, start or round.

    `synced_s`: when it has last had all files of a source.
    """

    def __init__(self, world, name):
        self.name, self.disk, self.attributes = name, Disk(), {}
        self.is_on = self.is_member = True
        self.life = self.machine = self.keeper = None
        self.is_busy, self.writes_left = False, 0
        self.due_s = self.off_s = self.standby_s = self.touched_s = self.synced_s = self.unmounted_s = 0.0
        self.by_hand, self.is_damaged = set(), False
        values = {"paths": "/srv/shop", "max_lag": str(MAX_LAG_S), "CRM_meta_on_node": name}
        with mock.patch.dict(os.environ, {f"OCF_RESKEY_{k}": v for k, v in values.items()}, OCF_RESOURCE_INSTANCE="f"):
            self.given = Folders()
            self.given.keep_values()
        files = {each: world.home / f"{name}-{each}" for each in ("promoted", "verdict", "news")}
        self.given.file = files.__getitem__


class World(Cluster):
    """`safe`: the uploads that each later primary must have. `last`: all that the last primary has had."""

    life_class, faults_s, has_uploads = Life, FAULTS_S, True

    def __init__(self, seed, home):
        super().__init__(seed, home, "f")
        (home / "resolved.json").write_text(json.dumps({"nodes": []}))
        self.nodes = {name: Node(self, name) for name in NAMES}
        self.view_s = self.now_s
        self.serving = self.promoted = self.former = None
        self.safe, self.last = set(), {}
        self.faults_until_s, self.wants_move, self.served_s = 0.0, False, self.now_s
        # With all faults in each history, no primary would live long enough for a spare to fall behind.
        self.faults, self.calm_s = self.random.sample(list(FAULTS), 6), self.random.choice((2, 4, 10))
        self.doomed_s, self.is_last_move = 0, False
        """When the primary is to lose its power, and whether it does so after its next demotion."""

    def new_name(self, kind):
        self.counts[kind] += 1
        return f"{kind}{self.counts[kind]}"

    # --- time

    def step(self):
        self.now_s += STEP_S
        if self.now_s < self.faults_until_s:
            self.disturb()
        if self.doomed_s and self.now_s > self.doomed_s and self.promoted:
            self.doomed_s = 0
            self.cut_power(self.promoted)
        if self.serving and self.has_uploads and self.random.random() < 0.4:
            self.last[name := self.new_name("upload")] = self.serving.disk.files[name] = self.now_s
        for node in self.random.sample(list(self.nodes.values()), len(NAMES)):
            self.step_node(node)
        self.watch()

    def disturb(self):
        if self.random.random() < STEP_S / self.calm_s:
            self.strike()

    def is_due(self, node):
        return self.now_s >= node.due_s

    def pause(self, node):
        """Let a keeper wait for its next round. Here `due_s` is all that it waits for."""

    def step_node(self, node):
        if not node.is_on and node.is_member and self.now_s >= node.off_s + DEADTIME_S:
            self.set_member(node, False)
        if node.machine:
            node.machine.step()
        if node.is_busy or not self.is_due(node):
            return
        if not node.is_on:
            self.tell(f"{node.name} boots")
            node.is_on, node.disk.booted_s, node.due_s = True, self.now_s, self.now_s + self.random.uniform(0, 2)
            self.set_member(node, True)
        elif node.keeper or self.now_s >= node.standby_s:
            node.due_s = self.now_s + CALM_S
            with self.running(node):
                if node.keeper is None:
                    node.life, node.machine = self.life_class(self, node), Machine(self, node)
                    node.keeper = Keeper(node.given, Members(node.given, node.life, node.life), node.machine, node.life)
                node.keeper.round()
                self.pause(node)

    @contextmanager
    def running(self, node):
        node.is_busy = True
        with suppress(Killed):
            yield
        node.is_busy = False

    def set_member(self, node, is_member):
        node.is_member, node.attributes, self.view, self.view_s = is_member, {}, self.view + 1, self.now_s
        if not self.is_quorate:
            self.serving = None
        if node is self.promoted:
            self.promoted = None

    # --- faults

    def strike(self):
        [fault] = self.random.choices(self.faults, [FAULTS[each] for each in self.faults])
        node = self.random.choice([*self.nodes.values(), *filter(None, [self.promoted] * 2)])
        other = self.random.choice([each for each in self.nodes.values() if each is not node])
        self.tell(f"FAULT {fault}: {node.name}")
        match fault:
            case "power cut":
                self.cut_power(node)
            case "power cut of all":
                for each in self.nodes.values():
                    self.cut_power(each)
            case "death at a write":
                node.writes_left = self.random.randint(1, 6)
            case "killed keeper" if node.is_on:
                self.kill(node, 2)
            case "cut link":
                self.tell(f"  to {other.name}")
                self.cuts[frozenset((node.name, other.name))] = self.now_s + self.random.uniform(2, 3 * MAX_LAG_S)
            case "deaf node":
                self.deafen(node)
                self.doomed_s = self.now_s + self.random.uniform(1, 2 * MAX_LAG_S)
            case "last move":
                self.deafen(node)
                self.wants_move = self.is_last_move = True
            case "move":
                self.wants_move = True
            case "standby":
                node.standby_s = self.now_s + self.random.uniform(3, 15)
            case "stray file" | "service by hand" | "emptied disk":
                self.work_by_hand(fault, node)

    def deafen(self, node):
        """Let a node keep its membership, but get and give no files."""
        for other in set(NAMES) - {node.name}:
            self.cuts[frozenset((node.name, other))] = self.now_s + 3 * MAX_LAG_S

    def work_by_hand(self, fault, node):
        disk = node.disk
        if fault == "stray file" and node is not self.promoted and node.is_on:
            disk.files[self.new_name("stray")] = node.touched_s = self.now_s
        elif fault == "emptied disk":
            for each in self.nodes.values() if self.random.random() < 0.5 else [node]:
                self.cut_power(each)
            disk.files, node.is_damaged, node.by_hand = {}, True, set()
        elif fault == "service by hand":
            # After a power cut of all, a person runs the service on one node. A shorter series of files would count as
            # the last work of the keeper.
            for each in self.nodes.values():
                self.cut_power(each)
                each.due_s = self.now_s + LEFT_S + (5 if each is node else self.random.uniform(5, 14))
            made = {self.new_name("work"): self.now_s + 3 + number * LEFT_S / (MANY - 2) for number in range(MANY)}
            disk.files |= made
            node.by_hand |= made.keys()
        else:
            return
        self.counts["by hand"] += 1

    def kill(self, node, for_s):
        node.life = node.machine = node.keeper = None
        node.due_s, node.touched_s = self.now_s + for_s, self.now_s

    def cut_power(self, node):
        if node.is_on:
            self.tell(f"{node.name} loses its power")
            self.kill(node, DEADTIME_S + self.random.uniform(1, 12))
            node.is_on, node.off_s, node.writes_left = False, self.now_s, 0
            node.given.file("promoted").unlink(missing_ok=True)
            if node is self.serving:
                self.serving = None

    # --- the policy

    def ask(self, node, action):
        """Return whether a keeper has carried a request out."""
        answer = "it is dead"
        if node.keeper:
            with self.running(node):
                answer = node.keeper.serve(action, str(self.now_s + 60))
        return not answer

    def stop(self, node):
        self.ask(node, "stop")
        self.kill(node, 1)
        node.given.file("promoted").unlink(missing_ok=True)
        if node.is_on:
            node.life = self.life_class(self, node)
            with self.running(node), suppress(AgentFailure):
                Members(node.given, node.life, node.life).tell_rest(node.disk.notes, node.disk.front)

    def act(self):
        node = self.promoted
        if not self.is_agreed:
            return
        if node and (self.wants_move or not self.serving or node.standby_s > self.now_s):
            self.demote(node)
        for each in self.members:
            if each.keeper and each is not self.promoted and each.standby_s > self.now_s:
                self.stop(each)
        able = [
            each for each in self.members if each.keeper and each.attributes.get("master-f") not in (None, "", NEVER)
        ]
        if able and not self.promoted and self.is_quorate:
            node = self.random.choice([each for each in able if each is not self.former] or able)
            for _ in range(self.random.choice((0, 0, 1, 4))):
                self.step()
            if self.is_agreed and self.is_quorate:
                self.promote(node)

    def demote(self, node):
        self.serving, self.wants_move, began_s = None, False, self.now_s
        if not self.ask(node, "demote"):
            self.stop(node)
        elif self.is_agreed and self.is_quorate and self.view_s < began_s:
            self.safe |= self.last.keys()
            self.counts["planned move"] += 1
        self.promoted = None
        if self.is_last_move:
            self.is_last_move = False
            self.cut_power(node)

    def promote(self, node):
        chosen, began_s = bool(node.attributes.get("f-take-over")), self.now_s
        before = replication_record.parse(self.stored)
        if succeeded := self.ask(node, "promote"):
            self.judge(node, before, began_s, chosen=chosen)
        for each in self.nodes.values() if replication_record.parse(self.stored) != before else ():
            each.by_hand = set()  # The cluster's own work is later now.
        if not succeeded:
            self.stop(node)
            return
        self.promoted = self.former = node
        self.serving = node if self.is_quorate else None
        self.last, self.served_s = dict.fromkeys(node.disk.files, self.now_s), self.now_s
        node.is_damaged = False

    # --- the promises

    def judge(self, node, before, began_s, *, chosen):
        files, now = node.disk.files.keys(), replication_record.parse(self.stored)
        self.counts["promotion"] += 1
        self.require(now and now.primary == node.name, "record", f"{node.name} serves under {self.stored}")
        self.require(any(f"{node.name} serves, because" in each for each in self.story), "log", node.name)
        if chosen:
            self.safe = set()
            return
        self.require(self.safe <= files, "safe files", f"{node.name} lacks {sorted(self.safe - files)}")
        if loss := Loss.parse(node.given.file("promoted").read_text()):
            ages = [max(self.last.values()) - self.last[name] for name in self.last.keys() - files]
            self.require(max(ages, default=0) <= loss.span_s, "loss", f"{node.name} lacks more than {loss.span_s} s")
        for other in self.members:
            if other is node or not other.life or max(other.life.began_s, other.touched_s) > began_s - KNOWN_S:
                continue
            if not other.keeper or other.is_damaged:
                continue
            self.require(other.by_hand <= files, "work by hand", f"{node.name} serves beside that on {other.name}")
            linked = self.cuts.get(frozenset((node.name, other.name)), 0) < began_s
            if other.name == before.primary or (
                linked and other.name in before.standbys and node.name != before.primary
            ):
                lacking = (self.last.keys() & other.disk.files.keys()) - files
                self.require(not lacking, "newest copy", f"{other.name} has {sorted(lacking)}, and {node.name} has not")

    def watch(self):
        for node in self.nodes.values():
            self.require(not node.disk.binned, "nothing deleted", f"{node.name}: {sorted(node.disk.binned)}")
            node.is_damaged &= not self.last.keys() <= node.disk.files.keys()
        # A new keeper, and a primary that could not store, give the spares their time anew.
        node, limit_s = self.serving, self.now_s - MAX_LAG_S - KNOWN_S
        if node and node.keeper and self.is_agreed and max(node.life.began_s, self.view_s, self.served_s) < limit_s:
            self.safe.update(name for name, made_s in self.last.items() if made_s < limit_s)
        for spare in map(self.nodes.get, replication_record.parse(self.stored).standbys if self.stored else ()):
            lacking = sorted(self.safe - spare.disk.files.keys())
            self.require(
                spare.is_damaged or not lacking, "safe files", f"the record names {spare.name} without {lacking}"
            )

    # --- a history

    def choose(self, node):
        self.tell(f"a person chooses {node.name}")
        node.attributes["f-take-over"] = replication_record.RESTORE

    def is_whole(self):
        now = replication_record.parse(self.stored)
        return self.serving and len(now.standbys) == 2

    def run_until(self, is_done, seconds):
        until_s = self.now_s + seconds
        while self.now_s < until_s and not is_done():
            self.step()
            self.act()
        return is_done()

    def run(self):
        self.nodes["n1"].disk.files = {self.new_name("upload"): self.now_s for _ in range(3)}
        self.choose(self.nodes["n1"])
        self.require(self.run_until(self.is_whole, HEALING_S), "healing", "the site has not begun")
        self.faults_until_s = self.now_s + self.faults_s
        self.run_until(bool, self.faults_s)
        self.cuts, self.doomed_s, self.is_last_move = dict.fromkeys(self.cuts, self.now_s), 0, False
        for each in self.nodes.values():
            each.writes_left = 0
        if not self.run_until(self.is_whole, HEALING_S) and self.counts["by hand"] and not self.serving:
            self.choose(self.random.choice(self.members))
        self.require(self.run_until(self.is_whole, HEALING_S), "healing", self.stored)
        return self

    def close(self):
        """End what the history has started."""


def live(seed, kind=World):
    """Return the world after a history. Raise Broken, with the story as a note."""
    with tempfile.TemporaryDirectory() as home:
        world = kind(seed, Path(home))
        try:
            return world.run()
        except Broken as error:
            script = os.path.relpath(inspect.getfile(kind))
            error.add_note("\n".join((*world.story, f"To repeat it: python {script} {seed}")))
            raise
        finally:
            world.close()


if __name__ == "__main__":
    main(live)

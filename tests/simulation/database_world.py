"""Runs two or three real keepers of PostgreSQL through a seeded history, and checks their promises from outside.

    python tests/simulation/database_world.py 7          prints the history of one seed, with the keepers' logs
    python tests/simulation/database_world.py 0 500      tries a range of seeds

The keeper is real, with its loop and its pauses. Each has a thread, but only one thread runs at a time, and time passes
only while all keepers wait. The policy promotes any node with a score, as constraints could. Clients write in bursts,
so faults strike both busy and idle servers. In the histories from `SLEEPY` on, they strike when all keepers rest.
Those from `SET_BACK` on have one fault: three nodes lose their power, and a standby returns from a snapshot.
"""

import json
import math
import os
import pwd
import tempfile
import threading
from contextlib import ExitStack, nullcontext
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import keeper_cluster
from keeper_cluster import NAMES, Broken, Killed
from postgresql_servers import Machine, SimulatedAlarms, SimulatedRepairs, SimulatedServer, Thread

from agents.common.formats import monitor_result, replication_record, server_silence
from agents.common.formats.replication_record import Condition
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.databases.postgresql import instance, lookout, write_probe
from agents.databases.postgresql.keeper import Keeper
from agents.databases.postgresql.parameters import Parameters
from agents.keeper import database_keeper, facts
from agents.keeper.clock import Clock
from agents.keeper.cluster import Cluster
from agents.keeper.comparison import PATIENCE_S
from agents.keeper.files import Notebook
from agents.keeper.loop import CALM_S
from agents.keeper.rest import POLL_S
from agents.keeper.rules import NEVER
from agents.sdk import State

STEP_S, DEADTIME_S, MONITOR_S = 1 / 16, 1.0, 1.0
FAULTS_S, HEALING_S, ACTION_S = 60, 90, 60
SLEEPY, SLEEPY_FAULTS_S = 10_000, 200
SET_BACK = 20_000
RETURNS = ("together", "a little later", "never promoted", "too late")
"""How the standby with the rows returns after the one from the snapshot. The seeds take turns."""
RESTING_S = 20
"""The time within which the keepers of a whole site rest, if no client writes."""
WHOLE_S = 2
"""The mean time until a fault strikes a whole site."""
NOTICE_S = {"ended": 0.25, "backends": 11, "postmaster": 13}
"""The time within which a bad verdict follows a server that has ended or hangs. `server_timeout` is 10 s."""
DOUBT_S = 6
"""The widest range for the beginning of a hang. A resting keeper knocks at every second glance."""
SITES = (
    (2, {"replication": "sync"}),
    (3, {"replication": "sync"}),
    (3, {"replication": "strict", "synchronous_standbys": 1}),
    (2, {"replication": "strict"}),
    (3, {"replication": "sync", "synchronous_standbys": 1}),
    (3, {"replication": "async"}),
    (3, {"replication": "strict"}),
)
"""The number of nodes, and the parameters. The seeds take turns."""
FAULTS = {
    "power cut": 4,
    "power cut of all": 1,
    "death at a write": 2,
    "lost answer": 2,
    "killed keeper": 1,
    "crashed server": 2,
    "crashed backend": 1,
    "hung server": 1,
    "cut-off node": 3,
    "cut link": 3,
    "move": 2,
}


class Life(Clock):
    """One process of a keeper: its thread, its clock, the agent's requests, and its connection to the daemon.

    A descriptor is a function here, which says whether it has input.
    """

    def __init__(self, world, node):
        self.world, self.node, self.path = world, node, str(world.home / "crm.sock")
        self.until_s, self.descriptors, self.request, self.answer, self.error = 0.0, (), "", None, None
        self.is_killed = self.has_ended = False
        self.question, self.known, self.round_due_s = None, None, math.inf
        self.server = SimulatedServer(node.machine, self)
        self.own_turn, self.worlds_turn = threading.Semaphore(0), threading.Semaphore(0)
        threading.Thread(target=self.run, daemon=True).start()

    def run(self):
        self.own_turn.acquire()
        try:
            self.check()
            with mock.patch.object(lookout, "Alarms", lambda: SimulatedAlarms(self.node)):
                keeper = Keeper(self.server, Cluster(self.node.given, self, self))
            keeper.run(self)
        except Killed:
            pass
        except BaseException as error:  # The world raises it in the test's thread.
            self.error = error
        self.has_ended = True
        self.worlds_turn.release()

    def step(self):
        is_due = self.is_killed or self.world.now_s >= self.until_s or any(each() for each in self.descriptors)
        if is_due and not self.has_ended:
            self.own_turn.release()
            self.worlds_turn.acquire()
        if error := self.error:
            self.error = None
            raise error

    @property
    def is_watching(self):
        """Whether it pauses between two rounds, and has a connection to its server."""
        return self.is_asked in self.descriptors and bool(self.server.connection) and not self.request

    @property
    def is_resting(self):
        return self.question in self.descriptors

    def watch_rest(self):
        """Require that a change ends the rest as soon as a round would have seen it, or else at the slow poll."""
        if self.is_resting and self.known != self.world.facts_for(self.node):
            self.round_due_s = min(self.round_due_s, self.world.now_s + (POLL_S if self.node.is_deaf else 0) + CALM_S)
        is_late = self.is_resting and self.world.now_s > self.round_due_s
        self.world.require(not is_late, "waking", f"{self.node.name} rests, although something has changed")

    def check(self):
        if self.is_killed:
            raise Killed

    # --- the clock

    def steady_s(self):
        return self.world.now_s

    epoch_s = steady_s

    def sleep(self, seconds):
        self.wait((), seconds)

    def wait(self, descriptors, within_s):
        self.check()
        self.until_s, self.descriptors = self.world.now_s + within_s, tuple(descriptors)
        self.worlds_turn.release()
        self.own_turn.acquire()
        self.check()
        return {each for each in self.descriptors if each()}

    def await_answer(self, has_come, timeout_s):
        self.check()
        if not has_come() and not self.wait([has_come], timeout_s):
            raise TimeoutError

    # --- the socket for the agent

    def fileno(self):
        return self.is_asked

    def is_asked(self):
        return bool(self.request)

    def accept(self):
        request, self.request = self.request, ""
        agent = SimpleNamespace(recv=lambda _: request.encode(), sendall=lambda text: setattr(self, "answer", text))
        return nullcontext(agent), None

    # --- the daemon

    def ask_aside(self, method, *, stamp, **_):
        world, node = self.world, self.node
        world.counts["rest"] += 1
        self.question = lambda: not node.is_deaf and world.answer_to(node, "keeper.view", {})["stamp"] != stamp
        return SimpleNamespace(fileno=lambda: self.question, close=lambda: None)

    def call(self, method, **given):
        self.check()
        if method == "keeper.view":
            self.known, self.round_due_s = self.world.facts_for(self.node), math.inf
        if method == "cib.apply":  # The members save the record, and the servers go on meanwhile.
            self.world.require(self.node.is_member, "record", f"{self.node.name} stores one while it is cut off")
            self.sleep(self.world.random.uniform(0, 0.2))
        answer = self.world.answer_to(self.node, method, given)
        if method == "cib.apply" and self.node.loses_answer:
            self.node.loses_answer = False
            raise ApiError(errors.TIMEOUT, "the answer is lost")
        if method in ("cib.apply", "attribute.update") and self.node.writes_left:
            self.node.writes_left -= 1
            if not self.node.writes_left:
                self.world.cut_power(self.node)
                raise Killed
        return answer


class Node:
    """`is_on`: it has power. `is_member`: the cluster takes it for alive. `due_s`: its next boot or start.

    `last_view`: what its daemon knew when it was cut off; None if it is not. `notice_s`: when a bad verdict is due.
    `is_deaf`: the events for its keeper are lost. `hung_s`: since when its server hangs, if `notice_s` is for that.
    """

    def __init__(self, world, name, parameters):
        self.name, self.attributes, self.life = name, {}, None
        self.is_on = self.is_member = True
        self.is_deaf, self.hung_s = False, None
        self.due_s = self.off_s = self.writes_left = 0
        self.loses_answer, self.last_view, self.fenced_s, self.notice_s = False, None, math.inf, math.inf
        home = world.home / name
        values = {
            "pgdata": home / "data",
            "logfile": home / "log",
            "socket_dir": home,
            "bindir": home,
            "first_primary": "n1",
            "password": "x",
            "user": pwd.getpwuid(os.getuid()).pw_name,
            "addresses": " ".join(f"{each}=192.0.2.{each[1:]}" for each in NAMES),
            "CRM_meta_on_node": name,
            **parameters,
        }
        variables = {f"OCF_RESKEY_{key}": str(value) for key, value in values.items()}
        with mock.patch.dict(os.environ, variables, OCF_RESOURCE_INSTANCE="db"):
            self.given = Parameters()
            self.given.keep_values()
        self.given.file = home.joinpath
        self.machine = Machine(world, self.given)

    @property
    def verdict(self):
        found = monitor_result.of_living(self.given.file("verdict"))
        return found and found.code


class World(keeper_cluster.Cluster):
    """`acknowledged`: the writes of which a client was told, each with its node."""

    sites = SITES

    def __init__(self, seed, home):
        super().__init__(seed, home, "db")
        (home / "resolved.json").write_text(json.dumps({"nodes": []}))
        size, parameters = self.sites[seed % len(self.sites)]
        self.tell(f"{size} nodes with {parameters}")
        self.is_async = parameters["replication"] == "async"
        self.nodes = {name: Node(self, name, parameters) for name in NAMES[:size]}
        self.nodes["n1"].machine.create([(1, "initdb")], "shut down")
        self.lives, self.acknowledged, self.promoted, self.wants_move, self.were_all_seen = [], {}, None, False, True
        self.faults_until_s = self.writes_until_s = self.monitored_s = 0.0
        self.last_write, self.is_sleepy, self.busy_s, self.blocked_s = None, seed >= SLEEPY, self.now_s, self.now_s
        # With all faults in each history, no primary would live long enough to drop a standby and take it back.
        self.faults, self.calm_s = self.random.sample(list(FAULTS), 6), self.random.choice((3, 6, 12))

    record = property(lambda self: replication_record.parse(self.stored))
    cuts_until_s = property(lambda self: max(self.cuts.values(), default=0))
    is_pair = property(lambda self: len(self.nodes) == 2)
    is_agreed = property(lambda self: all(each.is_on and not each.last_view for each in self.members))
    is_quorate = property(lambda self: self.were_all_seen if self.is_pair else len(self.members) >= 2)

    # --- the daemon

    def answer_to(self, node, method, given):
        if "xpath" in given:
            off = [each.name for each in self.nodes.values() if node.is_member and not (each.is_member or each.is_on)]
            return {"xml": "<all>{}</all>".format("".join(f'<node_state uname="{name}"/>' for name in off))}
        if node.is_member or method == "maintenance.holds":
            return self.answer(method, given)
        # The node is cut off, and knows it. The half of a pair keeps its quorum.
        if method == "cib.apply":
            raise ApiError(errors.UNCERTAIN, "the members have changed meanwhile")
        if method == "attribute.update":
            node.attributes[given["name"]] = given["value"] or ""
        membership = node.last_view["membership"] | {"group": [node.name], "quorate": self.is_pair, "view": -1}
        view = node.last_view | {"membership": membership, "values": {node.name: dict(node.attributes)}}
        return membership if method == "membership" else keeper_cluster.stamped(view)

    def facts_for(self, node):
        """Return what a keeper has to notice at once. A new stream is no fault, so a glance may find it."""
        machine = node.machine
        return self.answer_to(node, "keeper.view", {})["stamp"], len(machine.wal), machine.ended_streams

    # --- time

    def step(self):
        self.now_s += STEP_S
        if self.now_s < self.faults_until_s and self.is_sleepy:
            self.disturb_rest()
        elif self.now_s < self.faults_until_s:
            # A whole site has the most to lose, and the others need time to become whole.
            if self.random.random() < STEP_S / (WHOLE_S if self.is_whole() else self.calm_s):
                self.strike()
            if self.random.random() < STEP_S / 8:
                self.writes_until_s = self.now_s + self.random.uniform(0, 16)
        if self.now_s < self.writes_until_s and self.random.random() < 0.3:
            self.write()
        for node in self.random.sample(list(self.nodes.values()), len(self.nodes)):
            self.step_node(node)
        self.watch()

    def disturb_rest(self):
        """Wait until all keepers rest. Then let a fault strike, or a client write, or both."""
        if not self.is_whole() or self.cuts_until_s > self.now_s or self.now_s < self.writes_until_s:
            self.busy_s = self.now_s
        if all(each.life and each.life.is_resting for each in self.nodes.values()):
            self.busy_s = self.now_s
            if self.random.random() < STEP_S / 10:
                for each in self.nodes.values():
                    each.is_deaf = self.random.random() < 0.15
                if self.random.random() < 0.9:
                    self.strike()
                if self.random.random() < 0.5:
                    self.writes_until_s = self.now_s + self.random.uniform(0, 2)
        limit_s = RESTING_S + (2 * POLL_S if any(each.is_deaf for each in self.nodes.values()) else 0)
        self.require(self.now_s < self.busy_s + limit_s, "resting", "a keeper of an idle site does not rest")

    def write(self):
        """Let a client write to each server that takes writes, whoever has promoted it."""
        for machine in (each.machine for each in self.nodes.values()):
            if machine.is_writable:
                self.counts["write"] += 1
                machine.commit(self.counts["write"])

    def step_node(self, node):
        if self.now_s >= node.fenced_s:
            self.cut_power(node)
        if (node.last_view or not node.is_on) and node.is_member and self.now_s >= node.off_s + DEADTIME_S:
            self.set_member(node, False)
        node.machine.step()
        if node.life:
            node.life.step()
        elif self.now_s < node.due_s:
            return
        elif not node.is_on:
            self.tell(f"{node.name} boots")
            node.is_on, node.due_s = True, self.now_s + self.random.uniform(0, 2)
            self.set_member(node, True)
        elif self.is_quorate:
            node.life = Life(self, node)
            self.lives.append(node.life)

    def set_member(self, node, is_member):
        node.is_member, node.attributes, self.view = is_member, {}, self.view + 1
        # A pair has wait_for_all: a node that boots alone has no quorum.
        sound = [each for each in self.members if each.is_on and not each.last_view]
        self.were_all_seen = len(sound) == len(self.nodes) or (self.were_all_seen and bool(set(sound) - {node}))

    def is_cut(self, one, other):
        return bool(self.nodes[one].last_view or self.nodes[other].last_view) or super().is_cut(one, other)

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
            case "lost answer":
                node.loses_answer = True
            case "killed keeper" if node.is_on:
                self.kill(node, 2)
            case "crashed server" | "crashed backend" | "hung server" if node.machine.run:
                self.harm_server(fault, node)
            case "cut-off node" if node.is_on and not node.last_view:
                node.last_view, node.off_s = self.answer("keeper.view", {}), self.now_s
                node.fenced_s = self.now_s + DEADTIME_S + self.random.uniform(0, 10)
            case "cut link":
                self.tell(f"  to {other.name}")
                self.cuts[frozenset((node.name, other.name))] = self.now_s + self.random.uniform(2, 30)
            case "move":
                self.wants_move = True

    def harm_server(self, fault, node):
        if fault == "crashed backend":
            node.machine.recover()
            node.notice_s = math.inf  # The postmaster repairs that.
            return
        if fault == "crashed server":
            kind = "ended"
            node.machine.end()
        else:
            kind = self.random.choice(("postmaster", "backends"))
            node.machine.hung.add(kind)
        if node.life and node.life.is_watching:
            node.hung_s = self.now_s if kind != "ended" and node.notice_s == math.inf else None
            node.notice_s = min(node.notice_s, self.now_s + NOTICE_S[kind])

    def kill(self, node, for_s):
        if node.life:
            node.life.is_killed = True
        node.life, node.due_s, node.notice_s = None, self.now_s + for_s, math.inf
        node.given.file("verdict").unlink(missing_ok=True)

    def cut_power(self, node):
        if node.is_on:
            self.tell(f"{node.name} loses its power")
            self.kill(node, DEADTIME_S + self.random.uniform(1, 12))
            node.machine.end(silently=True)
            node.is_on, node.off_s, node.writes_left = False, self.now_s, 0
            node.last_view, node.fenced_s = None, math.inf
            if node is self.promoted:
                self.promoted = None

    # --- the policy

    def ask(self, node, action):
        """Return whether a keeper has carried a request out."""
        if not (life := node.life) or node.last_view:
            return False
        deadline_s = self.now_s + ACTION_S
        life.request, life.answer, node.notice_s = f"{action} {deadline_s}", None, math.inf
        while life.answer is None and node.life is life:
            self.require(self.now_s < deadline_s + ACTION_S / 4, "answer", f"{node.name} does not end its {action}")
            self.step()
        return life.answer == b"\n"

    def stop(self, node):
        while node.last_view:  # No order reaches it, so the cluster waits for its fencing.
            self.step()
        if node.is_on:
            self.tell(f"{node.name} is stopped")
            self.kill(node, 1)
            node.machine.shut_down()
            node.attributes = {}

    @property
    def may_act(self):
        return self.is_agreed and not any(each.last_view for each in self.nodes.values())

    def act(self):
        if self.may_act and self.now_s >= self.monitored_s + MONITOR_S:
            self.monitored_s = self.now_s
            for node in self.members:
                if node.verdict not in (None, State.PROMOTED if node is self.promoted else State.RUNNING):
                    self.counts["failure"] += 1
                    self.demote(node)
                    self.stop(node)
        if self.may_act and self.promoted and (self.wants_move or not self.is_quorate):
            self.wants_move = False
            self.demote(self.promoted)
        able = [each for each in self.members if self.may_promote(each)]
        if able and not self.promoted and self.is_quorate and self.may_act:
            self.promote(self.random.choice(able))

    def may_promote(self, node):
        return node.life and node.attributes.get("master-db", "") not in ("", NEVER)

    def demote(self, node):
        if node is self.promoted:
            if not self.ask(node, "demote"):
                self.stop(node)
            self.promoted = None

    def promote(self, node):
        self.promoted = node
        if self.ask(node, "promote"):
            self.counts["promotion"] += 1
        else:
            self.demote(node)
            self.stop(node)

    # --- the promises

    def watch(self):
        record = self.record
        for node in self.nodes.values():
            if node.notice_s < math.inf and node.verdict in (State.FAILED, State.FAILED_PROMOTED):
                node.notice_s = math.inf
                self.counts["notice"] += 1
                self.watch_dating(node)
            self.require(self.now_s <= node.notice_s, "notice", f"the verdict of {node.name} is still good")
            if node.life:
                node.life.watch_rest()
            if node.machine.is_writable:
                self.watch_blocking(node)
                self.require(node is self.promoted, "one primary", f"{node.name} takes writes without the cluster")
                self.require(record and record.primary == node.name, "record", f"{node.name} under {self.stored!r}")
        self.watch_writes(record)

    def watch_writes(self, record):
        if record and not self.is_async:
            lacking = {name: self.acknowledged.keys() - self.nodes[name].machine.writes for name in record.entitled}
            is_safe = not lacking[record.primary] and sum(map(bool, lacking.values())) <= record.slack
            self.require(is_safe, "acknowledged writes", f"{lacking} are lacking under {self.stored}")

    def watch_dating(self, node):
        """Check that the range which a keeper gives for the beginning of a hang has the true moment."""
        if node.hung_s is not None and node.machine.hung:
            silence = server_silence.parse(node.attributes.get("db-silence", ""))
            self.require(silence, "dating", f"{node.name} does not say since when its server hangs")
            late_s, doubt_s = self.now_s - silence.down_ms / 1000 - node.hung_s, silence.doubt_ms / 1000
            is_right = -2 * STEP_S <= late_s <= doubt_s + 2 * STEP_S and doubt_s <= DOUBT_S
            self.require(is_right, "dating", f"{node.name} says {silence}, and hangs since {node.hung_s}")
            self.counts["dated hang"] += 1

    def watch_blocking(self, node):
        """Require that a primary calls itself blocked only if a standby has been missing for `standby_timeout`."""
        if node.life and node.life.is_resting:
            self.blocked_s = self.now_s + node.given.standby_timeout - CALM_S
        is_blocked = node.attributes.get(replication_record.CONDITION.format("db")) == Condition.BLOCKED
        self.require(not is_blocked or self.now_s > self.blocked_s, "patience", f"{node.name} is blocked too soon")

    def judge_deletion(self, machine, source):
        own = {write for write, name in self.acknowledged.items() if name == machine.name}
        lost = (own & machine.writes) - source.writes
        self.require(not lost, "nothing deleted", f"{machine.name} deletes {sorted(lost)}")

    # --- a history

    def is_whole(self):
        """Return whether a primary takes writes, and all other nodes are its entitled standbys."""
        primary = self.promoted and self.promoted.machine
        if not (primary and primary.is_writable and self.may_act):
            return False
        is_followed = len(primary.senders) == len(self.record.standbys) == len(self.nodes) - 1
        return is_followed and all(each.life and not each.machine.hung for each in self.nodes.values())

    def run_until(self, is_done, seconds):
        until_s = self.now_s + seconds
        while self.now_s < until_s and not is_done():
            self.step()
            self.act()
        return is_done()

    def is_served(self):
        """Let a client write to a whole site. Return whether its last write is acknowledged, and on all nodes."""
        if not self.is_whole():
            return False
        if self.last_write not in self.promoted.machine.writes:
            self.write()
            self.last_write = self.counts["write"]
        is_everywhere = all(self.last_write in each.machine.writes for each in self.nodes.values())
        return is_everywhere and self.last_write in self.acknowledged

    def heal(self):
        self.cuts, self.wants_move, self.last_write = {}, False, None
        for each in self.nodes.values():
            each.writes_left, each.loses_answer, each.is_deaf = 0, False, False
        self.require(self.run_until(self.is_served, HEALING_S), "healing", self.stored)

    def run(self):
        self.heal()
        faults_s = SLEEPY_FAULTS_S if self.is_sleepy else FAULTS_S
        self.faults_until_s, self.busy_s = self.now_s + faults_s, self.now_s
        self.run_until(lambda: False, faults_s)
        self.heal()

    def close(self):
        for life in self.lives:
            life.is_killed = True
            life.step()


class SnapshotWorld(World):
    """The snapshot is younger than the floor, so only a comparison finds it. `held`: nodes without a keeper yet."""

    sites = (SITES[1], SITES[6], SITES[4])

    def __init__(self, seed, home):
        super().__init__(seed, home)
        self.returns, self.held, self.banned, self.has_all = RETURNS[seed % len(RETURNS)], set(), None, True

    def step_node(self, node):
        if node not in self.held:
            super().step_node(node)

    def may_promote(self, node):
        return node is not self.banned and super().may_promote(node)

    def watch_writes(self, record):
        for machine in (each.machine for each in self.nodes.values() if each.machine.is_writable and self.has_all):
            lacking = self.acknowledged.keys() - machine.writes
            self.require(not lacking, "acknowledged writes", f"{machine.name} serves without {sorted(lacking)}")

    def judge_deletion(self, machine, source):
        lost = (self.acknowledged.keys() & machine.writes) - source.writes
        self.require(not lost, "nothing deleted", f"{machine.name} deletes {sorted(lost)}")

    def set_back(self, node):
        """Have a row acknowledged after a snapshot of a node. Cut all power, and put the snapshot back."""
        floor = None
        while floor != self.floors():
            floor, put_back = self.floors(), node.machine.snapshot()
            self.last_write = None
            self.require(self.run_until(self.is_served, HEALING_S), "healing", self.stored)
        for each in self.nodes.values():
            self.cut_power(each)
        self.tell(f"FAULT snapshot: {node.name}; the other standby returns {self.returns}")
        put_back()

    def floors(self):
        return [Notebook(each.given.notes_dir).notes.floor for each in self.nodes.values()]

    def run(self):
        self.heal()
        self.run_until(lambda: False, self.random.uniform(0, 10))
        last = self.promoted
        old, newer = self.random.sample([each for each in self.nodes.values() if each is not last], 2)
        self.set_back(old)
        last.due_s = math.inf
        self.run_until(lambda: newer.is_on, HEALING_S)
        if self.returns == "never promoted":
            self.banned = newer
        elif self.returns != "together":
            # Its node is online, and a probe has told what its notes say.
            self.held, self.has_all = {newer}, self.returns != "too late"
            notes = Notebook(newer.given.notes_dir).notes
            newer.attributes["db-report"] = facts.text_of(facts.Report(notes.record, notes.floor))
            self.run_until(lambda: False, self.random.uniform(3, 20) if self.has_all else 2 * PATIENCE_S)
            self.held = set()
        self.require(self.run_until(lambda: self.promoted, HEALING_S), "healing", self.stored)
        last.due_s = self.now_s
        self.heal()


def live(seed):
    """Return the world after a history. Raise Broken, with the story as a note."""
    with tempfile.TemporaryDirectory() as home, ExitStack() as stack:
        world = (SnapshotWorld if seed >= SET_BACK else World)(seed, Path(home))
        for stand_in in (
            (os, "fsync", lambda _: None),
            (database_keeper, "urgent", nullcontext),
            (instance, "Repairs", SimulatedRepairs),
            (write_probe, "threading", SimpleNamespace(Thread=Thread)),
            (monitor_result, "_uptime_s", lambda: world.now_s),
        ):
            stack.enter_context(mock.patch.object(*stand_in))
        stack.callback(world.close)
        try:
            world.run()
        except Broken as error:
            error.add_note("\n".join((*world.story, f"To repeat it: python tests/simulation/database_world.py {seed}")))
            raise
        return world


if __name__ == "__main__":
    keeper_cluster.main(live)

"""Histories of folders in which the keepers take their own pauses, and each fault strikes while all of them rest.

A pause runs in a thread, but only one thread runs at a time. A descriptor is a function here, which says whether it has
input.
"""

import math
import threading
from contextlib import suppress
from types import SimpleNamespace

from folder_world import FAULTS, KNOWN_S, MAX_LAG_S, STEP_S, Life, World, live
from keeper_cluster import Killed, main

from agents.common.formats import replication_lag, replication_record
from agents.common.formats.mirror_attributes import FOLLOWS_S, SILENT, Condition
from agents.keeper.loop import CALM_S
from agents.keeper.rest import POLL_S

RESTING_S = 20
"""The time within which the keepers of a whole site rest, if nobody uploads."""
ROUND_S = CALM_S + STEP_S
"""The time within which a round would see a change."""


class SleepyLife(Life):
    """`known`: the facts at its last look. `is_deaf`: the daemon's events are lost."""

    def __init__(self, world, node):
        super().__init__(world, node)
        self.thread = self.question = self.known = self.error = None
        self.descriptors, self.until_s, self.round_due_s = (), 0.0, math.inf
        self.frozen_until_s = 0.0
        self.is_asked = self.is_deaf = self.is_pausing = False
        self.own_turn, self.worlds_turn = threading.Semaphore(0), threading.Semaphore(0)

    is_frozen = property(lambda self: self.world.now_s < self.frozen_until_s)
    is_resting = property(lambda self: self.is_pausing and self.question in self.descriptors and not self.is_frozen)

    def begin_pause(self):
        self.is_asked, self.is_pausing = False, True
        self.thread = threading.Thread(target=self.pause, args=(self.node.keeper,), daemon=True)
        self.thread.start()
        self.worlds_turn.acquire()

    def pause(self, keeper):
        try:
            with suppress(Killed):
                keeper._pause(lambda: self.is_asked)  # noqa: SLF001
        except BaseException as error:  # The world raises it in the test's thread.
            self.error = error
        self.is_pausing = False
        self.worlds_turn.release()

    def goes_on_pausing(self):
        is_due = self.node.life is not self or self.world.now_s >= self.until_s
        if self.is_pausing and (is_due or any(each() for each in self.descriptors)):
            self.own_turn.release()
            self.worlds_turn.acquire()
        if self.error:
            raise self.error
        return self.is_pausing

    def end_pause(self):
        self.is_asked, self.frozen_until_s = True, 0.0
        self.world.require(not self.goes_on_pausing(), "waking", f"{self.node.name} does not hear a request")

    def wait(self, descriptors, within_s):
        if not self.is_pausing:
            return super().wait(descriptors, within_s)
        if within_s > 0:
            self.until_s, self.descriptors = self.world.now_s + within_s, tuple(descriptors)
            self.worlds_turn.release()
            self.own_turn.acquire()
            self.check()
        return {each for each in descriptors if each()}

    def ask_aside(self, method, *, stamp, **_):
        self.world.counts["rest"] += 1
        self.question = lambda: not self.is_deaf and self.world.stamp != stamp
        return SimpleNamespace(fileno=lambda: self.question, close=lambda: None)

    def call(self, method, **given):
        if method == "keeper.view" and self.node.machine:
            self.known, self.round_due_s = (self.world.stamp, self.disk_facts()), math.inf
        return super().call(method, **given)

    def disk_facts(self):
        return len(self.node.disk.files), bool(self.node.machine.copy.unmounted)

    def watch_rest(self):
        """Require that a change ends the rest as soon as a round would have seen it, or else at the slow poll."""
        world, (stamp, disk) = self.world, self.known
        if disk != self.disk_facts():
            self.round_due_s = min(self.round_due_s, world.now_s + ROUND_S)
        if stamp != world.stamp:
            self.round_due_s = min(self.round_due_s, world.now_s + ROUND_S + POLL_S * self.is_deaf)
        world.require(world.now_s <= self.round_due_s, "waking", f"{self.node.name} rests, although something is new")


class SleepyWorld(World):
    """`questions`: by spare, the number of the last one, and its time."""

    life_class, faults_s = SleepyLife, 150

    def __init__(self, seed, home):
        super().__init__(seed, home)
        self.faults = [*self.random.sample(list(FAULTS), 4), "deaf node", "cut link"]
        self.uploads_until_s, self.busy_s, self.silent_s, self.questions = 0.0, self.now_s, self.now_s, {}

    stamp = property(lambda self: self.answer("keeper.view", {})["stamp"])
    has_uploads = property(lambda self: self.now_s < self.uploads_until_s)

    def disturb(self):
        lives = [each.life for each in self.nodes.values()]
        if not self.is_whole() or self.has_uploads or max(self.cuts.values(), default=0) > self.now_s:
            self.busy_s = self.now_s
        if any(each and each.is_frozen for each in lives):
            self.busy_s = self.now_s
        if all(each and each.is_resting for each in lives):
            self.busy_s = self.now_s
            if self.random.random() < STEP_S / 8:
                for each in lives:
                    each.is_deaf = self.random.random() < 0.15
                self.strike_resting()
        limit_s = RESTING_S + 2 * POLL_S * any(each and each.is_deaf for each in lives)
        self.require(self.now_s < self.busy_s + limit_s, "resting", "a keeper of an idle site does not rest")

    def strike_resting(self):
        self.counts["fault in a rest"] += 1
        node = self.random.choice(list(self.nodes.values()))
        if self.random.random() < 0.15:
            self.tell(f"FAULT unmount: {node.name}")
            node.machine.copy.unmounted, node.unmounted_s = ["/srv"], self.now_s
            return
        if node is not self.promoted and self.random.random() < 0.3:
            # Nothing in the cluster tells the source of this silence.
            self.tell(f"FAULT frozen keeper: {node.name}")
            node.life.frozen_until_s = self.now_s + self.random.choice((3, 2 * MAX_LAG_S, 2 * MAX_LAG_S))
            return
        if self.random.random() < 0.8:
            self.strike()
        if self.random.random() < 0.5:
            self.uploads_until_s = self.now_s + self.random.uniform(0, 4)
        if node is not self.promoted and node.life and not node.life.is_deaf:
            self.tell(f"a planned move asks {node.name}")
            node.attributes[replication_lag.QUESTION.format("f")] = str(number := int(self.now_s))
            self.questions[node.name] = number, self.now_s

    def step_node(self, node):
        if node.machine and node.machine.copy.unmounted and self.now_s > node.unmounted_s + KNOWN_S:
            self.cut_power(node)  # The reboot mounts it again.
        if not (node.life and node.life.is_frozen):
            super().step_node(node)

    def is_due(self, node):
        return not node.life.goes_on_pausing() if node.keeper else super().is_due(node)

    def pause(self, node):
        node.life.begin_pause()

    def ask(self, node, action):
        if node.keeper:
            node.life.end_pause()
        return super().ask(node, action)

    def kill(self, node, for_s):
        life = node.life
        super().kill(node, for_s)
        if life:
            life.goes_on_pausing()

    def watch(self):
        super().watch()
        for node in self.nodes.values():
            if node.keeper and node.life.is_resting:
                node.life.watch_rest()
        source = self.serving
        if not (source and source.keeper and self.is_agreed) or source.machine.copy.unmounted:
            return
        if any(each.synced_s < self.now_s - STEP_S for each in self.nodes.values() if each is not source):
            self.silent_s = self.now_s
        if source.life.is_resting and self.is_whole() and self.silent_s < self.now_s - KNOWN_S:
            is_followed = source.machine.copy.followed_until > self.now_s
            self.require(is_followed, "patience", "a rest counts as a time in which no spare follows")
        for node in self.members:
            if node is not source and node.keeper:
                self.watch_spare(node, source)

    def watch_spare(self, node, source):
        """Require that both ends tell of a silence as soon as their rounds would, and that answers are true."""
        since_s = max(node.synced_s, node.life.began_s, source.life.began_s, self.view_s, self.served_s)
        silent_s = self.now_s - since_s
        is_named = node.name in replication_record.parse(self.stored).standbys
        self.require(not is_named or silent_s <= MAX_LAG_S + 2 * ROUND_S, "notice", f"the record names {node.name}")
        if is_named and silent_s > FOLLOWS_S + 2 * ROUND_S and not source.life.is_deaf:
            told = source.attributes.get(SILENT.format("f"), "").split()
            self.require(node.name in told, "notice", f"the source does not tell that {node.name} is silent")
        last = replication_lag.parse(node.attributes.get(f"{replication_lag.PREFIX}f", ""))
        if not last or last.lag_s is None or node.life.is_deaf or node.life.is_frozen:
            return
        follows = node.attributes.get("replication-f") == Condition.ENTITLED
        self.require(not follows or silent_s <= FOLLOWS_S + ROUND_S, "notice", f"{node.name} claims to follow")
        self.require(silent_s <= last.lag_s + ROUND_S, "notice", f"{node.name} shows a lag of {last.lag_s} s")
        number, asked_s = self.questions.get(node.name, (0, 0))
        if number and last.answer == number:
            self.require(node.synced_s >= asked_s, "answer", f"{node.name} confirms files that it may lack")
            self.counts["answer"] += 1
            del self.questions[node.name]

    def close(self):
        for node in self.nodes.values():
            self.kill(node, 0)


def live_sleepily(seed):
    return live(seed, SleepyWorld)


if __name__ == "__main__":
    main(live_sleepily)

"""One of two nodes is known to be off. The other needs no tie-breaker, and the first cannot take over after a boot."""

import random
from dataclasses import dataclass, replace

import pytest
from test_killed_messaging import TIMERS, swarm

from crm.simulator.last_node import LastNodeRounds, Story
from crm.simulator.swarm import Mode, Swarm
from crm.simulator.watch import Watch
from crm.simulator.world import World
from messaging.daemon import queries
from messaging.effects import WaitingEnded
from messaging.quorum import forecast
from messaging.types import ConfirmedOff

CALM_MS = 10 * TIMERS.deadtime_ms
TIE_BREAKERS = [Mode.PING, Mode.QDISK, Mode.ARBITER]


class Pair:
    def __init__(self, mode, *, waits=True, seed=0, kind=Swarm):
        # The weight gives the nodes witnesses.
        drawn = replace(swarm(mode), default_waiting=waits, weights=(1,))
        world = self.world = World(
            kind(**{name: getattr(drawn, name) for name in Swarm.__slots__}), random.Random(seed), trace=True
        )
        if outside := world.disk or world.arbiter:
            outside.calm = True
        self.rounds = LastNodeRounds(world, self.start, Watch(world, self.start).together)
        self.rounds.repair()

    def start(self, node_id):
        self.world.boot(node_id)
        self.world.attach(node_id)

    def settle(self):
        self.world.clock.run_until(self.world.now + CALM_MS)

    def quorate(self, node_id):
        return self.world.machines[node_id].installed.quorate

    def confirm(self):
        self.world.give(1, ConfirmedOff(2, None, self.world.machines[1].installed.view_id))

    def fence(self):
        self.world.crash(2)
        self.settle()
        self.confirm()

    def survives_silence(self):
        self.rounds.silence(1)
        self.settle()
        return self.quorate(1)

    def boot_cut_off(self):
        self.world.network.cut = {(1, 2), (2, 1)}
        self.start(2)
        self.settle()


@pytest.mark.parametrize("mode", [*TIE_BREAKERS, Mode.TWO_NODE])
@pytest.mark.parametrize("story", list(Story))
@pytest.mark.parametrize("stays", [1, 2])
def test_each_story_keeps_the_rules_and_ends_with_both_nodes_together(mode, story, stays):
    pair = Pair(mode, seed=stays)
    pair.rounds.play(story, stays, 3 - stays)
    assert pair.world.agree({1, 2})
    assert not queries.standing(pair.world.machines[stays].core).off


@pytest.mark.parametrize("mode", TIE_BREAKERS)
def test_a_death_without_a_fencing_is_not_enough(mode):
    pair = Pair(mode)
    pair.world.crash(2)
    pair.settle()
    assert pair.quorate(1)
    assert not pair.survives_silence()


@pytest.mark.parametrize("mode", TIE_BREAKERS)
def test_without_wait_for_all_the_tie_breaker_still_decides(mode):
    pair = Pair(mode, waits=False)
    pair.fence()
    assert not pair.survives_silence()
    pair.boot_cut_off()
    assert pair.quorate(2)


@dataclass(frozen=True, slots=True)
class SecondStartsAlone(Swarm):
    def config(self, node_id):
        config = Swarm.config(self, node_id)
        return replace(config, quorum=replace(config.quorum, wait_for_all=node_id == 1))


def test_the_settings_of_the_absent_node_count_too():
    pair = Pair(Mode.PING, kind=SecondStartsAlone)
    assert not queries.standing(pair.world.machines[1].core).would_wait
    pair.fence()
    assert not pair.survives_silence()


@pytest.mark.parametrize("mode", [Mode.QDISK, Mode.ARBITER])
def test_a_wrong_confirmation_gives_the_loser_of_a_split_no_quorum(mode):
    pair = Pair(mode)
    pair.world.network.cut = {(1, 2), (2, 1)}
    assert not pair.survives_silence()
    pair.confirm()
    pair.settle()
    assert (pair.quorate(1), pair.quorate(2)) == (False, True)


@pytest.mark.parametrize("mode", [Mode.QDISK, Mode.ARBITER])
def test_the_last_node_holds_the_tie_breaker_against_a_wrong_unblock(mode):
    pair = Pair(mode)
    pair.fence()
    pair.boot_cut_off()
    pair.world.give(2, WaitingEnded())
    pair.settle()
    assert (pair.quorate(1), pair.quorate(2)) == (True, False)


def test_the_last_node_gives_way_to_an_unblocked_master_of_the_disk():
    pair = Pair(Mode.QDISK)
    pair.fence()
    pair.world.disk.calm = False
    pair.world.disk.paths[1].stalls_until = pair.world.now + 3 * CALM_MS
    pair.settle()
    pair.boot_cut_off()
    pair.world.checkers.installed = lambda *view: None  # the operator breaks the rules
    pair.world.give(2, WaitingEnded())
    pair.settle()
    assert pair.quorate(1)
    pair.world.disk.calm = True
    pair.settle()
    assert (pair.quorate(1), pair.quorate(2)) == (False, True)


def test_a_freeze_ends_the_knowledge_and_a_confirmation_restores_it():
    for again in (False, True):
        pair = Pair(Mode.PING)
        pair.fence()
        pair.world.pause(1, 2 * TIMERS.deadtime_ms)
        pair.settle()
        if again:
            pair.confirm()
        assert pair.survives_silence() == again


def test_a_boot_ends_the_knowledge():
    pair = Pair(Mode.PING)
    pair.fence()
    pair.world.crash(1)
    pair.start(1)
    pair.settle()
    assert not pair.quorate(1)


@pytest.mark.parametrize("mode", [Mode.PING, Mode.LOWEST, Mode.TWO_NODE])
def test_a_goodbye_needs_no_answer_of_a_witness_even_without_wait_for_all(mode):
    pair = Pair(mode, waits=False)
    pair.world.probe = lambda node_id: None  # no ping is answered in time
    pair.world.machines[1].outside = False
    verdicts = []
    pair.world.on_install = lambda node_id, view: verdicts.append(view.quorate)
    pair.world.leave(2)
    pair.settle()
    assert verdicts == [True]


@pytest.mark.parametrize("mode", TIE_BREAKERS)
@pytest.mark.parametrize("waits", [True, False])
def test_the_forecasts_agree_with_the_nodes(mode, waits):
    pair = Pair(mode, waits=waits)
    core, alone = pair.world.machines[1].core, frozenset({1})
    before = replace(queries.standing(core), silent=alone)
    pair.world.leave(2)
    pair.settle()
    after = forecast.read_standing(forecast.standing_document(replace(queries.standing(core), silent=alone)))

    assert pair.survives_silence() == waits
    assert forecast.keeps_quorum(before, alone).quorate == waits
    assert forecast.forecast(after, [alone])[0].quorate == waits
    assert not forecast.forecast(after, [alone, frozenset({2})])[0].quorate, "the other node is back"

"""Two members probe the same thing, second by second. Only a fault of one of them names the other one as fit."""

import random

import pytest

from crm.cib.records import node_faults
from crm.cib.records.node_faults import ATTRIBUTE, Fault, Kind, Phase
from crm.health.node_health.tracker import (
    FENCE_AFTER_MS,
    FLAPPING_MS,
    HUNG_MS,
    RECOVERED_MS,
    Outcome,
    Proof,
    Result,
    Target,
    Tracker,
    Users,
)

NETWORK, DISK, PROCESS = Target(Kind.NETWORK, "eth0"), Target(Kind.DISK, "/"), Target(Kind.PROCESS)
HANGS = None
GATEWAY_OFF, CUT = (Outcome(Result.SILENT, "broken", neighbours) for neighbours in (True, False))
WITHOUT_GATEWAY, ALONE = Outcome(Result.LINKED, neighbours=True), Outcome(Result.UNSURE, "broken", neighbours=False)


class Pair:
    def __init__(self, target):
        self.target, self.now, self.here, self.there = target, 0, Tracker(), Tracker()
        for each in (self.here, self.there):
            each.use({target: Users(("shop",), ("shop",))}, 0)
        self.live(60)

    def live(self, seconds, here=Result.PASSED, there=Result.PASSED, busy=False):
        """Return each fault that the first member has published in this time."""
        told = []
        for _ in range(seconds):
            self.now += 1000
            for tracker, result in ((self.here, here), (self.there, there)):
                tracker.take(self.now)
                if result is not HANGS:
                    outcome = result if isinstance(result, Outcome) else Outcome(result, "broken")
                    tracker.on_outcome(self.target, outcome, self.now)
                elif busy:
                    tracker.on_progress(self.target, self.now)
            for asker, other, name in ((self.here, self.there, "n2"), (self.there, self.here, "n1")):
                for target, users in asker.suspects(self.now):
                    asker.on_proof(target, name, other.proof(target.kind, users, self.now), self.now, self.now)
            self.there.faults(["shop"], self.now)
            told += self.here.faults(["shop"], self.now)
        return told


def fit(faults):
    return any(each.fit for each in faults)


@pytest.mark.parametrize(("target", "seconds"), [(NETWORK, 6), (DISK, 16)])
def test_a_lasting_failure_names_the_member_that_passes(target, seconds):
    last = Pair(target).live(seconds, Result.FAILED)[-1]
    assert last == Fault(target.kind, target.item, Phase.FAILS, "broken", ("shop",), ("shop",), ("n2",), own=True)


@pytest.mark.parametrize("target", [NETWORK, DISK, PROCESS])
def test_a_short_failure_is_no_fault(target):
    pair = Pair(target)
    assert not pair.live(3, Result.FAILED) + pair.live(30)


@pytest.mark.parametrize(("target", "result"), [(NETWORK, Result.SILENT), (DISK, Result.FAILED), (DISK, HANGS)])
def test_a_common_fault_names_nobody_although_the_other_member_gets_it_later_and_loses_it_sooner(target, result):
    pair = Pair(target)
    told = pair.live(1, result) + pair.live(300, result, result) + pair.live(2, result) + pair.live(5)
    assert told and not fit(told)


def test_a_disk_hangs_only_after_a_while_and_outlasts_a_snapshot():
    pair = Pair(DISK)
    assert not pair.live(HUNG_MS // 1000, HANGS)
    frozen = pair.live((FENCE_AFTER_MS - HUNG_MS) // 1000, HANGS)
    assert {each.phase for each in frozen} == {Phase.HANGS} and not fit(frozen)
    assert fit(pair.live(10, HANGS))


def test_a_disk_that_completes_other_writes_is_only_busy():
    assert not Pair(DISK).live(900, HANGS, busy=True)


def test_one_write_of_a_disk_that_hangs_delays_the_fencing_and_ends_no_fault():
    pair = Pair(DISK)
    pair.live(30, HANGS)
    later = [*pair.live(1, HANGS, busy=True), *pair.live(FENCE_AFTER_MS // 1000 - 1, HANGS)]
    assert {each.phase for each in later} == {Phase.HANGS} and not fit(later)
    assert fit(pair.live(2, HANGS))


def test_a_late_question_on_the_network_is_no_fault():
    assert not Pair(NETWORK).live(120, HANGS)


def test_a_member_that_cannot_start_a_process_waits_as_long_as_for_a_disk_that_hangs():
    pair = Pair(PROCESS)
    assert not fit(pair.live(FENCE_AFTER_MS // 1000, Result.FAILED))
    assert fit(pair.live(11, Result.FAILED))


@pytest.mark.parametrize(
    ("here", "there", "is_told", "is_fit"),
    [
        (Result.FAILED, Result.LINKED, True, True),
        (Result.SILENT, Result.LINKED, True, False),
        (Result.FAILED, Result.UNKNOWN, True, False),
        (Result.UNSURE, Result.PASSED, True, True),
        (Result.UNSURE, Result.UNSURE, False, False),
        (Result.UNKNOWN, Result.PASSED, False, False),
        (Result.FAILED, Result.SILENT, True, True),
        (Result.FAILED, ALONE, True, True),
        (CUT, GATEWAY_OFF, True, True),
        (CUT, CUT, True, False),
        (ALONE, WITHOUT_GATEWAY, True, True),
        (GATEWAY_OFF, WITHOUT_GATEWAY, True, False),
        (Result.SILENT, GATEWAY_OFF, True, False),
    ],
)
def test_a_proof_has_to_be_stronger_than_the_doubt(here, there, is_told, is_fit):
    told = Pair(NETWORK).live(20, here, there)
    assert (bool(told), fit(told)) == (is_told, is_fit)


def test_a_member_gives_no_proof_for_a_resource_that_it_does_not_probe():
    pair = Pair(NETWORK)
    assert pair.there.proof(Kind.NETWORK, Users(("shop",)), pair.now)
    assert pair.there.proof(Kind.NETWORK, Users(("shop", "wiki")), pair.now) is None
    assert pair.there.proof(Kind.DISK, Users(("shop",)), pair.now) is None


def test_no_route_is_a_proof_for_another_one():
    spare, route = Tracker(), Target(Kind.ROUTE, "10.0.0.0/8")
    spare.use({route: Users(("shop",), (), (route.item,))}, 0)
    spare.take(0)
    spare.on_outcome(route, Outcome(Result.PASSED), 0)
    assert spare.proof(Kind.ROUTE, Users(("shop",), (), (route.item,)), 1)
    assert spare.proof(Kind.ROUTE, Users(("shop",), (), ("0.0.0.0/0",)), 1) is None


def test_a_fault_of_another_disk_withholds_no_proof_from_a_member_that_names_its_places():
    spare, shared = Tracker(), Target(Kind.DISK, "/mnt")
    spare.use({DISK: Users(("shop",), (), ("/srv",)), shared: Users(("shop",), (), ("/mnt/a",))}, 0)
    spare.take(0)
    spare.on_outcome(DISK, Outcome(Result.PASSED), 0)
    spare.on_outcome(shared, Outcome(Result.FAILED), 0)
    asked = [("/srv",), ("/mnt/a",), ("/srv", "/mnt/a"), ("/elsewhere",), ()]
    assert [each for each in asked if spare.proof(Kind.DISK, Users(("shop",), (), each), 1)] == [("/srv",)]


@pytest.mark.parametrize(
    ("grades_ms", "well_ms", "only_linked"), [((9,), 9, True), ((9, 7), 9, True), ((9, 7, 5), 5, False)]
)
def test_a_proof_has_the_fields_that_0_6_0_reads(grades_ms, well_ms, only_linked):
    answer = Proof(1, grades_ms).to_json()
    assert Proof.from_json(answer) == Proof(1, grades_ms)
    del answer["grades_ms"]
    assert answer == {"age_ms": 1, "well_ms": well_ms, "only_linked": only_linked}


def test_a_short_loss_of_the_carrier_does_not_make_a_long_silence_certain():
    pair = Pair(NETWORK)
    told = [each for here, s in ((GATEWAY_OFF, 60), (Result.FAILED, 2)) for each in pair.live(s, here, GATEWAY_OFF)]
    assert all(each.inferred for each in told) and not fit(told)


def test_a_silence_that_both_members_hear_leaves_no_record_and_is_no_first_fault():
    pair = Pair(NETWORK)
    pair.live(20, GATEWAY_OFF, GATEWAY_OFF)
    assert not pair.live(5)
    pair.live(10, Result.FAILED)
    assert pair.live(5)[-1].phase is Phase.RECOVERED


def test_a_silence_that_ends_with_the_route_to_the_gateway_lingers_until_the_loss_of_that_route_is_known():
    pair = Pair(NETWORK)
    pair.live(20, GATEWAY_OFF, GATEWAY_OFF)
    assert len(pair.live(9, WITHOUT_GATEWAY, GATEWAY_OFF)) == 9
    assert not pair.live(5, WITHOUT_GATEWAY, GATEWAY_OFF)


def test_a_fault_stays_a_members_own_while_the_gateway_is_off_until_a_neighbour_answers():
    pair = Pair(NETWORK)
    pair.live(10, CUT)
    assert all(each.own for each in pair.live(60, CUT, CUT))
    present, ended = pair.live(5, GATEWAY_OFF, GATEWAY_OFF)[-2:]
    assert (present.own, ended.phase, ended.fit) == (False, Phase.RECOVERED, ("n2",))


def test_an_ended_fault_stays_on_record_and_longer_after_a_relapse():
    pair = Pair(NETWORK)
    for phase, kept_ms in ((Phase.RECOVERED, RECOVERED_MS), (Phase.FLAPPING, FLAPPING_MS)):
        pair.live(10, Result.FAILED)
        after = pair.live(kept_ms // 1000 + 5)
        assert [each.phase for each in after] == [phase] * (kept_ms // 1000)


@pytest.mark.parametrize(("here", "waits"), [(Result.SILENT, True), (Result.FAILED, False)])
def test_a_member_that_flaps_is_at_first_fit_only_against_a_certain_fault(here, waits):
    pair = Pair(NETWORK)
    for _ in range(2):
        pair.live(5)
        pair.live(10, there=Result.FAILED)
    assert fit(pair.live(RECOVERED_MS // 1000 - 1, here)) is not waits
    assert fit(pair.live(5, here))


@pytest.mark.parametrize("seed", range(20))
def test_the_attribute_is_read_back_and_damage_raises_nothing(seed):
    dice = random.Random(seed)

    def word():
        return "".join(dice.choices('ab /"\\<&\u00e4\udcff\n', k=dice.randrange(6)))

    faults = [
        Fault(dice.choice(list(Kind)), word(), dice.choice(list(Phase)), word(), (word(),), (), (word(), word()))
        for _ in range(dice.randint(1, 3))
    ]
    text = node_faults.text_of(faults)
    assert text.isascii() and node_faults.read({ATTRIBUTE: text}) == faults
    for _ in range(200):
        at = dice.randrange(len(text))
        damaged = text[:at] + dice.choice(("", "[", "null", "1", '"', "{}")) + text[at + dice.randrange(20) :]
        assert len(node_faults.read({ATTRIBUTE: damaged})) <= len(faults)

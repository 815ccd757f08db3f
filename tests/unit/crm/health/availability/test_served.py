"""When a service has last served on a node."""

import json
import random

import pytest

from crm.health.availability import last_served, record
from crm.health.availability.last_served import Last, LastServed
from crm.health.availability.record import Evidence, Piece


def up(name, begin_ms, end_ms, *nodes):
    return Piece(name, begin_ms, end_ms, Evidence.REPORTED_UP, last_served.on(nodes))


HOME = [up("ip", 1, 100, "n1"), up("web", 2, 100, "n1")]


def test_a_spare_on_which_only_the_address_has_started_has_not_served():
    assert LastServed([*HOME, up("ip", 100, 110, "n2")]).last(["ip", "web"], "n2") == Last(0)
    both = [*HOME, up("ip", 100, 110, "n2"), up("web", 101, 109, "n2"), up("ip", 200, 210, "n2")]
    assert LastServed(both).last(["ip", "web"], "n2") == Last(109)


def test_a_new_member_does_not_undo_what_a_spare_has_done():
    assert LastServed([*HOME, up("check", 150, 200, "n2")]).last(["ip", "web", "check"], "n1") == Last(100)


def test_never_is_not_said_of_a_time_without_nodes():
    assert LastServed([up("web", 1, 50), up("web", 50, 90, "n1")]).last(["web"], "n2") == Last(0, 50)


def test_an_earlier_resource_of_the_same_name_does_not_count():
    pieces = [up("web", 1, 9), up("web", 9, 50, "n2"), Piece("web", 50, 51, Evidence.DELETED), up("web", 60, 70, "n1")]
    assert LastServed(pieces).last(["web"], "n2") == Last(0)


@pytest.mark.parametrize("seed", range(20))
def test_order_storage_and_merging_do_not_change_the_answer(seed):
    dice = random.Random(seed)
    pieces = [up(name, at, at + 10, dice.choice("abc")) for name in ("ip", "web") for at in range(10, 90, 10)]
    whole = LastServed(pieces).to_json(["ip", "web"])
    dice.shuffle(pieces)
    one = LastServed(record.decode(record.encode(record.merged(pieces[:9]))))
    one.merge(LastServed.of_json(json.loads(json.dumps(LastServed(pieces[5:]).to_json(["ip", "web"])))))
    assert one.to_json(["ip", "web"]) == whole


def test_a_move_without_an_outage_is_one_span():
    spans = record.spans([up("web", 1, 50, "n1"), up("web", 50, 90, "n2")])["web"]
    assert [(each.begin_ms, each.end_ms, each.why.text) for each in spans if each.state.name == "UP"] == [(1, 90, "")]

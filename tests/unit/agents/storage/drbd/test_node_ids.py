"""DRBD 9 keeps a node's id on its disk, so the id outlasts each replacement of the other node."""

import itertools
import json
import re
from dataclasses import asdict

import pytest

from agents.storage.drbd import settings
from agents.storage.drbd.facts import Order, Volume


def volume_of(*nodes):
    return Volume("shop", "0123abcd", 100, 7789, addresses(*nodes), "file", "", 1 << 30)


def addresses(*nodes):
    return {node: f"192.0.2.{ord(node)}" for node in nodes}


def ids(volume):
    return dict(re.findall(r"on (\S+) \{ node-id (\d)", settings.drbd(volume, "a" * 32, 9, "/run/vigil/commands")))


def test_a_volume_that_0_5_0_has_stored_has_its_ids_in_the_order_of_the_names():
    assert ids(volume_of("b", "a")) == {"a": "0", "b": "1"}


def test_an_order_of_0_6_0_may_lack_the_first_node():
    sent = asdict(order := Order("shop", volume=volume_of("b", "a")))
    del sent["volume"]["first"]
    assert Order.of(json.dumps(sent)).volume == order.volume


@pytest.mark.parametrize("names", list(itertools.permutations("abcd")), ids="".join)
def test_the_survivor_keeps_its_id_and_the_successor_inherits_the_other(names):
    lost, survivor, *successors = names
    volume = volume_of(lost, survivor)
    for successor in successors:
        before = ids(volume)
        volume = Order.of(
            Order("shop", volume=volume.with_nodes(addresses(survivor, successor), survivor)).text()
        ).volume
        assert ids(volume) == {survivor: before[survivor], successor: before[lost]}
        assert Volume(**asdict(volume)) == volume
        lost, survivor = survivor, successor

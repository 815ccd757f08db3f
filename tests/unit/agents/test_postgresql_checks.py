"""The answers of ocf:vigil:PostgreSQL to load balancers, and the texts that it shares with `crm database`."""

from __future__ import annotations

import random
from contextlib import suppress

import pytest

from agents.postgresql import shared
from agents.replicated import sight
from agents.replicated.checks import Snapshot, answer
from agents.replicated.sight import Sight

SERVERS = {
    "p": Snapshot(primary=True),
    "s": Snapshot(replica=True, synchronous=True, lag_bytes=0),
    "a": Snapshot(replica=True, lag_bytes=2048),
    "u": Snapshot(replica=True),
    "-": Snapshot(),
}


@pytest.mark.parametrize(
    ("target", "good"),
    [
        ("/", "p"),
        ("/primary", "p"),
        ("/master/", "p"),
        ("/replica", "sau"),
        ("/replica?lag=2kB", "sa"),
        ("/replica?lag=2047", "s"),
        ("/read-only", "psau"),
        ("/sync", "s"),
        ("/async", "au"),
        ("/health", "psau"),
        ("/liveness", "psau-"),
    ],
)
def test_the_servers_that_a_path_accepts(target, good):
    assert {name: answer(target, each) for name, each in SERVERS.items()} == {
        name: 200 if name in good else 503 for name in SERVERS
    }


@pytest.mark.parametrize(("target", "status"), [("/replica?lag=much", 400), ("//[", 400), ("/restart", 404)])
def test_a_wrong_request(target, status):
    assert answer(target, SERVERS["s"]) == status


@pytest.mark.parametrize("text", ["work_mem", "port=1", "Recovery_Target=x", "include=x", "a='b", "a='b\nc'", "=1"])
def test_a_wrong_setting_is_refused(text):
    with pytest.raises(ValueError, match=r"expected|agent|quotation"):
        shared.parse(text)


def test_settings_and_sights_are_read_back_and_damaged_ones_raise_nothing_else():
    chance = random.Random(1)
    own = Sight(2, 5, True, "x", {"n2": (1, 2)}, {"a": "b"}, ("c",), True)
    assert sight.parse(own.text()) == own
    for _ in range(1000):
        values = {"a.b": "".join(chance.choices("'\" \\=#%xä", k=chance.randrange(6))), "c": ""}
        assert shared.parse(shared.text_of(values)) == values
        with suppress(ValueError):
            shared.parse(values["a.b"])
        cut = chance.randrange(len(text := own.text()))
        found = sight.parse(text[:cut] + chance.choice(['"', "[]", "null", ""]) + text[cut + chance.randrange(9) :])
        assert found is None or isinstance(found, Sight)

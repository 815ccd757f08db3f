"""The rehearsal knows that the last of two nodes needs no tie-breaker."""

from dataclasses import replace

import pytest
from test_fence_reach import site
from test_rehearsal import ask, single

from crm.forecast.rehearsal.votes import Votes
from crm.policy import inject
from messaging.quorum import forecast
from messaging.quorum.votes import Rules

POWER = "primitive power stonith:fence_apc_snmp"
STORAGE = "primitive disks stonith:fence_scsi meta provides=unfencing"
WEB = "primitive web ocf:vigil:Dummy op monitor interval=10s"
DIES, LOST = "node a dies", "the tie-breaker is lost"


def votes(kind, *, waits=True, **now):
    rules = Rules(tie_breaker=kind, tie_shared=kind == "ping", wait_for_all=waits)
    return Votes({"a": 1, "b": 2}, replace(forecast.whole({1: 1, 2: 1}, 2, rules), **now))


@pytest.mark.parametrize("kind", ["ping", "qdisk", "arbiter"])
@pytest.mark.parametrize("known", [True, False])
def test_the_daemon_says_whether_the_absent_node_is_known_to_be_off(kind, known):
    cib = site("a b", POWER, WEB)
    inject.node_down(cib, "b")
    found = ask(cib, votes=votes(kind, off=frozenset({2} if known else ())), tie_breaker=True)
    assert bool(single(found, LOST).down()) != known


@pytest.mark.parametrize(
    ("given", "fencing", "fatal"),
    [
        (votes("ping"), POWER, set()),
        (votes("qdisk"), POWER, {(LOST, DIES)}),
        (votes("arbiter"), POWER, {(LOST, DIES)}),
        (votes("ping", waits=False), POWER, {(DIES, LOST)}),
        (votes("ping", would_wait=frozenset()), POWER, {(DIES, LOST)}),  # the daemon is of an earlier version
        (votes("ping"), STORAGE, {(DIES, LOST)}),
        (votes("qdisk"), "property stonith-enabled=false", {(DIES, LOST), (LOST, DIES)}),
    ],
)
def test_the_order_of_a_death_and_the_loss_of_the_tie_breaker_matters(given, fencing, fatal):
    found = ask(site("a b", fencing, WEB), votes=given, tie_breaker=True, double=True)
    down = {tuple(map(str, each.faults)) for each in found.results if each.down()}
    assert down & {(DIES, LOST), (LOST, DIES)} == fatal

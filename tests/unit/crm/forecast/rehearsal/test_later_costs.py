"""Commands name costs that come later: with the next connection, at the other site, or after another node's stop."""

import pytest
from lxml import etree
from test_fence_reach import EACH_ITS_OWN, REMOTE, WEB, edited, notices, site
from test_rehearsal import NOW

from crm.admin.verbs import attributes, nodes, quorum, tickets
from crm.admin.verbs.documents import DocumentTarget
from crm.forecast.rehearsal.fault_simulation import rest
from crm.shell.cluster import rotating
from messaging.quorum import forecast
from messaging.quorum.votes import Rules

DATABASE = "primitive db ocf:vigil:Stateful\nclone dbs db meta promotable=true\nlocation best dbs role=Promoted 10: b"


@pytest.mark.parametrize(
    ("lines", "stays"),
    [
        (f"{WEB}\nrsc_ticket t east: web", False),
        (f"{WEB}\nrsc_ticket t east: web loss-policy=freeze", True),
        (f"{WEB} meta is-managed=true\ngroup g web\nrsc_ticket t east: g loss-policy=freeze", True),
        (f"{DATABASE}\nrsc_ticket t east: dbs:Promoted loss-policy=demote", False),
    ],
)
def test_a_ticket_is_not_free_until_its_services_have_stopped(lines: str, stays: bool) -> None:
    cib = site("a b", EACH_ITS_OWN, lines)
    target = DocumentTarget(cib, check=False)
    tickets.grant(target, "east")
    rest(cib, NOW, frozenset())
    assert "Do not grant" not in notices(cib)
    tickets.revoke(target, "east")
    assert "Do not grant east at another site yet" in notices(cib)
    rest(cib, NOW, frozenset())
    assert ("Do not grant" in notices(cib)) is stays


def test_a_new_key_costs_the_connected_nodes_their_certificates() -> None:
    cib = site("a b", EACH_ITS_OWN, WEB)
    assert (rotating.cost(cib), rotating.renewals(cib)) == ("", [])
    cib = edited(cib, REMOTE, "primitive vm ocf:vigil:Dummy meta remote-node=guest")
    assert rotating.cost(cib) == ""
    etree.SubElement(cib[1], "node_state", id="guest", uname="guest", remote_node="true", in_ccm="true")
    assert "certificate of guest invalid" in rotating.cost(cib)
    assert [line.split()[-1] for line in rotating.renewals(cib)] == ["far", "guest", "vigil-remote"]


def test_a_node_that_is_shutting_down_does_not_count_for_the_quorum_of_the_rest() -> None:
    cib = site("a b c", EACH_ITS_OWN)
    answer = {
        "standing": forecast.standing_document(forecast.whole(dict.fromkeys((1, 2, 3), 1), 3, Rules())),
        "names": {"1": "a", "2": "b", "3": "c"},
        "members": [1, 2, 3],
        "quorate": True,
    }
    assert quorum.lost_without(answer, cib, ["b"]) == ""
    attributes.put(DocumentTarget(cib, check=False), attributes.transient("c", "shutdown"), str(NOW))
    assert quorum.lost_without(answer, cib, ["b"]).startswith("Without b, c the rest (a) has no quorum")


def test_the_status_warns_when_all_other_nodes_are_on_standby() -> None:
    cib = site("a b c", "primitive strip stonith:fence_apc_snmp", WEB)
    for name, warns in (("b", False), ("c", True), ("a", False)):
        nodes.standby(DocumentTarget(cib, check=False), name)
        rest(cib, NOW, frozenset())
        assert ("No other node can take over from a: b and c are on standby." in notices(cib)) is warns

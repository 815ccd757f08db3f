"""A command that takes nodes away first names the services that no other node can run."""

import pytest
from lxml import etree
from test_fence_reach import EACH_ITS_OWN, WEB, edited, site
from test_rehearsal import NOW, cluster, primitive

from crm.forecast.rehearsal.fault_simulation import rest
from crm.forecast.review import plan
from crm.forecast.review.node_removal import left_alone, lost_services

ONLY_ON_B = '<rsc_location id="l" rsc="web" node="a" score="-INFINITY"/>'


def running(nodes: str, constraints: str = "") -> etree._Element:
    cib = cluster(nodes, primitive("web"), constraints)
    rest(cib, NOW, frozenset())
    return cib


@pytest.mark.parametrize(
    ("nodes", "constraints", "leaving", "standby", "lost"),
    [
        ("a b", "", "a", False, False),
        ("a b", ONLY_ON_B, "b", False, True),
        ("a b", ONLY_ON_B, "a", True, False),
        ("a b", "", "a b", False, False),  # the whole cluster is stopped
        ("a b", "", "a b", True, True),  # the nodes stay, and nothing runs
        ("a", "", "a", True, False),
    ],
)
def test_services_without_another_node_are_named(
    nodes: str, constraints: str, leaving: str, standby: bool, lost: bool
) -> None:
    text = lost_services(running(nodes, constraints), leaving.split(), standby=standby)
    assert ("No other node can run" in text and "web" in text) is lost, text


CLONE = "primitive cache ocf:vigil:Dummy\nclone caches cache"
PROMOTABLE = "primitive db ocf:vigil:Stateful\nclone dbs db meta promotable=true\nlocation best dbs role=Promoted 10: b"


@pytest.mark.parametrize(
    ("text", "lost"),
    [
        (CLONE, ""),
        (f"{CLONE}\nlocation never caches -inf: a", "No other node can run cache: it stops."),
        (f"{PROMOTABLE}\nlocation second dbs role=Promoted 5: a", ""),
        (f"{PROMOTABLE}\nlocation never dbs role=Promoted -inf: a", "No other node can run db as primary: it stops."),
    ],
)
def test_a_clone_is_lost_with_its_last_instance_or_its_last_primary(text: str, lost: str) -> None:
    assert lost_services(site("a b", EACH_ITS_OWN, text), ["b"]) == lost


def test_a_large_cluster_is_asked_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(plan.of, "__kwdefaults__", {"limit": 1})
    assert "web" in lost_services(running("a b", ONLY_ON_B), ["b"])


@pytest.mark.parametrize(
    "setting",
    ["property maintenance-mode=true", "node 2: b attributes maintenance=true", "rsc_defaults is-managed=false"],
)
def test_an_unmanaged_service_does_not_move(setting: str) -> None:
    cib = site("a b", EACH_ITS_OWN, WEB, "location best web 10: b")
    assert left_alone(cib, ["b"]) == ""
    cib = edited(cib, setting)
    assert left_alone(cib, ["a"]) == ""
    assert left_alone(cib, ["b"]).startswith("web will run on at b")
    assert left_alone(cib, ["b"], power=True).startswith("web would die with b")

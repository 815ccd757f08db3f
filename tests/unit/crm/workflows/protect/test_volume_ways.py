"""A volume that serves gets another way, with the real policy engine and a model of DRBD."""

from dataclasses import replace

import pytest
from test_data_plans import Serving, said
from test_protect_data import FAULTS, PROTECT, _without_machines, crm, with_fault  # noqa: F401 - a fixture

from agents.storage.drbd.facts import Link
from crm.admin.verbs.resources import state_in
from crm.health import exposures
from crm.policy import inject

ENCRYPT = "--force protect shop --trusted-network none"
TRUST = "--trusted-network 192.0.2.0/24"


class Earlier(Serving):
    """A cluster with a volume of 0.6.0."""

    def __init__(self, monkeypatch):
        super().__init__(monkeypatch)
        for node in self.nodes.values():
            node.volume, node.peer = replace(node.volume, is_tunnelled=False), ""
        for note in self.cib.xpath("//nvpair[@name='volume-way']"):
            note.getparent().remove(note)

    def read(self, method, params):
        answer = super().read(method, params)
        return {**answer, "releases": dict.fromkeys(self.nodes, "0.7.0")} if method == "status" else answer

    def step(self, name, step, order):
        if step == "pair" and order.volume.is_tunnelled:
            assert all(each.peer for each in self.nodes.values()), "DRBD leaves its way before the tunnel is there"
        if step == "drop_tunnel" and not self.nodes[name].volume.is_tunnelled:
            self.nodes[name].peer = ""
        super().step(name, step, order)


def ways(cluster):
    """Return the way of each node, and the note in the configuration."""
    noted = cluster.cib.xpath("//nvpair[@name='volume-way']/@value")
    return [*(each.volume.way for each in cluster.nodes.values()), *noted]


def test_the_spare_changes_first_and_nothing_is_copied(monkeypatch):
    cluster = Earlier(monkeypatch)
    assert crm(ENCRYPT) == 0 and ways(cluster) == ["tunnel"] * 3
    changes = [each for each in cluster.steps if not each.startswith(("guard", "tidy", "make_key"))]
    assert changes == ["tunnel n1", "tunnel n2", "pair n1", "pair n2"]
    cluster.steps.clear()
    assert crm(ENCRYPT) == 0 and "pair n1" not in cluster.steps
    assert crm(f"--force protect shop {TRUST}") == crm("protect shop") == 0 and ways(cluster) == ["trusted"] * 3


@pytest.mark.extended
@pytest.mark.parametrize("fault", FAULTS)
def test_after_a_fault_at_any_change_the_same_command_finishes(monkeypatch, fault):
    for at in range(1, 8):
        assert with_fault(cluster := Earlier(monkeypatch), ENCRYPT, fault, at)
        assert crm(ENCRYPT) == 0 and ways(cluster) == ["tunnel"] * 3


def test_the_health_names_the_volume_until_its_service_is_secured(monkeypatch):
    cluster = Earlier(monkeypatch)
    assert [(each.resource, each.code) for each in exposures.find(state_in(cluster.cib))] == [
        ("shop-data", "traffic-readable")
    ]
    assert crm("--force cluster secure shop") == 0 and ways(cluster) == ["tunnel"] * 3
    assert not exposures.find(state_in(cluster.cib))


def test_a_repair_finishes_half_a_change(monkeypatch):
    cluster = Earlier(monkeypatch)
    cluster.nodes["n1"].volume = replace(cluster.nodes["n1"].volume, is_tunnelled=True)
    assert crm("--force data repair shop") == 0 and ways(cluster) == ["tunnel"] * 3


def test_drbd_keeps_its_way_if_the_tunnel_is_closed_or_a_node_is_off(monkeypatch, capsys):
    cluster = Earlier(monkeypatch)
    cluster.tunnel_open = False
    assert crm(ENCRYPT) and "nothing passes the tunnel" in said(capsys)
    assert ways(cluster) == ["", ""] and not any(each.peer for each in cluster.nodes.values())
    inject.node_down(cluster.cib, "n1")
    assert crm(ENCRYPT) and "n1 is offline" in said(capsys)


def test_a_new_node_outside_of_the_trusted_network_gets_a_tunnel(monkeypatch):
    cluster = Serving(monkeypatch, line=f"{PROTECT} --trusted-network 192.0.2.0/30")
    for name, node in cluster.nodes.items():
        node.host = {"links": [Link(f"192.0.2.1{name[1]}/24")]}
    assert crm("--force data replace shop n1") == 0 and ways(cluster) == ["tunnel"] * 3

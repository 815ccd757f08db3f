"""Several projects on one volume, and one that leaves it, with the model of `test_protect_data`."""

import time
from copy import deepcopy
from dataclasses import asdict, replace

import pytest
import test_protect_data as model
from test_protect_data import _without_machines, crm, with_fault  # noqa: F401 - a fixture

from agents.services.compose.facts import Host, Neighbour, Order, Survey, find_project, locate_record, name_unit
from agents.services.units.facts import Address, Machine, Unit
from agents.storage.drbd.facts import MIB, Gauge
from crm.policy.forecast import rounds
from crm.workflows.protect.data import renaming, resources
from crm.workflows.protect.service import services

LEAVE = f"--force unprotect {name_unit('wiki')}"


class Cluster(model.Cluster):
    """n2 runs these projects, which share a network. Only the order of the steps is modelled for a project's data."""

    def __init__(self, monkeypatch, *projects):
        monkeypatch.setattr(model, "START", model.START.partition("primitive shop")[0])
        self.projects, self.installed, self.steps, self.shared = list(projects), set(), [], []
        super().__init__(monkeypatch)

    def settle(self):
        list(rounds(self.cib, int(time.time()), masked=False, hopeful=False))

    def read(self, method, params):
        if method == "compose.inspect":
            first, *more = (asdict(self.inspect(params["node"], each)) for each in Order.of(params["order"]).parts)
            return {**first, "more": more}
        if params.get("step") == "measure":
            return asdict(Gauge(free_bytes=900 * MIB))
        if method == "application.inspect":
            units = {
                each: Unit(each, running=self.runs(each, params["node"]), definition="x")
                for each in params["units"].split()
            }
            return asdict(Machine(units, Address()))
        return super().read(method, params)

    def runs(self, unit, node):
        is_member = any(unit in each.units for each in services(self.cib) if each.name == "shop")
        return node in self.where("shop") if is_member else node == "n2"

    def inspect(self, node, order):
        name = order.name or next((each for each in self.projects if order.folder == f"/srv/{each}"), "")
        port = 5479 * ((node, name) in self.installed)
        host = Host(folder=order.folder, free_ports=[5479], port=port, keeper="shop" * bool(port))
        if node == "n1":
            return host
        projects = [Neighbour(each, f"/srv/{each}", sorted({*self.projects} - {each})) for each in self.projects]
        return replace(
            host, name=name, projects=projects, running=bool(name), survey=Survey([f"/srv/{name}", *self.shared])
        )

    def change(self, method, params):
        node, step = params.get("node"), params.get("step")
        self.steps.append(step)
        if method == "compose.prepare":
            own = {(node, each.name) for each in Order.of(params["order"]).parts}
            self.installed = self.installed - own if step == "remove" else self.installed | own
        if step == "put_back_some":
            assert "/srv/wiki" not in self.folders and node == "n2"
        before, answer = self.folders, super().change(method, params)
        if "/srv/wiki" in {*before} - {*self.folders}:
            assert self.steps[-6:-1] == ["pause", "finish_out", "let_go", "guard", "guard"]
        return answer

    @property
    def folders(self):
        return resources.folders_of(self.cib, "shop")

    def assert_has(self, *projects):
        (service,) = (each for each in services(self.cib) if each.units)
        assert (service.name, list(map(find_project, service.units))) == ("shop", list(projects))
        assert {*self.folders} == {path for each in projects for path in (f"/srv/{each}", locate_record(each))}
        assert self.installed == {(node, each) for node in model.NODES for each in projects}
        assert self.where("shop") == ["n2"] and not [
            each for each in self.cib.iter("rsc_location") if "wiki" in each.get("id")
        ]


def test_a_project_joins_the_volume_and_leaves_it(monkeypatch):
    cluster = Cluster(monkeypatch, "shop", "proxy")
    assert crm("--force protect --compose /srv/shop") == 0
    cluster.assert_has("proxy", "shop")
    cluster.projects.append("wiki")
    assert crm("--force protect --compose /srv/wiki") == 0
    cluster.assert_has("proxy", "shop", "wiki")
    assert crm("--force unprotect wiki") == 0
    cluster.assert_has("proxy", "shop")


def test_a_project_that_shares_a_written_folder_cannot_leave(monkeypatch, capsys):
    cluster = Cluster(monkeypatch, "shop", "wiki")
    cluster.shared = ["/srv/photos"]
    assert crm("--force protect --compose /srv --name shop") == 0
    cluster.changes.clear()
    assert crm(LEAVE) and not cluster.changes
    assert "shop writes /srv/photos, too" in capsys.readouterr().err


def test_thirty_projects_are_one_installation_on_each_node(monkeypatch):
    cluster = Cluster(monkeypatch, *(names := [f"p{count:02}" for count in range(30)]))
    assert crm("--force protect --compose /srv --name shop") == 0
    cluster.assert_has(*names)
    assert [cluster.steps.count(each) for each in ("install", "adopt", "fetch")] == [2, 1, 1]


def test_the_peer_of_a_renamed_node_has_to_learn_its_name(monkeypatch):
    cluster = Cluster(monkeypatch, "shop")
    assert crm("--force protect --compose /srv/shop") == 0
    assert not list(renaming.list_obstacles(cluster, cluster.cib, "n1", "alpha"))
    assert "becomes its host name" in next(renaming.list_obstacles(cluster, cluster.cib, "n1", "a" * 65))
    renaming.tell_peers(cluster, cluster.cib, "n1", "alpha")
    assert cluster.steps[-1] == "rename_peer"
    cluster.cib.xpath("status/node_state[@uname='n2']")[0].attrib.update({"in_ccm": "false", "crmd": "offline"})
    assert "first bring n2 online" in next(renaming.list_obstacles(cluster, cluster.cib, "n1", "alpha"))


def test_the_printed_command_goes_on_with_a_project_that_has_left_its_group(monkeypatch):
    cluster = Cluster(monkeypatch, "shop", "wiki")
    assert crm("--force protect --compose /srv --name shop") == 0
    assert with_fault(cluster, LEAVE, model.lost_answer, 1) and crm(LEAVE) == 0
    cluster.assert_has("shop")


@pytest.mark.extended
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("fault", model.FAULTS)
def test_after_a_fault_at_any_change_the_same_command_lets_it_leave(monkeypatch, fault):
    cluster = Cluster(monkeypatch, "shop", "wiki")
    assert crm("--force protect --compose /srv --name shop") == 0
    cib, installed, at = cluster.cib, cluster.installed, 0
    while True:
        cluster.cib, cluster.installed, at = deepcopy(cib), installed, at + 1
        if not with_fault(cluster, LEAVE, fault, at):
            break
        assert not cluster.cib.xpath("//primitive[@type='compose-project-wiki']") or crm(LEAVE) == 0, cluster.changes
        cluster.assert_has("shop")
    assert at > 12

"""`crm data`, further folders and the proposal of a volume, with the real policy engine and a model of DRBD."""

import json
from dataclasses import asdict, replace

import pytest
from test_protect_data import (
    FAULTS,
    PROTECT,
    Cluster,
    _without_machines,  # noqa: F401 - a fixture
    crm,
    interruption,
    lost_client,
    refusal,
    with_fault,
)

from agents.services.units.facts import Belongings, Place
from agents.storage.drbd.facts import MIB, Gauge, Order, Room
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.resources import state_in
from crm.api.status_answer import StatusAnswer
from crm.health.checks.results import Results
from crm.health.status import read as status
from crm.policy import inject, service_parts
from crm.policy.replicas import drbd_bans
from crm.workflows.driver import driver
from crm.workflows.driver.plan import Work
from crm.workflows.protect import following
from crm.workflows.protect.data import resources
from crm.workflows.protect.folders import adopt as folders
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.request import ProtectRequest
from crm.workflows.protect.service import Phase, allowed

GIB = 1024 * MIB
MORE = "/srv/more"
ADD = f"--force protect shop --data {MORE}"
EVENTS = """exists resource name:vigil-shop role:{role} suspended:no
exists connection name:vigil-shop conn-name:peer connection:{link} role:Unknown
exists device name:vigil-shop volume:0 minor:100 disk:{disk}
exists peer-device name:vigil-shop conn-name:peer volume:0 replication:{flow} peer-disk:UpToDate out-of-sync:{kib}
exists -
"""


class Serving(Cluster):
    """A cluster after the set-up. The application also writes to a second folder, which is at first a plain one."""

    def __init__(self, monkeypatch, text="", line=PROTECT):
        self.guards, self.more, self.plain, self.copied, self.places = {}, [], [], None, []
        self.drbd = {"link": "Connected", "disk": "UpToDate", "flow": "Established", "kib": 0}
        self.steps, self.spare_bytes, self.damage_kib = [], 5 * GIB, 0
        super().__init__(monkeypatch, text)
        assert not line or crm(line) == 0
        self.steps.clear()

    @property
    def folders(self):
        found = resources.of_service(self.cib, "shop")
        return found.folders if found else ()

    @property
    def phase(self):
        found = Cluster.phase.fget(self)
        return Phase.SERVING if found is Phase.ADDING else found

    def settle(self):
        super().settle()
        for node in self.where("shop"):
            assert set(self.guards.get(node, ())) <= set(self.folders), "the guard keeps the unit from starting"
            place = self.copied if MORE in self.folders else self.plain
            assert place == self.more, "the application has lost writes in its second folder"
            place.append(len(place))
            self.more = list(place)

    def read(self, method, params):
        if method == "application.discover":
            found = Belongings(self.places, installed=True, running=params["node"] in self.where("shop"))
            return dict.fromkeys(params["units"].split(), asdict(found))
        if params.get("step") != "measure":
            return super().read(method, params)
        node, volume = params["node"], self.nodes[params["node"]].volume
        is_primary = node in self.where("shop-data")
        events = EVENTS.format(role="Primary" if is_primary else "Secondary", **self.drbd)
        found = Gauge(volume, events, GIB, GIB - MIB, self.spare_bytes, is_primary * MIB, is_primary * 900 * MIB)
        return asdict(found if volume else Gauge())

    def step(self, name, step, order):
        self.steps.append(f"{step} {name}")
        if step in ("guard", "unguard", "put_back"):
            self.guards[name] = order.folders if step == "guard" else ()
        if list(order.folders) == [MORE] and step.endswith("_in"):
            assert MORE not in self.folders
            self.copied = list(self.plain) if step == "finish_in" else None
        elif step == "compare":
            self.drbd["kib"] = self.damage_kib
        elif step in ("reconnect", "discard"):
            assert name not in self.where("shop-data")
            self.drbd.update(kib=0, link="Connected", flow="Established")
        elif step == "pair":
            self.nodes[name].volume = order.volume
        elif step == "create" and self.phase is Phase.SERVING:
            assert name not in self.where("shop-mirror") and self.nodes[name].volume in (None, order.volume)
            self.nodes[name].volume = order.volume
        elif step == "drop_disk":
            assert name not in self.where("shop-mirror")
            self.nodes[name].volume = None
        else:
            super().step(name, step, order)

    def split(self):
        self.drbd.update(link="StandAlone", flow="Off")
        self.tell("split-brain")

    def tell(self, state, nodes=("n1", "n2")):
        for node in nodes:
            word = {"name": "drbd-shop-drbd", "value": state, "lifetime": "reboot"}
            DocumentTarget(self.cib).call("attribute.update", node=node, **word)

    @property
    def constraints(self):
        return sorted(each.get("id") for each in self.cib.iterfind("configuration/constraints/*"))


def said(capsys):
    return " ".join(" ".join(capsys.readouterr()).split())


def test_a_folder_joins_a_volume_that_serves(monkeypatch):
    cluster = Serving(monkeypatch)
    before = cluster.constraints
    assert crm(ADD) == 0
    assert cluster.folders == ("/srv/shop", MORE) and cluster.where("shop") == ["n2"] and cluster.constraints == before
    cluster.steps.clear()
    assert crm(f"{ADD}/inner") == 0 and not any("_in" in each for each in cluster.steps)


@pytest.mark.extended
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("then", [ADD, "--force protect shop"])
def test_after_a_fault_at_any_change_a_new_folder_is_added_or_given_up(monkeypatch, fault, then):
    at = 1
    while with_fault(cluster := Serving(monkeypatch), ADD, fault, at):
        if fault in (refusal, interruption):
            assert cluster.where("shop") == ["n2"], cluster.changes
        assert crm(then) == 0, cluster.changes
        assert cluster.where("shop") == ["n2"] and (MORE in cluster.folders or then != ADD)
        assert not any("-data-" in each and "primary" not in each for each in cluster.constraints)
        at += 1
    assert at > 6


def test_a_volume_grows_after_both_disks(monkeypatch):
    cluster = Serving(monkeypatch)
    assert crm("--force data grow shop.service 2G") == 0
    assert cluster.steps == ["enlarge n1", "enlarge n2", "grow n2"]


@pytest.mark.parametrize(
    ("line", "drbd", "expected"),
    [
        ("grow shop 500M", {}, "cannot shrink"),
        ("grow shop 6G", {}, "n1: it can add 4.8 GB"),
        ("grow shop much", {}, "expected one such as 500M"),
        ("grow shop 2G", {"flow": "SyncTarget", "kib": 2000}, "still copies blocks from the primary (2.0 MB)"),
        ("compare shop", {"link": "Connecting"}, "n1 is not connected"),
        ("compare web", {}, "web has no volume; expected shop"),
        ("keep shop n2", {}, "it has no split brain"),
        ("keep shop n7", {}, "expected n1 or n2"),
        ("replace shop n2", {}, "first: crm resource move shop n1"),
        ("replace shop n1", {"disk": "Diskless"}, "n1 may have the only good copy"),
        ("replace shop n1 --with n2", {}, "n2 has the other copy"),
        ("replace shop n1 --with n9", {}, "n9 is no member"),
        ("replace shop n1 --device sdb", {}, "expected one such as /dev/sdb"),
    ],
)
def test_what_cannot_work_is_refused_before_any_step(monkeypatch, capsys, line, drbd, expected):
    cluster = Serving(monkeypatch)
    cluster.drbd.update(drbd)
    assert crm(f"--force data {line}") and not cluster.steps
    assert expected in said(capsys)


def test_a_device_has_to_be_enlarged_first(monkeypatch, capsys):
    cluster = Serving(monkeypatch)
    cluster.nodes["n1"].volume = replace(cluster.nodes["n1"].volume, room=Room.DEVICE, place="/dev/sdb")
    assert crm("--force data grow shop 2G") and "crm data replace shop n1 --device DEVICE" in said(capsys)


def test_blocks_that_differ_fail_the_comparison_and_the_spare_gets_them_anew(monkeypatch, capsys):
    cluster = Serving(monkeypatch)
    assert crm("data compare shop") == 0 and "are equal" in said(capsys)
    cluster.damage_kib = 8
    assert crm("data compare shop") and "differ in 8.2 kB" in said(capsys)
    cluster.steps.clear()
    assert crm("data repair shop") and not cluster.steps  # It asks first.
    assert crm("--force data repair shop") == 0 and cluster.steps[-1] == "reconnect n1"


@pytest.mark.parametrize(("kept", "loser"), [("n2", "n1"), ("n1", "n2")])
def test_one_side_of_a_split_brain_gives_up_its_changes_while_it_does_not_serve(monkeypatch, capsys, kept, loser):
    cluster = Serving(monkeypatch)
    before = cluster.constraints
    cluster.split()
    remedies = [str(each.remedy) for each in status.read(cluster.cib, None, 1).verdict.findings]
    assert any("crm data keep shop n2" in each for each in remedies) and "drbdadm" not in str(remedies)
    assert crm("--force data repair shop") and crm(f"data keep shop {kept}") and not cluster.steps
    assert f"{loser} loses all changes" in said(capsys)
    assert with_fault(cluster, f"--force data keep shop {kept}", lost_client, 2)
    assert crm(f"--force data keep shop {kept}") == 0
    assert [each for each in cluster.steps if "discard" in each] == [f"discard {loser}"]
    # The daemon lifts the doubt when it has compared the copies.
    assert set(cluster.constraints) == {*before, drbd_bans.doubt_id("shop", loser)}
    assert cluster.where("shop")


@pytest.mark.parametrize("at", [0, 2, 3, 4, 5])
def test_the_spare_gets_one_new_disk_also_after_an_interruption(monkeypatch, at):
    cluster = Serving(monkeypatch)
    before, old = cluster.constraints, cluster.nodes["n1"].volume
    assert not at or with_fault(cluster, "--force data replace shop n1", lost_client, at)
    assert crm("--force data replace shop n1") == 0
    assert cluster.steps.count("drop_disk n1") == 1 and cluster.nodes["n1"].volume.id != old.id
    assert cluster.constraints == before and sorted(cluster.where("shop-mirror")) == ["n1", "n2"]


def test_a_third_node_takes_the_place_of_a_lost_one(monkeypatch):
    cluster = Serving(monkeypatch, "node 3: n3\nlocation shop-nodes shop rule -inf: #uname ne n1 and #uname ne n2")
    cluster.nodes["n3"] = type(cluster.nodes["n1"])()
    driver.write_statements(
        "primitive power stonith:fence_vigil_lab params pcmk_host_list='n1 n2 n3'", Mode.UPDATE, cluster.cib
    )
    inject.node_up(cluster.cib, "n3")
    inject.node_down(cluster.cib, "n1")
    cluster.settle()
    assert crm("--force data replace shop n1 --with n3") == 0
    assert cluster.steps[2:7] == ["tunnel n3", "tunnel n2", "create n3", "guard n3", "pair n2"]
    assert (cluster.nodes["n2"].peer, cluster.nodes["n3"].peer) == ("n3", "n2")
    assert set(cluster.nodes["n2"].volume.addresses) == set(cluster.where("shop-mirror")) == {"n2", "n3"}
    assert {*cluster.cib.xpath("//rsc_location[@id='shop-nodes']//@value")} == {"n2", "n3"}


def test_the_status_shows_both_copies_also_to_programs(monkeypatch, capsys):
    cluster = Serving(monkeypatch)
    cluster.drbd.update(flow="SyncTarget", kib=4000)
    capsys.readouterr()
    assert crm("data status --json") == 0
    (volume,) = json.loads(capsys.readouterr().out)["volumes"]
    assert [(each["node"], each["serves"], each["lag_bytes"]) for each in volume["copies"]] == [
        ("n1", False, 4096000),
        ("n2", True, 4096000),
    ]
    assert crm("data status shop") == 0 and "shop: /srv/shop (1.1 GB, 943.7 MB free)" in said(capsys)


STORE = Place("/srv/shop", "it writes there", firm=True, stores=["/srv/shop/db"])


def test_a_store_is_proposed_for_a_volume(monkeypatch, capsys):
    cluster = Serving(monkeypatch, line="")
    cluster.places = [STORE]
    assert crm("protect shop") == 1 and not cluster.steps
    assert "The command is: crm protect shop.service --data /srv/shop" in said(capsys)
    assert crm("--force protect shop") == 0 and cluster.folders == ("/srv/shop",)
    cluster.places = [Place(MORE, "it writes there", firm=True)]
    assert crm("--force protect shop --as-proposed") == 0 and cluster.folders == ("/srv/shop", MORE)


def test_state_without_a_known_store_gets_a_volume_too(monkeypatch, capsys):
    cluster = Serving(monkeypatch, line="")
    cluster.places = [replace(STORE, stores=())]
    assert crm("--preview protect shop") == 0
    assert "The command is: crm protect shop.service --data /srv/shop" in said(capsys)


def test_the_user_who_has_chosen_the_mirror_keeps_it(monkeypatch):
    cluster, wish = Serving(monkeypatch, line=""), ProtectRequest.of(["shop"], folders=FolderRequest.of([MORE]))
    cluster.places = [replace(STORE, stores=())]
    monkeypatch.setattr(following.adopt, "plan", lambda _, __, wish, data: Work("shop", f"{wish.line} {data.words}"))
    line = following.plan(cluster, Configuration(cluster.cib), wish).line
    assert "--folder /srv/shop" in line and "--data" not in line


def test_nodes_with_drbd_do_not_fall_back_to_the_mirror(monkeypatch, capsys):
    cluster = Serving(monkeypatch, line="")
    cluster.places, cluster.nodes["n1"].host = [replace(STORE, stores=())], {"hostname": "other"}
    assert crm("--force protect shop") == 1 and not cluster.steps
    text = said(capsys)
    assert "hostnamectl" in text and "--folder /srv/shop" in text and "--leave /srv/shop" in text


def test_an_order_takes_only_sizes():
    with pytest.raises(ValueError, match="a size"):
        Order.of('{"name": "shop", "size_bytes": "1; reboot"}')


def test_a_repeated_set_up_does_not_take_its_pin_for_the_nodes_of_the_service(monkeypatch):
    cluster, asked, plan = Serving(monkeypatch, line=""), [], folders.arrange
    assert with_fault(cluster, PROTECT, lost_client, 10) and cluster.phase is Phase.FILLING
    monkeypatch.setattr(folders, "arrange", lambda *given: asked.append(list(given[2].nodes)) or plan(*given))
    assert crm(PROTECT) == 0 and asked == [["n1", "n2"]]


def test_the_volume_is_a_part_of_its_service(monkeypatch):
    cluster = Serving(monkeypatch)
    driver.write_statements("primitive backup Dummy\ncolocation z inf: backup shop-data", Mode.CREATE, cluster.cib)
    assert service_parts.owners(cluster.cib) == {"shop-mirror": "shop", "shop-data": "shop"}


def test_a_service_is_meant_for_both_nodes_while_its_data_move(monkeypatch):
    cluster = Serving(monkeypatch)
    resources.pin(cluster.cib, "shop", "shop", Phase.ADDING, "n2")
    resources.hold(cluster.cib, "shop", "shop", "stopped-1")
    assert allowed(cluster.cib, "shop", ["n1", "n2"]) == ["n1", "n2"]


def test_forgotten_state_of_a_service_with_a_volume_is_not_sent_to_the_mirror(monkeypatch):
    row = {"kind": "unit", "subject": "shop.service", "written": [MORE], "age_s": 1, "limit_s": 9, "checked": True}
    about = {"conditions": {"n2": [{**row, "obstacles": [], "answered": []}]}}
    (found,) = Results(state_in(Serving(monkeypatch).cib), StatusAnswer.decode(about)).found()
    assert found.obstacle.command == "crm protect shop --source n2"


def test_the_spare_guards_a_further_folder_too(monkeypatch):
    cluster = Serving(monkeypatch)
    assert crm(ADD) == 0 and all(MORE in cluster.guards[node] for node in ("n1", "n2"))


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("resource param shop-data set folders /srv/other", "/srv/shop are only on the volume shop"),
        ("configure delete shop-with-data", "shop.service would no longer follow"),
        ("configure delete shop-after-data", "shop.service would no longer follow"),
        ("configure delete shop", "shop.service would no longer follow"),
    ],
)
def test_an_edit_does_not_separate_an_application_from_its_data(monkeypatch, capsys, line, expected):
    cluster = Serving(monkeypatch)
    assert crm("--force protect shop --ip 192.0.2.50") == 0
    assert crm("resource stop shop") == 0
    assert crm(f"--force {line}") == 1 and expected in said(capsys) and cluster.folders == ("/srv/shop",)
    assert crm(f"--force {line} --accept state-left-behind") == 0


def test_the_commands_that_move_data_warn_of_nothing_else(monkeypatch, capsys):
    Serving(monkeypatch)
    assert crm("--force unprotect shop") == 0
    text = said(capsys)
    assert "only on the volume" not in text and "would stop or move" not in text

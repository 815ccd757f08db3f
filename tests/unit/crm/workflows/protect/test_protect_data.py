"""`crm protect --data` and `crm unprotect`, with the real policy engine and a model of the nodes' disks.

The application writes at each change of the command. Wherever it runs, it has to find all its earlier writes.
"""

import shlex
import signal
import time
from dataclasses import asdict, dataclass, field, replace

import pytest

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.services.units.facts import Address, Belongings, Machine, Unit
from agents.storage.drbd.facts import MIB, Folder, Host, Link, Order, Progress, Volume
from crm.admin.editing.configuration import Mode
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.resources import places, state_in
from crm.api.client import Client
from crm.cib import xml
from crm.forecast.review import problems
from crm.policy import inject
from crm.policy.forecast import rounds
from crm.shell import main
from crm.shell.session import READING
from crm.workflows.driver import driver
from crm.workflows.driver.plan import Report
from crm.workflows.protect import final_check, release
from crm.workflows.protect.data import resources
from crm.workflows.protect.service import Phase

NODES = ("n1", "n2")
START = """node 1: n1
node 2: n2
primitive power stonith:fence_vigil_lab params pcmk_host_list="n1 n2"
primitive shop.service systemd:shop
group shop shop.service
location first shop 5: n2
"""
PROTECT, UNPROTECT = "--force protect shop --data /srv/shop", "--force unprotect shop"


@dataclass
class Node:
    """`folder` and `copy` have the numbers of the writes."""

    folder: list = field(default_factory=list)
    copy: list | None = None
    volume: Volume | None = None
    guarded: bool = False
    peer: str = ""
    host: dict = field(default_factory=dict)


class Cluster:
    def __init__(self, monkeypatch, text=""):
        self.cib = xml.empty()
        self.cib.set("have-quorum", "1")
        driver.write_statements(START + text, Mode.CREATE, self.cib)
        self.nodes = {"n1": Node(), "n2": Node([0])}
        self.writes, self.stored, self.sealed = [0], [], False
        self.changes, self.fault, self.at, self.reachable, self.port_open = [], None, 0, True, True
        self.tunnel_open = True
        for node in NODES:
            inject.node_up(self.cib, node)
            score = {"name": "master-shop-drbd", "value": "10000", "lifetime": "reboot"}
            DocumentTarget(self.cib).call("attribute.update", node=node, **score)
        self.settle()
        monkeypatch.setattr(Client, "call", self.call)

    def where(self, name):
        found = [each for each in state_in(self.cib).resources if each.id == name]
        return [place.node for each in found for place in places(each)]

    @property
    def phase(self):
        parts = resources.of_service(self.cib, "shop")
        return parts and parts.phase

    def settle(self):
        list(rounds(self.cib, int(time.time()), masked=False, hopeful=False))
        for name in self.where("shop"):
            node, is_mounted = self.nodes[name], name in self.where("shop-data") and self.phase is Phase.SERVING
            assert self.sealed if is_mounted else not node.guarded
            if is_mounted:
                node.folder = []
            place = self.stored if is_mounted else node.folder
            assert place == self.writes, f"the application has lost writes on {name}"
            place.append(len(place))
            self.writes = list(place)

    def call(self, method, /, **params):
        if not self.reachable:
            raise ApiError(errors.UNAVAILABLE, "the connection was lost")
        if method in READING or method == "events.request":
            return self.read(method, params)
        self.changes.append(params.get("step", method))
        if len(self.changes) == self.at:
            return self.fault(self, lambda: self.change(method, params))
        return self.change(method, params)

    def read(self, method, params):
        if method == "application.inspect":
            runs = params["node"] in self.where("shop")
            unit = Unit("shop.service", running=runs, start_s=90, stop_s=90, definition="x")
            return asdict(Machine(dict.fromkeys(params["units"].split(), unit), Address()))
        if method == "application.discover":
            return dict.fromkeys(params["units"].split(), asdict(Belongings(installed=True)))
        if method == "volume.inspect":
            order = Order.of(params["order"])
            reached = {"reached": order.addresses if self.port_open else [], "passes": self.tunnel_open}
            return asdict(self.host(params["node"], order)) if params["step"] == "inspect" else reached
        answers = {"membership": {"node": "n1", "members": []}, "status": {"nodes": []}, "wait": {}}
        answers["events.request"] = answers["provisioning.compare"] = {}
        return answers[method] if method in answers else DocumentTarget(self.cib).call(method, **params)

    def host(self, name, order):
        node = self.nodes[name]
        folders = dict.fromkeys(order.folders, Folder(True, len(node.folder), 10 * MIB, free_bytes=9000 * MIB))
        links = [Link(f"192.0.2.{name[1]}/24")]
        found = Host(
            name, folders=folders, links=links, file_bytes=9000 * MIB, volume=node.volume, guarded=node.guarded
        )
        return replace(found, **node.host)

    def change(self, method, params):
        answer = {**asdict(Progress(ended=True)), "kept": [], "key": str(params.get("node")).ljust(43, "A") + "="}
        if method == "cib.apply":
            answer = DocumentTarget(self.cib).call(method, **params)
        elif method == "volume.prepare":
            self.step(params["node"], params["step"], Order.of(params["order"]))
        elif method == "resource.refresh":
            for history in self.cib.xpath("//lrm_resource[@id=$name]", name=params["resource"]):
                history.getparent().remove(history)
            return answer
        if not self.cib.xpath("//rsc_location[@id='shop.service-unprotect']"):
            self.settle()
        return answer

    def step(self, name, step, order):
        node = self.nodes[name]
        if step.endswith(("_in", "_out")):
            assert self.where("shop-data") == [name]
        match step:
            case "make_key":
                node.volume = node.volume or order.volume
            case "tunnel":
                node.peer = order.peer_key[:2]
            case "create":
                assert not order.volume.is_tunnelled or node.peer in set(order.volume.addresses) - {name}
                assert node.volume in (None, order.volume)
                node.volume = order.volume
            case "guard" | "unguard":
                node.guarded = step == "guard"
            case "copy_in" | "finish_in":
                self.stored, self.sealed = list(node.folder), step == "finish_in"
            case "copy_out" | "finish_out":
                node.copy = list(self.stored)
            case "tidy":
                node.folder = []
            case "drop_copies":
                node.copy = None
            case "put_back":
                assert not self.where("shop-data")
                node.folder, node.copy, node.guarded = node.copy or node.folder, None, False
            case "remove" | "destroy":
                assert not self.where("shop-mirror")
                node.volume, node.guarded = None, False


def refusal(cluster, change):
    raise ApiError(errors.INVALID, "refused")


def interruption(cluster, change):
    answer = change()
    signal.raise_signal(signal.SIGINT)
    return answer


def lost_answer(cluster, change):
    change()
    raise ApiError(errors.UNCERTAIN, "no answer")


def lost_client(cluster, change):
    cluster.reachable = False
    lost_answer(cluster, change)


FAULTS = (refusal, interruption, lost_answer, lost_client)


def crm(line):
    return main.start(["--run-dir", "/nonexistent", *shlex.split(line)])


def with_fault(cluster, line, fault, at):
    """Return whether the command has come as far as the fault."""
    cluster.changes, cluster.fault, cluster.at = [], fault, at
    crm(line)
    cluster.reachable, cluster.at = True, 0
    return len(cluster.changes) >= at


@pytest.fixture(autouse=True)
def _without_machines(monkeypatch):
    monkeypatch.setattr(final_check, "report", lambda *_, **__: Report(()))
    monkeypatch.setattr(release.Return, "prove", lambda *_: Report(()))
    monkeypatch.setattr(catching_up, "wait", lambda obstacle, *_: obstacle())
    monkeypatch.setattr(problems, "CHECKS", [each for each in problems.CHECKS if each.name in ("grammar", "volumes")])


def assert_serves(cluster):
    assert (cluster.phase, cluster.where("shop"), cluster.stored) == (Phase.SERVING, ["n2"], cluster.writes)
    assert all(each.guarded for each in cluster.nodes.values())


def assert_plain(cluster):
    assert [each.get("id") for each in cluster.cib.iterfind("configuration/resources/*")] == ["power"]
    assert not cluster.cib.findall("configuration/constraints/*") and cluster.nodes["n2"].folder == cluster.writes
    assert not any(each.guarded or each.volume for each in cluster.nodes.values())


def test_the_data_move_to_the_volume_follow_the_service_and_come_back(monkeypatch):
    cluster = Cluster(monkeypatch)
    assert crm(PROTECT) == 0
    assert_serves(cluster)
    cluster.changes.clear()
    assert crm(PROTECT) == crm("protect shop") == 0 and {*cluster.changes} == {"guard", "tidy"}
    for node in ("n1", "n2"):
        driver.write_statements(f"location first shop inf: {node}", Mode.UPDATE, cluster.cib)
        cluster.settle()
        assert cluster.where("shop") == cluster.where("shop-data") == [node]
    assert crm(UNPROTECT) == 0
    assert_plain(cluster)


@pytest.mark.extended
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("fault", FAULTS)
def test_after_a_fault_at_any_change_the_same_command_finishes(monkeypatch, fault):
    at = 1
    while with_fault(cluster := Cluster(monkeypatch), PROTECT, fault, at):
        if fault in (refusal, interruption):
            assert cluster.where("shop") == ["n2"], cluster.changes
        assert crm(PROTECT) == 0, cluster.changes
        assert_serves(cluster)
        at += 1
    assert at > 12


@pytest.mark.extended
@pytest.mark.timeout(1800)
def test_after_a_fault_at_any_change_unprotect_gives_up(monkeypatch):
    at = 4  # The cluster knows the volume from here on.
    while with_fault(cluster := Cluster(monkeypatch), PROTECT, lost_client, at):
        assert crm(UNPROTECT) == 0, cluster.changes
        assert_plain(cluster)
        at += 1
    assert at > 12


@pytest.mark.extended
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("fault", FAULTS)
def test_after_a_fault_at_any_change_unprotect_finishes(monkeypatch, fault):
    for at in range(1, 30):
        cluster = Cluster(monkeypatch)
        assert crm(PROTECT) == 0
        if not with_fault(cluster, UNPROTECT, fault, at):
            break
        if cluster.phase is not None:
            assert crm(UNPROTECT) == 0, cluster.changes
        assert_plain(cluster)
    assert at > 10


def test_a_copy_is_not_used_if_the_service_has_run_since(monkeypatch, capsys):
    def overtaken(cluster, change):
        answer = change()
        cluster.nodes["n2"].guarded = False
        resources.let_run(cluster.cib, "shop")
        cluster.settle()
        return answer

    first = Cluster(monkeypatch)
    crm(PROTECT)
    cluster = Cluster(monkeypatch)
    assert with_fault(cluster, PROTECT, overtaken, first.changes.index("finish_in") + 1)
    assert "may have run since its data were copied" in capsys.readouterr().err and cluster.phase is Phase.FILLING


def test_an_error_before_the_cluster_knows_the_volume_leaves_nothing(monkeypatch):
    cluster = Cluster(monkeypatch)
    assert with_fault(cluster, PROTECT, refusal, 7)
    assert cluster.changes[4:9] == ["create", "create", "join", "destroy", "destroy"] and cluster.phase is None
    assert not any(each.volume for each in cluster.nodes.values())


def test_a_tunnel_that_lets_nothing_pass_leaves_nothing(monkeypatch, capsys):
    cluster = Cluster(monkeypatch)
    cluster.tunnel_open = False
    assert crm(PROTECT) and "create" not in cluster.changes
    assert not any(each.volume for each in cluster.nodes.values())
    assert "ufw allow 7789/udp && ufw allow 7789/tcp" in capsys.readouterr().err


def test_a_trusted_network_needs_no_tunnel(monkeypatch, capsys):
    cluster = Cluster(monkeypatch)
    cluster.nodes["n1"].host = {"no_tunnel": "it lacks wg"}
    assert crm(f"{PROTECT} --trusted-network 192.0.2.7/24") == 0 and "tunnel" not in cluster.changes
    assert {(each.volume.is_tunnelled, each.volume.trusted) for each in cluster.nodes.values()} == {
        (False, "192.0.2.0/24")
    }
    assert "unencrypted, because you trust 192.0.2.0/24" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("text", "host", "more", "said"),
    [
        ("property stonith-enabled=false", {}, "", "fencing is off"),
        ("node 3: n3", {}, "", "expected --node NODE --node NODE"),
        ("node 1: n1 attributes standby=on", {}, "", "n1 is in standby"),
        ("rsc_defaults is-managed=false", {}, "", "cannot stop it"),
        ("", {"problems": ["it is a container"]}, "", "n1: it is a container"),
        ("", {"hostname": "n1.example.org"}, "", "hostnamectl set-hostname n1"),
        ("", {"drbd": 9}, "", "expected the same version"),
        ("", {"file_bytes": 600 * MIB}, "", "or a --data-size of at least 80M"),
        ("", {"file_problem": "it is on btrfs"}, "", "btrfs; expected more room, --data-device DEVICE"),
        ("", {"device_problem": "/dev/sdb is in use"}, "--data-device n1=/dev/sdb", "n1: /dev/sdb is in use"),
        ("", {"links": [Link("198.51.100.1/24")]}, "", "share no network"),
        ("", {"no_tunnel": "it lacks wg"}, "", "--trusted-network NETWORK"),
        ("", {}, "--trusted-network 10.9.0.0/16", "n1 has 192.0.2.1/24"),
        ("", {}, "--trusted-network eth1", "expected a network such as"),
        ("", {"guarded": True}, "", "that the configuration does not know"),
        ("", {}, "--data-size 20M", "and the data need 83.9 MB"),
        ("", {}, "--data-size 20", "expected a size such as"),
        ("", {}, "--source n1", "it runs on n2"),
        ("", {}, "--data-device n7=/dev/sdb", "n7 is none of its nodes"),
        ("", {}, "--data /srv/shop/db", "is part of /srv/shop"),
        ("", {}, "--data /var", "each node needs its own /var"),
        ("", {}, "--data srv", "expected an absolute path"),
        ("primitive fs ocf:heartbeat:Filesystem params directory=/srv", {}, "", "/srv belongs to fs"),
    ],
)
def test_what_cannot_work_is_refused_before_any_change(monkeypatch, capsys, text, host, more, said):
    cluster = Cluster(monkeypatch)
    driver.write_statements(text, Mode.UPDATE, cluster.cib)
    cluster.nodes["n1"].host = host
    assert crm(f"{PROTECT} {more}") and not cluster.changes
    assert said in " ".join(capsys.readouterr().err.split())


def test_a_closed_port_is_refused(monkeypatch, capsys):
    cluster = Cluster(monkeypatch)
    cluster.port_open = False
    assert crm(PROTECT) and not cluster.changes
    assert "UDP port 7789 is closed between 192.0.2.1 and 192.0.2.2" in capsys.readouterr().err


def test_a_preview_shows_the_plan_and_changes_nothing(monkeypatch, capsys):
    cluster = Cluster(monkeypatch)
    cluster.nodes["n1"].host = {"volume_groups": {"small": MIB, "vg0": 5000 * MIB}}
    assert crm("--preview protect shop --data /srv/shop/") == 0 and not cluster.changes
    said = "".join(capsys.readouterr())
    assert "of the volume group vg0" in said and "n2 gives a file of" in said and "an encrypted tunnel" in said


def test_a_third_node_only_votes(monkeypatch):
    cluster = Cluster(monkeypatch, "node 3: n3\nlocation shop-nodes shop rule -inf: #uname ne n1 and #uname ne n2")
    assert crm(PROTECT) == 0
    assert resources.of_service(cluster.cib, "shop").nodes == NODES

"""`crm protect --compose` and its way back, with the model of `test_protect_data` and a project that runs on n2."""

from dataclasses import asdict, replace

import pytest
import test_protect_data as model
from lxml import etree
from test_protect_data import FAULTS, UNPROTECT, _without_machines, crm, with_fault  # noqa: F401 - a fixture

from agents.checks.problem import HostProblem, Unmet
from agents.services.compose.facts import Host, Neighbour, Order, Survey
from agents.services.units.facts import Address, Machine, Unit
from agents.storage.mirror.inventory import Content, Stock
from crm.admin.editing.configuration import Configuration
from crm.api.client import Client
from crm.console.forms import entries
from crm.workflows.protect.compose import members
from crm.workflows.protect.data import resources
from crm.workflows.protect.folders.resources import mirror_of
from crm.workflows.protect.request import ProtectRequest
from crm.workflows.protect.service import Phase
from crm.workflows.wizards.recipes import WizardError

PROTECT = "--force protect --compose /srv/shop"
UNIT, ROWS = "compose-project-shop.service", "/var/lib/docker/volumes/shop_rows/_data"
RECORD = "/var/lib/vigil-compose/shop"
RUNNING = Host(
    name="shop",
    running=True,
    survey=Survey(["/srv/shop", ROWS], limits=["web has the device /dev/ttyUSB0"]),
    containers={"shop-web-1": "runs, and is healthy"},
    restarting=["shop-web-1"],
    files=["/srv/shop/compose.yaml"],
)


class Cluster(model.Cluster):
    def __init__(self, monkeypatch):
        monkeypatch.setattr(model, "START", model.START.partition("primitive shop")[0])
        self.installed, self.with_images, self.is_adopted, self.has_policies = set(), {"n2"}, False, True
        self.answers = {"n1": Host(), "n2": RUNNING}
        super().__init__(monkeypatch)

    def call(self, method, /, **params):
        if method == "resource.journal":
            return {"lines": ["systemd: Started", "shop-web-1 | starting", "shop-web-1 | a | b", "other | line"]}
        return super().call(method, **params)

    def read(self, method, params):
        node = params.get("node")
        if method == "compose.inspect":
            is_there = node in self.installed
            known = {"has_record": is_there and node == "n2", "port": 5479 * is_there, "free_ports": [5479]}
            return asdict(replace(self.answers[node], **known))
        if method == "folders.inspect":
            contents = {each: Content(exists=each != RECORD) for each in params["paths"].splitlines()}
            return asdict(Stock(contents, **self.stock))
        if method == "application.inspect":
            runs = node in self.where("shop") if self.phase is not None else node == "n2" and self.is_adopted
            unit = (
                Unit(UNIT, running=runs, definition="x")
                if node in self.installed or params["units"] == "docker.service"
                else Unit(UNIT, obstacles=[HostProblem(Unmet.OTHER, "not installed")])
            )
            return asdict(Machine(dict.fromkeys(params["units"].split(), unit), Address()))
        return super().read(method, params)

    def change(self, method, params):
        node, step = params.get("node"), params.get("step")
        if method == "compose.prepare":
            assert Order.of(params["order"]).name == "shop"
            self.installed = self.installed - {node} if step == "remove" else self.installed | {node}
            self.with_images |= {node} if step == "fetch" else set()
            if node == "n2" and step in ("adopt", "remove"):
                self.is_adopted, self.has_policies = step == "adopt", self.has_policies or step == "remove"
        elif (step, node) == ("take", "n2"):
            self.has_policies = False
        answer = super().change(method, params)
        if self.phase in (Phase.FILLING, Phase.SERVING):
            assert self.installed == self.with_images == {"n1", "n2"} and not self.has_policies
        return answer


def assert_plain(cluster):
    model.assert_plain(cluster)
    assert cluster.has_policies and not cluster.installed


def test_a_project_goes_onto_a_volume_and_comes_back(monkeypatch, capsys):
    cluster = Cluster(monkeypatch)
    assert crm("--preview protect --compose /srv/shop") == 0 and not cluster.changes
    assert "web has the device /dev/ttyUSB0." in capsys.readouterr().out
    assert crm(PROTECT) == 0
    model.assert_serves(cluster)
    assert {*resources.of_service(cluster.cib, "shop").folders} == {"/srv/shop", ROWS, RECORD}
    assert "shop-web-1 runs, and is healthy. Its log ends with: a | b" in capsys.readouterr().out
    assert crm(PROTECT) == 0 == crm(UNPROTECT)
    assert_plain(cluster)


@pytest.mark.parametrize(
    ("node", "answer", "more", "words"),
    [
        ("n2", Host(), "", "no node runs a project from there"),
        ("n1", RUNNING, "", "n1 and n2 each have the project"),
        ("n1", Host("it lacks Docker"), "", "n1: it lacks Docker"),
        ("n1", Host(lacks=["the network proxy"]), "", "n1: it lacks the network proxy"),
        ("n2", replace(RUNNING, engine={"folder": "/docker"}), "", "expected /docker, as on n2"),
        ("n2", replace(RUNNING, survey=Survey(problems=["a bound port"])), "", "a bound port"),
        ("n2", RUNNING, "--node n1", "a project has two nodes"),
        ("n2", RUNNING, "--folder /srv/more", "finds its folders"),
        ("n2", RUNNING, "nginx", "expected either units"),
    ],
)
def test_a_refusal_changes_nothing(monkeypatch, capsys, node, answer, more, words):
    cluster = Cluster(monkeypatch)
    cluster.answers[node] = answer
    assert crm(f"{PROTECT} {more}") and not cluster.changes
    assert words in " ".join(capsys.readouterr().err.split())


HOST = [
    Neighbour("alone", "/srv/alone", networks=["far"], paths=["/srv/photos/new"]),
    Neighbour("notes", "/srv/notes", ["proxy"], ["backup"]),
    Neighbour("proxy", "/srv/proxy", ["notes", "wiki"], rank=1),
    Neighbour("wiki", "/srv/wiki", ["proxy"]),
]


def choose(asked, name="", elsewhere=(), **present):
    primitive = '<primitive id="{0}-unit" class="systemd" type="compose-project-{0}"/>'.format
    groups = "".join(
        f'<group id="{key}">{"".join(map(primitive, each.split()))}</group>' for key, each in present.items()
    )
    cib = etree.fromstring(f"<cib><configuration><resources>{groups}</resources></configuration></cib>")
    return members.choose(
        cib,
        ProtectRequest(("compose",), name=name),
        [each for each in HOST if each.name in asked.split()],
        HOST,
        elsewhere,
    )


@pytest.mark.parametrize(
    ("asked", "given", "name", "projects"),
    [
        ("notes", {}, "notes", "notes wiki proxy"),
        ("alone notes proxy wiki", {}, "docker", "alone notes wiki proxy"),
        ("alone", {"web": "notes proxy"}, "alone", "alone"),
        ("alone", {"web": "notes proxy", "name": "web"}, "web", "notes alone proxy"),
        ("alone", {"web": "far", "elsewhere": [Neighbour("far", "", networks=["far"])]}, "web", "far alone"),
        ("alone", {"web": "far", "elsewhere": [Neighbour("far", "", written=["/srv/photos"])]}, "web", "far alone"),
        ("wiki", {"web": "notes proxy"}, "web", "notes wiki proxy"),
        ("proxy", {"web": "notes proxy"}, "web", "notes proxy"),
    ],
)
def test_tied_projects_are_one_service_whose_proxy_starts_last(asked, given, name, projects):
    found = choose(asked, **given)
    assert (found.name, found.units) == (name, tuple(f"compose-project-{each}.service" for each in projects.split()))


def test_what_shares_a_network_and_stays_is_named_and_two_services_are_not_joined():
    assert list(choose("notes", a="notes", b="proxy").list_left_out()) == [
        "notes shares a network or a folder with the project proxy and backup, which will not follow"
    ]
    with pytest.raises(WizardError) as refused:
        choose("proxy", a="notes", b="wiki")
    assert "the services a and b each have" in refused.value.problems[0]


def without_drbd(monkeypatch, **stock):
    cluster = Cluster(monkeypatch)
    cluster.nodes["n1"].host, cluster.stock = {"problems": ["it lacks drbdadm"]}, stock
    return cluster


def test_without_drbd_the_mirror_is_offered_with_its_costs(monkeypatch):
    cluster = without_drbd(monkeypatch, stores=["/srv/shop/shop.db"])
    configuration, typed = Configuration(cluster.cib), entries.Entries("protect-compose", typed={"folder": "/srv/shop"})
    work = entries.apply(Client("/nonexistent"), configuration, typed)
    assert {*mirror_of(configuration.root, "shop").listed("paths")} == {"/srv/shop", ROWS, RECORD}
    assert "n1: it lacks drbdadm" in work.facts[0] and "loses the writes" in " ".join(work.questions)
    assert "/srv/shop/shop.db is an embedded database" in work.risks[-1].text


@pytest.mark.parametrize(
    ("stock", "more", "words"),
    [
        (
            {"problems": ["PG_VERSION belongs to PostgreSQL"]},
            "",
            "for the mirror, n2: PG_VERSION belongs to PostgreSQL",
        ),
        ({"owners": ["web:0"]}, "", "the user 999 owns files of the project, and is web on n2 and is mail on n1"),
        ({"owners": ["998:0"]}, "", "the user 998 owns files of the project, and has no name on n2 and is web on n1"),
        ({}, "--data-size 1G", "need a volume"),
    ],
)
def test_the_mirror_is_refused_for_what_it_would_damage(monkeypatch, capsys, stock, more, words):
    cluster = without_drbd(monkeypatch, **stock)
    cluster.answers = {"n1": Host(users={"web": 998, "mail": 999}), "n2": replace(RUNNING, users={"web": 999})}
    assert crm(f"{PROTECT} {more}") and not cluster.changes
    said = " ".join(capsys.readouterr().err.split())
    assert words in said and "n1: it lacks drbdadm" in said


def test_the_form_of_the_console_does_the_same(monkeypatch):
    cluster, target = Cluster(monkeypatch), Client("/nonexistent")
    typed = entries.Entries("protect-compose", typed={"folder": "/srv/shop/"})
    work = entries.apply(target, Configuration(cluster.cib), typed)
    assert work.line == "crm protect --compose /srv/shop"
    work.perform(target, "console")
    model.assert_serves(cluster)


@pytest.mark.extended
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("line", [PROTECT, UNPROTECT])
def test_after_a_fault_at_any_change_the_same_command_finishes(monkeypatch, line, fault):
    at = 0
    while True:
        cluster, at = Cluster(monkeypatch), at + 1
        assert line == PROTECT or crm(PROTECT) == 0
        if not with_fault(cluster, line, fault, at):
            break
        if line == PROTECT and fault in (model.refusal, model.interruption) and cluster.phase is None:
            assert_plain(cluster)
        is_done = line == UNPROTECT and cluster.cib.find(".//group") is None
        assert is_done or crm(line) == 0, cluster.changes
        (model.assert_serves if line == PROTECT else assert_plain)(cluster)
    assert at > 12

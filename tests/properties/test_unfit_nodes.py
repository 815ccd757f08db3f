"""The services that Vigil writes leave a node without its network or disk, and only if that makes nothing worse."""

import random
from copy import deepcopy
from dataclasses import asdict, replace

import pytest
from aborted_plans import AbortingCluster
from shipped_sites import built

from agents.checks.problem import HostProblem, Unmet
from crm.admin.commands.command import ANYBODY
from crm.admin.commands.resources import RenewDefaults
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import generated_settings
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.documents import DocumentTarget
from crm.api.status_answer import StatusAnswer
from crm.cib import nvpairs
from crm.cib.records import node_faults
from crm.cib.records.node_faults import ATTRIBUTE, OPTION, Fault, Kind, Phase
from crm.forecast.rehearsal.inputs import of_file
from crm.forecast.rehearsal.outcome import Effect
from crm.forecast.rehearsal.run import rehearse
from crm.forecast.why.answer import answer
from crm.health.node_health import requirements
from crm.health.row import Health, Level
from crm.health.status.headline import shown_notices
from crm.health.status.read import read
from crm.policy import inject
from crm.policy.model import FenceNode
from crm.policy.schedule import schedule
from crm.shell.cluster.health import lines

SERVING = {
    "protect": "shop",
    "protect --folder": "shop",
    "protect --container": "wiki",
    "postgresql": "db-ip",
    "mariadb": "db-ip",
    "redis": "cache-ip",
    "nginx": "web",
    "virtual-ip": "vip",
}
"""The resource that clients use, by site."""
FAULTS = {
    "cable": {},
    "switch": {"fit": ()},
    "gateway": {"fit": (), "inferred": True},
    "silence": {"inferred": True},
    "cut": {"inferred": True, "isolated": True},
    "route": {"kind": Kind.ROUTE, "inferred": True},
    "earlier silence": {"fit": (), "inferred": True, "own": True},
    "disk": {"kind": Kind.DISK},
    "storage": {"kind": Kind.DISK, "fit": ()},
    "hang": {"kind": Kind.DISK, "phase": Phase.HANGS},
}
"""Faults of one node, and those of all: the switch, the gateway and the storage."""


class Site(AbortingCluster):
    def __init__(self, *names, more="", **options):
        super().__init__(built(*names, **options), 0)
        for each in self.cib.xpath("//primitive[@type='Folders']"):
            nvpairs.put(self.cib, each, nvpairs.PARAMETERS, "paths", "/srv/shop")
        for each in self.cib.xpath("//primitive[@type='PostgreSQL']"):
            nvpairs.put(self.cib, each, nvpairs.PARAMETERS, "pgdata", "/var/lib/postgresql/15/main")
        self.load(more)
        self.serve("start")
        self.service = SERVING[names[-1]]
        self.home = self.place()
        self.spare = min(set(self.members()) - {self.home})

    def load(self, text):
        edit = Configuration(self.cib, self.cib)
        edit.apply(parse(text), Mode.UPDATE)
        self.cib = edit.root

    def place(self, name=""):
        return " ".join(moves.active_on(self.state.by_id[name or self.service], promoted=False))

    def fault(self, node, kind=Kind.NETWORK, phase=Phase.FAILS, fit=None, **more):
        needed = Kind.NETWORK if kind is Kind.ROUTE else kind
        own = [each for each in requirements.of(self.cib, node, "/var/lib/vigil").stated if each.kind is needed]
        users, holders = (tuple({each.resource for each in own if each.holds or not only}) for only in (False, True))
        others = tuple(set(self.members()) - {node}) if fit is None else fit
        item, more = "eth0" if kind is Kind.NETWORK else "/", {"own": bool(others), **more}
        return Fault(kind, item, phase, "it is broken", users, holders, others, **more)

    def suffer(self, node, *how, **more):
        self.set(node, {ATTRIBUTE: node_faults.text_of([self.fault(node, *how, **more)])})

    def has(self, node, *names):
        self.set(node, {ATTRIBUTE: node_faults.text_of(self.fault(node, **FAULTS[each]) for each in names)})

    def stays(self):
        self.log.clear()
        self.serve("a fault")
        return self.log == ["--- a fault"]

    def fenced(self):
        requests = schedule(self.cib, self.now, masked=False).state.requests
        return {each.node.name: each.reason for each in requests if isinstance(each, FenceNode)}

    def findings(self, code):
        return [each for each in read(self.cib, StatusAnswer(), self.now).verdict.findings if each.code == code]


@pytest.mark.parametrize("name", SERVING)
def test_a_service_leaves_a_pulled_cable(name):
    site = Site(name)
    site.suffer(site.home)
    site.serve("a pulled cable")
    assert site.place() == site.spare
    site.set(site.home, {ATTRIBUTE: None})
    site.log.clear()
    assert site.stays() or name == "virtual-ip"  # It has no stickiness.


@pytest.mark.parametrize("name", ["protect", "protect --folder", "postgresql", "mariadb"])
def test_a_service_leaves_a_failing_disk(name):
    site = Site(name)
    site.suffer(site.home, Kind.DISK)
    site.serve("a failing disk")
    assert site.place() == site.spare


def test_an_application_and_the_database_beside_it_leave_together():
    site = Site("mariadb", "protect --folder", tie="--beside")
    site.suffer(site.home)
    site.serve("a pulled cable")
    assert site.place("shop") == site.place("db-ip") == site.spare


@pytest.mark.parametrize("name", ["protect --folder", "postgresql"])
@pytest.mark.parametrize("kind", [Kind.NETWORK, Kind.DISK])
def test_nothing_moves_if_no_other_node_has_proven_itself_or_all_have_the_fault(name, kind):
    site = Site(name)
    site.suffer(site.home, kind, fit=())
    assert site.stays()
    site.suffer(site.spare, kind, fit=())
    site.suffer(site.home, kind)  # Its list of fit nodes is a moment older.
    assert site.stays()


@pytest.mark.parametrize(
    "obstacle",
    [
        lambda site: site.set(site.spare, {"standby": "on"}) or site.serve("standby"),
        lambda site: site.load(f"location never db-ip -inf: {site.spare}"),
        lambda site: site.set(site.spare, {"master-db": "-INFINITY", "replication-db": "behind"}),
        lambda site: site.set(site.spare, {"replication-db": "lagging", "master-db": "500"}),
        lambda site: site.load("property maintenance-mode=true"),
    ],
    ids=["standby", "constraint", "not entitled", "lagging", "maintenance"],
)
def test_a_database_stays_behind_a_pulled_cable_if_its_spare_cannot_serve_all_data(obstacle):
    site = Site("postgresql")
    obstacle(site)
    site.suffer(site.home)
    assert site.stays()


@pytest.mark.parametrize("name", ["protect --folder", "postgresql"])
@pytest.mark.parametrize(
    ("here", "there", "moves"),
    [
        (["disk", "gateway"], ["gateway"], True),
        (["disk", "switch"], ["switch"], True),
        (["cable", "storage"], ["storage"], True),
        (["cable"], ["gateway"], True),
        (["silence"], ["gateway"], True),
        (["disk"], ["silence"], True),
        (["route"], [], True),
        (["cut"], ["route"], True),
        (["route"], ["gateway"], False),
        (["silence"], ["route"], False),
        (["disk"], ["cable"], False),
        (["disk", "gateway"], ["cable"], False),
        (["silence"], ["disk"], False),
        (["gateway"], ["gateway"], False),
    ],
)
def test_a_service_goes_to_the_better_node_and_stays_there(name, here, there, moves):
    site = Site(name, more=f"location wish {SERVING[name]} 50: n1")
    site.has(site.home, *here)
    site.has(site.spare, *there)
    site.serve("two faults")
    assert site.place() == (site.spare if moves else site.home)
    assert site.stays()


def test_a_service_that_may_still_work_does_not_go_to_a_node_that_hears_nobody():
    site = Site("protect")  # It has no data on the system's disk.
    site.has(site.home, "disk")
    site.has(site.spare, "silence")
    assert site.stays()


@pytest.mark.parametrize(("there", "moves"), [("gateway", True), ("earlier silence", False)])
def test_a_fault_of_both_nodes_does_not_overrule_a_preference(there, moves):
    site = Site("protect")
    site.has(site.home, "gateway")
    site.has(site.spare, there)
    site.load(f"location wish shop inf: {site.spare}")
    assert site.stays() is not moves


@pytest.mark.parametrize("there", ["gateway", "silence"])
def test_a_doubt_about_the_spare_does_not_keep_a_service_on_a_disk_that_hangs(there):
    site = Site("postgresql")
    site.has(site.home, "hang", "gateway")
    site.has(site.spare, there)
    assert list(site.fenced()) == [site.home]


def test_the_wait_for_a_spare_that_has_recovered_does_not_keep_a_service_on_a_disk_that_hangs():
    site = Site("postgresql")
    site.has(site.home, "hang")
    site.suffer(site.spare, phase=Phase.FLAPPING)
    assert list(site.fenced()) == [site.home]


def three_nodes():
    site = Site("protect", more="location first shop inf: n1")
    site.load("node 3: n3")
    inject.node_up(site.cib, "n3")
    site.load("location second shop 5000: n3")
    site.serve("a third node")
    return site


@pytest.mark.parametrize(("moved", "place"), [(False, "n2"), (True, "n3")])
def test_one_fault_causes_one_move_although_a_preferred_node_gives_no_proof(moved, place):
    site = three_nodes()
    for phase in (Phase.FAILS, Phase.FLAPPING):
        site.suffer("n1", phase=phase, fit=("n2",))
        site.serve("a pulled cable")
        assert site.place() == "n2"
    site.load("location cli-prefer-shop shop role=Started inf: n3" if moved else "")
    site.serve("a person")
    assert site.place() == place


@pytest.mark.parametrize(("standby", "place"), [("off", "n2"), ("on", "n3")])
def test_a_service_takes_the_best_node_that_may_run_it(standby, place):
    site = three_nodes()
    site.set("n2", {"standby": standby})
    site.has("n1", "cable")
    site.has("n3", "gateway")
    site.serve("two faults")
    assert site.place() == place and site.stays()


def test_after_a_fencing_a_service_starts_on_the_best_node():
    site = three_nodes()
    site.set("n1", {ATTRIBUTE: node_faults.text_of([replace(site.fault("n1", **FAULTS["hang"]), holders=("shop",))])})
    site.has("n3", "cut")
    steps = [each for each in schedule(site.cib, site.now, masked=False).synapses if not each.pseudo]
    assert list(site.fenced()) == ["n1"] and {each.node.name for each in steps if each.task == "start"} == {"n2"}


@pytest.mark.parametrize("seed", [1, *(pytest.param(each, marks=pytest.mark.extended) for each in range(2, 11))])
def test_no_faults_and_preferences_keep_a_service_moving(seed):
    site, dice, nodes = three_nodes(), random.Random(seed), ("n1", "n2", "n3")
    for _ in range(40):
        for node in nodes:
            faults = []
            for kind in dice.choices((Kind.NETWORK, Kind.DISK), k=dice.randrange(3)):
                fit = tuple(each for each in nodes if each != node and dice.random() < 0.5)
                phase = dice.choice((Phase.FAILS, Phase.FAILS, Phase.RECOVERED))
                inferred, own = kind is Kind.NETWORK and dice.random() < 0.7, bool(fit) or dice.random() < 0.2
                faults.append(site.fault(node, kind, phase, fit, inferred=inferred, own=own))
            site.set(node, {ATTRIBUTE: node_faults.text_of(faults), "standby": dice.choice(("off",) * 4 + ("on",))})
        site.set(dice.choice(nodes), {"standby": "off"})
        site.load(f"location first shop inf: {dice.choice(nodes)}")
        site.log.clear()
        site.serve("other faults")
        assert sum(each.startswith("shop-ip_start") for each in site.log) <= 2, site.log


def test_an_even_spread_sends_no_other_service_to_the_node_that_was_left():
    site = Site("protect", more="primitive a Dummy\nprimitive b Dummy\nprimitive c Dummy")
    sound = [name for name in "abc" if site.place(name) == site.spare]
    site.suffer(site.home, Kind.DISK)
    site.serve("a failing disk")
    assert sound and {site.place(name) for name in ("shop", *sound)} == {site.spare}


def test_a_service_does_not_push_another_one_behind_its_pulled_cable():
    site = Site("protect", more="primitive old IPaddr2 params ip=192.0.2.7\ncolocation apart -inf: old shop")
    site.suffer(site.home)
    assert site.stays()


def test_one_service_that_cannot_leave_does_not_hold_the_other():
    site = Site("postgresql", "protect", more="location a shop 10: n1\nlocation b db-ip 10: n1")
    site.set("n2", {"master-db": "-INFINITY", "replication-db": "behind"})
    assert site.place("shop") == site.place("db-ip") == "n1"
    site.suffer("n1")
    site.serve("a pulled cable")
    assert (site.place("shop"), site.place("db-ip")) == ("n2", "n1")


def test_an_unfit_node_is_better_than_none():
    site = Site("protect")
    site.suffer(site.spare)
    site.set(site.home, {"standby": "on"})
    site.serve("standby")
    assert site.place() == site.spare


@pytest.mark.parametrize(("phase", "obeys_a_move"), [(Phase.RECOVERED, True), (Phase.FLAPPING, False)])
def test_a_preference_does_not_bring_a_service_back_at_once(phase, obeys_a_move):
    site = Site("protect")
    site.suffer(site.spare, phase=phase, fit=())
    site.load(f"location wish shop inf: {site.spare}")
    assert site.stays()
    site.load(f"location cli-prefer-shop shop role=Started inf: {site.spare}")
    assert site.stays() is not obeys_a_move


def test_a_service_leaves_for_a_node_that_has_just_recovered():
    site = Site("postgresql")
    site.suffer(site.spare, phase=Phase.RECOVERED, fit=())
    site.suffer(site.home)
    site.serve("the second cable")
    assert site.place() == site.spare


@pytest.mark.parametrize("name", ["protect --folder", "postgresql", "mariadb"])
def test_a_node_whose_disk_hangs_gets_no_order_and_is_fenced_when_a_spare_is_fit(name):
    site = Site(name)
    site.suffer(site.home, Kind.DISK, Phase.HANGS, fit=())
    assert site.stays() and not site.fenced()
    site.suffer(site.home, Kind.DISK, Phase.HANGS)
    assert "it is broken there, so" in site.fenced()[site.home]
    real = [each for each in schedule(site.cib, site.now, masked=False).synapses if not each.pseudo]
    assert [each.task for each in real if each.node.name == site.home] == ["stonith"]
    assert any(each.task == "promote" and each.node.name == site.spare for each in real)


@pytest.mark.parametrize(
    "obstacle",
    [
        lambda site: site.set(site.spare, {"master-db": "-INFINITY", "replication-db": "behind"}),
        lambda site: site.load("property fencing-enabled=false"),
        lambda site: site.set(site.home, {"maintenance": "true"}),
        lambda site: site.cib.set("fencing-refused", site.home),
        lambda site: site.load(f"primitive here Dummy\nlocation only here -inf: {site.spare}") or site.serve("another"),
        lambda site: inject.node_down(site.cib, "n3") if site.load("node 3: n3") is None else None,
    ],
    ids=["old spare", "no fencing", "maintenance", "budget", "another service", "quorum"],
)
def test_a_node_whose_disk_hangs_stays_on_if_its_fencing_would_make_things_worse(obstacle):
    site = Site("postgresql")
    obstacle(site)
    site.suffer(site.home, Kind.DISK, Phase.HANGS, fit=(site.spare,))
    assert not site.fenced()


def test_no_node_is_fenced_unless_a_service_there_suffers():
    site = Site("protect")
    site.suffer(site.home, Kind.DISK, Phase.HANGS)  # The service has no data there.
    assert not site.fenced()
    site = Site("postgresql")
    site.suffer(site.spare, Kind.DISK, Phase.HANGS)
    assert not site.fenced()


def test_a_service_without_the_option_stays_and_gets_the_finding():
    site = Site("protect", more=f"rsc_defaults {OPTION}=false")
    nvpairs.take(site.cib.xpath(f"//resources//nvpair[@name='{OPTION}']"))
    site.suffer(site.home)
    assert site.stays()
    (found,) = site.findings("node-unfit")
    assert (found.node, found.condition, found.item, found.health) == (site.home, "network", "eth0", Health.DOWN)
    assert f"{OPTION} is off" in found.cause


@pytest.mark.parametrize(("remounted", "command"), [(True, "mount -o remount,rw '/srv/a b'"), (False, "dmesg")])
def test_only_a_fault_of_the_disk_sends_a_person_to_the_kernel(remounted, command):
    site = Site("protect")
    fault = replace(site.fault(site.spare, **FAULTS["disk"]), item="/srv/a b", remounted=remounted)
    site.set(site.spare, {ATTRIBUTE: node_faults.text_of([fault])})
    assert site.findings("node-unfit")[0].remedy.endswith(command)


def test_a_person_reads_one_finding_for_a_dead_disk_and_scripts_get_all():
    site = Site("protect")
    fault = replace(site.fault(site.spare, **FAULTS["disk"]), item="/srv")
    site.set(site.spare, {ATTRIBUTE: node_faults.text_of([fault])})
    lost = [
        asdict(HostProblem(Unmet.DISK_FULL, f"the disk of {path} is lost", "", "dmesg", path, item="failed"))
        for path in ("/srv/logs", "/srv/queue")
    ]
    row = {"kind": "room", "subject": "", "checked": True, "age_s": 0, "limit_s": 60, "obstacles": lost}
    row["answered"] = ()
    status = read(site.cib, StatusAnswer.decode({"conditions": {site.spare: [row]}}), site.now)
    (disk,) = (each for each in status.verdict.findings if each.code == "node-unfit")
    assert [each.explained_by for each in status.verdict.findings if each.code == "disk-full"] == [disk.id] * 2
    for said in ("\n".join(lines(status.verdict, local=False)), str(shown_notices(status))):
        assert "It also causes disk-full" in said and "is lost" not in said


def test_why_names_the_fault_after_the_service_has_left():
    for name, resource in (("protect", "shop"), ("postgresql", "db-ip")):
        site = Site(name)
        site.suffer(site.home)
        site.serve("a pulled cable")
        assert f"on {site.home}, it is broken" in " ".join(answer(site.cib, site.now, resource, site.home).lines())
        (found,) = site.findings("node-unfit")
        assert found.health is Health.WARNING


def test_a_service_that_stays_without_a_carrier_is_an_error_and_why_names_it():
    site = Site("postgresql")
    site.suffer(site.home, fit=())
    assert [each.severity for each in site.findings("node-unfit")] == [Level.ERROR]
    assert f"On {site.home}, it is broken" in " ".join(answer(site.cib, site.now, "db-copies").lines())


@pytest.mark.parametrize("tie_breaker", ["ping", "qdisk"])
def test_a_gateway_that_is_silent_for_all_is_one_warning_and_explains_a_silent_ping_node(tie_breaker):
    site = Site("protect")
    site.has(site.home, "gateway")
    (first,) = site.findings("node-unfit")
    site.has(site.spare, "gateway")
    risks = [{"text": "the tie-breaker does not answer", "condition": "tie-breaker", "nodes": ["n1", "n2"]}]
    about = {"quorum": {"quorate": True, "tie_breaker": tie_breaker}, "member_facts": {"n1": {"risks": risks}}}
    found = read(site.cib, StatusAnswer.decode(about), site.now).verdict.findings
    (both,) = (each for each in found if each.code == "node-unfit")
    assert (both.id, both.severity) == (first.id, Level.WARNING) and "n1 and n2" in both.cause
    causes = {each.explained_by for each in found if each.condition == "tie-breaker"}
    assert causes == {both.id if tie_breaker == "ping" else ""}


def test_the_advice_for_a_service_that_was_switched_off_lets_it_leave():
    site = Site("protect")
    nvpairs.put(site.cib, site.cib.find(".//group"), nvpairs.META, OPTION, "false")
    site.suffer(site.home)
    assert site.stays()
    advice = site.findings("node-unfit")[0].remedy.splitlines()[-1]
    assert f"crm resource meta shop set {OPTION} true" in advice
    nvpairs.put(site.cib, site.cib.find(".//group"), nvpairs.META, OPTION, "true")
    site.serve("the advice")
    assert site.place() == site.spare


@pytest.mark.parametrize("name", ["protect --folder", "protect --container", "postgresql", "redis"])
def test_one_command_renews_the_service_of_an_earlier_release_and_restarts_nothing(name):
    site = Site(name)
    new = deepcopy(site.cib)
    nvpairs.take(site.cib.xpath(f"//nvpair[@name='{OPTION}'] | //primitive//nvpair[@name='failure-timeout']"))
    assert [each.remedy.splitlines()[0].command for each in site.findings("defaults-outdated")] == [RenewDefaults()]
    target = DocumentTarget(site.cib, check=False)
    assert RenewDefaults().run(target, ANYBODY) and not RenewDefaults().run(target, ANYBODY)
    site.cib = target.load()
    assert site.stays() and not site.findings("defaults-outdated")
    for option in generated_settings.SERVICE:
        owners = f"//nvpair[@name='{option}']/../../@id"
        assert sorted(site.cib.xpath(owners)) == sorted(new.xpath(owners))


def test_the_rehearsal_tells_who_leaves_and_who_stays():
    site = Site("protect --folder", more="primitive old IPaddr2 params ip=192.0.2.7\nlocation o old 1: n1")
    site.load("primitive unit systemd:unit\nlocation u unit 1: n2")
    site.serve("a unit")
    results = {str(each.faults[0]): each for each in rehearse(replace(of_file(site.cib), half_dead=True)).results}
    for fault in (f"the disks of {site.home} fail", f"the disks of {site.home} hang"):
        assert results[fault].outcomes["shop"].effect is Effect.MOVED
    cable = results["n1 loses its cable, but not its second link"]
    assert cable.down() == ("old",) and f"{OPTION} is not set" in cable.reasons["old"]
    assert results["the disks of n2 fail"].down() == ("unit",)

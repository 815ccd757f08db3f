"""`crm drill` on a document, whose cluster is the policy engine."""

import signal
import time
from dataclasses import asdict

import pytest

from agents.services.units.facts import Address, Machine, Unit
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import attributes, failures, lifecycle
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.resources import state_of
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.cib.records import drills
from crm.health.status import last_served, maintenance_pages
from crm.health.status.read import read
from crm.policy import inject
from crm.policy.forecast import rounds
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.workflows.drill import lease, plan, procedure
from crm.workflows.drill.result import Outcome

IP = "192.0.2.9"
EMPTY = (
    '<cib crm_feature_set="3.20.5" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1">'
    "<configuration><crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>"
)
SHOP = f"""primitive vip ocf:heartbeat:IPaddr2 params ip={IP}
primitive web systemd:web meta migration-threshold=1 op monitor interval=10s
group shop vip web
"""
AT_ONCE = procedure.Times(stay_s=0, answer_s=0, data_s=0, agents_s=5)


class Cluster(DocumentTarget):
    """Three nodes. `broken`: where the start of web fails. `silent`: where it gives no answer."""

    def __init__(self, text=SHOP):
        edit = Configuration(xml.parse(EMPTY))
        edit.apply(parse(f"node 1: n1\nnode 2: n2\nnode 3: n3\nproperty stonith-enabled=false\n{text}"), Mode.UPDATE)
        super().__init__(edit.root, check=False)
        self.udp = {}
        self.broken, self.silent, self.route, self.on_ask = set(), {}, [], lambda: None
        for node in ("n1", "n2", "n3"):
            inject.node_up(self.load(), node)
        self.settle()

    def settle(self):
        now, cib = int(time.time()), self.load()
        fatal = tuple(inject.parse_spec(f"web_start_0@{node}=1") for node in self.broken)
        for _ in range(4 * len(fatal)):
            execute(cib, schedule(cib, now), now, failures=fatal, realistic=True)
        list(rounds(cib, now, masked=False))
        if self.route[-1:] != [self.place]:
            self.route.append(self.place)

    @property
    def place(self):
        top = state_of(self).resources[-1]
        return " ".join(moves.active_on(top, promoted=getattr(top, "promotable", False)))

    def call(self, method, /, **params):
        match method, params.get("step"):
            case "wait", _:
                return self.settle()
            case "status", _:
                return {}
            case "availability.record", _:
                return {"texts": [], "next": "", "missing": [], "now_ms": int(time.time() * 1000)}
            case "resource.cleanup", _:
                return {"cleared": failures.forget_in(self.load(), params["resource"], params["node"], alone=True)}
            case "application.inspect", "ask":
                assert params["node"] != self.place
                self.on_ask()
                return {params["checks"]: self.silent.get(self.place, "")}
            case "application.inspect", _:
                units = {
                    name: Unit(name, listens=[("", 80)], udp=self.udp.get(params["node"], ()))
                    for name in params["units"].split()
                }
                return asdict(Machine(units, Address(owner="02:00:00:00:00:01")))
        return super().call(method, **params)

    def drill(self, name="shop", *nodes):
        result = procedure.perform(plan.plan(self, name, nodes), self, times=AT_ONCE)
        assert not drills.constraints(self.load())
        return result

    def findings(self):
        return [(each.code, each.node) for each in read(self.load(), None, int(time.time())).verdict.problems]

    @property
    def text(self):
        return Configuration(self.load()).text()


def outcomes(result):
    return {each.node: str(each.outcome) for each in result.visits}


@pytest.mark.parametrize("name", ["shop", "vip", "web.service"])
def test_a_part_or_a_unit_names_its_service(name):
    assert plan.DrilledService.of(state_of(Cluster()), name).name == "shop"


def test_each_spare_serves_and_the_configuration_is_as_before():
    cluster = Cluster()
    before, result = cluster.text, cluster.drill()
    assert result.good and cluster.route == ["n1", "n2", "n3", "n1"] and cluster.text == before
    assert [(each.asked_by, each.answered) for each in result.visits] == [("n1", (f"tcp://{IP}:80",))] * 2
    assert result.back.asked_by == "n2" and result.back.gap_s is None


def test_a_promotable_clone_gets_switchovers():
    cluster = Cluster("primitive db ocf:vigil:Stateful\nclone dbs db meta promotable=true")
    for node in ("n1", "n2", "n3"):
        attributes.put(cluster, attributes.transient(node, "master-db"), "10")
    cluster.settle()
    assert cluster.drill("db").good and cluster.route[-4:] == ["n1", "n2", "n3", "n1"]


@pytest.mark.parametrize("pin", ["location cli-prefer-shop shop inf: n1", "rsc_defaults resource-stickiness=INFINITY"])
def test_what_pins_a_service_is_outweighed_and_stays(pin):
    cluster = Cluster(SHOP + pin)
    before = cluster.text
    assert cluster.drill().good and cluster.route == ["n1", "n2", "n3", "n1"] and cluster.text == before


def test_a_failed_start_leaves_a_finding_instead_of_a_fail_count_until_a_drill_passes():
    cluster = Cluster()
    cluster.broken = {"n2"}
    result = cluster.drill()
    assert outcomes(result) == {"n2": "failed", "n3": "untried"} and result.place == "n1"
    assert "the start of web failed" in result.failures[0]
    assert cluster.findings() == [("drill-failed", "n2")]
    assert not read(cluster.load(), None, 0).fail_counts
    cluster.broken = set()
    assert cluster.drill("shop", "n3").good and cluster.findings() == [("drill-failed", "n2")]
    assert cluster.drill("shop", "n2").good and not cluster.findings() and "drill" not in cluster.text


def test_a_spare_without_an_answer_fails():
    cluster = Cluster()
    cluster.silent = {"n3": "Connection refused"}
    result = cluster.drill()
    assert outcomes(result) == {"n2": "served", "n3": "failed"} and cluster.place == "n1"
    assert f"n1 gets no good answer from tcp://{IP}:80: Connection refused" in result.failures[0]


def test_a_question_without_an_answer_before_the_drill_is_not_proven():
    cluster = Cluster()
    cluster.silent = dict.fromkeys(("n1", "n2", "n3"), "no answer in 5 s")
    result = cluster.drill()
    assert (result.good, result.proof, result.failures) == (False, "untested", [])
    assert set(outcomes(result).values()) == {"untested"} and not any("has served" in each for each in result.done)
    assert "even before the drill" in result.unproven[0] and "TCP port 80" in result.untested[0]


def test_a_udp_service_is_proven_only_by_a_command():
    cluster = Cluster()
    cluster.udp = {node: [(IP, 67)] for node in ("n1", "n2", "n3")}
    assert "cannot prove shop" in plan.plan(cluster, "shop").warnings[0]
    assert cluster.drill().proof == "untested" and not cluster.findings()
    assert drills.Visited.parse(state_of(cluster).nodes[1].attributes["drill-last-shop"])[1:] == ("untested", None)
    checked = Cluster(f"primitive lease ocf:vigil:ServiceCheck params check='ask {IP}'\n{SHOP.rstrip()} lease")
    checked.udp = cluster.udp
    result = checked.drill()
    assert result.good and f"n1 got an answer from tcp://{IP}:80, the check `ask {IP}`" in result.done[0]


@pytest.mark.parametrize("sockets", [[], [("192.0.2.2", 67)]])
def test_a_spare_that_does_not_open_a_udp_port_at_the_address_fails(sockets):
    cluster = Cluster()
    cluster.udp = {"n1": [(IP, 67)], "n2": sockets}
    result = cluster.drill()
    assert result.proof == "failed" and "does not serve DHCP" in result.failures[0] and result.place == "n1"


@pytest.mark.parametrize("text", ["ocf:vigil:Dummy", f"ocf:heartbeat:IPaddr2 params ip={IP}"])
def test_what_has_no_clients_passes_without_a_claim_about_them(text):
    result = Cluster(f"primitive shop {text}").drill()
    assert result.good and result.done[0] == "shop has run on n2. It has no clients that Vigil could ask."


def test_a_failure_that_bars_the_way_back_is_quoted():
    cluster = Cluster("primitive web ocf:vigil:Stateful meta migration-threshold=1\nclone dbs web meta promotable=true")
    for node in ("n1", "n2", "n3"):
        attributes.put(cluster, attributes.transient(node, "master-web"), "10")
    cluster.settle()
    made = plan.plan(cluster, "dbs", ["n2"])

    def break_home(text):
        if "Moving dbs to" in text:
            failure = "web_start_0@n1=1"
            inject.operation(cluster.load(), failure, inject.parse_spec(failure), int(time.time()))

    result = procedure.perform(made, cluster, tell=break_home, times=AT_ONCE)
    assert result.back.outcome is Outcome.UNTRIED and "of web failed" in result.back.reason


def test_a_failure_on_the_way_back_stays_in_the_status():
    cluster = Cluster()
    cluster.broken = {"n1"}
    result = cluster.drill()
    assert result.back.outcome is Outcome.FAILED and result.place not in ("", "n1") and not result.good
    assert ("operation-failed", "n1") in cluster.findings()


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("node 2: n2 attributes standby=on", "in standby"),
        ("location cli-ban-shop-on-n2 shop -inf: n2", "crm resource clear shop"),
        ("", "not online"),
    ],
)
def test_a_spare_that_cannot_take_over_is_named_and_the_other_is_tried(text, reason):
    cluster = Cluster(SHOP + text)
    if not text:
        inject.node_down(cluster.load(), "n2")
    result = cluster.drill()
    assert outcomes(result) == {"n3": "served", "n2": "untried"} and reason in result.failures[0]


def test_a_node_that_is_not_meant_for_the_service_is_no_spare():
    cluster = Cluster(f"{SHOP}location never shop -inf: n2")
    assert outcomes(result := cluster.drill()) == {"n3": "served"} and result.good
    with pytest.raises(VerbError, match="n2 is not meant to run shop; expected a spare: n3"):
        cluster.drill("shop", "n2")


@pytest.mark.parametrize("times", [1, 2])
def test_an_interruption_leaves_no_constraint(times):
    cluster, left = Cluster(), [times]
    made = plan.plan(cluster, "shop")

    def interrupt():
        left[0] -= 1
        if left[0] >= 0:
            raise KeyboardInterrupt

    cluster.on_ask = interrupt
    if times == 1:
        result = procedure.perform(made, cluster, times=AT_ONCE)
        assert result.interrupted and set(outcomes(result).values()) == {"untried"}
        assert "after the move to n2 had begun" in result.visits[0].reason
    else:
        with pytest.raises(KeyboardInterrupt):
            procedure.perform(made, cluster, times=AT_ONCE)
    assert cluster.route == ["n1", "n2", "n1"] and not drills.constraints(cluster.load())


def test_it_goes_back_if_the_node_that_asks_gives_no_answer():
    cluster = Cluster()
    made = plan.plan(cluster, "shop")

    def refuse():
        cluster.on_ask = lambda: None
        raise VerbError("timeout", "no answer")

    cluster.on_ask = refuse
    result = procedure.perform(made, cluster, times=AT_ONCE)
    assert result.failures[0] == "n2 was not tried: n1: no answer." and cluster.route == ["n1", "n2", "n1"]
    assert not cluster.findings()


def test_the_lease_of_a_killed_drill_ends_and_its_path_finds_it():
    cluster = Cluster()
    lease.Lease(plan.plan(cluster, "shop").subject, "n2", ("n1", "n3")).write(cluster.load(), "alice on n1")
    with pytest.raises(VerbError, match="a drill of shop is under way"):
        plan.plan(cluster, "shop")
    ends = drills.endings(cluster.load(), 0)
    assert len(ends) == 3 and max(ends.values()) <= time.time() + lease.LASTS_S
    for path in ends:
        cluster.call("cib.apply", operation="delete", xpath=path)
    assert "drill" not in cluster.text


def test_the_plan_names_what_else_moves_and_a_fencing():
    other = "primitive job ocf:vigil:Dummy\ncolocation c inf: job shop\n"
    made = plan.plan(Cluster(other + SHOP.replace("op monitor", "op start on-fail=fence op monitor")), "shop")
    assert "job would stop or move" in made.question and "on-fail=fence" in made.question


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("primitive a ocf:vigil:Dummy\nclone shop a", "several nodes at once"),
        ("primitive shop stonith:fence_dummy", "is a fence device"),
        ("primitive shop ocf:vigil:Dummy meta target-role=Stopped", "does not serve"),
        ("primitive shop ocf:vigil:Dummy\nlocation l shop rule -inf: #uname ne n1", "has no spare"),
        ("primitive shops ocf:vigil:Dummy", "shop"),
    ],
)
def test_no_drill_of(text, words):
    with pytest.raises(VerbError, match=words):
        plan.plan(Cluster(text), "shop")


def test_a_maintenance_page_is_a_finding_and_prevents_a_drill():
    cluster = Cluster()
    attributes.put(cluster, attributes.transient("n1", "web-unavailable-until"), "1800000000")
    assert cluster.findings() == [("maintenance-page", "n1")]
    with pytest.raises(VerbError, match="shows a maintenance page"):
        plan.plan(cluster, "shop")


@pytest.mark.parametrize(("role", "words"), [("Started", "the cluster restarts it"), ("Stopped", "it needs db,")])
def test_a_503_names_a_need_that_is_down(role, words):
    cluster = Cluster(
        "primitive db systemd:db meta target-role=Started\n"
        f"{SHOP.rstrip()} meta await-needs=true\norder db-first Mandatory: db shop symmetrical=false"
    )
    cluster.load().find(".//nvpair[@name='target-role']").set("value", role)
    cluster.settle()
    attributes.put(cluster, attributes.transient(cluster.place, "web-unavailable-until"), "1800000000")
    (finding,) = maintenance_pages.read(state_of(cluster))
    assert words in finding.cause


def test_the_status_says_when_each_spare_has_served():
    history = {"first_ms": 1000, "deleted_ms": 0, "unnamed_ms": 0, "last_ms": {"n1": 9_000_000, "n2": 5_000_000}}
    cluster, about = Cluster(), {"served": {"vip": history, "web": history}, "quorum": {"quorate": True}}
    for at_s, is_open in ((4000, False), (4990, True)):
        attributes.put(cluster, attributes.permanent("n2", "drill-failed-shop"), f"{at_s} it broke")
        status = read(cluster.load(), StatusAnswer.decode(about), 9000)
        assert [(each.node, each.served) for each in status.spares] == [("n2", 5000), ("n3", 0)]
        assert any(each.code == "drill-failed" for each in status.found) is is_open
        assert last_served.last_served(status.spares[0], str) == (
            "failed a drill at 4990" if is_open else "last served it at 5000"
        )


@pytest.mark.parametrize("value", ["", "x", "² a", "9" * 30, "-1 a"])
def test_a_note_that_somebody_has_changed_is_none(value):
    assert drills.Failure.parse(value) is None and drills.Visited.parse(value) is None


def test_a_termination_that_arrives_twice_is_one_interruption():
    interruptions = 0
    with lifecycle.ended_as_interrupted():
        for number in (signal.SIGTERM, signal.SIGTERM, signal.SIGHUP):
            try:
                signal.raise_signal(number)
            except KeyboardInterrupt:
                interruptions += 1
    assert interruptions == 1

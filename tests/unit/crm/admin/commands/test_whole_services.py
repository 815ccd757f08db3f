"""Commands, status and alerts treat a service as a whole. The policy engine plays the cluster."""

import json
import time
from contextlib import nullcontext

import pytest

from agents.checks.check import Check, Result, Topic
from agents.checks.problem import HostProblem, Unmet
from crm.admin.commands.cluster import StartAll
from crm.admin.commands.costs import EVERYTHING, Client, Kind, Refused, sentences
from crm.admin.commands.nodes import Online, Standby
from crm.admin.commands.resources import Ban, Cleanup, Clear, Move, Restart, demote, start, stop, unmanage
from crm.admin.commands.switchover import Switchover
from crm.admin.commands.values import SetOption, SetValue
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import resources
from crm.admin.verbs.documents import DocumentTarget
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.console.pages import grid
from crm.forecast.review import outcome
from crm.forecast.review.apply import apply
from crm.forecast.review.command import review
from crm.health.alerts.selection import picture_of
from crm.health.availability import report
from crm.health.availability.from_events import State
from crm.health.availability.record import NO_REASON, Evidence, Piece
from crm.health.checks.check_schedule import CheckSchedule
from crm.health.checks.member_results import MemberResults, rows_of
from crm.health.checks.required_checks import checks_of
from crm.health.codes import Code
from crm.health.status.read import read
from crm.policy import forecast, inject, service_parts
from crm.shell import main
from messaging.quorum.risk import Risk

BOTH = ("n1", "n2")
SITE = """
node 1: n1
node 2: n2
primitive ip ocf:vigil:Dummy
primitive web ocf:vigil:Dummy
group shop ip web
primitive mail ocf:vigil:Dummy
primitive db ocf:pacemaker:Stateful
clone dbs db meta promotable=true
property fencing-enabled=false
rsc_defaults resource-stickiness=100 migration-threshold=1
"""
PARTS = """
primitive files ocf:vigil:Folders params paths=/srv service=shop
clone mirror files meta promotable=true
colocation together inf: shop mirror:Promoted
primitive cache ocf:heartbeat:redis
clone caches cache meta promotable=true
primitive front ocf:vigil:IPaddr params ip=192.0.2.1
colocation leads inf: front caches:Promoted
colocation local inf: mail caches:Promoted
"""
ACCESSORIES = """
primitive meter ocf:vigil:Replication params resource=cache service=redis
clone meters meter
primitive reading ocf:vigil:IPaddr params ip=192.0.2.2
location with-copy reading rule -inf: replication-cache eq behind
location reports mail rule -inf: replication-cache eq behind
"""


class Site(DocumentTarget):
    """All begins on n1."""

    def __init__(self, more=""):
        configuration = Configuration(xml.empty())
        configuration.apply(parse(SITE + more), Mode.CREATE)
        self.cib = configuration.root
        super().__init__(self.cib, check=False)
        self.cib.set("have-quorum", "1")
        for node in BOTH:
            inject.node_up(self.cib, node)
            self.call("wait")
            for name in ("db", "files", "cache"):
                self.score(name, node, "5")
            self.call("wait")

    def score(self, name, node, value):
        self.call("attribute.update", node=node, name=f"master-{name}", value=value, lifetime="reboot")

    def call(self, method, /, **params):
        if method != "wait":
            return super().call(method, **params)
        assert list(forecast.rounds(self.cib, int(time.time())))[-1].at_rest
        return {}

    def fail(self, name, nodes=BOTH, operation="start"):
        for node in nodes:
            inject.operation(self.cib, name, inject.OperationSpec(name, operation, 0, node, 1), int(time.time()))
        self.call("wait")

    def misses(self, command, *failure):
        """Carry a command out, and return what a client that waits would complain of."""
        change = review(command, self)
        command.assume(self)
        if failure:
            self.fail(*failure)
        self.call("wait")
        try:
            outcome.confirm(self, change, patience_s=0)
        except outcome.Missed as missed:
            return missed.message
        return ""


def test_ordinary_work_succeeds_beside_a_broken_service():
    site = Site()
    site.fail("mail")
    for command in (
        *(stop("web"), start("ip"), stop("shop"), Move("shop", "n2"), start("shop"), Move("shop"), Clear("shop")),
        *(Move("dbs", "n2"), Clear("dbs"), demote("dbs"), stop("db"), start("db"), Cleanup("shop")),
        *(Standby(("N1",)), Ban("shop"), Standby(("n2",)), Online(BOTH)),
    ):
        assert site.misses(command) == "", command


STOP_ALL = SetOption("stop-all-resources", "true")
BROKEN = "shop is down: the start of web failed on n1 and n2"


@pytest.mark.parametrize(
    ("earlier", "command", "failure", "text"),
    [
        ([stop("shop")], start("shop"), ["web"], BROKEN),
        ([], Cleanup("shop"), ["web"], BROKEN),
        ([stop("web")], SetValue("web", "meta", "target-role", "Started"), ["web"], BROKEN),
        ([Standby(BOTH)], Online(BOTH), ["web"], BROKEN),
        ([STOP_ALL], StartAll(), ["web"], BROKEN),
        ([Ban("shop", "n1"), Ban("shop", "n2")], Clear("shop"), ["web"], BROKEN),
        ([], Standby(("n1",)), ["web", ["n2"]], "shop is down: the start of web failed on n2"),
        ([], Ban("shop"), ["web", ["n2"]], "shop is down: the start of web failed on n2"),
        ([], Move("shop", "n2"), ["web", ["n2"]], "shop runs on n1, not on n2: the start of web failed on n2"),
        ([], stop("shop"), ["web", ["n1"], "stop"], "shop still runs on n1: the stop of web failed on n1"),
        ([Standby(("n2",))], Move("shop", "n2"), [], "shop runs on n1, not on n2: n2 is in standby"),
        ([Standby(("n2",))], Move("shop", None, "1h"), [], "shop is down: ip does not run: "),
        ([Standby(("n2",))], Move("shop"), [], "shop still runs on n1"),
        ([Ban("web", "n2")], Move("shop", "n2"), [], "shop runs on n1, not on n2"),
        ([unmanage("shop")], stop("shop"), [], "shop still runs on n1: "),
        ([unmanage("shop")], Standby(("n1",)), [], "shop still runs on n1: "),
        ([unmanage("dbs")], demote("dbs"), [], "dbs is still promoted on n1: "),
        ([unmanage("dbs")], Move("dbs", "n2"), [], "dbs is promoted on n1, not on n2: "),
        ([stop("ip")], start("web"), [], "web does not run: shop or a member of it is stopped on purpose"),
        ([STOP_ALL], start("mail"), [], "mail is down: the property stop-all-resources is set"),
    ],
)
def test_a_missed_state_names_the_member_and_the_reason(earlier, command, failure, text):
    site = Site()
    assert not any(map(site.misses, earlier))
    assert site.misses(command, *failure).startswith(text)


@pytest.mark.parametrize("command", [Restart("shop"), start("shop"), Cleanup("shop")])
@pytest.mark.parametrize(("member", "crashes", "missed"), [("web", 1, False), ("web", 3, True), ("mail", 3, False)])
def test_a_service_between_two_crashes_is_no_success(command, member, crashes, missed):
    site = Site()
    site.cib.find(".//nvpair[@name='migration-threshold']").set("value", "100")

    def crash(times):
        for _ in range(times):
            for task, interval_ms, rc in (("monitor", 10_000, 7), ("start", 0, 0)):
                spec = inject.OperationSpec(member, task, interval_ms, "n1", rc)
                inject.operation(site.cib, member, spec, int(time.time()))

    crash(3)
    change = review(command, site)
    for stage in (command.assume, *command.later()):
        stage(site)
    crash(crashes)
    assert resources.Place("n1", promoted=False) in resources.locate(site, member)
    text = "shop keeps failing on n1: the monitor of web failed on n1"
    with pytest.raises(outcome.Missed, match=text) if missed else nullcontext():
        outcome.confirm(site, change, patience_s=0)


def test_a_primary_that_is_elected_late_is_waited_for():
    site = Site("location elected dbs rule role=Promoted -inf: not_defined master-chosen")
    assert "no instance is promoted" in site.misses(start("dbs"))
    outcome.confirm(site, review(start("dbs"), site), lambda _: site.score("chosen", "n2", "1"))
    assert resources.Place("n2", promoted=True) in resources.locate(site, "dbs")


@pytest.mark.parametrize("command", [Switchover("dbs"), Move("dbs", "n2", promoted=True)])
def test_a_script_cannot_strand_a_service_by_a_new_primary(command):
    site = Site("colocation local inf: shop dbs:Promoted\nlocation only shop -inf: n2")
    site.cib.find(".//rsc_colocation").set("influence", "false")
    with pytest.raises(Refused, match="shop") as refused:
        apply(command, site, Client.SHELL_IN_SCRIPT.tolerated)
    assert [each.kind for each in refused.value.costs] == [Kind.STRANDED]


def test_a_script_is_warned_of_a_service_that_a_stop_takes_along():
    site = Site("order after Mandatory: mail shop")
    assert "shop" in sentences(review(stop("mail"), site).costs(frozenset((Kind.OTHERS_DOWN,))))
    assert Kind.OTHERS_DOWN in Client.SHELL_IN_SCRIPT.tolerated and site.misses(stop("mail")) == ""


def test_mirror_and_address_are_parts_and_a_neighbour_is_none():
    site = Site(PARTS)
    assert service_parts.owners(site.cib) == {"mirror": "shop", "front": "caches"}
    assert service_parts.of(site.cib, "shop") == ["shop", "ip", "web", "mirror", "files"]
    assert service_parts.of(site.cib, "cache") == ["cache", "front"]
    assert {each.resource for each in resources.history(resources.state_of(site), "shop")} == {"ip", "web", "files"}
    assert "front" not in sentences(review(stop("caches"), site).costs(EVERYTHING))
    services, _ = grid.grid(read(site.cib, None, int(time.time())))
    assert [row.id for row in services[0].rows] == ["shop", "ip", "web", "mirror"]


@pytest.mark.parametrize(("member", "service", "part"), [("files", "shop", "mirror"), ("front", "caches", "front")])
def test_a_broken_part_is_one_outage_of_its_service(member, service, part):
    site, now = Site(PARTS), int(time.time())
    site.fail(member)
    (finding,) = (each for each in read(site.cib, None, now).verdict.findings if each.code is Code.SERVICE_DOWN)
    assert finding.cause.startswith(f"{service} is down: its part {part} does not work: n1 and n2 cannot start it")
    (down,) = (each for each in picture_of(site.cib, None, now).services if each.state == "down")
    assert down.id == service and member in down.parts.split()
    assert site.misses(start(service)).startswith(f"{service} is down: the start of {member} failed")
    Cleanup(service).assume(site)
    assert not resources.state_of(site).failed_ops


def test_a_meter_and_an_address_for_reading_are_no_services():
    site = Site(PARTS + ACCESSORIES)
    assert service_parts.accessories(site.cib) == {"meters": "caches", "reading": "caches"}
    assert [each.id for each in picture_of(site.cib, None, 1).services] == ["shop", "mail", "dbs", "caches"]


@pytest.mark.parametrize(("member", "part"), [("meter", "meters"), ("reading", "reading")])
def test_a_broken_accessory_degrades_its_database_and_is_told_while_a_node_is_away(member, part):
    site = Site(PARTS + ACCESSORIES)
    assert site.misses(Standby(("n2",))) == site.misses(STOP_ALL) == ""
    assert site.misses(StartAll(), member).startswith(f"{part} is down: the start of {member} failed")
    picture = picture_of(site.cib, None, int(time.time()))
    assert {each.state for each in picture.services} == {"up"}
    assert picture.services[-1].parts == "cache front"
    (told,) = (each for each in picture.problems if each.code == Code.SERVICE_DEGRADED)
    assert told.cause.startswith(f"caches runs without its part {part}: ") and not told.expected
    Cleanup("caches").assume(site)
    assert not resources.state_of(site).failed_ops


def test_a_plain_wait_names_what_is_down_and_not_what_is_stopped():
    site = Site(PARTS)
    assert site.misses(stop("mail")) == "" and outcome.outages(site) == []
    site.fail("files")
    assert [each.subject for each in outcome.outages(site)] == ["shop"]


def lacking_room(site, code):
    """Return the daemon's overview, after the disks of the mirror and of the cluster on n2 have got this obstacle."""
    board, rounds = MemberResults(), CheckSchedule()
    rounds.use([*checks_of(site.cib, "n2"), Check(Topic.ROOM, "", {})], 300_000, 0)
    for subject in ("", "files"):
        rounds.on_result(rounds.entries[Topic.ROOM, subject], Result([HostProblem(code, "no room", path=subject)]), 0)
    unfit = HostProblem(Unmet.HOST_UNFIT, "write /var/tmp/1: no space left on device")
    rounds.on_result(rounds.entries[Topic.FOLDERS, "files"], Result([unfit]), 0)
    board.post("n2", json.loads(json.dumps(rows_of(rounds, 0))), 0)
    risks = [Risk("n2 cannot save", "unsaved", ["n2"]), Risk("the tie-breaker is silent", "tie-breaker", ["n2"])]
    facts = {"n1": {"risks": [each.to_json() for each in risks]}}
    daemon = {"node": "n1", "dc": "n1", "quorum": {"quorate": True}, "view": {"id": "1"}, "member_facts": facts}
    return {**daemon, "conditions": board.described(0)}


@pytest.mark.parametrize(("code", "explained"), [(Unmet.DISK_FULL, True), (Unmet.DISK_LOW, False)])
def test_a_full_disk_names_its_services_and_explains_only_their_findings(code, explained):
    site = Site(PARTS)
    for name, value in {"replication-files": "full", "files-trouble": "cannot copy a.png"}.items():
        site.call("attribute.update", node="n2", name=name, value=value, lifetime="reboot")
    problems = picture_of(site.cib, StatusAnswer.decode(lacking_room(site, code)), int(time.time())).problems

    def about(subject):
        return [each for each in problems if each.subject == subject]

    disks = " ".join(each.cause for each in about("n2") if not each.expected)
    assert "It has data of shop " in disks and "of the cluster" in disks
    assert {"on n2 is the likely cause" in each.remedy for each in about("mirror")} == {explained}
    assert [each.expected for each in about("files")] == [explained]
    assert [each.expected for each in about("mirror")] == [explained, explained]
    assert all(each.cause.endswith("mirror is part of shop.") for each in about("mirror"))
    assert [each.expected for each in about("caches")] == [False]
    assert [each.expected for each in problems if each.code == Code.NEXT_FAULT_RISK] == [explained, False]


def test_a_service_is_available_while_all_its_parts_are():
    outages = {"ip": (20, 30), "web": (25, 40), "files": (60, 70), "mail": (80, 90)}
    outages |= {"cache": (10, 15), "front": (10, 15), "meter": (20, 90), "reading": (20, 90)}
    pieces = [
        Piece(name, begin * 1000, end * 1000, evidence, NO_REASON)
        for name, (down, up) in outages.items()
        for begin, end, evidence in (
            (1, down, Evidence.SEEN_UP),
            (down, up, Evidence.SEEN_DOWN),
            (up, 101, Evidence.SEEN_UP),
        )
    ]
    known, cib = report.Known(pieces, 1000, 101_000, ()), Site(PARTS + ACCESSORIES).cib
    rows = report.report(known, cib=cib).service_rows
    assert [(row.service, row.percent, len(row.of_state(State.DOWN))) for row in rows] == [
        ("caches", 95, 1),
        ("mail", 90, 1),
        ("shop", 70, 2),
    ]
    for name, shown in {"shop": ["shop", "files", "ip", "web"], "web": ["web"]}.items():
        assert [row.service for row in report.report(known, [name], cib=cib).all_rows] == shown


def test_the_shell_looks_at_all_members_under_the_name_of_the_service(tmp_path, monkeypatch, capsys):
    site, file = Site(), tmp_path / "cib.xml"
    site.fail("web")
    file.write_bytes(xml.to_bytes(site.cib))
    monkeypatch.setenv("CIB_file", str(file))
    assert main.start(["resource", "failcount", "shop"]) == main.start(["resource", "locate", "shop"]) == 0
    printed = capsys.readouterr()
    assert "shop on n1: 1" in printed.out and "shop is down, although some of it is active" in printed.err

"""Which checks follow from a configuration, and what status, alerts and metrics make of their results."""

import json

import pytest

from agents.checks.check import Result, Topic
from agents.checks.problem import HostProblem, Unmet, missing
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.forecast.rehearsal import assumed
from crm.health.alerts.selection import picture_of
from crm.health.checks.check_schedule import CheckSchedule
from crm.health.checks.member_results import MemberResults, rows_of
from crm.health.checks.required_checks import checks_of
from crm.health.metrics import exposition, health
from crm.health.status import conditions
from crm.health.status.read import read
from crm.policy import forecast

NOW = 1_800_000_000
EMPTY = """<cib epoch="1" admin_epoch="0" num_updates="0"><configuration><crm_config/>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources/><constraints/></configuration><status/></cib>"""
SHOP = """property fencing-enabled=false
primitive ip ocf:vigil:IPaddr params ip=192.0.2.9
primitive app systemd:shop
group shop ip app
location home shop 100: n1
"""
LACK = Result([missing("shop.service", "file", "/opt/v2.py")])


def cluster(text=SHOP):
    configuration = Configuration(xml.parse(EMPTY))
    configuration.apply(parse(text), Mode.CREATE)
    assumed.all_is_well(configuration.root)
    list(forecast.rounds(configuration.root, NOW, masked=False, hopeful=False))
    return configuration.root


def overview(cib, key=(Topic.UNIT, "app"), age_s=7, **results):
    board = MemberResults()
    for node, result in results.items():
        rounds = CheckSchedule()
        rounds.use(checks_of(cib, node), 300_000, 0)
        rounds.on_result(rounds.entries[key], result, 0)
        board.post(node, json.loads(json.dumps(rows_of(rounds, 0))), 5000)
    daemon = {"node": "n1", "dc": "n1", "quorum": {"quorate": True}, "view": {"id": "1"}, "policy_worker": 1}
    return {**daemon, "conditions": board.described(5000 + age_s * 1000)}


def problems(text=SHOP, **given):
    cib = cluster(text)
    found = read(cib, StatusAnswer.decode(overview(cib, **given)), NOW).verdict.problems
    return {each.code: each.cause for each in found if each.code != "fencing-disabled"}


def given_to(text, kind, subject):
    return next((each.given for each in checks_of(cluster(text), "n1") if each.key == (kind, subject)), None)


def test_a_lack_has_its_age_and_a_code_by_the_role_of_its_node():
    cause = "shop.service needs the file /opt/v2.py, which is missing (path-missing, checked 7 s ago)."
    assert problems(n1=LACK, n2=LACK) == {
        "condition-unmet": f"app on n1: {cause}",
        "spare-unable": f"n2 cannot take over app: {cause}",
    }


def test_alerts_and_metrics_have_the_finding():
    about = overview(cib := cluster(), n2=LACK)
    assert "spare-unable" in [each.code for each in picture_of(cib, StatusAnswer.decode(about), NOW).problems]
    page = exposition.render(health.with_cluster(cib, StatusAnswer.decode(about), NOW))
    assert 'code="spare-unable"' in page
    assert [line[-2:] for line in page.splitlines() if line.startswith("vigil_check_age_seconds")] == [" 7"]


@pytest.mark.parametrize("last", [None, Result(), LACK])
def test_an_old_result_is_unknown(last):
    assert list(problems(n2=last, age_s=1100)) == ["check-overdue"]
    cib = cluster()
    assert read(cib, StatusAnswer.decode(overview(cib, n2=last, age_s=1100)), NOW).verdict.health == "unknown"


def test_neither_a_first_round_nor_a_member_without_checks_is_a_finding():
    assert not problems(n1=None)


@pytest.mark.parametrize(
    "line",
    [
        "location only shop rule -inf: #uname ne n1",
        "primitive db ocf:vigil:Dummy\nlocation only db resource-discovery=never -inf: n2\ncolocation near inf: shop db",
        "rsc_defaults accepted-conditions=nodes-differ,path-missing",
        "rsc_defaults target-role=Stopped",
    ],
)
def test_a_lack_is_no_finding_if_nobody_relies_on_the_node(line):
    assert not problems(SHOP + line, n2=LACK)


def test_a_ban_by_command_hides_no_lack():
    assert "spare-unable" in problems(SHOP + "location cli-ban-shop-on-n2 shop -inf: n2", n2=LACK)


def test_a_node_that_does_not_join_at_boot_is_only_a_notice():
    assert conditions.of_cluster(HostProblem(Unmet.NOT_AT_BOOT, "x", node="n1")).severity == "notice"


def test_facts_are_compared_between_the_nodes():
    assert list(problems(n1=Result(shared={"v": "1"}), n2=Result(shared={"v": "2"}))) == ["nodes-differ"]
    has, lacks, other = (Result(files={"/etc/shop.env": each}) for each in ("c0ffee", "", "beef"))
    assert list(problems(n1=has, n2=lacks)) == ["spare-unable"]
    assert not problems(n1=lacks, n2=lacks)
    assert not problems(n1=has, n2=other)
    assert "c0ffee" not in json.dumps(overview(cluster(), n1=has))


def test_silence_counts_only_while_the_service_runs_where_it_was_asked():
    at_n1, at_n2 = (Result([HostProblem(Unmet.NO_ANSWER, "refused", about=each)]) for each in ("n1", "n2"))
    assert list(problems(key=(Topic.CLIENT, "ip"), n2=at_n1)) == ["service-unreachable"]
    assert not problems(key=(Topic.CLIENT, "ip"), n1=at_n2)


def test_the_client_can_be_switched_off():
    assert given_to(SHOP, Topic.CLIENT, "ip")["parts"] == ["ip", "app"]
    assert not given_to(SHOP.replace("ip app", "ip app meta client-check=false"), Topic.CLIENT, "ip")


def test_a_database_is_asked_at_its_own_address_alone():
    text = f"""{SHOP}primitive db ocf:vigil:PostgreSQL params pgdata=/srv/db port=5433 password=secret
clone copies db meta promotable=true
primitive db-ip ocf:vigil:IPaddr params ip=192.0.2.8
colocation one inf: db-ip copies:Promoted
colocation two inf: shop db-ip"""
    assert given_to(text, Topic.CLIENT, "db-ip")["ports"] == [5433]
    assert given_to(text, Topic.CLIENT, "ip")["ports"] == []
    assert given_to(text, Topic.ROOM, "db")["written"] == ["/srv/db"]
    assert "password" not in given_to(text, Topic.DATABASE, "db")["parameters"]


@pytest.mark.parametrize(
    ("agent", "places"),
    [("ocf:heartbeat:Filesystem params directory=/srv/", ["/srv"]), ("ocf:site:Own", ["/"]), ("systemd:other", [])],
)
def test_a_spare_need_not_have_what_another_resource_brings(agent, places):
    text = f"primitive first {agent}\n" + SHOP.replace("ip app", "first ip app")
    assert given_to(text, Topic.UNIT, "app")["provided"] == places


def test_wrong_parameters_end_no_other_check():
    text = f"""{SHOP}primitive a ocf:vigil:IPaddr params ip=nonsense
primitive b ocf:vigil:Folders params paths="'/a" exclude="'"
primitive c ocf:vigil:WebServer params port=99999999
primitive d ocf:vigil:ServiceCheck params check=ftp://x
colocation near inf: c d shop"""
    assert given_to(text, Topic.UNIT, "app")


def test_a_keepalived_that_has_returned_is_named_with_its_node():
    found = problems(key=(Topic.HOLDER, ""), n2=Result([HostProblem(Unmet.ADDRESS_TAKEN, "keepalived runs again")]))
    assert found == {"condition-unmet": "On n2, keepalived runs again (checked 7 s ago)."}


@pytest.mark.parametrize(
    ("more", "checked"),
    [
        ("meta check-timeouts=true", True),
        ("meta multiple-active=stop_unexpected", True),  # as 0.4.0 has written it
        ("meta multiple-active=stop_unexpected check-timeouts=false", False),
        ("\nrsc_defaults multiple-active=stop_unexpected", False),
    ],
)
def test_only_marked_timeouts_are_compared_with_those_of_the_unit(more, checked):
    text = SHOP.replace("systemd:shop", f"systemd:shop op start timeout=9s {more}")
    assert given_to(text, Topic.UNIT, "app")["timeouts_s"] == ({"start": 9} if checked else {})

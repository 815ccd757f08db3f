"""The three answers on a service's page. The policy engine plays the cluster."""

import time
from copy import deepcopy
from dataclasses import replace

import pytest

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.replicas.replication import Progress, Standby
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.console import service_summary
from crm.console.assessor import Assessor
from crm.forecast.rehearsal import assumed
from crm.forecast.rehearsal.inputs import of_file
from crm.forecast.rehearsal.run import rehearse
from crm.health.checks.results import Checked
from crm.health.codes import Code
from crm.health.finding import Finding, Verdict
from crm.health.row import Level
from crm.health.status.read import read
from crm.policy import forecast

SITE = """node 1: n1
node 2: n2
node 3: n3
primitive power stonith:fence_ipmilan params pcmk_host_list="n1 n2 n3"
primitive ip ocf:vigil:IPaddr params ip=192.0.2.9
primitive app systemd:shop
group shop ip app meta await-needs=true
location home shop 100: n1
primitive mail systemd:mail
"""
DATABASE = """primitive db ocf:pacemaker:Stateful
clone dbs db meta promotable=true
order needed Mandatory: dbs:promote shop:start
"""
ANSWERED = Checked("n2", "client", "ip", 3, "met", ("tcp://192.0.2.9:80",))


def row(kind, subject, **more):
    return {
        "kind": kind,
        "subject": subject,
        "checked": True,
        "age_s": 1,
        "limit_s": 9,
        "obstacles": [],
        "answered": [],
        **more,
    }


def answers(more="", findings=(), rehearsed=True, unobserved="", udp=(), site=SITE, **fields):
    fields.setdefault("checks", (ANSWERED,))
    about = {"conditions": {"n1": [row("unit", "app", listens=[("", 80)], udp=udp)]}}
    made, now = Configuration(xml.empty()), int(time.time())
    made.apply(parse(site + more), Mode.CREATE)
    assumed.all_is_well(cib := made.root)
    for node in ("n1", "n2"):
        DocumentTarget(cib).call("attribute.update", node=node, name="master-db", value="5", lifetime="reboot")
    list(forecast.rounds(cib, now, masked=False, hopeful=False))
    assessor = Assessor(
        replace(read(cib, None, now), verdict=Verdict.of(findings), **fields), cib, StatusAnswer.decode(about)
    )
    shop = assessor.service("shop")
    results = rehearse(of_file(deepcopy(cib))).results if rehearsed else ()
    deaths = [
        each for each in results if each.faults[0].kind == "node" and each.faults[0].what in assessor.relied_on(shop)
    ]
    return service_summary.answers(replace(shop, unobserved=unobserved), deaths)


def warning(code, subject):
    return Finding(code, Level.WARNING, subject, "The cause.")


def test_clients_count_as_served_only_after_an_answer():
    assert [each.text for each in answers(checks=())[:2]] == ["Not tested"] * 2
    assert answers(checks=(ANSWERED,))[0].text == "Yes"
    assert answers(checks=(replace(ANSWERED, state="unknown"),))[0].health != "good"
    assert answers(findings=[warning(Code.MAINTENANCE_PAGE, "app")], checks=(ANSWERED,))[0].reasons == ("The cause.",)


def test_a_control_port_is_not_dhcp():
    clients, failover, _ = answers(udp=[("192.0.2.9", 67)])
    assert (clients.text, failover.text) == ("Not tested", "Not tested") and "DHCP client" in clients.reasons[-1]
    clients, failover, _ = answers(udp=[("192.0.2.1", 67)])
    assert (clients.text, failover.text) == ("Not at its address", "Not for certain")
    assert answers(udp=None)[0].text == "Not tested"
    checked = SITE.replace(
        "group shop ip app",
        "primitive lease ocf:vigil:ServiceCheck params check='ask 192.0.2.9'\ngroup shop ip app lease",
    )
    assert [each.health for each in answers(udp=[("192.0.2.9", 67)], site=checked)[:2]] == ["good"] * 2


@pytest.mark.parametrize(
    ("given", "text"),
    [
        ({}, "Yes, as far as the checks show"),
        ({"findings": [warning(Code.SPARE_UNABLE, "mail")]}, "Yes, as far as the checks show"),
        ({"more": "location only shop rule -inf: #uname ne n1"}, "No"),
        ({"findings": [warning(Code.DRILL_FAILED, "shop")]}, "Not for certain"),
        ({"findings": [warning(Code.FENCE_DEVICE_FAILED, "power")]}, "Not for certain"),
        ({"checks": (Checked("n2", "unit", "app", 0, "pending"),)}, "Not known"),
        ({"findings": [warning(Code.SPARE_UNABLE, "app").accept("by root", "")]}, "Not for certain"),
        ({"more": "location far mail rule -inf: #uname ne n3\norder first Mandatory: mail shop"}, "No"),
        ({"more": "property spare-check-interval=0"}, "Not known"),
        ({"rehearsed": False}, "Not known"),
        ({"findings": [warning(Code.STATE_LEFT_BEHIND, "app")]}, "Not with all its data"),
        ({"findings": [warning(Code.STATE_LEFT_BEHIND, "mail")]}, "Yes, as far as the checks show"),
        (
            {"findings": [warning(Code.STATE_LEFT_BEHIND, "app").accept("by root", "")]},
            "Yes, as far as the checks show",
        ),
        ({"unobserved": "Vigil has not yet observed all that it writes on n1."}, "Not known"),
        ({"more": "rsc_defaults target-role=Stopped"}, "It does not serve now"),
    ],
)
def test_a_failover_is_promised_only_if_nothing_speaks_against_it(given, text):
    assert answers(**given)[1].text == text


@pytest.mark.parametrize(
    ("states", "text"),
    [
        (("behind", "current"), "No write that it has flushed"),
        (("follows",), "Its last changes"),
        (("behind",), "Data that no other node has"),
        ((), "Not known"),
    ],
)
def test_the_loss_is_that_of_the_best_standby_of_a_needed_database(states, text):
    standbys = tuple(Standby("dbs", "db", f"n{at}", "n1", Progress(each), each) for at, each in enumerate(states, 2))
    assert answers(DATABASE, rehearsed=False, standbys=standbys)[2].text == text


def test_an_accepted_risk_still_counts_as_a_loss():
    store = warning(Code.STORE_IN_MIRROR, "shop").accept("by root", "")
    assert answers(rehearsed=False)[2].reasons == ("The cluster copies none of its data.",)
    assert answers(findings=[store], rehearsed=False)[2].text == "Its data are at risk"


def test_what_a_person_has_chosen_still_shows_in_the_answers():
    silent = warning(Code.SERVICE_UNREACHABLE, "ip").accept("by root", "")
    assert answers(findings=[silent], rehearsed=False)[0].text == "Perhaps not"
    unfenced = Finding(Code.FENCING_DISABLED, Level.NOTICE, "", "Fencing is off.")
    assert answers(findings=[unfenced], rehearsed=False)[2].reasons == ("Fencing is off.",)


def test_a_part_of_the_status_gives_no_answer():
    assert {each.text for each in answers(findings=[warning(Code.RESTRICTED, "")], rehearsed=False)} == {"Not known"}

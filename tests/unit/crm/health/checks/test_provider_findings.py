"""When the provider is asked, who may repair an assignment, and what the status makes of the results."""

import json

import pytest
from test_condition_findings import NOW, cluster, overview
from test_evidence import fate

from agents.checks.check import Result, Topic
from agents.checks.problem import HostProblem, Unmet
from agents.providers.table import PROVIDERS
from crm.admin.verbs.documents import DocumentTarget
from crm.api.status_answer import StatusAnswer
from crm.health.checks.check_schedule import METERED, CheckSchedule
from crm.health.checks.member_results import MemberResults, rows_of
from crm.health.checks.required_checks import checks_of
from crm.health.provider_check import may_repair
from crm.health.row import Impact
from crm.health.status.read import read
from crm.policy import inject

TWO = """property fencing-enabled=false
primitive a ocf:vigil:CloudAddress params ip=203.0.113.10
primitive b ocf:vigil:CloudAddress params ip=203.0.113.20
location a-home a 100: n1
location b-home b 100: n2
"""
REVOKED = Result([HostProblem(Unmet.PROVIDER_UNUSABLE, "the provider does not accept the credential")])
MISROUTED = Result([HostProblem(Unmet.MISROUTED, "it is elsewhere", item="203.0.113.10")])
REQUESTS_OF_A_CHECK = 3


def told(cib, *results, age_s=7):
    """Return the overview after both nodes have had these results for all addresses."""
    board = MemberResults()
    for node in ("n1", "n2"):
        rounds = CheckSchedule()
        rounds.use((each for each in checks_of(cib, node) if each.kind in METERED), 300_000, 0)
        for result in results:
            for entry in rounds.entries.values():
                rounds.on_result(entry, result, 0)
        board.post(node, json.loads(json.dumps(rows_of(rounds, 0))), 0)
    return overview(cib) | {"conditions": board.described(age_s * 1000)}


def faults(cib, about):
    return [
        each for each in read(cib, StatusAnswer.decode(about), NOW).verdict.problems if each.code != "fencing-disabled"
    ]


@pytest.mark.parametrize("round_ms", [1000, 300_000])
@pytest.mark.parametrize("members", [2, 3, 16])
@pytest.mark.parametrize("result", [Result(), REVOKED])
def test_the_checks_take_a_tenth_of_the_rate_limit(round_ms, members, result):
    text = "\n".join(f"primitive ip{each} ocf:vigil:CloudAddress params ip=203.0.113.{each}" for each in range(1, 41))
    rounds, count = CheckSchedule(), 0
    rounds.member_count = members
    rounds.use((each for each in checks_of(cluster(text), "n1") if each.kind in METERED), round_ms, 0)
    for second in range(0, 7200, 2):
        if second < 80:  # The addresses start one after the other.
            rounds.on_operation(f"ip{second // 2 + 1}", second * 1000)
        entries = rounds.take(METERED, second * 1000)
        count += bool(entries) and second >= 3600
        for entry in entries:
            rounds.on_result(entry, result, second * 1000)
    share = count * members * REQUESTS_OF_A_CHECK / PROVIDERS["hetzner"].requests_per_hour
    assert share == pytest.approx(0.1, abs=0.01)


def test_nobody_asks_the_network_who_has_an_address_of_the_provider():
    given = {each.kind: each.given for each in checks_of(cluster(TWO), "n1") if each.subject == "a"}
    assert (given[Topic.HOLDER], given[Topic.ADDRESS]["by_network"]) == ({"addresses": []}, False)


def test_a_lasting_fault_of_the_account_is_one_finding_for_each_node():
    cib = cluster(TWO)
    assert not faults(cib, told(cib, Result(), REVOKED))
    found = faults(cib, told(cib, REVOKED, REVOKED))
    assert [(each.code, each.node, each.row.impact) for each in found] == [
        ("provider-unusable", node, Impact.FAILOVER) for node in ("n1", "n2")
    ]
    assert found[1].cause.startswith("A failover of a and b to n2 would not work, because the provider does not")
    assert [fate(found[1].identity, cib, told(cib, *each)) for each in ([], [Result()])] == ["open", "repaired"]


def test_a_wrong_assignment_counts_on_the_node_that_runs_the_address():
    cib = cluster(TWO)
    found = faults(cib, told(cib, MISROUTED, MISROUTED))
    assert [(each.code, each.subject, each.node) for each in found] == [
        ("address-misrouted", "a", "n1"),
        ("address-misrouted", "b", "n2"),
    ]


def test_an_old_answer_is_unknown():
    cib = cluster(TWO)
    assert read(cib, StatusAnswer.decode(told(cib, Result(), age_s=400)), NOW).verdict.health == "unknown"


def ask(cib, resource="a", beside=(), history=(), **membership):
    class Daemon(DocumentTarget):
        def call(self, method, /, **params):
            if method == "membership":
                return {"node": "n1", "quorate": True, "group": ["n1", "n2"], **membership}
            return {"history": history} if method == "fencing.history" else super().call(method, **params)

    return may_repair(Daemon(cib), resource, beside)


def test_a_node_repairs_only_what_it_runs_for_certain():
    cib = cluster(TWO)
    assert ask(cib) and ask(cib, history=[{"outcome": "failed"}])
    assert not ask(cib, "b") and not ask(cib, "gone") and not ask(cib, beside=["b"])
    assert not ask(cib, quorate=False)
    assert not ask(cib, group=["n1"])
    assert not ask(cib, history=[{"outcome": "pending"}])


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_nothing_is_repaired_while_a_node_waits_for_its_fencing(node):
    cib = cluster(TWO)
    cib.find(".//nvpair[@name='fencing-enabled']").set("value", "true")
    inject.node_fail(cib, node)
    assert not ask(cib)


def test_nothing_is_repaired_in_maintenance():
    cib = cluster(TWO)
    cib.find(".//nvpair[@name='fencing-enabled']").attrib.update({"name": "maintenance-mode", "value": "true"})
    assert not ask(cib)


def test_a_silent_address_of_a_provider_is_not_blamed_on_the_firewall_alone():
    cib, board, rounds = cluster(TWO), MemberResults(), CheckSchedule()
    rounds.use((each for each in checks_of(cib, "n2") if each.key == (Topic.CLIENT, "a")), 300_000, 0)
    silent = HostProblem(Unmet.NO_ANSWER, "port 80: no answer", about="n1", item="80")
    rounds.on_result(rounds.entries[Topic.CLIENT, "a"], Result([silent]), 0)
    board.post("n2", json.loads(json.dumps(rows_of(rounds, 0))), 0)
    (found,) = faults(cib, overview(cib) | {"conditions": board.described(0)})
    assert found.code == "service-unreachable" and "the provider routes the address elsewhere" in str(found.remedy)

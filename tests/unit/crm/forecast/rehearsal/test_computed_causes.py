"""Status, console and `crm why` name a node or another service as a cause only if a forecast shows that it is one."""

from copy import deepcopy

import pytest
from lxml import etree
from test_fence_reach import edited, site
from test_rehearsal import NOW

from crm.api.status_answer import StatusAnswer
from crm.console.pages.overview import further
from crm.console.related_changes import Trial
from crm.forecast.rehearsal.fault_simulation import fail, rest
from crm.forecast.why.answer import answer
from crm.health.status import causes
from crm.health.status.headline import headline, stopped_service
from crm.health.status.model import Cause
from crm.health.status.read import read
from crm.policy import inject
from crm.policy.inject import OperationSpec

POWER = "primitive power stonith:fence_apc_snmp"
PAIR = "primitive ip ocf:vigil:Dummy\nprimitive db ocf:vigil:Dummy\ncolocation with-db inf: ip db"
WEB = "primitive web ocf:vigil:Dummy"
MANY = "\n".join(f"primitive other{number} ocf:vigil:Dummy meta target-role=Stopped" for number in range(201))
FULL = "No space left on device"


def settled(cib: etree._Element, *lines: str, off: str = "") -> etree._Element:
    cib = edited(cib, *lines) if lines else cib
    for name in off:
        inject.node_down(cib, name)
    rest(cib, NOW, frozenset())
    return cib


def broken(cib: etree._Element, resource: str, nodes: str, reason: str = FULL, task: str = "start") -> etree._Element:
    for node in nodes:
        fail(cib, OperationSpec(resource, task, 0 if task == "start" else 10_000, node, 1), NOW)
    for entry in cib.iterfind(f"status//lrm_resource[@id='{resource}']/lrm_rsc_op[@rc-code='1']"):
        entry.set("exit-reason", reason)
    for pair in cib.iterfind(f"status//nvpair[@name='fail-count-{resource}#start_0']"):
        pair.set("value", "INFINITY")
    return settled(cib)


@pytest.mark.parametrize("more", ["", MANY], ids=["small", "large"])
def test_a_node_that_is_off_is_not_blamed_for_a_stopped_partner(more: str) -> None:
    cib = settled(site("a b", POWER, PAIR, more), "primitive db ocf:vigil:Dummy meta target-role=Stopped", off="a")
    found = headline(read(cib, None, NOW))
    assert (found.text, found.since) == ("ip is down", NOW)
    assert "db" in found.reason
    assert "lost" not in found.reason


@pytest.mark.parametrize(
    ("lines", "nodes"),
    [
        ("location only web rule -inf: #uname ne b", ("b",)),
        ("location not-a web -inf: a", ("b", "c")),
        ("location not-a web -inf: a\nnode b attributes standby=on", ("c",)),
        ("location nowhere web rule -inf: defined #uname", ()),
        (f"location only web rule -inf: #uname ne c\n{MANY}", ("c",)),
        (
            "primitive db ocf:vigil:Dummy\norder first Mandatory: db web\n"
            "location on-b web rule -inf: #uname ne b\nlocation on-c db rule -inf: #uname ne c",
            ("b", "c"),
        ),
    ],
    ids=["its node", "either", "standby", "nowhere", "large", "both"],
)
def test_a_node_is_a_cause_if_the_service_would_run_with_it(lines: str, nodes: tuple[str, ...]) -> None:
    status = read(settled(site("a b c", POWER, WEB, lines), off="bc"), None, NOW)
    assert [each.nodes for each in status.causes if each.service == "web"] == ([nodes] if nodes else [])


def test_a_failed_start_and_the_absent_node_are_both_named() -> None:
    cib = broken(settled(site("a b", POWER, WEB), off="b"), "web", "a")
    assert headline(read(cib, None, NOW)).reason == f"b is lost, and a cannot start it: {FULL}"


@pytest.mark.parametrize(
    ("on_a_s", "reason"),
    [
        (50, f"a cannot start it: {FULL}, and the spare b is offline"),
        (-50, f"b is lost, and a cannot start it: {FULL}"),
    ],
)
def test_a_loss_after_which_the_service_has_served_is_not_told_as_the_beginning(on_a_s: int, reason: str) -> None:
    cib = broken(settled(site("a b", POWER, WEB), off="b"), "web", "a")
    last_ms = {"a": (NOW - 100 + on_a_s) * 1000, "b": (NOW - 100) * 1000}
    served = {"web": {"first_ms": 1, "deleted_ms": 0, "unnamed_ms": 0, "last_ms": last_ms}}
    assert (
        headline(read(cib, StatusAnswer.decode({"served": served, "quorum": {"quorate": True}}), NOW)).reason == reason
    )


def test_a_failure_that_the_cluster_repairs_has_nothing_to_do_with_an_absent_node() -> None:
    cib = settled(site("a b", POWER, f"{WEB} op monitor interval=10s"), off="b")
    fail(cib, OperationSpec("web", "monitor", 10_000, "a", 1), NOW)
    assert read(cib, None, NOW).causes == ()


def test_a_guest_that_was_stopped_is_not_lost() -> None:
    guest = "primitive vm ocf:heartbeat:VirtualDomain meta remote-node=box target-role=Stopped"
    cib = broken(site("a b", POWER, WEB, guest), "web", "ab")
    assert headline(read(cib, None, NOW)).reason == f"a and b cannot start it: {FULL}"


def test_a_cause_that_costs_too_much_is_left_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(causes, "MAX_TRIED", 2)
    cib = settled(site("a b", POWER, WEB, "location not-a web -inf: a"), off="b")
    assert "lost" not in headline(read(cib, None, NOW)).reason


def test_each_client_shows_the_error_of_the_service_that_keeps_another_down() -> None:
    cib = broken(site("a b", POWER, PAIR), "db", "ab")
    status = read(cib, None, NOW)
    head, notice = headline(status), stopped_service(status)
    assert status.causes == (Cause("ip", services=("db",)),)
    assert (head.text, head.about, head.reason) == ("db and ip are down", "db", f"a and b cannot start it: {FULL}")
    assert notice is not None
    assert FULL in notice.cause
    (victim,) = (each for each in status.verdict.findings if each.subject == "ip")
    assert victim.cause == f"ip is down: it needs db, which is down, and db failed on a and b: {FULL}."
    assert FULL in " ".join(answer(cib, NOW, "ip").lines())
    assert further(status, head) == []


def test_failures_without_a_tie_cost_no_forecast(monkeypatch: pytest.MonkeyPatch) -> None:
    names = [f"other{number}" for number in range(4)]
    cib = site("a b", POWER, *(f"primitive {name} ocf:vigil:Dummy" for name in names), PAIR)
    for name in (*names, "db"):
        broken(cib, name, "ab")
    monkeypatch.setattr(causes, "MAX_TRIED", 2 * len(cib.findall(".//primitive")))  # as it is, and with db repaired
    assert read(cib, None, NOW).causes == (Cause("ip", services=("db",)),)


def test_a_failure_that_closes_the_nodes_is_a_cause_without_a_tie() -> None:
    cib = site("a b", POWER, WEB, "primitive db ocf:vigil:Dummy op start on-fail=standby")
    assert Cause("web", services=("db",)) in read(broken(cib, "db", "ab"), None, NOW).causes


def test_a_bundle_shows_the_error_of_its_container() -> None:
    cib = site("a b", POWER, "bundle app podman image=wrong network control-port=3121")
    for history in cib.iterfind("status//lrm_resource[@id='app-podman-0']"):
        for entry in history:
            entry.attrib.update({"id": "app-podman-0_last_failure_0", "operation": "start", "interval": "0"})
            entry.attrib.update({"rc-code": "6", "exit-reason": "no such image", "transition-key": "1:1:0:x"})
    status = read(settled(cib), None, NOW)
    assert "no such image" in headline(status).reason
    assert "lost" not in headline(status).reason


def test_the_console_has_one_card_for_each_cause() -> None:
    names = ("web", "mail", "news", "chat")
    cib = site("a b", POWER, *(f"primitive {name} ocf:vigil:Dummy op monitor interval=10s" for name in names))
    cib = settled(cib, "clone chats chat")
    broken(broken(broken(cib, "web", "ab", "port in use"), "mail", "ab"), "news", "ab")
    broken(cib, "chat", "ab", "hung", "monitor")
    status = read(cib, None, NOW)
    cards = [each.cause for each in further(status, headline(status))]
    assert cards == [f"mail and news are down: a and b cannot start it: {FULL}.", "chat failed on a and b: hung."]


@pytest.mark.parametrize(
    ("change", "failed", "concerns"),
    [
        ("property fencing-action=off", True, False),
        ("primitive ip ocf:vigil:Dummy params fake=1", True, False),
        ("rsc_defaults resource-stickiness=5", True, False),
        ("op_defaults timeout=1s", True, True),
        ("property stop-all-resources=true", False, True),
        ("node a attributes standby=on\nnode b attributes standby=on", False, True),
        ("primitive ping ocf:pacemaker:ping params host_list=10.0.0.1 meta target-role=Stopped", False, True),
    ],
)
def test_only_a_change_that_concerns_the_service_may_be_undone(change: str, failed: bool, concerns: bool) -> None:
    ping = "primitive ping ocf:pacemaker:ping params host_list=10.0.0.1\nclone pings ping"
    before = site("a b", POWER, PAIR, ping, "location net db rule -inf: not_defined pingd")
    after = settled(deepcopy(before), change)
    now = broken(deepcopy(after), "db", "ab") if failed else after
    assert Trial(now, "db", NOW).concerns(before, after) is concerns

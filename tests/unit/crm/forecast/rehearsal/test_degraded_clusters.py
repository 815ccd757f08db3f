"""A rehearsal starts from the cluster as it is now. Shell and console give an all-clear only if it is true."""

from dataclasses import replace
from pathlib import Path

import pytest
from lxml import etree
from test_fence_reach import EACH_ITS_OWN, edited, site
from test_rehearsal import NOW, ask, single

from crm.admin.verbs.fence.fence_reach import Survey, watchdog_times
from crm.console.html import Html
from crm.console.pages.what_if import Answer
from crm.core.fencing.fence_methods import Known
from crm.forecast.rehearsal.fault_simulation import fail
from crm.forecast.rehearsal.inputs import of_file
from crm.forecast.rehearsal.outcome import Effect
from crm.forecast.rehearsal.run import RACE, rehearse
from crm.forecast.rehearsal.votes import Votes
from crm.policy import inject
from crm.policy.forecast import agent_decides
from crm.policy.inject import OperationSpec
from crm.shell.commandline.tree import run as crm
from messaging.quorum import forecast
from messaging.quorum.votes import Rules

POWER = "primitive power stonith:fence_apc_snmp"
WEB = "primitive web ocf:vigil:Dummy op monitor interval=10s"
AT_B = "location home web 50: b"
MAIL = "primitive mail ocf:vigil:Dummy op monitor interval=10s"
NEEDS_SSD = "location fast mail rule -inf: not_defined ssd"


@pytest.mark.parametrize(
    ("names", "off", "survives"),
    [("abc", "c", False), ("abcde", "e", True), ("abcde", "de", False), ("ab", "a", False)],
)
def test_nodes_that_are_off_have_no_vote(names: str, off: str, survives: bool) -> None:
    cib = site(" ".join(names), POWER, WEB, AT_B)
    for name in off:
        inject.node_down(cib, name)
    found = ask(cib)
    assert {bool(each.down()) for each in found.results if each.faults[0].kind == "node"} == {not survives}
    assert f"{off[0]} is offline" in found.handicaps


@pytest.mark.parametrize("kind", ["ping", "qdisk", "arbiter"])
@pytest.mark.parametrize(("silent", "fatal"), [((), ""), ((1,), "b"), ((1, 2), "ab")])
def test_a_tie_breaker_helps_only_the_nodes_that_it_answers(kind: str, silent: tuple[int, ...], fatal: str) -> None:
    standing = forecast.whole({1: 1, 2: 1}, 2, Rules(tie_breaker=kind, tie_shared=kind == "ping"))
    votes = Votes({"a": 1, "b": 2}, replace(standing, silent=frozenset(silent)))
    found = ask(site("a b", POWER, WEB), votes=votes, tie_breaker=True)
    assert "".join(name for name in "ab" if single(found, f"node {name} dies").down()) == fatal


@pytest.mark.parametrize(("spare", "effect"), [("", Effect.DOWN), (POWER, Effect.MOVED)])
def test_a_device_that_has_failed_fences_nobody(spare: str, effect: Effect) -> None:
    cib = site("a b", EACH_ITS_OWN, spare, WEB, AT_B)
    fail(cib, OperationSpec("bmc-b", "start", 0, "a", 1), NOW)
    found = ask(cib)
    assert single(found, "node b dies").outcomes["web"].effect is effect
    assert found.handicaps == ("the fence device bmc-b does not work",)


@pytest.mark.parametrize(("presumed_ms", "down"), [(9000, ()), (0, ("web",))])
def test_only_an_active_watchdog_fences_its_node(presumed_ms: int, down: tuple[str, ...]) -> None:
    cib = site("a b c", WEB, AT_B, "property have-watchdog=true fencing-watchdog-timeout=30s")
    answer = {"own": {"open": True, "presumed_ms": 9000}, "peers": {"b": presumed_ms, "c": 9000}}
    found = rehearse(replace(of_file(cib), survey=Survey(Known(watchdog_ms=watchdog_times(answer, "abc", "abc")))))
    assert single(found, "node b dies").down() == down


def test_a_lost_node_counts_as_running_until_it_is_fenced() -> None:
    cib = site("a b c d e", POWER, WEB, AT_B)
    inject.node_fail(cib, "b")
    found = ask(cib)
    assert (found.down_now, found.handicaps) == (("web",), ("b is lost and not fenced",))


@pytest.mark.parametrize(
    ("on_fail", "down"), [("restart", ()), *((each, ("web",)) for each in ("block", "ignore", "fence"))]
)
def test_a_failure_is_harmless_only_if_the_rest_of_the_cluster_recovers_it(on_fail: str, down: tuple[str, ...]) -> None:
    cib = site("a b c", POWER, f"{WEB} on-fail={on_fail}", AT_B)
    inject.node_down(cib, "c")
    assert single(ask(cib), "web fails on b").down() == down


@pytest.mark.parametrize(("resets", "down"), [(False, ()), (True, ("web",))])
def test_a_frozen_side_keeps_its_services_unless_watchdogs_reset_it(resets: bool, down: tuple[str, ...]) -> None:
    cib = site("a b c d", POWER, WEB, AT_B, "property no-quorum-policy=freeze")
    found = ask(cib, votes=Votes({"a": 1, "b": 2, "c": 3, "d": 4}, resets=resets))
    assert single(found, "a and b cut off from the others").down() == down


def test_no_service_counts_on_a_member_that_waits_for_its_own_fencing() -> None:
    cib = site("a b c d", POWER, WEB, AT_B, "location l power -inf: c", "property no-quorum-policy=fence")
    inject.node_down(cib, "d")
    assert single(ask(cib), "node a dies").down() == ("web",)


def test_a_node_that_ignores_quorum_may_fence_the_others_before_its_watchdog_resets_it() -> None:
    cib = site("a b c", POWER, WEB, AT_B, "property no-quorum-policy=ignore")
    found = ask(cib, votes=Votes({"a": 1, "b": 2, "c": 3}, resets=True))
    assert single(found, "a cut off from the others").down() == ("web",)


def test_a_fencing_that_freezes_the_rest_recovers_nothing() -> None:
    cib = site("a b c", POWER, f"{WEB} on-fail=fence", AT_B, "property no-quorum-policy=freeze")
    inject.node_down(cib, "c")
    assert single(ask(cib), "web fails on b").down() == ("web",)


def test_either_of_two_nodes_may_win_a_split() -> None:
    split = single(ask(site("a b", POWER, WEB, "location l web -inf: b")), "a cut off from the others")
    assert (split.down(), split.depends_on) == (("web",), (RACE,))


@pytest.mark.parametrize(("place", "down"), [("50: far", ()), ("rule -inf: #uname ne far", ("web",))])
def test_a_remote_machine_can_die_too(place: str, down: tuple[str, ...]) -> None:
    cib = site(
        "a b", POWER, WEB, "primitive far ocf:pacemaker:remote op monitor interval=10s", f"location l web {place}"
    )
    assert single(ask(cib), "node far dies").down() == down


def test_a_connection_moves_although_its_dead_member_cannot_be_fenced() -> None:
    places = "location l web 50: far\nlocation held far 50: a\nlocation barred power -inf: b"
    cib = site("a b", POWER, WEB, "primitive far ocf:pacemaker:remote op monitor interval=10s", places)
    assert single(ask(cib), "node a dies").down() == ()


def test_a_rehearsal_says_what_it_expects_of_agents() -> None:
    db = "primitive db ocf:vigil:Stateful op monitor interval=10s\nclone dbs db meta promotable=true"
    found = rehearse(of_file(edited(site("a b c", POWER), MAIL, NEEDS_SSD, db)))
    assert (found.awaited, found.fails, found.all_clear) == (("ssd",), False, False)
    assert agent_decides("db") in found.notes


@pytest.mark.parametrize(
    ("more", "tone", "code"),
    [
        (MAIL, "good", 0),
        (f"{MAIL} meta target-role=Stopped", "good", 0),
        ("primitive mail ocf:vigil:Dummy", "warning", 0),
        (f"{MAIL}\n{NEEDS_SSD}", "down", 1),
    ],
)
def test_shell_and_console_give_no_all_clear_while_a_service_is_down(
    more: str, tone: str, code: int, tmp_path: Path
) -> None:
    cib, path = site("a b c", POWER, WEB, more), tmp_path / "cib.xml"
    path.write_bytes(etree.tostring(cib))
    assert crm(["--cib", str(path), "rehearse"]) == code
    found = rehearse(of_file(cib))
    page = Html().render("what_if.html", found=Answer(found, found.results), sealed="")
    assert f'class="headline {tone}"' in page
    assert ("No single fault" in page, "Already DOWN: mail" in page) == (tone == "good", tone == "down")


def test_the_console_lists_the_effects_on_many_services() -> None:
    found = rehearse(of_file(site("a b c", POWER, WEB, MAIL)))
    many = replace(found, services=found.services * 31)
    page = Html().render("what_if.html", found=Answer(many, found.results), sealed="")
    assert "<table" not in page
    assert page.count("<dt>") == len(found.results)
    assert "</b>: mail" in page

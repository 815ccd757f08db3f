"""Who can fence a node, in which way, and in which time: with watchdogs, and with devices that fail from some nodes."""

import asyncio
from dataclasses import replace

import pytest
from test_fencing_review import codes, configuration, device

from agents.types import ExecStatus, OperationResult
from crm.admin.verbs.fence.fence_reach import watchdog_times
from crm.core.fencing.fence_methods import Kind, Known, ways_to_fence
from crm.core.fencing.review import Facts, review
from crm.daemon.fencing.device_tests import results_of
from fencing.devices import Device

THREE = ("n1", "n2", "n3")
PDU = device("pdu", pcmk_host_list="n1 n2 n3")


@pytest.mark.parametrize(
    ("allowed_ms", "needed_ms", "wait_ms", "missing"),
    [(0, 9000, 9000, ""), (20_000, 9000, 20_000, ""), (5000, 9000, 0, "may need 9000 ms"), (0, 0, 0, "an arbiter")],
)
def test_a_watchdog_is_a_way_only_if_the_fencer_would_rely_on_it(
    allowed_ms: int, needed_ms: int, wait_ms: int, missing: str
) -> None:
    alone = replace(configuration(), watchdog=True, watchdog_ms=allowed_ms)
    found = review(alone, Facts(watchdog_ms={"n1": needed_ms, "n2": needed_ms}))
    assert (found.good, found.nodes[0].wait_ms) == (not missing, wait_ms)
    assert found.nodes[0].ways == (() if missing else ("watchdog",))
    assert all(missing in each.text for each in found.findings)


def test_a_file_cannot_promise_a_watchdog() -> None:
    found = review(replace(configuration(), watchdog=True), Facts())
    assert codes(found.findings) == [("unknown", "n1"), ("unknown", "n2")]


def test_the_watchdog_is_only_for_the_nodes_of_fence_watchdog() -> None:
    listed = replace(configuration(device("dog", "fence_watchdog", pcmk_host_list="n1")), watchdog=True)
    assert [ways_to_fence(listed, name, Known()).ways for name in ("n1", "n2")] == [("watchdog",), ()]


def test_the_watchdog_comes_after_all_members_have_tried_the_device() -> None:
    both = replace(configuration(PDU, nodes=THREE), watchdog=True)
    found = ways_to_fence(both, "n3", Known(watchdog_ms={"n3": 9000}, deadtime_ms=2000))
    assert [way.kind for way in found.means] == [Kind.DEVICE, Kind.WATCHDOG]
    assert found.longest_ms == 2000 + 2 * 60_000 + 9000


def test_a_node_that_has_left_is_expected_back_with_its_watchdog() -> None:
    answer = {"own": {"open": True, "presumed_ms": 9000}, "peers": {"n2": 0, "n3": 0}}
    assert watchdog_times(answer, THREE, ("n1", "n2")) == {"n1": 9000, "n2": 0, "n3": 9000}


def test_a_device_counts_only_from_a_member_that_is_present_and_survives() -> None:
    known, three = Known(failures={"pdu": {"n1": "no route"}}), configuration(PDU, nodes=THREE)
    assert ways_to_fence(three, "n3", known).means[0].members == ("n2",)
    assert ways_to_fence(three, "n3", known, absent=["n2"]).obstacles == ("pdu does not work from n1: no route",)


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        (Facts(running={"pdu": "n2"}), [("warning", "untested")]),
        (Facts(running={"pdu": "n2"}, tested={"pdu": frozenset(THREE)}), []),
        (Facts(running={"pdu": ""}, tested={"pdu": frozenset(THREE)}), [("warning", "not-running")]),
    ],
)
def test_a_test_counts_more_than_the_state_of_the_resource(facts: Facts, expected: list[tuple[str, str]]) -> None:
    assert [(each.severity, each.code) for each in review(configuration(PDU, nodes=THREE), facts).findings] == expected


def run_tests(
    used: Device, failing: dict[str, list[OperationResult]], good: str = ""
) -> tuple[dict[str, str], list[str]]:
    """Return the results of a test in a cluster of four, and the members on which the agent ran."""
    ran = []

    async def monitor(_: Device, member: str, limit_ms: int) -> OperationResult:
        ran.append(member)
        return failing[member].pop() if failing.get(member) else OperationResult(0)

    return asyncio.run(results_of(used, (*THREE, "n4"), monitor, (good,))), ran


def test_a_device_is_tested_until_it_has_worked_from_two_members() -> None:
    busy, silent = OperationResult(1, ExecStatus.ERROR, "busy"), OperationResult(1, ExecStatus.TIMEOUT, "no answer")
    assert run_tests(PDU, {"n1": [silent], "n2": [busy]}) == (
        {"n1": "no answer", "n2": "", "n3": ""},
        ["n1", "n2", "n2", "n3"],
    )
    assert run_tests(PDU, {}, good="n1") == ({"n1": "", "n2": ""}, ["n2"])
    assert run_tests(device("bmc", pcmk_host_list="N1"), {}, good="n1")[1] == ["n2", "n3"]

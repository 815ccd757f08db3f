"""The meaning of operation histories: one small history for each rule (docs/internals/policy-engine/state.md)."""

import pytest
from history_cib import (
    DEVICE,
    FENCING,
    OFFLINE,
    Cluster,
    dummy,
    entry,
    history,
    pending,
    read,
    state,
)

from crm.core.controller.failures import cleared_attributes, failure_attributes
from crm.policy.history.failcounts import FailCounts
from crm.policy.model import ClearFailCount, ForceStop, KnownRecurring, Primitive

START = entry("start", call=1)


def one(*entries: str, rsc: str | None = None, options: dict[str, str] | None = None) -> Cluster:
    """Read a cluster with two nodes and one resource r, which has this history on n1."""
    return read([rsc or dummy("r", "monitor 10s")], [state(history("r", *entries)), state()], options=options)


# --- the matrix of result codes (spec: Results and their meaning) -----------------------------------------------------

FAILED, FAILED_PROMOTED = "FAILED n1", "FAILED Promoted n1"


@pytest.mark.parametrize(
    ("rc", "shown", "banned"),
    [
        (0, "Started n1", []),
        (190, "Started n1", []),
        (1, FAILED, []),
        (42, FAILED, []),
        (193, FAILED, []),
        (2, "Stopped (Invalid parameter)", ["n1"]),
        (3, FAILED, ["n1"]),
        (4, FAILED, ["n1"]),
        (5, "Stopped (Not installed)", ["n1"]),
        (6, FAILED, ["n1", "n2"]),
        (7, "Stopped", []),
        (8, "Promoted n1", []),
        (9, FAILED_PROMOTED, []),
    ],
)
def test_the_results_of_a_probe(rc: int, shown: str, banned: list[str]) -> None:
    found = one(entry("monitor", rc))
    assert found.shown("r") == shown
    assert found.banned("r") == banned


@pytest.mark.parametrize(("rc", "shown"), [(1, FAILED), (9, FAILED_PROMOTED)])
def test_a_probe_that_times_out_may_carry_the_last_known_role(rc: int, shown: str) -> None:
    assert one(entry("monitor", rc, status=2)).shown("r") == shown


@pytest.mark.parametrize(
    ("rc", "shown", "banned"),
    [
        (0, "Started n1", []),
        (1, FAILED, []),
        (2, FAILED, ["n1"]),
        (3, FAILED, ["n1"]),
        (5, FAILED, ["n1"]),
        (6, FAILED, ["n1", "n2"]),
        (7, FAILED, []),
        (8, FAILED_PROMOTED, []),
        (9, FAILED_PROMOTED, []),
    ],
)
def test_how_a_start_can_end(rc: int, shown: str, banned: list[str]) -> None:
    found = one(entry("start", rc))
    assert found.shown("r") == shown
    assert found.banned("r") == banned


@pytest.mark.parametrize(
    ("rc", "shown", "banned"),
    [
        (0, "Started n1", []),
        (190, "Started n1", []),
        (1, FAILED, []),
        (3, FAILED, []),
        (5, FAILED, ["n1"]),
        (7, FAILED, []),
        (8, FAILED_PROMOTED, []),
    ],
)
def test_the_results_of_a_recurring_monitor(rc: int, shown: str, banned: list[str]) -> None:
    found = one(START, entry("monitor", rc, every=10, call=2))
    assert found.shown("r") == shown
    assert found.banned("r") == banned


@pytest.mark.parametrize("rc", [1, 2, 3, 4, 5, 6])
def test_a_failed_stop_blocks_when_the_node_cannot_be_fenced(rc: int) -> None:
    found = one(START, entry("stop", rc, call=2))
    assert found.shown("r") == "FAILED n1 (blocked)"
    assert found.header == ["0 of 1 resource instances DISABLED and 1 BLOCKED from further action due to failure"]


def test_a_failed_stop_fences_the_node_when_that_is_possible() -> None:
    rsc = dummy("r") + DEVICE
    found = one(START, entry("stop", 1, call=2), rsc=rsc, options=FENCING)
    assert found.fenced == {"n1": "r failed there"}
    assert found.shown("r") == "FAILED n1"


@pytest.mark.parametrize(
    ("status", "shown", "banned"),
    [
        (2, FAILED, []),
        (4, FAILED, []),
        (5, FAILED, ["n1"]),
        (6, FAILED, ["n1", "n2"]),
        (7, FAILED, ["n1"]),
        (8, FAILED, []),
        (10, FAILED, ["n1"]),
        (11, FAILED, ["n1"]),
        (1, "Started n1", []),
        (12, "Started n1", []),
    ],
)
def test_execution_statuses_other_than_done(status: int, shown: str, banned: list[str]) -> None:
    found = one(START, entry("monitor", 1, every=10, status=status, call=2))
    assert found.shown("r") == shown
    assert found.banned("r") == banned


def test_an_error_that_was_expected_is_a_success() -> None:
    assert one(START, entry("monitor", 0, every=10, status=4, call=2)).shown("r") == "Started n1"


def test_an_entry_without_an_expected_result_is_a_failure() -> None:
    assert one(entry("start", transition_key="")).shown("r") == FAILED


def test_a_promoted_monitor_that_finds_it_only_started_has_failed() -> None:
    found = one(START, entry("promote", call=2), entry("monitor", 0, every=10, expected=8, call=3))
    assert found.shown("r") == FAILED_PROMOTED


def test_a_probe_that_finds_an_active_resource_is_no_failure() -> None:
    found = one(entry("monitor", 0))
    assert not found.state.failed_ops
    assert found.state.by_id["r"].known_on == {found.state.nodes[0]}


# --- on-fail ----------------------------------------------------------------------------------------------------------


def monitored(reaction: str, *, rc: int = 1, options: dict[str, str] | None = None) -> Cluster:
    rsc = dummy("r", f"monitor 10s on-fail={reaction}")
    return one(START, entry("monitor", rc, every=10, call=2), rsc=rsc, options=options)


def test_on_fail_ignore_shows_the_failure_and_does_nothing() -> None:
    assert monitored("ignore").shown("r") == "Started n1 (failure ignored)"


def test_on_fail_block_leaves_it_as_it_is() -> None:
    assert monitored("block").shown("r") == "FAILED n1 (blocked)"


def test_on_fail_stop_keeps_it_stopped_everywhere() -> None:
    found = monitored("stop")
    assert found.banned("r") == ["n1", "n2"]
    assert found.state.by_id["r"].next_role.name == "STOPPED"


def test_on_fail_standby_empties_the_node() -> None:
    assert "Node n1: standby (on-fail)" in monitored("standby").lines


def test_on_fail_migrate_bans_the_node() -> None:
    assert monitored("migrate").banned("r") == ["n1"]


def test_on_fail_fence_means_stop_without_fencing() -> None:
    assert monitored("fence").banned("r") == ["n1", "n2"]


def test_on_fail_demote_needs_a_promoted_recurring_monitor() -> None:
    found = monitored("demote")
    assert found.shown("r") == FAILED
    assert found.requests(ForceStop) == ["r n1"], "the default: restart"


def test_a_failed_demotion_reacts_as_the_promoted_monitor_does() -> None:
    rsc = dummy("r", "monitor 10s role=Promoted on-fail=restart", "monitor 11s role=Promoted on-fail=block")
    found = one(START, entry("promote", call=2), entry("demote", 1, call=3), rsc=rsc)
    assert found.shown("r") == "FAILED Promoted n1 (blocked)", "the last such monitor decides"


def test_an_ignored_probe_failure_counts_as_the_expected_result() -> None:
    found = one(entry("monitor", 1), rsc=dummy("r", "monitor 0 on-fail=ignore"))
    assert found.shown("r") == "Stopped (failure ignored)"


def test_an_ignored_stop_failure_counts_as_stopped() -> None:
    assert one(START, entry("stop", 1, call=2), rsc=dummy("r", "stop 0 on-fail=ignore")).shown("r") == (
        "Stopped (failure ignored)"
    )


def test_a_stop_that_failed_with_on_fail_restart_is_recovered_elsewhere() -> None:
    found = one(START, entry("stop", 1, call=2), rsc=dummy("r", "stop 0 on-fail=restart"))
    assert found.shown("r") == FAILED
    assert found.banned("r") == ["n1"]


def test_a_success_after_the_failure_clears_it() -> None:
    found = one(START, entry("monitor", 1, every=10, call=2), entry("stop", call=3), entry("start", call=4))
    assert found.shown("r") == "Started n1"


def test_an_unmanaged_resource_that_stopped_by_itself_is_just_stopped() -> None:
    rsc = dummy("r", "monitor 10s", meta={"is-managed": "false"})
    assert one(START, entry("monitor", 7, every=10, call=2), rsc=rsc).shown("r") == "Stopped (unmanaged)"
    assert one(START, entry("monitor", 1, every=10, call=2), rsc=rsc).shown("r") == "FAILED n1 (unmanaged)"


# --- order ------------------------------------------------------------------------------------------------------------


def test_call_ids_order_entries_regardless_of_document_order() -> None:
    assert one(entry("stop", call=7), entry("start", call=5)).shown("r") == "Stopped"


def test_a_pending_operation_is_the_newest() -> None:
    assert one(pending("stop"), entry("start", call=5)).shown("r") == "Stopping n1"


def test_pending_operations_show_what_is_going_on() -> None:
    assert one(pending("start")).shown("r") == "Starting n1"
    assert one(START, pending("promote")).shown("r") == "Promoting n1"
    assert one(START, pending("monitor", every=10)).shown("r") == "Started n1 (Monitoring)"
    assert one(pending("monitor")).shown("r") == "Stopped", "a probe shows nothing"


# --- expiry -----------------------------------------------------------------------------------------------------------

EXPIRING = {"failure-timeout": "60s"}


def failed(age: int, *, since: int | None = None) -> Cluster:
    """Return a cluster with a start that failed `age` seconds ago, and its fail count.
    The resource was stopped since.
    """
    rsc = dummy("r", meta=EXPIRING)
    last = str(1_700_000_000 - (age if since is None else since))
    attributes = {"fail-count-r#start_0": "1", "last-failure-r#start_0": last}
    entries = (entry("start", 1, age=age, name="last_failure_0", call=1), entry("stop", call=2, age=age))
    return read([rsc], [state(history("r", *entries), transient=attributes), state()])


def test_an_expired_failure_is_forgotten() -> None:
    found = failed(61)
    assert not found.state.failed_ops
    assert found.requests(ClearFailCount) == ["r n1"]
    assert found.state.by_id["r"].fail_counts == {}  # type: ignore[attr-defined]


def test_a_failure_counts_to_the_last_second_and_says_when_that_ends() -> None:
    found = failed(60)
    assert len(found.state.failed_ops) == 1
    assert found.requests(ClearFailCount) == []
    assert min(found.state.recheck_candidates) == 1_700_000_000 + 1


def test_a_count_without_a_recorded_failure_expires_with_the_last_entry() -> None:
    attributes = {"fail-count-r#start_0": "1", "last-failure-r#start_0": str(1_700_000_000 - 61)}
    young = history("r", entry("start", call=3, age=20))
    found = read([dummy("r", meta=EXPIRING)], [state(young, transient=attributes), state()])
    assert found.requests(ClearFailCount) == [], "the last entry is younger than the timeout"
    assert min(found.state.recheck_candidates) == 1_700_000_000 - 20 + 60
    old = history("r", entry("start", call=3, age=60))
    found = read([dummy("r", meta=EXPIRING)], [state(old, transient=attributes), state()])
    assert found.requests(ClearFailCount) == ["r n1"]


def test_an_older_failure_stays_while_a_newer_one_counts() -> None:
    found = failed(600, since=10)
    assert len(found.state.failed_ops) == 1
    assert found.state.by_id["r"].fail_counts == {found.state.nodes[0]: 1}  # type: ignore[attr-defined]


NOW = 1_700_000_000


def failures(*ages: int, count: str = "", expiry: str = "each", threshold: str = "3") -> Cluster:
    """Return a cluster whose running resource had monitors fail this many seconds ago, oldest first. Each failure
    counts for 60 s.
    """
    rsc = dummy("r", meta={**EXPIRING, "failure-expiry": expiry, "migration-threshold": threshold})
    attributes: dict[str, str] = {}
    for age in ages:
        changed = failure_attributes(attributes, "r", "monitor", 10_000, start_is_fatal=True, epoch_s=NOW - age)
        attributes |= {name: value for name, value in changed.items() if value is not None}
    attributes |= {"fail-count-r#monitor_10000": count} if count else {}
    return read([rsc], [state(history("r", entry("start", age=ages[-1])), transient=attributes), state()])


def counted(found: Cluster) -> int:
    counts: dict[object, int] = found.state.by_id["r"].fail_counts  # type: ignore[attr-defined]
    return counts.get(found.state.nodes[0], 0)


def test_each_failure_expires_separately_if_configured() -> None:
    assert counted(failures(100, 50, 10, expiry="together")) == 3
    found = failures(100, 50, 10)
    assert counted(found) == 2
    assert found.requests(ClearFailCount) == []
    assert min(found.state.recheck_candidates) == NOW - 50 + 61, "when the next one is forgotten"
    assert counted(failures(60, 50, 10)) == 3, "a failure counts to the last second"
    assert counted(failures(200, 100, 61)) == 0


@pytest.mark.parametrize(
    ("ages", "count", "expected"),
    [
        ((100, 50), "INFINITY", 1_000_000),  # A failed start must not be repeated.
        ((100, 70), "INFINITY", 0),
        ((50, 10), "7", 7),  # The count was set by hand.
        ((100, 10), "7", 1),
        ((10,), "2", 2),  # A node of an older version has kept no times.
        (tuple(range(150, 0, -1)), "", 60),
        (tuple(range(59, 0, -1)) * 2, "", 118),  # More failures than stored times: all may count.
    ],
)
def test_counts_that_do_not_match_the_recorded_failures(ages: tuple[int, ...], count: str, expected: int) -> None:
    assert counted(failures(*ages, count=count)) == expected


def test_status_says_when_a_node_is_allowed_again() -> None:
    for expiry, expected in (("each", NOW - 50 + 60), ("together", NOW - 10 + 60)):
        found = failures(50, 40, 10, expiry=expiry).state
        rsc = found.by_id["r"]
        assert isinstance(rsc, Primitive)
        assert FailCounts(found).allowed_again(rsc, found.nodes[0]) == expected


def test_a_cleanup_also_forgets_the_times() -> None:
    attributes = {
        "fail-count-r#monitor_10000": "2",
        "#failure-times-r#monitor_10000": "1 2",
        "#failure-times-s#x_0": "1",
    }
    assert cleared_attributes(attributes, "r").keys() == {
        "fail-count-r#monitor_10000",
        "#failure-times-r#monitor_10000",
    }


def test_a_failure_that_blocks_never_expires() -> None:
    rsc = dummy("r", "start 0 on-fail=block", meta=EXPIRING)
    attributes = {"fail-count-r#start_0": "1", "last-failure-r#start_0": "1600000000"}
    found = read(
        [rsc], [state(history("r", entry("start", 1, age=9999, name="last_failure_0")), transient=attributes), state()]
    )
    assert found.requests(ClearFailCount) == []
    assert found.state.by_id["r"].failure_timeout_s == 0


def test_changed_parameters_clear_a_failure() -> None:
    rsc = dummy("r", parameters="x=1")
    found = read([rsc], [state(history("r", entry("start", 1, name="last_failure_0"))), state()])
    assert found.requests(ClearFailCount) == ["r n1"]


# --- recurring operations ---------------------------------------------------------------------------------------------


def test_only_monitors_since_the_last_start_are_known_to_run() -> None:
    before = one(entry("start", call=1), entry("monitor", every=10, call=2), entry("stop", call=3))
    assert before.requests(KnownRecurring) == []
    after = one(entry("stop", call=1), entry("start", call=2), entry("monitor", every=10, call=3))
    assert after.requests(KnownRecurring) == ["r n1"]


# --- lost nodes -------------------------------------------------------------------------------------------------------


def test_a_lost_node_is_fenced_and_its_resources_count_as_active_until_then() -> None:
    states = [state(history("r", START), like=OFFLINE), state()]
    found = read([dummy("r") + DEVICE], states, options=FENCING)
    assert found.fenced == {"n1": "r is thought to be active there"}
    assert found.shown("r") == "Started n1 (UNCLEAN)"


def test_without_fencing_the_history_of_an_offline_node_is_ignored() -> None:
    found = read([dummy("r")], [state(history("r", START), like=OFFLINE), state()])
    assert found.shown("r") == "Stopped"


def test_shutdown_locks_make_the_history_of_offline_nodes_count() -> None:
    states = [state(history("r", START), like=OFFLINE), state()]
    assert read([dummy("r")], states, options={"shutdown-lock": "true"}).shown("r") == "Started n1"


def test_a_resource_active_on_two_nodes() -> None:
    states = [state(history("r", START)), state(history("r", START))]
    assert read([dummy("r")], states).shown("r") == "Started [ n1 n2 ]"
    blocked = read([dummy("r", meta={"multiple-active": "block"})], states)
    assert blocked.shown("r") == "Started (blocked) [ n1 n2 ]"
    stopped = read([dummy("r", meta={"multiple-active": "stop_only"})], states)
    assert stopped.banned("r") == ["n1", "n2"]


# --- removed resources ------------------------------------------------------------------------------------------------


def test_a_resource_that_only_history_knows_is_removed() -> None:
    found = read([], [state(history("gone", START)), state(history("gone", entry("monitor", 7)))])
    assert found.shown("gone") == "ORPHANED Started n1"
    assert found.banned("gone") == ["n1", "n2"]


def test_removed_resources_may_be_left_alone() -> None:
    found = read([], [state(history("gone", START))], options={"stop-removed-resources": "false"})
    assert found.shown("gone") == "ORPHANED Started n1 (unmanaged)"
    assert found.banned("gone") == []


def test_a_removed_resource_that_runs_nowhere_is_not_listed() -> None:
    assert "No resources" in read([], [state(history("gone", entry("stop")))]).lines

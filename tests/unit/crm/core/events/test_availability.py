"""Availability computed from event records: when a service is up, down, or in an unknown state."""

import itertools
import random
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from crm.core.events import files
from crm.health.availability.from_events import Kind, Period, Row, State, report

NOON = 1_800_000_000_000
DAY = Period("day", NOON, NOON + 100_000)


class Log:
    """Records of a cluster, written in the order in which they happen."""

    def __init__(self) -> None:
        self.records: list[dict[str, Any]] = []

    def add(self, at: int, node: str, event: str, cause: str = "", **fields: Any) -> Log:
        """Add a record `at` seconds after noon."""
        at_ms = NOON + at * 1000
        order = at_ms * 1000 + len(self.records)
        self.records.append({"event": event, "node": node, "time_ms": at_ms, "order": order, "cause": cause, **fields})
        return self

    def result(self, at: int, node: str, operation: str, rc: int = 0, **fields: Any) -> Log:
        """Add a result for the resource `web`, unless another resource is named."""
        recurring = fields.setdefault("interval_ms", 0)
        fields = {"resource": "web", "ok": rc == 0 or not recurring, "status": 0, "exec_ms": 0, "text": "", **fields}
        return self.add(at, node, "action_result", operation=operation, rc=rc, **fields)

    def view(self, at: int, node: str, *, left: str = "", joined: str = "", quorate: bool = True) -> Log:
        fields = {"left": left.split(), "joined": joined.split(), "quorate": quorate}
        return self.add(at, node, "view", f"view-{at}", **fields)


def spans(log: Log, service: str = "web") -> list[tuple[int, int, str]]:
    """Return the spans of a service, in seconds after noon."""
    (row,) = [row for row in report(log.records, (DAY,)) if row.service == service]
    return [((s.begin_ms - NOON) // 1000, (s.end_ms - NOON) // 1000, str(s.state)) for s in row.spans]


def reasons(log: Log) -> list[tuple[Kind, str]]:
    return [(s.why.kind, s.why.text) for row in report(log.records, (DAY,)) for s in row.of_state(State.DOWN)]


def test_a_failed_check_ends_a_service_until_it_is_started_again() -> None:
    log = Log().result(1, "n1", "monitor", 7).result(2, "n1", "start")
    log.result(20, "n1", "monitor", 7, interval_ms=10_000, cause="op-1")
    log.result(21, "n1", "stop", cause="op-1").result(25, "n1", "start", cause="op-1")
    assert spans(log) == [(0, 2, "absent"), (2, 20, "up"), (20, 25, "down"), (25, 100, "up")]
    assert reasons(log) == [(Kind.FAILURE, "monitor every 10 s of web failed: not running")]


def test_a_fenced_node_is_down_since_its_last_heartbeat() -> None:
    log = Log().result(0, "n1", "start")
    log.add(31, "n2", "peer_late", "late-n1.1", peer="n1", silent_ms=1000).view(33, "n2", left="n1")
    log.add(40, "n2", "fenced", "view-33", target="n1", action="off", text="").result(42, "n2", "start")
    assert spans(log) == [(0, 30, "up"), (30, 42, "down"), (42, 100, "up")]
    assert reasons(log) == [(Kind.NODE, "n1 was lost and fenced")]


def test_a_briefly_cut_off_node_counts_as_still_serving() -> None:
    log = Log().result(0, "n1", "start").view(30, "n2", left="n1").view(31, "n2", joined="n1")
    assert spans(log) == [(0, 100, "up")]


def test_both_halves_of_a_split_claim_the_other_is_lost_and_the_survivor_serves_on() -> None:
    log = Log().result(0, "n1", "start")
    log.view(30, "n1", left="n2").view(30, "n2", left="n1", quorate=False)
    log.add(35, "n1", "fenced", target="n2", action="reboot", text="").add(60, "n2", "crm_started", predecessor="")
    log.view(61, "n1", joined="n2").view(61, "n2", joined="n1 n2")
    assert spans(log) == [(0, 100, "up")]


def test_a_power_cut_of_the_whole_cluster_leaves_an_unknown_time() -> None:
    log = Log().result(0, "n1", "start").add(10, "n1", "change", reason="x")
    log.add(70, "n1", "crm_started", predecessor="").result(72, "n1", "monitor", 7).result(75, "n1", "start")
    assert spans(log) == [(0, 10, "up"), (10, 72, "unknown"), (72, 75, "down"), (75, 100, "up")]


@pytest.mark.parametrize("leaves", [False, True], ids=["killed", "left in maintenance"])
def test_a_daemon_that_restarts_beside_running_services_interrupts_nothing(leaves: bool) -> None:
    log = Log().result(0, "n1", "start")
    if leaves:
        log.add(10, "n1", "leaving", reason="update").view(11, "n2", left="n1")
    log.add(20, "n1", "crm_started", predecessor="").result(21, "n1", "monitor", 0)
    assert spans(log) == [(0, 100, "up")]


def test_a_move_takes_as_long_as_its_stop_and_start_and_names_who_asked() -> None:
    log = Log().result(0, "n1", "start")
    log.add(10, "n1", "cib_changed", "cib-0.9.0", version="0.9.0", sections=["constraints"], by="crm", on="n1")
    log.result(14, "n1", "stop", exec_ms=3000, cause="cib-0.9.0").result(16, "n2", "start", cause="cib-0.9.0")
    assert spans(log) == [(0, 11, "up"), (11, 16, "down"), (16, 100, "up")]
    assert reasons(log) == [(Kind.CHANGE, "configuration 0.9.0: constraints changed by crm on n1")]


def test_a_live_migration_interrupts_nothing() -> None:
    log = Log().result(0, "n1", "start").result(10, "n1", "migrate_to").result(12, "n2", "migrate_from")
    assert spans(log.result(13, "n1", "stop")) == [(0, 100, "up")]


def test_a_promotable_service_needs_a_promoted_instance() -> None:
    log = Log().result(0, "n1", "start").result(0, "n2", "start").result(1, "n1", "promote")
    log.result(20, "n1", "monitor", 9, interval_ms=5000).result(30, "n2", "promote")
    log.result(31, "n2", "monitor", 8, interval_ms=5000, ok=True)
    assert spans(log) == [(0, 1, "absent"), (1, 20, "up"), (20, 30, "down"), (30, 100, "up")]


def test_a_deleted_service_is_not_down_and_a_refresh_deletes_nothing() -> None:
    log = Log().result(0, "n1", "start").result(10, "n1", "delete").result(11, "n1", "monitor", 0)
    log.result(50, "n1", "stop").result(50, "n1", "delete")
    assert spans(log) == [(0, 50, "up"), (50, 100, "absent")]


def test_a_stop_without_a_start_shows_that_the_service_ran_when_the_log_began() -> None:
    log = Log().add(5, "n1", "change", reason="x").result(50, "n1", "stop")
    assert spans(log) == [(0, 5, "absent"), (5, 50, "up"), (50, 100, "down")]


def test_a_dead_node_that_nobody_fenced_is_down_only_if_the_others_have_quorum() -> None:
    for quorate, state in ((True, "down"), (False, "unknown")):
        log = Log().result(0, "n1", "start").view(30, "n2", left="n1", quorate=quorate)
        assert spans(log) == [(0, 30, "up"), (30, 100, state)]


@pytest.mark.parametrize("seed", range(60))
def test_spans_never_overlap_and_fill_the_period(seed: int) -> None:
    dice = random.Random(seed)
    records = list(_random_records(dice))
    cuts = sorted({NOON + dice.randrange(-50_000, 250_000) for _ in range(5)} | {NOON - 60_000, NOON + 260_000})
    periods = [Period(str(index), *ends) for index, ends in enumerate(itertools.pairwise(cuts))]
    rows = report(records, periods)
    dice.shuffle(records)
    assert report([*records, *records[:20]], periods) == rows, "order and repetition of the input do not matter"
    for row in rows:
        _must_fill(row)
    whole = report(records, [Period("whole", cuts[0], cuts[-1])])
    for row in whole:
        _must_fill(row)
        parts = [part for part in rows if part.service == row.service]
        for state in (State.UP, State.DOWN, State.UNKNOWN):
            assert row.total_ms(state) == sum(part.total_ms(state) for part in parts), f"seed {seed}"


def _must_fill(row: Row) -> None:
    ends = [row.period.begin_ms, *(span.end_ms for span in row.spans)]
    assert [span.begin_ms for span in row.spans] == ends[:-1]
    assert ends[-1] == row.period.end_ms
    assert all(span.length_ms > 0 for span in row.spans)
    assert all(one.state is not other.state for one, other in itertools.pairwise(row.spans))
    assert sum(row.total_ms(state) for state in State) == row.period.end_ms - row.period.begin_ms


def _random_records(dice: random.Random) -> Iterator[dict[str, Any]]:
    """Generate records in an order that no cluster would write, with clocks that jump."""
    nodes = ["n1", "n2", "n3"]
    log = Log()
    for at in range(dice.randrange(5, 200)):
        node, other = dice.sample(nodes, 2)
        shaken = at + dice.choice((0, 0, 0, -30, 40))
        match dice.randrange(8):
            case 0:
                log.view(shaken, node, left=other, quorate=dice.random() < 0.7)
            case 1:
                log.view(shaken, node, joined=other)
            case 2:
                log.add(shaken, node, "crm_started", predecessor=dice.choice(("", "killed")))
            case 3:
                log.add(shaken, node, dice.choice(("fenced", "confirmed_off")), target=other, action="off")
            case 4:
                log.add(shaken, node, dice.choice(("leaving", "peer_late")), peer=other, silent_ms=5000)
            case _:
                operation = dice.choice(("start", "stop", "monitor", "promote", "demote", "delete", "migrate_from"))
                fields = {"interval_ms": dice.choice((0, 5000)), "exec_ms": dice.randrange(9000)}
                resource = dice.choice(("web", "db:0", "db:1"))
                log.result(shaken, node, operation, dice.choice((0, 0, 1, 7, 8)), resource=resource, **fields)
    yield from log.records


def test_the_logs_of_a_lab_show_its_faults() -> None:
    """The logs come from two nodes of `crm lab`.

    web failed, its node lost power, a user stopped web, and finally both nodes lost power.
    """
    folder = Path(__file__).parent / "availability"
    records = files.query([str(folder / "n1.jsonl"), str(folder / "n2.jsonl")], {"limit": 10_000})
    ends = [int(record["time_ms"]) for record in records]
    web = next(row for row in report(records, [Period("all", min(ends), max(ends))]) if row.service == "web")
    found = [(span.state, span.why.kind, span.why.text.partition(" failed")[0]) for span in web.spans]
    assert [each for each in found if each[0] is not State.UP] == [
        (State.ABSENT, Kind.OTHER, "no record of it is older"),
        (State.DOWN, Kind.FAILURE, "monitor every 2 s of web"),
        (State.DOWN, Kind.NODE, "n1 was lost and fenced"),
        (State.DOWN, Kind.CHANGE, "configuration 0.9.0: resources changed by crm on n2"),
        (State.UNKNOWN, Kind.NODE, "n1 ended without a record, at an unknown time"),
        (State.DOWN, Kind.NODE, "it did not run when n1 was back"),
    ]

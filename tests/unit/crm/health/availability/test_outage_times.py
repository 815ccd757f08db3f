"""The record and the alerts count an outage from the last moment at which its service was known to work."""

from dataclasses import replace

import pytest
from test_availability_observer import NOON, Member

from agents.common.formats.server_silence import ServerSilence
from agents.types import Lapse
from crm.cib import nvpairs
from crm.cib.records import lapses, node_faults
from crm.cib.records.node_faults import Fault, Kind, Phase
from crm.core.controller import status
from crm.core.controller.transitions.graph import ResourceDefinition
from crm.health.alerts.downtimes import Downtimes
from crm.health.alerts.health_snapshot import Fate, HealthSnapshot, Problem, Service
from crm.health.alerts.incident_reporter import IncidentReporter
from crm.health.alerts.incidents import Incidents
from crm.health.alerts.timers import span_between
from crm.health.availability import record, report
from crm.health.availability.from_events import Span, State
from crm.health.availability.observer import AvailabilityObserver
from crm.health.availability.record import Evidence, Piece
from crm.health.availability.recorder import Onset, PieceRecorder
from crm.health.availability.service_spans import joined
from crm.health.checks.silences import SilenceWatch

HANGS = Fault(Kind.DISK, "/srv", Phase.HANGS, "the disk of /srv does not answer", ("g",), ("g",), ("n1",))
NO_CARRIER = Fault(Kind.NETWORK, "eth0", Phase.FAILS, "eth0 has no carrier", ("g",), ("g",))
NO_GATEWAY = replace(NO_CARRIER, cause="the gateway is silent", inferred=True)


class Site(Member):
    """A member that also tells the alerts. `part` has run on `home` for 100 s."""

    def __init__(self, name: str = "n1", home: str = "n2", part: str = "web") -> None:
        super().__init__(name)
        self.part, self.gaps, self.incidents = part, Downtimes(), Incidents()
        self.reporter = IncidentReporter(self.incidents, self.gaps)
        self.witness = PieceRecorder(NOON, lambda each, sighting: self.gaps.see(each, sighting, self.now_ms))
        self.lookout = AvailabilityObserver(name, 2000, self.witness, self.situation)
        self.do("n1", "start", "r1").do(home, "start", part)
        if part == "db":
            self.do(home, "promote", part)
        self.wait(100)

    def wait(self, seconds: int) -> Site:
        for _ in range(seconds):
            self.step()
        return self

    def has(self, node: str, name: str, value: str | None) -> Site:
        self.step(status.Attributes(node[1], node, {name: value}))
        return self

    def is_unfit(self, *faults: Fault) -> Site:
        return self.has("n2", node_faults.ATTRIBUTE, node_faults.text_of(faults))

    def fails(self, node: str, name: str, lapse: Lapse) -> Site:
        entry = {"id": f"{name}_last_0", "operation_key": f"{name}_monitor_0", "operation": "monitor", "call-id": "2"}
        entry |= {"interval": "0", "rc-code": "1", "op-status": "0", **lapses.attributes(lapse)}
        self.step(status.Operation(node[1], node, ResourceDefinition(name, None, "ocf", "vigil", "Dummy"), entry))
        return self

    def outages(self) -> list[Span]:
        stored = record.decode(record.encode(self.pieces()))
        return [each for each in record.spans(stored)[self.part] if each.state is State.DOWN]

    def told(self, seconds: int = 20, state: str = "up") -> list[str]:
        picture = HealthSnapshot((Service("shop", state, self.part, "n1"),))
        for _ in range(seconds):
            self.step()
            self.reporter.on_picture(picture, ["chat/1"], lambda _: False, self.now_ms)
        owed = self.incidents.owed().get("chat/1", [])
        self.incidents.settle("chat/1", owed)
        return [each.text for each in owed]

    def lengths(self) -> list[str]:
        return [report.length_of(each) for each in self.outages()]


@pytest.mark.parametrize("witness", ["n1", "n2"])
@pytest.mark.parametrize(
    ("lapse", "told", "reported"),
    [
        (Lapse(0, 0), "2 s", "2s"),
        (Lapse(0, 1000), "3 s", "3s"),
        (Lapse(0, 10_000), "2 to 12 s", "2s to 12s"),
        (Lapse(20_000, 10_000), "22 to 32 s", "22s to 32s"),
        (Lapse(0, 3_600_000), "2 to 103 s", "2s to 1m43s"),
    ],
)
def test_a_failure_counts_from_the_last_good_monitor(witness: str, lapse: Lapse, told: str, reported: str) -> None:
    site = Site(witness).fails("n2", "web", lapse)
    site.do("n2", "stop").do("n2", "start")
    assert site.told()[1:] == [f"shop runs again after {told}, on n1."]
    assert site.lengths() == [reported]


@pytest.mark.parametrize("witness", ["n1", "n2"])
@pytest.mark.parametrize("has_failed_monitor", [False, True])
def test_a_database_that_hangs_counts_from_its_last_answer(witness: str, has_failed_monitor: bool) -> None:
    site = Site(witness, part="db").has("n2", "db-silence", ServerSilence(10_000, 3000).text())
    site.has("n2", "replication-db", "failed")
    if has_failed_monitor:
        site.fails("n2", "db", Lapse(0, 30_000))
    else:
        site.do("n2", "demote", "db", pending=True)
    site.has("n2", "db-silence", None).do("n1", "start", "db").do("n1", "promote", "db")
    assert site.told()[1:] == ["shop runs again after 15 to 18 s, on n1."]
    assert site.lengths() == ["15s to 18s"]


@pytest.mark.parametrize(("node", "value"), [("n1", ServerSilence(10_000, 0).text()), ("n2", "down_ms=x")])
def test_the_hang_of_a_standby_or_a_damaged_value_dates_no_outage(node: str, value: str) -> None:
    site = Site(part="db").do("n1", "start", "db").has(node, "db-silence", value).do("n2", "demote", "db")
    assert site.do("n2", "promote", "db").lengths() == ["1s"]


def test_a_disk_that_hangs_counts_from_its_last_good_probe_and_not_from_the_fencing() -> None:
    site = Site().is_unfit(HANGS).wait(25)
    site.lose("n2").fence("n2").do("n1", "start")
    assert site.told() == [
        "shop is down, because on n2, the disk of /srv does not answer, and n2 was lost.",
        "shop runs again after 43 to 55 s, on n1.",
    ]
    assert site.lengths() == ["43s to 55s"]


def test_a_service_without_data_on_the_hanging_disk_may_have_worked_until_the_fencing() -> None:
    site = Site().is_unfit(replace(HANGS, holders=(), fit=())).wait(24).is_unfit(replace(HANGS, holders=()))
    site.lose("n2").fence("n2").do("n1", "start")
    assert site.told()[1:] == ["shop runs again after 3 to 55 s, on n1."]


def test_the_fencing_dates_an_outage_back_that_was_told_already() -> None:
    site = Site().is_unfit(HANGS).wait(25)
    site.lose("n2")
    assert site.told(10, "down") == ["shop is down, because n2 was lost."]
    site.fence("n2").do("n1", "start")
    assert site.told() == ["shop runs again after 53 to 65 s, on n1."]


@pytest.mark.parametrize(
    ("fault", "told"), [(NO_CARRIER, "5 to 9 s"), (replace(NO_GATEWAY, fit=("n1",)), "1 to 9 s")], ids=["sure", "doubt"]
)
def test_a_move_away_from_a_dead_network_is_an_outage(fault: Fault, told: str) -> None:
    site = Site().is_unfit(fault)
    site.do("n2", "stop").do("n1", "start")
    assert site.told() == [f"shop is down, because on n2, {fault.cause}.", f"shop runs again after {told}, on n1."]


@pytest.mark.parametrize(
    "faults",
    [[NO_GATEWAY], [replace(HANGS, holders=(), fit=())], [replace(HANGS, users=("c",), holders=("c",))], [HANGS, None]],
)
def test_a_fault_that_is_common_or_foreign_or_over_does_not_date_a_planned_move(faults: list[Fault | None]) -> None:
    site = Site()
    for each in faults:
        site.is_unfit(*filter(None, [each])).wait(20)
    site.do("n2", "stop").step().do("n1", "start")
    assert (site.told(), site.lengths()) == ([], ["2s"])


def test_a_frozen_remote_node_is_down_since_its_last_message() -> None:
    site = Site(home="r1").fails("n1", "r1", Lapse(25_000, 0))
    site.step(status.EraseNode("r1", "r1")).do("n1", "start")
    assert site.told() == ["shop is down, because r1 was lost.", "shop runs again after 27 s, on n1."]
    assert site.lengths() == ["27s"]


def test_a_connection_that_has_recovered_does_not_date_a_later_loss() -> None:
    site = Site(home="r1")
    site.event("remote_lost", remote="r1")
    site.wait(60).fails("n1", "r1", Lapse(3000, 0)).step(status.EraseNode("r1", "r1")).do("n1", "start")
    assert site.lengths() == ["5s"]


def test_a_planned_move_that_turns_into_an_outage_counts_from_the_stop() -> None:
    site = Site()
    site.do("n2", "stop")
    assert site.wait(20).told(12, "down") == ["shop is down."]
    site.do("n2", "start")
    assert (site.told(), site.lengths()) == (["shop runs again after 33 s, on n1."], ["33s"])


def test_a_whole_service_is_certainly_down_as_soon_as_one_part_is() -> None:
    up = [Piece(name, 1, 30_000, Evidence.SEEN_UP) for name in "ab"]
    down = [Piece("a", 5000, 15_000, Evidence.SUSPECTED_DOWN), Piece("b", 9000, 20_000, Evidence.SEEN_DOWN)]
    whole = joined(list(record.spans([*up, *down]).values()))
    assert [(each.shortest_ms, each.length_ms) for each in whole if each.state is State.DOWN] == [(11_000, 15_000)]


@pytest.mark.parametrize(
    ("seconds", "words"), [((90, 200), "90 s to 3 min"), ((180, 300), "3 to 5 min"), ((600, 610), "10 min")]
)
def test_a_range_has_units_that_people_use(seconds: tuple[int, int], words: str) -> None:
    assert span_between(seconds[0] * 1000, seconds[1] * 1000) == words


def test_a_deaf_node_is_down_since_it_has_last_heard_this_one() -> None:
    site = Site()
    site.group -= {"n2"}
    site.event("peer_deaf", peer="n2").event("peer_lost", peer="n2").step().fence("n2").do("n1", "start")
    assert site.told() == ["shop is down, because n2 was lost.", "shop runs again after 2 to 4 s, on n1."]
    assert site.lengths() == ["2s to 4s"]


def test_a_deafness_that_is_long_over_does_not_date_a_loss() -> None:
    site = Site()
    site.event("peer_deaf", peer="n2")
    site.wait(30).lose("n2").fence("n2").do("n1", "start")
    assert site.lengths() == ["3s"]


@pytest.mark.parametrize(
    ("node", "silent_s", "is_answered", "told"),
    [("n2", 40, False, "42 to 52 s"), ("n2", 40, True, "3 s"), ("n1", 40, False, "3 s"), ("n2", 0, False, "3 s")],
    ids=["silent", "answered since", "on another node", "only after the last heartbeat"],
)
def test_heartbeats_prove_nothing_while_no_client_gets_an_answer(
    node: str, silent_s: int, is_answered: bool, told: str
) -> None:
    site = Site()
    down_ms = site.now_ms - silent_s * 1000
    site.lookout.on_silence("web", node, Onset(down_ms - 10_000, down_ms))
    if is_answered:
        site.lookout.on_silence("web", node, None)
    site.lose("n2").fence("n2").do("n1", "start")
    assert site.told()[1:] == [f"shop runs again after {told}, on n1."]


def test_an_unreachable_service_counts_from_its_last_answer_and_not_from_the_finding() -> None:
    site, watch = Site(), SilenceWatch()
    problem = Problem("service-unreachable", "web", "warning", "It gives no answer.")

    def show(seconds: int, picture: HealthSnapshot) -> None:
        assert watch.last is not None
        picture = HealthSnapshot.decode(replace(picture, silences=(("web", watch.last),)).encode())
        for _ in range(seconds):
            site.step()
            site.reporter.on_picture(picture, ["chat/1"], lambda _: False, site.now_ms)

    watch.on_answer("n2", site.now_ms)
    watch.on_silence("n2", site.wait(20).now_ms)
    watch.on_silence("n2", site.wait(30).now_ms)
    show(40, HealthSnapshot(problems=(problem,)))
    watch.on_silence("n2", site.now_ms)
    watch.on_answer("n2", site.wait(10).now_ms)
    site.wait(25)
    show(10, HealthSnapshot(fates=(Fate(problem.identity),)))
    assert site.told()[1:] == ["Resolved after 70 to 100 s: It gives no answer."]


def test_without_fencing_the_loss_of_a_node_is_no_certain_outage() -> None:
    site = Site()
    site.put("crm_config", nvpairs.OPTIONS, "stonith-enabled", "false").lose("n2").do("n1", "start")
    assert site.told() == [
        "shop may be down, because n2 was lost. Without fencing, it may also still run there.",
        "shop runs again after at most 2 s, on n1.",
    ]


@pytest.mark.parametrize(
    ("crashes", "told"),
    [
        (2, "8 s, on n1. In that time it had 2 outages, of 2 s and 2 s."),
        (5, "26 s, on n1. In that time it had 5 outages, of 10 s in all."),
    ],
)
def test_outages_that_share_an_incident_are_told_one_by_one(crashes: int, told: str) -> None:
    site = Site()
    for _ in range(crashes):
        site.fails("n2", "web", Lapse(0, 0)).do("n2", "stop").do("n2", "start")
        site.wait(3)
    assert site.told(100)[1:] == [f"shop runs again after {told}"]


@pytest.mark.parametrize(
    ("length_ms", "words"),
    [(23, "23ms"), (1000, "1s"), (8936, "8.936s"), (60_023, "60s"), (61_000, "1m1s"), (7_200_400, "2h")],
)
def test_the_report_mixes_no_minutes_with_milliseconds(length_ms: int, words: str) -> None:
    assert report.duration(length_ms) == words

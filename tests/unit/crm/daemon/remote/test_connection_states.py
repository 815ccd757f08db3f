"""Every event in every state of a connection to a remote machine."""

import random
from copy import deepcopy
from typing import get_args

import pytest

from agents.types import Lapse
from crm.core.controller.messages import Order
from crm.core.controller.transitions.graph import Action, ActionKind, ResourceDefinition
from crm.core.controller.types import OperationReport
from crm.core.remote_link import effects, events
from crm.core.remote_link.connection import SILENT_MS, Connection, State
from crm.core.remote_link.events import ConnectFailure
from messaging.errors import InvariantBroken

DB = ResourceDefinition("db", None, "ocf", "vigil", "Dummy")


def ordered(key: str) -> events.Ordered:
    return events.Ordered(
        Order(key, Action(1, ActionKind.RESOURCE, "start", "db_start_0", "r1", "r1", "n1", {}, DB, 20_000, 0, 0))
    )


def failed(obstacle: ConnectFailure) -> events.AttemptFailed:
    return events.AttemptFailed(obstacle, "no", configured=True, in_use=True)


EVENTS: dict[str, events.Event] = {
    "start": events.Start(60_000),
    "stop": events.Stop(reconnects=False, fencing_enabled=True),
    "monitor": events.Monitor(30_000),
    "probe": events.Probe(),
    "stop-waits": events.StopOrdered(),
    "order": ordered("a"),
    "joined": events.Joined(),
    "refused": failed(ConnectFailure.REFUSED),
    "told": events.Told(None, fresh=False),
    "report": events.Reported(OperationReport("start", DB, 0, 0, 0, 0, "a")),
    "over": events.TakenOver(()),
    "closed": events.Closed("silent"),
}
WAYS = {
    State.STOPPED: "",
    State.STARTING: "start",
    State.CONNECTED: "start told",
    State.INHERITED: "monitor",
    State.RESUMING: "start told closed",
    State.LOST: "start told closed refused",
    State.LEAVING: "start told stop",
}
# The next state. "=" is the same one, and "-" is an illegal pair.
TABLE = """
            stopped    starting   connected  inherited  resuming   lost      leaving
start       starting   -          =          -          starting   starting  -
stop        =          -          leaving    -          stopped    stopped   -
monitor     inherited  -          =          -          =          =         -
probe       =          -          =          -          =          =         -
stop-waits  =          =          =          =          =          =         =
order       =          =          =          =          =          =         =
joined      -          -          -          resuming   -          -         -
refused     -          =          -          -          lost       -         -
told        -          connected  =          -          connected  -         =
report      -          -          =          -          -          -         =
over        -          -          stopped    -          -          -         stopped
closed      -          -          resuming   -          -          -         stopped
"""
HEAD, *ROWS = map(str.split, TABLE.strip().splitlines())
NEXT = {(state, row[0]): cell for row in ROWS for state, cell in zip(HEAD, row[1:], strict=True)}
OPERATIONS = ("start", "stop", "monitor", "probe")


def connection_in(state: State) -> Connection:
    connection = Connection("r1", "n1")
    for name in WAYS[state].split():
        connection.handle(EVENTS[name], 0)
    assert connection.state is state
    return connection


def test_the_table_has_every_kind_of_event() -> None:
    assert set(map(type, EVENTS.values())) == set(get_args(events.Event))


@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize("state", State)
def test_an_event_leads_to_its_state_or_raises_and_changes_nothing(state: State, event: str) -> None:
    connection, expected = connection_in(state), NEXT[state, event]
    if expected == "-":
        before = deepcopy(vars(connection))
        with pytest.raises(InvariantBroken, match=f"r1 is {state}"):
            connection.handle(EVENTS[event], 0)
        assert vars(connection) == before
    else:
        connection.handle(EVENTS[event], 0)
        assert connection.state == (state if expected == "=" else expected)


@pytest.mark.parametrize("seed", range(10))
def test_each_operation_ends_once_in_any_course_of_events(seed: int) -> None:
    rng, connection, running = random.Random(seed), Connection("r1", "n1"), 0
    for now_ms in range(0, 2_000_000, 5_000):
        name = rng.choice([each for each in EVENTS if NEXT[connection.state, each] != "-"])
        if running and name in OPERATIONS:
            with pytest.raises(InvariantBroken, match="two operations"):
                connection.handle(EVENTS[name], now_ms)
            continue
        running += name in OPERATIONS
        running -= sum(isinstance(each, effects.Finish) for each in connection.handle(EVENTS[name], now_ms))
        waits = connection.state in (State.STARTING, State.INHERITED, State.LEAVING)
        assert running in ((0, 1) if connection.state is State.RESUMING else (waits,))


@pytest.mark.parametrize("way_back", ["closed", "closed start"])
def test_only_orders_that_never_reached_the_machine_are_sent_again(way_back: str) -> None:
    connection = connection_in(State.CONNECTED)
    for event in (
        *map(ordered, ("ended", "runs", "interrupted", "missing")),
        *(EVENTS[each] for each in way_back.split()),
    ):
        connection.handle(event, 0)
    done = connection.handle(events.Told("<lrm/>", False, {"ended", "runs"}, {"runs"}, {"interrupted"}), 0)
    assert done[0] == effects.Up("<lrm/>", False, (ordered("missing").order,))
    assert [each.order.transition_key for each in done if isinstance(each, effects.Send)] == ["missing"]
    assert [each.report.transition_key for each in done if isinstance(each, effects.Publish)] == ["interrupted"]


@pytest.mark.parametrize(
    ("obstacle", "lost_at_ms"), [(ConnectFailure.SILENT, SILENT_MS), (ConnectFailure.NOT_SERVING, 29_500)]
)
def test_a_machine_that_answers_gets_the_timeout_of_the_monitor(obstacle: ConnectFailure, lost_at_ms: int) -> None:
    connection = connection_in(State.INHERITED)
    connection.handle(events.Joined(), 0)
    assert effects.Lost("no") not in connection.handle(failed(obstacle), lost_at_ms - 1)
    assert effects.Lost("no") in connection.handle(failed(obstacle), lost_at_ms)


@pytest.mark.parametrize(
    ("silent", "stop_waits", "lost_at_ms"), [(True, False, 59_500), (True, True, SILENT_MS), (False, False, SILENT_MS)]
)
def test_a_machine_that_may_be_paused_gets_the_timeout_of_the_monitor(
    silent: bool, stop_waits: bool, lost_at_ms: int
) -> None:
    connection = connection_in(State.CONNECTED)
    for event in (events.Monitor(60_000), events.Closed("no", silent), *[events.StopOrdered()] * stop_waits):
        connection.handle(event, 0)
    assert effects.Lost("no") not in connection.handle(failed(ConnectFailure.SILENT), lost_at_ms - 1)
    assert effects.Lost("no") in connection.handle(failed(ConnectFailure.SILENT), lost_at_ms)


@pytest.mark.parametrize("state", [State.RESUMING, State.LOST])
@pytest.mark.parametrize("fencing", [True, False])
def test_a_lost_machine_counts_as_empty_only_without_fencing(state: State, fencing: bool) -> None:
    done = connection_in(state).handle(events.Stop(reconnects=False, fencing_enabled=fencing), 0)
    assert effects.Gone(left=not fencing) in done


@pytest.mark.parametrize(
    ("silent", "obstacle", "lapse"),
    [
        (True, ConnectFailure.SILENT, Lapse(35_000, 0)),
        (True, ConnectFailure.NOT_SERVING, Lapse(35_000, 0)),
        (False, ConnectFailure.SILENT, Lapse(30_000, 0)),
        (False, ConnectFailure.NOT_SERVING, Lapse(0, 30_000)),
    ],
)
def test_a_lost_machine_is_down_since_its_last_answer(silent: bool, obstacle: ConnectFailure, lapse: Lapse) -> None:
    connection = connection_in(State.CONNECTED)
    connection.handle(events.Closed("no", silent), 100_000)
    connection.handle(failed(obstacle), 130_000)
    (finish,) = connection.handle(events.Monitor(30_000), 130_000)
    assert isinstance(finish, effects.Finish) and finish.result.lapse == lapse

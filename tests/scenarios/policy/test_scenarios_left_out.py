"""An action that cannot happen neither holds up other actions for nothing, nor makes them unsafe."""

from itertools import pairwise

import pytest
from history_cib import DEVICE, FENCING, PLAIN, dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, group, location, pairs
from policy_parts import order

STARTED = entry("start")
REDEFINED = STARTED.replace(PLAIN, "0" * 32)
ABSENT = entry("monitor", 7)
LIVE = {"allow-migrate": "true"}
NO_PROBES = {"enable-startup-probes": "false"}


@pytest.mark.parametrize("cause", ["its storage restarts", "it runs twice"])
def test_a_guest_restarts_with_its_services_after_a_migration_into_it_was_cancelled(cause: str) -> None:
    twice = cause == "it runs twice"
    resources = [dummy("vm", meta={"remote-node": "r1"}), dummy("db"), dummy("disk"), dummy("web", meta=LIVE)]
    disk = history("disk", STARTED if twice else REDEFINED)
    host = state(history("vm", REDEFINED), history("r1", STARTED, agent="remote"), disk, history("web", STARTED))
    other = state(history("web", STARTED if twice else ABSENT))
    guest = state(history("db", STARTED), remote="r1", in_ccm="true")
    places = location("vm", "n1", 1000) + location("disk", "n1", 1000)
    places += location("db", "r1", 1000) + location("web", "r1", 1000)
    cib = text(resources, [host, other, guest], constraints=places + order("disk", "web"), options=NO_PROBES)
    plan = Planned(cib)
    steps = ["stop db on r1", "stop r1", "stop vm", "start vm", "start r1", "start db on r1"]
    assert all(plan.before(*pair) for pair in pairwise(steps))
    assert plan.before("start r1", "start web on r1")


def test_a_service_stops_and_starts_if_its_probe_and_its_migration_need_different_connections() -> None:
    resources = [dummy("r1", agent="remote"), dummy("web", meta=LIVE)]
    leaving = state(history("r1", STARTED, agent="remote"), history("web", ABSENT), transient={"standby": "on"})
    staying = state(history("r1", ABSENT, agent="remote"), history("web", STARTED))
    states = [leaving, staying, state(remote="r1", in_ccm="true")]
    plan = Planned(text(resources, states, constraints=location("web", "r1", 1000)))
    assert plan.transition.contradictions == []
    assert plan.before("migrate_from r1 on n2", "start web on r1")


def test_a_resource_outside_a_loop_of_orderings_restarts_with_what_it_needs() -> None:
    running = state(history("a", REDEFINED), history("b", STARTED), history("c", STARTED))
    orders = order("a", "b") + order("b", "a") + order("a", "c")
    plan = Planned(text([dummy("a"), dummy("b"), dummy("c")], [running], constraints=orders))
    assert all(plan.before(*pair) for pair in pairwise(["stop c", "stop a", "start a", "start c"]))


def test_a_guest_in_a_loop_of_orderings_never_ends_below_its_services() -> None:
    resources = [dummy("vm", meta={"remote-node": "r1"}), dummy("disk"), dummy("db")]
    host = state(history("vm", REDEFINED), history("r1", STARTED, agent="remote"), history("disk", STARTED))
    guest = state(history("db", STARTED), remote="r1", in_ccm="true")
    constraints = location("disk", "n1", 1000) + location("db", "r1", 1000) + order("vm", "disk") + order("disk", "vm")
    plan = Planned(text(resources, [host, guest], constraints=constraints, options=NO_PROBES))
    assert all(plan.before(*pair) for pair in pairwise(["stop db", "stop r1", "stop vm", "start vm", "start db"]))


@pytest.mark.parametrize(
    "arrival", [history("vm", migrating_from="n1"), history("vm", entry("monitor"))], ids=["unseen", "probed"]
)
@pytest.mark.parametrize("related", ["group", "ordering"])
def test_a_service_that_has_arrived_stops_on_its_target_before_what_it_needs_there(related: str, arrival: str) -> None:
    services = [dummy("disk"), dummy("vm", meta=LIVE)]
    sent = entry("migrate_to", call=5, like={"migrate_source": "n1", "migrate_target": "n2"})
    states = [state(history("vm", entry("start", call=1), sent)), state(history("disk", REDEFINED), arrival)]
    constraints = location("disk", "n2", 1000) + (order("disk", "vm") if related == "ordering" else "")
    resources = [group("g", *services)] if related == "group" else services
    plan = Planned(text(resources, states, constraints=constraints, options=NO_PROBES))
    assert all(plan.before(*pair) for pair in pairwise(["stop vm on n2", "stop disk", "start disk", "start vm on n2"]))
    assert plan.before("stop vm on n1", "start vm on n2")


@pytest.mark.parametrize("kind", ["guest", "remote"])
@pytest.mark.parametrize("cause", ["new parameters", "standby"])
def test_a_deleted_service_with_a_fail_count_stops_while_its_connection_changes(kind: str, cause: str) -> None:
    carrier = dummy("vm", meta={"remote-node": "r1"}) if kind == "guest" else dummy("r1", agent="remote")
    connection = history("r1", REDEFINED if cause == "new parameters" else STARTED, agent="remote")
    machine = [history("vm", STARTED)] * (kind == "guest")
    host = state(*machine, connection, transient={"standby": str(cause == "standby")})
    counted = {"fail-count-old#monitor_10000": "1"}
    inside = state(history("old", STARTED), remote="r1", in_ccm="true", transient=counted)
    plan = Planned(text([carrier], [host, state(), inside], options=NO_PROBES))
    assert plan.transition.contradictions == []
    assert plan.before("clear_failcount old", "stop old on r1") and plan.before("stop old on r1", "stop r1 on n1")


@pytest.mark.parametrize("last", [(), (entry("stop"),)], ids=["refreshed", "stopped"])
def test_no_stop_goes_to_an_unconnected_container_whose_host_is_in_maintenance(last: tuple[str, ...]) -> None:
    parts = pairs("meta_attributes", "B", {"target-role": "Stopped"}) + dummy("db")
    bundle = f'<bundle id="B"><docker image="db" replicas="1"/><network control-port="3121"/>{parts}</bundle>'
    container = history("B-docker-0", entry("monitor"), agent="docker").replace("pacemaker", "heartbeat")
    host = state(container, history("B-0", *last, agent="remote"), transient={"maintenance": "true"})
    inside = state(history("db", STARTED), remote="B-0", in_ccm="false")
    plan = Planned(text([bundle, DEVICE], [host, state(), inside], options=FENCING))
    assert [name for name in plan.real if name.startswith(("start db", "stop db"))] == []


def test_a_guest_with_a_surplus_instance_ends_after_the_probe_of_its_unseen_member() -> None:
    resources = [clone("c", group("g", dummy("disk"), dummy("web")), {"clone-max": "1"})]
    resources.append(dummy("vm", meta={"remote-node": "r1"}))
    both = history("disk", STARTED), history("web", STARTED)
    host = state(*both, history("vm", REDEFINED), history("r1", STARTED, agent="remote"))
    guest = state(history("disk"), history("web", STARTED), remote="r1", in_ccm="true")
    plan = Planned(text(resources, [host, guest]))
    assert plan.before("monitor disk:1 on r1", "stop vm on n1")


@pytest.mark.parametrize("failure", ["a stop in the guest", "the monitor of the container"])
def test_a_service_starts_anew_if_the_guest_that_it_leaves_is_reset(failure: str) -> None:
    resources = [dummy("vm", "monitor 10s", meta={"remote-node": "r1"}), dummy("db"), dummy("web", meta=LIVE), DEVICE]
    started = entry("start", call=1)
    inside = failure == "a stop in the guest"
    machine = history("vm", started, entry("monitor", 0 if inside else 1, every=10, call=2))
    host = state(machine, history("r1", STARTED, agent="remote"))
    db = history("db", entry("stop", 1) if inside else STARTED)
    guest = state(db, history("web", STARTED), remote="r1", in_ccm="true")
    cib = text(resources, [host, guest], constraints=location("web", "n1", 1000), options=FENCING | NO_PROBES)
    plan = Planned(cib)
    assert [name for name in plan.real if " web " in name] == ["start web on n1"]
    assert plan.before("stop vm", "start web")

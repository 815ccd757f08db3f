"""The decisions of a running DC come to rest. So do the forecasts, which repeat these decisions."""

import pytest
from history_cib import DEVICE, FENCING, OUTDATED, STORAGE, dummy, entry, history, state, text
from planned import Planned
from policy_cib import NOW, clone, location, pairs

from crm.policy.forecast import until_idle

STARTED = entry("start")
NO_PROBES = {"enable-startup-probes": "false"}
UNIQUE = {"globally-unique": "true", "clone-max": "4", "clone-node-max": "2"}


@pytest.mark.parametrize("attributes", [{}, OUTDATED], ids=["never unfenced", "device has changed"])
def test_a_forecast_unfences_a_node_once(attributes: dict[str, str]) -> None:
    plan = Planned(text([STORAGE, dummy("web")], [state(transient=attributes)], options=FENCING))
    assert "stonith on n1" in plan.real
    assert list(until_idle(plan.cib, plan.transition, NOW)) == []


def crowded(constraints: str = "", failures: dict[str, str] | None = None) -> Planned:
    """Return the plan for four instances, of which two run on n1, and two on the better node n2."""
    first = state(history("ip:0", STARTED), history("ip:2", STARTED))
    second = state(history("ip:1", STARTED), history("ip:3", STARTED), transient=failures or {})
    constraints += location("c", "n1", 100) + location("c", "n2", "INFINITY")
    resources = [clone("c", dummy("ip", meta={"migration-threshold": "1"}), UNIQUE)]
    states = [first, second, state(), state()]
    return Planned(text(resources, states, constraints=constraints, options=NO_PROBES))


def test_instances_of_a_unique_clone_do_not_change_places() -> None:
    assert crowded().real == []


def test_an_instance_that_has_failed_on_its_node_still_leaves_it() -> None:
    assert "stop ip:3 on n2" in crowded(failures={"fail-count-ip:3#monitor_10000": "1"}).real


def test_an_instance_with_a_ban_of_its_own_still_leaves_its_node() -> None:
    assert "stop ip:3 on n2" in crowded(location("ip:3", "n2", "-INFINITY")).real


def test_a_removed_replica_deletes_no_history_of_one_that_stays() -> None:
    """A node in standby keeps the history of the removed connection. So the node of that replica stays known."""
    bundle = f'<bundle id="B"><docker image="web" replicas="1"/><network control-port="3121"/>{dummy("in")}</bundle>'

    def replica(number: int, rc: int) -> str:
        container = history(f"B-docker-{number}", entry("monitor", rc), agent="docker")
        connection = history(f"B-{number}", entry("monitor", rc, container=f"B-docker-{number}"), agent="remote")
        return container.replace("pacemaker", "heartbeat") + connection

    members = [state(replica(0, 0)), state(replica(1, 7), transient={"standby": "on"})]
    staying = state(history("in", STARTED), remote="B-0", in_ccm="true")
    removed = state(history("in", entry("stop")), remote="B-1", in_ccm="false")
    plan = Planned(text([bundle, DEVICE], [*members, staying, removed], options=FENCING))
    assert "delete in on B-0" not in plan.real


def migrated(target: str, outcome: int) -> Planned:
    """Return the plan long after an anonymous instance has left n1 by a live migration, or has tried to."""
    sides = {"migrate_source": "n1", "migrate_target": target}
    sent = entry("migrate_to", outcome, call=5, age=300, like=sides)
    connection = history("r1", STARTED, agent="remote")
    source = state(history("web", sent, entry("stop", call=6, age=200)), connection)
    running = history("web", entry("start", call=2, age=100))
    others = [state(*[running] * (target == "n2")), state(*[running] * (target == "r1"), remote="r1", in_ccm="true")]
    resources = [
        clone("c", dummy("web", meta={"allow-migrate": "true"}), {"clone-max": "1"}),
        dummy("r1", agent="remote"),
    ]
    places = location("c", target, 100) + location("r1", "n1", 100)
    return Planned(text(resources, [source, *others], constraints=places, options=NO_PROBES))


@pytest.mark.parametrize("outcome", [0, 1], ids=["succeeded", "failed"])
@pytest.mark.parametrize("target", ["n2", "r1"])
def test_an_old_migration_of_an_anonymous_instance_has_no_effect(target: str, outcome: int) -> None:
    assert [name for name in migrated(target, outcome).real if " web" in name] == []


def test_an_ordered_clone_with_another_agent_starts_although_an_instance_is_in_maintenance() -> None:
    left_alone = state(history("db", STARTED, agent="Former"), transient={"maintenance": "true"})
    plan = Planned(text([clone("c", dummy("db"), {"ordered": "true"})], [left_alone, state()]))
    assert "start db:1 on n2" in plan.real


def test_a_forecast_fences_a_remote_node_once() -> None:
    failed = history("r1", entry("start", call=1), entry("monitor", 1, every=10, call=2), agent="remote")
    states = [state(failed), state(history("web", STARTED), remote="r1", in_ccm="false")]
    waits = pairs("instance_attributes", "waits", {"reconnect_interval": "1h"})
    connection = f'<primitive id="r1" class="ocf" provider="pacemaker" type="remote">{waits}</primitive>'
    resources = [connection, dummy("web"), DEVICE]
    plan = Planned(text(resources, states, options=FENCING))
    assert "stonith on r1" in plan.real
    later = until_idle(plan.cib, plan.transition, NOW)
    assert [action.key for transition in later for action in transition.synapses if action.task == "stonith"] == []


@pytest.mark.parametrize("options", [{"maintenance-mode": "true"}, {}], ids=["cluster", "node"])
def test_a_storage_device_that_changes_in_maintenance_unfences_its_node_once(options: dict[str, str]) -> None:
    started = history("fencer", entry("start", op_digest="other"), agent="fence_dummy")
    device = started.replace("class='ocf' provider='pacemaker'", "class='stonith'")
    member = state(device, transient=OUTDATED | {"maintenance": str(not options)})
    plan = Planned(text([STORAGE], [member], options=FENCING | options))
    assert "stonith on n1" in plan.real
    assert list(until_idle(plan.cib, plan.transition, NOW)) == []


@pytest.mark.parametrize("name", ["web", "web:0"])
def test_a_forecast_clears_the_expired_fail_count_of_a_former_unique_instance(name: str) -> None:
    failed = entry("monitor", 1, every=10, call=2, age=500, name="last_failure_0")
    counts = {"fail-count-web:0#monitor_10000": "1", "last-failure-web:0#monitor_10000": str(NOW - 500)}
    member = state(history(name, failed, entry("start", call=4)), transient=counts)
    plan = Planned(text([clone("c", dummy("web", meta={"failure-timeout": "10s"}))], [member]))
    assert "clear_failcount web:0 on n1" in plan.real
    assert list(until_idle(plan.cib, plan.transition, NOW)) == []
    assert plan.cib.xpath("//lrm_rsc_op[@rc-code='1']") == []


@pytest.mark.parametrize(("reaction", "starts"), [("standby", False), ("restart", True)])
def test_a_service_in_a_bundle_stays_stopped_if_its_failure_puts_its_node_in_standby(
    reaction: str, starts: bool
) -> None:
    inner = dummy("in", f"monitor 10s on-fail={reaction}")
    bundle = f'<bundle id="B"><docker image="web" replicas="1"/><network control-port="3121"/>{inner}</bundle>'
    container = history("B-docker-0", entry("monitor"), agent="docker").replace("pacemaker", "heartbeat")
    host = state(container, history("B-0", entry("monitor"), agent="remote"))
    failed = history("in", entry("start", call=1), entry("monitor", 1, every=10, call=2))
    plan = Planned(text([bundle], [host, state(failed, remote="B-0", in_ccm="true")]))
    assert ("stop in:0 on B-0" in plan.real, "start in:0 on B-0" in plan.real) == (True, starts)


@pytest.mark.parametrize(("reaction", "starts"), [("stop", False), ("standby", False), ("restart", True)])
def test_the_monitor_of_a_stopped_service_forgives_no_more_than_its_stop(reaction: str, starts: bool) -> None:
    web = dummy("web", f"monitor 10s on-fail={reaction}", "monitor 7s role=Stopped")
    entries = (
        entry("monitor", 1, every=10, call=2),
        entry("stop", call=3),
        entry("monitor", 7, every=7, expected=7, call=4),
    )
    plan = Planned(text([web], [state(history("web", *entries))]))
    assert ("start web on n1" in plan.real) == starts

"""States that clusters reach over time: leftovers of history, roles and failures that a prepared situation rarely
has.
"""

import pytest
from history_cib import DEVICE, FENCING, dummy, entry, history, pending, read, state, text
from planned import Planned, planned
from policy_cib import cib, clone, colocation, group, location, placed, primitive
from policy_parts import NO_PROBES, order, remote

OPTIONS = {"enable-startup-probes": "false"}
STARTED = (entry("start"), entry("monitor", every=10))


def remote_state(name: str, *histories: str) -> str:
    return state(*histories, remote=name, remote_node="true", in_ccm="true")


def expired(expected: int = 0) -> str:
    """Return the entry of a monitor that failed long ago."""
    return entry("monitor", 1, every=10, expected=expected, age=3000, name="last_failure_0")


# --- monitors ---------------------------------------------------------------------------------------------------------


def test_the_stop_of_an_unplaced_resource_ends_its_monitors_without_a_cancel() -> None:
    """The monitor is no longer configured. It would be cancelled if the resource kept running."""
    stays = planned(text([dummy("A")], [state(history("A", *STARTED))], options=OPTIONS))
    assert stays.real == ["cancel=10000 A on n1"]
    leaves = dummy("A", meta={"target-role": "Stopped"})
    assert planned(text([leaves], [state(history("A", *STARTED))], options=OPTIONS)).real == ["stop A on n1"]


def test_a_cancel_on_a_remote_node_waits_for_its_connection() -> None:
    there = remote_state("r", history("A", *STARTED))
    here = state(history("r", entry("start"), agent="remote"))
    managed = text([dummy("r", agent="remote"), dummy("A")], [here, there], options=OPTIONS)
    assert "cancel=10000 A on r" in planned(managed).real
    seen = state(history("r", entry("monitor", every=30), agent="remote"))
    frozen = {**OPTIONS, **FENCING}
    cut_off = text([dummy("r", agent="remote"), dummy("A")], [seen, there], options=frozen, quorate=False)
    assert planned(cut_off).real == ["cancel=30000 r on n1"], "no connection can start without quorum"


def test_an_expired_failure_leaves_a_monitor_that_runs_alone() -> None:
    meta = {"failure-timeout": "60s"}
    entries = (entry("start"), entry("monitor", every=10, age=10), expired())
    monitored = dummy("A", "monitor 10s", meta=meta)
    assert planned(text([monitored], [state(history("A", *entries))], options=OPTIONS)).real == []


def test_an_expired_failure_does_not_keep_a_monitor_of_another_role() -> None:
    """The resource turned out to be promoted, and its only monitor is for the unpromoted role."""
    meta = {"failure-timeout": "60s", "is-managed": "false"}
    entries = (entry("monitor", 8, every=10, expected=8, age=10), expired(expected=8))
    monitored = dummy("A", "monitor 10s", meta=meta, agent="Stateful")
    promoted = state(history("A", *entries, agent="Stateful"))
    assert planned(text([monitored], [promoted], options=OPTIONS)).real == ["cancel=10000 A on n1"]


# --- roles ------------------------------------------------------------------------------------------------------------


def test_a_member_that_loses_its_node_is_stopped_though_the_rest_of_its_group_stays() -> None:
    """The first member is not managed and stays; the second one is banned from that node."""
    both = group("G", dummy("A", agent="Stateful", meta={"is-managed": "false"}), dummy("B", agent="Stateful"))
    promotable = clone("C", both, {"promotable": "true"})
    active = (
        history("A", entry("start"), agent="Stateful"),
        history("B", entry("start"), entry("promote"), agent="Stateful"),
    )
    plan = planned(text([promotable], [state(*active)], options=OPTIONS, constraints=location("B", "n1", "-INFINITY")))
    assert plan.real == ["demote B:0 on n1", "stop B:0 on n1"]


def test_a_clone_that_may_not_be_promoted_counts_as_disabled() -> None:
    limited = clone("C", dummy("A", agent="Stateful"), {"promotable": "true", "target-role": "Unpromoted"})
    assert "Clone Set: C [A] (promotable, disabled):" in read([limited], [state()]).lines


# --- fencing ----------------------------------------------------------------------------------------------------------


def test_removing_the_last_fence_device_does_not_freeze_the_cluster() -> None:
    """It still runs, and can fence until it has stopped."""
    runs = '<lrm_resource id="fencer" class="stonith" type="fence_dummy">' + entry("start").replace("RSC", "fencer")
    plan = planned(text([dummy("A")], [state(f"{runs}</lrm_resource>")], options={**FENCING, **OPTIONS}))
    assert plan.real == ["delete fencer on n1", "start A on n1", "stop fencer on n1"]


# --- inside other resources -------------------------------------------------------------------------------------------


def test_nothing_else_is_probed_in_a_bundle_even_if_a_constraint_names_its_node() -> None:
    bundle = (
        '<bundle id="b"><podman image="i"/><network control-port="3121"/>'
        '<primitive id="in" class="ocf" provider="pacemaker" type="Dummy"/></bundle>'
    )
    container = '<lrm_resource id="b-podman-0" class="ocf" provider="heartbeat" type="podman">'
    running = container + entry("monitor", every=60).replace("RSC", "b-podman-0") + "</lrm_resource>"
    connected = history("b-0", entry("monitor", every=30), agent="remote")
    everywhere = '<rsc_location id="l" rsc="A"><rule id="r" score="5"><expression id="e" attribute="x" operation="not_defined"/></rule></rsc_location>'
    plan = planned(text([bundle, dummy("A")], [state(running, connected)], constraints=everywhere))
    assert [name for name in plan.real if name.startswith("monitor A")] == ["monitor A on n1"]


def test_a_failed_connection_restarts_its_guest_where_it_failed() -> None:
    """Unlike a running resource, the guest is not known to be active on any node yet."""
    guest = dummy("vm", meta={"remote-node": "g"})
    failed = history("g", entry("stop", 1, status=2), agent="remote")
    plan = planned(text([DEVICE, guest], [state(failed)], options=FENCING))
    assert {"stop vm on n1", "start vm on n1", "start g on n1"} <= set(plan.real)


def test_cloned_groups_show_no_operation_that_is_under_way() -> None:
    starting = entry("start", 193, status=-1, call=-1)
    listing = read([clone("C", group("G", dummy("A")))], [state(history("A", starting))])
    assert listing.clone("C") == ["Started: [ n1 ]"]


# --- placing ----------------------------------------------------------------------------------------------------------


def test_instances_with_unmanaged_members_are_placed_after_those_with_fewer() -> None:
    """Each unmanaged member that runs counts as one more place where the instance is active."""
    members = (dummy(name, meta={"is-managed": "false"}) for name in "AB")
    cloned = clone("C", group("G", *members), {"clone-max": "2"})
    both = state(history("A", entry("start")), history("B", entry("start")))
    one = state(history("A", entry("start")))
    order_of_scores = [
        line.split()[1] for line in placed(text([cloned], [both, one])).assignment.score_lines if "group_assign" in line
    ]
    groups = [name for name in order_of_scores if name.startswith("G:")]
    assert list(dict.fromkeys(groups)) == ["G:1", "G:0"]


def test_nothing_is_started_over_an_instance_that_is_blocked() -> None:
    """Instances are anonymous, so a start on that node would touch the blocked instance."""
    monitored = dummy("A", "monitor 10s on-fail=block", agent="Stateful")
    promotable = clone("C", monitored, {"promotable": "true"})
    failed = (entry("start"), entry("monitor", 1, every=10))
    states = [state(history("A", *failed, agent="Stateful")), state()]
    assert planned(text([promotable], states, options=OPTIONS)).real == ["monitor=10000 A:1 on n2", "start A:1 on n2"]
    leaving = {"expected": "down", "in_ccm": "false", "crmd": "offline", "join": "down"}
    assert planned(text([promotable], [states[0], state(like=leaving)], options=OPTIONS)).real == []


def test_an_instance_looks_for_its_partner_on_its_best_node_wherever_it_is_now() -> None:
    """Both nodes are equally good for D. It is first tried on the first node by name, not on its current node."""
    interleaved = {"interleave": "true", "resource-stickiness": "0"}
    base, above = clone("B", primitive("b"), interleaved), clone("D", primitive("d"), interleaved)
    constraints = (colocation("D", "B", "INFINITY"), location("D", "n1", 1), location("D", "n2", 1))
    text_ = cib(base, above, constraints=constraints, nodes=2, active={"n1": ("b",), "n2": ("b", "d")})
    assert placed(text_).all_scores("d:0")[0][1] < 0 <= placed(text_).all_scores("d:0")[0][0]


def test_with_limited_capacity_only_its_containers_make_a_bundle_active() -> None:
    bundle = '<bundle id="b"><podman image="i"/><network ip-range-start="10.0.0.5"/></bundle>'
    address = '<lrm_resource id="b-ip-10.0.0.5" class="ocf" provider="heartbeat" type="IPaddr2">'
    only_address = address + entry("start").replace("RSC", "b-ip-10.0.0.5") + "</lrm_resource>"
    options = {"placement-strategy": "utilization"}
    result = placed(text([bundle, dummy("A")], [state(only_address, history("A", entry("start")))], options=options))
    assert [rsc.id for rsc in result.assignment.resource_order] == ["A", "b"], (
        "an active address alone does not make the bundle active"
    )


def test_a_bundle_connection_may_run_anywhere_in_an_opt_in_cluster() -> None:
    bundle = (
        '<bundle id="b"><podman image="i"/><network control-port="3121"/>'
        '<primitive id="in" class="ocf" provider="pacemaker" type="Dummy"/></bundle>'
    )
    wanted = location("b", "n1", 1)
    result = placed(text([bundle], [state(), state()], options={"symmetric-cluster": "false"}, constraints=wanted))
    assert result.scores("b-0") == (-1_000_000, 10_000, 0), "b-0 itself, n1, n2"


# --- orderings --------------------------------------------------------------------------------------------------------


def test_an_ordering_that_is_optional_and_mandatory_at_once_is_reported() -> None:
    twice = (order("A", "B", "Optional"), order("A", "B").replace('id="', 'id="again-'))
    plan = planned(
        cib(primitive("A", {"target-role": "Stopped"}), primitive("B"), constraints=twice, options=NO_PROBES)
    )
    assert plan.real == [], "both hold: B waits for A"
    assert [(problem.code, problem.id) for problem in plan.transition.problems] == [("ordered-twice", "again-A-then-B")]
    other_way = planned(cib(primitive("A"), primitive("B"), constraints=twice[::-1], options=NO_PROBES))
    assert other_way.transition.problems == [], "the later ordering adds nothing"


# --- what is under way ------------------------------------------------------------------------------------------------


def test_nothing_overtakes_a_pending_start_even_of_an_unmanaged_resource() -> None:
    """The graph cannot wait for an action that it lacks. So later actions are decided when the start has ended."""
    follows = order("A", "B")
    for meta in ({"is-managed": "false"}, {}):
        first = dummy("A", meta=meta)
        starting = text(
            [first, dummy("B")], [state(history("A", pending("start")))], constraints=follows, options=OPTIONS
        )
        plan = planned(starting)
        assert "start B on n1" not in plan.real or plan.before("start A", "start B"), meta
        started = text([first, dummy("B")], [state(history("A", entry("start")))], constraints=follows, options=OPTIONS)
        assert planned(started).real == ["start B on n1"], meta


def test_a_container_that_is_inside_itself_does_not_end_the_decision() -> None:
    """This cannot happen in reality, but a history can claim it. The search for the container's host then leads in a
    circle.
    """
    bundle = (
        '<bundle id="b"><podman image="i" replicas="2" promoted-max="1"/><network ip-range-start="10.0.8.1"/>'
        '<primitive id="inner" class="ocf" provider="pacemaker" type="Stateful"/></bundle>'
    )
    inside = state(history("b-podman-0", entry("monitor", every=60), agent="podman"), remote="b-0")
    plan = planned(text([bundle], [inside], options=FENCING, nodes=0))
    assert not any(name.startswith(("start", "stonith")) for name in plan.real)


# --- what must not be in the way --------------------------------------------------------------------------------------


def test_an_old_failure_of_a_connection_does_not_block_its_container() -> None:
    """The container has stopped since, so nothing has to stop before it starts."""
    bundle = (
        '<bundle id="b"><podman image="i"/><network control-port="3121"/>'
        '<primitive id="in" class="ocf" provider="pacemaker" type="Dummy"/></bundle>'
    )
    failed = history("b-0", entry("monitor", 1, every=30, name="last_failure_0"), agent="remote")
    plan = planned(text([bundle], [state(failed)], options=OPTIONS))
    assert {"start b-podman-0 on n1", "start b-0 on n1", "start in:0 on b-0"} <= set(plan.real)


def test_a_demotion_needs_no_unfencing() -> None:
    """The instance keeps running, so no start has to wait for shared storage."""
    stopped = {"provides": "unfencing", "target-role": "Stopped"}
    device = dummy("F", meta=stopped).replace('class="ocf" provider="pacemaker"', 'class="stonith"')
    database = clone("c", primitive("x", stateful=True), {"promotable": "true", "target-role": "Unpromoted"})
    promoted = state(history("x", entry("start"), entry("promote"), agent="Stateful"))
    assert planned(text([device, database], [promoted], options={**FENCING, **OPTIONS})).real == ["demote x:0 on n1"]


def test_serialized_interleaved_clones_take_turns_on_each_node() -> None:
    """Each instance waits for its partner, whatever is done elsewhere."""
    above = clone("D", primitive("y"), {"interleave": "true"})
    turns = order("C", "D", kind="Serialize")
    plan = planned(cib(clone("C", primitive("x")), above, constraints=(turns,), nodes=2, options=NO_PROBES))
    for number in (0, 1):
        first, then = (plan.action(f"start {name}:{number} on n{number + 1}") for name in "xy")
        assert first in plan.transition.inputs[then.synapse]


def test_a_cloned_group_stays_together_on_a_node_without_a_partner() -> None:
    """The partner runs at the same site, but not on this node. That must not affect a single member."""
    wanted = {"promotable": "true", "interleave": "true"}
    databases = clone("D", group("g", primitive("x", stateful=True), primitive("y", stateful=True)), wanted)
    near = colocation("D", "C", "INFINITY", node_attribute="site")
    sites = {name: {"site": "east"} for name in ("n1", "n2", "n3")}
    few = clone("C", primitive("z"), {"clone-max": "2"})
    found = placed(cib(few, databases, constraints=(near,), attributes=sites))
    assert sorted(found.nodes("D")) == ["n1", "n1", "n2", "n2", "n3", "n3"]


# --- guests that nobody may connect to --------------------------------------------------------------------------------


def with_unconnected_guest(*guest: str, meta: dict[str, str], constraints: str = "", maintenance: bool = False) -> str:
    """Return a cluster in which the guest g runs on n2, and resource A runs on no cluster node."""
    inactive = [history(name, entry("monitor", 7)) for name in ("A", "g")]
    host = state(history("vm", entry("monitor")), *inactive, transient={"maintenance": str(maintenance).lower()})
    states = [state(history("vm", entry("monitor", 7)), *inactive), host, *guest]
    return text([dummy("vm", meta={"remote-node": "g", **meta}), dummy("A")], states, constraints=constraints)


def test_nothing_starts_that_may_run_on_a_guest_whose_host_is_in_maintenance() -> None:
    assert not any("A on" in each for each in planned(with_unconnected_guest(meta={}, maintenance=True)).real)


def test_nothing_starts_that_may_run_on_an_unmanaged_guest() -> None:
    for guest in ((), (remote_state("g", history("A", *STARTED)),)):
        assert not any(
            "A on" in each for each in planned(with_unconnected_guest(*guest, meta={"is-managed": "false"})).real
        )


def test_a_managed_guest_is_probed_before_a_start_elsewhere() -> None:
    plan = planned(with_unconnected_guest(meta={}, constraints=location("A", "n1", 100)))
    assert plan.before("monitor A on g", "start A on n1")


def test_an_unmanaged_guest_delays_nothing_if_it_was_let_go_or_may_not_run_the_resource() -> None:
    unmanaged, let_go = {"is-managed": "false"}, state(remote="g", remote_node="true", in_ccm="false")
    never = '<rsc_location id="never" rsc="A" node="g" score="-INFINITY" resource-discovery="never"/>'
    for each in (
        with_unconnected_guest(let_go, meta=unmanaged),
        with_unconnected_guest(meta=unmanaged, constraints=never),
    ):
        assert "start A on n1" in planned(each).real


@pytest.mark.parametrize("wanted", ["g", "r"], ids=["itself", "a remote node"])
@pytest.mark.parametrize(("standby", "starts"), [("off", ["start vm on n1"]), ("on", [])])
def test_a_guest_with_an_unmanaged_connection_starts_only_on_a_member(
    wanted: str, standby: str, starts: list[str]
) -> None:
    """The guest has ended, and its connection on the node in maintenance has not noticed that yet."""
    absent = history("vm", entry("monitor", 7))
    connections = [history(name, entry("monitor"), agent="remote") for name in ("g", "r")]
    states = [
        state(absent, transient={"standby": standby}),
        state(absent, *connections, transient={"maintenance": "true"}),
        remote_state("g"),
        remote_state("r", absent),
    ]
    resources = [dummy("vm", meta={"remote-node": "g"}), remote("r")]
    plan = Planned(text(resources, states, options=OPTIONS, constraints=location("vm", wanted, 100)))
    assert [each for each in plan.real if each.startswith("start vm")] == starts

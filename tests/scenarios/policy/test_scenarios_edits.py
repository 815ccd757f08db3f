"""An edit reaches every instance that it concerns, with its role, and no other one."""

from itertools import pairwise

import pytest
from history_cib import DEVICE, FENCING, OUTDATED, PLAIN, STORAGE, dummy, entry, history, pending, state, text
from planned import Planned
from policy_cib import clone, group, location

from crm.policy.explain import explain_text

SCORE = {"master-db": "10"}
AFTER_PROMOTION = '<rsc_order id="o" first="ms" first-action="promote" then="web" then-action="start"/>'
BEFORE = '<rsc_order id="below" first="disk" then="ms"/>'


def restarted(cause: str, notify: str, grouped: bool) -> Planned:
    """Return the plan in which a promoted instance on n1 has to restart."""
    inner = dummy("db", agent="Other" if cause == "agent" else "Stateful")
    ms = clone("ms", group("g", inner) if grouped else inner, {"promotable": "true", "notify": notify})
    histories = [
        history("db", entry("promote"), agent="Stateful"),
        history("web", entry("start")),
        history("disk", entry("start", op_digest="other" if cause == "ordering" else PLAIN)),
    ]
    unfenced = cause == "unfencing"
    member = state(*histories, transient=SCORE | (OUTDATED if unfenced else {}))
    resources = [ms, dummy("web"), dummy("disk"), *([STORAGE] if unfenced else [])]
    options = {"enable-startup-probes": "false", **(FENCING if unfenced else {})}
    return Planned(text(resources, [member], options=options, constraints=AFTER_PROMOTION + BEFORE))


@pytest.mark.parametrize("grouped", [False, True], ids=["primitive", "group"])
@pytest.mark.parametrize("notify", ["false", "true"])
@pytest.mark.parametrize("cause", ["agent", "ordering", "unfencing"])
def test_a_promoted_instance_that_restarts_is_promoted_before_others_need_it(
    cause: str, notify: str, grouped: bool
) -> None:
    plan = restarted(cause, notify, grouped)
    assert plan.before("stop web", "demote db:0")
    assert plan.before("start db:0", "promote db:0")
    assert plan.before("promote db:0", "start web")
    told = {each.get_meta("notify_operation") for each in plan.transition.synapses if each.task == "notify"}
    assert ("promote" in told) == (notify == "true")


@pytest.mark.parametrize(("digest", "changes"), [(PLAIN, []), ("other", ["start db:0 on n1", "stop db:0 on n1"])])
def test_a_demoted_instance_restarts_for_new_parameters(digest: str, changes: list[str]) -> None:
    ms = clone("ms", dummy("db", agent="Stateful"), {"promotable": "true"})
    member = state(history("db", entry("demote", op_digest=digest), agent="Stateful"))
    assert Planned(text([ms], [member])).real == changes


@pytest.mark.parametrize("order", [("B-0", "B-1", "B-2"), ("B-2", "B-1", "B-0")])
def test_fewer_replicas_leave_the_remaining_one_alone(order: tuple[str, ...]) -> None:
    bundle = f'<bundle id="B"><docker image="web" replicas="1"/><network control-port="3121"/>{dummy("in")}</bundle>'
    around = [
        history(f"B-docker-{n}", entry("monitor", 0), agent="docker").replace("pacemaker", "heartbeat")
        + history(f"B-{n}", entry("monitor", 0, container=f"B-docker-{n}"), agent="remote")
        for n in range(3)
    ]
    inside = [state(history("in", entry("start")), remote=name, in_ccm="true") for name in order]
    plan = Planned(text([bundle], [state(*around), *inside]))
    assert plan.transition.state.by_id["in:0"].active_nodes == [plan.transition.state.nodes_by_id["b-0"]]
    assert [name for name in plan.real if name.startswith("stop in ")] == ["stop in on B-1", "stop in on B-2"]


@pytest.mark.parametrize(("digest", "mark"), [(None, "true"), ("other", None)], ids=["runs-on", "restarts"])
def test_a_guest_counts_as_gone_only_if_its_container_stops_with_the_connection(
    digest: str | None, mark: str | None
) -> None:
    machine = history("vm", entry("start", op_digest=digest or PLAIN))
    host = state(machine, history("r1", entry("start", op_digest="other"), agent="remote"))
    guest = state(history("A", entry("start")), remote="r1", in_ccm="true")
    resources = [dummy("vm", meta={"remote-node": "r1"}), dummy("A", meta={"resource-stickiness": "100"})]
    plan = Planned(text(resources, [host, guest]))
    assert plan.action("stop r1").get_meta("reconnects") == mark


def test_a_guest_that_migrates_live_does_not_count_as_gone_while_its_connection_restarts() -> None:
    running = history("vm", entry("start")), history("r1", entry("start"), agent="remote"), history("A", entry("start"))
    guest = state(history("B", entry("start")), remote="r1", in_ccm="true")
    live = {"allow-migrate": "true"}
    resources = [dummy("vm", meta={"remote-node": "r1", **live}), dummy("A", meta=live), dummy("B")]
    constraints = location("vm", "n2", 1000) + location("A", "r1", 1000) + location("B", "r1", 1000)
    options = {"enable-startup-probes": "false"}
    cib = text(resources, [state(*running), state(), guest], constraints=constraints, options=options)
    plan = Planned(cib)
    assert plan.before("stop r1", "migrate_to vm")
    assert plan.action("stop r1").get_meta("reconnects") == "true"


@pytest.mark.parametrize("since", [(), (pending("stop"),)], ids=["not-ordered", "under-way"])
def test_a_guest_does_not_count_as_gone_because_its_old_host_cleans_up(since: tuple[str, ...]) -> None:
    ends = {"migrate_source": "n1", "migrate_target": "n2"}
    machine = history("vm", entry("start"), entry("migrate_to", like=ends), *since)
    source = state(machine, history("r1", entry("start"), agent="remote"))
    target = state(history("vm", entry("migrate_from", like=ends)))
    guest = state(history("A", entry("start")), remote="r1", in_ccm="true")
    resources = [dummy("vm", meta={"remote-node": "r1", "allow-migrate": "true"}), dummy("A")]
    options = {"enable-startup-probes": "false"}
    cib = text(resources, [source, target, guest], constraints=location("A", "r1", 1000), options=options)
    plan = Planned(cib)
    assert plan.real == ["monitor=30000 r1 on n2", "start r1 on n2", "stop r1 on n1", "stop vm on n1"]
    assert plan.action("stop r1").get_meta("reconnects") == "true"


def test_an_empty_guest_does_not_count_as_gone_after_a_service_has_migrated_into_it() -> None:
    running = history("vm", entry("start")), history("r1", entry("start"), agent="remote"), history("A", entry("start"))
    live = {"allow-migrate": "true"}
    resources = [dummy("vm", meta={"remote-node": "r1", **live}), dummy("A", meta=live)]
    states = [state(*running), state(), state(remote="r1", in_ccm="true")]
    constraints = location("vm", "n2", 1000) + location("A", "r1", 1000)
    cib = text(resources, states, constraints=constraints, options={"enable-startup-probes": "false"})
    plan = Planned(cib)
    assert plan.before("migrate_from A", "stop r1")
    assert plan.action("stop r1").get_meta("reconnects") == "true"


def test_a_deleted_connection_with_a_failed_start_gets_its_node_fenced() -> None:
    pair = '<nvpair id="expiry" name="failure-timeout" value="600s"/>'
    defaults = f'<rsc_defaults><meta_attributes id="defaults">{pair}</meta_attributes></rsc_defaults>'
    member = state(history("r1", entry("start", 1, status=4), agent="remote"))
    remote = state(history("A", entry("start")), remote="r1", in_ccm="true")
    plan = Planned(text([DEVICE, dummy("A")], [member, remote], options=FENCING, more=defaults))
    assert any(name.startswith("stonith") and "r1" in name for name in plan.real), plan.real


REDEFINED = {"op-digest": "0" * 32}


@pytest.mark.parametrize("probes", ["false", "true"])
@pytest.mark.parametrize("cause", ["moves", "new parameters", "ordering", "migrates", "stays"])
def test_a_service_migrates_only_into_a_guest_that_keeps_running(cause: str, probes: str) -> None:
    guest = dummy("vm", meta={"remote-node": "r1", "allow-migrate": str(cause == "migrates")})
    resources = [guest, dummy("disk"), dummy("web", meta={"allow-migrate": "true"})]
    running = [
        history("vm", entry("start", like=REDEFINED if cause == "new parameters" else None)),
        history("r1", entry("start"), agent="remote"),
        history("disk", entry("start", like=REDEFINED if cause == "ordering" else None)),
        history("web", entry("start")),
    ]
    place = location("vm", "n2" if cause in ("moves", "migrates") else "n1", 1000) + location("disk", "n1", 1000)
    constraints = place + location("web", "r1", 1000) + '<rsc_order id="o" first="disk" then="vm"/>'
    states = [state(*running), state(), state(remote="r1", in_ccm="true")]
    options = {"enable-startup-probes": probes}
    plan = Planned(text(resources, states, constraints=constraints, options=options))
    if cause in ("migrates", "stays"):
        assert any(name.startswith("migrate_from web") for name in plan.real)
    else:
        assert not any(name.startswith("migrate_from web") for name in plan.real)
        assert plan.before("stop r1", "stop vm") and plan.before("start vm", "start r1")
        assert plan.before("start vm", "start web on r1")
        assert "web cannot migrate live: the guest r1 restarts first." in explain_text(plan.cib, "web", None, plan.now)


@pytest.mark.parametrize(
    ("before", "restarts"),
    [
        ("", False),
        (entry("monitor", every=30, call=2), False),
        (entry("monitor", 0, name="last_failure_0", call=2), False),
        (entry("monitor", 1, every=30, name="last_failure_0", call=2), True),
        (entry("start", 1, status=2, name="last_failure_0", call=2), True),
    ],
    ids=["nothing", "a monitor", "found by a probe", "a failed monitor", "a failed start"],
)
def test_a_guest_with_a_stopped_connection_restarts_only_after_a_failure(before: str, restarts: bool) -> None:
    """`remote-node` was removed and is back. A service has run on in the guest meanwhile."""
    connection = history("r1", before, entry("stop", call=3), agent="remote")
    guest = state(history("A", entry("start")), remote="r1", in_ccm="false")
    resources = [DEVICE, dummy("vm", meta={"remote-node": "r1"}), dummy("A")]
    host = state(history("vm", entry("start")), connection)
    plan = Planned(text(resources, [host, guest], options=FENCING))
    assert ("stop vm on n1" in plan.real) == restarts
    assert restarts or ("start r1 on n1" in plan.real and "start A on n1" not in plan.real)


@pytest.mark.parametrize("leaves", ["standby", "shutdown"])
@pytest.mark.parametrize("change", ["parameters", "fixed parameters", "agent", "reloadable parameters", "nothing"])
def test_a_service_with_a_new_definition_does_not_migrate_from_a_node_that_leaves(leaves: str, change: str) -> None:
    digests = {
        "parameters": REDEFINED,
        "fixed parameters": REDEFINED | {"op-force-restart": " x ", "op-restart-digest": "0" * 32},
        "reloadable parameters": REDEFINED | {"op-force-restart": " x ", "op-restart-digest": PLAIN},
    }
    running = history("web", entry("start", like=digests.get(change)), agent="Other" if change == "agent" else "Dummy")
    states = [state(running, transient={leaves: "1"}), state(history("web", entry("monitor", 7)))]
    plan = Planned(text([dummy("web", meta={"allow-migrate": "true"})], states))
    if change in ("nothing", "reloadable parameters"):
        assert plan.before("migrate_to web on n1", "migrate_from web on n2")
    else:
        assert plan.before("stop web on n1", "start web on n2") and "migrate_to web on n1" not in plan.real


@pytest.mark.parametrize("leaves", ["standby", "shutdown", "constraint"])
@pytest.mark.parametrize("way", ["live", "stopped", "with its storage", "not allowed"])
def test_a_service_reloads_before_it_migrates_live(way: str, leaves: str) -> None:
    outdated = REDEFINED | {"op-force-restart": " x ", "op-restart-digest": PLAIN}
    running = [history("web", entry("start", like=outdated)), history("disk", entry("start"))]
    probed = [history(name, entry("monitor", 7)) for name in ("web", "disk")]
    meta = {"allow-migrate": str(way != "not allowed"), "target-role": "Stopped" if way == "stopped" else "Started"}
    constraints = location("web", "n2", 100) + location("disk", "n2", 100)
    constraints += '<rsc_order id="o" first="disk" then="web"/>' if way == "with its storage" else ""
    states = [state(*running, transient={leaves: "1"}), state(*probed)]
    resources = [dummy("web", "monitor 10s", meta=meta), dummy("disk")]
    plan = Planned(text(resources, states, constraints=constraints))
    if way == "live":
        assert plan.before("reload-agent web on n1", "migrate_to web on n1")
        assert leaves != "shutdown" or plan.before("reload-agent web on n1", "do_shutdown on n1")
    else:
        assert "stop web on n1" in plan.real
        assert not [name for name in plan.real if name.startswith(("reload", "migrate"))]


@pytest.mark.parametrize("replaced", [("Other", "Other"), ("Other", "Dummy"), ("Dummy", "Other"), ("Dummy", "Dummy")])
def test_stop_unexpected_starts_the_service_if_it_must_stop_on_its_own_node(replaced: tuple[str, str]) -> None:
    states = [state(history("web", entry("start"), agent=agent)) for agent in replaced]
    web = dummy("web", "monitor 10s", meta={"multiple-active": "stop_unexpected"})
    plan = Planned(text([web], states, constraints=location("web", "n1", 1000)))
    assert "stop web on n2" in plan.real
    assert ("stop web on n1" in plan.real) == ("start web on n1" in plan.real) == (replaced[0] == "Other")


@pytest.mark.parametrize("cause", ["agent", "parameters", "failure"])
@pytest.mark.parametrize("dependent", ["primitive", "group", "clone"])
@pytest.mark.parametrize("depth", [1, 2])
def test_a_restart_reaches_the_services_above_interleaved_clones(depth: int, dependent: str, cause: str) -> None:
    layers = ["base", *(f"layer{number}" for number in range(depth))]
    resources = [clone(f"{name}s", dummy(name), {"interleave": "true"}) for name in layers]
    resources.append(
        {"group": group("top", dummy("web")), "clone": clone("top", dummy("web"))}.get(dependent, dummy("web"))
    )
    chain = [*(f"{name}s" for name in layers), "web" if dependent == "primitive" else "top"]
    constraints = "".join(
        f'<rsc_order id="o-{then}" first="{first}" then="{then}"/>' for first, then in pairwise(chain)
    )
    entries = [entry("start", like=REDEFINED if cause == "parameters" else None)]
    entries += [entry("monitor", 7, every=10, name="last_failure_0")] if cause == "failure" else []
    base = history("base", *entries, agent="Other" if cause == "agent" else "Dummy")
    running = [base, *(history(name, entry("start")) for name in (*layers[1:], "web"))]
    plan = Planned(text(resources, [state(*running)], constraints=constraints))
    web = "web:0" if dependent == "clone" else "web"
    assert plan.before(f"stop {web}", f"stop {layers[-1]}:0")
    assert plan.before(f"start {layers[-1]}:0", f"start {web}")


@pytest.mark.parametrize("change", ["agent", "parameters"])
@pytest.mark.parametrize("kept", ["n1", "n2", "n3"])
def test_the_instance_that_a_smaller_clone_keeps_gets_its_new_definition(kept: str, change: str) -> None:
    started = entry("start", like=REDEFINED if change == "parameters" else None)
    states = [state(history("a", started, agent="Other" if change == "agent" else "Dummy"))] * 3
    resources = [clone("C", dummy("a"), {"clone-max": "1"})]
    plan = Planned(text(resources, states, constraints=location("C", kept, 1000)))
    assert [name.split()[-1] for name in plan.real if name.startswith("start")] == [kept]
    assert sorted(name.split()[-1] for name in plan.real if name.startswith("stop")) == ["n1", "n2", "n3"]


@pytest.mark.parametrize("second", [{}, {"maintenance": "true"}], ids=["online", "maintenance"])
def test_no_instance_deletes_the_history_of_another_one_that_runs(second: dict[str, str]) -> None:
    former = history("a", entry("start"), agent="Other")
    plan = Planned(text([clone("C", dummy("a"))], [state(former), state(former, transient=second)]))
    deletions = [name for name in plan.real if name.startswith("delete")]
    assert deletions == ["delete a:0 on n1", *([] if second else ["delete a:1 on n2"])]
    assert all(plan.before(name.replace("delete", "stop"), name) for name in deletions)


@pytest.mark.parametrize("target", ["n1", "n3"], ids=["one of its nodes", "another node"])
def test_stop_unexpected_starts_the_service_on_a_node_where_it_did_not_run(target: str) -> None:
    running = state(history("web", entry("start")))
    web = dummy("web", "monitor 10s", meta={"multiple-active": "stop_unexpected"})
    states = [running, running, state(history("web", entry("monitor", 7)))]
    plan = Planned(text([web], states, constraints=location("web", target, 1000)))
    assert [name for name in plan.real if name.startswith("start")] == ([] if target == "n1" else ["start web on n3"])
    assert ("stop web on n1" in plan.real) == (target == "n3")


@pytest.mark.parametrize("below", ["restarts", "runs", "is active twice"])
@pytest.mark.parametrize("layout", ["ordering", "same group", "group after", "after a group", "after a clone"])
def test_stop_unexpected_keeps_no_service_running_above_one_that_restarts(layout: str, below: str) -> None:
    web, disk = (dummy(name, meta={"multiple-active": "stop_unexpected"}) for name in ("web", "disk"))
    resources, first, then = {
        "ordering": ([disk, web], "disk", "web"),
        "same group": ([group("G", disk, web)], "", ""),
        "group after": ([disk, group("G", web)], "disk", "G"),
        "after a group": ([group("G", disk), web], "G", "web"),
        "after a clone": ([clone("G", disk, {"clone-max": "1"}), web], "G", "web"),
    }[layout]
    constraints = f'<rsc_order id="o" first="{first}" then="{then}"/>' if first else ""
    constraints += "".join(location(name, "n1", 1000) for name in {first or "G", then or "G"})
    here = history("disk", entry("start", like=REDEFINED if below == "restarts" else None))
    there = history("disk", entry("start") if below == "is active twice" else entry("monitor", 7))
    states = [state(each, history("web", entry("start"))) for each in (here, there)]
    plan = Planned(text(resources, states, constraints=constraints))
    assert "stop web on n2" in plan.real
    assert ("stop web on n1" in plan.real) == ("start web on n1" in plan.real) == (below == "restarts")


@pytest.mark.parametrize("there", ["start", "promote"])
@pytest.mark.parametrize("here", ["start", "promote"])
@pytest.mark.parametrize("grouped", [False, True], ids=["primitive", "group"])
def test_stop_unexpected_leaves_the_instance_promoted_on_its_own_node(grouped: bool, here: str, there: str) -> None:
    db = dummy("db", agent="Stateful", meta={"multiple-active": "stop_unexpected"})
    meta = {"promotable": "true", "globally-unique": "true", "clone-max": "1"}
    ms = clone("ms", group("g", db) if grouped else db, meta)
    score = {"master-db:0": "10"}
    states = [state(history("db:0", entry(last), agent="Stateful"), transient=score) for last in (here, there)]
    plan = Planned(text([ms], states, constraints=location("ms", "n1", 1000)))
    assert "stop db:0 on n2" in plan.real
    assert ("promote db:0 on n1" in plan.real) == (here == "start")
    assert here == "promote" or plan.before("stop db:0 on n2", "promote db:0 on n1")


def test_stop_unexpected_restarts_a_service_with_new_parameters() -> None:
    running = state(history("web", entry("start", like=REDEFINED)))
    web = dummy("web", "monitor 10s", meta={"multiple-active": "stop_unexpected"})
    plan = Planned(text([web], [running, running], constraints=location("web", "n1", 1000)))
    assert plan.before("stop web on n1", "start web on n1")
    assert "start web on n1" in plan.real


@pytest.mark.parametrize("score", ["10", "-1"], ids=["is promoted there", "is not"])
@pytest.mark.parametrize("unique", ["true", "false"])
@pytest.mark.parametrize("last", ["start", "promote"])
def test_only_an_unpromoted_instance_migrates_live(last: str, unique: str, score: str) -> None:
    db = dummy("db", agent="Stateful", meta={"allow-migrate": "true"})
    ms = clone("ms", db, {"promotable": "true", "clone-max": "1", "globally-unique": unique})
    name = "db:0" if unique == "true" else "db"
    states = [
        state(history(name, entry(last), agent="Stateful"), transient={"standby": "on"}),
        state(history(name, entry("monitor", 7), agent="Stateful"), transient={f"master-{name}": score}),
    ]
    plan = Planned(text([ms], states))
    assert ("migrate_to db:0 on n1" in plan.real) == (last == "start")
    assert last == "start" or plan.before("demote db:0 on n1", "stop db:0 on n1")


def test_a_live_migration_waits_for_the_end_of_the_monitor_that_expects_nothing_on_its_target() -> None:
    web = dummy("web", "monitor 7s role=Stopped", meta={"allow-migrate": "true"})
    watched = history("web", entry("monitor", 7), entry("monitor", 7, every=7, expected=7))
    states = [state(history("web", entry("start"))), state(watched)]
    plan = Planned(text([web], states, constraints=location("web", "n2", 100)))
    assert plan.before("cancel=7000 web on n2", "migrate_to web on n1")


def test_a_guest_keeps_its_probes_if_contradictory_orderings_prevent_its_restart() -> None:
    resources = [dummy("disk"), dummy("vm", meta={"remote-node": "r1"}), dummy("new")]
    running = [history("disk", entry("start")), history("vm", entry("start"))]
    states = [state(*running, history("r1", entry("start"), agent="remote")), state(remote="r1", in_ccm="true")]
    pairs = (("new", "disk"), ("disk", "vm"), ("vm", "new"))
    orders = "".join(f'<rsc_order id="{first}-{then}" first="{first}" then="{then}"/>' for first, then in pairs)
    places = location("new", "n1", 1000) + location("disk", "n1", 1000)
    plan = Planned(text(resources, states, constraints=places + orders))
    assert "stop vm on n1" not in plan.real
    assert "monitor new on r1" in plan.real


@pytest.mark.parametrize("related", ["group", "ordering"])
@pytest.mark.parametrize("cause", ["agent", "parameters", "ordering"])
def test_a_guest_restarts_with_its_services_while_a_later_one_moves_in(cause: str, related: str) -> None:
    """The stop of `web` waits for the guest's next connection. That waits for the stop of `db`, which follows `web`."""
    services = [group("g", dummy("db"), dummy("web"))] if related == "group" else [dummy("db"), dummy("web")]
    resources = [*services, dummy("disk"), dummy("vm", meta={"remote-node": "r1"})]
    outdated = entry("start").replace(PLAIN, "0" * 32)
    vm = history(
        "vm", outdated if cause == "parameters" else entry("start"), agent="Old" if cause == "agent" else "Dummy"
    )
    disk = history("disk", outdated if cause == "ordering" else entry("start"))
    host = state(vm, disk, history("r1", entry("start"), agent="remote"), history("web", entry("start")))
    guest = state(history("db", entry("start")), history("web", entry("monitor", 7)), remote="r1", in_ccm="true")
    orders = '<rsc_order id="a" first="disk" then="vm"/>'
    orders += '<rsc_order id="b" first="db" then="web"/>' if related == "ordering" else ""
    places = location("db", "r1", 1000) + location("web", "r1", 1000)
    plan = Planned(text(resources, [host, guest], constraints=places + orders))
    steps = ["stop web on n1", "stop db on r1", "stop vm on n1", "start vm on n1", "start db on r1", "start web on r1"]
    assert all(plan.before(*pair) for pair in pairwise(steps))

"""A running DC stops nothing that a service needs whose own stop has failed."""

import pytest
from history_cib import dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, colocation, group, location

from crm.policy.assign.identity import keep_running_instances
from crm.policy.explain import explain_text

DISK, MIDDLE = dummy("disk"), dummy("middle")
WEB = dummy("web", "stop 0 on-fail=block")
FAILED = history("web", entry("start"), entry("stop", 1))


def order(first: str, then: str, action: str = "start") -> str:
    return f'<rsc_order id="o-{then}" first="{first}" first-action="{action}" then="{then}" then-action="start"/>'


SHAPES = {
    "group": ([group("g", DISK, MIDDLE, WEB)], ""),
    "chain": ([DISK, MIDDLE, WEB], order("disk", "middle") + order("middle", "web")),
    "below a group": ([DISK, group("g", MIDDLE, WEB)], order("disk", "g")),
    "a group below": ([group("g", DISK, MIDDLE), WEB], order("g", "web")),
    "a clone below": ([clone("disks", DISK), group("g", MIDDLE, WEB)], order("disks", "g")),
    "below a clone": ([DISK, clone("webs", group("g", MIDDLE, WEB))], order("disk", "webs")),
    "interleaved": (
        [clone("disks", DISK, {"interleave": "true"}), clone("webs", group("g", MIDDLE, WEB), {"interleave": "true"})],
        order("disks", "webs"),
    ),
}


def planned(shape: str, *, middle: str = "start", web: str = FAILED, quorate: bool = True) -> Planned:
    """Return the plan after n1, where everything runs, has gone into standby."""
    resources, constraints = SHAPES[shape]
    here = state(history("disk", entry("start")), history("middle", entry(middle)), web, transient={"standby": "on"})
    there = state(*(history(name, entry("monitor", 7)) for name in ("disk", "middle", "web")))
    return Planned(text(resources, [here, there], constraints=constraints, quorate=quorate))


def on(node: str, plan: Planned) -> list[str]:
    return [name.removesuffix(f" on {node}").partition(":")[0] for name in plan.real if name.endswith(node)]


@pytest.mark.parametrize(
    ("shape", "middle"),
    [(shape, last) for shape in SHAPES for last in ("start", "stop") if shape != "chain" or last == "start"],
)
def test_nothing_below_the_service_stops_or_starts_elsewhere(shape: str, middle: str) -> None:
    plan = planned(shape, middle=middle)
    assert on("n1", plan) == []
    assert "start disk" not in on("n2", plan)


@pytest.mark.parametrize("shape", SHAPES)
def test_everything_stops_when_the_service_can(shape: str) -> None:
    assert on("n1", planned(shape, web=history("web", entry("start")))) == ["stop disk", "stop middle", "stop web"]


def test_without_quorum_the_storage_stops() -> None:
    assert "stop disk" in on("n1", planned("below a group", quorate=False))


@pytest.mark.parametrize("ticket", ['granted="false"', 'granted="true" standby="true"'])
def test_the_storage_stops_when_another_site_may_start_it(ticket: str) -> None:
    resources, constraints = SHAPES["below a group"]
    constraints += '<rsc_ticket id="t" rsc="disk" ticket="site" loss-policy="stop"/>'
    here = state(history("disk", entry("start")), history("middle", entry("start")), FAILED)
    tickets = f'<tickets><ticket_state id="site" {ticket}/></tickets></status>'
    cib = text(resources, [here], constraints=constraints).replace("</status>", tickets)
    assert "stop disk" in on("n1", Planned(cib))


def test_the_explanation_names_the_stop_that_has_failed() -> None:
    plan = planned("chain")
    said = explain_text(plan.cib, "disk", None, plan.now)
    assert "web" in said and "blocked" in said, said


@pytest.mark.parametrize("cause", ["standby", "a better node"])
def test_the_primary_below_it_stays_promoted_and_no_other_one_is(cause: str) -> None:
    resources = [clone("dbs", dummy("db", agent="Stateful"), {"promotable": "true"}), group("g", MIDDLE, WEB)]
    constraints = order("dbs", "g", "promote")
    standby = {"standby": "on"} if cause == "standby" else {}
    here = state(
        history("db", entry("promote"), agent="Stateful"),
        history("middle", entry("start")),
        FAILED,
        transient={"master-db": "5", **standby},
    )
    probed = (history(name, entry("monitor", 7)) for name in ("middle", "web"))
    there = state(history("db", entry("start"), agent="Stateful"), *probed, transient={"master-db": "100"})
    assert Planned(text(resources, [here, there], constraints=constraints)).real == []


def test_what_it_does_not_need_or_needs_on_another_node_moves() -> None:
    resources = [DISK, MIDDLE, WEB, dummy("other")]
    constraints = order("disk", "middle") + order("middle", "web") + colocation("other", "disk", 1)
    constraints += location("disk", "n2", "-INFINITY") + location("other", "n1", "-INFINITY")
    running = (history(name, entry("start")) for name in ("middle", "other"))
    plan = Planned(
        text(resources, [state(FAILED, *running), state(history("disk", entry("start")))], constraints=constraints),
    )
    assert {"stop other on n1", "stop disk on n2"} <= set(plan.real)
    assert "stop middle on n1" not in plan.real


def test_no_instance_moves_to_the_node_where_another_one_cannot_stop() -> None:
    resources = [clone("webs", group("g", DISK, WEB), {"clone-max": "2"})]
    disk, web = (history(name, entry("start")) for name in ("disk", "web"))
    transition = Planned(text(resources, [state(disk, FAILED), state(disk, web), state()])).transition
    cluster, nodes = transition.state, transition.assignment.node
    held, other = cluster.by_id["disk:0"].index, cluster.by_id["disk:1"].index
    # Capacity or colocations can lead to such an assignment.
    nodes[held], nodes[other] = cluster.nodes_by_name["n3"], cluster.nodes_by_name["n1"]
    keep_running_instances(cluster, transition.assignment)
    assert nodes[other] is not cluster.nodes_by_name["n1"]

"""The engine's own rules end where they would do harm."""

import pytest
from history_cib import dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, group, pairs

from crm.policy.explain import explain_text

MAINTENANCE = {"maintenance": "true"}
NO_PROBES = {"enable-startup-probes": "false"}


def runs(*names: str) -> str:
    return "".join(history(name, entry("start")) for name in names)


def changes(plan: Planned) -> list[str]:
    """Return the starts, stops and changes of role, without the numbers of instances."""
    words = (name.split() for name in plan.real if name.startswith(("start", "stop", "promote", "demote")))
    return sorted(f"{task} {rsc.partition(':')[0]} {node}" for task, rsc, _, node in words)


# --- a node in maintenance --------------------------------------------------------------------------------------------


@pytest.mark.parametrize("order", [1, -1], ids=["last", "first"])
@pytest.mark.parametrize(("task", "rc"), [("start", 1), ("start", 7), ("promote", 1), ("promote", 9)])
def test_a_deleted_instance_that_has_failed_in_maintenance_is_left_alone(task: str, rc: int, order: int) -> None:
    failed = history("web", entry(task), entry("monitor", rc, every=10, expected=8 if task == "promote" else 0))
    nodes = [state(runs("web")), state(failed, transient={**MAINTENANCE, "fail-count-web#monitor_10000": "1"})]
    plan = Planned(text([], nodes[::order]))
    other = "n1" if order == 1 else "n2"
    assert f"stop web on {other}" in plan.real
    assert {name.split()[-1] for name in plan.real} == {other}


def test_no_service_starts_in_a_container_on_a_node_in_maintenance() -> None:
    inner = dummy("web", meta={"target-role": "Stopped"})
    bundle = f'<bundle id="shop"><podman image="i" replicas="2"/><network control-port="3121"/>{inner}</bundle>'
    plan = Planned(text([bundle], [state(), state()], node_attributes={"maintenance": "false"})).next().next()
    plan.cib.findall(".//node[@id='2']//nvpair")[0].set("value", "true")
    plan.cib.findall(".//nvpair[@name='target-role']")[0].set("value", "Started")
    assert changes(plan.next()) == ["start web shop-0"]


# --- a gap in a group -------------------------------------------------------------------------------------------------

SITE = group(
    "g", dummy("disk"), dummy("db", "monitor 10s"), dummy("web"), dummy("report", meta={"is-managed": "false"})
)
SHAPES = pytest.mark.parametrize("site", [SITE, clone("c", SITE)], ids=["group", "clone"])


@SHAPES
@pytest.mark.parametrize("lost", ["ticket", "quorum"])
def test_an_unmanaged_member_behind_a_gap_holds_nothing_that_another_site_may_start(site: str, lost: str) -> None:
    ticket = f'<rsc_ticket id="t" rsc="{"g" if site == SITE else "c"}" ticket="site" loss-policy="stop"/>'
    lack = {"constraints": ticket} if lost == "ticket" else {"quorate": False}
    plan = Planned(text([site], [state(runs("disk", "db", "report"))], options=NO_PROBES, **lack))
    assert changes(plan) == ["stop db n1", "stop disk n1"]


@SHAPES
def test_an_unmanaged_member_behind_a_gap_holds_the_members_on_its_node(site: str) -> None:
    here = state(runs("disk", "db", "report"), transient={"standby": "on"})
    assert changes(Planned(text([site], [here], options=NO_PROBES))) == []


def test_an_unmanaged_member_on_another_node_holds_nothing() -> None:
    failed = history("db", entry("start"), entry("monitor", 1, every=10))
    plan = Planned(text([SITE], [state(runs("disk"), failed), state(runs("report"))], options=NO_PROBES))
    assert {"stop db n1", "start db n2"} <= set(changes(plan))


# --- numbered histories -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("instances", ["1", "2"])
@pytest.mark.parametrize("running", ["db", "db:0"])
@pytest.mark.parametrize("stale", [["db"], ["db:0"], ["db:5"], ["db:0", "db:1"]], ids=" and ".join)
def test_a_probe_of_another_agent_is_replaced(stale: list[str], running: str, instances: str) -> None:
    former = (history(name, entry("monitor", 7), agent="Former") for name in stale)
    plan = Planned(text([clone("c", dummy("db"), {"clone-max": instances})], [state(runs(running)), state(*former)]))
    for _ in range(4):
        assert not [name for name in plan.real if name.endswith("n1")]
        plan = plan.next()
    assert plan.real == []
    assert plan.cib.find("status/node_state[@id='2']//lrm_resource[@type='Dummy']") is not None


# --- kinds of orderings -----------------------------------------------------------------------------------------------

DATABASES = clone("dbs", group("g", dummy("db")), {"promotable": "true", "clone-min": "2"})


def after_two_promotions(kind: str) -> Planned:
    order = f'<rsc_order id="o" first="dbs" first-action="promote" then="app" then-action="start" {kind}/>'
    nodes = [
        state(history("db", entry("promote")), runs("app"), transient={"master-db": "10"}),
        state(runs("db"), transient={"master-db": "5"}),
    ]
    return Planned(text([DATABASES, dummy("app")], nodes, constraints=order, options=NO_PROBES))


@pytest.mark.parametrize("kind", ['kind="Serialize"', 'kind="Optional"', 'score="0"'])
def test_only_a_mandatory_ordering_counts_the_members_of_a_cloned_group(kind: str) -> None:
    assert changes(after_two_promotions(kind)) == []


def test_why_names_the_minimum_of_a_mandatory_ordering() -> None:
    plan = after_two_promotions('kind="Mandatory"')
    assert changes(plan) == ["stop app n1"]
    assert "it needs 2 of g:0 and g:1, and too few can be promoted" in explain_text(plan.cib, "app", None, plan.now)


# --- starts that cannot run -------------------------------------------------------------------------------------------


@pytest.mark.parametrize("then", [dummy("mail"), group("mails", dummy("mail")), clone("mails", dummy("mail"))])
def test_nothing_restarts_after_a_bundle_in_which_a_replica_only_stops(then: str) -> None:
    bundle = '<bundle id="shop"><podman image="i" replicas="2"/><network ip-range-start="192.0.2.10"/></bundle>'
    order = f'<rsc_order id="o" first="shop" then="{"mails" if "mails" in then else "mail"}"/>'
    sticky = f"<rsc_defaults>{pairs('meta_attributes', 'd', {'resource-stickiness': '1'})}</rsc_defaults>"
    cib = text([bundle, then], [state(transient={"mark": "INFINITY"})] * 2, constraints=order, more=sticky)
    plan = Planned(cib).next()
    for pair in plan.cib.iterfind("status//nvpair[@name='mark']"):
        pair.set("name", "fail-count-shop-ip-192.0.2.11#start_0")
    assert [each.split()[:2] for each in changes(plan.next())] == [
        ["stop", "shop-ip-192.0.2.11"],
        ["stop", "shop-podman-1"],
    ]

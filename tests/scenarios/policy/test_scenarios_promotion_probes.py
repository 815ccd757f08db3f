"""A promotion waits for every probe that may find a promoted instance, whatever that probe waits for."""

import pytest
from history_cib import FENCING, dummy, entry, history, state, text
from planned import Planned
from policy_cib import NOW, clone, group, location, parsed
from policy_parts import order, remote

from crm.policy.explain import explain_text

PROMOTABLE = {"promotable": "true"}
DB = dummy("db", agent="Stateful")
STORAGE = (
    '<primitive id="storage" class="stonith" type="fence_scsi"><meta_attributes id="s">'
    '<nvpair id="s1" name="provides" value="unfencing"/></meta_attributes></primitive>'
)
GUEST = dummy("vm", meta={"remote-node": "g", "is-managed": "false"})


def running(name: str = "db") -> str:
    return history(name, entry("start"), agent="Stateful")


def candidate(*others: str) -> str:
    """Return the state of a node whose instance runs and is ready for promotion."""
    return state(running(), *others, transient={"master-db": "10", "#node-unfenced": "1"})


def test_a_promotion_waits_for_the_probes() -> None:
    cib = text([clone("C", DB, PROMOTABLE)], [candidate(), state()], constraints=location("C", "n2", "-INFINITY"))
    assert Planned(cib).before("monitor db:0 on n2", "promote db:0")


def probes_before_promotion(cib: str, promoted: str = "db:0") -> list[str]:
    """Return the nodes whose probes end before the promotion begins."""
    plan = Planned(cib)
    assert not plan.transition.plan.unreachable
    probes = [name for name in plan.real if name.startswith("monitor db")]
    return sorted(name.partition(" on ")[2] for name in probes if plan.before(name, f"promote {promoted}"))


@pytest.mark.parametrize("child", [DB, group("G", DB)], ids=["primitive", "group"])
def test_a_promotion_waits_for_a_probe_that_waits_for_unfencing(child: str) -> None:
    resources = [STORAGE, clone("C", child, PROMOTABLE)]
    cib = text(resources, [candidate(), state()], options=FENCING, constraints=location("C", "n2", "-INFINITY"))
    assert probes_before_promotion(cib) == ["n2"]


@pytest.mark.parametrize(("fenced", "awaited"), [("0", ["r"]), ("1", [])])
def test_a_promotion_waits_for_a_remote_node_unless_it_is_off(fenced: str, awaited: list[str]) -> None:
    states = [candidate(), state(remote="r", remote_node="true", in_ccm="false", node_fenced=fenced)]
    cib = text([remote("r"), clone("C", DB, PROMOTABLE)], states, constraints=location("C", "r", "-INFINITY"))
    assert probes_before_promotion(cib) == awaited


def test_a_promotion_does_not_wait_for_a_remote_node_that_needs_it() -> None:
    constraints = order("C", "r", first_action="promote", then_action="start") + location("C", "r", "-INFINITY")
    cib = text([remote("r"), clone("C", DB, PROMOTABLE)], [candidate()], constraints=constraints)
    assert probes_before_promotion(cib) == []


def test_nothing_is_promoted_while_a_guest_in_maintenance_cannot_be_probed() -> None:
    cib = text([GUEST, clone("C", DB, PROMOTABLE)], [candidate(history("vm", entry("start")))])
    assert "promote db:0 on n1" not in Planned(cib).real


def test_the_explanation_names_the_guest_that_holds_a_promotion() -> None:
    cib = text([GUEST, clone("C", DB, PROMOTABLE)], [candidate(history("vm", entry("start")))])
    assert "whether it is active on g is not known" in explain_text(parsed(cib), "C", None, NOW)


def test_failed_instances_that_exchange_their_nodes_keep_the_scores_of_these_nodes() -> None:
    """An agent that sets the same score again causes no further decision."""
    failed = history("db", entry("monitor", rc=1), agent="Stateful")
    states = [state(failed, transient={"master-db": "10"})] * 2
    cib = text([clone("C", DB, PROMOTABLE)], states, constraints=location("C", "n2", "INFINITY"))
    assert {"stop db:0 on n1", "start db:0 on n2"} <= set(Planned(cib).real)
    assert "promote db:0 on n2" in Planned(cib).real


@pytest.mark.parametrize("child", [DB, group("G", DB)], ids=["primitive", "group"])
def test_the_first_promotion_waits_for_all_probes_through_its_start(child: str) -> None:
    states = [state(transient={"master-db": "10"}), state()]
    cib = text([clone("C", child, PROMOTABLE)], states, constraints=location("C", "n2", "-INFINITY"))
    assert probes_before_promotion(cib) == ["n1", "n2"]

"""A running DC asks for no fencing or unfencing that cannot help."""

import pytest
from history_cib import DEVICE, FENCING, OFFLINE, OUTDATED, STORAGE, dummy, entry, history, pending, state, text
from planned import Planned

from crm.api.status_answer import StatusAnswer
from crm.health.status import notices

CONNECTION = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'
SERVING = state(history("A", entry("start")), remote="r1", in_ccm="true")
STANDBY, MAINTENANCE = {"standby": "on"}, {"maintenance": "true"}
LOST = {**OFFLINE, "expected": "member"}


def planned(*states: str, device: str = DEVICE) -> Planned:
    return Planned(text([dummy("A"), CONNECTION, device], states, options=FENCING))


def fencings(plan: Planned) -> dict[str, str]:
    """Return the fencing action of each node that has one."""
    found = (each for each in plan.transition.synapses if each.task == "stonith")
    return {each.node.name: each.get_meta("stonith_action") or "" for each in found if each.node is not None}


def connection(*entries: str) -> str:
    return history("r1", *entries, agent="remote")


@pytest.mark.parametrize("modes", [(STANDBY, STANDBY), (STANDBY, MAINTENANCE), (MAINTENANCE, MAINTENANCE)])
def test_a_remote_node_waits_while_no_member_may_connect(modes: tuple[dict[str, str], ...]) -> None:
    members = [state(connection(entry("monitor", 7)), transient=mode) for mode in modes]
    plan = planned(*members, SERVING)
    assert fencings(plan) == {}
    assert not [name for name in plan.real if name.startswith(("start", "stop"))]


def test_the_status_announces_no_fencing_for_such_a_node() -> None:
    plan = planned(state(connection(entry("monitor", 7)), transient=STANDBY), SERVING)
    found = notices.read(plan.transition.state, StatusAnswer.decode({"dc": "n1"}), quorate=True, live=True)
    said = [each.cause for each in found if each.subject == "r1"]
    assert said == ["No member may connect to r1: all are in standby or in maintenance."]


def test_only_the_lost_holder_is_fenced_if_the_other_member_is_in_standby() -> None:
    plan = planned(state(transient=STANDBY), state(connection(entry("start")), like=LOST), SERVING)
    assert fencings(plan) == {"n2": "reboot"}


def test_a_member_connects_again_when_its_standby_ends() -> None:
    plan = planned(state(connection(entry("monitor", 7))), state(transient=STANDBY), SERVING)
    assert fencings(plan) == {}
    assert "start r1 on n1" in plan.real


@pytest.mark.parametrize("policy", ["stop", "fence", "freeze"])
@pytest.mark.parametrize("granted", ["true", "false"])
def test_a_lost_ticket_is_a_reason_to_fence_unless_it_freezes(policy: str, granted: str) -> None:
    ticket = f'<rsc_ticket id="t" rsc="A" ticket="site" loss-policy="{policy}"/>'
    states = [state(connection(entry("monitor", 7)), transient=STANDBY), SERVING]
    cib = text([dummy("A"), CONNECTION, DEVICE], states, options=FENCING, constraints=ticket)
    cib = cib.replace("</status>", f'<tickets><ticket_state id="site" granted="{granted}"/></tickets></status>')
    assert fencings(Planned(cib)) == ({} if granted == "true" or policy == "freeze" else {"r1": "reboot"})


BANNED = '<rsc_location id="ban" rsc="r1" node="n1" score="-INFINITY"/>'
STOPPED = '<meta_attributes id="m"><nvpair id="m-r" name="target-role" value="Stopped"/></meta_attributes>'
NO_PLACE = {
    "banned": (CONNECTION, BANNED),
    "stopped": (CONNECTION.replace("/>", f">{STOPPED}</primitive>"), ""),
    "needs a ticket": (CONNECTION, '<rsc_ticket id="t" rsc="r1" ticket="site"/>'),
}


@pytest.mark.parametrize("probing", [False, True])
@pytest.mark.parametrize("why", NO_PLACE)
def test_a_refreshed_connection_is_looked_for_before_its_node_is_fenced(why: str, probing: bool) -> None:
    resource, constraints = NO_PLACE[why]
    states = [state(connection(pending("monitor", expected=7)) if probing else connection()), SERVING]
    plan = Planned(text([dummy("A"), resource, DEVICE], states, options=FENCING, constraints=constraints))
    (fence,) = (each for each in plan.transition.synapses if each.task == "stonith")
    assert plan.action("monitor r1 on n1") in plan.transition.inputs[fence.synapse]


def test_the_fencing_waits_for_no_ordinary_probe_of_the_connection() -> None:
    cib = text([dummy("A"), CONNECTION, DEVICE], [state(), SERVING], options=FENCING, constraints=BANNED)
    plan = Planned(cib)
    (fence,) = (each for each in plan.transition.synapses if each.task == "stonith")
    assert "monitor r1 on n1" in plan.real
    assert plan.transition.inputs[fence.synapse] == []


def test_a_failed_connection_is_still_a_reason_to_fence() -> None:
    failed = connection(entry("start"), entry("monitor", 1, every=30))
    assert fencings(planned(state(failed, transient=STANDBY), SERVING)) == {"r1": "reboot"}


def test_a_failed_stop_is_still_a_reason_to_fence() -> None:
    stuck = state(history("A", entry("start"), entry("stop", 1)), remote="r1", in_ccm="true")
    assert fencings(planned(state(connection(entry("start")), transient=STANDBY), stuck)) == {"r1": "reboot"}


def test_a_changed_device_unfences_only_the_nodes_that_are_there() -> None:
    plan = planned(state(transient=OUTDATED), state(transient=OUTDATED, like=OFFLINE), device=STORAGE)
    assert fencings(plan).get("n1") == "on"
    assert "n2" not in fencings(plan)


def test_a_changed_device_does_not_switch_off_a_remote_node_that_gets_a_new_connection() -> None:
    machine = state(history("A", entry("start")), remote="r1", in_ccm="true", transient=OUTDATED)
    plan = planned(state(connection(entry("monitor", 7))), machine, device=STORAGE)
    assert not [each for each in plan.transition.synapses if each.key == "stonith-r1-reboot"]


def test_a_removed_guest_stops_in_order_although_only_a_later_node_knows_its_machine() -> None:
    other = state(connection(entry("monitor", 7, container="vm")))
    host = state(history("vm", entry("start")), connection(entry("start", container="vm")))
    plan = Planned(text([dummy("A"), DEVICE], [other, host, SERVING], options=FENCING))
    assert fencings(plan) == {}
    assert plan.before("stop A on r1", "stop vm on n2")


@pytest.mark.parametrize(("provides", "expected"), [("nothing", {}), ("unfencing", {"n1": "on"})])
def test_only_a_changed_storage_device_restarts_the_services(provides: str, expected: dict[str, str]) -> None:
    meta = f'<meta_attributes id="m"><nvpair id="m1" name="provides" value="{provides}"/></meta_attributes>'
    edited = f'<primitive id="edited" class="stonith" type="fence_ipmilan">{meta}</primitive>'
    outdated = history("edited", entry("start", op_digest="other"), agent="fence_ipmilan")
    outdated = outdated.replace("class='ocf' provider='pacemaker'", "class='stonith'")
    member = state(outdated, history("A", entry("start")), transient={"#node-unfenced": "1"})
    plan = Planned(text([dummy("A"), STORAGE, edited], [member], options=FENCING))
    assert fencings(plan) == expected
    assert "stop edited on n1" in plan.real
    assert ("stop A on n1" in plan.real) == bool(expected)

"""The connection to a removed remote node stays while a later stop of a service needs it."""

from collections.abc import Mapping

import pytest
from history_cib import DEVICE, FENCING, dummy, entry, history, state, text
from planned import Planned
from policy_cib import location

UNMANAGED = {"is-managed": "false"}
LEFT_ALONE = pytest.mark.parametrize("meta", [UNMANAGED, {"maintenance": "true"}], ids=["unmanaged", "maintenance"])
KINDS = pytest.mark.parametrize("guest", [True, False], ids=["guest", "machine"])


def planned(
    meta: Mapping[str, str],
    *,
    guest: bool,
    vm: str = dummy("vm"),
    constraints: str = location("vm", "n1", 100),
    member: Mapping[str, str] | None = None,
    remote: Mapping[str, str] | None = None,
) -> Planned:
    """Return the plan after r1 was removed. A and B run there, and A has these meta-attributes."""
    connected = entry("start", container="vm") if guest else entry("start")
    states = [
        state(history("vm", entry("start")), history("r1", connected, agent="remote"), transient=member),
        state(),
        state(history("A", entry("start")), history("B", entry("start")), remote="r1", in_ccm="true", transient=remote),
    ]
    resources = [dummy("A", meta=meta), dummy("B"), vm, DEVICE]
    return Planned(text(resources, states, options=FENCING, constraints=constraints))


def endings(plan: Planned) -> list[str]:
    return [name for name in plan.real if name.startswith(("stop", "stonith", "delete r1"))]


@KINDS
@LEFT_ALONE
def test_only_the_managed_services_leave(meta: dict[str, str], guest: bool) -> None:
    assert endings(planned(meta, guest=guest)) == ["stop B on r1"]


@KINDS
def test_the_connection_ends_after_the_service_is_managed_again(guest: bool) -> None:
    plan = planned({}, guest=guest)
    assert endings(plan) == ["delete r1 on n1", "stop A on r1", "stop B on r1", "stop r1 on n1"]
    assert plan.before("stop A on r1", "stop r1 on n1")


@KINDS
@pytest.mark.parametrize("leaving", [{"standby": "on"}, {"shutdown": "1"}], ids=["standby", "shutdown"])
def test_the_connection_does_not_hold_its_member(leaving: dict[str, str], guest: bool) -> None:
    assert {"stop r1 on n1", "stop vm on n1"} <= set(endings(planned(UNMANAGED, guest=guest, member=leaving)))


@pytest.mark.parametrize("cause", ["stopped", "removed", "moved", "new parameters"])
def test_the_connection_does_not_hold_its_container(cause: str) -> None:
    vm = {
        "stopped": dummy("vm", meta={"target-role": "Stopped"}),
        "removed": "",
        "new parameters": dummy("vm", parameters="fake=new"),
    }.get(cause, dummy("vm"))
    place = "" if cause == "removed" else location("vm", "n2" if cause == "moved" else "n1", 100)
    plan = planned(UNMANAGED, guest=True, vm=vm, constraints=place)
    assert plan.before("stop B on r1", "stop r1 on n1")
    assert plan.before("stop r1 on n1", "stop vm on n1")


def test_the_container_does_not_move_to_a_remote_node_while_it_has_a_guest() -> None:
    connections = (
        history("r1", entry("start", container="vm"), agent="remote"),
        history("r2", entry("start"), agent="remote"),
    )
    states = [
        state(history("vm", entry("start")), *connections),
        state(history("A", entry("start")), remote="r1", in_ccm="true"),
        state(remote="r2", in_ccm="true"),
    ]
    resources = [dummy("A", meta=UNMANAGED), dummy("vm"), dummy("r2", agent="remote"), DEVICE]
    plan = Planned(text(resources, states, options=FENCING, constraints=location("vm", "r2", 100)))
    assert endings(plan) == []


@KINDS
def test_a_node_in_maintenance_is_let_go_with_its_services(guest: bool) -> None:
    assert "stop r1 on n1" in endings(planned(UNMANAGED, guest=guest, remote={"maintenance": "true"}))
    assert "stop B on r1" not in endings(planned(UNMANAGED, guest=guest, remote={"maintenance": "true"}))


@pytest.mark.parametrize("meta", [UNMANAGED, {}], ids=["unmanaged", "managed again"])
def test_the_history_of_a_removed_container_shows_that_its_guest_is_off(meta: dict[str, str]) -> None:
    host = state(history("vm", entry("stop")), history("r1", entry("stop", container="vm"), agent="remote"))
    guest = state(history("A", entry("start")), remote="r1", in_ccm="false")
    plan = Planned(text([dummy("A", meta=meta), DEVICE], [host, guest], options=FENCING))
    assert not [name for name in plan.real if name.startswith(("delete", "stonith"))]
    assert ("start A on n1" in plan.real) == (not meta)

"""A resource whose history was deleted while it ran does not start elsewhere before somebody has looked for it."""

from __future__ import annotations

import pytest
from history_cib import DEVICE, FENCING, dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, group, location

SERVICES = pytest.mark.parametrize(
    "service",
    [dummy("A"), group("G", dummy("A")), clone("C", dummy("A"), {"clone-max": "1"})],
    ids=["primitive", "member", "instance"],
)
WAITING = entry("monitor", 193, every=10, status=-1)
FORGOTTEN = pytest.mark.parametrize("entries", [(), (WAITING,)], ids=["empty", "with-a-pending-monitor"])
STOPPED = history("A", entry("monitor", 7))


def starts(plan: Planned) -> list[str]:
    return [name for name in plan.real if name.startswith("start A")]


@SERVICES
@FORGOTTEN
def test_a_member_is_probed_first_although_startup_probes_are_off(service: str, entries: tuple[str, ...]) -> None:
    states = [state(STOPPED), state(history("A", *entries))]
    top = service.split('"')[1]
    cib = text([service], states, options={"enable-startup-probes": "false"}, constraints=location(top, "n1", "100"))
    plan = Planned(cib, for_dc=True)
    (probe,) = (name for name in plan.real if name.startswith("monitor A") and name.endswith("n2"))
    assert starts(plan)
    assert all(plan.before(probe, start) for start in starts(plan))


def without_connection(service: str, entries: tuple[str, ...], in_ccm: str) -> Planned:
    """Return the plan when r1 is in maintenance, and no member is connected to it."""
    connection = (
        '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"><meta_attributes id="m">'
        '<nvpair id="m1" name="maintenance" value="true"/></meta_attributes></primitive>'
    )
    member = state(STOPPED, history("r1", entry("monitor", 7), agent="remote"))
    machine = state(history("A", *entries), remote="r1", in_ccm=in_ccm)
    return Planned(text([service, connection, DEVICE], [member, member, machine], options=FENCING), for_dc=True)


@SERVICES
@FORGOTTEN
def test_it_may_still_run_on_a_remote_node_that_nobody_can_ask(service: str, entries: tuple[str, ...]) -> None:
    assert starts(without_connection(service, entries, "true")) == starts(
        without_connection(service, (entry("start"),), "true")
    )
    assert starts(without_connection(service, entries, "true")) == []


@SERVICES
def test_a_remote_node_that_was_let_go_holds_nothing_up(service: str) -> None:
    assert starts(without_connection(service, (), "false"))


@SERVICES
def test_a_refresh_fences_no_remote_node_whose_connection_may_not_start(service: str) -> None:
    """Seed 2940004472: the forgotten service counted as active, and nobody could stop it."""
    connection = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'
    states = [state(), state(), state(history("A"), remote="r1", in_ccm="true")]
    bans = location("r1", "n1", "-INFINITY") + location("r1", "n2", "-INFINITY")
    plan = Planned(text([service, connection, DEVICE], states, options=FENCING, constraints=bans), for_dc=True)
    assert not [name for name in plan.real if name.startswith("stonith")]

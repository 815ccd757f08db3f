"""A resource whose history was deleted while it ran does not start elsewhere before somebody has looked for it."""

import re

import pytest
from history_cib import DEVICE, FENCING, OFFLINE, OUTDATED, STORAGE, dummy, entry, history, pending, state, text
from planned import Planned
from policy_cib import clone, group, location, pairs

SERVICES = pytest.mark.parametrize(
    "service",
    [dummy("A"), group("G", dummy("A")), clone("C", dummy("A"), {"clone-max": "1"})],
    ids=["primitive", "member", "instance"],
)
WAITING = entry("monitor", 193, every=10, status=-1)
EXPIRED = entry("monitor", 1, status=4, age=600, name="last_failure_0")
FORGOTTEN = pytest.mark.parametrize(
    "entries",
    [(), (WAITING,), (pending("monitor"),), (EXPIRED,)],
    ids=["empty", "pending-monitor", "pending-probe", "expired-failure"],
)
EXPIRY = '<rsc_defaults><meta_attributes id="d"><nvpair id="d1" name="failure-timeout" value="10s"/></meta_attributes></rsc_defaults>'
CONNECTION = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote">{}</primitive>'
NOT_CONNECTED = history("r1", entry("monitor", 7), agent="remote")
STOPPED = history("A", entry("monitor", 7))


def starts(plan: Planned) -> list[str]:
    return [name for name in plan.real if name.startswith("start A")]


def assert_probed_first(plan: Planned, node: str) -> None:
    (probe,) = (name for name in plan.real if name.startswith("monitor A") and name.endswith(node))
    assert starts(plan)
    assert all(plan.before(probe, start) for start in starts(plan))


def fencings(plan: Planned) -> list[str]:
    return [name for name in plan.real if name.startswith("stonith")]


@SERVICES
@pytest.mark.parametrize("entries", [(), (WAITING,)], ids=["empty", "pending-monitor"])
def test_a_member_is_probed_first_although_startup_probes_are_off(service: str, entries: tuple[str, ...]) -> None:
    states = [state(STOPPED), state(history("A", *entries))]
    top = service.split('"')[1]
    cib = text([service], states, options={"enable-startup-probes": "false"}, constraints=location(top, "n1", "100"))
    assert_probed_first(Planned(cib), "n2")


@SERVICES
@pytest.mark.parametrize(("node", "discovery"), [("n2", "never"), ("n1", "exclusive")])
def test_a_member_is_probed_first_although_discovery_is_limited(service: str, node: str, discovery: str) -> None:
    top = service.split('"')[1]
    limit = f'<rsc_location id="l" rsc="{top}" node="{node}" score="0" resource-discovery="{discovery}"/>'
    states = [state(STOPPED), state(history("A"))]
    assert_probed_first(Planned(text([service], states, constraints=limit)), "n2")


@SERVICES
def test_a_remote_node_is_probed_first_although_its_discovery_is_off(service: str) -> None:
    holder = state(STOPPED, history("r1", entry("start"), agent="remote"))
    machine = state(history("A"), remote="r1", in_ccm="true", transient={"resource-discovery-enabled": "false"})
    cib = text([service, CONNECTION.format(""), DEVICE], [holder, machine], options=FENCING)
    assert_probed_first(Planned(cib), "r1")


def test_a_guest_is_probed_for_a_resource_that_has_become_a_guest_itself() -> None:
    """Seed 2940007191: a guest cannot contain a guest, so nobody looked for this resource there."""
    outer = dummy("vm", meta={"remote-node": "r1"})
    host = state(STOPPED, history("vm", entry("start")), history("r1", entry("start"), agent="remote"))
    cib = text([outer, dummy("A", meta={"remote-node": "r2"})], [host, state(history("A"), remote="r1", in_ccm="true")])
    assert_probed_first(Planned(cib), "r1")


UNCONNECTED = pytest.mark.parametrize(
    ("meta", "bans"),
    [
        ({"maintenance": "true"}, ""),
        ({"is-managed": "false"}, ""),
        ({"target-role": "Stopped"}, ""),
        ({}, location("r1", "n1", "-INFINITY") + location("r1", "n2", "-INFINITY")),
        ({}, '<rsc_order id="o" first="tunnel" then="r1"/>'),
    ],
    ids=["in-maintenance", "unmanaged", "disabled", "banned", "after-a-stopped-resource"],
)


def without_connection(
    services: list[str], there: str, meta: dict[str, str], bans: str, in_ccm: str = "true", here: str = STOPPED
) -> Planned:
    """Return the plan when no member is connected to r1, and none may connect. `there`: the history on r1."""
    connection = CONNECTION.format(pairs("meta_attributes", "m", meta))
    states = [state(here, NOT_CONNECTED), state(here, NOT_CONNECTED), state(there, remote="r1", in_ccm=in_ccm)]
    tunnel = dummy("tunnel", meta={"target-role": "Stopped"})
    cib = text([*services, tunnel, connection, DEVICE], states, options=FENCING, constraints=bans, more=EXPIRY)
    return Planned(cib)


@SERVICES
@FORGOTTEN
@UNCONNECTED
def test_it_waits_for_a_remote_node_that_nobody_can_ask(
    service: str, entries: tuple[str, ...], meta: dict[str, str], bans: str
) -> None:
    plan = without_connection([service, dummy("B")], history("A", *entries), meta, bans + location("B", "n1", 1))
    assert starts(plan) == []
    assert fencings(plan) == []
    assert [name for name in plan.real if name.startswith("start B")]


@SERVICES
def test_it_waits_if_the_holder_has_left_in_maintenance(service: str) -> None:
    """Seed 2951001129: the history says that the connection is active on a member that is gone."""
    gone = state(history("r1", entry("start"), agent="remote"), transient={"maintenance": "true"}, like=OFFLINE)
    states = [state(STOPPED, NOT_CONNECTED), gone, state(history("A"), remote="r1", in_ccm="true")]
    assert starts(Planned(text([service, CONNECTION.format(""), DEVICE], states, options=FENCING))) == []


@UNCONNECTED
def test_a_clone_does_not_grow_beside_an_unseen_instance(meta: dict[str, str], bans: str) -> None:
    connection = CONNECTION.format(pairs("meta_attributes", "m", meta))
    services = [clone("C", dummy("A"), {"clone-max": "2"}), dummy("tunnel", meta={"target-role": "Stopped"})]
    members = [state(history("A", entry("start")), NOT_CONNECTED), state(STOPPED, NOT_CONNECTED)]
    states = [*members, state(history("A"), remote="r1", in_ccm="true")]
    cib = text([*services, connection, DEVICE], states, options=FENCING, constraints=bans)
    assert starts(Planned(cib)) == []


@UNCONNECTED
def test_no_instance_is_promoted_beside_an_unseen_one(meta: dict[str, str], bans: str) -> None:
    service = clone("C", dummy("A", agent="Stateful"), {"promotable": "true"})
    bans += '<rsc_location id="p" rsc="C" role="Promoted" node="n1" score="100"/>'
    running = history("A", entry("start"), agent="Stateful")

    def promotions(there: str) -> list[str]:
        plan = without_connection([service], there, meta, bans, here=running)
        return [name for name in plan.real if name.startswith("promote")]

    assert promotions(history("A", entry("monitor", 7), agent="Stateful"))
    assert promotions(history("A", agent="Stateful")) == []


@SERVICES
@UNCONNECTED
def test_a_remote_node_that_was_let_go_holds_nothing_up(service: str, meta: dict[str, str], bans: str) -> None:
    assert starts(without_connection([service], history("A"), meta, bans, "false"))


@SERVICES
def test_a_refresh_fences_no_remote_node_whose_connection_may_not_start(service: str) -> None:
    """Seed 2940004472: the forgotten service counted as active, and nobody could stop it."""
    states = [state(), state(), state(history("A"), remote="r1", in_ccm="true")]
    bans = location("r1", "n1", "-INFINITY") + location("r1", "n2", "-INFINITY")
    cib = text([service, CONNECTION.format(""), DEVICE], states, options=FENCING, constraints=bans)
    assert fencings(Planned(cib)) == []


def test_a_group_is_not_stopped_from_below_while_a_later_member_is_unseen() -> None:
    """Seed 2940006152: the probe waited for a new unfencing, which waits for the stop of the first member."""
    member = state(history("first", entry("start")), history("A"), transient=OUTDATED)
    plan = Planned(text([group("G", dummy("first"), dummy("A")), STORAGE], [member], options=FENCING))
    assert plan.before("monitor A on n1", "stop first on n1")


@pytest.mark.parametrize(
    ("meta", "constraints"),
    [({"target-role": "Stopped"}, ""), ({}, location("vm", "n2", 100))],
    ids=["stops", "moves"],
)
def test_a_guest_is_probed_before_it_ends(meta: dict[str, str], constraints: str) -> None:
    host = state(STOPPED, history("vm", entry("start")), history("r1", entry("start"), agent="remote"))
    states = [host, state(STOPPED), state(history("A"), remote="r1", in_ccm="true")]
    resources = [dummy("vm", meta={"remote-node": "r1", **meta}), dummy("A")]
    plan = Planned(text(resources, states, constraints=constraints))
    assert plan.before("monitor A on r1", "stop r1 on n1")
    assert plan.before("monitor A on r1", "stop vm on n1")
    assert 'on_node="r1" on_node_uuid="r1" router_node="n1"' in plan.transition.to_xml()
    assert plan.transition.contradictions == []


@pytest.mark.parametrize("migrates", ["true", "false"])
def test_a_remote_node_is_probed_before_its_connection_moves(migrates: str) -> None:
    holder = state(STOPPED, history("r1", entry("start"), agent="remote"))
    states = [holder, state(STOPPED, NOT_CONNECTED), state(history("A"), remote="r1", in_ccm="true")]
    connection = CONNECTION.format(pairs("meta_attributes", "m", {"allow-migrate": migrates}))
    plan = Planned(text([connection, dummy("A")], states, constraints=location("r1", "n2", 100)))
    assert plan.before("monitor A on r1", "migrate_from r1" if migrates == "true" else "stop r1")
    assert plan.transition.contradictions == []


UNPROBED_CONTAINER = pytest.mark.parametrize(
    "meta",
    [{"maintenance": "true"}, {"is-managed": "false"}, {"target-role": "Stopped"}, {}],
    ids=["in-maintenance", "unmanaged", "disabled", "assigned-to-a-probed-node"],
)


def after_a_refresh_of_the_container(service: str, meta: dict[str, str], elsewhere: str = STOPPED) -> Planned:
    """Return the plan while only n2 has probed the container, which runs on n1. A may run in its guest."""
    scores = {"master-A": "10"}
    states = [
        state(STOPPED, history("r1", entry("start"), agent="remote")),
        state(elsewhere, history("vm", entry("monitor", 7)), transient=scores),
        state(history("A"), remote="r1", in_ccm="true"),
    ]
    resources = [dummy("vm", meta={"remote-node": "r1", **meta}), service, DEVICE]
    constraints = location("vm", "n2", 100) + location("A", "n2", 100)
    return Planned(text(resources, states, constraints=constraints, options=FENCING))


@SERVICES
@UNPROBED_CONTAINER
def test_a_service_of_a_guest_waits_until_its_container_is_found(service: str, meta: dict[str, str]) -> None:
    plan = after_a_refresh_of_the_container(service, meta)
    assert starts(plan)
    assert all(plan.before("monitor vm on n1", start) for start in starts(plan))


@UNPROBED_CONTAINER
def test_a_promotion_waits_until_the_container_of_a_guest_is_found(meta: dict[str, str]) -> None:
    database = clone("C", dummy("A"), {"promotable": "true", "clone-max": "1"})
    plan = after_a_refresh_of_the_container(database, meta, history("A", entry("start")))
    (promotion,) = (name for name in plan.real if name.startswith("promote A"))
    assert plan.before("monitor vm on n1", promotion)


CONTAINERS = {
    "probe failed": ([entry("monitor", 1)], [entry("start")], {}),
    "monitor failed": ([entry("start"), entry("monitor", 1, every=10)], [entry("start")], {}),
    "stop failed": ([entry("start"), entry("stop", 1)], [entry("start")], {}),
    "connection failed": ([entry("start")], [entry("start"), entry("monitor", 1, every=10)], {}),
    "connection stopped": ([entry("start")], [entry("start"), entry("stop")], {}),
    "disabled": ([entry("start")], [entry("start")], {"target-role": "Stopped"}),
}
"""Guests that cannot be probed or are about to end: entries of container and connection, and meta-attributes."""


@pytest.mark.parametrize("trouble", CONTAINERS)
@pytest.mark.parametrize("care", ["managed", "maintenance", "is-managed", "host in maintenance", "held"])
@pytest.mark.parametrize("action", ["start", "promote"])
@pytest.mark.parametrize("options", [FENCING, {}], ids=["fencing", "no fencing"])
def test_a_service_of_a_guest_waits_until_it_is_probed_or_the_guest_has_ended(
    trouble: str, care: str, action: str, options: dict[str, str]
) -> None:
    """Seed 2981000285: the start was ordered after a stop of the container, which never came in maintenance."""
    container, connection, meta = CONTAINERS[trouble]
    meta = meta | {"maintenance": {"maintenance": "true"}, "is-managed": {"is-managed": "false"}}.get(care, {})
    of_host = {"maintenance": "true"} if care == "host in maintenance" else {}
    promotes = action == "promote"
    service = clone("C", dummy("A"), {"promotable": "true", "clone-max": "1"}) if promotes else dummy("A")
    unused = [history("vm", entry("monitor", 7)), history("r1", entry("monitor", 7), agent="remote")]
    on_host = [
        STOPPED,
        history("vm", *container),
        history("r1", *connection, agent="remote"),
        history("B", entry("start")),
    ]
    states = [
        state(*on_host, transient=of_host),
        state(history("A", entry("start")) if promotes else STOPPED, *unused, transient={"master-A": "10"}),
        state(history("A"), remote="r1", in_ccm="true"),
    ]
    resources = [
        dummy("vm", meta={"remote-node": "r1", **meta}),
        service,
        dummy("B", meta={"is-managed": "false"}),
        DEVICE,
    ]
    held = '<rsc_order id="o" first="vm" then="B"/>' if care == "held" else ""  # B must stop first, and may not
    plan = Planned(text(resources, states, constraints=location("A", "n2", 100) + held, options=options))
    proofs = [name for name in plan.real if re.match("monitor A.* on r1|stop vm on n1", name)] + fencings(plan)
    for name in (each for each in plan.real if each.startswith(f"{action} A")):
        assert any(plan.before(proof, name) for proof in proofs), plan.real
    assert plan.transition.contradictions == []


@pytest.mark.parametrize("also_on_member", [True, False])
def test_a_member_does_not_leave_with_a_service_that_waits_for_a_guest(also_on_member: bool) -> None:
    """The guest counts as in maintenance until it is connected again. That is no reason to leave a service behind."""
    running = history("A", entry("start"))
    host = state(history("vm", entry("start")))
    leaving = state(*[running] * also_on_member, transient={"shutdown": "1"})
    resources = [dummy("vm", meta={"remote-node": "r1"}), dummy("A")]
    states = [host, leaving, state(running, remote="r1", in_ccm="true")]
    cib = text([*resources, DEVICE], states, options=FENCING)
    real = Planned(cib).real
    assert "start r1 on n1" in real
    assert ("do_shutdown on n2" in real) is not also_on_member

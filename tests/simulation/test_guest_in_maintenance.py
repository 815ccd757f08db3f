"""The daemons of a member restart during maintenance, as in an upgrade. Its guests and remote nodes run on."""

import pytest
from calm_cluster import Story, fence_device, play, primitive, seed_for, set_role

from crm.cib.operations import Kind, Operation
from crm.simulator.cluster import course
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course

MONITOR = '<operations><op id="{}-monitor" name="monitor" interval="2s" timeout="6s"/></operations>'
GUEST = '<meta_attributes id="g"><nvpair id="g1" name="remote-node" value="r1"/></meta_attributes>'
CARRIERS = {
    "guest": primitive("vm-r1", inside=GUEST + MONITOR.format("vm")),
    "machine": f'<primitive id="r1" class="ocf" provider="pacemaker" type="remote">{MONITOR.format("r1")}</primitive>',
}


def cluster_with(kind: str) -> Configuration:
    return Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3 r1"), primitive("p0", inside=MONITOR.format("p0")), CARRIERS[kind]],
        constraints=['<rsc_location id="home" rsc="p0" node="r1" score="100"/>'],
        defaults={"resource-stickiness": "10"},
        primitives=["p0", "vm-r1"],
        guests={"vm-r1": "r1"} if kind == "guest" else {},
        tops=["p0"],
    )


def restart_in_maintenance(run: Course, whole: bool, restarted: str, meanwhile: Story | None = None) -> None:
    """Restart the member that holds the connection, in maintenance of the whole cluster or of that member."""
    world = run.world
    holder = next(box for box in world.boxes.values() if "r1" in box.node.executing.core.active_resources())
    other = next(box for box in world.boxes.values() if box is not holder)

    def maintenance(value: str) -> None:
        run.clients.maintenance(other, value) if whole else run.clients.set_maintenance(other, holder, value)
        world.run_for(5_000)

    maintenance("true")
    world.kill_crm(holder.node_id) if restarted == "crm" else world.restart_unit(holder)
    world.run_for(5_000)
    if meanwhile is not None:
        meanwhile(run)
        world.run_for(1_000)
    maintenance("false")


@pytest.mark.parametrize("kind", CARRIERS)
@pytest.mark.parametrize("whole", [True, False], ids=["cluster", "node"])
@pytest.mark.parametrize("restarted", ["crm", "unit"])
def test_nothing_restarts_when_the_maintenance_ends(kind: str, whole: bool, restarted: str) -> None:
    def story(run: Course) -> None:
        world = run.world
        before = world.watch.counts.starts, [box.boots for box in world.places]
        restart_in_maintenance(run, whole, restarted)
        assert [box.name for box in world.places if "p0" in box.running] == ["r1"]
        assert (world.watch.counts.starts, [box.boots for box in world.places]) == before

    assert play(story, cluster_with(kind), remotes=1).failure == "", f"seed {seed_for(3)}"


def stop_the_guest(run: Course) -> None:
    set_role(run, "primitive", "vm-r1", "Stopped")


def hang_the_guest(run: Course) -> None:
    guest = next(iter(run.world.remotes.boxes.values()))
    guest.cut_until = run.world.now + 70_000


@pytest.mark.parametrize("meanwhile", [stop_the_guest, hang_the_guest])
def test_a_guest_that_cannot_be_connected_again_ends(meanwhile: Story) -> None:
    def story(run: Course) -> None:
        guest = next(iter(run.world.remotes.boxes.values()))
        boots = guest.boots
        restart_in_maintenance(run, True, "crm", meanwhile)
        run.world.run_for(80_000)
        assert not guest.powered or guest.boots > boots
        assert sum("p0" in box.running for box in run.world.places) == 1
        set_role(run, "primitive", "vm-r1", "Started")

    assert play(story, cluster_with("guest"), remotes=1).failure == "", f"seed {seed_for(3)}"


@pytest.mark.parametrize("outage_ms", [20_000, 200_000], ids=["short", "long"])
def test_a_guest_loses_its_connection_while_its_machine_is_in_maintenance(outage_ms: int) -> None:
    def story(run: Course) -> None:
        world = run.world
        guest = next(iter(world.remotes.boxes.values()))

        def maintenance(value: str) -> None:
            pair = f'<meta_attributes id="g"><nvpair id="g2" name="maintenance" value="{value}"/></meta_attributes>'
            text = f'<primitive id="vm-r1">{pair}</primitive>'
            edit = Operation(Kind.MODIFY, xml=text, scope="resources", allow_create=True)
            run.clients.ask(world.boxes[1], lambda node: node.cib.request(edit))
            world.run_for(5_000)

        before = world.watch.counts.starts, guest.boots
        maintenance("true")
        guest.cut_until = world.now + outage_ms
        world.run_for(90_000)
        assert (world.watch.counts.starts, guest.boots) == before
        guest.cut_until = 0
        maintenance("false")
        world.run_for(20_000)
        assert sum("p0" in box.running for box in world.places) == 1
        assert ((world.watch.counts.starts, guest.boots) == before) is (outage_ms < 90_000)

    assert play(story, cluster_with("guest"), remotes=1).failure == "", f"seed {seed_for(3)}"


CYCLES = {
    "the probe needs a remote node whose connection waits for the guest's fencing": 2975001101,
    "a deleted service runs in the guest, which has lost its connection": 2976001568,
    "a deleted service runs in the guest, which is connected": 2976001652,
}


@pytest.mark.parametrize("seed", CYCLES.values(), ids=CYCLES)
def test_the_probes_of_a_container_after_a_refresh_block_nothing(seed: int) -> None:
    assert course.run(seed).failure == "", f"seed {seed}"

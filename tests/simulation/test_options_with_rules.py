"""A rule switches fencing off for a period. Engine, controller and interlock follow it, whichever node dies."""

import pytest
from calm_cluster import fence_device, play, primitive, seed_for

from crm.cib.dates import show_utc
from crm.cib.operations import Kind, Operation
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course

BEGINS_S, ENDS_S = 60, 300
SET = """<cluster_property_set id="window" score="5"><rule id="window-rule">
<date_expression id="window-dates" operation="in_range" start="{}" end="{}"/></rule>
<nvpair id="window-fencing" name="stonith-enabled" value="false"/></cluster_property_set>"""


@pytest.mark.parametrize("victim", [1, 3])
@pytest.mark.parametrize(("dies_s", "fenced"), [(5, 1), (BEGINS_S + 60, 0), (ENDS_S + 60, 1)])
def test_a_service_is_recovered_before_in_and_after_the_period(victim: int, dies_s: int, fenced: int) -> None:
    found: list[object] = []

    def story(run: Course) -> None:
        world = run.world
        now = int(world.wall_s())
        change = Operation(
            Kind.CREATE, xml=SET.format(show_utc(now + BEGINS_S), show_utc(now + ENDS_S)), scope="crm_config"
        )
        run.clients.ask(world.boxes[2], lambda node: node.cib.request(change))
        world.run_for(dies_s * 1000)
        assert "p0" in world.boxes[victim].running
        world.cut_power(victim)
        if not fenced:  # The simulator's check knows only one setting for the whole run.
            world.watch.fencing_confirmed(world.boxes[victim])
        world.run_for(20_000)
        events = world.watch.counts.events
        found.extend((sum("p0" in box.running for box in world.boxes.values()), events.get("fenced", 0)))

    configuration = Configuration(
        options={},
        resources=[fence_device("n1 n2 n3"), primitive("p0")],
        constraints=[f'<rsc_location id="home" rsc="p0" node="n{victim}" score="10"/>'],
        primitives=["p0"],
        tops=["p0"],
    )
    assert play(story, configuration).failure == "", f"seed {seed_for(3)}"
    assert found == [1, fenced]

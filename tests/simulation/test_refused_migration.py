"""A live migration fails, and leaves its machine healthy on the source. The cluster does not reboot it."""

import pytest
from calm_cluster import primitive, set_role
from test_changed_by_hand import MONITOR, cluster, passes, places
from test_live_migration_meanwhile import prefer
from test_migration_phases import standby

from crm.core.controller.messages import Changes
from crm.core.controller.status import ForgetResource
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course


class Refusing(Temper):
    tries = 0

    def fails(self, action: str, rng: object) -> bool:
        self.tries += action == "migrate_to"
        return action == "migrate_to"


def site() -> Configuration:
    """Return the machine p0 on cloned storage, and p1, which needs it."""
    configuration = cluster("Moving")
    del configuration.defaults["allow-migrate"]
    migrates = '<meta_attributes id="a"><nvpair id="a1" name="allow-migrate" value="true"/></meta_attributes>'
    configuration.resources[1] = primitive("p0", "Moving", migrates + MONITOR)
    monitor = MONITOR.replace('"m"', '"m2"')
    configuration.resources += [f'<clone id="disks">{primitive("disk", inside=monitor)}</clone>', primitive("p1")]
    configuration.constraints += [
        '<rsc_order id="o1" first="disks" then="p0"/>',
        '<rsc_colocation id="c1" rsc="p0" with-rsc="disks" score="INFINITY"/>',
        '<rsc_order id="o2" first="p0" then="p1"/>',
        '<rsc_colocation id="c2" rsc="p1" with-rsc="p0" score="INFINITY"/>',
    ]
    return configuration


CAUSES = {
    "move": lambda run: prefer(run, "n2", "INFINITY"),
    "ban": lambda run: prefer(run, "n1", "-INFINITY"),
    "standby": lambda run: standby(run, 1),
}


def refuse(run: Course, cause: str = "move") -> Refusing:
    temper = run.world.temper = Refusing()
    CAUSES[cause](run)
    run.world.run_for(10_000)
    return temper


def watch_stops(run: Course) -> list[str]:
    stops: list[str] = []
    begun = run.world.watch.action_begun

    def note(box, call) -> None:
        stops.extend([call.resource] if call.action == "stop" and box.name == "n1" else [])
        begun(box, call)

    run.world.watch.action_begun = note
    return stops


@pytest.mark.parametrize("cause", CAUSES)
def test_the_machine_runs_on_until_a_clean_up(cause: str) -> None:
    def story(run: Course) -> None:
        world, stops = run.world, watch_stops(run)
        temper = refuse(run, cause)
        assert (places(run), temper.tries) == (["n1"], 1)
        assert not {"p0", "disk"} & set(stops)
        assert "p1" in world.boxes[1].running or cause == "standby"
        world.temper = Temper()
        run.clients.cleanup(world.boxes[1])
        world.run_for(10_000)
        assert places(run) in (["n2"], ["n3"])

    passes(story, site())


ENDS = {
    "it is disabled": (lambda run: set_role(run, "primitive", "p0", "Stopped"), 0),
    "its storage is disabled": (lambda run: set_role(run, "clone", "disks", "Stopped"), 0),
    "its storage fails": (lambda run: run.world.boxes[1].running.pop("disk"), 1),
    "it dies": (lambda run: run.world.boxes[1].running.pop("p0"), 1),
    "its node shuts down": (lambda run: run.world.restart_unit(run.world.boxes[1], 60_000), 1),
    "its node dies": (lambda run: run.world.cut_power(1), 1),
}


@pytest.mark.parametrize("event", ENDS)
def test_a_machine_that_has_stayed_is_still_managed(event: str) -> None:
    happen, copies = ENDS[event]

    def story(run: Course) -> None:
        temper = refuse(run)
        happen(run)
        run.world.run_for(20_000)
        assert (places(run), temper.tries) == (["n2"] * copies, 1)

    passes(story, site())


def test_a_clean_up_after_an_earlier_migration_reboots_nothing() -> None:
    """The clean-up deletes the arrival. The node from which the machine once came still has its departure."""

    def story(run: Course) -> None:
        for node, score in (("n2", 1_000), ("n1", 2_000)):
            prefer(run, node, score)
            run.world.run_for(5_000)
        stops, run.world.temper = watch_stops(run), Refusing()
        for node, score in (("n3", 3_000), ("n1", 4_000)):
            prefer(run, node, score)
            run.world.run_for(5_000)
        run.world.temper = Temper()
        forget = Changes((ForgetResource("1", "p0"),), (), "p0 cleaned up")
        run.clients.ask(run.world.boxes[1], lambda node: node.controlling.promise(forget))
        run.world.run_for(5_000)
        assert (places(run), stops) == (["n1"], [])

    passes(story, cluster("Moving"))

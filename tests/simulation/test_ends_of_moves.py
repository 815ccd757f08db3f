"""Stories of a move without a lifetime. Nobody waits for the command, so the cluster itself has to end it."""

from collections.abc import Callable

import pytest
from calm_cluster import fence_device, play, primitive
from test_guest_in_maintenance import MONITOR

from crm.admin.commands import nodes, resources
from crm.admin.commands.command import ANYBODY, Command
from crm.admin.verbs.constraints.bans import read_bans
from crm.admin.verbs.target import read
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.statements import sequence
from crm.simulator.cluster.statements.terminal import Terminal, virtual_time

NO_SPARE = '<rsc_location id="never" rsc="p0" node="n3" score="-INFINITY"/>'
MOVES = {"away": resources.Move("p0"), "to n2": resources.Move("p0", "n2")}
each_move = pytest.mark.parametrize("move", MOVES.values(), ids=MOVES)


class Site:
    """p0 runs on n1, and n2 is its only spare. The commands are typed on n3."""

    def __init__(self, run: Course) -> None:
        self.world = run.world
        self.typed_on = 3

    def type(self, command: Command[object]) -> None:
        command.run(self._terminal, ANYBODY)

    def after(self, seconds: int) -> tuple[list[str], list[str]]:
        """Return where p0 runs then, and the moves and bans that are left."""
        self.world.run_for(seconds * 1000)
        places = [box.name for box in self.world.places if box.powered and "p0" in box.running]
        return places, [each.constraint for each in read_bans(read(self._terminal), 0)]

    @property
    def _terminal(self) -> Terminal:
        return Terminal(self.world, self.world.boxes[self.typed_on])


def tell(story: Callable[[Site], None], preference: int = 1) -> None:
    configuration = Configuration(
        options={"stonith-enabled": "true"},
        defaults={"resource-stickiness": "10"},
        resources=[fence_device("n1 n2 n3"), primitive("p0", inside=MONITOR.format("p0"))],
        constraints=[NO_SPARE, f'<rsc_location id="home" rsc="p0" node="n1" score="{preference}"/>'],
        primitives=["p0"],
        tops=["p0"],
    )

    def whole(run: Course) -> None:
        sequence.prepare(run.world)
        with virtual_time(run.world):
            site = Site(run)
            assert site.after(10) == (["n1"], [])
            story(site)

    assert play(whole, configuration).failure == ""


@each_move
def test_the_old_node_takes_over_after_a_move(move: resources.Move) -> None:
    def story(site: Site) -> None:
        site.type(move)
        assert site.after(20) == (["n2"], [])
        site.world.cut_power(2)
        assert site.after(60) == (["n1"], [])

    tell(story)


@each_move
@pytest.mark.parametrize("delay_ms", [0, 10, 50, 200])
def test_the_old_node_is_allowed_again_if_the_new_one_dies_during_the_move(move: resources.Move, delay_ms: int) -> None:
    def story(site: Site) -> None:
        site.type(move)
        site.world.run_for(delay_ms)
        site.world.cut_power(2)
        assert site.after(60) == (["n1"], [])

    tell(story)


@each_move
def test_a_new_dc_ends_the_move(move: resources.Move) -> None:
    def story(site: Site) -> None:
        site.type(move)
        site.world.cut_power(1)
        assert site.after(60) == (["n2"], [])

    tell(story)


@each_move
def test_a_move_holds_a_service_that_would_return_but_prevents_no_failover(move: resources.Move) -> None:
    def story(site: Site) -> None:
        site.type(move)
        places, left = site.after(600)
        assert (places, len(left)) == (["n2"], 1)
        site.world.cut_power(2)
        assert site.after(60) == (["n1"], [])

    tell(story, preference=100)


@each_move
def test_a_move_that_cannot_happen_neither_stops_the_service_nor_moves_it_later(move: resources.Move) -> None:
    def story(site: Site) -> None:
        site.type(nodes.Standby(("n2",)))
        site.after(5)
        site.world.watch.operated.clear()
        site.type(move)
        assert site.after(20) == (["n1"], [])
        site.type(nodes.Online(("n2",)))
        assert site.after(20) == (["n1"], [])
        assert "p0" not in site.world.watch.operated

    tell(story)


def test_a_stopped_service_starts_where_it_was_moved_to() -> None:
    def story(site: Site) -> None:
        site.type(resources.stop("p0"))
        site.after(10)
        site.type(resources.Move("p0", "n2"))
        assert site.after(600) == ([], ["cli-prefer-p0"])
        site.type(resources.start("p0"))
        assert site.after(20) == (["n2"], [])

    tell(story)


@pytest.mark.parametrize(
    "command", [resources.Ban("p0"), resources.Move("p0", None, "forever"), resources.Move("p0", None, "1h")], ids=str
)
def test_a_ban_and_a_move_with_a_lifetime_keep_their_constraint(command: Command[object]) -> None:
    def story(site: Site) -> None:
        site.type(command)
        assert site.after(600) == (["n2"], ["cli-ban-p0-on-n1"])
        site.type(resources.Clear("p0"))

    tell(story)

"""A simulated cluster without random faults, in which a test plays its own story.

All checkers are active. After the story everything is repaired, and the cluster has to settle.
"""

from collections.abc import Callable
from dataclasses import replace

import pytest

from crm.cib.operations import Kind
from crm.cib.operations import Operation as Change
from crm.daemon.node.assembly import Node
from crm.simulator.cluster import course, swarm
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.dice import Dice
from crm.simulator.swarm import Mode
from messaging.config import Timers

Story = Callable[[course.Course], None]


def seed_for(size: int, watchdogs: bool = False) -> int:
    """Return the first seed with this number of members and equal votes, with or without watchdogs."""
    mode = Mode.TWO_NODE if size == 2 else Mode.MAJORITY
    drawn = ((seed, swarm.draw(Dice(seed)).messaging) for seed in range(1, 200))
    wanted = (size, mode, (), watchdogs)
    return next(s for s, each in drawn if (each.size, each.mode, each.votes, bool(each.watchdog_ms)) == wanted)


def primitive(name: str, agent: str = "Dummy", inside: str = "") -> str:
    return f'<primitive id="{name}" class="ocf" provider="sim" type="{agent}">{inside}</primitive>'


def fence_device(hosts: str) -> str:
    pair = f'<instance_attributes id="f"><nvpair id="f1" name="pcmk_host_list" value="{hosts}"/></instance_attributes>'
    return f'<primitive id="fence0" class="stonith" type="fence_sim">{pair}</primitive>'


def set_role(run: course.Course, tag: str, top: str, role: str, at: int = 1) -> None:
    """Set the target role of a resource, as a client of node `at`."""
    set_meta(run, tag, top, "target-role", role, at)


def set_meta(run: course.Course, tag: str, top: str, name: str, value: str, at: int = 1) -> None:
    """Set a meta-attribute of a resource, as a client of node `at`."""
    suffix = name.removeprefix("target-")  # The simulator's clients use the same id for the target role.
    pair = f'<meta_attributes id="{top}-wish"><nvpair id="{top}-{suffix}" name="{name}" value="{value}"/></meta_attributes>'

    async def change(node: Node) -> None:
        text = f'<{tag} id="{top}">{pair}</{tag}>'
        await node.cib.request(Change(Kind.MODIFY, xml=text, scope="resources", allow_create=True))

    run.clients.ask(run.world.boxes[at], change)


def play(
    story: Story,
    configuration: Configuration,
    size: int = 3,
    remotes: int = 0,
    trace: bool = False,
    watchdogs: bool = False,
    timers: Timers | None = None,
) -> course.Outcome:
    """Start the cluster, let it become idle, and play the story."""
    draw = swarm.draw

    def calm(dice: Dice) -> swarm.ClusterSwarm:
        fencing = configuration.options.get("stonith-enabled") != "false"
        plain = {"fencing": fencing, "remotes": remotes, "parts": (), "restart_ms": 50, "decide_ms": 5, "lasting": None}
        drawn = draw(dice)
        plain["messaging"] = replace(drawn.messaging, timers=timers or drawn.messaging.timers)
        return replace(drawn, configuration=configuration, switches=swarm.Switches(), **plain)

    def tell(run: course.Course) -> None:
        run.world.temper = Temper()
        run.world.run_for(5_000)
        story(run)
        for box in run.world.places:
            box.burnt_out = box.without_crm = box.stays_full = False

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(course, "draw", calm)
        patch.setattr(course.Course, "safety", tell)
        return course.run(seed_for(size, watchdogs), trace)

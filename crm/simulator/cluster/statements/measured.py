"""Lets a service depend on an attribute that an agent sets, and checks forecasts that have to follow this agent."""

import random
from collections.abc import Iterator, Sequence
from typing import Final

from crm.admin.commands import nodes, resources
from crm.admin.commands.command import Command
from crm.admin.verbs.target import read
from crm.simulator.cluster import sensors
from crm.simulator.cluster.statements import faults, plans, truth
from crm.simulator.cluster.statements.terminal import Terminal
from crm.simulator.cluster.world import ClusterWorld
from crm.simulator.swarm import Mode

CLONE: Final = "sensors"
_DEFINITION: Final = """<clone id="sensors"><primitive id="sensor" class="ocf" provider="sim" type="{agent}">
<instance_attributes id="sensor-a"><nvpair id="sensor-n" name="{parameter}" value="reach"/>
<nvpair id="sensor-h" name="host_list" value="{host}"/><nvpair id="sensor-d" name="dampen" value="0"/>
</instance_attributes><operations><op id="sensor-m" name="monitor" interval="1s"/></operations></primitive></clone>"""
_RULE: Final = """<rsc_location id="needs-reach" rsc="{service}"><rule id="reach-r" score="-INFINITY" boolean-op="or">
<expression id="reach-1" attribute="reach" operation="not_defined"/>
<expression id="reach-2" attribute="reach" operation="lte" value="0"/></rule></rsc_location>"""


def is_possible(world: ClusterWorld) -> bool:
    """Return whether the members are together, with quorum. The agents do not run on remote nodes."""
    return not world.remotes.boxes and not world.network.cut and bool(truth.quorate(world))


def install(world: ClusterWorld, terminal: Terminal, agent: str, service: str) -> bool:
    """Add a clone of an agent, and then a rule about its attribute. Return whether the cluster is at rest."""
    host = sensors.TARGET if agent == "ping" else ""
    clone = _DEFINITION.format(agent=agent, parameter=sensors.NAMES[agent], host=host)
    terminal.call("cib.apply", operation="create", scope="resources", xml=clone)
    if not truth.come_to_rest(world):
        return False
    terminal.call("cib.apply", operation="create", scope="constraints", xml=_RULE.format(service=service))
    return truth.come_to_rest(world)


def changes(world: ClusterWorld, rng: random.Random) -> Iterator[bool]:
    """Check a command with its reverse, and then a fault. Yield after each step whether the cluster is at rest."""

    def terminal() -> Terminal:
        return Terminal(world, rng.choice(truth.members(world)))

    service = rng.choice(sorted(truth.services(read(terminal()))))
    yield install(world, terminal(), rng.choice(("ping", "ping", "Check")), service)
    node = terminal().box.name
    pairs: Sequence[Sequence[Command[object]]] = (
        (resources.stop(CLONE), resources.start(CLONE)),
        (resources.Ban(CLONE, node), resources.Clear(CLONE)),
        (nodes.Standby((node,)), nodes.Online((node,))),
    )
    for command in rng.choice(pairs):
        yield plans.check(world, terminal(), command)
    yield faults.check(world, terminal(), rng, "tie-breaker" if world.swarm.mode is Mode.PING else "node")

"""Simulated agents that set a node attribute, as `ocf:pacemaker:ping` and `ocf:vigil:Check` do.

Their start and each monitor set the attribute, and their stop deletes it. The ping agent reaches its host whenever the
machine reaches the target of the ping tie-breaker, because most sites use their router for both.
"""

import contextlib
from typing import TYPE_CHECKING, Final

from agents.common.ipc.errors import ApiError
from crm.core.controller.messages import Changes

if TYPE_CHECKING:
    from agents.types import Operation
    from crm.simulator.cluster.box import Box
    from crm.simulator.cluster.world import ClusterWorld

TARGET: Final = "target"
"""The host of the simulated ping tie-breaker."""
NAMES: Final = {"ping": "name", "Check": "attribute"}
"""The types of these agents, each with the parameter that names its attribute."""


def measure(world: ClusterWorld, box: Box, operation: Operation) -> None:
    """Set or delete the attribute after an operation has had its effect. Do nothing for other agents."""
    parameter, node, process = NAMES.get(operation.agent.type), box.node, box.process
    if parameter is None or node is None or process is None or not process.alive:
        return
    name, value = operation.parameters[parameter], None
    if operation.resource in box.running:
        value = str(int(operation.parameters.get("host_list") != TARGET or world.machines[box.node_id].sees_target))
    if (value is None and operation.action != "stop") or node.controller.own_attributes().get(name) == value:
        return

    async def call() -> None:
        word = node.controller.attributes.wish(str(box.node_id), box.name, name, value)
        with contextlib.suppress(ApiError):
            await node.controlling.promise(Changes(reason=f"{name} of {box.name} was set", words=(word,)))

    world.loop.start(process, call)

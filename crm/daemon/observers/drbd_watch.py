"""Asks DRBD about the devices that the cluster runs on this node, and publishes the answers as node attributes.

Theory of operation. DRBD's agent publishes only a promotion score, which says nothing about protocol, amount or cause.
This observer adds the state as a public attribute, and the amount out of sync as a private one. It sends nothing while
both stay the same, and it sleeps on a node without DRBD. If DRBD does not answer, it withdraws the attributes.
"""

import asyncio
import contextlib
import shlex
from collections.abc import Callable, Mapping
from typing import Any, Final

from agents.common.formats import replication_lag
from agents.common.formats.replication_lag import ReplicationLag
from agents.common.ipc.errors import ApiError
from agents.runner.paths import SYSTEM_PATH
from agents.runner.process import run_process
from agents.types import AgentId, Operation, OperationResult
from crm.core.controller import status
from crm.core.controller.messages import Changes
from crm.daemon.base import clock
from crm.daemon.base.tasks import Tasks
from crm.daemon.node.assembly import Node
from crm.policy.history import stalls
from crm.policy.replicas import drbd_states, records
from crm.policy.replicas.drbd_states import Copy

INTERVAL_S: Final = stalls.DRBD_POLL_MS / 1000
SUSPENDED_S: Final = 1.0
"""The interval while DRBD holds back writes. That is an outage, which ends with the next answer."""
LIMIT_MS: Final = 20_000
"""Time for DRBD's answer."""
_AGENT: Final = AgentId.parse(records.DRBD)
_KERNEL_LOG: Final = (
    f"dmesg | grep -F {shlex.join(['-e', drbd_states.SPLIT, '-e', drbd_states.RECONNECTS])} | tail -n 500"
)


class DrbdWatch:
    """`on_copy` gets each answer, with the id of the primitive and DRBD's name for it."""

    def __init__(self, node: Node, on_copy: Callable[[str, str, Copy | None], None]) -> None:
        self._node, self._on_copy = node, on_copy
        self._tasks = Tasks(node.broken)
        self._due = asyncio.Event()

    def on_record(self, record: Mapping[str, Any]) -> None:
        if record["event"] == "crm_started":  # Now the executor knows what the previous crm has left running.
            self._tasks.start(self._watch())

    def on_result(self, operation: Operation, _: OperationResult) -> None:
        if operation.agent == _AGENT and operation.action != "notify":
            self._due.set()

    async def close(self) -> None:
        await self._tasks.cancel()

    async def _watch(self) -> None:
        watched: set[str] = set()
        while True:
            self._due.clear()
            active = self._node.executing.core.active_parameters(_AGENT)
            devices = {name.partition(":")[0]: given.get("drbd_resource", "") for name, given in active.items()}
            watched.update(devices)
            interval_s = INTERVAL_S
            for resource in sorted(watched):
                copy = await _ask(devices[resource]) if devices.get(resource) else None
                self._on_copy(resource, devices.get(resource, ""), copy)
                if copy is not None and copy.state is drbd_states.State.SUSPENDED:
                    interval_s = SUSPENDED_S
                if await self._publish(resource, copy) and resource not in devices:
                    watched.remove(resource)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(interval_s if watched else None):
                    await self._due.wait()

    async def _publish(self, resource: str, copy: Copy | None) -> bool:
        """Send what the cluster does not have yet. Return whether it has everything now."""
        node = self._node
        if not node.controller.synced:
            return False
        identity, table = str(node.settings.node_id), node.controller.attributes
        known = {**status.transient_attributes(node.cib.document, identity), **table.unwritten(identity)}
        amount = None
        if copy is not None and copy.lag_bytes:
            amount = ReplicationLag(clock.epoch_s(), copy.primary, lag_bytes=copy.lag_bytes).text()
        words = tuple(
            table.wish(identity, node.settings.node_name, name, value, private=private)
            for name, value, private in (
                (f"{drbd_states.ATTRIBUTE}{resource}", copy.state.value if copy else None, False),
                (f"{replication_lag.PREFIX}{resource}", amount, True),
            )
            if known.get(name) != value
        )
        try:
            if words:
                await node.controlling.promise(Changes(reason=f"DRBD's state of {resource} changed", words=words))
        except ApiError:
            return False
        return True


async def _ask(device: str) -> Copy | None:
    try:
        events = await _output("drbdsetup", "events2", "--now", "--statistics", device)
        settings = await _output("drbdsetup", "show", device)
        copy = drbd_states.read(device, events, settings)
        if copy is not None and "connection:StandAlone" in events:
            return drbd_states.read(device, events, settings, await _output("sh", "-c", _KERNEL_LOG))
    except OSError:
        return None
    return copy


async def _output(*command: str) -> str:
    ended = await run_process(command, {"PATH": SYSTEM_PATH}, LIMIT_MS)
    if ended.code != 0:
        raise OSError(f"{command[0]} has failed")
    return ended.stdout.decode(errors="replace")

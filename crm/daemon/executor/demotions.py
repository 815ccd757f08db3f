"""Lets the meter of a database judge its standbys between the end of the writes and the next promotion.

Theory of operation. Debian's agents for Redis, MariaDB and MySQL demote a primary whatever its standbys have received.
So a demotion that has succeeded is reported only after `ocf:vigil:Replication` has been notified of it. The meter
stores its verdicts in the configuration, which ends the transition before its promotion. That holds for each cause of
the demotion, and needs no constraint. A node that leaves may have stopped the meter already, so its last definition
counts. If the daemon dies meanwhile, the next one probes the database, and that probe waits for the meter instead.
"""

import logging
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from agents.common import known_agents
from agents.common.linux import presence
from agents.types import AgentId, Operation, OperationResult
from crm.core.executor.types import META

METER: Final = AgentId.parse(known_agents.METER.name)
LIMIT_MS: Final = 45_000
"""Time for the notification. It is less than the default of `cluster-delay`, which the DC adds to each timeout."""

_log = logging.getLogger("vigil.executor")


@dataclass(frozen=True, slots=True)
class Demotions:
    """A guard of the executor. `meters` returns the parameters of this node's meters, by their ids.

    `folder` has a file for each demotion under way. It has to outlast the daemon, but not a boot.
    """

    meters: Callable[[], Mapping[str, Mapping[str, str]]]
    run: Callable[[Operation], Awaitable[OperationResult]]
    folder: Path

    async def before(self, operation: Operation) -> str:
        if operation.action == "demote" and self._meters_of(operation):
            with suppress(OSError):  # A full folder must not keep the primary.
                self._mark(operation).touch()
        return ""

    async def after(self, operation: Operation, ok: bool) -> None:
        is_probe = operation.action == "monitor" and not operation.interval_ms
        meters = self._meters_of(operation) if is_probe or operation.action == "demote" else {}
        if not meters:
            return
        if ok and (not is_probe or presence.exists(self._mark(operation))):
            for meter, parameters in meters.items():
                await self._notify(replace(operation, agent=METER, resource=meter, parameters=parameters))
        with suppress(OSError):
            self._mark(operation).unlink()

    def _meters_of(self, operation: Operation) -> dict[str, Mapping[str, str]]:
        name = operation.resource.partition(":")[0]
        return {meter: given for meter, given in self.meters().items() if given.get("resource") == name}

    def _mark(self, operation: Operation) -> Path:
        return self.folder / f"demoting-{operation.resource}"

    async def _notify(self, meter: Operation) -> None:
        told = {"notify_type": "post", "notify_operation": "demote", "timeout": str(LIMIT_MS)}
        meta = {**meter.meta, **{f"{META}{name}": value for name, value in told.items()}}
        result = await self.run(replace(meter, action="notify", meta=meta, timeout_ms=LIMIT_MS))
        if said := result.stderr.strip() if result.ok else result.exit_reason:
            _log.warning("%s, after a demotion: %s", meter.resource, said)

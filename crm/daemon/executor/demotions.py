"""Lets the meter of a database judge its standbys between the end of the writes and the next promotion.

Theory of operation. Debian's agents for Redis, MariaDB and MySQL demote a primary whatever its standbys have received.
So a demotion that has succeeded is reported only after `ocf:vigil:Replication` has been notified of it. The meter
stores its verdicts in the configuration, which ends the transition before its promotion. That holds for each cause of
the demotion, and needs no constraint. A node that leaves may have stopped the meter already, so its last definition
counts.
"""

import logging
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from typing import Final

from agents.common import known_agents
from agents.types import AgentId, Operation, OperationResult
from crm.core.executor.types import META

METER: Final = AgentId.parse(known_agents.METER.name)
LIMIT_MS: Final = 45_000
"""Time for the notification. It is less than the default of `cluster-delay`, which the DC adds to each timeout."""

_log = logging.getLogger("vigil.executor")


@dataclass(frozen=True, slots=True)
class Demotions:
    """A guard of the executor. `meters` returns the parameters of this node's meters, by their ids."""

    meters: Callable[[], Mapping[str, Mapping[str, str]]]
    run: Callable[[Operation], Awaitable[OperationResult]]

    async def before(self, operation: Operation) -> str:
        return ""

    async def after(self, operation: Operation, ok: bool) -> None:
        if operation.action != "demote" or not ok:
            return
        told = {"notify_type": "post", "notify_operation": "demote", "timeout": str(LIMIT_MS)}
        meta = {**operation.meta, **{f"{META}{name}": value for name, value in told.items()}}
        notice = replace(operation, agent=METER, action="notify", meta=meta, timeout_ms=LIMIT_MS)
        for meter, parameters in self.meters().items():
            if parameters.get("resource") == operation.resource.partition(":")[0]:
                result = await self.run(replace(notice, resource=meter, parameters=parameters))
                if said := result.stderr.strip() if result.ok else result.exit_reason:
                    _log.warning("%s, after the demotion of %s: %s", meter, operation.resource, said)

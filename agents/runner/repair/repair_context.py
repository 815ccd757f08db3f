"""What a repair may do, and the record of the repairs of one resource."""

import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Final

from agents.checks.problem import HostProblem, Unmet
from agents.types import Operation, OperationResult

REPEATED, REPEATED_S = 3, 3600
"""So many removals in this time are a finding."""
HOPELESS, HOPELESS_S = 20, 60
"""After so many, the other manager wins. The monitor fails, and the cluster may move the service."""
_REMEDY: Final = "find the program that does this. See"


@dataclass(slots=True)
class RepairContext:
    """The care for one resource, from its start to its stop. The functions come from the daemon."""

    run: Callable[[Operation], Awaitable[OperationResult]]
    holds: Callable[[], bool]
    """Returns whether this node may change the resource at this moment. Ask it right before each change."""
    look_in: Callable[[float], None]
    """Runs the monitor again after so many seconds."""
    tell: Callable[[str], None]
    """Writes a sentence to the event log."""
    clock: Callable[[], float] = time.monotonic
    standing: dict[str, HostProblem] = field(default_factory=dict)
    """What cannot be put back now."""
    _removals: dict[str, list[float]] = field(default_factory=dict)

    async def start_again(self, monitor: Operation) -> OperationResult:
        """Run the agent's start. Return its failure, or else the result of the monitor."""
        meta = {name: value for name, value in monitor.meta.items() if name != "CRM_meta_interval"}
        started = await self.run(replace(monitor, action="start", interval_ms=0, meta=meta))
        return await self.run(monitor) if started.ok else started

    def may_put_back(self, thing: str) -> bool:
        return self._count(thing, HOPELESS_S) < HOPELESS and self.holds()

    def has_put_back(self, thing: str) -> None:
        recent = [at for at in self._removals.get(thing, ()) if at > self.clock() - REPEATED_S]
        self._removals[thing] = [*recent, self.clock()]
        self.tell(f"another program has removed {thing}, which this node has put back")

    def report(self, key: str, obstacle: HostProblem | None, end: str = "") -> None:
        """Begin or end a standing obstacle. `end`: the sentence for its end."""
        if obstacle is not None and key not in self.standing:
            self.standing[key] = obstacle
            self.tell(obstacle.cause)
        elif obstacle is None and key in self.standing:
            del self.standing[key]
            self.tell(end)

    def obstacles(self) -> list[HostProblem]:
        counts = {thing: self._count(thing, REPEATED_S) for thing in self._removals}
        return [
            *self.standing.values(),
            *(
                HostProblem(
                    Unmet.REMOVED,
                    f"another program has removed {thing} {count} times within an hour",
                    _REMEDY,
                    "crm help guide/other-managers",
                    item=thing,
                )
                for thing, count in counts.items()
                if count >= REPEATED
            ),
        ]

    def _count(self, thing: str, window_s: float) -> int:
        return sum(at > self.clock() - window_s for at in self._removals.get(thing, ()))

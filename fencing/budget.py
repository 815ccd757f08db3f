"""Limits how often the cluster may fence nodes that are still alive, until an operator agrees.

Theory of operation. A lost node must always be fenced, since nobody knows what it does to the data until then. A node
that is still reachable is fenced because something on it failed, usually a stop. If such fencing repeats, the fault is
seldom in the nodes: an agent is missing, a time limit is too short, or storage has failed for all nodes. Fencing one
node after the other then only stops working services. So there is a budget for the fencing of living nodes within a
time window. When it is spent, further requests are refused with the reason, failed resources stay blocked, and
everything else continues. The budget is free again after the window, or when an operator agrees.

Requests of operators are never refused, and do not count.
"""

from collections import deque
from dataclasses import dataclass, field


@dataclass(slots=True)
class Budget:
    """The budget for the fencing of living nodes. `shots` 0 means no limit."""

    shots: int
    window_ms: int
    _spent: deque[tuple[int, str]] = field(default_factory=deque)
    """Times at which living nodes were fenced, with their names."""

    def spend(self, target: str, at_ms: int) -> None:
        """Count a living node that was fenced, here or by another member."""
        self._spent.append((at_ms, target))

    def agree(self) -> None:
        """Reset the budget, after an operator has agreed."""
        self._spent.clear()

    def refuses(self, target: str, now_ms: int) -> str:
        """Return why a living node may not be fenced now; "" when it may."""
        while self._spent and self._spent[0][0] <= now_ms - self.window_ms:
            self._spent.popleft()
        if not self.shots or len(self._spent) < self.shots:
            return ""
        counts = {name: sum(name == each for _, each in self._spent) for _, name in self._spent}
        said = ", ".join(name if count == 1 else f"{name} {count} times" for name, count in sorted(counts.items()))
        free_s = (self._spent[0][0] + self.window_ms - now_ms + 999) // 1000
        return (
            f"{target} is alive and is not fenced: within {self.window_ms // 60_000 or 1} min {said} had to be fenced "
            f"though alive, which looks like a fault of the "
            f"configuration; after you have fixed that, or to fence it all the same: "
            f"crm fencing release (else it goes on in {free_s} s)"
        )

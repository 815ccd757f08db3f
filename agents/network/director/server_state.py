"""Decides which real servers get connections. Other modules change the kernel's table.

A server works if all its checks succeed. After a success, a check counts as failed only after `retries` further
failures, so that a lost packet removes no server. After a failure, it needs `rise` successes. Its first result counts
at once. A check may also set the server's weight. When no server is left, the sorry server takes over.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from agents.network.director.checks import Check, Kind, Look
from agents.network.director.model import Real, Service
from agents.network.director.report import Report


@dataclass(slots=True)
class _Judged:
    """State of one check of one server.

    `up` is None until the first result. `against` is the number of successive results that contradict `up`.
    """

    check: Check
    up: bool | None = None
    against: int = 0

    def on_look(self, ok: bool) -> None:
        if self.up is None:
            self.up = ok
            return
        self.against = 0 if self.up == ok else self.against + 1
        if self.against >= (self.check.rise if ok else self.check.retries + 1):
            self.up, self.against = ok, 0


@dataclass(slots=True)
class _Server:
    checks: list[_Judged]
    weight: int

    @property
    def up(self) -> bool | None:
        """True if all checks succeed; None until that is known."""
        found = {judged.up for judged in self.checks}
        return False if False in found else None if None in found else True


@dataclass(frozen=True, slots=True)
class Notice:
    """Message for people about a server that has failed, or that works again.

    Without a server, `reason` is the whole message.
    """

    server: str
    up: bool
    reason: str


class Health:
    def __init__(self, service: Service, checks: Mapping[Real, Sequence[Check]]) -> None:
        self._service = service
        self._servers = {
            real: _Server([_Judged(check) for check in checks[real]], real.weight) for real in service.reals
        }

    def resume(self, earlier: Report) -> None:
        """Take the verdicts from before a reload, so that one lost packet removes no server then either."""
        for real, server in self._servers.items():
            for judged in server.checks:
                judged.up = True if real.name in earlier.up else False if real.name in earlier.down else None
                if judged.check.kind is Kind.NONE:
                    judged.up = None  # Its only result must count.
                if judged.check.weight and real.weight == earlier.configured.get(real.name):
                    server.weight = earlier.weights.get(real.name, real.weight)

    def on_look(self, real: Real, number: int, look: Look) -> Notice | None:
        """Process the result of a server's check with this number. Return a notice if the server's state changes."""
        server = self._servers[real]
        before = server.up
        server.checks[number].on_look(not look.problem)
        if look.weight is not None:
            server.weight = look.weight
        if server.up == before or server.up is None or (before is None and server.up):
            return None
        return Notice(real.name, server.up, look.problem)

    @property
    def known(self) -> bool:
        """True when each server has been checked."""
        return all(server.up is not None for server in self._servers.values())

    @property
    def up(self) -> tuple[Real, ...]:
        """Servers that work, with their current weights."""
        return tuple(replace(real, weight=server.weight) for real, server in self._servers.items() if server.up)

    @property
    def down(self) -> tuple[Real, ...]:
        return tuple(real for real, server in self._servers.items() if server.up is False)

    def table(self) -> tuple[Real, ...]:
        """Return the servers for the kernel. One with weight 0 keeps its connections, but gets no new ones."""
        sorry = self._service.sorry
        if any(real.weight for real in self.up) or sorry is None:
            return self.up
        return (*self.up, sorry)

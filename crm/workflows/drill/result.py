"""The result of a drill, as values and as sentences."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Any


class Outcome(StrEnum):
    SERVED = "served"
    FAILED = "failed"
    UNTRIED = "untried"


@dataclass(frozen=True, slots=True)
class Visit:
    """What has happened on one node. `reason`: why it has failed, or was not tried.

    `gap_s`: how long clients were not served because of this move; None if that is unknown. After a failure it
    includes the way back.
    """

    node: str
    outcome: Outcome
    reason: str = ""
    gap_s: float | None = None
    asked_by: str = ""
    answered: tuple[str, ...] = ()

    def sentence(self, service: str, *, back: bool = False) -> str:
        gap = "" if self.gap_s is None else f" The gap was {self.gap_s:.1f} s."
        if self.outcome is Outcome.UNTRIED:
            head = f"{service} has not gone back to {self.node}" if back else f"{self.node} was not tried"
            return f"{head}: {_ended(self.reason)}"
        if self.outcome is Outcome.FAILED:
            return f"{service} has failed on {self.node}: {_ended(self.reason)}{gap}"
        asked = f" {self.asked_by} got an answer from {', '.join(self.answered)}." if self.answered else ""
        return f"{f'{service} is back on {self.node}' if back else f'{self.node} has served {service}'}.{asked}{gap}"


@dataclass(frozen=True, slots=True)
class Result:
    """`back`: the return, None if the service has never left. `place`: where it serves now; "" if nowhere."""

    service: str
    home: str
    place: str
    visits: tuple[Visit, ...]
    back: Visit | None = None
    unproven: tuple[str, ...] = ()
    interrupted: bool = False
    left_behind: tuple[str, ...] = ()
    """Sentences about written data that have not followed, or that a node could not observe."""

    @property
    def good(self) -> bool:
        return not self.failures

    @property
    def done(self) -> list[str]:
        return [text for text, outcome in self._sentences() if outcome is Outcome.SERVED]

    @property
    def failures(self) -> list[str]:
        told = sorted(self._sentences(), key=lambda each: each[1] is not Outcome.FAILED)
        found = [text for text, outcome in told if outcome is not Outcome.SERVED]
        found += self.left_behind
        if failed := [each.node for each in self.visits if each.outcome is Outcome.FAILED]:
            found.append(f"After the repair, try again:  crm drill {self.service} {' '.join(failed)}")
        if not self.place:
            found.append(f"{self.service} does not serve now. See:  crm why {self.service}")
        elif self.place != self.home:
            move = f"crm resource move {self.service} {self.home}"
            found.append(f"{self.service} serves on {self.place} now. To bring it back:  {move}")
        return found or (["The drill was interrupted."] if self.interrupted else [])

    def _sentences(self) -> list[tuple[str, Outcome]]:
        back = [(self.back.sentence(self.service, back=True), self.back.outcome)] if self.back else []
        return [*((each.sentence(self.service), each.outcome) for each in self.visits), *back]

    def to_json(self) -> dict[str, Any]:
        return {"good": self.good, **asdict(self), "failures": self.failures}


def _ended(text: str) -> str:
    """Return a text with a full stop, unless it ends with a command."""
    return text if ":  " in text or text.endswith(".") else f"{text}."

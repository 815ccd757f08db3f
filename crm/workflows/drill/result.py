"""The result of a drill, as values and as sentences."""

from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from typing import Any

from crm.health.proof import Grade, Proof


class Outcome(StrEnum):
    SERVED = "served"
    FAILED = "failed"
    UNTRIED = "untried"
    UNTESTED = "untested"
    """The service has run there, but nothing has shown that it serves its clients."""

    @property
    def has_run(self) -> bool:
        return self in (Outcome.SERVED, Outcome.UNTESTED)


@dataclass(frozen=True, slots=True)
class Visit:
    """What has happened on one node. `reason`: why it has failed, or was not tried.

    `gap_s`: how long clients were not served because of this move; None if that is unknown. After a failure it
    includes the way back. It includes `ttl_s`, for which resolvers may keep the old address of a DNS name.
    """

    node: str
    outcome: Outcome
    reason: str = ""
    gap_s: float | None = None
    asked_by: str = ""
    answered: tuple[str, ...] = ()
    passed: tuple[str, ...] = ()
    """The checks on this node on which the proof rests."""
    untested: tuple[str, ...] = ()
    is_asked: bool = True
    """False if only the monitors have judged the service."""
    ttl_s: int = 0
    containers: tuple[str, ...] = ()
    """A sentence about each container of a Compose project there."""

    def with_gap(self, measured_s: float | None) -> Visit:
        return replace(self, gap_s=None if measured_s is None else round(measured_s + self.ttl_s, 1))

    def sentence(self, service: str, *, back: bool = False) -> str:
        gap = "" if self.gap_s is None else f" The gap was {self.gap_s:.1f} s."
        if gap and self.ttl_s:
            gap = f" The gap was up to {self.gap_s:.1f} s, with {self.ttl_s} s for the TTL of the DNS name."
        if self.outcome is Outcome.UNTRIED:
            head = f"{service} has not gone back to {self.node}" if back else f"{self.node} was not tried"
            return f"{head}: {_ended(self.reason)}"
        if self.outcome is Outcome.FAILED:
            return f"{service} has failed on {self.node}: {_ended(self.reason)}{gap}"
        return f"{self._having_run(service, back=back)}{gap}"

    def _having_run(self, service: str, *, back: bool) -> str:
        head = f"{service} is back on {self.node}." if back else f"{service} has run on {self.node}."
        asked = f" {self.asked_by} got an answer from {', '.join(self.answered)}." if self.answered else ""
        passed = f" {self.node} has passed {', '.join(self.passed)}." if self.passed else ""
        if back:
            return f"{head}{asked}{passed}" if self.outcome is Outcome.SERVED and self.is_asked else head
        if self.outcome is Outcome.UNTESTED:
            if self.is_asked:
                return f"{head}{asked}{passed} That does not prove all of it."
            return f"{head} Nothing has tested whether it served clients there."
        if not self.is_asked:
            return f"{head} It has no clients that Vigil could ask."
        if all(each.startswith("tcp://") for each in (*self.answered, *self.passed)):
            return f"{head}{asked}{passed} That shows an open port. Only a --check can show more."
        return f"{self.node} has served {service}.{asked}{passed}"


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
        return self.proof is Grade.PROVEN

    @property
    def proof(self) -> Grade:
        return Proof(tuple(self.failures), tuple(self.untested), self.left_behind).failover

    @property
    def untested(self) -> list[str]:
        """Sentences about the ways of serving that the drill has not tried."""
        return list(dict.fromkeys(text for each in self.visits for text in each.untested))

    @property
    def done(self) -> list[str]:
        told = [text for text, outcome in self._sentences() if outcome.has_run]
        return [*told, *(f"On {each.node}, {text}" for each in self.visits for text in each.containers)]

    @property
    def failures(self) -> list[str]:
        told = sorted(self._sentences(), key=lambda each: each[1] is not Outcome.FAILED)
        found = [text for text, outcome in told if not outcome.has_run]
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
        judged = {"failures": self.failures, "proof": self.proof, "untested": self.untested}
        return {"good": self.good, **asdict(self), **judged, "unproven": (*self.untested, *self.unproven)}


def _ended(text: str) -> str:
    """Return a text with a full stop, unless it ends with a command."""
    return text if ":  " in text or text.endswith(".") else f"{text}."

"""One fault, and the verdict that follows from all of them.

Theory of operation. Five fields make the identity of a finding, and its sentences are none of them. Alerts and
acceptances follow the identity. So two faults need different fields, and one fault keeps its fields while it lasts.
"""

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass, replace
from typing import Final, NamedTuple

from agents.common.foreign_text import printable
from crm.cib.records import acceptances
from crm.health.codes import Code, row_of
from crm.health.remedy import NOTHING, Remedy
from crm.health.row import Effect, Health, Impact, Level, Row

_IN_JSON: Final = (
    *("code", "severity", "subject", "cause", "remedy"),
    *("id", "node", "condition", "item", "impact", "accepted", "explained_by"),
)


class Identity(NamedTuple):
    """The fields that tell one finding from all others."""

    code: str
    subject: str = ""
    node: str = ""
    condition: str = ""
    item: str = ""

    @property
    def id(self) -> str:
        """One word for commands and scripts."""
        return acceptances.id_of(*self)

    @property
    def row(self) -> Row:
        return row_of(self.code, self.condition)

    @property
    def coarse(self) -> Identity:
        """The identity as Vigil 0.4 has stored it."""
        return Identity(self.code, self.subject)


@dataclass(frozen=True, slots=True)
class Finding:
    """One fact about the health.

    `subject`: a resource, a node or a daemon; "" for the whole cluster. `cause`: what is wrong and why, in sentences.
    """

    code: Code
    severity: Level
    subject: str
    cause: str
    remedy: Remedy = NOTHING
    _: KW_ONLY
    node: str = ""
    """The node that has the fault, or sees it."""
    condition: str = ""
    """Which of the faults of this code it is."""
    item: str = ""
    """The path, setting, device or other node that it is about."""
    reason: str = ""
    """Why its subject does not run, if it says that."""
    accepted: str = ""
    """How a person has accepted it. It is then only a notice."""
    explained_by: str = ""
    """The id of the finding that has caused it."""
    other_names: str = ""
    """Further words by which a person can name it, one on a line, such as the files that it is about."""

    def __post_init__(self) -> None:
        # Agents pass on what applications write. All outputs begin here.
        for name in ("subject", "cause", "item", "reason"):
            object.__setattr__(self, name, printable(getattr(self, name)))

    @property
    def identity(self) -> Identity:
        return Identity(str(self.code), self.subject, self.node, self.condition, self.item)

    @property
    def id(self) -> str:
        return self.identity.id

    @property
    def row(self) -> Row:
        return row_of(self.code, self.condition)

    @property
    def impact(self) -> Impact:
        """A warning with the code of an outage has not cost the service yet."""
        is_mild = self.row.health is Health.DOWN and self.severity is not Level.ERROR
        return Impact.FAILOVER if is_mild else self.row.impact

    @property
    def effect(self) -> Effect:
        is_mild = self.row.effect is Effect.NOTHING_STARTS and self.severity is not Level.ERROR
        return Effect.NONE if is_mild else self.row.effect

    @property
    def health(self) -> Health:
        """The verdict that this finding alone would give."""
        if self.severity is Level.NOTICE:
            return Health.GOOD
        return Health.WARNING if (self.row.health, self.severity) == (Health.DOWN, Level.WARNING) else self.row.health

    @property
    def is_acceptable(self) -> bool:
        """Nobody can accept an outage or missing knowledge, because the health would then be good."""
        return self.health is Health.WARNING and not self.severity.is_worse_than(self.row.acceptable)

    @property
    def is_fault(self) -> bool:
        """Whether it needs attention, or would if nobody had accepted it."""
        return self.severity is not Level.NOTICE or bool(self.accepted)

    def for_each(self, subjects: Iterable[str]) -> list[Finding]:
        """Return this finding for each of the subjects that share its sentence."""
        return [replace(self, subject=each) for each in subjects] or [self]

    def accept(self, how: str, undo: Remedy) -> Finding:
        cause = f"Accepted {how}: {self.cause}"
        return replace(self, severity=Level.NOTICE, cause=cause, remedy=undo, accepted=how)

    def to_json(self) -> dict[str, str]:
        return {name: getattr(self, name) for name in _IN_JSON}


def worst_first(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return findings by their impact, then by their severity. Notices come last, and a cause before its effects."""
    impacts, levels = list(Impact), list(Level)

    def rank(each: Finding) -> tuple[int, ...]:
        if each.severity is Level.NOTICE:
            return (len(impacts),)
        return impacts.index(each.impact), bool(each.explained_by), levels.index(each.severity)

    return tuple(sorted(findings, key=rank))


@dataclass(frozen=True, slots=True)
class Verdict:
    """The health of the cluster, and the findings that lead to it, worst first."""

    health: Health
    findings: tuple[Finding, ...] = ()

    @classmethod
    def of(cls, findings: Iterable[Finding]) -> Verdict:
        """Return the verdict that follows from the findings."""
        ordered = worst_first(each if each.remedy else replace(each, remedy=each.row.remedy) for each in findings)
        found = {each.health for each in ordered}
        worst = (each for each in (Health.DOWN, Health.UNKNOWN, Health.BUSY, Health.WARNING) if each in found)
        return cls(next(worst, Health.GOOD), ordered)

    @property
    def problems(self) -> tuple[Finding, ...]:
        """The findings that need attention."""
        return tuple(each for each in self.findings if each.severity is not Level.NOTICE)

    @property
    def summary(self) -> str:
        """The health with the codes of its problems: `down (service-down, node-offline)`."""
        codes = ", ".join(dict.fromkeys(each.code for each in self.problems))
        return f"{self.health} ({codes})" if codes else str(self.health)

    def to_json(self) -> dict[str, object]:
        findings = tuple(each.to_json() for each in self.findings)
        return {"good": self.health is Health.GOOD, "health": self.health, "findings": findings}

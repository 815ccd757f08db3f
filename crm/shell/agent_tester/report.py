"""Formats the results of a trial for people, for JUnit, and for programs."""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from enum import StrEnum
from xml.sax.saxutils import quoteattr


class Verdict(StrEnum):
    HOLDS = "holds"
    BROKEN = "broken"
    WARNING = "warning"
    SKIPPED = "skipped"


@dataclass(frozen=True, slots=True)
class Finding:
    """Result of one rule. `did`: what was tried.

    `expected` and `seen` are in the agent's terms. `mend`: how the author can fix it. `effect`: what the mistake
    would do in a cluster. `counts_as`: the weight of a skipped rule; it holds only if it does not apply to the agent.
    """

    rule: str
    title: str
    verdict: Verdict
    did: str = ""
    expected: str = ""
    seen: str = ""
    mend: str = ""
    took_s: float = 0.0
    effect: str = ""
    counts_as: Verdict | None = None

    def fails(self, *, strict: bool = False) -> bool:
        weight = self.counts_as or self.verdict
        return weight is Verdict.BROKEN or (strict and weight is Verdict.WARNING)


_SIGNS = {Verdict.HOLDS: "✓", Verdict.BROKEN: "✗", Verdict.WARNING: "!", Verdict.SKIPPED: "-"}


def line(finding: Finding) -> str:
    """Return the result of a rule as text: one line if the rule holds, else with the details."""
    head = f"{_SIGNS[finding.verdict]} {finding.title}"
    if finding.verdict is Verdict.HOLDS:
        return head
    if finding.verdict is Verdict.SKIPPED:
        return f"{head}: {finding.seen}"
    parts = (
        ("tried", finding.did),
        ("expected", finding.expected),
        ("seen", finding.seen),
        ("effect", finding.effect),
        ("mend", finding.mend),
    )
    return "\n".join((head, *(f"    {name:<9} {text}" for name, text in parts if text)))


def summary(agent: str, findings: Sequence[Finding]) -> str:
    """Return the last line of the report."""
    counts = {verdict: sum(finding.verdict is verdict for finding in findings) for verdict in Verdict}
    words = [f"{counts[Verdict.HOLDS]} rules hold"]
    words += [f"{counts[verdict]} {name}" for verdict, name in _COUNTED.items() if counts[verdict]]
    if any(finding.counts_as is Verdict.BROKEN for finding in findings):
        words.append("so the agent has not passed")
    return f"{agent}: {', '.join(words)} ({sum(finding.took_s for finding in findings):.1f} s)"


_COUNTED = {Verdict.BROKEN: "broken", Verdict.WARNING: "to look at", Verdict.SKIPPED: "not tried"}


def as_json(agent: str, findings: Sequence[Finding]) -> str:
    ok = not any(finding.fails() for finding in findings)
    return json.dumps({"agent": agent, "ok": ok, "rules": [asdict(finding) for finding in findings]}, indent=2)


def as_junit(agent: str, findings: Sequence[Finding]) -> str:
    """Return a `<testsuite>` with a case for each rule. A warning is a passed case with a property."""
    broken = sum(finding.fails() for finding in findings)
    skipped = sum(finding.verdict is Verdict.SKIPPED and not finding.fails() for finding in findings)
    head = (
        f'<testsuite name={quoteattr(agent)} tests="{len(findings)}" failures="{broken}" errors="0" skipped="{skipped}"'
    )
    lines = ['<?xml version="1.0" encoding="UTF-8"?>', f'{head} time="{sum(f.took_s for f in findings):.3f}">']
    for finding in findings:
        case = f'<testcase classname={quoteattr(agent)} name={quoteattr(finding.title)} time="{finding.took_s:.3f}"'
        text = quoteattr(_printable(line(finding)))
        match Verdict.BROKEN if finding.fails() else finding.verdict:
            case Verdict.HOLDS:
                lines.append(f"  {case}/>")
            case Verdict.SKIPPED:
                lines.append(f"  {case}><skipped message={quoteattr(_printable(finding.seen))}/></testcase>")
            case Verdict.WARNING:
                lines.append(f'  {case}><properties><property name="warning" value={text}/></properties></testcase>')
            case Verdict.BROKEN:
                lines.append(f"  {case}><failure type={quoteattr(finding.rule)} message={text}/></testcase>")
    return "\n".join((*lines, "</testsuite>")) + "\n"


def _printable(text: str) -> str:
    return "".join(letter if letter.isprintable() or letter == "\n" else " " for letter in text)

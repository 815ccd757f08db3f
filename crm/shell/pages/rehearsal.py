"""Describe the result of `crm rehearse`: a table of the faults that users would notice, and a page with all of them."""

import importlib.resources
from collections.abc import Iterator
from typing import Final

lazy from jinja2 import Environment

from crm.forecast.rehearsal.outcome import HARMLESS, ORDER, Effect, Outcome
from crm.forecast.rehearsal.run import Rehearsal, Result, beyond_single

MARKS: Final = {
    "DOWN": "bold red",
    "moved|restarted|waits for a need|fewer instances": "yellow",
    "FAULT|SERVICES|AWAY": "bold",
}
MAX_PAIRS: Final = 40
"""Maximum number of pairs in the text. The page has all."""


def describe(rehearsal: Rehearsal, *, everything: bool = False) -> Iterator[str]:
    """Yield the lines of the table, with the worst faults first.

    Faults of the same kind with the same effect have separate lines, because each may need an action of its own.
    """
    singles = [result for result in rehearsal.results if len(result.faults) == 1]
    shown = sorted(
        (result for result in singles if everything or result.uncertain or worst(result) not in HARMLESS),
        key=lambda result: -ORDER.index(worst(result)),
    )
    rows = [("FAULT", "SERVICES", "AWAY")]
    rows += [(str(result.faults[0]), _services(result) or "nothing changes", away(result)) for result in shown]
    if len(rows) > 1:
        widths = [max(len(row[column]) for row in rows) for column in (0, 2)]
        yield from (f"{fault:<{widths[0]}}  {time:>{widths[1]}}  {what}" for fault, what, time in rows)
        yield ""
    down = [result for result in singles if result.down()]
    limit = ", as far as is known" if rehearsal.unmet or any(result.uncertain for result in singles) else ""
    which = "another" if rehearsal.down_now else "a"
    yield f"{len(singles)} single faults: {_count(len(down), 'leaves', 'leave')} {which} service down{limit}"
    yield from dict.fromkeys(f"  {reason.rstrip(':')}" for result in down for reason in result.reasons.values())
    pairs = [result for result in rehearsal.results if len(result.faults) == 2]
    if pairs:
        worse = beyond_single(rehearsal)
        yield (
            f"{len(pairs)} pairs of faults: {_count(len(worse), 'takes', 'take')} down what neither "
            f"fault takes down alone"
        )
        for result, services in worse[:MAX_PAIRS]:
            yield f"  {result.faults[0]}, then {result.faults[1]}: {', '.join(services)} DOWN"
        if len(worse) > MAX_PAIRS:
            yield f"  and {len(worse) - MAX_PAIRS} more (--html FILE has all)"
    yield from rehearsal.notes
    for each in rehearsal.unwatched:
        yield f"{each.resource} has no monitor: nobody would notice its death (op monitor interval=10s)"
    if rehearsal.idle:
        yield f"does not run, even without a fault: {', '.join(rehearsal.idle)} (crm why RESOURCE)"
    if any(result.restless for result in rehearsal.results):
        yield "after some faults the cluster does not come to rest: its placement rules go back and forth"


def as_json(rehearsal: Rehearsal) -> dict[str, object]:
    """Return the result for programs. Each fault lists only the services that it affects."""
    return {
        "fails": rehearsal.fails,
        "all_clear": rehearsal.all_clear,
        "services": rehearsal.services,
        "down_now": rehearsal.down_now,
        "idle": rehearsal.idle,
        "unwatched": [each.resource for each in rehearsal.unwatched],
        "notes": rehearsal.notes,
        "results": [_result_as_json(each) for each in rehearsal.results],
    }


def _result_as_json(result: Result) -> dict[str, object]:
    return {
        "faults": [
            {"kind": each.kind, "what": each.what, "node": each.node, "text": str(each)} for each in result.faults
        ],
        "affected": {
            service: {"effect": each.effect.name.lower(), "away_ms": each.away_ms, "parts": each.parts}
            for service, each in result.affected.items()
        },
        "reasons": dict(result.reasons),
        "uncertain": result.uncertain,
        "restless": result.restless,
    }


def _count(number: int, one: str, many: str) -> str:
    return f"{number or 'none'} {one if number in (0, 1) else many}"


def worst(result: Result) -> Effect:
    return max((outcome.effect for outcome in result.affected.values()), key=ORDER.index, default=Effect.NONE)


def _services(result: Result) -> str:
    """Return the affected services by effect, with the worst effect first: "DOWN: db; moved: web, mail"."""
    by_effect: dict[Effect, list[str]] = {}
    for service, outcome in result.affected.items():
        by_effect.setdefault(outcome.effect, []).append(service)
    found = [f"{effect}: {', '.join(by_effect[effect])}" for effect in reversed(ORDER) if effect in by_effect]
    return "; ".join((*found, *(["some effects are not known"] if result.uncertain else [])))


def away(result: Result) -> str:
    """Return the longest time that a service is away, except services that do not come back. Empty if there is none."""
    longest = max((outcome.away_ms or 0 for outcome in result.affected.values()), default=0)
    return seconds(longest) if longest else ""


def seconds(milliseconds: int) -> str:
    return f"{milliseconds / 1000:.1f} s"


def html(rehearsal: Rehearsal, name: str) -> str:
    """Return a self-contained page, with a row for each fault or pair and a column for each service."""
    template = (importlib.resources.files("crm.shell.pages") / "rehearsal.html.j2").read_text(encoding="utf-8")
    environment = Environment(autoescape=True, trim_blocks=True, lstrip_blocks=True)
    return environment.from_string(template).render(
        name=name,
        services=rehearsal.services,
        results=sorted(rehearsal.results, key=lambda result: (len(result.faults), -ORDER.index(worst(result)))),
        unwatched=rehearsal.unwatched,
        idle=rehearsal.idle,
        notes=rehearsal.notes,
        tell=_tell,
        kinds=[(effect.name.lower(), str(effect)) for effect in ORDER],
    )


def _tell(outcome: Outcome) -> str:
    time = f" · {seconds(outcome.away_ms)}" if outcome.away_ms else ""
    parts = f" ({', '.join(outcome.parts)})" if outcome.parts else ""
    return f"{outcome.effect}{time}{parts}"

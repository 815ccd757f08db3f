"""Fields for the operations of a resource: a row for each one that is configured, or that its agent has."""

from collections import Counter
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree

from agents.common.durations import milliseconds
from agents.runner.metadata import AgentMetadata
from crm.admin.editing import elements
from crm.cib import nvpairs
from crm.cib.options import OPERATION_META
from crm.cib.values import INTERVAL
from crm.console.forms.model import Changes, Field, FieldError, Row, Section, choice, rows, set_attributes

MONITOR: Final = "monitor"
PROMOTED_MONITOR: Final = "monitor-Promoted"
_USUAL: Final = ("start", "stop", MONITOR, PROMOTED_MONITOR, "promote", "demote")
_RARE: Final = ("migrate_to", "migrate_from", "notify", "reload", "reload-agent")
_ANOTHER: Final = "another-monitor"
INTERVAL_MS: Final = 10_000
FENCE_INTERVAL_MS: Final = 60_000
"""Intervals of monitors if the agent advises none. Management boards are slow, and allow few sessions."""


@dataclass(frozen=True, slots=True)
class Advised:
    """An operation with the times that its agent advises. They are empty without advice."""

    name: str
    role: str = ""
    interval: str = ""
    timeout: str = ""


def _key(name: str, role: str) -> str:
    return f"{name}-Promoted" if role.lower() in ("promoted", "master") else name


def _time(ms: int | None) -> str:
    return "" if not ms else f"{ms}ms" if ms % 1000 else f"{ms // 1000}s"


def _configured(resource: etree._Element) -> dict[str, etree._Element]:
    """Return the operations by the keys of their rows."""
    found = [(_key(op.get("name", ""), op.get("role", "")), op) for op in resource.iterfind("operations/op")]
    counts = Counter(key for key, _ in found)
    return {key if counts[key] == 1 else f"{key}-{op.get('id')}": op for key, op in found}


def _advised(resource: etree._Element, about: AgentMetadata | None) -> dict[str, Advised]:
    """Return the operations that the agent has, by the keys of their rows."""
    if about is None:
        return {name: Advised(name) for name in ("start", "stop", MONITOR)}
    actions = {_key(each.name, each.role): each for each in reversed(about.actions)}
    if about.promotable and MONITOR in actions:
        actions.setdefault(PROMOTED_MONITOR, actions[MONITOR])
    taken = {milliseconds(op.get("interval")) for op in resource.iterfind("operations/op")}
    found: dict[str, Advised] = {}
    for key in (each for each in (*_USUAL, *_RARE) if each in actions):
        action, interval = actions[key], 0
        if action.name == MONITOR:
            interval = action.interval_ms or (FENCE_INTERVAL_MS if about.agent.standard == "stonith" else INTERVAL_MS)
            if key not in _configured(resource):
                while interval in taken:  # The cluster tells monitors apart by their intervals.
                    interval += 1000
                taken.add(interval)
        role = "Promoted" if key == PROMOTED_MONITOR else ""
        found[key] = Advised(action.name, role, _time(interval), _time(action.timeout_ms))
    return found


def section(resource: etree._Element, about: AgentMetadata | None, *, new: bool) -> Section:
    """Return the rows. A new resource begins with the advised times."""
    if resource.find("operations[@id-ref]") is not None:
        return Section("Operations", (), help="It uses the operations of another resource. Change them there.")
    configured, advised = _configured(resource), _advised(resource, about)
    first, more = [], []
    for key, op in configured.items():
        name, role = op.get("name", ""), op.get("role", "")
        advice = replace(advised.pop(_key(name, role), Advised(name)), role=role)
        first.append(_row(key, advice, {each: op.get(each, "") for each in OPERATION_META}))
    for key, advice in advised.items():
        if key in ("start", "stop", MONITOR):
            first.append(_row(key, advice, {"interval": advice.interval, "timeout": advice.timeout} if new else {}))
        else:
            more.append(_row(key, advice, {}))
    more.append(replace(_row(_ANOTHER, Advised(MONITOR), {}), title="another monitor"))
    text = "An operation fails when its timeout is over. A monitor notices failures; without an interval it is removed."
    return Section("Operations and timeouts", tuple(first), tuple(more), text)


def _row(key: str, advice: Advised, given: Changes) -> Row:
    times = {"timeout": advice.timeout} | ({"interval": advice.interval} if advice.name == MONITOR else {})
    fields = [
        Field(f"op.{key}.{name}", name, given.get(name, ""), hint=value and f"advised: {value}", type=INTERVAL)
        for name, value in times.items()
    ]
    reactions = {"": "default"} | {each: each for each in OPERATION_META["on-fail"].type.choices}
    fields.insert(1, choice(f"op.{key}.on-fail", "if it fails", given.get("on-fail", ""), reactions))
    return Row(f"{advice.name} ({advice.role})" if advice.role else advice.name, tuple(fields))


def write(resource: etree._Element, about: AgentMetadata | None, changes: Changes) -> None:
    """Add, change and remove the operations of a resource in a CIB. Raise FieldError."""
    configured, advised = _configured(resource), _advised(resource, about) | {_ANOTHER: Advised(MONITOR)}
    for key, given in rows("op", changes).items():
        op = configured.get(key)
        if op is None:
            if advised[key].name == MONITOR and not given.get("interval"):
                raise FieldError({f"op.{key}.interval": "expected an interval, or an empty row for no monitor"})
            op = _add(resource, advised[key], given.get("interval", "0s"))
        set_attributes(op, given)
        bare = op.get("name") != MONITOR and not len(op) and set(op.attrib) <= {"id", "name", "interval"}
        if bare or given.get("interval") == "":
            elements.remove(op)


def _add(resource: etree._Element, advice: Advised, interval: str) -> etree._Element:
    holder = resource.find("operations")
    if holder is None:
        holder = etree.SubElement(resource, "operations")
    wanted = f"{resource.get('id')}-{advice.name}-{''.join(filter(str.isalnum, interval))}"
    op = etree.SubElement(holder, "op", id=nvpairs.free_id(resource.getroottree().getroot(), wanted), name=advice.name)
    set_attributes(op, {"interval": interval, "role": advice.role})
    return op


def add_for_promotion(resource: etree._Element, about: AgentMetadata) -> None:
    """Add the missing operations of a promotable resource. Without its own monitor, nothing watches the primary."""
    if resource.get("template") or resource.find("operations[@id-ref]") is not None:
        return  # Its operations are defined elsewhere.
    present = {_key(op.get("name", ""), op.get("role", "")) for op in resource.iterfind("operations/op")}
    for key, advice in _advised(resource, about).items():
        if key in (PROMOTED_MONITOR, "promote", "demote") and key not in present:
            set_attributes(_add(resource, advice, advice.interval or "0s"), {"timeout": advice.timeout})

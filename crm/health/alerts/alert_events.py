"""Turns records of the event log into events for alerts, and into the environment of their agents.

Theory of operation. Alerts have four kinds of events. *node*: a node became a member or was lost; every member sends
it. *fencing*: fencing ended; every member sends it, as soon as it knows the result. *resource*: an operation ended; the
node that ran it sends this. Probes that found the expected state are sent only on demand. *attribute*: transient node
attributes changed; the DC sends it. All events come from records, so an alert and the log say the same.

The variables are those of Pacemaker Explained, "Writing an Alert Agent". Each one also has its older name,
`CRM_notify_*`.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final

from agents.common.exit_codes import TEXTS
from crm.health.alerts.configuration import Kind

Record = Mapping[str, Any]

_STATUS: Final = {
    1: "Cancelled",
    2: "Timed Out",
    3: "NOT SUPPORTED",
    4: "Error",
    5: "Hard error",
    6: "Fatal error",
    7: "Not installed",
    8: "Internal communication failure",
    9: "Cannot execute now",
    10: "No fence device",
    11: "CIB secrets unavailable",
}
_CANCELLED: Final = 1
_NO_NEWS: Final = frozenset(("notify", "delete", "cancel"))
_STATES: Final = {"start": "0", "stop": "7", "promote": "8", "demote": "0"}
"""Exit code that a probe returns after each successful operation."""
_FRACTION: Final = re.compile(r"%(0?)(\d?)N")


@dataclass(frozen=True, slots=True)
class AlertEvent:
    """One event for alerts.

    `variables` have names without the prefix `CRM_alert_`. `attribute` is the name of a changed attribute. `probe`: a
    probe that found the expected state. `urgent`: maintenance does not mute it.
    """

    kind: Kind
    cause: str
    variables: tuple[tuple[str, str], ...]
    attribute: str = ""
    probe: bool = False
    urgent: bool = False

    @property
    def state(self) -> tuple[str, str] | None:
        """A resource and its state on this node, as a probe's exit code. None if the operation does not show it."""
        values = dict(self.variables)
        if self.kind is not Kind.RESOURCE or values["rc"] != values["target_rc"]:
            return None
        state = values["rc"] if self.probe else _STATES.get(values["task"])
        return None if state is None else (values["rsc"], state)


def of_record(record: Record, node_ids: Mapping[str, str]) -> Iterator[AlertEvent]:
    """Return the events for alerts that a record contains. `node_ids`: ids by node name."""
    match record["event"]:
        case "view":
            yield from _nodes(record, node_ids)
        case "fenced" | "fence_failed" | "fencing_known":
            yield _fencing(record)
        case "action_result":
            if record["operation"] not in _NO_NEWS and record["status"] != _CANCELLED:
                yield _resource(record)
        case "maintenance_ending":
            for result in record["changes"]:
                yield replace(_resource({**result, "node": record["node"], "cause": record["cause"]}), urgent=True)
        case "spare_checked":
            probe = {"operation": "monitor", "interval_ms": 0, "target_rc": 7, "exec_ms": 0, "ok": False}
            yield _resource({**record, **probe, "node": record["on"]})
        case "attributes":
            for node, name, value in record["values"]:
                variables = _variables(record, node=node, attribute_name=name, attribute_value=value or "")
                yield AlertEvent(Kind.ATTRIBUTE, str(record["cause"]), variables, str(name))


def environment(
    event: AlertEvent, recipient: str, timestamp_format: str, at_us: int, sequence: int, version: str
) -> dict[str, str]:
    """Return an agent's environment. `at_us`: time of the event in microseconds since the epoch."""
    moment = datetime.fromtimestamp(at_us / 1_000_000).astimezone()
    variables = {
        **dict(event.variables),
        "kind": str(event.kind),
        "recipient": recipient,
        "node_sequence": str(sequence),
        "timestamp": timestamp(moment, timestamp_format),
        "timestamp_epoch": str(at_us // 1_000_000),
        "timestamp_usec": str(at_us % 1_000_000),
        "version": version,
    }
    return {f"{prefix}{name}": value for name, value in variables.items() for prefix in ("CRM_alert_", "CRM_notify_")}


def timestamp(moment: datetime, form: str) -> str:
    """Format a time like `date(1)`: strftime, and `%N` for nanoseconds, `%06N` and `%3N` for their first digits."""

    def fraction(match: re.Match[str]) -> str:
        digits = int(match[2] or 9)
        return f"{moment.microsecond * 1000:09d}"[:digits]

    parts = [_FRACTION.sub(fraction, part) for part in form.split("%%")]
    return moment.strftime("%%".join(parts))


def _nodes(record: Record, node_ids: Mapping[str, str]) -> Iterator[AlertEvent]:
    gone, come = list(record["left"]), list(record["joined"])
    same = set(record.get("stayed", ()))
    for name, state in [*((name, "lost") for name in gone), *((name, "member") for name in come)]:
        if name not in same:
            variables = _variables(record, node=name, nodeid=node_ids.get(name, ""), desc=state)
            yield AlertEvent(Kind.NODE, str(record["cause"]), variables)


def _fencing(record: Record) -> AlertEvent:
    ok = record["event"] == "fenced" or record.get("ok") is True
    target, action = record["target"], record["action"]
    by = record.get("by", record["node"])
    result = "OK" if ok else "failed"
    text = f": {record['text']}" if record.get("text") and not ok else ""
    desc = f"Operation {action} of {target} by {by} for crm@{by}: {result}{text}"
    variables = _variables(record, node=target, task=action, rc="0" if ok else "1", desc=desc)
    return AlertEvent(Kind.FENCING, str(record["cause"]), variables)


def _resource(record: Record) -> AlertEvent:
    status, rc = int(record["status"]), int(record["rc"])
    desc = TEXTS.get(rc, "error") if status == 0 else _STATUS.get(status, "Error")
    variables = _variables(
        record,
        node=record.get("on") or record["node"],  # A member records the operations of its remote nodes.
        rsc=record["resource"],
        task=record["operation"],
        interval=record["interval_ms"],
        rc=rc,
        status=status,
        target_rc=record["target_rc"],
        exec_time=record["exec_ms"],
        desc=desc,
    )
    probe = record["operation"] == "monitor" and not record["interval_ms"] and bool(record["ok"])
    return AlertEvent(Kind.RESOURCE, str(record["cause"]), variables, probe=probe)


def _variables(record: Record, **values: object) -> tuple[tuple[str, str], ...]:
    # Pacemaker has no `cause`. It is the argument for `crm events --cause`.
    return (*((name, str(value)) for name, value in values.items()), ("cause", str(record["cause"])))

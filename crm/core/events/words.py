"""Describes records in words, with a level. The log, `crm events` and the documentation use the same sentences.

Theory of operation. Each kind of record has a sentence made from its fields, and a level: an error needs action, a
warning is worth knowing, everything else is normal operation. `DETAILS` are kinds that another record describes better.
They are in the file, and shown on demand. An unknown kind, from a newer version, is shown with its fields.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from fencing.types import ON_THE_WORD

Record = Mapping[str, Any]

ERROR: Final = "error"
WARNING: Final = "warning"
INFO: Final = "info"

RESERVED: Final = frozenset(("seq", "event", "time_ms", "mono_ms", "order", "node", "cause"))
"""Fields that every record has."""

DETAILS: Final = frozenset(("decide", "action", "action_postponed", "fencing_known", "attributes"))

_ERRORS: Final = frozenset(
    (
        "bad_message",
        "decision_failed",
        "fence_failed",
        "fencing_given_up",
        "fencing_held",
        "fencing_disproved",
        "action_lost",
        "transition_stuck",
        "interlock",
        "ran_twice",
    )
)
_WARNINGS: Final = frozenset(
    (
        *(
            "crm_absent",
            "crm_keeps_crashing",
            "peer_late",
            "peer_deaf",
            "peer_lost",
            "remote_lost",
            "fence_requested",
            "started_without",
            "cib_missing",
            "member_refused",
            "kept_aside",
        ),
        *(
            "alert_failed",
            "alerts_dropped",
            "events_dropped",
            "messaging_lost",
            "withdrawn",
            "backing_off",
            "helper_replaced",
            "upkeep",
            "kept_stopped",
            "transition_held",
            "transition_dropped",
        ),
    )
)
_OCF: Final = {
    0: "running",
    1: "failed",
    2: "wrong parameters",
    3: "not implemented",
    4: "not permitted",
    5: "not installed",
    6: "not configured",
    7: "not running",
    8: "running promoted",
    9: "failed while promoted",
    190: "running degraded",
    191: "running promoted degraded",
}
_ANSWERS: Final = (0, 7, 8)
"""Results of a probe that are no failure, even if the cluster expected another one."""
_TASKS: Final = {"monitor": "probe"}
_OF_AGENTS: Final = re.compile(r"(?!.*\b(?:standby|maintenance|shutdown|terminate)\b).+ was (?:set|deleted)")
"""Pattern for attributes that agents renew all the time. It excludes those that people set to move resources."""
SHOWN_LINES: Final = 3
"""Maximum number of lines of an agent's output in a sentence. The record has all lines."""
MAX_NAMES: Final = 8
"""Maximum number of nodes or actions that a sentence lists. The record has all."""


def level(record: Record) -> str:
    """Return `error`, `warning` or `info`."""
    name = record["event"]
    if name in _ERRORS:
        return ERROR
    if name == "agent_said" and record.get("level") != INFO:
        return WARNING
    if name == "maintenance_ending" and (record.get("changes") or record.get("text")):
        return WARNING
    if name == "spare_checked" and record.get("found") in ("running", "missing", "unclear"):
        return WARNING
    if name in _WARNINGS or record.get("ok") is False or record.get("predecessor"):
        return WARNING
    return INFO


def is_detail(record: Record) -> bool:
    """Return whether the record is shown only on demand."""
    if record["event"] == "action_result":
        # A probe that found the expected state is a detail of the start that follows, or has no consequence.
        return bool(record.get("ok")) and record.get("operation") in ("monitor", "notify", "cancel", "delete")
    if record["event"] == "fence_device":
        return bool(record.get("ok"))  # the record of the whole fencing has the result
    if record["event"] == "agent_said":
        return bool(record.get("ok")) and record.get("level") == INFO
    if record["event"] == "change":
        return _OF_AGENTS.fullmatch(str(record.get("reason"))) is not None
    return record["event"] in DETAILS


def sentence(record: Record) -> str:
    """Return the record as a sentence, without time, node and cause."""
    say = SENTENCES.get(record["event"])
    if say is not None:
        try:
            return say(record)
        except KeyError, TypeError, ValueError:  # the record is from another version, with other fields
            pass
    return fields(record)


def line(record: Record) -> str:
    """Return the sentence and the cause, for a log that already has time and node."""
    text = sentence(record)
    return f"{text} [{record['cause']}]" if record.get("cause") else text


def fields(record: Record) -> str:
    """Return any record as text for grep: `fence requested target=n2 reason='peer is gone'`."""
    parts = [str(record["event"]).replace("_", " ")]
    for key, value in record.items():
        if key in RESERVED or value in ("", None, [], {}):
            continue
        text = ",".join(str(item) for item in value) if isinstance(value, list | tuple) else str(value)
        parts.append(f"{key}={text!r}" if " " in text else f"{key}={text}")
    return " ".join(parts)


def _names(record: Record, key: str) -> str:
    names = [str(name) for name in record.get(key, ())]
    if len(names) > MAX_NAMES:
        return f"{', '.join(names[: MAX_NAMES - 1])} and {len(names) - MAX_NAMES + 1} more"
    return ", ".join(names) or "nobody"


def _said(lines: Sequence[str]) -> str:
    """Return the last lines, without repetitions."""
    different = list(dict.fromkeys(reversed(lines)))
    more = len(different) - SHOWN_LINES
    return " | ".join(reversed(different[:SHOWN_LINES])) + (f" (and {more} lines before)" if more > 0 else "")


def _tail(text: object) -> str:
    return f": {text}" if text else ""


def _view(record: Record) -> str:
    quorate = "quorate" if record["quorate"] else "not quorate"
    # Each member has its own `joined` and `left`. The sentence has to be the same on all, so that it is shown once.
    members = f"{count} members" if (count := len(record.get("members", ()))) > MAX_NAMES else _names(record, "members")
    return f"view {record['id']}: {members}; {quorate} ({record['reason']})"


def _transition(record: Record) -> str:
    plan, count = list(record.get("plan", ())), int(record["actions"])
    kept = str(record.get("input", "")).removesuffix(".bz2")
    where = f" ({kept})" if kept else ""
    return f"transition {record['number']}{where}" + _tail(", ".join(plan) or f"{count} actions")


def _transition_end(record: Record) -> str:
    return f"transition {record['number']} {record['outcome']}" + _tail(record.get("reason"))


def _operation(record: Record) -> str:
    interval = int(record.get("interval_ms", 0))
    task = str(record["operation"])
    name = f"{task} every {interval / 1000:g} s" if interval else _TASKS.get(task, task)
    return f"{name} of {record['resource']}"


def _action_result(record: Record) -> str:
    took = f" in {record['exec_ms']} ms" if record.get("exec_ms") else ""
    rc = int(record["rc"])
    if record["ok"]:
        found = f" ({_OCF.get(rc, rc)})" if record["operation"] == "monitor" else ""
        return f"{_operation(record)} ok{found}{took}"
    what = _OCF.get(rc, f"exit code {rc}")
    if _operation(record).startswith("probe") and rc in _ANSWERS and not record.get("status"):
        return f"{_operation(record)} found it {what}{took}"
    status = {2: "timed out", 1: "was cancelled"}.get(int(record.get("status", 0)), what)
    return f"{_operation(record)} failed{took}: {status}" + _tail(record.get("text"))


def fenced_by(record: Record) -> str:
    """Return the devices of the event `fenced`; "" if a watchdog or a person has confirmed it."""
    return str(record.get("devices") or _devices_of_older_event(record))


def _devices_of_older_event(record: Record) -> str:
    """Return the devices from the text. Events that were stored before 0.4.0 have them only there."""
    text = str(record.get("text", ""))
    return text.partition(" by ")[2] if text.startswith(f"{record['target']} was fenced by ") else ""


def is_confirmation(record: Record) -> bool:
    """Return whether a record tells a person's word that a node is off. That also ends a request as `fenced`.

    Only the text marks such a request, because stored logs have no field for it.
    """
    return record["event"] == "confirmed_off" or ON_THE_WORD in str(record.get("text", ""))


def _fenced(record: Record) -> str:
    if is_confirmation(record):
        return str(record["text"])
    if devices := fenced_by(record):
        return f"{record['target']} was fenced by {devices} ({record['action']})"
    because = f", because {record['reason']}" if record.get("reason") else ""
    return f"{record['target']} was fenced ({record['action']})" + _tail(record.get("text")) + because


def _fencing_given_up(record: Record) -> str:
    again_ms = record.get("again_ms")
    tries = (
        f"fencing {record['target']} has failed {record['attempts']} times, "
        f"next attempt in {int(again_ms or 0) // 1000} s"
    )
    gave_up = f"gave up fencing {record['target']} after {record['attempts']} attempts"
    return (tries if again_ms else gave_up) + _tail(record["reason"])


def _attributes(record: Record) -> str:
    shown = [
        f"{name} of {node} was {'deleted' if value is None else f'set to {value}'}"
        for node, name, value in record["values"]
    ]
    return "; ".join(shown)


def _maintenance_ending(record: Record) -> str:
    found = "; ".join(str(each["text"]) for each in record["changes"]) or "nothing has changed"
    return f"maintenance of {record['what']} ends soon: {record['text'] or found}"


_FOUND_ON_SPARE: Final = {
    "running": "{resource} runs on {on}, where the cluster has not started it",
    "missing": "{on} lacks the software or a file of {resource}",
    "unclear": "the check of {resource} on the spare node {on} has no clear result",
    "repaired": "{on} can run {resource} again",
    "stopped": "{resource} is stopped on {on}, as expected",
}


def _spare_checked(record: Record) -> str:
    found = _FOUND_ON_SPARE[record["found"]].format(resource=record["resource"], on=record["on"])
    return f"{found}: {record['text']}" if record["text"] else found


SENTENCES: Final[dict[str, Callable[[Record], str]]] = {
    "maintenance_ending": _maintenance_ending,
    "spare_checked": _spare_checked,
    "requested": lambda r: f"{r['by']} {r['text']}",
    "remark": lambda r: (
        f"{r['by']} {'noted about the' if r['about'] == 'settings' else 'gave a reason for'} {r['about']}: {r['text']}"
    ),
    "peer_late": lambda r: f"heartbeat of {r['peer']} missed: silent for {r['silent_ms']} ms",
    "peer_deaf": lambda r: f"{r['peer']} is heard, but does not hear this node or has formed another view",
    "peer_lost": lambda r: f"{r['peer']} is lost",
    "remote_lost": lambda r: f"the connection to {r['remote']} broke: {r['text'] or 'it was closed'}",
    "view": _view,
    "dc": lambda r: f"{r['dc']} is the DC",
    "waiting_for": lambda r: f"waiting for {_names(r, 'nodes')}",
    "started_without": lambda r: f"starting without {_names(r, 'nodes')}",
    "cut_off_grace": lambda r: (
        f"no fencing: leaving {_names(r, 'nodes')} {r['grace_ms']} ms to stop what it runs if it is merely cut off"
    ),
    "crm_keeps_crashing": lambda r: f"the crm of {_names(r, 'nodes')} keeps crashing; its log says why",
    "crm_absent": lambda r: f"the crm of node {_names(r, 'nodes')} did not come back in {r['grace_ms']} ms",
    "cib_changed": lambda r: f"configuration {r['version']}: {_names(r, 'sections')} changed by {r['by']} on {r['on']}",
    "cib_taken": lambda r: f"took the configuration of {r['from']} instead of its own ({r['instead_of']})",
    "change": lambda r: str(r["reason"]),
    "attributes": _attributes,
    "decide": lambda r: f"deciding (transition {r['number']}): {r['reason']}",
    "decision_failed": lambda r: f"the policy engine failed: {r['error']}",
    "transition": _transition,
    "transition_end": _transition_end,
    "transition_left": lambda r: (
        f"transition {r['number']} goes on beside slow stops: {_names(r, 'under_way')}; {r['reason']}"
    ),
    "transition_stuck": lambda r: f"transition {r['number']} is stuck: {_names(r, 'actions')}",
    "action": lambda r: f"{_operation(r)} begins",
    "action_result": _action_result,
    "action_postponed": lambda r: f"{_operation(r)} {r['text']}",
    "action_cancelled": lambda r: f"{r['operation']} of {r['resource']} has not begun: {r['text']}",
    "action_lost": lambda r: f"{r['operation']} on {r['on']} gave no result",
    "agent_said": lambda r: f"{_operation(r)} said: {_said(r['lines'])}",
    "upkeep": lambda r: f"{r['resource']}: {r['text']}",
    "helper_replaced": lambda r: f"{r['helper']} is replaced, because {r['text']}",
    "backing_off": lambda r: (
        f"{r['resource']} failed {r['failures']} times soon after its start: "
        f"its next check is in {int(r['delay_ms']) / 1000:g} s, so that it is not restarted without a pause"
    ),
    "fence_requested": lambda r: f"fencing {r['target']} ({r['action']})" + _tail(r.get("reason")),
    "fence_device": lambda r: (
        f"{r['device']}: {r['action']}{' of ' + r['target'] if r.get('target') else ''} "
        f"{'ok' if r['ok'] else 'failed'} in {r['exec_ms']} ms{_tail(r.get('text'))}"
    ),
    "transition_held": lambda r: (
        f"tries this again in {r['wait_ms'] / 1000:g} s, since it has failed: {', '.join(r['plan'])}"
    ),
    "transition_dropped": lambda r: f"leaves this to the next event, since the plans repeat: {', '.join(r['plan'])}",
    "interlock": lambda r: f"internal error: {r['operation']} of {r['resource']} was ordered; {r['text']}",
    "fenced": _fenced,
    "fence_failed": lambda r: f"fencing of {r['target']} failed" + _tail(r.get("text")),
    "fencing_known": lambda r: f"{r['by']} says: {r['action']} of {r['target']} " + ("ok" if r["ok"] else "failed"),
    "fencing_given_up": _fencing_given_up,
    "fencing_held": lambda r: str(r["text"]),
    "fencing_disproved": lambda r: str(r["text"]),
    "confirmed_off": lambda r: f"{r['by']} confirmed that {r['target']} is off",
    "ran_twice": lambda r: f"{r['resource']} has run on {' and '.join(r['nodes'])} at the same time",
    "kept_stopped": lambda r: (
        f"{r['resource']} is active on several nodes, and stays stopped (multiple-active=stop_only); "
        f"check its data, then type: crm resource start {r['resource']}"
    ),
    "shutdown_requested": lambda r: f"{r['who']} asks to leave",
    "leaving": lambda r: f"leaving the cluster: {r['reason']}",
    "crm_started": lambda r: (
        f"crm started (process {r['pid']})" + (f"; {r['predecessor']}" if r.get("predecessor") else "")
    ),
    "messaging_lost": lambda r: "lost messaging" + _tail(r.get("reason")),
    "withdrawn": lambda r: "withdrew from the group" + _tail(r.get("reason")),
    "bad_message": lambda r: f"node {r['sender']} sent what is no message of ours: {r['error']}",
    "member_refused": lambda r: f"{r['peer']} is not taken in: {r['text']}",
    "kept_aside": lambda r: f"a configuration that the cluster did not take is kept in {r['file']}: {r['text']}",
    "cib_missing": lambda r: f"the configuration of {_names(r, 'lost_by')} is lost: {r['text']}",
    "quorum_risks": lambda r: (
        f"quorum is at risk: {'; '.join(map(str, r['risks']))}" if r["risks"] else "quorum is not at risk any more"
    ),
    "nodes_changed": lambda r: f"{r['by']} changed the list of nodes: {' '.join(map(str, r['change']))}",
    "nodes_relisted": lambda r: f"the nodes are now {_names(r, 'nodes')}",
    "settings_reloaded": lambda r: (
        f"{r['by']} brought the timers and links of {r['node_name']} into force on all nodes"
    ),
    "key_rotation_begun": lambda r: f"{r['by']} began to change the cluster's keys",
    "alert_failed": lambda r: f"alert {r['alert']} ({r['path']}) failed" + _tail(r.get("text")),
    "alerts_dropped": lambda r: f"{r['count']} alerts of {r['alert']} were dropped: it is too slow",
    "events_dropped": lambda r: f"{r['count']} records could not be written to the event log" + _tail(r.get("text")),
}

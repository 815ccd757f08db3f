"""Describes records of the event log for readers who have never operated a cluster.

Theory of operation. `crm.core.events.words` has the sentences of the log, with technical terms. This module replaces
the sentences that newcomers may misunderstand. All other records keep the sentence of the log. This module has no I/O.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from crm.core.events import words

Record = Mapping[str, Any]
_OF_RESOURCE: Final = re.compile(r"^(start|stop|restart|move|migrate|promote|demote|reload) (\S+)(?= )")
"""Part of a plan that names a resource. Without quotes, "stop power on n1" reads as if n1 lost its power."""
_SWITCHED: Final = {"off": "switched off", "reboot": "switched off and on", "on": "switched on"}


def sentence(record: Record) -> str:
    """Return the record as a sentence, without its time and node."""
    say = _SENTENCES.get(record["event"])
    try:
        return words.sentence(record) if say is None else say(record)
    except KeyError, TypeError, ValueError:  # the record is from another version, with other fields
        return words.sentence(record)


def members(record: Record) -> str:
    """Return which nodes are connected, and whether they may run services."""
    names = [str(name) for name in record["members"]]
    text = f"{', '.join(names)} are connected" if len(names) > 1 else f"{names[0] if names else 'nobody'} is alone"
    return text if record.get("quorate", True) else f"{text}, without quorum"


def _view(record: Record) -> str:
    reason = record.get("reason")
    return members(record) + (f" ({reason})" if reason and not record["quorate"] else "")


def _transition(record: Record) -> str:
    plan = [_OF_RESOURCE.sub(r'\1 "\2"', str(each)) for each in record["plan"]]
    return f"the cluster decided: {', '.join(plan) or 'no resource starts or stops'}"


def _fenced(record: Record) -> str:
    if words.is_confirmation(record):
        return words.sentence(record)
    done = f"{record['target']} was {_SWITCHED[record['action']]}"
    text = str(record.get("text") or "")
    if devices := words.fenced_by(record):
        return f"{done} by the fence device {devices}"
    return f"{done}: {text}" if text else done


def _changed(record: Record) -> str:
    sections = ", ".join(str(name) for name in record["sections"])
    if record.get("user"):
        what = "the status" if sections == "status" else f"the configuration ({sections})"
        return f"{record['user']} changed {'a ticket' if record['by'].startswith('crm_ticket') else what}"
    how = "by the cluster" if record["by"] == "the cluster" else f"with {record['by']}"
    return f"configuration changed ({sections}) {how} on {record['on']}"


_SENTENCES: Final[Mapping[str, Callable[[Record], str]]] = {
    "view": _view,
    "transition": _transition,
    "fenced": _fenced,
    "fence_device": lambda record: f"the fence device {words.sentence(record)}",
    "cib_changed": _changed,
}

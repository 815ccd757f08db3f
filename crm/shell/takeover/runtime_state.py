"""Transfers data that a cluster manager has only while it runs: granted tickets, and transient node attributes such as
promotion scores and fail counts.

A configuration has neither. Without them, the other cluster manager would stop resources that depend on a ticket, and
demote promoted ones.
"""

from dataclasses import asdict, dataclass, field
from typing import Any, Final

from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.admin.verbs import attributes, tickets
from crm.admin.verbs.target import Target
from crm.cib.settings import Reader
from crm.shell.takeover.watchdog import FREE

OF_A_MANAGER: Final = frozenset(("shutdown", "probe_complete", "terminate", "maintenance", FREE))
"""Attributes that a cluster manager uses only for itself."""


@dataclass(frozen=True, slots=True)
class RuntimeState:
    """The transferred data: `tickets` with their state, and `attributes` by node."""

    tickets: dict[str, dict[str, str]] = field(default_factory=dict)
    attributes: dict[str, dict[str, str]] = field(default_factory=dict)

    def as_json(self) -> dict[str, Any]:
        """Return the data as plain values for `json.dumps`."""
        return asdict(self)


def of(cib: etree._Element) -> RuntimeState:
    """Return the data in the status section of a running cluster."""
    granted = {ticket.id: dict(ticket.attributes) for ticket in tickets.tickets_in(cib) if ticket.attributes}
    found: dict[str, dict[str, str]] = {}
    for state in cib.iterfind("status/node_state"):
        pairs = Reader(cib).transient(state)
        kept = {name: value for name, value in pairs.items() if name not in OF_A_MANAGER and not name.startswith("#")}
        if kept:
            found[str(state.get("uname"))] = kept
    return RuntimeState(granted, found)


def hand_to_vigil(target: Target, carried: RuntimeState) -> None:
    """Set the data in the running Vigil cluster. Existing values stay, since an agent has set them more recently."""
    known = {ticket.id for ticket in tickets.every(target) if ticket.attributes}
    for name, state in carried.tickets.items():
        if name not in known:
            tickets.put_all(target, name, dict(state))
    for node, pairs in carried.attributes.items():
        for name, value in pairs.items():
            place = attributes.transient(node, name)
            try:
                if attributes.get(target, place) is None:
                    attributes.put(target, place, value)
            except ApiError:
                continue  # the node has left in the meantime

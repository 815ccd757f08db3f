"""Manage tickets, which decide at which of several sites a resource may run.

Theory of operation. A ticket's state is an element in the status section. Its attributes are `granted`, `standby`,
`last-granted`, and others that a ticket manager sets. Only a person or a ticket manager can know that no other site has
the ticket. Revoking may trigger the `loss-policy` of constraints. So put the ticket on standby first.
"""

import time
from dataclasses import dataclass
from typing import Final

lazy from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.problems import VerbError, bad_request
from crm.admin.verbs.target import ATTEMPTS, Target, query, read
from crm.admin.verbs.xmltext import element, elements, quoted
from crm.cib.values import TRUE

CLIENT: Final = "crm_ticket"


@dataclass(frozen=True, slots=True)
class Ticket:
    """One ticket. `attributes` are those of its state, as text. Empty if only a constraint refers to the ticket."""

    id: str
    attributes: dict[str, str]

    @property
    def granted(self) -> bool:
        return self.attributes.get("granted", "").lower() in TRUE

    @property
    def standby(self) -> bool:
        return self.attributes.get("standby", "").lower() in TRUE

    @property
    def last_granted_s(self) -> int | None:
        """Time of the last grant in epoch seconds; None if it was never granted."""
        text = self.attributes.get("last-granted", "")
        return int(text) if text.isdigit() and int(text) else None


def every(target: Target) -> list[Ticket]:
    """Return the tickets with a state, then those that only constraints refer to."""
    return tickets_in(read(target))


def tickets_in(cib: _Element) -> list[Ticket]:
    found = {each.get("id", ""): each for each in cib.iterfind("status/tickets/ticket_state")}
    known = [Ticket(name, _attributes(each)) for name, each in found.items()]
    named = dict.fromkeys(each.get("ticket", "") for each in cib.iterfind("configuration/constraints/rsc_ticket"))
    return known + [Ticket(name, {}) for name in named if name not in found]


def _attributes(state: _Element) -> dict[str, str]:
    return {str(name): str(value) for name, value in state.items() if name != "id"}


def get(target: Target, name: str) -> Ticket:
    """Return a ticket. Raise VerbError if there is no ticket with this name."""
    found = every(target)
    for ticket in found:
        if ticket.id == name:
            return ticket
    raise VerbError(errors.NOT_FOUND, f"there is no ticket '{name}'", subject="ticket", known=[t.id for t in found])


def grant(target: Target, name: str) -> None:
    """Grant a ticket to this site. The cluster cannot check whether another site has it."""
    put(target, name, granted="true")


def revoke(target: Target, name: str) -> None:
    """Revoke a ticket from this site. The `loss-policy` decides what happens to the resources that depend on it."""
    put(target, name, granted="false")


def standby(target: Target, name: str) -> None:
    """Put a ticket on standby: the resources that depend on it are stopped or demoted in order, and nothing
    is fenced.
    """
    put(target, name, standby="true")


def activate(target: Target, name: str) -> None:
    """End the standby of a ticket."""
    put(target, name, standby="false")


def put(target: Target, name: str, **attributes: str) -> None:
    """Set attributes of a ticket's state. A grant records its time. `_` in a name stands for `-`."""
    put_all(target, name, {key.replace("_", "-"): value for key, value in attributes.items()})


def put_all(target: Target, name: str, attributes: dict[str, str]) -> None:
    if not name:
        raise bad_request("a ticket has a name")
    if "id" in attributes:
        raise bad_request("the id of a ticket cannot be changed")
    if attributes.get("granted", "").lower() in TRUE and "last-granted" not in attributes:
        attributes = {**attributes, "last-granted": str(int(time.time()))}
    state = element("ticket_state", {"id": name, **attributes})
    # There is only one `tickets` element, and it may not exist yet. With its section around it, it is found or created.
    text = element("status", {}, element("tickets", {}, state))
    target.call("cib.apply", operation="modify", xml=text, scope="status", allow_create=True, client=CLIENT)


def drop(target: Target, name: str, *attributes: str) -> None:
    """Remove attributes from a ticket's state. Missing ones are no error.

    The state is only replaced if it has not changed since it was read. So a ticket that is revoked in the meantime
    stays revoked.
    """
    for _ in range(ATTEMPTS):
        found = elements(query(target, xpath=_path(name)), "ticket_state")
        kept = {key: value for key, value in found[0].items() if key not in attributes or key == "id"} if found else {}
        if not found or kept == found[0]:
            return
        unchanged = "".join(f"[@{key}={quoted(value)}]" for key, value in found[0].items())
        path = f"{_path(name)}{unchanged}[count(@*)={len(found[0])}]"
        try:
            target.call("cib.apply", operation="replace", xml=element("ticket_state", kept), xpath=path, client=CLIENT)
        except ApiError as error:
            if error.code != errors.NOT_FOUND:
                raise
        else:
            return
    raise VerbError(errors.CONFLICT, f"ticket {name} changed {ATTEMPTS} times while this was tried")


def forget(target: Target, name: str) -> bool:
    """Delete a ticket's whole state, as if it had never been granted here. Return False if there was none."""
    try:
        target.call("cib.apply", operation="delete", xpath=_path(name), client=CLIENT)
    except ApiError as error:
        if error.code != errors.NOT_FOUND:
            raise
        return False
    return True


def state_xml(target: Target, name: str = "") -> str | None:
    """Return the state of one ticket, or of all, as XML; None if there is none."""
    return query(target, xpath=_path(name) if name else "/cib/status/tickets")


def constraints_xml(target: Target, name: str = "") -> str | None:
    """Return the `rsc_ticket` constraints of one ticket, or of all, as XML; None if there are none."""
    condition = f"[@ticket={quoted(name)}]" if name else ""
    return query(target, xpath=f"/cib/configuration/constraints//rsc_ticket{condition}")


def _path(name: str) -> str:
    return f"/cib/status/tickets/ticket_state[@id={quoted(name)}]"

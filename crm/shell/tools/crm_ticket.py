"""`crm_ticket`: shows the tickets of this site, and grants or revokes them, by hand or for a ticket manager such as
booth.
"""

import sys
from typing import Final

from crm.admin.verbs import tickets
from crm.admin.verbs.tickets import Ticket
from crm.admin.verbs.times import moment
from crm.admin.verbs.xmltext import element
from crm.cib.values import TRUE
from crm.shell.tools import exits
from crm.shell.tools.cluster import Cluster, connect
from crm.shell.tools.command import Failure, Given, Table, run, usage

NAME: Final = "crm_ticket"
PURPOSE: Final = "query and change which tickets this site has"
TABLE: Final[Table] = (
    "Queries:",
    ("l", "info", "", "Display the information of ticket(s) (the default)"),
    ("L", "details", "", "Display the details of ticket(s)"),
    ("w", "raw", "", "Display the IDs of ticket(s)"),
    ("q", "query-xml", "", "Query the XML of ticket(s)"),
    ("c", "constraints", "", "Display the rsc_ticket constraints that apply to ticket(s)"),
    "Commands:",
    ("g", "grant", "", "Grant a ticket to this cluster site"),
    ("r", "revoke", "", "Revoke a ticket from this cluster site"),
    ("s", "standby", "", "Tell this cluster site this ticket is standby"),
    ("a", "activate", "", "Tell this cluster site this ticket is active"),
    "Advanced Options:",
    ("G", "get-attr", "ATTRIBUTE", "Display the named attribute for a ticket"),
    ("S", "set-attr", "ATTRIBUTE", "Set the named attribute for a ticket. Requires: -v"),
    ("D", "delete-attr", "ATTRIBUTE", "Delete the named attribute for a ticket"),
    ("C", "cleanup", "", "Delete all state of a ticket at this cluster site"),
    "Additional Options:",
    ("v", "attr-value", "VALUE", "Attribute value to use with -S"),
    ("d", "default", "VALUE", "(Advanced) Default attribute value to display if none is found (with -G)"),
    ("f", "force", "", "(Advanced) Force the action to be performed"),
    ("t", "ticket", "ID", "Ticket ID"),
    ("n", "set-name", "ID", ""),
    ("i", "nvpair", "ID", ""),
    ("Q", "quiet", "", "Print only the value on stdout"),
)
_QUERIES: Final = ("info", "details", "raw", "query-xml", "constraints")
_CHANGES: Final = ("grant", "revoke", "standby", "activate", "set-attr", "delete-attr", "cleanup")
_GRANTING: Final = """\
This command cannot help you verify whether '{0}' has been already granted elsewhere.
If you really want to grant '{0}' to this site now, and you know what you are doing,
please specify --force."""
_REVOKING: Final = """\
Revoking '{0}' can trigger the specified 'loss-policy'(s) relating to '{0}'.

You can check that with:
crm_ticket --ticket {0} --constraints

Otherwise before revoking '{0}', you may want to make '{0}' standby with:
crm_ticket --ticket {0} --standby

If you really want to revoke '{0}' from this site now, and you know what you are doing,
please specify --force."""


def work(given: Given) -> int:
    name = given.text("ticket")
    attributes = _pairs(given)
    cluster = connect()
    if given.has("get-attr"):
        return _show_attribute(cluster, _needed(name), given)
    if given.has(*_CHANGES):
        return _change(cluster, _needed(name), given, attributes)
    command = given.chosen(_QUERIES) or (usage("Must supply a command") if name else "info")
    return _query(cluster, name, command, given)


def _pairs(given: Given) -> dict[str, str]:
    """Return the attributes that -S and -v set together.

    Ticket managers set several attributes with one call. A pair is complete as soon as both options were given.
    """
    found = {}
    names, values = iter(given.values.get("set-attr", ())), iter(given.values.get("attr-value", ()))
    name = value = None
    for option in given.order:
        if option == "set-attr":
            name = next(names)
        elif option == "attr-value":
            value = next(values)
        if name is not None and value is not None:
            found[name] = value
            name = value = None
    if value is not None:
        usage(f"Must supply attribute name with -S for -v {value}")
    if name is not None:
        usage(f"Must supply value with -v for -S {name}")
    return found


def _needed(name: str) -> str:
    return name or usage("Must supply ticket ID with -t")


# --- query ------------------------------------------------------------------------------------------------------------


def _query(cluster: Cluster, name: str, command: str, given: Given) -> int:
    if command in ("query-xml", "constraints"):
        state = command == "query-xml"
        text = tickets.state_xml(cluster, name) if state else tickets.constraints_xml(cluster, name)
        if text is None:
            what = "query ticket XML" if state else "show ticket constraints"
            raise Failure(f"Could not {what}: No such device or address", exits.NOSUCH)
        print(f"{'State' if state else 'Constraints'} XML:\n\n{text.rstrip()}")
        if state:
            given.answer(
                element("tickets", {}, *(_answer(each) for each in tickets.every(cluster) if each.id == name), "\n")
            )
        else:
            given.answer(text if text.lstrip().startswith("<tickets") else f"<tickets>\n  {text.rstrip()}\n</tickets>")
        return exits.OK
    found = [each for each in tickets.every(cluster) if name in ("", each.id)]
    if not found and name:
        raise Failure(f"No such ticket '{name}'", exits.NOSUCH)
    for ticket in found:
        print(ticket.id if command == "raw" else _line(ticket, in_full=command == "details"))
    given.answer(*([element("tickets", {}, *map(_answer, found), "\n")] if found else []))
    return exits.OK


def _line(ticket: Ticket, *, in_full: bool) -> str:
    text = f"{ticket.id}\t{'granted' if ticket.granted else 'revoked'} {'[standby]' if ticket.standby else ' ' * 9}"
    since = ticket.last_granted_s
    dated = f"last-granted='{moment(since)}'" if since is not None else ""
    if not in_full:
        return f"{text} {dated}" if dated else text
    fields = [f"{name}={_shown(name, value)}" for name, value in ticket.attributes.items() if name != "last-granted"]
    fields += [dated] if dated else []
    return f"{text} ({', '.join(fields)})" if fields else text


def _shown(name: str, value: str) -> str:
    """Return a value for display. Ticket managers store the end of a grant in `expires`, in seconds since the epoch."""
    return f"'{moment(int(value))}'" if name == "expires" and value.isdecimal() else value


def _answer(ticket: Ticket) -> str:
    fields = {"id": ticket.id, "status": "granted" if ticket.granted else "revoked"}
    fields["standby"] = "true" if ticket.standby else "false"
    fields |= {name: value for name, value in ticket.attributes.items() if name not in ("granted", "standby")}
    if ticket.last_granted_s is not None:
        fields["last-granted"] = moment(ticket.last_granted_s)
    return "\n  " + element("ticket", fields)


def _show_attribute(cluster: Cluster, name: str, given: Given) -> int:
    attribute = given.text("get-attr")
    found = next((each.attributes for each in tickets.every(cluster) if each.id == name), {})
    value = found.get(attribute, given.get("default"))
    if value is None:
        raise Failure("", exits.NOSUCH)
    print(value)
    given.answer(element("attribute", {"scope": "tickets", "id": name, "name": attribute, "value": value}))
    return exits.OK


# --- change -----------------------------------------------------------------------------------------------------------


def _change(cluster: Cluster, name: str, given: Given, attributes: dict[str, str]) -> int:
    if given.has("cleanup"):
        if not given.has("force") and any(each.id == name and each.granted for each in tickets.every(cluster)):
            _refuse(name, _REVOKING)
        if tickets.forget(cluster, name):
            print(f"Cleaned up {name}")
        return exits.OK
    wanted: dict[str, str] = {}
    for command, attribute, value in (
        ("grant", "granted", "true"),
        ("revoke", "granted", "false"),
        ("standby", "standby", "true"),
        ("activate", "standby", "false"),
    ):
        if given.has(command):
            wanted[attribute] = value
    wanted |= attributes
    gone = given.values.get("delete-attr", [])
    if not given.has("force") and ("granted" in wanted or "granted" in gone):
        _refuse(name, _GRANTING if wanted.get("granted", "").lower() in TRUE else _REVOKING)
    if gone:
        tickets.drop(cluster, name, *gone)
    if wanted:
        tickets.put_all(cluster, name, wanted)
    return exits.OK


def _refuse(name: str, text: str) -> None:
    print(text.format(name))
    raise Failure("Ticket modification not allowed", exits.INSUFFICIENT_PRIV)


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())

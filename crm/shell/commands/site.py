"""Implement `crm site`: manage tickets, which decide at which of several sites a service runs."""

from datetime import datetime
from typing import Annotated, Final

import typer
from lxml.etree import _Element

from crm.admin.commands.cluster import ChangeTicket
from crm.admin.verbs import tickets
from crm.forecast.review.apply import apply
from crm.shell import changes
from crm.shell.commandline.level import make_level
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm.admin.verbs import ticket_users
lazy from crm.admin.verbs.resources import state_in
lazy from crm.forecast.review.command import review

app = make_level(
    "site", "Manage tickets. A ticket allows a service to run at this site, and only one site may hold it."
)

_CHANGES: Final = {"grant": "granted", "revoke": "revoked", "standby": "on standby", "activate": "active"}
_ASKED: Final = ("grant", "revoke")
"""Actions that always need a confirmation."""
_ACTIONS: Final = (*_CHANGES, "show", "time", "delete")


def _question(shell: Shell, action: str, name: str) -> str:
    """Return the question that the user must confirm before a ticket is granted or revoked, with the risks."""
    found = next((each for each in tickets.every(shell.session.target) if each.id == name), None)
    if found is not None and found.attributes.get("booth-cfg-name"):
        return f"{action.capitalize()} {name}? booth would undo it."
    if action == "grant":
        return (
            f"Grant {name}? A ticket allows a service to run at one site only: with two holders, both sites write "
            f"the same data. Type `crm site ticket show {name}` on a node of each other site first: "
            "it must say revoked, without a warning."
        )
    return f"Revoke {name}? What needs it stops at this site."


def _about(cib: _Element, ticket: tickets.Ticket) -> list[str]:
    """Return what a person must know to decide about a ticket, as lines."""
    lines = []
    if not ticket.granted and ticket.last_granted_s is None:
        lines.append("It was never granted to this site.")
    for each in cib.iterfind("configuration/constraints/rsc_ticket"):
        if each.get("ticket") == ticket.id:
            names = [each.get("rsc") or "", *(found.get("id") or "" for found in each.iter("resource_ref"))]
            what = ", ".join(filter(None, names))
            lines.append(f"Because of the constraint {each.get('id')}, {what} may run here only with this ticket.")
    return [*lines, "This is the state at this site only. Type the same command on a node of each other site."]


def _warn_of_users(shell: Shell, name: str) -> None:
    """Warn if services still run that need a ticket which this site no longer holds."""
    if warning := ticket_users.warnings(state_in(shell.session.query_cib())).get(name):
        shell.warn(f"warning: {warning}")


@app.command()
def ticket(
    context: typer.Context,
    action: Annotated[str, typer.Argument(metavar="|".join(_ACTIONS))],
    name: Annotated[str, typer.Argument(metavar="TICKET")],
) -> None:
    """Manage a ticket of this site: grant, revoke, activate, show or delete it, or put it on standby.

    A ticket allows a service to run at this site. Sites do not know each other's tickets. To find out whether another
    site holds a ticket, type `crm site ticket show TICKET` on a node there. Only one site may hold it.
    """
    shell = shell_of(context)
    if action in _CHANGES:
        command = ChangeTicket(action, name)
        change = review(command, shell.session.target)
        accepted = changes.consent(shell, change, ask=action not in _ASKED)
        if action in _ASKED and not shell.sure(_question(shell, action, name)):
            return
        apply(command, shell.session.target, accepted)
        # Another site may get the ticket only after everything that needs it has stopped here.
        changes.await_outcome(shell, change)
        shell.say(f"{name} is {_CHANGES[action]}")
        _warn_of_users(shell, name)
    elif action == "delete":
        held = any(each.granted for each in tickets.every(shell.session.target) if each.id == name)
        if held and not shell.sure(f"Delete {name}? It is granted here, and what depends on it would stop."):
            return
        if not tickets.forget(shell.session.target, name):
            raise ShellError(f"there is no ticket {name!r}")
        shell.say(f"{name} is forgotten")
        _warn_of_users(shell, name)
    elif action in ("show", "time"):
        found = tickets.get(shell.session.target, name)
        if action == "show":
            state = "granted" if found.granted else "revoked"
            shell.say(f"ticket {name} is {state}{' (on standby)' if found.standby else ''}")
            # Scripts read the line above, so the explanation is not part of the output.
            _warn_of_users(shell, name)
            shell.warn("\n".join(_about(shell.session.query_cib(), found)))
        else:
            when = found.last_granted_s
            shell.say(f"{datetime.fromtimestamp(when).astimezone():%Y-%m-%d %H:%M:%S}" if when else "never granted")
    else:
        raise ShellError(f"{action!r} is not known; expected {', '.join(_ACTIONS)}")

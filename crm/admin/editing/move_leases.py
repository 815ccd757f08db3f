"""Manage moves and bans that end at a set time.

A comment in each constraint names its owner. `sweep` removes constraints that have ended. They have no effect any more,
because the policy engine evaluates their rules, and the status does not show them.
"""

import getpass
import os
from typing import Final

from lxml import etree

from crm.admin.editing.grammar import comments
from crm.admin.verbs.constraints.bans import read_bans
from crm.policy.reasons.facts import OWNER

_NOBODY: Final = "somebody"


def here() -> str:
    """Return the current user and host. With sudo, it is the user who called sudo."""
    try:
        user = os.environ.get("SUDO_USER") or getpass.getuser()
    except KeyError, OSError:  # The user id may have no name.
        user = _NOBODY
    return f"{user} on {os.uname().nodename.partition('.')[0]}"


def sign(cib: etree._Element, identities: tuple[str, ...], owner: str) -> None:
    """Write the owner into these constraints, as a comment."""
    for constraint in cib.iterfind("configuration/constraints/rsc_location"):
        if constraint.get("id") in identities:
            comments.put(constraint, (f"{OWNER}{owner}",))


def sweep(cib: etree._Element, now: int) -> None:
    """Remove all moves and bans that have ended."""
    over = {each.constraint for each in read_bans(cib, now) if each.expired}
    for constraint in list(cib.iterfind("configuration/constraints/rsc_location")):
        parent = constraint.getparent()
        if constraint.get("id") in over and parent is not None:
            parent.remove(constraint)

"""Show why the configuration was last changed, if somebody gave a reason (`--reason`)."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final

from crm.verbs.status.findings import Code
from crm.verbs.status.model import Level, Notice

if TYPE_CHECKING:
    from crm.policy.model import ClusterState

SHOWN_S: Final = 24 * 3600
"""Time in seconds for which the status shows a reason. `crm cib history` keeps it."""


def reason_in(client: str) -> str:
    """Return the reason that follows the name of a program: `crm (new kernel)`."""
    return client.partition(" (")[2].removesuffix(")")


def given_reason(state: ClusterState) -> list[Notice]:
    """Return a notice with the reason of the last change, if it is recent."""
    client, written = state.cib.get("update-client", ""), state.cib.get("cib-last-written", "")
    reason = reason_in(client)
    if not reason:
        return []
    try:
        age_s = state.now - time.mktime(time.strptime(written))
    except (ValueError, OverflowError):
        return []
    if age_s > SHOWN_S:
        return []
    user, node = state.cib.get("update-user", ""), state.cib.get("update-origin", "")
    return [Notice(Level.NOTICE, f"Last change, by {user} on {node}: {reason}.", code=Code.LAST_CHANGE)]

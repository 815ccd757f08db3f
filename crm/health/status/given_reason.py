"""Show the reasons that were given for the last changes (`--reason`)."""

import time
from collections.abc import Iterator

from crm.api.status_answer import StatusAnswer
from crm.core.events.given_reasons import SHOWN_S as SHOWN_S
from crm.core.events.given_reasons import reason_in as reason_in
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.row import Level
lazy from crm.policy.model import ClusterState


def given_reason(state: ClusterState) -> list[Finding]:
    """Return a notice with the reason of the last change, if it is recent."""
    client, written = state.cib.get("update-client", ""), state.cib.get("cib-last-written", "")
    reason = reason_in(client)
    if not reason:
        return []
    try:
        age_s = state.now - time.mktime(time.strptime(written))
    except ValueError, OverflowError:
        return []
    if age_s > SHOWN_S:
        return []
    user, node = state.cib.get("update-user", ""), state.cib.get("update-origin", "")
    return [Finding(Code.LAST_CHANGE, Level.NOTICE, "", f"Last change, by {user} on {node}: {reason}.")]


def earlier_reasons(state: ClusterState, about: StatusAnswer) -> Iterator[Finding]:
    """Yield the other recent reasons that the daemon has heard, the newest first."""
    last = reason_in(state.cib.get("update-client", ""))
    for each in reversed(about.reasons):
        at_s = each.time_ms / 1000
        if each.text != last and state.now - at_s <= SHOWN_S:
            when = time.strftime("%a %H:%M", time.localtime(at_s))
            by = f", by {each.by}" if each.by else ""
            yield Finding(Code.LAST_CHANGE, Level.NOTICE, "", f"Change on {each.on}, {when}{by}: {each.text}.")

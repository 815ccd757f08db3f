"""Show the reasons of recent changes, also when other changes have followed."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from typing import Any

from crm.events.given_reasons import SHOWN_S, reason_in
from crm.policy.model import ClusterState
from crm.verbs.status.findings import Code
from crm.verbs.status.model import Level, Notice


def earlier_reasons(state: ClusterState, about: Mapping[str, Any]) -> Iterator[Notice]:
    """Yield the other recent reasons that the daemon has heard, the newest first."""
    last = reason_in(state.cib.get("update-client", ""))
    for each in reversed(about.get("reasons") or ()):
        at_s = each["time_ms"] / 1000
        if each["text"] != last and state.now - at_s <= SHOWN_S:
            when = time.strftime("%a %H:%M", time.localtime(at_s))
            yield Notice(Level.NOTICE, f"Change on {each['on']}, {when}: {each['text']}.", code=Code.LAST_CHANGE)

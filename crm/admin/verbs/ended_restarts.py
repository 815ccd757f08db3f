"""Remove the temporary bans of restarts whose command has died (`lifecycle.TemporaryBan`).

Such a ban has ended by itself, so the resource runs again. But the constraint stays in the configuration. The next
change by `crm` removes it.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, Final

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.verbs.lifecycle import RESTART
from crm.admin.verbs.xmltext import quoted
from crm.cib.dates import parse_date
from crm.policy.reasons.facts import BAN

GRACE_S: Final = 300
"""Time after the end of a ban, for a command on another node whose clock is behind."""


def remove(cib: _Element, apply: Callable[..., Any]) -> None:
    """Remove the ended bans of this CIB. `apply("delete", xpath=...)` deletes an element.

    A user who may not change constraints leaves them to the next one.
    """
    for identity, end in _ended(cib, int(time.time()) - GRACE_S):
        # The end is part of the path: a restart that has begun meanwhile keeps its ban.
        path = f"//constraints/rsc_location[@id={quoted(identity)}][rule/date_expression/@end={quoted(end)}]"
        with suppress(ApiError):
            apply("delete", xpath=path)


def _ended(cib: _Element, now_s: int) -> Iterator[tuple[str, str]]:
    """Yield the id and the end of each ban that has ended."""
    for constraint in cib.iterfind("configuration/constraints/rsc_location"):
        identity, date = constraint.get("id", ""), constraint.find("rule/date_expression[@end]")
        if identity.startswith(BAN) and identity.endswith(RESTART) and date is not None:
            text = date.get("end", "")
            end = parse_date(text, now_s)
            if end is not None and end <= now_s:
                yield identity, text

"""Converts changes of the status section to records of the event log."""

from collections.abc import Sequence

from crm.cib.history import MIGRATED
from crm.cib.records import reprobes
from crm.core.controller.effects import Effect, Record
from crm.core.controller.messages import Changes
from crm.core.controller.status import Attributes, Update
from crm.core.events import causes as causal


def of_attributes(message: Changes, effective: Sequence[Update]) -> list[Effect]:
    """Return a record of the transient attributes that changed: node, name and value.

    None: the attribute was deleted.
    """
    values = [
        [update.uname, name, value]
        for update in effective
        if isinstance(update, Attributes)
        for name, value in update.values.items()
        if not reprobes.is_own(name) and not name.startswith(MIGRATED)
    ]
    return [Record("attributes", {"values": values}, causal.name_of(message.causes))] if values else []

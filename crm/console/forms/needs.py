"""The fields for what a service needs, in all forms of `crm protect`."""

from typing import Final

from crm.console.forms.model import Changes, Control, Field, Source, several
from crm.workflows.protect.needs import offered
from crm.workflows.protect.request import NeedsRequest

_FIELDS: Final = (
    ("needs", "Needs", "It starts after these, and runs on during their failover"),
    ("restart-with", "Restart with", "It needs these, and cannot connect again by itself"),
    ("beside", "Run beside", "It needs these on its own node, as for localhost"),
    ("no-needs", "No longer needs", ""),
)


def fields(source: Source) -> tuple[Field, ...]:
    """Return the fields, the usual one first. A cluster without services has none."""
    names = [each.name for each in offered(source.cib)]
    return tuple(several(name, label, [], names, Control.SET, text) for name, label, text in _FIELDS if names)


def wish(changes: Changes) -> NeedsRequest:
    return NeedsRequest(*(tuple(changes.get(name, "").split()) for name, _, _ in _FIELDS))

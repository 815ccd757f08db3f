"""Find an edit that removes all resources, because it is usually a failed export that has left an empty file."""

from typing import Final

from crm.admin.editing.grammar import show
from crm.admin.editing.grammar.resources import RESOURCE_TAGS
lazy from crm.admin.editing.configuration import Configuration

_MAX_NAMED: Final = 5


def emptied(configuration: Configuration) -> str:
    """Return `all 2 resources (a, b)` if the edit removes all of several resources, else an empty text."""
    before = [item for item in show.objects(configuration.base) if item.element.tag in RESOURCE_TAGS]
    if len(before) < 2 or any(item.element.tag in RESOURCE_TAGS for item in configuration.objects()):
        return ""
    names = ", ".join(item.identity for item in before[:_MAX_NAMED])
    return f"all {len(before)} resources ({names}{'...' if len(before) > _MAX_NAMED else ''})"

"""Limits the size of records, so that no event can fill memory or disk."""

from typing import Any, Final

MAX_ITEMS: Final = 50
"""Number of items that a list in a record may have."""
MAX_TEXT: Final = 2000
"""Number of characters that a text in a record may have."""


def shortened(record: dict[str, Any]) -> dict[str, Any]:
    """Return the record itself if it is small enough, or else a copy with shortened lists and texts.

    `NAME_left_out` has the number of items or characters that were removed.
    """
    found = record
    for key, value in record.items():
        limit = MAX_ITEMS if isinstance(value, list) else MAX_TEXT if isinstance(value, str) else None
        if limit is not None and len(value) > limit:
            found = {**found, key: value[:limit], f"{key}_left_out": len(value) - limit}
    return found

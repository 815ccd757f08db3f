"""Interval texts of cluster options (`60s`, `5min`, `2h`, `PT3M`) in milliseconds, read as the policy engine reads
them.
"""

from crm.cib.dates import parse_interval_ms


def duration_ms(text: str | None, default: int) -> int:
    """Return a duration in milliseconds, or `default` if the text is not a duration."""
    found = parse_interval_ms(text)
    return default if found is None else found

"""Reads further facts about fencing from the configuration: whether it is enabled, and how often devices
are monitored.
"""

from lxml import etree

from crm.cib.settings import Reader
from crm.core.fencing.configuration import monitor_intervals
from crm.core.fencing.review import Facts


def configured(document: etree._Element) -> Facts:
    """Return the facts that a CIB contains. All others need a running cluster."""
    settings = Reader(document)
    return Facts(
        enabled=settings.option("fencing-enabled").is_true,
        monitor_ms=monitor_intervals(document.iter("primitive"), settings),
        delayed=settings.option("priority-fencing-delay").ms > 0,
    )

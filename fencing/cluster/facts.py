"""Reads further facts about fencing from the configuration: whether it is enabled, and how often devices
are monitored.
"""

from __future__ import annotations

from lxml import etree

from crm.cib.settings import Reader
from crm.controller.durations import duration_ms
from fencing.cluster.review import Facts


def configured(document: etree._Element) -> Facts:
    """Return the facts that a CIB contains. All others need a running cluster."""
    settings = Reader(document)
    return Facts(
        enabled=settings.option("fencing-enabled").is_true,
        monitor_ms=_monitors(document),
        delayed=settings.option("priority-fencing-delay").ms > 0,
    )


def _monitors(document: etree._Element) -> dict[str, int]:
    """Return the interval of each device's monitor."""
    found = {}
    for primitive in document.iter("primitive"):
        operations = [*primitive.iter("op")]
        name = primitive.get("template")
        for template in document.iter("template") if name else ():
            operations += [*template.iter("op")] if template.get("id") == name else []
        intervals = [duration_ms(each.get("interval"), 0) for each in operations if each.get("name") == "monitor"]
        found[primitive.get("id", "")] = min((interval for interval in intervals if interval), default=0)
    return found

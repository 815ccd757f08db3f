"""A short form of `Reader.is_unique`, for a single clone."""

from lxml import etree

from crm.cib.settings import Reader


def is_unique(clone: etree._Element) -> bool:
    """Return whether each instance is a resource of its own, with a history named `ID:NUMBER`."""
    return Reader(clone).is_unique(clone)

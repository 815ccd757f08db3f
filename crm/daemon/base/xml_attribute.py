"""Writes an attribute as it appears in the text of an XML document.

So large documents get a further attribute at their root without being parsed.
"""

from lxml import etree


def attribute(name: str, value: str) -> str:
    """Return NAME="VALUE", with all characters of the value that XML does not allow there replaced."""
    return etree.tostring(etree.Element("a", {name: value}), encoding="unicode")[len("<a ") : -len("/>")]

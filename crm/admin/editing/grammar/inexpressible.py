"""Make sure that printing loses no attribute or element.

A printer names all attributes that it writes. Any other makes the object `Inexpressible`, and it is printed as XML.
"""

from collections.abc import Collection

from lxml import etree


class Inexpressible(Exception):
    """Raised when the language has no words for a part of an object."""


def require(element: etree._Element, known: Collection[str]) -> None:
    """Raise Inexpressible if the element has an attribute that is not `known`."""
    for name in element.attrib:
        if name not in known:
            raise Inexpressible(f"attribute {name!s} of <{element.tag}>")


def children(element: etree._Element, *known: str, comments: bool = False) -> list[etree._Element]:
    """Return the child elements. With `known`, raise Inexpressible for any other tag.

    Comments raise it, too, unless `comments` says that the caller prints them.
    """
    result: list[etree._Element] = []
    for child in element:
        if not isinstance(child.tag, str):
            if comments:
                continue
            raise Inexpressible("comment")
        if known and child.tag not in known:
            raise Inexpressible(f"<{child.tag}> in <{element.tag}>")
        result.append(child)
    return result


def items(element: etree._Element) -> list[tuple[str, str]]:
    """Return the attributes in document order."""
    return [(str(name), str(value)) for name, value in element.attrib.items()]

"""Keep comments: a line that begins with `#` above a statement becomes an XML comment inside the object's element.

XML forbids `--` in a comment and `-` at its end. Lines with these are not kept.
"""

from lxml import etree

from crm.admin.editing.grammar.inexpressible import Inexpressible


def take(element: etree._Element) -> tuple[str, ...]:
    """Return an object's own `#` comment lines. Comments inside its child elements are left out.

    Raise Inexpressible for other XML comments.
    """
    lines: list[str] = []
    for child in element.iterchildren(etree.Comment):
        text = (child.text or "").strip()
        if not text.startswith("#") or "\n" in text:
            raise Inexpressible("comment")
        lines.append(text)
    return tuple(lines)


def put(element: etree._Element, lines: tuple[str, ...]) -> None:
    """Insert the lines as comments at the beginning of the element."""
    kept = [line for line in lines if "--" not in line and not line.endswith("-")]
    for place, line in enumerate(kept):
        element.insert(place, etree.Comment(line))

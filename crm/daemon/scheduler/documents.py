"""Reads successive versions of the CIB and parses only what has changed.

Theory of operation. The policy worker gets the whole document for every decision. Most of a large one is the histories
in its `node_state` elements, and most of these are the same from one decision to the next, byte for byte.
`Documents.read` cuts the elements out of the text, parses the rest, and puts each element back. An element whose text
is unchanged is moved from the previous tree; others are parsed. The result equals the tree of a complete parse. Text
that `xml.to_bytes` did not write is parsed completely.

Reading the next version takes the histories out of the previous tree. So there is one reader at a time, and no caller
keeps a tree.
"""

from typing import Final

lazy from lxml.etree import _Element

from crm.cib import xml

_BEGIN: Final = b"<node_state "
_END: Final = b"</node_state>"
_MARK: Final = b"<node_state/>"


class Documents:
    """The parsed `node_state` elements of the last version, by their text."""

    def __init__(self) -> None:
        self._known: dict[bytes, _Element] = {}

    def read(self, document: bytes) -> _Element:
        """Return the tree of this version. Raises CibSyntaxError like `xml.parse`."""
        pieces = pieces_of(document)
        before, self._known = self._known, {}
        if not pieces:
            return xml.parse(document, comments=False)
        rest: list[bytes] = []
        at = 0
        for start, end in pieces:
            rest += (document[at:start], _MARK)
            at = end
        rest.append(document[at:])
        root = xml.parse(b"".join(rest), comments=False)
        marks = root.findall("status/node_state")
        if len(marks) != len(pieces):  # some `node_state` elements are not in the status section
            return xml.parse(document, comments=False)
        for mark, (start, end) in zip(marks, pieces, strict=True):
            text = document[start:end]
            element = before.pop(text, None)
            if element is None:
                element = xml.parse_fragment(text, comments=False)
            self._known[text] = element
            parent = mark.getparent()
            assert parent is not None
            parent.replace(mark, element)
        return root


def pieces_of(document: bytes) -> list[tuple[int, int]]:
    """Return the positions of the `node_state` elements; an empty list if the text alone does not show them."""
    if document.find(b"<!") >= 0 or document.find(b"<?") >= 0:
        return []
    found: list[tuple[int, int]] = []
    start = document.find(_BEGIN, max(0, document.find(b"<status")))
    while start >= 0:
        end = document.find(_END, start)
        following = document.find(_BEGIN, start + 1)
        if end < 0 or -1 < following < end:  # an empty element, or nested elements
            return []
        found.append((start, end + len(_END)))
        start = following
    return found

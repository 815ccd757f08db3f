"""Does the slow part of a large change, or of taking over another member's CIB, without the replica's document.

Theory of operation. The time for such work grows with the size of the CIB, and the daemon's event loop must not wait
for it. The functions here take bytes and build trees of their own. So the daemon can call them in a thread. The replica
then only puts the result in its place. All members get the same bytes, whether they prepare a change or apply it
in place.
"""

from dataclasses import dataclass
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.editor import IdIndex
from crm.cib.inventory import Inventory
from crm.cib.operations import Applied, Check, Refusal, apply
from crm.cib.replication import wire
from crm.cib.replication.lineage import Lineage
from crm.cib.replication.wire import Change
from crm.cib.xml import Version

LARGE_BYTES: Final = 256 * 1024
"""Size from which a change or a copy is prepared. A change of this size has about 1,400 primitives."""

_LINEAGE: Final = b"lineage "
_EARLIER: Final = b"<?earlier "
"""Begins the list of earlier configurations at the end of a copy."""


@dataclass(frozen=True, slots=True)
class Copy:
    """Another member's CIB, parsed and indexed. `earlier`: fingerprints of the configurations that have led to it."""

    document: etree._Element
    ids: IdIndex
    inventory: Inventory
    configuration: bytes
    lineage: Lineage | None
    earlier: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a change in a copy of the document. The copy had the version `before`.

    `document` is the copy afterwards, with an empty status. `ids` is its index.
    """

    change: Change
    before: Version
    result: Applied | Refusal
    document: etree._Element
    ids: IdIndex
    inventory: Inventory

    def move_into(self, document: etree._Element) -> None:
        """Give a document the new configuration and the new attributes of the root. Its status stays."""
        document.attrib.clear()
        for name, value in self.document.items():
            document.set(name, value)
        document.replace(document[0], self.document[0])


def write_copy(document: bytes, lineage: Lineage, earlier: tuple[bytes, ...]) -> bytes:
    """Return a CIB as it is sent to members that lack it."""
    return b"".join((_LINEAGE, f"{lineage}\n".encode(), document, _EARLIER, b" ".join(earlier), b"?>"))


def read_copy(copy: bytes) -> Copy:
    """Parse the result of `write_copy`, or a document alone. Raise ValueError (CibSyntaxError) if it is invalid."""
    lineage = None
    if copy.startswith(_LINEAGE):
        head, _, copy = copy.partition(b"\n")
        lineage = Lineage.parse(head[len(_LINEAGE) :].decode("utf-8", "replace"))
    document = xml.parse(copy)
    _, found, tail = copy.rpartition(b"</cib>" + _EARLIER)
    earlier = tuple(tail.removesuffix(b"?>").split()) if found else ()
    return Copy(
        document, IdIndex(document), Inventory.of(document), xml.configuration_bytes(document), lineage, earlier
    )


def try_change(document: bytes, payload: bytes, check: Check | None) -> Outcome | None:
    """Apply the change in a message to a new tree of the document.

    Return None if the change must be applied in place: it changes the status, or something is unreadable or unusual.
    """
    try:
        copy, message = xml.parse(document), wire.decode(payload)
    except xml.CibSyntaxError, wire.CibMessageError:
        return None
    if not isinstance(message, Change) or not _has_usual_form(copy):
        return None
    before, ids = xml.version(copy), IdIndex(copy)
    result = apply(copy, message.operation, ids=ids, check=check)
    if not _has_usual_form(copy) or (isinstance(result, Applied) and xml.STATUS in result.sections):
        return None
    _empty_in_pieces(copy[1])
    return Outcome(message, before, result, copy, ids, Inventory.of(copy))


def _has_usual_form(document: etree._Element) -> bool:
    return [child.tag for child in document] == [xml.CONFIGURATION, xml.STATUS]


def _empty_in_pieces(status: etree._Element) -> None:
    """Free the status. In one call this would hold Python's lock for all threads, 0.7 s for 30,000 operations."""
    for holder in list(status.iter("lrm_resources")):
        while next(iter(holder), None) is not None:
            del holder[0]
    status.clear()

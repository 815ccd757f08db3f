"""Finds parts of a CIB that the cluster cannot use yet, because a member is too old for them: remote nodes, guests, and
bundles with a resource inside.

Theory of operation. The cluster would never connect to them, and transitions that wait for the connections would delay
other services. So a change that adds one to the live configuration is refused. This is checked where a client requests
the change, before the members get it. The members themselves apply every agreed change. So a configuration that already
has such a resource can be loaded and changed, and members with different versions stay equal. Files, shadows and
simulations are not checked, because the policy engine supports all of these parts.
"""

from collections.abc import Iterator
from typing import Final

from lxml import etree

from crm.cib import operations, xml
from crm.cib.connections import guest_in, is_remote, primitives
from crm.cib.operations import Operation
from crm.cib.report import ReportItem, Severity

CODE: Final = "not-supported"
REMOTE_NODES: Final = "3.20.5.1"
"""The first feature set that supports remote nodes, which include guests and bundle nodes. Older members would not
understand messages about them.
"""
_WORDS: Final = ("remote", "<bundle", "template=")
"""A change without any of these words cannot add a remote node, a guest or a bundle."""


def brought_by(document: etree._Element, operation: Operation) -> list[ReportItem]:
    """Return the unsupported elements that an operation would add. The document is not changed."""
    if not _could_bring_one(document, operation):
        return []
    features = document.get(xml.FEATURES, "")
    before = {item.element for item in found_in(document, features)}
    after = operations.trial(document, operation)
    if after is None:
        return []  # the operation is refused later for this reason
    return [item for item in found_in(after, features) if item.element not in before]


def found_in(document: etree._Element, features: str = xml.FEATURE_SET) -> Iterator[ReportItem]:
    """Yield a report for each element that some member cannot handle. `features`: the feature set of all members."""
    if xml.feature_key(features) >= xml.feature_key(REMOTE_NODES):
        return
    section = xml.section(document, "resources")
    bundles = (
        [] if section is None else [each for each in section.iterchildren("bundle") if len(each.findall("primitive"))]
    )
    remote = [each for each, definitions in primitives(document) if any(map(is_remote, definitions)) or guest_in(each)]
    for element in (*remote, *bundles):
        what = "bundles with a resource inside need" if element.tag == "bundle" else "remote nodes need"
        text = (
            f"{what} feature set {REMOTE_NODES}, and the cluster has {features or 'none'}: "
            f"a member runs an older version"
        )
        yield ReportItem(Severity.ERROR, CODE, xml.describe(element), text, path=xml.path_of(element))


def _could_bring_one(document: etree._Element, operation: Operation) -> bool:
    """Return whether a change might add something unsupported, judging by its text.

    For most changes, this avoids a slow trial on a copy of the document.
    """
    if any(_could_bring_one(document, step) for step in operation.steps):
        return True
    text = operation.xml
    if not text:
        return False
    if any(word in text for word in _WORDS):
        return True
    section = xml.section(document, "resources")
    return "<primitive" in text and section is not None and section.find("bundle") is not None

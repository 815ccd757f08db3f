"""Finds the elements of a CIB that an operation means. The functions raise `RefusedError` if they cannot.

Targets are chosen as by Pacemaker's tools. An XPath has priority. Otherwise the target is the first element (within the
scope, if one is given) with the tag and the id of the given XML. Elements without an id are found by their tag, if only
one has it.
"""

from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.editor import UNINDEXED_TAGS, Editor, section_of
from crm.cib.operation_types import Code, RefusedError

MAX_XPATH: Final = 4096
"""Maximum length of an XPath, in characters."""

SECTION_OF_TAG: Final = {
    "cluster_property_set": "crm_config",
    "node": "nodes",
    "primitive": "resources",
    "template": "resources",
    "group": "resources",
    "clone": "resources",
    "master": "resources",
    "bundle": "resources",
    "rsc_location": "constraints",
    "rsc_colocation": "constraints",
    "rsc_order": "constraints",
    "rsc_ticket": "constraints",
    "tag": "tags",
    "fencing-level": "fencing-topology",
    "acl_role": "acls",
    "acl_target": "acls",
    "acl_group": "acls",
    "acl_user": "acls",
    "alert": "alerts",
    "node_state": xml.STATUS,
    "tickets": xml.STATUS,
}
"""The section for new objects of each tag, if an operation has neither scope nor XPath.

`meta_attributes` is missing, because it can belong to two sections.
"""

SCOPES = frozenset({"cib", xml.CONFIGURATION, xml.STATUS, *xml.SECTIONS})


def fragment(text: str) -> etree._Element:
    """Parse the XML of an operation."""
    if not text:
        raise RefusedError(Code.BAD_REQUEST, "the operation needs an XML element")
    try:
        return xml.parse_fragment(text)
    except xml.CibSyntaxError as error:
        raise RefusedError(Code.INVALID, f"the XML is not well-formed: {error}") from None


def check_length(xpath: str) -> None:
    """Refuse an XPath that is too long."""
    if len(xpath) > MAX_XPATH:
        raise RefusedError(Code.BAD_REQUEST, f"an XPath may have {MAX_XPATH} characters, not {len(xpath)}")


def select(document: etree._Element, xpath: str) -> list[etree._Element]:
    """Return the elements that an XPath selects, without comments."""
    try:
        found = xml.xpath(document, xpath)
    except ValueError as error:
        raise RefusedError(Code.BAD_REQUEST, str(error)) from None
    return [element for element in found if isinstance(element.tag, str)]


def select_some(document: etree._Element, xpath: str) -> list[etree._Element]:
    """Return the selected elements. Refuse the operation if there are none."""
    found = select(document, xpath)
    if not found:
        raise RefusedError(Code.NOT_FOUND, f"nothing matches {xpath}")
    return found


def select_one(document: etree._Element, xpath: str) -> etree._Element:
    """Return the element to change. Refuse the change if the XPath selects several."""
    found = select_some(document, xpath)
    if len(found) > 1:
        raise RefusedError(Code.BAD_REQUEST, f"{xpath} selects {len(found)} elements; expected one")
    return found[0]


def section_for(document: etree._Element, scope: str) -> etree._Element:
    """Return the section of this name, or the root for `cib` and for an empty name."""
    if scope not in SCOPES and scope:
        known = ", ".join(sorted(SCOPES))
        raise RefusedError(Code.BAD_REQUEST, f"there is no section {scope!r}; expected one of {known}")
    if scope in ("", "cib"):
        return document
    found = xml.section(document, scope)
    if found is None:
        raise RefusedError(Code.NOT_FOUND, f"the CIB has no section {scope}")
    return found


def created_section(editor: Editor, scope: str) -> etree._Element:
    """Return a section. Add it in its usual place when the document has none yet."""
    document = editor.document
    if scope in SCOPES and scope not in ("", "cib") and xml.section(document, scope) is None:
        parent = document
        if scope not in (xml.CONFIGURATION, xml.STATUS):
            parent = created_section(editor, xml.CONFIGURATION)
        editor.insert(parent, _place(parent, scope), etree.Element(scope))
    return section_for(document, scope)


def _place(parent: etree._Element, name: str) -> int:
    order = (xml.CONFIGURATION, xml.STATUS) if parent.tag == "cib" else xml.SECTIONS
    later = set(order[order.index(name) + 1 :])
    return next((i for i, child in enumerate(parent) if child.tag in later), len(parent))


def find(editor: Editor, pattern: etree._Element, scope: etree._Element) -> etree._Element | None:
    """Return the element at or below `scope` that `pattern` describes.

    It has the same tag and id. Without an id, it must be the only one with its tag.
    """
    tag, identity = str(pattern.tag), pattern.get("id")
    if scope.tag == tag and same_identity(scope, pattern):
        return scope
    if identity is None:
        found = list(scope.iter(tag))
        if len(found) > 1:
            text = f"<{tag}> without an id could mean {len(found)} elements; give the id"
            raise RefusedError(Code.BAD_REQUEST, text)
        return found[0] if found else None
    known = editor.ids.get(identity)
    if known is not None and known.tag == tag and is_below(known, scope):
        return known
    # The index lacks elements of the status, and elements whose id is a reference.
    likely = xml.section(editor.document, SECTION_OF_TAG.get(tag, "")) if scope is editor.document else scope
    if likely is not None and (child := counterpart_of(editor, likely, pattern)) is not None:
        return child
    return next((element for element in scope.iter(tag) if element.get("id") == identity), None)


def same_identity(element: etree._Element, pattern: etree._Element) -> bool:
    return pattern.get("id") is None or element.get("id") == pattern.get("id")


def is_below(element: etree._Element, ancestor: etree._Element) -> bool:
    current: etree._Element | None = element
    while current is not None:
        if current is ancestor:
            return True
        current = current.getparent()
    return False


_CHILDREN_BY_ID = etree.XPath("*[@id=$id]")
_FEW = 8
"""Maximum number of children for which a loop is quicker than an XPath."""


def counterpart_of(editor: Editor, parent: etree._Element, pattern: etree._Element) -> etree._Element | None:
    """Return the child of `parent` into which `pattern` is to be merged."""
    identity, tag = pattern.get("id"), str(pattern.tag)
    if identity is not None:
        known = editor.ids.get(identity)
        if known is not None and known.tag == tag and known.getparent() is parent:
            return known
        if tag not in UNINDEXED_TAGS and section_of(parent) not in (xml.STATUS, "cib"):
            return None
        if len(parent) <= _FEW:
            return next((child for child in parent.iterchildren(tag) if child.get("id") == identity), None)
        found = _CHILDREN_BY_ID(parent, id=identity)
        candidates = found if isinstance(found, list) else []
        return next((child for child in candidates if isinstance(child, etree._Element) and child.tag == tag), None)
    same = list(parent.iterchildren(tag))
    if len(same) > 1:
        text = f"<{tag}> without an id could mean {len(same)} children of {xml.path_of(parent)}; give the id"
        raise RefusedError(Code.BAD_REQUEST, text)
    return same[0] if same else None


def default_scope(given: etree._Element) -> str:
    """Return the section to which a new element belongs. Empty if its tag does not determine one."""
    return str(given.tag) if given.tag in SCOPES else SECTION_OF_TAG.get(str(given.tag), "")

"""Changes a document in place, can undo the changes, and keeps the index of ids up to date.

Theory of operation. A CIB with a thousand resources gets hundreds of configuration changes and thousands of status
updates a second, so an operation cannot copy the document. Instead, each change goes through an `Editor`, which stores
how to undo it. If the operation fails in the middle, `undo()` restores the document exactly, with the order of
attributes and children. So an operation is applied completely or not at all.

`IdIndex` maps each id of the configuration to its element. So targets are found, and duplicates noticed, without a
search. It also has the references to each id. So when an element is removed, the elements that still refer to it are
known. The status is not in the index, because the same ids appear on each node there (`lrm_resource`).
"""

from collections.abc import Callable
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.report import ReportItem

UNINDEXED_TAGS: Final = frozenset(
    {"resource_ref", "obj_ref", "role", "role_ref", "node", "acl_target", "acl_group", "acl_user"}
)
"""Elements whose `id` refers to something else: another element, a node or a user."""

REFERRING: Final[dict[str, tuple[str, ...]]] = {
    "rsc_location": ("rsc",),
    "rsc_colocation": ("rsc", "with-rsc"),
    "rsc_order": ("first", "then"),
    "rsc_ticket": ("rsc",),
    "primitive": ("template",),
    "acl_permission": ("reference",),
    "read": ("ref",),
    "write": ("ref",),
    "deny": ("ref",),
    **dict.fromkeys(("resource_ref", "obj_ref", "role", "role_ref"), ("id",)),
    **dict.fromkeys(
        (
            "cluster_property_set",
            "instance_attributes",
            "meta_attributes",
            "utilization",
            "nvpair",
            "rule",
            "resource_set",
            "operations",
        ),
        ("id-ref",),
    ),
}
"""For each tag, the attributes that refer to another element by its id."""

Referrer = tuple[etree._Element, str]
"""An element, and its attribute that refers to another element."""


class IdIndex:
    """An index of the ids in a configuration: the elements with each id, and the references to it.

    Only an invalid document has several elements with one id.
    """

    def __init__(self, document: etree._Element) -> None:
        self._first: dict[str, etree._Element] = {}
        self._more: dict[str, list[etree._Element]] = {}
        self._referrers: dict[str, dict[Referrer, None]] = {}
        configuration = document.find(xml.CONFIGURATION)
        if configuration is not None:
            self.add_tree(configuration)

    def get(self, identity: str) -> etree._Element | None:
        return self._first.get(identity)

    def __contains__(self, identity: str) -> bool:
        return identity in self._first

    def duplicates(self) -> frozenset[str]:
        return frozenset(self._more)

    def holders(self, identity: str) -> list[etree._Element]:
        first = self._first.get(identity)
        return [] if first is None else [first, *self._more.get(identity, ())]

    def referrers(self, identity: str) -> list[Referrer]:
        return list(self._referrers.get(identity, ()))

    def add_tree(self, root: etree._Element) -> None:
        known = self._first
        for element in root.iter("*"):
            tag = element.tag
            identity = element.get("id")
            # Most ids are new: a change may bring 50,000.
            if (
                identity is not None
                and tag not in UNINDEXED_TAGS
                and known.setdefault(identity, element) is not element
            ):
                self.add(identity, element)
            for name in REFERRING.get(tag, ()):
                self.refer(element, name, element.get(name))

    def remove_tree(self, root: etree._Element) -> None:
        for element in root.iter("*"):
            tag = str(element.tag)
            identity = element.get("id")
            if identity is not None and tag not in UNINDEXED_TAGS:
                self.remove(identity, element)
            for name in REFERRING.get(tag, ()):
                self.unrefer(element, name, element.get(name))

    def refer(self, element: etree._Element, name: str, identity: str | None) -> None:
        if identity is not None:
            self._referrers.setdefault(identity, {})[element, name] = None

    def unrefer(self, element: etree._Element, name: str, identity: str | None) -> None:
        referrers = self._referrers.get(identity, {}) if identity is not None else {}
        referrers.pop((element, name), None)
        if identity is not None and not referrers:
            self._referrers.pop(identity, None)

    def add(self, identity: str, element: etree._Element) -> None:
        first = self._first.setdefault(identity, element)
        if first is not element:
            self._more.setdefault(identity, []).append(element)

    def remove(self, identity: str, element: etree._Element) -> None:
        more = self._more.get(identity)
        if self._first.get(identity) is element:
            if more:
                self._first[identity] = more.pop(0)
            else:
                del self._first[identity]
        elif more is not None and element in more:
            more.remove(element)
        if more is not None and not more:
            del self._more[identity]


class Editor:
    """Changes `document` for one operation, and records the changes. Setting the same value again is no change."""

    def __init__(self, document: etree._Element, ids: IdIndex) -> None:
        self.document = document
        self.ids = ids
        self.sections: set[str] = set()
        self.touched: list[etree._Element] = []
        """Elements that were inserted, or whose attributes have changed. They are checked after the operation."""
        self.pruned: list[etree._Element] = []
        """Elements that lost a child."""
        self.inserted: list[etree._Element] = []
        self.removed: list[tuple[etree._Element, etree._Element]] = []
        """Removed elements, each with its former parent."""
        self.removed_ids: set[str] = set()
        self.notes: list[ReportItem] = []
        """Remarks for the user about the operation. They become a part of its result."""
        self._undo: list[Callable[[], None]] = []
        self._duplicates_before = ids.duplicates()

    @property
    def changed(self) -> bool:
        return bool(self._undo)

    def new_duplicates(self) -> list[str]:
        """Return the ids that have become duplicates by this operation."""
        return sorted(self.ids.duplicates() - self._duplicates_before)

    def undo(self) -> None:
        """Undo all changes, the last one first."""
        while self._undo:
            self._undo.pop()()
        self.sections.clear()
        self.touched.clear()
        self.pruned.clear()
        self.inserted.clear()
        self.removed.clear()
        self.removed_ids.clear()

    def set(self, element: etree._Element, name: str, value: str) -> None:
        old = element.get(name)
        if old == value:
            return
        self._reindex(element, name, old, value)
        element.set(name, value)
        if old is None:
            self._undo.append(lambda: _unset(element, name))
        else:
            self._undo.append(lambda: element.set(name, old))
        self._note(element)
        if element is self.document and name == "validate-with":
            # The schema defines the meaning of the configuration, so it counts as a part of it.
            self.sections.add(xml.CONFIGURATION)

    def unset(self, element: etree._Element, name: str) -> None:
        old = element.get(name)
        if old is None:
            return
        attributes = [(str(key), str(value)) for key, value in element.attrib.items()]
        self._reindex(element, name, old, None)
        _unset(element, name)
        self._undo.append(lambda: _restore(element, attributes))
        self._note(element)

    def insert(self, parent: etree._Element, position: int, child: etree._Element) -> None:
        """Insert a new `child` into `parent`, before the child that is now at `position`."""
        self._insert_before(parent, parent[position] if position < len(parent) else None, child)

    def _insert_before(self, parent: etree._Element, following: etree._Element | None, child: etree._Element) -> None:
        _put(parent, following, child)
        if self._in_configuration(child):
            self.ids.add_tree(child)
            self._undo.append(lambda: self.ids.remove_tree(child))
        self._undo.append(lambda: parent.remove(child))
        self.inserted.append(child)
        self._note(child)

    def append(self, parent: etree._Element, child: etree._Element) -> None:
        """Insert a child at the place that the schemas demand (`xml.child_after`). That is usually the end."""
        self._insert_before(parent, xml.child_after(parent, str(child.tag)), child)

    def remove(self, element: etree._Element) -> None:
        parent = element.getparent()
        if parent is None:
            raise ValueError("the root element cannot be removed")
        following = element.getnext()
        if self._in_configuration(element):
            self.removed_ids.update(_ids(element))
            self.ids.remove_tree(element)
            self._undo.append(lambda: self.ids.add_tree(element))
        self.sections.add(section_of(element))
        self.pruned.append(parent)
        self.removed.append((element, parent))
        parent.remove(element)
        self._undo.append(lambda: _put(parent, following, element))

    def replace(self, element: etree._Element, new: etree._Element) -> None:
        """Replace `element` by `new`. Do nothing when both are the same text."""
        if xml.to_bytes(element) == xml.to_bytes(new):
            return
        parent = element.getparent()
        if parent is None:
            raise ValueError("the root element cannot be replaced")
        following = element.getnext()
        self.remove(element)
        self._insert_before(parent, following, new)

    def _reindex(self, element: etree._Element, name: str, old: str | None, new: str | None) -> None:
        """Update the index of ids for an attribute that changes, if it is an id or a reference."""
        if name in REFERRING.get(str(element.tag), ()) and self._in_configuration(element):
            self.ids.unrefer(element, name, old)
            self.ids.refer(element, name, new)
            self._undo.append(lambda: self.ids.refer(element, name, old))
            self._undo.append(lambda: self.ids.unrefer(element, name, new))
        if name != "id" or element.tag in UNINDEXED_TAGS or not self._in_configuration(element):
            return
        if old is not None:
            self.ids.remove(old, element)
            self.removed_ids.add(old)
            self._undo.append(lambda: self.ids.add(old, element))
        if new is not None:
            self.ids.add(new, element)
            self._undo.append(lambda: self.ids.remove(new, element))

    def _in_configuration(self, element: etree._Element) -> bool:
        return section_of(element) not in (xml.STATUS, "cib")

    def _note(self, element: etree._Element) -> None:
        self.sections.add(section_of(element))
        self.touched.append(element)


def _put(parent: etree._Element, following: etree._Element | None, child: etree._Element) -> None:
    """Put a child before a sibling, or at the end.

    lxml counts the children for each position and length. With positions, a change of many resources would take
    quadratic time.
    """
    if following is None:
        parent.append(child)
    else:
        following.addprevious(child)


def section_of(element: etree._Element) -> str:
    """Return the section of an element.

    This is `status`, the name of a configuration section, `configuration` itself, or `cib` for the root.
    """
    below: list[str] = []
    current = element
    while (parent := current.getparent()) is not None:
        below.append(str(current.tag))
        current = parent
    if not below:
        return "cib"
    if below[-1] == xml.CONFIGURATION and len(below) > 1:
        return below[-2]
    return below[-1] if below[-1] in (xml.CONFIGURATION, xml.STATUS) else "cib"


def _ids(root: etree._Element) -> set[str]:
    return {
        identity
        for element in root.iter("*")
        if (identity := element.get("id")) is not None and element.tag not in UNINDEXED_TAGS
    }


def _unset(element: etree._Element, name: str) -> None:
    del element.attrib[name]


def _restore(element: etree._Element, attributes: list[tuple[str, str]]) -> None:
    element.attrib.clear()
    for name, value in attributes:
        element.set(name, value)

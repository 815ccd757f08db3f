"""Access control lists: who may read and change which parts of the CIB.

Theory of operation. With `enable-acl`, users other than root and hacluster have the permissions of their roles. An
`acl_target` with the user's name, or an `acl_group` with one of the user's groups, lists these roles. A permission
selects elements (by XPath, by id, or by tag and perhaps attribute). It grants `read` or `write` on them and everything
inside, or denies it. The nearest permission counts: that of the element itself, or else that of its closest ancestor
with one. On the same element, deny has priority over write, and write over read. Without any permission, access is
denied.

A query returns a copy without the parts that the user may not read. If an unreadable element contains a readable one,
only its tag and id stay. A change needs write permission for each element that it changes, adds (judged at its new
place) or removes (with everything inside). An XPath selects only elements that its user may read, so no answer reveals
others.

The checks are a part of applying an operation, so all members come to the same result. The operation contains the user.
The tests have the results of trying Pacemaker's own tools.
"""

import re
from collections.abc import Iterator
from copy import deepcopy
from enum import StrEnum
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.editor import Editor
from crm.cib.options import SETTINGS_TEST
from crm.cib.report import ReportItem, Severity
from crm.cib.settings import Reader

UNRESTRICTED: Final = frozenset({"", "root", "hacluster"})
"""Users to whom access control lists do not apply. The empty name stands for the cluster itself."""
MAX_BRANCHES: Final = 8
_QUOTED: Final = re.compile(r"""'[^']*'|"[^"]*\"""")
_PREDICATE: Final = re.compile(r"\[[^\[\]]*\]")
_SEARCHES: Final = re.compile(r"(?:(?!//).)*(?://(?:[\w.-]+(?:/(?!/)[^/]*)*//)?(?:(?!//).)*)?", re.DOTALL)
"""Pattern of an XPath with at most one `//`, or with two and an element name between them."""


class Access(StrEnum):
    READ = "read"
    WRITE = "write"
    DENY = "deny"


_HOLDERS: Final = frozenset(("meta_attributes", "instance_attributes", "utilization", "operations"))
_RANK: Final = {Access.READ: 0, Access.WRITE: 1, Access.DENY: 2}


def restricted(document: etree._Element, user: str) -> bool:
    """Return whether access control lists apply to this user in this document."""
    return user not in UNRESTRICTED and Reader.agreed(document).option("enable-acl").is_true


def readable(
    document: etree._Element, user: str, groups: tuple[str, ...] = (), *, rules: etree._Element | None = None
) -> etree._Element | None:
    """Return the part of a document that the user may read.

    This is the document itself if there are no restrictions, otherwise a copy; None if nothing is readable. `rules`:
    the document whose access control lists apply. An earlier version is read with the present lists.
    """
    rules = document if rules is None else rules
    if not restricted(rules, user):
        return document
    copy = deepcopy(document)
    permissions = Permissions(rules, user, groups).applied_to(copy)
    return copy if _filter(copy, permissions, None) else None


def seen_by(permissions: Permissions, document: etree._Element) -> etree._Element | None:
    """Return a copy of a document without the parts that these permissions hide. None if nothing is readable."""
    copy = deepcopy(document)
    return copy if _filter(copy, permissions.applied_to(copy), None) else None


def too_costly(expression: str) -> str:
    """Return why a user with access control lists may not use this XPath. Empty if it is allowed.

    Every member evaluates the XPath, and a complex one can take very long in a large CIB. Allowed paths search the
    document once, or once more below a named element. Their predicates look only at their own element and its content.
    """
    bare = _QUOTED.sub("''", expression).replace("self::", "")
    if "::" in bare:
        return "no axis but self"
    if any(word in predicate for predicate in _PREDICATE.findall(bare) for word in ("//", "..", "*")):
        return "no // .. or * in a predicate"
    branches = [branch.strip() for branch in _flat(bare).split("|")]
    if len(branches) > MAX_BRANCHES or not all(map(_SEARCHES.fullmatch, branches)):
        return f"at most {MAX_BRANCHES} alternatives, each with one //, or with two and a name between them"
    return ""


def _flat(expression: str) -> str:
    """Return the expression without its predicates."""
    before = ""
    while before != expression:
        before, expression = expression, _PREDICATE.sub("", expression)
    return expression


class Permissions:
    """The permissions of one user in one document. They are valid until the document changes."""

    def __init__(self, document: etree._Element, user: str, groups: tuple[str, ...] = ()) -> None:
        self._permissions = [deepcopy(permission) for permission in _permissions(document, user, groups)]
        self._found: dict[etree._Element, Access] = {}
        self._apply(document)

    def applied_to(self, document: etree._Element) -> Permissions:
        """Return the same permissions for the current state of a document. Its own access control lists are ignored."""
        other = Permissions.__new__(Permissions)
        other._permissions = self._permissions
        other._found = {}
        other._apply(document)
        return other

    def _apply(self, document: etree._Element) -> None:
        for permission in self._permissions:
            kind = permission.get("kind", str(permission.tag))
            if kind not in set(Access):
                continue
            access = Access(kind)
            for element in _selected(document, permission):
                known = self._found.get(element)
                if known is None or _RANK[access] > _RANK[known]:
                    self._found[element] = access

    @property
    def grants_write(self) -> bool:
        """True if any permission is to write, even one for an element that does not exist yet."""
        return any(each.get("kind", str(each.tag)) == Access.WRITE for each in self._permissions)

    def own(self, element: etree._Element) -> Access | None:
        """Return the permission on just this element."""
        return self._found.get(element)

    def of(self, element: etree._Element) -> Access:
        """Return the permission that counts for an element: its own, or the nearest one above."""
        current: etree._Element | None = element
        while current is not None:
            found = self._found.get(current)
            if found is not None:
                return found
            current = current.getparent()
        return Access.DENY


def judge(editor: Editor, before: Permissions, user: str) -> list[ReportItem]:
    """Return an error for each change that an operation made without permission.

    `before`: the permissions in the document before the operation. They also apply to an operation that changes them.
    """
    after = before.applied_to(editor.document)
    items: list[ReportItem] = []
    inserted = set(editor.inserted)
    for element in editor.touched:
        if element.getroottree().getroot() is not editor.document:
            continue  # removed again; judged below
        permissions = after if any(e in inserted for e in (element, *element.iterancestors())) else before
        items += (_denied(each, "set", user) for each in _commands(element, after, is_new=permissions is after))
        if permissions is after and _only_holds(element, permissions):
            continue
        if permissions.of(element) is not Access.WRITE:
            items.append(_denied(element, "changed" if permissions is before else "added", user))
    for element, parent in editor.removed:
        if not any(e in inserted for e in (parent, *parent.iterancestors())) and element not in inserted:
            items.extend(_denied(part, "removed", user) for part in _not_writable(element, parent, before))
    return items


def _commands(element: etree._Element, permissions: Permissions, *, is_new: bool) -> list[etree._Element]:
    """Return the tests that a user may not set. Root runs them, so the right to stop a resource is not enough."""
    pairs = (each for each in (element.iter("nvpair") if is_new else (element,)) if each.tag == "nvpair")
    found = [each for each in pairs if each.get("name") == SETTINGS_TEST]
    resources = element.getroottree().find("configuration/resources") if found else None
    return [] if resources is not None and permissions.of(resources) is Access.WRITE else found


def _only_holds(element: etree._Element, permissions: Permissions) -> bool:
    """Return whether a new element has no content of its own, only elements that the user may write.

    An example is the `meta_attributes` around the first value. As in Pacemaker, a user who may write the value may add
    it.
    """
    if element.tag not in _HOLDERS or not set(element.attrib) <= {"id"}:
        return False
    inside = list(element.iterdescendants("*"))
    return bool(inside) and all(permissions.of(each) is Access.WRITE for each in inside)


def _not_writable(element: etree._Element, parent: etree._Element, before: Permissions) -> Iterator[etree._Element]:
    """Yield the parts of a removed tree that the user may not write. `parent` is where the tree was."""
    inherited = before.of(parent)
    stack = [(element, inherited)]
    while stack:
        current, above = stack.pop()
        access = before.own(current) or above
        if access is not Access.WRITE:
            yield current
        stack.extend((child, access) for child in current.iterchildren("*"))


def _denied(element: etree._Element, what: str, user: str) -> ReportItem:
    text = f"user {user} has no permission to have this {what}"
    return ReportItem(Severity.ERROR, "permission-denied", xml.describe(element), text, path=xml.path_of(element))


def _permissions(document: etree._Element, user: str, groups: tuple[str, ...]) -> Iterator[etree._Element]:
    """Yield the permissions of a user, in today's syntax and in that of the first schemas (`acl_user`, `read`)."""
    acls = xml.section(document, "acls")
    roles = {role.get("id"): role for role in xml.elements(acls, "acl_role")}
    for target in xml.elements(acls, "acl_target", "acl_user", "acl_group"):
        name = target.get("name") or target.get("id", "")
        if name not in groups if target.tag == "acl_group" else name != user:
            continue
        for part in target.iterchildren("*"):
            if part.tag in ("role", "role_ref"):
                role = roles.get(part.get("id"))
                yield from () if role is None else role.iterchildren("*")
            else:
                yield part


def _selected(document: etree._Element, permission: etree._Element) -> list[etree._Element]:
    """Return the elements that a permission selects. Empty if its XPath is invalid."""
    reference = permission.get("reference", permission.get("ref"))
    tag = permission.get("object-type", permission.get("tag"))
    attribute = permission.get("attribute")
    expression = permission.get("xpath")
    if expression is None and reference is not None:
        found = [element for element in document.iter("*") if element.get("id") == reference]
    elif expression is None and tag is not None:
        found = [element for element in document.iter("*") if element.tag == tag]
    else:
        return _by_xpath(document, expression or "")
    return [element for element in found if attribute is None or element.get(attribute) is not None]


def _by_xpath(document: etree._Element, expression: str) -> list[etree._Element]:
    try:
        found = document.getroottree().xpath(expression)
    except etree.XPathError, ValueError:
        return []
    chosen: list[etree._Element] = []
    for item in found if isinstance(found, list) else []:
        # An attribute stands for the element that has it.
        element = item.getparent() if isinstance(item, etree._ElementUnicodeResult) else item
        if isinstance(element, etree._Element) and isinstance(element.tag, str):
            chosen.append(element)
    return chosen


def _filter(element: etree._Element, permissions: Permissions, inherited: Access | None) -> bool:
    """Remove the parts of an element that the user may not read. Return whether anything is left."""
    access = permissions.own(element) or inherited
    visible = access in (Access.READ, Access.WRITE)
    kept = False
    for child in list(element):
        if not isinstance(child.tag, str):
            if not visible:
                element.remove(child)
        elif _filter(child, permissions, access):
            kept = True
        else:
            element.remove(child)
    if not visible:
        for key in [key for key in element.attrib if key != "id"]:
            del element.attrib[key]
    return visible or kept

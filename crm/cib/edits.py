"""The change that each kind of operation makes in a CIB. `crm.cib.operations` checks it and sets the version."""

import re
from collections.abc import Callable
from typing import Final

from lxml import etree

from crm.cib import patchset, schema, xml
from crm.cib.editor import Editor
from crm.cib.operation_types import VERSION_KEYS, Code, Kind, Operation, RefusedError
from crm.cib.report import ReportItem, Severity
from crm.cib.targets import (
    counterpart_of,
    created_section,
    default_scope,
    find,
    fragment,
    is_below,
    same_identity,
    section_for,
    select_one,
    select_some,
)

# Create


def _create(editor: Editor, operation: Operation) -> None:
    given = fragment(operation.xml)
    if operation.xpath:
        parent = select_one(editor.document, operation.xpath)
        if parent is editor.document:
            raise RefusedError(Code.BAD_REQUEST, f"<{given.tag}> cannot be added to <cib> itself")
        _add(editor, parent, [given])
        return
    if given.tag == "cib":
        for part in xml.elements(given):
            _create_in(editor, part, str(part.tag))
        return
    scope = operation.scope or default_scope(given)
    if scope in ("", "cib"):
        text = f"where does <{given.tag}> go? give a scope or an XPath"
        raise RefusedError(Code.BAD_REQUEST, text)
    _create_in(editor, given, scope)


def _create_in(editor: Editor, given: etree._Element, scope: str) -> None:
    """Add an element to a section. If the element is the section itself, add its children."""
    if given.tag == xml.CONFIGURATION:
        for part in xml.elements(given):
            _create_in(editor, part, str(part.tag))
        return
    section = created_section(editor, scope)
    if given.tag == section.tag:
        _add(editor, section, list(given))
    else:
        _add(editor, section, [given])


def _add(editor: Editor, parent: etree._Element, children: list[etree._Element]) -> None:
    existing = [
        child for child in children if isinstance(child.tag, str) and child.get("id") and _exists(editor, parent, child)
    ]
    if existing:
        items = [
            ReportItem(Severity.ERROR, "exists", xml.describe(child), f"{xml.describe(child)} exists already", "id")
            for child in existing
        ]
        message = items[0].message if len(items) == 1 else f"{len(items)} objects exist already"
        raise RefusedError(Code.EXISTS, message, items)
    for child in children:
        editor.append(parent, child)


def _exists(editor: Editor, parent: etree._Element, child: etree._Element) -> bool:
    holder = editor.ids.get(child.get("id", ""))
    return (holder is not None and holder.tag == child.tag) or counterpart_of(editor, parent, child) is not None


# Modify

_INCREMENT = re.compile(r"([A-Za-z_-]+)(?:\+\+|\+=(-?[0-9]{1,9}))\Z")
_INFINITY = 1_000_000


def _modify(editor: Editor, operation: Operation) -> None:
    given = fragment(operation.xml)
    if operation.xpath:
        target: etree._Element | None = select_one(editor.document, operation.xpath)
        if target is not None and not (target.tag == given.tag and same_identity(target, given)):
            found = find(editor, given, target)
            target = found if found is not None else target
            if found is None:
                raise RefusedError(Code.NOT_FOUND, f"there is no {xml.describe(given)} at {operation.xpath}")
    else:
        target = find(editor, given, _scope_for_change(editor, operation, given))
    if target is None:
        if not operation.allow_create:
            raise RefusedError(Code.NOT_FOUND, f"there is no {xml.describe(given)}")
        _create(editor, operation)
        return
    _merge(editor, target, given)


def _scope_for_change(editor: Editor, operation: Operation, given: etree._Element) -> etree._Element:
    if operation.allow_create:
        scope = operation.scope or default_scope(given)
        return created_section(editor, scope)
    return section_for(editor.document, operation.scope)


def _merge(editor: Editor, target: etree._Element, given: etree._Element) -> None:
    """Set the given attributes, and merge the given children into their counterparts or append them. Remove nothing."""
    for key, value in given.attrib.items():
        name, text = str(key), str(value)
        editor.set(target, name, _value(target, name, text))
    # A list, since appending moves a child out of `given`.
    for child in list(given):
        if not isinstance(child.tag, str):
            continue
        counterpart = counterpart_of(editor, target, child)
        if counterpart is None:
            _plain_values(child)
            editor.append(target, child)
        else:
            _merge(editor, counterpart, child)


def _value(target: etree._Element, name: str, text: str) -> str:
    """Return the value to store.

    `NAME++` and `NAME+=N` add to the present value of the attribute NAME, within the limits of a score.
    """
    match = _INCREMENT.match(text)
    if match is None or match[1] != name:
        return text
    try:
        current = int(target.get(name, "0").replace("INFINITY", str(_INFINITY)))
    except ValueError:
        current = 0
    total = current + (1 if match[2] is None else int(match[2]))
    if name in VERSION_KEYS:
        return str(total)
    if total >= _INFINITY:
        return "INFINITY"
    return "-INFINITY" if total <= -_INFINITY else str(total)


def _plain_values(root: etree._Element) -> None:
    """Replace increments in new elements by their values. They count from 0."""
    empty = etree.Element("none")
    for element in root.iter("*"):
        value = element.get("value")
        if value is not None and "+" in value:
            element.set("value", _value(empty, "value", value))


# Replace


def _replace(editor: Editor, operation: Operation) -> None:
    given = fragment(operation.xml)
    if operation.xpath:
        target = select_one(editor.document, operation.xpath)
        if target is editor.document and given.tag != "cib":
            raise RefusedError(Code.BAD_REQUEST, f"the root can be replaced by <cib> only, not by <{given.tag}>")
        if target.getparent() is editor.document and given.tag != target.tag:
            raise RefusedError(
                Code.BAD_REQUEST, f"<{target.tag}> can be replaced by its like only, not by <{given.tag}>"
            )
    elif given.tag in xml.SECTIONS or given.tag in (xml.CONFIGURATION, xml.STATUS):
        target = created_section(editor, str(given.tag))
    else:
        found = find(editor, given, section_for(editor.document, operation.scope))
        if found is None:
            raise RefusedError(Code.NOT_FOUND, f"there is no {xml.describe(given)}")
        target = found
    if target is editor.document:
        _replace_root(editor, given)
    else:
        editor.replace(target, given)


def _replace_root(editor: Editor, given: etree._Element) -> None:
    """Replace the attributes and sections of the root element.

    Attributes and sections that are not given, such as the status, stay.
    """
    document = editor.document
    for key, value in given.attrib.items():
        editor.set(document, str(key), str(value))
    for part in list(xml.elements(given)):
        current = document.find(str(part.tag))
        if current is None:
            editor.append(document, part)
        else:
            editor.replace(current, part)


# Delete


def _delete(editor: Editor, operation: Operation) -> None:
    document = editor.document
    if operation.xpath:
        targets = select_some(document, operation.xpath)
        if not operation.all_matches:
            targets = targets[:1]
    else:
        given = fragment(operation.xml)
        scope = section_for(document, operation.scope)
        candidate = find(editor, given, scope) if given.get("id") is not None else None
        if candidate is None or not _has_attributes(candidate, given):
            candidate = next((e for e in scope.iter(str(given.tag)) if _has_attributes(e, given)), None)
        if candidate is None:
            raise RefusedError(Code.NOT_FOUND, f"there is no {xml.describe(given)}")
        targets = [candidate]
    for target in targets:
        if target is document or target.getparent() is document:
            raise RefusedError(Code.BAD_REQUEST, f"<{target.tag}> cannot be deleted; erase or replace it")
    for target in targets:
        # An XPath may select an element together with something inside it.
        if is_below(target, document):
            editor.remove(target)


def _has_attributes(element: etree._Element, pattern: etree._Element) -> bool:
    return all(element.get(str(key)) == value for key, value in pattern.attrib.items())


# The whole document


def _bump(editor: Editor, operation: Operation) -> None:
    """Change nothing. `crm.cib.operations.apply` then increases the epoch, as after a change of the configuration."""


def _erase(editor: Editor, operation: Operation) -> None:
    """Empty the configuration.

    The status stays, so that running resources are known and can be stopped. Because of the higher admin_epoch, other
    copies of the CIB do not replace the empty one.
    """
    current = xml.version(editor.document)
    editor.set(editor.document, "admin_epoch", str(current.admin_epoch + 1))
    fresh = xml.empty().find(xml.CONFIGURATION)
    if fresh is not None:
        editor.replace(created_section(editor, xml.CONFIGURATION), fresh)


def _upgrade(editor: Editor, operation: Operation) -> None:
    """Upgrade the configuration to current syntax. The warnings of the result name what was dropped."""
    document = editor.document
    configuration = document.find(xml.CONFIGURATION)
    try:
        upgraded = schema.upgrade(document)
    except ValueError as error:
        raise RefusedError(Code.INVALID, f"the configuration cannot be upgraded: {error}") from None
    if configuration is not None:
        editor.replace(configuration, upgraded.configuration)
    editor.set(document, "validate-with", upgraded.schema)
    editor.notes.extend(upgraded.notes)


def _patch(editor: Editor, operation: Operation) -> None:
    """Replace the document by the patched one, with the version that the patch names."""
    given = fragment(operation.xml)
    try:
        patched = patchset.apply(given, editor.document)
    except patchset.PatchError as error:
        code = Code.CONFLICT if error.stale else Code.BAD_REQUEST
        raise RefusedError(code, f"the patch cannot be applied: {error}") from None
    _replace_root(editor, patched)
    for name in [str(key) for key in editor.document.attrib if key not in patched.attrib]:
        editor.unset(editor.document, name)


ACTIONS: Final[dict[Kind, Callable[[Editor, Operation], None]]] = {
    Kind.CREATE: _create,
    Kind.MODIFY: _modify,
    Kind.REPLACE: _replace,
    Kind.DELETE: _delete,
    Kind.BUMP: _bump,
    Kind.ERASE: _erase,
    Kind.UPGRADE: _upgrade,
    Kind.PATCH: _patch,
}

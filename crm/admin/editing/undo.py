"""Take back one change of the configuration, and keep the later ones.

Theory of operation. This is a three-way merge of trees. Elements correspond by tag and id. What the change did not
touch stays as it is now. What only the change touched returns to its earlier form. Anything else is a conflict.
"""

from copy import deepcopy
from typing import Final

from lxml import etree

from crm.admin.editing.configuration import ConfigurationError
from crm.admin.editing.rollback import rolled_back
from crm.cib import xml

_HOLDERS: Final = frozenset(
    {*xml.SECTIONS, "operations", "instance_attributes", "meta_attributes", "utilization", "cluster_property_set"}
)
"""Elements that come and go with their content. A missing one counts as empty."""

_Version = etree._Element | None


def undone(current: etree._Element, before: etree._Element, after: etree._Element) -> etree._Element:
    """Return the current CIB without the change from `before` to `after`. Raise ConfigurationError."""
    wanted = deepcopy(current)
    versions = (wanted, rolled_back(current, before), rolled_back(current, after))
    now, old, new = (xml.ensure_section(each, xml.CONFIGURATION) for each in versions)
    merged = _merged(now, old, new)
    if merged is None or _form(merged) == _form(now):
        raise ConfigurationError(["nothing of this change can be undone: later changes have replaced it"])
    wanted.replace(now, merged)
    return wanted


def _merged(now: _Version, before: _Version, after: _Version) -> _Version:
    if _form(before) in (_form(after), _form(now)):
        return deepcopy(now)
    if _form(now) == _form(after):
        return deepcopy(before)
    known = next(each for each in (now, before, after) if each is not None)
    if None in (now, before, after) and (known.tag not in _HOLDERS or known.find("rule") is not None):
        raise _conflict(known)
    empty = etree.Element(known.tag, {str(name): str(value) for name, value in known.items()})
    now, before, after = (empty if each is None else each for each in (now, before, after))
    merged = etree.Element(known.tag)
    for name in dict.fromkeys((*now.keys(), *before.keys(), *after.keys())):
        present, old, new = (each.get(name) for each in (now, before, after))
        if len({present, old, new}) == 3:
            raise _conflict(known)
        if (value := old if present == new else present) is not None:
            merged.set(name, value)
    children = [_children(each) for each in (now, before, after)]
    for key in _order(*map(list, children)):
        if (child := _merged(*(each.get(key) for each in children))) is not None:
            merged.append(child)
    return merged


def _order(now: list[str], before: list[str], after: list[str]) -> list[str]:
    """Return the order of the merged children. It matters in a group."""
    reordered = [each for each in before if each in after] != [each for each in after if each in before]
    found, others = (list(before), now) if reordered else (list(now), before)
    for place, key in enumerate(others):
        if key not in found:
            found.insert(found.index(others[place - 1]) + 1 if place else 0, key)
    return found


def _children(parent: etree._Element) -> dict[str, etree._Element]:
    found: dict[str, etree._Element] = {}
    for child in parent:
        key = f"{child.tag} {child.get('id') or child.get('id-ref') or (child.text or '').strip()}"
        while key in found:  # Comments may be equal.
            key += "'"
        found[key] = child
    return found


def _form(element: _Version) -> object:
    if element is None:
        return None
    return element.tag, sorted(element.items()), (element.text or "").strip(), [_form(each) for each in element]


def _conflict(element: etree._Element) -> ConfigurationError:
    return ConfigurationError([f"{xml.describe(element)} was changed again later: undo that change first"])

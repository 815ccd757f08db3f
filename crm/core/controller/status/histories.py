"""Replaces the whole history of a node with the one that its executor reports.

The executor does not know everything that the old history has. So three things carry over: shutdown locks, failures
that an administrator has recorded, and resources that may have arrived by live migration.
"""

from collections.abc import Iterable
from copy import copy
from typing import Final, cast

from lxml import etree

from crm.cib import xml
from crm.core.controller.status.elements import ensure_state
from crm.core.controller.status.migrations import with_arrivals
from crm.core.controller.status.reading import child_with_id
from crm.core.controller.status.updates import DECLARED, LOCK, History

LONG_HISTORY: Final = 256 * 1024
"""Number of characters from which only the differences of a history are applied. This is about 400 resources."""
_RESOURCE: Final = "<lrm_resource "
_END: Final = "</lrm_resources></lrm>"
_WITH_DECLARED: Final = etree.XPath(f"lrm_resources/lrm_resource[lrm_rsc_op/@operation='{DECLARED}']")


def replace_history(document: etree._Element, update: History) -> bool:
    state, created = ensure_state(document, update.node_id, update.uname)
    old = state.find("lrm")
    if old is not None and update.lrm is not None and len(update.lrm) >= LONG_HISTORY:
        changed = _replace_differences(document, old, update.lrm, update.node_id)
        if changed is not None:
            return created or changed
    new = _completed(document, old, update.lrm, update.node_id)
    if old is None and new is None:
        return created
    if old is not None and new is not None and xml.to_bytes(old) == xml.to_bytes(new):
        return created
    if old is not None:
        state.remove(old)
    if new is not None:
        state.insert(0, new)
    return True


def _completed(
    document: etree._Element, old: etree._Element | None, told: str | None, node_id: str
) -> etree._Element | None:
    """Return the history that a node has told, with everything from the old one that the node cannot know."""
    new = None if told is None else xml.parse_fragment(told, comments=False)
    return with_arrivals(document, old, _with_locks(old, _with_declared(old, new), node_id), node_id)


def _replace_differences(document: etree._Element, old: etree._Element, told: str, node_id: str) -> bool | None:
    """Replace only the resources whose text differs. Return whether there were any; None if a text has another form.

    A crm that has restarted tells almost the same as before. Parsing all of that would block the event loop.
    """
    head = f'<lrm id="{node_id}"><lrm_resources>'
    before, after = (_pieces(text, head) for text in (xml.to_text(old, pretty=False), told))
    if before is None or after is None or len(before) != len(old[0]):
        return None
    same = set(before).intersection(after)
    outdated = [element for element, text in zip(old[0], before, strict=True) if text not in same]
    old_part = xml.parse_fragment(_whole(head, (text for text in before if text not in same)))
    new_part = _completed(document, old_part, _whole(head, (text for text in after if text not in same)), node_id)
    assert new_part is not None
    if sorted(map(xml.to_bytes, old_part[0])) == sorted(map(xml.to_bytes, new_part[0])):
        return False
    for element in outdated:
        old[0].remove(element)
    old[0].extend(list(new_part[0]))
    return True


def _pieces(lrm: str, head: str) -> list[str] | None:
    """Return the text of each resource, without `_RESOURCE`. That cannot occur in a value, because `<` is escaped."""
    first, *pieces = lrm.removesuffix(_END).split(_RESOURCE)
    return pieces if first == head and lrm.endswith(_END) else None


def _whole(head: str, pieces: Iterable[str]) -> str:
    return head + "".join(_RESOURCE + piece for piece in pieces) + _END


def _with_locks(old: etree._Element | None, new: etree._Element | None, node_id: str) -> etree._Element | None:
    """Return the new history of a node with its shutdown locks, which the node itself does not know."""
    held = [] if old is None else [each for each in old.iter("lrm_resource") if each.get(LOCK) is not None]
    if not held:
        return new
    lrm = etree.Element("lrm", {"id": node_id}) if new is None else new
    resources = lrm.find("lrm_resources")
    if resources is None:
        resources = etree.SubElement(lrm, "lrm_resources")
    told = {each.get("id"): each for each in resources}
    for each in held:
        known = told.get(each.get("id"))
        if known is None:
            known = etree.SubElement(resources, "lrm_resource")
            for name, value in each.items():
                known.set(name, value)
        known.set(LOCK, each.get(LOCK, ""))
    return lrm


def _with_declared(old: etree._Element | None, new: etree._Element | None) -> etree._Element | None:
    """Return the new history of a node, with the failures that an administrator has recorded by hand.

    The node does not report these failures itself. Each one stays until the resource has run another operation.
    """
    if old is None or new is None:
        return new
    # Search only the few resources with such a failure. Searching for each of 10,000 resources would block the event
    # loop for 18 s.
    for before in cast("list[etree._Element]", _WITH_DECLARED(old)):
        resource = child_with_id(new.find("lrm_resources"), before.get("id", ""))
        for entry in before.iterchildren("lrm_rsc_op"):
            if (
                entry.get("operation") != DECLARED
                or resource is None
                or child_with_id(resource, entry.get("id", "")) is not None
            ):
                continue
            known = [_call_id(each) for each in resource.iterchildren("lrm_rsc_op") if each.get("interval", "0") == "0"]
            if known and max(known) <= _call_id(entry):
                resource.append(copy(entry))
    return new


def _call_id(entry: etree._Element) -> int:
    text = entry.get("call-id", "")
    return int(text) if text.isascii() and text.isdecimal() else 0

"""Creates and changes single elements of the status section. Each function tells whether it has changed anything."""

from collections.abc import Mapping

from lxml import etree

from crm.cib import xml
from crm.core.controller.status.reading import entry_of, node_state, nvpairs
from crm.core.controller.status.updates import Attributes


def ensure_state(document: etree._Element, node_id: str, uname: str) -> tuple[etree._Element, bool]:
    state = node_state(document, node_id)
    if state is not None:
        if uname and state.get("uname") != uname:
            state.set("uname", uname)
        return state, False
    status = xml.ensure_section(document, xml.STATUS)
    return etree.SubElement(status, "node_state", {"id": node_id, "uname": uname}), True


def ensure_histories(state: etree._Element, node_id: str) -> etree._Element:
    lrm = state.find("lrm")
    if lrm is None:
        lrm = etree.Element("lrm", {"id": node_id})
        state.insert(0, lrm)
    resources = lrm.find("lrm_resources")
    return etree.SubElement(lrm, "lrm_resources") if resources is None else resources


def set_values(element: etree._Element, values: Mapping[str, str]) -> bool:
    changed = False
    for name, value in values.items():
        if element.get(name) != value:
            element.set(name, value)
            changed = True
    return changed


def drop_entry(parent: etree._Element | None, identity: str) -> bool:
    found = entry_of(parent, identity)
    if parent is None or found is None:
        return False
    parent.remove(found)
    return True


def set_attributes(document: etree._Element, update: Attributes) -> bool:
    wanted = {name: value for name, value in update.values.items() if value is not None}
    state = node_state(document, update.node_id)
    if state is None and not wanted:
        return False
    state, _ = ensure_state(document, update.node_id, update.uname)
    present = {
        name: nvpair for nvpair in nvpairs(state) if (name := nvpair.get("name", "")) in update.values or update.replace
    }
    changed = False
    for name, nvpair in present.items():
        if (name in update.values and update.values[name] is None) or (update.replace and name not in wanted):
            parent = nvpair.getparent()
            assert parent is not None
            parent.remove(nvpair)
            changed = True
    for name, value in wanted.items():
        existing = present.get(name)
        if existing is not None:
            if existing.get("value") != value:
                existing.set("value", value)
                changed = True
            continue
        holder = _attribute_set(state, update.node_id)
        identity = f"status-{update.node_id}-{_id_part(name)}"
        etree.SubElement(holder, "nvpair", {"id": identity, "name": name, "value": value})
        changed = True
    return changed


def _attribute_set(state: etree._Element, node_id: str) -> etree._Element:
    transient = state.find("transient_attributes")
    if transient is None:
        transient = etree.SubElement(state, "transient_attributes", {"id": node_id})
    found = transient.find("instance_attributes")
    if found is None:
        found = etree.SubElement(transient, "instance_attributes", {"id": f"status-{node_id}"})
    return found


def _id_part(name: str) -> str:
    """Return a name without characters that XML ids do not allow, such as the # of `fail-count-web#monitor_10000`."""
    return "".join(c if c.isalnum() or c in "-._" else "." for c in name)

"""Return a configuration, or some of its objects, as the `<cib>` that other tools read."""

from collections.abc import Iterable
from copy import deepcopy

from lxml import etree

from crm.admin.editing.grammar.show import Shown
from crm.cib import xml


def of(root: etree._Element, chosen: Iterable[Shown] | None = None) -> etree._Element:
    """Return the `<cib>` without its status. With `chosen`, it has only these objects, each in its section."""
    found = etree.Element("cib", {str(key): str(value) for key, value in root.attrib.items()})
    configuration = xml.section(root, xml.CONFIGURATION)
    if chosen is None:
        found.append(etree.Element("configuration") if configuration is None else deepcopy(configuration))
        return found
    holder = etree.SubElement(found, "configuration")
    for name in ("crm_config", "nodes", "resources", "constraints"):
        etree.SubElement(holder, name)
    elements = [item.element for item in chosen]
    for element in elements:
        if not any(above in elements for above in element.iterancestors()):
            _put(holder, element)
    return found


def _put(holder: etree._Element, element: etree._Element) -> None:
    """Put a copy of an element into its section.

    A member of a group that was not chosen is put there without the group.
    """
    copy = deepcopy(element)
    copy.tail = None
    above = [str(each.tag) for each in element.iterancestors()]
    name = above[above.index("configuration") - 1] if above[0] != "configuration" else ""
    section = holder if not name else holder.find(name)
    (etree.SubElement(holder, name) if section is None else section).append(copy)

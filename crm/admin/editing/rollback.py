"""Put the configuration of one CIB into another, to preview a change or to return to an earlier version."""

from lxml import etree

from crm.cib import ownership, xml


def with_configuration(cib: etree._Element, root: etree._Element) -> etree._Element:
    """Return a copy of the CIB with the configuration of another one."""
    copy = xml.parse(xml.to_bytes(cib))
    new, old = xml.section(xml.parse(xml.to_bytes(root)), xml.CONFIGURATION), xml.section(copy, xml.CONFIGURATION)
    if new is not None and old is not None:
        copy.replace(old, new)
    return copy


def rolled_back(current: etree._Element, earlier: etree._Element) -> etree._Element:
    """Return the earlier configuration with the current nodes, so that no node is added, removed or renamed.

    A node gets its earlier attributes only if it has the same id and name. An id may belong to another machine by now.
    What the cluster owns stays as it is now (`crm.cib.ownership`).
    """
    wanted = with_configuration(current, earlier)
    old = {(node.get("id"), node.get("uname")): node for node in xml.elements(xml.section(wanted, "nodes"), "node")}
    nodes = xml.ensure_section(wanted, "nodes")
    for node in list(nodes):
        nodes.remove(node)
    for node in xml.elements(xml.section(xml.parse(xml.to_bytes(current)), "nodes"), "node"):
        nodes.append(old.get((node.get("id"), node.get("uname")), node))
    ownership.take(wanted)  # A record that an agent has deleted since then must not return either.
    ownership.carry_over(current, wanted)
    return wanted


def former_nodes(current: etree._Element, earlier: etree._Element) -> str:
    """Return a warning about members that only the earlier configuration has. Empty if there are none."""
    path = "configuration/nodes/node"
    present = {node.get("uname") for node in current.iterfind(path)}
    members = (str(node.get("uname")) for node in earlier.iterfind(path) if node.get("type") != "remote")
    gone = ", ".join(name for name in members if name not in present)
    return f"Removed or renamed since then: {gone}. Constraints and fence devices use the old names." if gone else ""

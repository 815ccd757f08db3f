"""Put nodes on standby or into maintenance, and remove nodes that are gone.

Theory of operation. Standby and maintenance are node attributes. Permanent ones are in the configuration. Those that
end with the node's restart are in the status section. Ending standby or maintenance removes both.

A node can only be removed if it certainly runs nothing. This is not so while it is a member, or while it is lost and
not confirmed to be off.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Any, Final

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs import attributes
from crm.admin.verbs.problems import UNSAFE, VerbError, bad_request, no_node
from crm.admin.verbs.target import Target, local_node, query, read
from crm.admin.verbs.xmltext import elements, quoted
from crm.api.node_names import spelled
from crm.cib import xml
from crm.cib.connections import remote_nodes
from crm.cib.settings import Reader
from crm.policy.values import truthy
lazy from crm.admin.verbs.resources import state_in
lazy from crm.admin.verbs.unmanaged import how_to_end, services_on
lazy from crm.policy.reasons.hands_off import why_hands_off

LIFETIMES: Final = ("forever", "reboot")


def name_of(target: Target, node: str | None) -> str:
    """Return the name of a node that is given by name or id; without one, this node's name.

    Raise VerbError if there is no such node.
    """
    if node is None:
        return local_node(target)
    cib = read(target)
    node = spelled_in(cib, node)
    # A remote node has no entry among the nodes until it has an attribute.
    return node if node in remote_nodes(cib) else node_in(cib, node).get("uname", node)


def spelled_in(cib: _Element, name: str) -> str:
    """Return the name of a member, remote node or guest as the CIB spells it. Other words stay as they are."""
    return spelled(name, _names(cib))


def _names(cib: _Element) -> set[str]:
    listed = (*cib.iterfind("configuration/nodes/node[@uname]"), *cib.iterfind("status/node_state[@uname]"))
    return {*(str(each.get("uname")) for each in listed), *remote_nodes(cib)}


def why_unknown(cib: _Element, name: str) -> str:
    """Return a sentence if no member, remote node or guest has this name. Otherwise the text is empty.

    The text is also empty if access control lists hide the members from the user.
    """
    known, visible = sorted(_names(cib)), cib.find("configuration/nodes/node[@uname]") is not None
    return f"there is no node {name}; there are {', '.join(known)}" if visible and name not in known else ""


def node_in(cib: _Element, name: str) -> _Element:
    """Return the element of a node by its name or id. Raise VerbError if there is none."""
    nodes = list(xml.elements(xml.section(cib, "nodes"), "node"))
    name = spelled(name, (each.get("uname", "") for each in nodes))
    for each in nodes:
        if name in (each.get("uname"), each.get("id")):
            return each
    raise no_node(name, [each.get("uname", "") for each in nodes])


def standby(target: Target, node: str | None = None, lifetime: str = "forever") -> str:
    """Put a node on standby: its resources move away, and nothing starts there. Return its name."""
    return _set(target, node, "standby", "on", lifetime)


def online(target: Target, node: str | None = None) -> str:
    """End the standby of a node. Return its name."""
    return unset(target, node, "standby")


def maintain(target: Target, node: str | None = None, lifetime: str = "forever") -> str:
    """Put a node into maintenance: its resources are left alone. Return its name."""
    return _set(target, node, "maintenance", "true", lifetime)


def ready(target: Target, node: str | None = None) -> str:
    """End the maintenance of a node. Return its name. The attribute stays with the value off, as with crmsh."""
    known = unset(target, node, "maintenance")
    place = attributes.permanent(known, "maintenance")
    if not place.selection().planned(target):  # The value could override a planned maintenance.
        attributes.put(target, place, "off")
    return known


def _set(target: Target, node: str | None, name: str, value: str, lifetime: str) -> str:
    if lifetime not in LIFETIMES:
        raise bad_request(f"{lifetime!r} is no lifetime of an attribute; expected {' or '.join(LIFETIMES)}")
    known = name_of(target, node)
    place = attributes.permanent if lifetime == "forever" else attributes.transient
    if lifetime == "forever":
        unset_contrary(target, known, name)
    attributes.put(target, place(known, name), value)
    return known


def unset_contrary(target: Target, node: str, name: str) -> None:
    """Remove a false attribute that ends with the node's restart. It takes precedence over a permanent one."""
    if not truthy(attributes.get(target, attributes.transient(node, name)) or "true"):
        attributes.delete(target, attributes.transient(node, name))


def unset(target: Target, node: str | None, name: str) -> str:
    """Remove a permanent attribute of a node, and the one that ends with its restart. Return the node's name."""
    known = name_of(target, node)
    attributes.delete(target, attributes.permanent(known, name), keep_planned=True)
    unset_until_restart(target, known, name)
    return known


def unset_until_restart(target: Target, node: str, name: str) -> None:
    """Remove an attribute that would end with the node's restart."""
    if attributes.get(target, attributes.transient(node, name)) is not None:
        attributes.delete(target, attributes.transient(node, name))


def configured(cib: _Element, names: Collection[str]) -> list[str]:
    """Return those of the names that are nodes."""
    known = {*(node.get("uname") for node in cib.iterfind("configuration/nodes/node")), *remote_nodes(cib)}
    return [name for name in names if name in known]


def for_pcs(cib: _Element) -> str:
    """Return the nodes as a `corosync.conf`, where pcs reads them before it creates a constraint.

    corosync 3.1 refuses to start with the version in the file. pcs 0.11 ignores it, but needs a real transport.
    """
    cluster = Reader(cib).option("cluster-name").text or "vigil"
    lines = [
        "# Read by pcs alone: Vigil has its own messaging. corosync must not start, and refuses to with this version.",
        f"totem {{\n    version: 0\n    cluster_name: {cluster}\n    transport: knet\n}}",
        "nodelist {",
    ]
    for node in xml.elements(xml.section(cib, "nodes"), "node"):
        if node.get("type", "member") in ("member", "normal"):
            name = node.get("uname")
            lines.append(
                f"    node "
                f"{{\n        name: {name}\n        nodeid: {node.get('id')}\n        ring0_addr: {name}\n    }}"
            )
    return "\n".join((*lines, "}", "quorum {\n    provider: corosync_votequorum\n}", ""))


# --- removing -----------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Removed:
    """Removed node. `constraints`: ids of the location constraints that were removed with it."""

    node: str
    constraints: tuple[str, ...] = ()


def check_left_nothing(cib: _Element, name: str) -> None:
    """Raise VerbError (unsafe) if a node has left while its services ran on, as in maintenance, or would do so now.

    Only its history keeps them from starting elsewhere as well.
    """
    # A node without history has run nothing. This saves the work of reading the whole state.
    if cib.find(f"status/node_state[@uname={quoted(name)}]/lrm/lrm_resources/lrm_resource") is None:
        return
    state = state_in(cib)
    node = next((each for each in state.nodes if each.name == name), None)
    if node is None or (node.is_remote and node.online):
        return
    services = [leaf for leaf in services_on(node) if not (node.online and leaf.managed)]  # Managed ones stop first.
    if not services:
        return
    names = ", ".join(dict.fromkeys(leaf.config_id for leaf in services))
    if node.online:
        command = how_to_end(state, node, services[0])
        text = (
            f"{name} would leave {names} running, and the others would start it as well: "
            f"{why_hands_off(state, services[0])}{f'. End that first: {command}' if command else ''}"
        )
    else:
        text = (
            f"{name} has left and may still run {names}: start its daemons again. Or, "
            f"when you have made sure that it is "
            f"off: crm node clearstate {name}"
        )
    raise VerbError(UNSAFE, text, subject="node")


def check_removable(target: Target, name: str) -> None:
    """Raise VerbError (unsafe) if a node is a member, was lost and is not confirmed to be off, or may run services."""
    name = spelled_in(read(target), name)
    try:
        members: list[dict[str, Any]] = target.call("membership")["members"]
    except ApiError as error:
        if error.code != errors.UNAVAILABLE:
            raise
        members = []  # A file has no members.
    if any(node["name"] == name for node in members):
        raise VerbError(UNSAFE, f"{name} is a member of the cluster: stop it first", subject="node")
    state = elements(query(target, xpath=f"//status/node_state[@uname={quoted(name)}]"), "node_state")
    if any(each.get("expected") == "member" for each in state):
        # Without the node's state, its resources would start elsewhere although they may still run there.
        text = f"{name} is lost and not known to be off: fence it, or confirm it with stonith_admin -C"
        raise VerbError(UNSAFE, text, subject="node")
    check_left_nothing(read(target), name)


def _check_not_connected(target: Target, name: str) -> None:
    """Raise VerbError (unsafe) if a remote node is in use, or lost and not confirmed to be off."""
    state = elements(query(target, xpath=f"//status/node_state[@uname={quoted(name)}]"), "node_state")
    in_use = any(each.get("remote_node") == each.get("in_ccm") == "true" for each in state)
    if in_use and name in remote_nodes(read(target)):
        text = f"{name} is a remote node in use: it goes with the resource that connects to it (crm configure delete)"
        raise VerbError(UNSAFE, text, subject="node")


def remove(
    target: Target, name: str, *, constraints: bool = False, checked: bool = False, client: str = "crm"
) -> Removed:
    """Remove a node that will not come back, with its attributes and history.

    `constraints`: also remove the location constraints that name it. Raise VerbError for a remote node in use, and in
    the cases of `check_removable`, unless the caller has already `checked` those.
    """
    name = spelled_in(read(target), name)
    if not checked:
        check_removable(target, name)
    _check_not_connected(target, name)
    paths = [f"//nodes/node[@uname={quoted(name)}]", f"//status/node_state[@uname={quoted(name)}]"]
    steps = [{"operation": "delete", "xpath": path} for path in paths if query(target, xpath=path) is not None]
    if not steps:
        raise no_node(name, [each.get("uname", "") for each in elements(query(target, scope="nodes"), "node")])
    path = f"/cib/configuration/constraints/rsc_location[@node={quoted(name)}]"
    gone = [each.get("id", "") for each in elements(query(target, xpath=path), "rsc_location")] if constraints else []
    steps += [
        {"operation": "delete", "xpath": f"/cib/configuration/constraints/rsc_location[@id={quoted(identity)}]"}
        for identity in gone
    ]
    target.call("cib.apply", operation="transaction", steps=steps, client=client)
    return Removed(name, tuple(gone))

"""Read, set and delete node attributes, cluster options and defaults.

Theory of operation. A `Place` says where a value is stored, as documented for Pacemaker's `crm_attribute`: in a section
of the CIB. For node attributes it also has the node: `nodes` holds the permanent ones, and `status` those that end when
the node restarts. Transient values go through the daemon's attribute methods. All others are pairs in the CIB. An
existing pair is changed in place. A new one gets the place and id that Pacemaker's commands would give it.

Agents set promotion scores in monitors, so this module does not load lxml.
"""

lazy from typing import Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.pairs import Pairs, plain_set
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.target import Target, query
from crm.admin.verbs.xmltext import counted, element, elements, id_part, quoted
from crm.api.node_names import spelled

SET_IDS: Final = {
    "crm_config": "cib-bootstrap-options",
    "rsc_defaults": "rsc_defaults-options",
    "op_defaults": "op_defaults-options",
    "tickets": "status-tickets",
}
SECTIONS: Final = ("nodes", "status", *SET_IDS)
CLIENT: Final = "crm_attribute"
SAFEGUARDS: Final = ("stonith-enabled", "fencing-enabled", "no-quorum-policy")
"""Options of the cluster that keep two nodes from writing the same data."""


class Place:
    """Location of a value in the CIB. `scope` is the section.

    `node` is the node's name, "" for options. `set_id` and `pair_id` select one of several values.
    """

    def __init__(self, scope: str, name: str, node: str = "", *, set_id: str = "", pair_id: str = "") -> None:
        self.scope = scope
        self.name = name
        self.node = node
        self.set_tag = "cluster_property_set" if scope == "crm_config" else "meta_attributes"
        if node or scope == "tickets":
            self.set_tag = "instance_attributes"
        self.set_id = set_id
        self.pair_id = pair_id

    def on(self, node: str) -> Place:
        """Return the same place with another name for its node."""
        other = Place(self.scope, self.name, node, set_id=self.set_id, pair_id=self.pair_id)
        other.set_tag = self.set_tag
        return other

    def holder(self) -> str:
        """Return the XPath of the element that contains the sets of name-value pairs."""
        if self.scope == "nodes":
            return f"//nodes/node[@uname={quoted(self.node)} or @id={quoted(self.node)}]"
        return "/cib/status/tickets" if self.scope == "tickets" else f"/cib/configuration/{self.scope}"

    def pairs(self) -> str:
        """Return the XPath of the name-value pairs (`nvpair`) at this place."""
        return self.selection().path

    def selection(self) -> Pairs:
        """Return the name-value pairs at this place."""
        return Pairs(self.holder(), self.set_tag, self.name, self.set_id, self.pair_id)


def option(name: str) -> Place:
    """Return the `Place` of a cluster option."""
    return Place("crm_config", name)


def permanent(node: str, name: str) -> Place:
    """Return the `Place` of a permanent node attribute."""
    return Place("nodes", name, node)


def transient(node: str, name: str) -> Place:
    """Return the `Place` of a transient node attribute, which ends when the node restarts."""
    return Place("status", name, node)


def utilization(node: str, name: str) -> Place:
    """Return the `Place` of a utilization attribute of a node, such as cpu or memory."""
    place = Place("nodes", name, node)
    place.set_tag = "utilization"
    return place


def get(target: Target, place: Place) -> str | None:
    """Return the value of an attribute or option, or None if it is not set."""
    found = every(target, place)
    return found[0][1] if found else None


def every(target: Target, place: Place) -> list[tuple[str, str]]:
    """Return the values at a place as (name, value). If the place has no name, return all values there."""
    if place.scope == "status":
        answer = target.call("attribute.query", node=place.node, name=place.name or None, lifetime="reboot")
        return [pair for found in answer["values"].values() for pair in found.items()]
    return _found(target, place).selection().values(target)


def _found(target: Target, place: Place) -> Place:
    """Return the place with the node's name as the CIB spells it."""
    return place.on(_spelled(target, place.node)) if place.node else place


def _spelled(target: Target, node: str) -> str:
    names = [each.get("uname", "") for each in elements(query(target, scope="nodes"), "node")]
    return node if node in names else spelled(node, [*names, *_remote_names(target)])


def need_node(target: Target, node: str) -> None:
    """Raise VerbError if neither the configuration nor the status has a node with this name or id."""
    if not target.call("attribute.query", node=node, lifetime="reboot")["values"]:
        node_id(target, node)


def node_id(target: Target, node: str) -> str:
    """Return the id of a node. Raise VerbError if there is no node with that name."""
    node = _spelled(target, node)
    found = elements(query(target, xpath=f"//nodes/node[@uname={quoted(node)} or @id={quoted(node)}]"), "node")
    if not found and is_remote(target, node):
        return node
    if not found:
        bundle, _, number = node.rpartition("-")
        inside = number.isdigit() and query(target, xpath=f"//resources/bundle[@id={quoted(bundle)}]") is not None
        why = f": it is a container of the bundle {bundle}, and has no settings of its own" if inside else ""
        raise VerbError(errors.NOT_FOUND, f"Could not map name={node} to a UUID{why}", subject="node")
    return found[0].get("id", "")


def is_remote(target: Target, node: str) -> bool:
    """Return whether a resource connects to a remote node with that name.

    Such a node has no entry among the nodes until it has an attribute.
    """
    return node in _remote_names(target)


def _remote_names(target: Target) -> list[str]:
    machines = elements(query(target, xpath="//primitive[@provider='pacemaker' and @type='remote']"), "primitive")
    guests = elements(query(target, xpath="//primitive/meta_attributes/nvpair[@name='remote-node']"), "nvpair")
    return [*(each.get("id", "") for each in machines), *(each.get("value", "") for each in guests)]


def put(target: Target, place: Place, value: str) -> None:
    """Set a value. `value++` and `value+=N` increase it.

    Raise VerbError (several) if the name is set more than once.
    """
    if place.scope == "status":
        target.call("attribute.update", node=place.node, name=place.name, value=value, lifetime="reboot")
        return
    if place.scope == "crm_config" and place.name in SAFEGUARDS:
        # Only these options need the policy engine, and agents set many others.
        from crm.admin.verbs.edit_costs.safeguards import refuse_harm

        command = f"crm configure property {place.name}={value} --accept multiple-active"
        refuse_harm(target, lambda copy: put(copy, place, value), command)
    place = _found(target, place)
    found = place.selection().to_change(target, place.name)
    if not place.selection().lasting(target, found):
        _create(target, place, counted(value))
    for pair in found:
        text = element("nvpair", {**pair, "value": counted(value)})
        scope = "status" if place.scope == "tickets" else place.scope
        target.call("cib.apply", operation="modify", xml=text, scope=scope, client=CLIENT)


def _create(target: Target, place: Place, value: str) -> None:
    """Create a name-value pair in the named set, else in the first set of its kind, else in a new set."""
    holder_id = node_id(target, place.node) if place.node else ""
    set_id = place.set_id
    if not set_id:
        default = f"nodes-{holder_id}" if place.node else SET_IDS[place.scope]
        if place.set_tag == "utilization":
            default += "-utilization"
        set_id = plain_set(target, place.holder(), place.set_tag, default)
    pair = {"id": place.pair_id or f"{set_id}-{id_part(place.name)}", "name": place.name, "value": value}
    text = element(place.set_tag, {"id": set_id}, element("nvpair", pair))
    if place.node:
        # An existing member stays a member, even if a remote node's resource has the same name.
        new = query(target, xpath=f"//nodes/node[@uname={quoted(place.node)}]") is None and is_remote(
            target, place.node
        )
        remote = {"uname": place.node, "type": "remote"} if new else {}
        text = element("node", {"id": holder_id, **remote}, text)
    scope = place.scope
    if scope == "tickets":
        text, scope = element("status", {}, element("tickets", {}, text)), "status"
    target.call("cib.apply", operation="modify", xml=text, scope=scope, allow_create=True, client=CLIENT)


def delete(target: Target, place: Place, *, keep_planned: bool = False) -> list[dict[str, str]]:
    """Delete the values at a place. `keep_planned`: not those of a maintenance or standby that a rule begins later.

    Return them with their `name`, and with their `id` if they were in the configuration.

    It is no error if there are none.
    """
    if place.scope == "status":
        there = every(target, place)
        target.call("attribute.update", node=place.node, name=place.name, lifetime="reboot")
        return [{"name": name} for name, _ in there]
    place = _found(target, place)
    kept = place.selection().planned(target) if keep_planned else []
    found = [pair for pair in place.selection().stored(target) if pair not in kept]
    for pair in found:
        try:
            path = f"{place.holder()}/{place.set_tag}/nvpair[@id={quoted(pair.get('id', ''))}]"
            target.call("cib.apply", operation="delete", xpath=path, client=CLIENT)
        except ApiError as error:
            if error.code != errors.NOT_FOUND:
                raise
    return found

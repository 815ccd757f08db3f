"""Finds the resource to which an `lrm_resource` belongs.

Theory of operation. The name in a history is a resource's id, the base name of an anonymous clone's instance, or the
name of a resource that is no longer configured. Instances of an anonymous clone are interchangeable, so the instance
number in the name is ignored. The history belongs to the instance that is already active on the node, or else to the
first inactive one. If there is no such resource, a removed resource is created for it.

Spec: Mapping history to resources.
"""

from lxml import etree
from lxml.etree import _Element

from crm.cib.history import sorted_entries
from crm.policy.history.activity import needs_fencing
from crm.policy.history.bans import ban_everywhere
from crm.policy.model import Bundle, Cause, Clone, Kind, Node, NodeKind, Primitive, Resource
from crm.policy.nodes import add_node, find_node
from crm.policy.resources.clone import extra_instance, mark_removed
from crm.policy.values import base_name
lazy from crm.policy.history.reader import Reader


def find_resource(reader: Reader, node: Node, name: str) -> Primitive | None:
    """Return the primitive to which the history `name` on this node belongs (spec: Finding the resource)."""
    rsc = reader.own_names.get(name)
    if rsc is not None:
        return rsc
    found = reader.find(name)
    rsc = found if isinstance(found, Primitive) else None
    removed = rsc if rsc is not None and rsc.is_deleted else None
    if rsc is None or removed is not None:  # The history of a removed replica has the name of those that stay.
        zeroth = reader.state.by_id.get(f"{base_name(name)}:0")
        if isinstance(zeroth, Primitive) and not zeroth.unique:
            rsc = zeroth
    if rsc is None:
        return None
    top = rsc.top
    if isinstance(top, Clone) and not top.unique:
        if isinstance(top.parent, Bundle):
            rsc = next((replica.inner for replica in top.parent.replicas if replica.node is node), removed)
        else:
            rsc = _choose_instance(reader, top, node, base_name(name))
    elif name == rsc.id:
        reader.own_names[name] = rsc
    if rsc is not None and name not in (rsc.id, rsc.history_name):
        reader.set_history_name(rsc, name)
    return rsc


def is_deleted(reader: Reader, node: Node, name: str) -> bool:
    """Return whether no configured resource can own the history `name` on this node."""
    found, zeroth = reader.find(name), reader.state.by_id.get(f"{base_name(name)}:0")
    if isinstance(zeroth, Primitive) and not zeroth.unique:
        bundle = zeroth.top.parent
        return isinstance(bundle, Bundle) and all(replica.node is not node for replica in bundle.replicas)
    return not isinstance(found, Primitive) or found.is_deleted


def _choose_instance(reader: Reader, clone: Clone, node: Node, name: str) -> Primitive | None:
    """Return the instance of an anonymous clone to which a history on this node belongs (spec: Choosing an anonymous
    instance).
    """
    by_id = reader.state.by_id
    chosen: Resource | None = None
    inactive: Resource | None = None
    skip_inactive = False
    for number, instance in enumerate(clone.children):
        location = _location(instance)
        if location is node:
            candidate = by_id.get(f"{name}:{number}")
            if candidate is None:
                continue
            if candidate.active_nodes:
                skip_inactive = True
                continue
            chosen = candidate
            break
        if location is None and inactive is None and not skip_inactive and not instance.blocked:
            candidate = by_id.get(f"{name}:{number}")
            if isinstance(candidate, Primitive) and candidate.pending_node in (None, node):
                inactive = candidate
    if chosen is None and not skip_inactive:
        chosen = inactive
    if (
        chosen is not None
        and not needs_fencing(chosen)
        and (not node.online or node.unclean)
        and not node.is_guest
        and clone.clone_max != len(reader.state.nodes)
    ):
        chosen = None  # the number stays free for live nodes
    if chosen is None:
        instance_made = extra_instance(reader.builder, clone)
        chosen = by_id.get(f"{name}:{len(clone.children) - 1}") if instance_made is not None else None
    return chosen if isinstance(chosen, Primitive) else None


def _location(instance: Resource) -> Node | None:
    """Return the first node on which an instance, or any member of it, is active or about to be."""
    if isinstance(instance, Primitive):
        return instance.active_nodes[0] if instance.active_nodes else instance.pending_node
    for child in instance.children:
        node = _location(child)
        if node is not None:
            return node
    return None


# --- removed resources ------------------------------------------------------------------------------------------------


def add_removed(reader: Reader, element: _Element) -> Primitive | None:
    """Create and return a primitive for a history that no configured resource owns (spec: Removed resources)."""
    state = reader.state
    xml = etree.Element("primitive")
    for name in ("id", "class", "provider", "type"):
        value = element.get(name)
        if value is not None:
            xml.set(name, value)
    rsc = reader.builder.add_top_level(xml)
    if not isinstance(rsc, Primitive):
        return None
    mark_removed(rsc)
    if rsc.standard.lower() == "stonith":
        # A removed device can still fence. Without a device the cluster could not even stop that device.
        state.has_fence_device = True
    if state.options.stop_removed_resources:
        ban_everywhere(state, rsc, Cause("removed", rsc.id, "it is no longer configured"))
    else:
        rsc.managed = False
    if rsc.is_connection:
        _add_removed_node(reader, rsc)
    rsc.leftover_container = _container_of(element)
    if rsc.leftover_container is not None:
        reader.leftovers.append(rsc)
    return rsc


def _container_of(history: _Element) -> str | None:
    """Return the resource that contained this one. Pacemaker records it in the history, our executor in each entry."""
    newest = sorted_entries(history)[-1:]
    return history.get("container") or next((entry.xml.get("container") for entry in newest), None)


def _add_removed_node(reader: Reader, rsc: Primitive) -> None:
    state = reader.state
    node = find_node(state, rsc.id)
    if node is None:
        node = add_node(state, rsc.id, rsc.id, NodeKind.REMOTE)
    if node.kind is NodeKind.CLUSTER:
        return
    if node.connection is None:
        node.connection = rsc
        rsc.remote_node = node
        node.unclean = state.options.startup_fencing
    node.shutdown = True


def attach_leftovers(reader: Reader) -> None:
    """Attach connections that are no longer configured to the container that the status section names for them.

    A container that was removed, too, may only appear in the history of a later node.
    """
    for rsc in reader.leftovers:
        launcher = reader.state.by_id.get(rsc.leftover_container or "")
        if launcher is not None and launcher.kind is Kind.PRIMITIVE and isinstance(launcher, Primitive):
            rsc.launcher = launcher
            launcher.launched.append(rsc)
            if rsc.remote_node is not None:
                rsc.remote_node.kind = NodeKind.GUEST
    reader.leftovers[:] = [rsc for rsc in reader.leftovers if rsc.launcher is None]

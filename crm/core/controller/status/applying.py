"""Applies updates to the status section.

`apply` never rejects an update. An update about an unknown node creates its `node_state`. Removing something that does
not exist has no effect.

A resource that may run keeps an empty `lrm_resource` when its history is deleted. Otherwise the cluster could lose
sight of it: probes may be switched off, a connection may end, or the resource may be renamed before its probe. The
policy engine probes such a resource, or stops it if it is no longer configured.
"""

from collections.abc import Callable, Iterable
from typing import Final, cast

from lxml import etree

from crm.cib.history import is_pending
from crm.cib.states import State, state_of
from crm.cib.xml import ORIGIN
from crm.core.controller.status.elements import drop_entry, ensure_histories, ensure_state, set_attributes, set_values
from crm.core.controller.status.histories import replace_history
from crm.core.controller.status.migrations import follow_migration
from crm.core.controller.status.reading import entry_of, lrm_resource, node_state, node_states
from crm.core.controller.status.updates import (
    LOCK,
    Attributes,
    EraseNode,
    ForgetOperation,
    ForgetResource,
    History,
    Lock,
    NodeState,
    Operation,
    Probe,
    Quorum,
    Update,
)

MAX_FORGOTTEN: Final = 100
"""After so many deleted histories, or half of all, the index of histories begins anew."""
PLACE_DEPTH: Final = 5
"""Number of elements around the history of a resource."""


def apply(document: etree._Element, updates: Iterable[Update]) -> list[Update]:
    """Apply the updates in order. Return those that changed something. The caller takes care of the version."""
    return Applier()(document, updates)


class Applier:
    """Applies updates and remembers where the history of each resource is.

    So a result takes the same time with one resource or thousands. A remembered element is used only if it is still in
    its place with the same id. Otherwise it is searched for. Other code that changes the status section must call
    `forget_places`.
    """

    def __init__(self) -> None:
        self._document: etree._Element | None = None
        self._resources: dict[tuple[str, str], etree._Element] = {}
        self._forgotten = 0
        """Number of deleted histories that `_resources` may still keep alive."""
        self._read: set[str] = set()
        """Ids of nodes whose histories have all been read during the present call."""
        self._complete: dict[str, tuple[etree._Element, etree._Element | None]] = {}
        """By node id: its `<lrm_resources>` and the last history there, if all of its histories are in `_resources`."""

    def __call__(self, document: etree._Element, updates: Iterable[Update]) -> list[Update]:
        if document is not self._document or self._forgotten > max(MAX_FORGOTTEN, len(self._resources) // 2):
            self._document, self._forgotten = document, 0
            self._resources.clear()
            self._complete.clear()
        self._read.clear()
        return [update for update in updates if self._apply(document, update)]

    def forget_places(self) -> None:
        """Read the ids of all histories again when they are next needed, because somebody else may have added some."""
        self._complete.clear()

    def history(self, document: etree._Element, node_id: str, resource_id: str) -> etree._Element | None:
        """Return the same as `lrm_resource`, without a search if this object has seen the history before."""
        known = self._resources.get((node_id, resource_id)) if document is self._document else None
        if known is not None and _is_in_place(known, node_id, resource_id, document):
            return known
        return lrm_resource(document, node_id, resource_id)

    def _apply(self, document: etree._Element, update: Update) -> bool:
        if isinstance(update, Probe):
            for part in update.spelled_out:  # A probe is only a short form of these updates.
                self._apply(document, part)
            return True
        if isinstance(update, ForgetResource):
            self._forgotten += 1
            return _forget(document, update, self._find)
        if isinstance(update, History | EraseNode):
            # It replaces the resources of this node. Those of other nodes stay, because 200 remote nodes may connect.
            self._read.discard(update.node_id)
            self._complete.pop(update.node_id, None)
        if isinstance(update, Operation) and update.entry.get("operation") == "migrate_to":
            # It may add a resource to another node.
            self._read.clear()
            self._complete.clear()
        if isinstance(update, ForgetOperation | Lock):
            state = node_state(document, update.node_id)
            holder = None if state is None else state.find("lrm/lrm_resources")
            found = None if holder is None else self._search(holder, (update.node_id, update.resource_id))
            return _lock(found, update) if isinstance(update, Lock) else drop_entry(found, update.entry_id)
        if not isinstance(update, Operation):
            return _apply_one(document, update)
        key = (update.node_id, update.resource.id)
        resource = self._resources.get(key)
        if resource is None or not _is_history_of(resource, update, document):
            holder = self._holder(document, update)
            resource = self._search(holder, key)
            if resource is None:
                resource = self._resources[key] = etree.SubElement(holder, "lrm_resource", {"id": update.resource.id})
                self._complete[update.node_id] = holder, resource
        changed = _record(resource, update)
        return follow_migration(document, resource, update) or changed

    def _holder(self, document: etree._Element, update: Operation) -> etree._Element:
        """Return the `<lrm_resources>` of the update's node. Create it if it is missing."""
        known, _ = self._complete.get(update.node_id, (None, None))
        if known is not None:
            above = list(known.iterancestors())
            if len(above) == PLACE_DEPTH - 1 and above[-1] is document:
                state = above[1]
                if state.get("id") == update.node_id and state.get("uname") == (update.uname or state.get("uname")):
                    return known
        state, _ = ensure_state(document, update.node_id, update.uname)
        return ensure_histories(state, update.node_id)

    def _search(self, holder: etree._Element, key: tuple[str, str]) -> etree._Element | None:
        """Return the history of a resource on a node. `key` has the ids of the node and of the resource.

        The ids are read again only after somebody else has added a history. So the first result of each of
        10,000 resources does not look at those before it.
        """
        node, identity = key
        last = next(reversed(holder), None)  # new histories are appended; `len` would count all of them
        if self._complete.get(node) != (holder, last):
            self._resources.update(
                {(node, each.get("id", "")): each for each in holder.iterchildren("*", reversed=True)}
            )
            self._complete[node] = holder, last
        found = self._resources.get(key)
        return found if found is not None and found.getparent() is holder and found.get("id") == identity else None

    def _find(self, state: etree._Element, identity: str) -> etree._Element | None:
        """Return the history of a resource on a node. It is found in constant time, even if 10,000 resources are
        cleared.
        """
        node, holder = state.get("id", ""), state.find("lrm/lrm_resources")
        if holder is None:
            return None
        if node not in self._read:
            self._read.add(node)
            self._resources.update(
                {(node, each.get("id", "")): each for each in holder.iterchildren("*", reversed=True)}
            )
        found = self._resources.get((node, identity))
        return found if found is not None and found.getparent() is holder and found.get("id") == identity else None


def _is_history_of(resource: etree._Element, update: Operation, document: etree._Element) -> bool:
    """Return whether an element is still the history that the update changes, and its node has the update's name."""
    if not _is_in_place(resource, update.node_id, update.resource.id, document):
        return False
    state = next(resource.iterancestors("node_state"))
    return state.get("uname") == (update.uname or state.get("uname"))


def _is_in_place(resource: etree._Element, node_id: str, resource_id: str, document: etree._Element) -> bool:
    """Return whether an element is `cib/status/node_state/lrm/lrm_resources/lrm_resource` of this node and resource."""
    above = list(resource.iterancestors())
    if len(above) != PLACE_DEPTH or above[-1] is not document or resource.get("id") != resource_id:
        return False
    return above[2].get("id") == node_id


def _apply_one(document: etree._Element, update: Update) -> bool:
    match update:
        case NodeState():
            return _set_node_state(document, update)
        case EraseNode():
            return _erase(document, update)
        case History():
            return replace_history(document, update)
        case Operation() | ForgetOperation() | ForgetResource() | Lock():
            raise AssertionError("the histories of resources are changed by Applier")
        case Attributes():
            return set_attributes(document, update)
        case Quorum():
            return set_values(document, {"have-quorum": "1" if update.have_quorum else "0", "dc-uuid": update.dc_id})


def _set_node_state(document: etree._Element, update: NodeState) -> bool:
    state, created = ensure_state(document, update.node_id, update.uname)
    values = {"crmd": update.crmd, "join": update.join, "expected": update.expected}
    wanted = {name: value for name, value in values.items() if value is not None}
    if update.in_ccm is not None:
        wanted["in_ccm"] = "true" if update.in_ccm else "false"
    if update.remote is not None:
        wanted["remote_node"] = "true" if update.remote else "false"
    if update.fenced is not None:
        wanted["node_fenced"] = "1" if update.fenced else "0"
    wanted["crm-debug-origin"] = ORIGIN
    return set_values(state, wanted) or created


def _erase(document: etree._Element, update: EraseNode) -> bool:
    state = node_state(document, update.node_id)
    if state is None:
        return False
    children = list(state)
    for child in children:
        state.remove(child)
    return bool(children)


def _record(resource: etree._Element, update: Operation) -> bool:
    definition = update.resource
    described = {"type": definition.type, "class": definition.standard, "provider": definition.provider}
    changed = set_values(resource, {name: value for name, value in described.items() if value})
    if definition.standard and not definition.provider:
        changed |= bool(resource.attrib.pop("provider", ""))  # It had an OCF agent before.
    key = update.entry.get("operation_key", "")
    if not is_pending(update.entry):
        changed |= drop_entry(resource, f"pending-{key}")
    entry_id = update.entry["id"]
    old = entry_of(resource, entry_id)
    if old is None:
        etree.SubElement(resource, "lrm_rsc_op", dict(update.entry))
        return True
    if old.items() == list(update.entry.items()):
        return changed
    old.attrib.clear()
    set_values(old, update.entry)
    return True


def _forget(
    document: etree._Element, update: ForgetResource, find: Callable[[etree._Element, str], etree._Element | None]
) -> bool:
    """Delete the history of a resource, and its shutdown lock. An empty history stays if the resource may run."""
    changed = False
    for state in node_states(document):
        if update.node_id is not None and state.get("id") != update.node_id:
            continue
        known = find(state, update.resource_id)
        if known is None:
            continue
        if state_of(known) is not State.STOPPED:
            changed |= len(known) > 0 or LOCK in known.attrib
            del known[:]
            known.attrib.pop(LOCK, "")
        else:
            cast("etree._Element", known.getparent()).remove(known)
            changed = True
    return changed


def _lock(found: etree._Element | None, update: Lock) -> bool:
    if found is None or found.get(LOCK) == update.since:
        return False
    if update.since is None:
        del found.attrib[LOCK]
    else:
        found.set(LOCK, update.since)
    return True

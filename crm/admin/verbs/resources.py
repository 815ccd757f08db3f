"""Find out where resources run, with their histories, effective values and reasons, as the policy engine sees them."""

import time
from collections.abc import Iterator
from dataclasses import dataclass

from lxml.etree import _Element

from agents.types import ExecStatus
from crm.admin.verbs.problems import no_node, no_resource
from crm.admin.verbs.target import Target, read
from crm.admin.verbs.times import moment
from crm.admin.verbs.values import base_name
from crm.api.node_names import spelled
from crm.cib import xml
from crm.cib.history import read_entry
from crm.cib.settings import UTILIZATION, Reader
from crm.policy.model import Clone, ClusterState, Node, Primitive, Resource, Role
from crm.policy.state import effective_now, unpack
lazy from crm.policy import service_parts
lazy from crm.policy.explain import explain_each


@dataclass(frozen=True, slots=True)
class Place:
    """Node where a resource is active."""

    node: str
    promoted: bool


@dataclass(frozen=True, slots=True)
class Record:
    """One operation in a node's history.

    `status` is a text. `changed_s`: when it first had this result, in epoch seconds; None if unknown.
    """

    resource: str
    agent: str
    role: str
    """Current state of the resource: `Started`, `FAILED`..."""
    key: str
    node: str
    call: str
    rc: str
    changed_s: int | None
    run_ms: int
    status: str

    def __str__(self) -> str:
        when = "" if self.changed_s is None else f", last-rc-change='{moment(self.changed_s)}'"
        return (
            f"{self.resource}\t({self.agent}):\t {self.role}: {self.key} "
            f"(node={self.node}, call={self.call}, rc={self.rc}{when}, exec={self.run_ms}ms): {self.status}"
        )


def state_of(target: Target) -> ClusterState:
    """Return the cluster's current state as the policy engine sees it."""
    return state_in(read(target))


def state_in(document: _Element) -> ClusterState:
    return unpack(document, effective_now(document, None, int(time.time()))[0])


def find(state: ClusterState, identity: str) -> Resource:
    """Return a resource by its id.

    For the name of an instance in a history, return its clone. Raise VerbError if there is none.
    """
    for rsc in state.all_resources:
        if rsc.id == identity:
            return rsc
    for rsc in state.all_resources:
        if isinstance(rsc, Primitive) and identity in (rsc.config_id, rsc.history_name):
            return rsc.top if isinstance(rsc.top, Clone) else rsc
    for rsc in state.resources:
        if isinstance(rsc, Clone) and rsc.child_name == identity:  # The instances of a cloned group have numbers.
            return rsc
    raise no_resource(identity, sorted(rsc.id for rsc in state.all_resources))


def find_node(state: ClusterState, name: str) -> Node:
    """Return a node by its name or id. Raise VerbError if there is none."""
    name = spelled(name, (node.name for node in state.nodes))
    for node in state.nodes:
        if name in (node.name, node.id):
            return node
    raise no_node(name, [node.name for node in state.nodes])


def places(rsc: Resource) -> list[Place]:
    """Return the nodes where a resource or its parts are active, without duplicates."""
    found = (Place(node.name, leaf.role is Role.PROMOTED) for leaf in rsc.leaves() for node in leaf.active_nodes)
    return list(dict.fromkeys(found))


def locate(target: Target, resource: str) -> list[Place]:
    return places(find(state_of(target), resource))


def configured(state: ClusterState, identity: str) -> _Element:
    """Return the element of a resource in the configuration."""
    section = xml.section(state.cib, "resources")
    for element in section.iter("*") if section is not None else ():
        if element.get("id") == identity:
            return element
    raise no_resource(identity)


def history(state: ClusterState, resource: str = "", node: str = "") -> Iterator[Record]:
    """Yield the recorded operations by node. `resource` and `node` limit them."""
    wanted = service_parts.of(state.cib, base_name(resource)) if resource else ()
    node = spelled(node, (each.name for each in state.nodes))
    for each in state.cib.iterfind("status/node_state/lrm/lrm_resources/lrm_resource"):
        holder = next(each.iterancestors("node_state"))
        if node not in ("", holder.get("uname"), holder.get("id")):
            continue
        if wanted and base_name(each.get("id", "")) not in wanted:
            continue
        for entry in each.iterchildren("lrm_rsc_op"):
            yield _record(state, each, entry, holder.get("uname", ""))


def _record(state: ClusterState, owner: _Element, entry: _Element, node: str) -> Record:
    name = owner.get("id", "")
    rsc = next((r for r in state.all_resources if isinstance(r, Primitive) and name in (r.id, r.history_name)), None)
    read = read_entry(entry)
    return Record(
        resource=name,
        agent=":".join(filter(None, (owner.get("class"), owner.get("provider"), owner.get("type")))),
        role="Stopped" if rsc is None else "FAILED" if rsc.failed else rsc.role.name.capitalize(),
        key=entry.get("operation_key", ""),
        node=node,
        call=entry.get("call-id", ""),
        rc=str(read.rc),
        changed_s=read.last_rc_change if read.last_rc_change >= 0 else None,
        run_ms=int(entry.get("exec-time", "0") or 0),
        status=ExecStatus.text_of(read.status),
    )


def effective(target: Target, resource: str, name: str, kind: str = "param") -> str | None:
    """Return the current value of a parameter, meta-attribute or utilization attribute. None if it is not set."""
    return effective_values(target, resource, kind).get(name)


def effective_values(target: Target, resource: str, kind: str = "param") -> dict[str, str]:
    """Return all current values of a resource, from its rules, its template, its group or clone, and the defaults."""
    state = state_of(target)
    rsc = itself(state, resource)
    if kind == "meta":
        return dict(rsc.meta)
    if kind == "utilization":
        return Reader(state.cib, state.now).all_own(configured(state, base_name(resource)), UTILIZATION)
    return dict(state.operations.parameters(rsc, None)) if isinstance(rsc, Primitive) else {}


def itself(state: ClusterState, identity: str) -> Resource:
    """Return a resource by its id. Unlike `find`, return a cloned resource itself instead of its clone."""
    for rsc in state.all_resources:
        if rsc.id == identity or (isinstance(rsc, Primitive) and rsc.config_id == identity):
            return rsc
    return find(state, identity)


def why(target: Target, resource: str | None = None, node: str | None = None) -> list[str]:
    """Return explanations for the named resource, else for all that are not running. Each resource has one text."""
    document = read(target)
    now = effective_now(document, None, int(time.time()))[0]
    state = unpack(document, now)
    if resource is not None:
        wanted = [find(state, resource).id]
    else:
        wanted = [rsc.id for rsc in state.resources if not places(rsc) and not rsc.removed]
    return [text.rstrip("\n") for text in explain_each(document, wanted, node, now)]

"""Builds the answer of `status`: the cluster as this node sees it, in JSON values only."""

import json
from contextlib import suppress
from typing import Any

from lxml import etree

from agents.common.formats import replication_lag
from crm.cib import xml
from crm.cib.history import is_pending
from crm.cib.integers import parse_integer
from crm.cib.lenient import truthy
from crm.cib.records import updates
from crm.cib.validation import without_fencing
from crm.core.controller import remote, status
from crm.daemon.auth.access import Visitor
from crm.daemon.base import clock
from crm.daemon.base.clock import epoch_s
from crm.daemon.node.assembly import Node
from crm.health.alerts.core import FAILURES
from messaging.types import Shortfall, View


def overview(node: Node, dc: dict[str, Any] | None, visitor: Visitor | None) -> dict[str, Any]:
    """Return the status, limited to what the visitor may read. Without a visitor it is complete.

    `dc`: the DC's description of itself, None without a DC.
    """
    controller = node.controller
    view = controller.view
    document = node.cib.document if visitor is None else visitor.readable()
    if visitor is not None and not visitor.reads_everything:
        hidden = {"controller": {"state": controller.state}, "transition": None, "cib": {}, "restricted": True}
        return {**_overview(node, dc, view, document), **hidden}
    return {
        **_overview(node, dc, view, document),
        "measurements": _measurements(node),
        "update_heartbeats": _heartbeats(node),
        "alert_failures": _alert_failures(node),
        "conditions": node.conditions.described(clock.now_ms()),
        "served": node.served(),
        "reasons": node.journal.given.reasons,
    }


def _alert_failures(node: Node) -> dict[str, dict[str, str]]:
    """Return why alerts fail, by alert and node."""
    found: dict[str, dict[str, str]] = {}
    for identity, name in _names(node).items():
        with suppress(ValueError, AttributeError):  # Anybody can set an attribute.
            for alert, text in json.loads(node.controller.attributes.unwritten(identity).get(FAILURES) or "{}").items():
                found.setdefault(alert, {})[name] = str(text)
    return found


def _heartbeats(node: Node) -> dict[str, int]:
    """Return when `crm cluster update` was last alive on each node, in seconds since 1970."""
    table = node.controller.attributes
    values = {name: table.unwritten(identity).get(updates.NAME) or "" for identity, name in _names(node).items()}
    return {name: parse_integer(value) or 0 for name, value in values.items() if value}


def _measurements(node: Node) -> dict[str, dict[str, str]]:
    """Return the last records of `ocf:vigil:Replication`, by database and node. They are private attributes."""
    found: dict[str, dict[str, str]] = {}
    for identity, uname in _names(node).items():
        for name, value in node.controller.attributes.unwritten(identity).items():
            if name.startswith(replication_lag.PREFIX) and value is not None:
                found.setdefault(name.removeprefix(replication_lag.PREFIX), {})[uname] = value
    return found


def _overview(node: Node, dc: dict[str, Any] | None, view: View | None, document: etree._Element) -> dict[str, Any]:
    controller = node.controller
    return {
        "node": node.settings.node_name,
        "cluster": node.settings.cluster,
        "version": str(node.cib.version),
        "dc": None if controller.dc is None else node.name_of(controller.dc),
        "controller": controller.describe(),
        "transition": None if dc is None else dc.get("transition"),
        "busy": dc is None or dc.get("state") != "S_IDLE",
        "pending": sorted(
            f"{entry.get('operation_key')} on {entry.get('on_node')}"
            for entry in document.iter("lrm_rsc_op")
            if is_pending(entry)
        ),
        "view": None if view is None else _view(view),
        "quorum": {
            "quorate": view is not None and view.quorate,
            "reason": view.reason if view is not None else _why_no_view(node),
            "shortfall": (view.shortfall if view is not None else Shortfall.OTHER).value,
            "tie_breaker": node.settings.tie_breaker,
        },
        "crashing": [node.name_of(each) for each in controller.crashing(clock.now_ms())],
        "stays_out": node.stays_out,
        "nodes": [_node(document, identity, name, view) for identity, name in _names(node).items()],
        "fencing": {
            "pending": controller.describe()["fencing"],
            "history": node.fencing.history(),
            "on_due": node.fencing.switching_on.described(),
            "wrong_devices": node.fencing.questions.described(),
        },
        "cib": {
            "kept_aside": node.member_facts.kept_aside,
            "reports": [[str(item.severity), f"{item.element}: {item.message}"] for item in node.cib.reports],
            "without": list(controller.without_cib()),
            "folder": str(node.cib.store.folder),
        },
        "unsafe": without_fencing.danger(node.settings.needs_fencing)
        if node.settings.needs_fencing and without_fencing.is_disabled(document)
        else "",
        "policy_worker": node.policy.pid,
    }


def _why_no_view(node: Node) -> str:
    return "this node stays out until its disk is repaired" if node.stays_out else "messaging is not connected"


def membership(node: Node) -> dict[str, Any]:
    """Return this node, the members of its view, and every known node."""
    view = node.controller.view
    members = {} if view is None else {str(member.node_id): member.name for member in view.members}
    return {
        "node": node.settings.node_name,
        "id": str(node.settings.node_id),
        "dc": None if node.controller.dc is None else node.name_of(node.controller.dc),
        "quorate": view is not None and view.quorate,
        "deadtime_ms": node.settings.deadtime_ms,
        "members": [{"id": identity, "name": name} for identity, name in members.items()],
        "nodes": [
            {"id": identity, "name": name, "member": identity in members or remote.is_up(node.cib.document, name)}
            for identity, name in _names(node).items()
        ],
    }


def group_membership(node: Node) -> dict[str, Any]:
    """Return `membership` with the id of the view, and the members whose crm takes part."""
    view = node.controller.view
    group = [] if view is None else [member.name for member in view.members if member.node_id in view.group]
    return {**membership(node), "view": None if view is None else str(view.view_id), "group": group}


def _view(view: View) -> dict[str, Any]:
    return {
        "id": str(view.view_id),
        "members": [
            {"id": member.node_id, "name": member.name, "incarnation": member.incarnation} for member in view.members
        ],
        "group": sorted(view.group),
        "quorate": view.quorate,
        "reason": view.reason,
    }


def _names(node: Node) -> dict[str, str]:
    """Return the names of all nodes in the configuration, the CIB or the view, by id and in the order of the ids.

    Remote nodes whose connection was deleted stay in the status section after a clean end. They are left out.
    """
    document = node.cib.document
    connected_to = node.cib.inventory.remote_nodes
    names: dict[str, str] = {str(number): name for number, name in node.settings.nodes}
    for element in xml.elements(xml.section(document, "nodes"), "node"):
        names[element.get("id", "")] = element.get("uname", "")
    for element in xml.elements(xml.section(document, xml.STATUS), "node_state"):
        name = element.get("uname", "")
        if element.get("remote_node") != "true" or element.get("in_ccm") == "true" or name in connected_to:
            names.setdefault(element.get("id", ""), name)
    return dict(sorted(names.items(), key=lambda item: (len(item[0]), item[0])))


def _node(document: etree._Element, identity: str, name: str, view: View | None) -> dict[str, Any]:
    state = status.node_state(document, identity)
    member = view is not None and any(str(each.node_id) == identity for each in view.members)
    in_group = view is not None and any(str(number) == identity for number in view.group)
    attributes = {
        **status.permanent_attributes(document, identity, epoch_s()),
        **status.transient_attributes(document, identity),
    }
    return {
        "id": identity,
        "name": name,
        "state": _state(state, member, in_group),
        "member": member,
        "crm": in_group,
        "standby": truthy(attributes.get("standby")),
        "maintenance": truthy(attributes.get("maintenance")),
        "shutdown": attributes.get("shutdown", "0") != "0",
        "expected": None if state is None else state.get("expected"),
        "attributes": attributes,
    }


def _state(state: etree._Element | None, member: bool, in_group: bool) -> str:
    """Return the state of a node: online, pending (present, but not accepted yet), unclean (lost and not fenced) or
    offline.

    A remote node is online while a member is connected to it.
    """
    if state is not None and state.get("remote_node") == "true":
        return "online" if state.get("in_ccm") == "true" else "offline"
    if member and in_group and state is not None and state.get("join") == "member" and state.get("crmd") == "online":
        return "online"
    if member and in_group:
        return "pending"
    if state is not None and state.get("expected") == "member":
        return "unclean"
    return "pending" if member else "offline"

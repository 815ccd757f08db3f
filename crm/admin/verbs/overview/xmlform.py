"""Format the status as XML, like Pacemaker's `crm_mon --output-as=xml`.

Resource agents for databases read the promoted node from it. The XML has the same state as the text: summary, nodes,
resources, node attributes, histories, failures, bans. The older format, `--as-xml`, has another root element and no
status at its end.
"""

import time
from typing import Final

from lxml import etree

from agents.types import ExecStatus
from crm.admin.verbs.overview.text import SECTIONS, SUMMARY
from crm.admin.verbs.overview.words import (
    bans,
    connectivity,
    container_of,
    last_failure_s,
    mixed_versions,
    nodes_with_history,
    option,
    rc_text,
    shown_attributes,
    shown_entries,
)
from crm.admin.verbs.overview.xmlchoice import Choice
from crm.admin.verbs.times import moment
from crm.cib.dates import parse_interval_ms
from crm.policy.failed_actions import failed_actions
from crm.policy.history.activity import current_node
from crm.policy.model import (
    Bundle,
    Clone,
    ClusterState,
    Group,
    Node,
    NodeKind,
    Primitive,
    Resource,
    Role,
)
from crm.policy.render.status import PENDING_WORD, Detail, is_active
from crm.policy.resources.meta import is_promotable
from crm.policy.values import ROLE_NAMES, parse_role

API_VERSION: Final = "2.25"
"""Version of Pacemaker's documented format that this module follows."""
UNKNOWN: Final = ("unknown", "")
_ALL: Final = Choice(frozenset(SECTIONS))
_SUMMARY: Final = {
    "stack": "stack",
    "current_dc": "dc",
    "last_update": "times",
    "last_change": "times",
    "nodes_configured": "counts",
    "resources_configured": "counts",
    "cluster_options": "options",
}
"""The section to which each element of the summary belongs."""
_KINDS: Final = {
    NodeKind.CLUSTER: "member",
    NodeKind.REMOTE: "remote",
    NodeKind.GUEST: "remote",
    NodeKind.BUNDLE: "remote",
}


def document(state: ClusterState, request: str, software: tuple[str, str] = UNKNOWN) -> str:
    """Return the status as an XML document, with Pacemaker's root element and result code."""
    root = etree.Element("pacemaker-result", {"api-version": API_VERSION, "request": request})
    root.extend(parts(state, software=software))
    etree.SubElement(root, "status", code="0", message="OK")
    return _text(root)


def older_document(state: ClusterState, software: tuple[str, str] = UNKNOWN, choice: Choice | None = None) -> str:
    """Return the status in the older XML format (`crm_mon --as-xml`)."""
    root = etree.Element("crm_mon", version="2.1.5")
    root.extend(chosen(state, choice or _ALL, software))
    return _text(root)


def parts(
    state: ClusterState, sections: frozenset[str] | None = None, software: tuple[str, str] = UNKNOWN
) -> list[etree._Element]:
    """Return the status as a list of XML elements, one for each section.

    `sections`: names from the text format, None for all. `software` is the same as in `text.View`.
    """
    return chosen(state, _ALL if sections is None else Choice(sections), software)


def chosen(state: ClusterState, choice: Choice, software: tuple[str, str] = UNKNOWN) -> list[etree._Element]:
    """Return the sections of a selection, with only its nodes and resources."""
    root, sections, detail = etree.Element("parts"), choice.sections, choice.detail
    if not sections.isdisjoint(SUMMARY):
        _summary(root, state, software)
        etree.strip_elements(root, *(tag for tag, section in _SUMMARY.items() if section not in sections))
    if "nodes" in sections:
        nodes = etree.SubElement(root, "nodes")
        for node in filter(detail.names, state.nodes):
            element = _node(nodes, node)
            for rsc in node.running if choice.by_node else ():
                _resource(element, rsc, detail)
    if "resources" in sections:
        root.append(resource_list(state, choice))
    if "attributes" in sections:
        _attributes(root, state, detail)
    if not sections.isdisjoint(("failcounts", "operations")):
        _histories(root, state, detail, operations="operations" in sections)
    if "failures" in sections:
        _failures(root, state, detail)
    if "tickets" in sections:
        _tickets(root, state)
    if "bans" in sections:
        _bans(root, state, detail)
    return list(root)


def resource_list(state: ClusterState, choice: Choice = _ALL) -> etree._Element:
    """Return an element with all resources, and with removed resources that still run."""
    found = etree.Element("resources")
    for rsc in state.resources:
        in_its_node = choice.by_node and all(map(is_active, rsc.leaves()))
        if not in_its_node and (not rsc.removed or any(leaf.active_nodes for leaf in rsc.leaves())):
            _resource(found, rsc, choice.detail)
    return found


def resource(rsc: Resource) -> etree._Element:
    """Return the element of one resource, with its parts."""
    found = etree.Element("resources")
    _resource(found, rsc, Detail())
    return found[0]


def _text(root: etree._Element) -> str:
    return etree.tostring(root, pretty_print=True, encoding="unicode")


def _word(value: bool) -> str:
    return "true" if value else "false"


def _summary(root: etree._Element, state: ClusterState, software: tuple[str, str]) -> None:
    summary = etree.SubElement(root, "summary")
    etree.SubElement(summary, "stack", type=option(state, "cluster-infrastructure") or software[0])
    dc = state.dc_node
    present = {"present": _word(dc is not None)}
    if dc is not None:
        present |= {
            "version": option(state, "dc-version") or software[1],
            "name": dc.name,
            "id": dc.id,
            "with_quorum": _word(state.quorate),
        }
        present["mixed_version"] = _word(mixed_versions(state))
    etree.SubElement(summary, "current_dc", present)
    etree.SubElement(summary, "last_update", time=time.strftime("%a %b %e %H:%M:%S %Y"))
    changed = {"time": "cib-last-written", "user": "update-user", "client": "update-client", "origin": "update-origin"}
    etree.SubElement(summary, "last_change", {name: state.cib.get(key, "") for name, key in changed.items()})
    etree.SubElement(summary, "nodes_configured", number=str(len(state.nodes)))
    leaves = [rsc for rsc in state.all_resources if isinstance(rsc, Primitive) and not rsc.removed]
    disabled = sum(1 for leaf in leaves if parse_role(leaf.meta.get("target-role")) is Role.STOPPED)
    counts = {
        "number": str(len(leaves)),
        "disabled": str(disabled),
        "blocked": str(sum(leaf.blocked for leaf in leaves)),
    }
    etree.SubElement(summary, "resources_configured", counts)
    options = state.options
    etree.SubElement(
        summary,
        "cluster_options",
        {
            "stonith-enabled": _word(options.fencing_enabled),
            "symmetric-cluster": _word(options.symmetric),
            "no-quorum-policy": options.no_quorum_policy,
            "maintenance-mode": _word(options.maintenance_mode),
            "stop-all-resources": _word(options.stop_all_resources),
            "stonith-timeout-ms": str(parse_interval_ms(options.fencing_timeout) or 0),
            "priority-fencing-delay-ms": str(options.priority_fencing_delay_ms),
        },
    )


def _node(parent: etree._Element, node: Node) -> etree._Element:
    fields = {
        "name": node.name,
        "id": node.id,
        "online": _word(node.online),
        "standby": _word(node.standby),
        "standby_onfail": _word(node.standby_on_fail),
        "maintenance": _word(node.maintenance),
        "pending": _word(node.pending),
        "unclean": _word(node.unclean),
        "health": _health(node),
    }
    if node.online and not node.is_remote:
        fields["feature_set"] = node.attributes.get("#feature-set") or "<3.15.1"
    fields |= {
        "shutdown": _word(node.shutdown),
        "expected_up": _word(node.expected_up),
        "is_dc": _word(node.is_dc),
        "resources_running": str(len(node.running)),
        "type": _KINDS[node.kind],
    }
    if (container := container_of(node)) is not None:
        fields["id_as_resource"] = container.id
    return etree.SubElement(parent, "node", fields)


def _health(node: Node) -> str:
    values = {value.lower() for name, value in node.attributes.items() if name.startswith("#health")}
    return next((colour for colour in ("red", "yellow") if colour in values), "green")


# --- resources --------------------------------------------------------------------------------------------------------


def _resource(parent: etree._Element, rsc: Resource, detail: Detail) -> None:
    if not detail.shows(rsc):
        return
    if isinstance(rsc, Primitive):
        _primitive(parent, rsc)
        return
    disabled = _word(parse_role(rsc.meta.get("target-role")) is Role.STOPPED)
    fields = {"id": rsc.id}
    if isinstance(rsc, Group):
        fields |= {"number_resources": str(len(rsc.children)), "managed": _word(rsc.managed), "disabled": disabled}
        tag = "group"
    elif isinstance(rsc, Clone):
        fields |= {"multi_state": _word(rsc.promotable), "unique": _word(rsc.unique), "managed": _word(rsc.managed)}
        fields |= {"disabled": disabled, "failed": _word(rsc.failed), "failure_ignored": _word(rsc.failure_ignored)}
        fields |= {"target_role": rsc.meta["target-role"]} if "target-role" in rsc.meta else {}
        tag = "clone"
    elif isinstance(rsc, Bundle):
        fields |= {"type": rsc.container_type, "image": rsc.image, "unique": _word(rsc.unique)}
        fields |= {"managed": _word(rsc.managed), "failed": _word(rsc.failed)}
        tag = "bundle"
    element = etree.SubElement(parent, tag, fields)
    if isinstance(rsc, Bundle):
        for replica in filter(detail.parts_of, rsc.replicas):
            one = etree.SubElement(element, "replica", id=str(replica.number))
            for part in detail.parts_of(replica):
                _primitive(one, part)
        return
    for child in rsc.children:
        _resource(element, child, detail)


def _primitive(parent: etree._Element, rsc: Primitive) -> None:
    fields = {"id": rsc.id if rsc.unique else rsc.config_id, "resource_agent": rsc.agent, "role": _role(rsc)}
    target = rsc.meta.get("target-role")
    if target is not None:
        fields["target_role"] = target
    fields |= {
        "active": _word(any(node.online or node.unclean or not rsc.managed for node in rsc.active_nodes)),
        "orphaned": _word(rsc.removed),
        "blocked": _word(rsc.blocked),
        "managed": _word(rsc.managed),
        "failed": _word(rsc.failed),
        "failure_ignored": _word(rsc.failure_ignored),
        "nodes_running_on": str(len(rsc.active_nodes)),
    }
    if rsc.pending_operation == "monitor":
        fields["pending"] = "Monitoring"
    element = etree.SubElement(parent, "resource", fields)
    for node in rsc.active_nodes:
        cached = _word(node.online)
        etree.SubElement(element, "node", name=node.name, id=node.id, cached=cached)


def _role(rsc: Primitive) -> str:
    if rsc.pending_operation in PENDING_WORD and (rsc.pending_node is None or rsc.pending_node is current_node(rsc)):
        return PENDING_WORD[rsc.pending_operation]
    if rsc.role is Role.STARTED and is_promotable(rsc):
        return "Unpromoted"
    return ROLE_NAMES[rsc.role if rsc.role is not Role.UNKNOWN else Role.STOPPED]


# --- node attributes and histories -----------------------------------------------------------------------------------


def _attributes(root: etree._Element, state: ClusterState, detail: Detail) -> None:
    nodes = filter(detail.names, state.nodes)
    found = [(node, shown) for node in nodes if node.online and (shown := shown_attributes(node))]
    section = etree.SubElement(root, "node_attributes") if found else None
    for node, shown in found:
        if section is not None:
            element = etree.SubElement(section, "node", name=node.name)
            expected = dict(connectivity(rsc) for rsc in node.running if isinstance(rsc, Primitive))
            for name, value in sorted(shown.items()):
                attribute = etree.SubElement(element, "attribute", name=name, value=value)
                if expected.get(name):
                    attribute.set("expected", str(expected[name]))


def _histories(root: etree._Element, state: ClusterState, detail: Detail, *, operations: bool) -> None:
    nodes = list(filter(detail.names, nodes_with_history(state)))
    if not nodes and detail.nodes is not None:
        return
    section = etree.SubElement(root, "node_history")
    for node in nodes:
        known = [each for each in state.lrm if each.node is node and node.online and shown_entries(each)]
        known = [each for each in known if detail.wants_history(each.resource)]
        if not operations:
            known = [each for each in known if each.resource is not None and each.resource.fail_counts.get(node)]
        element = etree.SubElement(section, "node", name=node.name) if known else None
        for history in known if element is not None else ():
            rsc = history.resource
            threshold = rsc.migration_threshold if rsc is not None else 1_000_000
            name = history.id if rsc is None or rsc.unique else rsc.config_id
            fields = {"id": name, "orphan": _word(rsc is None), "migration-threshold": str(threshold)}
            if rsc is not None and rsc.fail_counts.get(node):
                fields["fail-count"] = str(rsc.fail_counts[node])
                since = last_failure_s(history.id, node)
                fields |= {"last-failure": moment(since)} if since else {}
            assert element is not None
            shown = etree.SubElement(element, "resource_history", fields)
            for entry in shown_entries(history) if operations else ():
                task = "probe" if entry.is_probe else entry.operation
                one = {"call": str(entry.call_id), "task": task, "rc": str(entry.rc)}
                one["rc_text"] = rc_text(entry.rc)
                if entry.interval_ms:
                    one["interval"] = f"{entry.interval_ms}ms"
                if entry.last_rc_change > 0:
                    one["last-rc-change"] = moment(entry.last_rc_change)
                for name in ("exec-time", "queue-time"):
                    if (took := entry.xml.get(name)) is not None:
                        one[name] = f"{took}ms"
                etree.SubElement(shown, "operation_history", one)


def _failures(root: etree._Element, state: ClusterState, detail: Detail) -> None:
    found = [each for each in failed_actions(state) if detail.names(each.node) and detail.wants(each.resource)]
    if not found:
        return
    section = etree.SubElement(root, "failures")
    for failed in found:
        entry = failed.entry
        timed = entry.last_rc_change >= 0 and entry.xml.get("last-rc-change") is not None
        fields = {
            "op_key" if entry.xml.get("operation_key") else "id": entry.key,
            "node": failed.node.name,
            "exitstatus": rc_text(entry.rc),
        }
        fields |= {"exitreason": entry.xml.get("exit-reason", "none"), "exitcode": str(entry.rc)}
        fields |= {"call": str(entry.call_id), "status": ExecStatus.text_of(entry.status)}
        if timed:
            fields["last-rc-change"] = _with_zone(entry.last_rc_change)
            fields |= {"queued": entry.xml.get("queue-time", "0"), "exec": entry.xml.get("exec-time", "0")}
            fields |= {"interval": str(entry.interval_ms), "task": entry.operation}
        etree.SubElement(section, "failure", fields)


def _with_zone(epoch_s: int) -> str:
    """Return a time in the local time zone, with its offset from UTC."""
    local = time.localtime(epoch_s)
    minutes = local.tm_gmtoff // 60
    offset = f" {'-' if minutes < 0 else '+'}{abs(minutes) // 60:02}:{abs(minutes) % 60:02}" if minutes else "Z"
    return time.strftime("%Y-%m-%d %H:%M:%S", local) + offset


def _tickets(root: etree._Element, state: ClusterState) -> None:
    if not state.tickets:
        return
    section = etree.SubElement(root, "tickets")
    for ticket in state.tickets.values():
        fields = {"id": ticket.id, "status": "granted" if ticket.granted else "revoked"}
        fields["standby"] = _word(ticket.standby)
        if ticket.last_granted and ticket.last_granted.isdigit():
            fields["last-granted"] = moment(int(ticket.last_granted))
        etree.SubElement(section, "ticket", fields)


def _bans(root: etree._Element, state: ClusterState, detail: Detail) -> None:
    found = [ban for ban in bans(state) if detail.resources is None or ban.resource in detail.resources]
    if not found:
        return
    section = etree.SubElement(root, "bans")
    for ban in found:
        fields = {"id": ban.id, "resource": ban.resource, "node": ban.node.name, "weight": str(ban.score)}
        fields |= {"promoted-only": _word(ban.promoted), "master_only": _word(ban.promoted)}
        etree.SubElement(section, "ban", fields)

"""Adds synthetic events to a CIB, for `crm_simulate`.

Every function changes the given CIB in place, so callers pass a copy. It returns a line of text about the change, or
raises `InjectionError` with a sentence for people.
"""

import re
from dataclasses import dataclass

from lxml.etree import SubElement, _Element

from crm.cib.clones import is_unique
from crm.cib.history import result_attributes
from crm.cib.lenient import truthy
from crm.cib.records.live_migrations import SOURCE
from crm.policy.graph import FEATURE_SET
from crm.policy.values import parse_integer, to_integer

_NOT_RUNNING = 7
NO_UUID = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"
_SPEC = re.compile(
    r"(?P<rsc>.+)_(?P<task>[^_]+(?:_(?:to|from))?)_(?P<interval>[0-9]{1,18})@(?P<node>.+)=(?P<rc>[0-9]{1,9})\Z"
)


class InjectionError(ValueError):
    """An event that cannot be injected; the text is for people."""


@dataclass(slots=True, frozen=True)
class OperationSpec:
    """An operation in the notation of `crm_simulate`: RESOURCE_TASK_INTERVAL@NODE=RC"""

    resource: str
    task: str
    interval_ms: int
    node: str
    rc: int


def parse_spec(text: str) -> OperationSpec:
    match = _SPEC.match(text)
    if match is None:
        raise InjectionError(f"Invalid operation spec: {text}.  Expected RESOURCE_TASK_INTERVAL@NODE=RC")
    return OperationSpec(match["rsc"], match["task"], int(match["interval"]), match["node"], int(match["rc"]))


def child(parent: _Element, tag: str, **attributes: str) -> _Element:
    """Return the first child of that tag. Create it when there is none."""
    found = parent.find(tag)
    return SubElement(parent, tag, attributes) if found is None else found


def node_state(cib: _Element, name: str) -> _Element:
    """Return the `node_state` of a node. Add an unknown node to the cluster."""
    status = child(cib, "status")
    for element in status.iterchildren("node_state"):
        if _is_named(element, name):
            return element
    identity = name
    nodes = child(child(cib, "configuration"), "nodes")
    known = next((element for element in nodes.iterchildren("node") if _is_named(element, name)), None)
    if known is not None:
        identity, name = known.get("id") or name, known.get("uname", name)
    else:
        SubElement(nodes, "node", id=name, uname=name)
    return SubElement(status, "node_state", id=identity, uname=name)


def _is_named(node: _Element, name: str) -> bool:
    return node.get("uname", "").lower() == name.lower()


def _set_state(element: _Element, in_ccm: str, crmd: str, join: str, expected: str) -> None:
    for name, value in (("in_ccm", in_ccm), ("crmd", crmd), ("join", join), ("expected", expected)):
        element.set(name, value)
    element.set("crm-debug-origin", "crm_simulate")


def node_up(cib: _Element, name: str) -> str:
    _set_state(node_state(cib, name), "true", "online", "member", "member")
    return f"Bringing node {name} online"


def node_down(cib: _Element, name: str, *, keeps_running: bool = False) -> str:
    """Record a clean shutdown of a node. Nothing runs there any more, unless it keeps its unmanaged resources."""
    element = node_state(cib, name)
    _set_state(element, "false", "offline", "down", "down")
    for tag in () if keeps_running else ("lrm", "transient_attributes"):
        for block in list(element.iterchildren(tag)):
            element.remove(block)
    return f"Taking node {name} offline"


def node_fail(cib: _Element, name: str) -> str:
    """Record the failure of a node: it is no longer a member, but has not been shut down."""
    element = node_state(cib, name)
    _set_state(element, "false", element.get("crmd") or "online", "member", "member")
    return f"Failing node {name}"


def quorum(cib: _Element, text: str) -> str:
    cib.set("have-quorum", "1" if truthy(text) else "0")
    return f"Setting quorum: {text}"


def watchdog(cib: _Element, text: str) -> str:
    config = child(child(cib, "configuration"), "crm_config")
    block = next(
        (e for e in config.iterchildren("cluster_property_set") if e.get("id") == "cib-bootstrap-options"), None
    )
    if block is None:
        block = SubElement(config, "cluster_property_set", id="cib-bootstrap-options")
    pair = next((e for e in block.iterchildren("nvpair") if e.get("name") == "have-watchdog"), None)
    if pair is None:
        pair = SubElement(block, "nvpair", id="cib-bootstrap-options-have-watchdog", name="have-watchdog")
    pair.set("value", text)
    return f"Setting watchdog: {text}"


def ticket(cib: _Element, name: str, attribute: str, value: str) -> str:
    tickets = child(child(cib, "status"), "tickets")
    element = next((e for e in tickets.iterchildren("ticket_state") if e.get("id") == name), None)
    if element is None:
        element = SubElement(tickets, "ticket_state", id=name)
    element.set(attribute, value)
    if (attribute, value) == ("granted", "true"):
        return f"Granting ticket {name}"
    if attribute == "granted":
        return f"Revoking ticket {name}"
    return f"{'Making' if value == 'true' else 'Activating'} ticket {name}{' standby' if value == 'true' else ''}"


def operation(cib: _Element, text: str, spec: OperationSpec, now: int) -> list[str]:
    """Add the result of an operation to the history of a resource, and a fail count if it is a failure. Return lines of
    text about the changes.

    As in Pacemaker, the expected result is 0. Only for a recurring operation is the result 7 (not running) a failure.
    """
    lines = [f"Injecting {text} into the configuration"]
    element = _definition(cib, spec.resource)
    if element is None:
        raise InjectionError(f"Invalid resource name: {spec.resource}")
    state = node_state(cib, spec.node)
    history = _history(state, spec.resource, element)
    if spec.rc and not (spec.rc == _NOT_RUNNING and not spec.interval_ms):
        lines += count_failure(state, spec.resource, spec.task, spec.interval_ms, now)
    add_result(history, spec, now)
    return lines


def add_result(history: _Element, spec: OperationSpec, now: int) -> None:
    """Add the result of an operation to an `lrm_resource`."""
    name = str(history.get("id"))
    call = max((parse_integer(e.get("call-id")) or 0 for e in history.iterchildren("lrm_rsc_op")), default=0) + 1
    # A history that was written by hand may lack `on_node`. Entries of different nodes then differ only in their time.
    nameless = len(history) > 0 and all(entry.get("on_node") is None for entry in history)
    history.attrib.pop(SOURCE, "")
    entries = [f"{name}_last_failure_0"] if spec.rc else []
    if not spec.interval_ms:
        entries.append(f"{name}_last_0")
    elif not spec.rc:
        entries.append(f"{name}_{spec.task}_{spec.interval_ms}")
    for entry_id in entries:
        values = _result(entry_id, name, spec, call, now)
        if nameless:
            del values["on_node"]
        old = next((entry for entry in history.iterchildren("lrm_rsc_op") if entry.get("id") == entry_id), None)
        if old is None:
            SubElement(history, "lrm_rsc_op", values)
        else:
            for attribute, value in values.items():  # the entry keeps its other attributes, such as digests
                old.set(attribute, value)


def _history(state: _Element, resource: str, definition: _Element) -> _Element:
    """Return the `lrm_resource` of a resource on a node. Create it if there is none."""
    name = str(definition.get("id"))
    block = child(child(state, "lrm", id=str(state.get("id"))), "lrm_resources")
    for history in block.iterchildren("lrm_resource"):
        if history.get("id") in (resource, name):
            return history
    agent = {key: definition.get(key, "") for key in ("class", "provider", "type") if definition.get(key) is not None}
    return SubElement(block, "lrm_resource", {"id": name, **agent})


def _result(entry_id: str, name: str, spec: OperationSpec, call: int, now: int) -> dict[str, str]:
    return {
        "id": entry_id,
        "operation_key": f"{name}_{spec.task}_{spec.interval_ms}",
        "operation": spec.task,
        "crm-debug-origin": "crm_simulate",
        "crm_feature_set": FEATURE_SET,
        "transition-key": f"{call}:-1:0:{NO_UUID}",
        "transition-magic": f"0:{spec.rc};{call}:-1:0:{NO_UUID}",
        "exit-reason": "Simulated action result" if spec.rc else "",
        "on_node": spec.node,
        "call-id": str(call),
        **result_attributes(spec.rc),
        "interval": str(spec.interval_ms),
        "last-rc-change": str(now),
        "exec-time": "0",
        "queue-time": "0",
    }


def _definition(cib: _Element, name: str) -> _Element | None:
    base = name.rpartition(":")[0] if name.rpartition(":")[2].isdigit() else name
    for element in cib.iterfind("configuration/resources//primitive"):
        if element.get("id") == name and _is_unique_instance(element):
            raise InjectionError(f"Invalid resource name: {name} (which instance? {name}:0, {name}:1, …)")
        if element.get("id") in (name, base):
            return element
    return None


def _is_unique_instance(element: _Element) -> bool:
    """Return whether the resource belongs to a globally unique clone."""
    return any(map(is_unique, element.iterancestors("clone", "master")))


def count_failure(state: _Element, resource: str, task: str, interval_ms: int, now: int) -> list[str]:
    """Add 1 to the fail count and set the time of the last failure. Return lines of text about the changes."""
    identity = str(state.get("id"))
    attributes = child(state, "transient_attributes", id=identity)
    block = child(attributes, "instance_attributes", id=f"status-{identity}")
    lines = []
    for prefix, value in (("fail-count", "value++"), ("last-failure", str(now))):
        name = f"{prefix}-{resource}#{task}_{interval_ms}"
        lines.append(f"Injecting attribute {name}={value} into /node_state '{identity}'")
        pair = next((e for e in block.iterchildren("nvpair") if e.get("name") == name), None)
        if pair is None:
            pair = SubElement(block, "nvpair", id=f"{identity}-{name.replace('#', '.')}", name=name, value="0")
        old = pair.get("value") or "0"
        pair.set("value", _one_more(old) if value == "value++" else value)
    return lines


def _one_more(count: str) -> str:
    return str(to_integer(count) + 1) if count.isascii() and count.isdigit() else count

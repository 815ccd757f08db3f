"""Creates the remote and guest nodes that follow from the configured resources.

Theory of operation. Nodes must be known before any resource is unpacked, because every resource's table lists them. So
the resources section is searched first. A connection (`ocf:pacemaker:remote`) creates a remote node. A primitive with
the meta-attribute `remote-node` creates a guest node and an implicit connection, which is unpacked after all other
resources. Only literal name-value pairs are read here: no rules, no references. Later, `link` connects nodes,
connections and the resources inside which guests run.

Spec: Remote and guest nodes.
"""

from collections.abc import Iterable

from lxml import etree
from lxml.etree import _Element

from crm.cib.options import RESOURCE_META
from crm.cib.settings import literal_meta
from crm.policy.model import ClusterState, Kind, NodeKind, Primitive
from crm.policy.nodes import add_node, find_node
from crm.policy.values import truthy


def is_connection_agent(element: _Element) -> bool:
    return (
        element.get("class", "").lower() == "ocf"
        and element.get("provider", "").lower() == "pacemaker"
        and element.get("type", "").lower() == "remote"
    )


def find_remote_nodes(state: ClusterState, section: _Element) -> list[_Element]:
    """Add the remote and guest nodes. Return the elements of the implicit connections."""
    implicit: list[_Element] = []
    for element in section.iterchildren("*"):
        if is_connection_agent(element) and element.get("id"):
            _ensure_node(state, element.get("id", ""))
        elif element.tag == "primitive":
            implicit += _guest_connection(state, section, element)
        elif element.tag == "group":
            for member in element.iterchildren("primitive"):
                implicit += _guest_connection(state, section, member)
    return implicit


def _ensure_node(state: ClusterState, name: str) -> None:
    if find_node(state, name) is None:
        add_node(state, name, name, NodeKind.REMOTE)


def _guest_connection(state: ClusterState, section: _Element, element: _Element) -> Iterable[_Element]:
    literal = literal_meta(element)
    name = literal.get("remote-node")
    if not name:
        return
    if any(other.get("id") == name for other in section.iter("*")):
        message = f"remote-node {name} is the id of another resource; no guest node is made of it"
        state.config.report("error", "remote-node", element, message, attribute="value")
        return
    yield connection_element(
        name,
        container=element.get("id", ""),
        migrate=literal.get("remote-allow-migrate"),
        managed=literal.get("is-managed"),
        start_timeout=literal.get("remote-connect-timeout") or RESOURCE_META["remote-connect-timeout"].default,
        address=literal.get("remote-addr"),
        port=literal.get("remote-port"),
    )
    _ensure_node(state, name)


def connection_element(
    name: str,
    *,
    container: str,
    migrate: str | None = None,
    managed: str | None = None,
    start_timeout: str | None = None,
    address: str | None = None,
    port: str | None = None,
) -> _Element:
    """Return the primitive that connects to a guest or bundle node."""
    element = etree.Element("primitive", {"id": name, "class": "ocf", "provider": "pacemaker", "type": "remote"})
    meta = {"internal_rsc": "true", "container": container, "remote-allow-migrate": None, "allow-migrate": migrate}
    meta["is-managed"] = managed
    add_set(element, "meta_attributes", meta)
    if address is not None or port is not None:
        add_set(element, "instance_attributes", {"addr": address, "port": port})
    operations = etree.SubElement(element, "operations")
    monitor = {"id": f"{name}-monitor-interval-30s", "name": "monitor", "interval": "30s", "timeout": "30s"}
    etree.SubElement(operations, "op", monitor)
    if start_timeout is not None:
        start = {"id": f"{name}-start-interval-0", "name": "start", "interval": "0", "timeout": start_timeout}
        etree.SubElement(operations, "op", start)
    return element


def add_set(element: _Element, tag: str, values: dict[str, str | None]) -> None:
    """Add a set of literal pairs to an element, without absent values."""
    owner = element.get("id", "")
    parent = etree.SubElement(element, tag, {"id": f"{owner}-{tag}"})
    for name, value in values.items():
        if value is not None:
            etree.SubElement(parent, "nvpair", {"id": f"{owner}-{tag}-{name}", "name": name, "value": value})


def link(state: ClusterState, rsc: Primitive) -> None:
    """Connect a primitive to its container, and a remote connection to its node."""
    container = rsc.meta.get("container")
    if container is not None and rsc.launcher is None:
        launcher = state.by_id.get(container)
        if isinstance(launcher, Primitive):
            rsc.launcher = launcher
            launcher.launched.append(rsc)
        else:
            message = f"container {container} of {rsc.id} is not a primitive; it is ignored"
            state.config.report("error", "container", rsc.xml, message, attribute="container")
    if not rsc.is_connection:
        return
    node = find_node(state, rsc.config_id)
    if node is None or node.kind is NodeKind.CLUSTER:
        return
    rsc.remote_node = node
    node.connection = rsc
    if rsc.launcher is None:
        node.unclean = state.options.startup_fencing
    else:
        in_bundle = rsc.parent is not None and rsc.parent.kind is Kind.BUNDLE
        node.kind = NodeKind.BUNDLE if in_bundle else NodeKind.GUEST
        if "#kind" in node.attributes:
            node.attributes["#kind"] = "container"


def is_internal(rsc: Primitive) -> bool:
    return truthy(rsc.meta.get("internal_rsc"))

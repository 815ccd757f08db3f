"""Reads from the output of `crm_mon` where resources run. The agent `Template` uses this."""

import socket
from dataclasses import dataclass, field
from functools import cached_property
from xml.etree import ElementTree

_ACTIVE = frozenset(("Started", "Promoted", "Unpromoted", "Master", "Slave"))


@dataclass
class Node:
    name: str
    online: bool
    standby: bool
    maintenance: bool
    attributes: dict[str, str] = field(default_factory=dict)

    @cached_property
    def address(self) -> str:
        """Address of the node's name; the name itself if it cannot be resolved."""
        try:
            return str(socket.getaddrinfo(self.name, None, type=socket.SOCK_STREAM)[0][4][0])
        except OSError:
            return self.name

    def __str__(self) -> str:
        return self.name


@dataclass
class Instance:
    resource: str
    node: Node
    promoted: bool


@dataclass
class Cluster:
    nodes: list[Node]
    instances: list[Instance]
    known: frozenset[str]
    """Ids of all resources, groups and clones."""

    def running(self, resource: str) -> list[Node]:
        """Return the node of each running instance of a resource. Raise KeyError for an unknown resource."""
        return [instance.node for instance in self._of(resource)]

    def promoted(self, resource: str) -> list[Node]:
        """Return the nodes on which a resource is promoted."""
        return [instance.node for instance in self._of(resource) if instance.promoted]

    def _of(self, resource: str) -> list[Instance]:
        if resource not in self.known:
            raise KeyError(f"there is no resource {resource}; there are {', '.join(sorted(self.known))}")
        return [instance for instance in self.instances if instance.resource == resource]


def read(xml: str) -> Cluster:
    """Return the cluster from the output of `crm_mon --output-as=xml`. Raise ValueError if it is no such output."""
    try:
        root = ElementTree.fromstring(xml)
    except ElementTree.ParseError as error:
        raise ValueError(f"crm_mon gave no XML: {error}") from None
    nodes = {node.name: node for node in map(_node, root.iterfind("nodes/node"))}
    for each in root.iterfind("node_attributes/node"):
        if each.get("name", "") in nodes:
            found = {one.get("name", ""): one.get("value", "") for one in each.iterfind("attribute")}
            nodes[each.get("name", "")].attributes.update(found)
    instances: list[Instance] = []
    known: set[str] = set()
    resources = root.find("resources")
    for element in resources if resources is not None else ():
        _collect(element, (), nodes, instances, known)
    return Cluster(sorted(nodes.values(), key=lambda node: node.name), instances, frozenset(known))


def _node(element: ElementTree.Element) -> Node:
    online, standby, maintenance = (element.get(name) == "true" for name in ("online", "standby", "maintenance"))
    return Node(element.get("name", ""), online, standby, maintenance)


def _collect(
    element: ElementTree.Element,
    around: tuple[str, ...],
    nodes: dict[str, Node],
    instances: list[Instance],
    known: set[str],
) -> None:
    """Collect the instances of an element.

    An instance belongs to its own id without the number, and to the group and clone that contain it.
    """
    name = element.get("id", "").partition(":")[0]
    known.add(name)
    if element.tag != "resource":
        for child in element:
            if child.tag in ("resource", "group", "clone", "bundle", "replica"):
                _collect(child, (*around, name) if child.tag != "replica" else around, nodes, instances, known)
        return
    role = element.get("role", "")
    if element.get("active") != "true" or role not in _ACTIVE:
        return
    for where in element.iterfind("node"):
        node = nodes.get(where.get("name", ""))
        for each in (name, *around) if node is not None else ():
            if not any(one.resource == each and one.node is node for one in instances):
                instances.append(Instance(each, node, role in ("Promoted", "Master")))  # type: ignore[arg-type]

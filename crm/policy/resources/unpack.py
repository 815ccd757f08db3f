"""Builds the tree of resources from the section `<resources>`.

Theory of operation. A `Builder` unpacks elements one after the other, in document order, each kind in its own module.
It has the data that the resources share while they are built: the templates, the expanded elements, the default
placement table. If a resource cannot be unpacked, its whole top-level element is left out. When all resources exist,
connections are linked to nodes and containers, and the top level is sorted by priority. The builder is also used while
the history is read, which may add instances and removed resources.

Spec: Order of work; Resources; Tags, templates and sets in constraints; Default placement.
"""

from lxml.etree import _Element

from crm.policy.model import Clone, ClusterState, Discovery, Node, Primitive, Resource
from crm.policy.resources import bundle, clone, group, primitive
from crm.policy.resources.meta import MetaTables
from crm.policy.resources.remote import find_remote_nodes, link
from crm.policy.resources.templates import expand


class Builder:
    """Creates resources from their XML elements."""

    def __init__(self, state: ClusterState) -> None:
        self.state = state
        self.metas = MetaTables(state)
        self.templates: dict[str, _Element] = {}
        self.instance_elements: dict[Clone, _Element] = {}
        self._expanded: dict[_Element, _Element | None] = {}
        self._template_members: dict[str, list[str]] = {}
        self._made: list[Resource] = []  # below the current top-level element
        self._configured: set[str] | None = None
        self._default: dict[Node, int] = {}
        self._default_nodes = -1

    # --- the section --------------------------------------------------------------------------------------------------

    def unpack(self) -> None:
        state = self.state
        section = state.config.section("resources")
        if section is None:
            return
        for template in section.iterchildren("template"):
            name = template.get("id")
            if name:
                self.templates[name] = template
                self._template_members[name] = []
        state.templates = self._template_members
        implicit = find_remote_nodes(state, section)
        for element in [*section.iterchildren("*"), *implicit]:
            if element.tag != "template":
                self.add_top_level(element)
        for rsc in list(state.by_id.values()):
            if isinstance(rsc, Primitive):
                link(state, rsc)
        state.resources.sort(key=lambda rsc: -rsc.priority)

    def add_top_level(self, element: _Element) -> Resource | None:
        """Build a resource from its top-level element. If that fails, remove all its parts and return None."""
        self._made = []
        rsc = self.build(element, None, None)
        if rsc is None:
            for made in self._made:
                if self.state.by_id.get(made.id) is made:
                    del self.state.by_id[made.id]
            return None
        self.state.resources.append(rsc)
        return rsc

    def build(self, element: _Element, parent: Resource | None, number: int | None) -> Resource | None:
        if not element.get("id"):
            self.state.config.report("error", "resource-without-id", element, "a resource needs an id; it is ignored")
            return None
        if element.tag == "primitive":
            return primitive.build(self, element, parent, number)
        if element.tag == "group":
            return group.build(self, element, parent, number)
        if element.tag in ("clone", "master"):
            return clone.build(self, element, parent)
        if element.tag == "bundle":
            return bundle.build(self, element, parent)
        message = f"{element.tag} is not a kind of resource; it is ignored"
        self.state.config.report("error", "resource-kind", element, message)
        return None

    # --- shared by the kinds ------------------------------------------------------------------------------------------

    def expanded(self, element: _Element) -> _Element | None:
        """Return the element with its template expanded. The result is cached."""
        if element not in self._expanded:
            result = expand(self.state.config, self.templates, element)
            self._expanded[element] = result
            if result is not None and result is not element:
                self._template_members[element.get("template", "")].append(element.get("id", ""))
        return self._expanded[element]

    def register(self, rsc: Resource) -> None:
        """Add a finished resource to the state, with its default placement (spec: Default placement)."""
        self._made.append(rsc)
        self.state.by_id.setdefault(rsc.id, rsc)
        if self.state.options.symmetric:
            rsc.table = dict(self.default_table())
        elif isinstance(rsc, Primitive) and rsc.is_internal and rsc.is_connection:
            rsc.table = {
                node: node.base_score for node in self.state.nodes
            }  # no constraint can allow nodes for an implicit connection

    def default_table(self) -> dict[Node, int]:
        nodes = self.state.nodes
        if self._default_nodes != len(nodes):
            self._default_nodes = len(nodes)
            self._default = {node: node.base_score for node in nodes if node.base_discovery is not Discovery.NEVER}
        return self._default

    def forget_default_table(self) -> None:
        """Delete the cached default scores of nodes, because a node's base score or discovery has changed."""
        self._default_nodes = -1

    def is_configured(self, name: str) -> bool:
        """Return whether the resources section has an element with this id."""
        if self._configured is None:
            section = self.state.config.section("resources")
            self._configured = set()
            if section is not None:
                self._configured = {element.get("id", "") for element in section.iter("*")}
        return name in self._configured

"""Say what the XML status shows. The options of `crm_mon` have the same meaning as for text."""

from dataclasses import dataclass

from crm.policy.render.status import Detail


@dataclass(frozen=True, slots=True)
class Choice:
    """Selection of elements.

    `sections` has the names from the text format. `nodes` and `resources` are names, None for all. `by_node`: show
    resources inside their nodes.
    """

    sections: frozenset[str]
    nodes: frozenset[str] | None = None
    resources: frozenset[str] | None = None
    by_node: bool = False

    @property
    def detail(self) -> Detail:
        return Detail(nodes=self.nodes, resources=self.resources)

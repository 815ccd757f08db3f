"""Find resources and alerts whose programs look for the cluster's commands where this node does not have Vigil's."""

from collections.abc import Collection, Iterator

from lxml import etree

from crm.admin.verbs import calling_programs
from crm.admin.verbs.this_node import is_node, node_paths
from crm.cib import xml
from crm.cib.report import ReportItem, Severity


def find(root: etree._Element, only: Collection[str] | None = None) -> Iterator[ReportItem]:
    """Yield a warning for each such program. `only`: check only these ids."""
    if is_node():
        for element, call in calling_programs.of_cluster(
            root, node_paths(), (calling_programs.commands_folder(),), only
        ):
            yield ReportItem(Severity.WARNING, "cannot-reach-vigil", xml.describe(element), f"{call}. {call.cure}")

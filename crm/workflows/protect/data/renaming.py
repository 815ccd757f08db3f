"""Says why a node that has a volume cannot get another name.

DRBD's handlers look the host names up in the cluster. With another name, the node that loses its peer would forbid the
primary on both nodes, or would not wait for the fencing.
"""

from collections.abc import Iterator

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.storage.drbd.facts import Order
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.workflows.protect.data import nodes, resources


def list_obstacles(target: Target, cib: _Element, old: str, new: str) -> Iterator[str]:
    """Yield a sentence for each volume. A node may get back the name by which a volume knows it."""
    online = {each.name for each in state_in(cib).nodes if each.online}
    for parts in (each for each in resources.every(cib) if old in each.nodes):
        asked = (nodes.inspect(target, node, Order(parts.name)).volume for node in parts.nodes if node in online)
        if new not in next((each.addresses for each in asked if each), ()):
            unprotect, name = ("crm", "unprotect", parts.service), ("hostnamectl", "set-hostname", new)
            yield (
                f"{old} has the volume of {parts.service}, whose failover needs that name. "
                f"First:  {command_line(unprotect)}\n"
                f"  Rename the node after that. Before you protect the service again, there:  {command_line(name)}"
            )

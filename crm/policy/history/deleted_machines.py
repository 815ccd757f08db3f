"""Reads the remote machines that were deleted, but not released, before all members restarted (spec: Removed
connections).

They may still run resources. Their `node_state` has only a mark, and does not show that the cluster has seen them.
"""

from typing import Final

from lxml.etree import _Element

from crm.cib.connections import DELETED
from crm.policy.model import ClusterState, NodeKind
from crm.policy.nodes import add_node, find_node, set_own_attributes

_MARK: Final = f"transient_attributes/*/nvpair[@name='{DELETED}']"


def is_deleted_machine(element: _Element) -> bool:
    """Return whether a `node_state` is that of a deleted machine which was neither connected nor fenced since."""
    return element.get("in_ccm") is None and element.find(_MARK) is not None


def add_deleted_machines(state: ClusterState, status: _Element) -> None:
    """Add these machines as unseen nodes, unless a connection has done that."""
    if not (state.options.fencing_enabled and state.options.startup_fencing):
        return
    for element in filter(is_deleted_machine, status.iterfind("node_state[@uname]")):
        name = element.get("uname", "")
        node = find_node(state, name) or add_node(state, name, name, NodeKind.REMOTE)
        if node.is_remote and node.connection is None:
            set_own_attributes(state, node)
            node.unclean = True

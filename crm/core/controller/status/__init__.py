"""The status section of the CIB, and its updates. Each update is small, and every member applies it in the same way.

Read `updates` first.

Theory of operation. The status section is the cluster's common record: the nodes that are members (`node_state`), the
operations and their results (`lrm`), and the nodes' transient attributes. Only the updates of this package change it.
They arrive in the total order of the view, and every member applies the same ones to the same document. So `apply` is
deterministic and uses nothing but the document, and all copies stay equal to the byte. Elements and attributes are
Pacemaker's, so that the policy engine and existing tools can read them.
"""

from crm.cib.states import found_inactive
from crm.core.controller.status.applying import Applier, apply
from crm.core.controller.status.migrations import migration_targets, with_arrival, with_forgotten_arrivals
from crm.core.controller.status.reading import (
    entry_of,
    histories_by_id,
    history_of,
    is_under_way,
    lost_members,
    lrm_resource,
    node_name,
    node_state,
    node_state_by_name,
    permanent_attributes,
    transient_attributes,
)
from crm.core.controller.status.updates import (
    DECLARED,
    LOCK,
    Attributes,
    EraseNode,
    ForgetOperation,
    ForgetResource,
    History,
    Lock,
    NodeState,
    Operation,
    Probe,
    Quorum,
    Update,
    decode,
    decode_all,
    decode_resource,
    encode,
    encode_all,
    encode_resource,
    lock,
    pending,
)

__all__ = [
    "LOCK",
    "DECLARED",
    "NodeState",
    "EraseNode",
    "History",
    "Operation",
    "ForgetOperation",
    "ForgetResource",
    "Probe",
    "Lock",
    "Attributes",
    "Quorum",
    "Update",
    "encode",
    "decode",
    "encode_all",
    "decode_all",
    "encode_resource",
    "decode_resource",
    "pending",
    "lock",
    "with_arrival",
    "with_forgotten_arrivals",
    "node_state",
    "node_name",
    "node_state_by_name",
    "transient_attributes",
    "permanent_attributes",
    "entry_of",
    "histories_by_id",
    "history_of",
    "lrm_resource",
    "lost_members",
    "is_under_way",
    "migration_targets",
    "apply",
    "Applier",
    "found_inactive",
]

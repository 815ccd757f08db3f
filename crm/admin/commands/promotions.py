"""Name the risks of a promotion."""

from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.verbs.replicas import data_loss
from crm.policy.model import Node
from crm.policy.replicas.copies import Copies
from crm.policy.replicas.records import Progress


def lacking_data(data: Copies, node: Node) -> Risk:
    """Return what is lost if a node becomes the only primary. Its text is empty if nothing is.

    A script that always accepts a delay that nothing measures must not accept a known one by the same word.
    """
    reading, name = data.on(node), data.clone.id
    text = data_loss.of_promotion(data, node)
    if not data.primaries:
        return Risk(RiskCode.REPLICA_BEHIND, name, text, f"crm why {name}")
    code = RiskCode.REPLICA_UNKNOWN if reading.progress is Progress.UNKNOWN else RiskCode.REPLICA_BEHIND
    # A switchover waits until the standby has caught up.
    return Risk(code, name, text, f"crm resource switchover {name} {node.name}" if reading.may_catch_up else "")

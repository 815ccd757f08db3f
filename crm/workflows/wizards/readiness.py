"""Says whether the database of a wizard serves its clients, and has its standbys."""

from collections.abc import Collection

from lxml.etree import _Element

from crm.admin.verbs.replicas.data_loss import replicated
from crm.admin.verbs.resources import find
from crm.policy.replicas import keepers
from crm.workflows.wizards.recipes import WizardError


def lacking(cib: _Element, identity: str, servers: Collection[str]) -> str:
    """Return a sentence about what is not ready yet, else "". Raise WizardError if waiting will not help."""
    data = next((each for each in replicated(cib) if each.name == identity), None)
    if data is None:
        raise WizardError(f"{identity} was removed from the configuration")
    address = find(data.state, f"{identity}-ip")
    nodes = [node for node in data.state.nodes if node.name in servers]
    for node in nodes:
        for name in (identity, f"{identity}-ip", f"{identity}-delay"):
            if f"fail-count-{name}#start_0" in node.attributes:
                raise WizardError(f"{name} is configured, but did not start on {node.name}; see:  crm why {name}")
    if not data.primaries:
        return f"{identity} has no primary."
    if blocked := keepers.blockade(data.name, data.primaries):
        return f"{blocked}."
    if not any(each.active_nodes and not each.start_pending for each in address.leaves()):
        return f"{address.id} has not started."
    readings = {node.name: data.on(node) for node in nodes if node not in data.primaries}
    return " ".join(f"{node} {each.text}." for node, each in readings.items() if not each.progress.is_safe)

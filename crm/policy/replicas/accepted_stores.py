"""Lets an acceptance that 0.6.0 has stored for one store count for the one finding of its mirror."""

from crm.cib.records import acceptances
from crm.policy.model import ClusterState
from crm.policy.replicas import copies, folders


def former_ids(state: ClusterState) -> dict[str, str]:
    """Return the present id of each such acceptance that is in force, by its stored id."""
    stored = {each for each in acceptances.read(state.cib, state.now) if each.startswith(folders.STORE_CODE)}
    return {
        former: folders.store_finding(data.clone.id)
        for data in (copies.read(state) if stored else ())
        for former in stored.intersection(folders.former_store_findings(data.clone.id, data.name, state.nodes))
    }


def read_acceptances(state: ClusterState) -> dict[str, str]:
    """Return the same as `acceptances.read`, with the present ids."""
    present = former_ids(state)
    return {present.get(name, name): end for name, end in acceptances.read(state.cib, state.now).items()}

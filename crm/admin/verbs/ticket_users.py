"""Say which services still run at a site that has given up their ticket.

A revoked ticket is only an order to stop. The other site may get the ticket when the services have really stopped.
"""

from typing import Final

from crm.policy.model import ClusterState
from crm.policy.reasons.words import listed
from crm.policy.tickets import active_without

MAX_NAMED: Final = 6
"""Maximum number of services that a sentence names. The others are counted."""


def warnings(state: ClusterState) -> dict[str, str]:
    """Return a warning for each ticket that this site lacks, although services that need it are active here."""
    found = {}
    for ticket, leaves in active_without(state).items():
        names = list(dict.fromkeys(leaf.config_id for leaf in leaves))
        runs = "runs" if len(names) == 1 else "run"
        found[ticket] = f"Do not grant {ticket} at another site yet: {listed(names, MAX_NAMED)} still {runs} here."
    return found

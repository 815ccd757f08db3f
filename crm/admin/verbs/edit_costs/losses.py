"""Say what the cluster loses by an edit of its configuration: a safeguard, a replication, or a protection.

Theory of operation. `crm`, the web console and the network API show the same sentences, because all of them call
`of_edit` before they apply a change. `crm` also asks. The web console has the sentences above its button, and the
network API returns them as warnings.
"""

from dataclasses import dataclass

from lxml import etree

from crm.admin.verbs.edit_costs import protection, redefinitions, safeguards
from crm.policy.replicas import lifetime


@dataclass(frozen=True, slots=True)
class Loss:
    """Something that an edit takes away.

    `now`: it does harm at once, not only at the next failure. `data`: the harm is that two nodes write the same data.
    """

    text: str
    now: bool = False
    data: bool = False


def of_edit(base: etree._Element, root: etree._Element) -> tuple[Loss, ...]:
    """Return what the cluster loses when the configuration `root` replaces `base`."""
    risks = (*redefinitions.risks(base, root), *protection.second_copies(base, root))
    found = [Loss(text, now=True, data=True) for text in risks]
    removed = safeguards.removed(base, root)
    if removed != safeguards.Removed():
        found.append(Loss(str(removed), now=bool(removed.now), data=bool(removed.now)))
    unprotected = protection.lost(base, root)
    if unprotected != protection.Unprotected():
        # Maintenance is there to leave running services alone, so only what is down already is a loss at once.
        found.append(Loss(str(unprotected), now=bool(unprotected.down)))
    return (*found, *map(Loss, lifetime.costs(base, root)))

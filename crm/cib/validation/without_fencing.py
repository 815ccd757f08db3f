"""Detects disabled fencing in clusters whose quorum relies on fencing, and creates the warning about it.

With some tie-breakers (ping, `messaging.quorum.votes`), both halves of a cluster may continue after a split. Then only
fencing prevents that a resource is active twice. The tie-breaker is in vigil.toml, and the option for fencing is in the
CIB. So the check is made where both are known: when the CIB is changed, by `crm cluster check`, and in the status.
"""

from typing import Final

from lxml import etree

from crm.cib.operations import Operation, trial
from crm.cib.options import spellings
from crm.cib.settings import Reader
from crm.cib.values import FALSE

_NAMES: Final = spellings("fencing-enabled")


def danger(tie_breaker: str) -> str:
    return (
        f"fencing must not be disabled with the tie-breaker {tie_breaker}: "
        f"both halves of the cluster may go on after a split, and "
        "only fencing keeps a resource from being active twice. To accept that, set accept_without_fencing = true in "
        "[quorum.tie_breaker] of vigil.toml on all nodes"
    )


def is_disabled(document: etree._Element) -> bool:
    """Return whether a CIB disables fencing."""
    return not Reader.agreed(document).option("fencing-enabled").is_true


def would_be_disabled(document: etree._Element, operation: Operation) -> bool:
    """Return whether a change of this CIB disables fencing. It may address the present value by id or by XPath."""
    if is_disabled_by(operation):
        return True
    pairs = document.iterfind("configuration/crm_config/*/nvpair")
    marks = [*_NAMES, *(pair.get("id", "") for pair in pairs if pair.get("name") in _NAMES)]
    touched = any(mark in step.xml or mark in step.xpath for step in (operation, *operation.steps) for mark in marks)
    after = trial(document, operation) if touched and not is_disabled(document) else None
    return after is not None and is_disabled(after)


def is_disabled_by(operation: Operation) -> bool:
    """Return whether a change has a pair with a name and a value that disable fencing."""
    if any(map(is_disabled_by, operation.steps)):
        return True
    if not any(name in operation.xml for name in _NAMES):
        return False
    try:
        change = etree.fromstring(operation.xml.encode())
    except etree.XMLSyntaxError:
        return False  # the operation is refused later for this reason
    return any(
        pair.get("name") in _NAMES and (pair.get("value") or "").lower() in FALSE for pair in change.iter("nvpair")
    )

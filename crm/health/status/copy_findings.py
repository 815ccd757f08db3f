"""Words a finding about replicated data."""

from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy
from crm.health.row import Level
from crm.policy.replicas.copies import Copies


def finding(
    data: Copies, code: Code, reason: str, remedy: Remedy, level: Level = Level.WARNING, **identity: str
) -> Finding:
    """Return a finding about the clone. `identity`: its node, condition and item."""
    return Finding(code, level, data.clone.id, f"{data.clone.id}: {reason}.", remedy, reason=reason, **identity)

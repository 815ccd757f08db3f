"""Reports the applications that answer their check with 503, as `ocf:vigil:ServiceCheck` has found."""

import time
from collections.abc import Iterator, Sequence

from agents.common.formats.maintenance_page import PAGE_ATTRIBUTE
from crm.admin.commands.resources import SetMeta
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import Level
from crm.policy import needs
from crm.policy.model import ClusterState, Primitive


def read(state: ClusterState) -> Iterator[Finding]:
    """Yield a finding for each check that waits for the end of a maintenance page. Its subject is the service."""
    suffix = PAGE_ATTRIBUTE.format("")
    for node in (each for each in state.nodes if each.online and any(n.endswith(suffix) for n in each.attributes)):
        for check in (each for each in node.running if isinstance(each, Primitive)):
            value = node.attributes.get(PAGE_ATTRIBUTE.format(check.config_id), "")
            # Nothing removes the attribute while no monitor runs.
            if _is_time(value) and not (check.failed or check.maintenance):
                yield _finding(check, node.name, int(value), needs.lacking(state).get(check.outermost.id, ()))


def _is_time(value: str) -> bool:
    return value.isascii() and value.isdecimal() and len(value) <= 10


def _finding(check: Primitive, node: str, until_s: int, missed: Sequence[str]) -> Finding:
    name, until = check.outermost.id, time.strftime("%H:%M:%S", time.localtime(until_s))
    if missed:  # Many applications answer so without their database. The cluster restarts none for that.
        text = f"{name} answers its check on {node} with 503, and it needs {missed[0]}, which does not work now."
        step = Step("See", f"crm why {missed[0]}")
        return Finding(Code.MAINTENANCE_PAGE, Level.WARNING, name, text, step, node=node, item=check.config_id)
    text = (
        f"{name} answers its check on {node} with 503, as a maintenance page does. "
        f"If it still does at {until}, the cluster restarts it."
    )
    remedy = Remedy(
        Step(f"End the maintenance on {node}. If there is none, see the application's log there."),
        Step("", SetMeta((name,), "maintenance", "true"), condition="If the work takes longer"),
    )
    return Finding(Code.MAINTENANCE_PAGE, Level.WARNING, name, text, remedy, node=node, item=check.config_id)


def without_echoes(state: ClusterState, found: Sequence[Finding]) -> tuple[Finding, ...]:
    """Leave out that other nodes get the same page. Their finding would blame the firewall."""
    paused = [state.by_id[each.subject] for each in found if each.code is Code.MAINTENANCE_PAGE]
    members = {leaf.config_id for top in paused for leaf in top.leaves()}
    return tuple(each for each in found if not (each.code is Code.SERVICE_UNREACHABLE and each.subject in members))

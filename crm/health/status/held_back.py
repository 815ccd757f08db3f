"""Reports the services that wait for the only node with their data (`crm.policy.constraints.held_back`)."""

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from agents.checks.problem import Unmet
from agents.common.foreign_text import command_line
from crm.admin.commands.findings import Accept
from crm.api.status_answer import StatusAnswer
from crm.cib.records.older_programs import OLDER
from crm.config.releases import is_older
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import Level
from crm.health.status.spare import obstacle
from crm.health.status.standby import command_to_end
from crm.policy.constraints import held_back
from crm.policy.constraints.held_back import Hold
from crm.policy.model import ClusterState

SINCE: Final = "0.7.0"


def read(state: ClusterState) -> Iterator[Finding]:
    by_service: dict[str, list[Hold]] = {}
    for hold in held_back.read(state):
        if not hold.unit.active_nodes and hold.unit.meta.get("target-role", "").lower() != "stopped":
            by_service.setdefault(hold.unit.outermost.id, []).append(hold)
    for name, holds in by_service.items():
        if (safe := _way_back(state, holds[0])) is None:
            continue
        reason = "; ".join(each.text for each in holds)
        text = f"No other node takes {name} over, because {reason}."
        loss = Step("To go on without these data this time", Accept(holds[0].finding))
        yield Finding(
            Code.STATE_LEFT_BEHIND,
            Level.ERROR,
            name,
            text,
            Remedy(safe, loss),
            node=holds[0].node,
            condition=held_back.WAITS,
            reason=reason,
        )


def of_older_programs(state: ClusterState) -> Iterator[Finding]:
    """Tell of the nodes that may not run a service, because its data have met a newer program than theirs."""
    for unit, record in held_back.older_nodes(state):
        name, reason = unit.outermost.id, held_back.tell_older(record)
        if unit.active_nodes:
            upgrade = Step(f"To give {record.node} that version", command_line(("crm", "protect", name)))
        else:
            upgrade = Step(f"Upgrade {record.package} on {record.node}. It then takes over by itself.")
        yield Finding(
            Code.VERSIONS_DIFFER,
            Level.WARNING,
            name,
            f"{record.node} does not take {name} over, because {reason}.",
            Remedy(upgrade, Step("If the older version can read these data", Accept(record.finding(name)))),
            node=record.node,
            condition=OLDER,
            item=record.item,
        )


def coming(about: StatusAnswer, findings: Iterable[Finding], accepted: Collection[str]) -> Iterator[Finding]:
    """Name the services that an upgrade will hold back, while a member has a release that holds none."""
    is_upgrading = any(is_older(each, SINCE) for each in about.releases.values())
    for each in findings if is_upgrading else ():
        is_stay = (each.code, each.condition) == (Code.STATE_LEFT_BEHIND, Unmet.STATE_STAYS)
        if is_stay and not (each.accepted or each.id in accepted):
            text = f"From {SINCE} on, {each.item} can keep {each.subject} from failing over, until you decide about it."
            yield Finding(Code.MIXED_VERSIONS, Level.NOTICE, each.subject, text, each.remedy, item=each.item)


def _way_back(state: ClusterState, hold: Hold) -> Step | None:
    """Return what lets the service run beside its data. None: nothing is in its way there, so it is about to start."""
    node = state.nodes_by_name.get(hold.node.lower())
    if node is None or not node.online or node.unclean or node.shutdown:
        return Step(f"Start {hold.node}. The service then runs there again, with all its data.")
    if node.standby:
        return Step(f"To let it run on {node.name} again", command_to_end(node))
    found = obstacle(state, hold.unit.outermost, node)
    return found[1] if found else None

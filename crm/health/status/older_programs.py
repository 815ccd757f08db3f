"""Tells of the nodes that may not run a service, because its data have met a newer program than theirs."""

from collections.abc import Iterator

from agents.common.foreign_text import command_line
from crm.admin.commands.findings import Accept
from crm.cib.records.older_programs import OLDER
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import Level
from crm.policy.constraints import held_back
from crm.policy.model import ClusterState


def read(state: ClusterState) -> Iterator[Finding]:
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

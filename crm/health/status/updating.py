"""Shows a rolling update in the status, and says which findings of health stop one."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from crm.admin.commands.nodes import Online
from crm.api.status_answer import StatusAnswer
from crm.cib.records import updates
from crm.cib.records.updates import Step, Update
from crm.health import remedy
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.row import InUpdate, Level
from crm.health.status.model import ClusterStatus
from crm.policy.model import ClusterState

SILENT_S: Final = 30
"""Time without a heartbeat of the command after which the status calls its update stopped."""
DOING: Final = {
    Step.LEAVE: "its services move away",
    Step.RUN: "the command runs",
    Step.REBOOT: "it reboots",
    Step.RETURN: "its services may return",
}


def read(state: ClusterState, about: StatusAnswer) -> Update | None:
    """Return the cluster's update. If its command has ended without a word, `problem` says so."""
    found = updates.read(state.cib)
    heard = about.update_heartbeats  # A file has none, and a restricted user gets none.
    if found is None or found.problem or heard is None:
        return found
    if state.now - heard.get(found.driver, 0) > SILENT_S:
        return replace(found, problem=f"crm cluster update on {found.driver} does not answer")
    return found


def notices(state: ClusterState, about: StatusAnswer) -> Iterator[Finding]:
    """Yield the notice about an update. One that has stopped needs attention while it keeps a node on standby."""
    found = read(state, about)
    if found is None:
        return
    node = found.left[0]
    place = f"{node} ({len(found.done)} of {len(found.nodes)} nodes done)"
    if not found.problem:
        text = f"A rolling update is at {place}: {DOING[found.step]}."
        yield Finding(Code.UPDATE_RUNNING, Level.NOTICE, "", text, remedy.Step(f"Its output is on {found.driver}."))
        return
    steps = [
        remedy.Step("To go on, on any node", "crm cluster update --resume", node=remedy.ANY_NODE),
        remedy.Step("To give up", "crm cluster update --cancel"),
        *(remedy.Step(f"To let {each} run services as it is", Online((each,))) for each in found.held),
    ]
    text = f"A rolling update has stopped at {place}: {found.problem}."
    yield Finding(Code.UPDATE_STOPPED, Level.WARNING if found.held else Level.NOTICE, "", text, remedy.Remedy(*steps))


def awaits_its_node(status: ClusterStatus) -> bool:
    """Return whether an update's command has ended with the reboot of its own node, which is not back yet."""
    found = status.update
    if found is None or (found.step, found.left[0]) != (Step.REBOOT, found.driver):
        return False
    return any(node.name == found.driver and node.state in ("offline", "pending") for node in status.nodes)


def is_inspected(about: StatusAnswer, occasion: str) -> bool:
    """Return whether all members have repeated their inspections for an `updates.occasion`."""
    rows = (row for each in about.conditions.values() for row in each)
    return all(row.get("occasion", occasion) == occasion for row in rows)


def obstacles(status: ClusterStatus) -> list[Finding]:
    """Return the findings with which an update does not go on.

    The passive one of two sites needs updates too. There, services wait for a ticket, and others wait for these. So
    stopped services are no obstacle while a ticket is missing. Failed operations still are.
    """
    # An accepted fault is still there.
    faults = [each for each in status.verdict.findings if each.is_fault and each.row.update is not InUpdate.GOES_ON]
    passive = any(each.code is Code.TICKET_MISSING for each in faults)
    serious = (each for each in faults if each.severity is Level.ERROR or each.row.update is not InUpdate.BY_SEVERITY)
    return [each for each in serious if not (passive and each.code is Code.SERVICE_DOWN)]

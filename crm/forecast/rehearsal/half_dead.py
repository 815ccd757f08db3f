"""Simulate the faults of a node that keeps its heartbeats: a pulled cable, and disks that fail or hang.

The other nodes are assumed to pass their probes. A service that stays on the node counts as down if it has its address
there, or if it is a program and the disks are gone.
"""

from copy import deepcopy
from dataclasses import replace
from typing import Final

from crm.cib.records import node_faults
from crm.cib.records.node_faults import ATTRIBUTE, OPTION, Kind, Phase
from crm.forecast.rehearsal import fault_simulation
from crm.forecast.rehearsal.fault_simulation import Stage, Times
from crm.forecast.rehearsal.faults import HALF_DEAD, Fault
from crm.forecast.rehearsal.votes import Votes
from crm.health.node_health import requirements
from crm.health.node_health.tracker import FENCE_AFTER_MS, PATIENCE_MS, PERIOD_MS
from crm.policy import unfit_services
from crm.policy.model import ClusterState
from crm.policy.simulate import StatusSection
from crm.policy.state import unpack

_FAULTS: Final = {
    "cable": (Kind.NETWORK, Phase.FAILS, "the cable to the clients is pulled"),
    "disk": (Kind.DISK, Phase.FAILS, "the disks fail"),
    "hung-disk": (Kind.DISK, Phase.HANGS, "the disks hang"),
}


def faults(state: ClusterState) -> list[Fault]:
    members = sorted(node.name for node in state.nodes if node.online and not node.is_remote)
    return [Fault(kind, name) for kind in HALF_DEAD for name in members]


def after(stage: Stage, fault: Fault, now: int, votes: Votes, times: Times) -> Stage:
    """Return the state after such a fault. The given state is not changed."""
    stage, name = fault_simulation.anew(stage), fault.what
    if name not in stage.nodes:
        return stage
    kind, phase, cause = _FAULTS[fault.kind]
    cib = deepcopy(stage.cib)
    required = requirements.of(cib, name, "/")
    own = {each.resource for each in required.stated if each.kind is kind}
    users = tuple(sorted(own | required.programs if kind is Kind.DISK else own))
    told = node_faults.Fault(kind, "", phase, cause, users, users, tuple(sorted(stage.nodes - {name})))
    node = unpack(cib, now, masked=False).nodes_by_name[name.lower()]
    value = node_faults.text_of([*node_faults.read(node.attributes), told])
    StatusSection(cib, now).set_attributes(name, node.id, {ATTRIBUTE: value})
    settled, played = fault_simulation.settle(replace(stage, cib=cib), now, votes)
    notice_ms = PERIOD_MS[kind] + (FENCE_AFTER_MS if phase is Phase.HANGS else PATIENCE_MS[kind])
    settled = fault_simulation.timed(settled, [fault_simulation.waiting(each) for each in played], times, notice_ms)
    stuck = _stuck(played[-1].transition.state)
    placement = {part: () if part in stuck else places for part, places in settled.placement.items()}
    return replace(settled, placement=placement, stuck=stuck)


def _stuck(state: ClusterState) -> dict[str, str]:
    """Return the primitives of the services that stay on a node that cannot serve them, each with the reason."""
    found: dict[str, str] = {}
    for service in unfit_services.needing(state, unfit_services.faults_of(state)):
        for node, own in service.faults.items():
            fault = next((each for each in own if each.is_active and service.suffers_from(each, node)), None)
            if fault is not None and service.serves_on(node) and any(map(unfit_services.can_move, service.tops)):
                why = "leaving would lose a service or data" if service.leaves_unfit_nodes else f"{OPTION} is not set"
                parts = (leaf.config_id for top in service.tops for leaf in top.leaves())
                found |= dict.fromkeys(parts, f"{service.name} stays on {node.name}, because {why}")
    return found

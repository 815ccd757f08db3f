"""Reports the nodes that cannot give services their network, disks or processes (`crm.cib.records.node_faults`)."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from agents.common.foreign_text import command_line
from crm.admin.commands.resources import RenewDefaults
from crm.admin.verbs import generated_settings
from crm.api.status_answer import StatusAnswer
from crm.cib.records.node_faults import FENCE_AFTER_S, OPTION, Fault, Kind, Phase
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import NOTHING, Remedy, Step
from crm.health.row import Level
from crm.health.status.steps import why
from crm.policy import unfit_services
from crm.policy.model import ClusterState, Node, Resource
from crm.policy.reasons.words import listed
from crm.policy.unfit_comparison import Weight, weigh
from crm.policy.unfit_services import Service

MAX_NAMED: Final = 4
_ITEM: Final = ""
"""Stands for the interface or the mount point in a command."""
_REPAIRS: Final = {
    Kind.NETWORK: ("check the cable, the switch and the gateway", ("ip", "link", "show", _ITEM)),
    Kind.ROUTE: (
        "restore the route. If it has gone on purpose, delete it on the other nodes too",
        ("ip", "route", "show"),
    ),
    Kind.DISK: ("the kernel says what is wrong with the disk", ("dmesg",)),
    Kind.PROCESS: ("look for a lack of memory, or for too many processes", ("systemctl", "status", "vigild")),
}
_REMOUNT: Final = "make it writable again", ("mount", "-o", "remount,rw", _ITEM)


def read(state: ClusterState) -> Iterator[Finding]:
    faults = unfit_services.faults_of(state)
    services = unfit_services.needing(state, faults) if faults else []
    doubts: dict[str, dict[Node, Fault]] = {}
    for node, own in faults.items():
        for fault in own:
            users = [each for each in services if fault in each.faults.get(node, ())]
            if users and fault.is_active and weigh(fault) is Weight.DOUBT:
                doubts.setdefault(fault.item, {})[node] = fault
            elif users:
                yield _of_fault(node, fault, users) if fault.is_active else _of_recovery(node, fault, users)
    yield from map(_of_doubt, doubts.values())


def explain_ping(findings: Sequence[Finding], about: StatusAnswer) -> list[Finding]:
    """Return the findings. A silent gateway explains a silent ping node, which usually is that gateway."""
    gateway = next((each for each in findings if each.code is Code.NODE_UNFIT and not each.node), None)
    if gateway is None or about.quorum.tie_breaker != "ping":
        return list(findings)
    ping = Code.NEXT_FAULT_RISK, "tie-breaker"
    return [
        replace(each, explained_by=gateway.id) if (each.code, each.condition) == ping else each for each in findings
    ]


def of_service(state: ClusterState, rsc: Resource) -> Iterator[Finding]:
    """Yield the present faults of the nodes on which a resource's service serves."""
    faults = unfit_services.faults_of(state)
    for service in unfit_services.needing(state, faults) if faults else ():
        for node, own in service.faults.items() if rsc.outermost in service.tops else ():
            yield from (_of_fault(node, each, [service]) for each in own if each.is_active and service.serves_on(node))


def outdated(state: ClusterState) -> list[Finding]:
    """Return a notice about the services of earlier releases, which stay on an unfit node."""
    names = generated_settings.outdated(state.cib)
    text = (
        f"{listed(names, MAX_NAMED)} would stay on a node that has lost its network or a disk. "
        f"The services that this release sets up leave it ({OPTION})."
    )
    remedy = Step("To change that without a restart", RenewDefaults())
    return Finding(Code.DEFAULTS_OUTDATED, Level.NOTICE, "", text, remedy).for_each(names) if names else []


def _of_doubt(faults: Mapping[Node, Fault]) -> Finding:
    """Return one finding for a silence that is no node's own fault, however many nodes hear it."""
    node, fault = next(iter(faults.items()))
    names = listed([each.name for each in faults], MAX_NAMED)
    text = f"On {names}, {fault.cause}. No node is known to be better, so no service moves for that."
    remedy = Remedy(Step("Check the gateway and the switch", "ip neighbour show", node=node.name))
    return Finding(Code.NODE_UNFIT, Level.WARNING, "", text, remedy, condition=str(fault.kind), item=fault.item)


def _of_fault(node: Node, fault: Fault, users: Sequence[Service]) -> Finding:
    """Return an error if clients are affected. A gateway that no node reaches may have no clients behind it."""
    here = [each for each in users if each.serves_on(node)]
    is_common = fault.inferred and not fault.fit
    level = Level.ERROR if not is_common and any(each.suffers_from(fault, node) for each in here) else Level.WARNING
    words, command = _REMOUNT if fault.remounted else _REPAIRS[fault.kind]
    repair = Step(f"On {node.name}, {words}", command_line(each or fault.item for each in command), node=node.name)
    effect, step = _effect(node, fault, here) if here else (f"It is no good spare for {_names(users)}.", NOTHING)
    text = f"On {node.name}, {fault.cause}. {effect}"
    return _finding(Code.NODE_UNFIT, level, node, fault, text, Remedy(repair, step))


def _effect(node: Node, fault: Fault, here: Sequence[Service]) -> tuple[str, Remedy]:
    """Return what becomes of the services that run on the node, and what a person can do about that."""
    if staying := [each for each in here if not each.leaves_unfit_nodes]:
        leaves = (leaf for each in staying for top in each.tops for leaf in top.leaves())
        names, is_off = tuple(each.name for each in staying[:MAX_NAMED]), any(OPTION in leaf.meta for leaf in leaves)
        switch = f"crm resource meta {names[0]} set {OPTION} true"
        step = Step("To let such services leave", switch if is_off else RenewDefaults(names))
        return (
            f"The cluster leaves {_names(staying)} there, because {OPTION} is {'off' if is_off else 'not set'}.",
            step,
        )
    if node.maintenance or not any(leaf.managed for each in here for top in each.tops for leaf in top.leaves()):
        return f"The cluster leaves {_names(here)} there, because of a maintenance.", why(here[0].name)
    if fault.blocks_stops and not fault.fit:
        condition = f"a service suffers from it, and another node has been fit for {FENCE_AFTER_S} s"
        return f"It could not stop {_names(here)}. It is fenced if {condition}.", NOTHING
    if not fault.fit:
        return f"The cluster leaves {_names(here)} there, because no other node has proven to be better.", NOTHING
    condition = "only if a spare may take over and has lesser faults, and if that loses no service and no data"
    return f"The cluster moves {_names(here)} {condition}.", why(here[0].name)


def _of_recovery(node: Node, fault: Fault, users: Sequence[Service]) -> Finding:
    how = "has had this fault more than once" if fault.phase is Phase.FLAPPING else "has just had this fault"
    text = f"{node.name} {how}: {fault.cause}. For a while, it gets {_names(users)} only if no other node can."
    return _finding(Code.NODE_RECOVERING, Level.NOTICE, node, fault, text, NOTHING)


def _finding(code: Code, level: Level, node: Node, fault: Fault, text: str, remedy: Remedy) -> Finding:
    return Finding(code, level, node.name, text, remedy, node=node.name, condition=str(fault.kind), item=fault.item)


def _names(services: Sequence[Service]) -> str:
    return listed([each.name for each in services], MAX_NAMED)

"""Warns about replicated data that the next fault of the primary could lose."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from agents.common.foreign_text import command_line
from agents.common.formats import replication_lag
from crm.admin.verbs.replicas import replication
from crm.admin.verbs.replicas.replication import Progress, Standby
from crm.api.status_answer import StatusAnswer
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import Level
from crm.health.status import folders
from crm.health.status.copy_findings import finding
from crm.health.status.keepers import warnings
from crm.policy.model import ClusterState
from crm.policy.replicas import bars, copies, keepers, records
from crm.policy.replicas.copies import Copies
from crm.policy.replicas.drbd_bans import DrbdBan
from crm.policy.replicas.drbd_states import State

_GUIDE: Final = "crm help guide/replication"
_OF_VOLUME: Final[Mapping[str, tuple[str, str]]] = {
    State.RESYNC: ("To watch the progress", "crm data status {}"),
    State.DIFFERS: ("To send it the blocks of the primary", "crm data repair {}"),
    State.STANDALONE: ("To connect it", "crm data repair {}"),
    State.BAD_DISK: ("See dmesg there. To give it a new disk", "crm data replace {} {}"),
}
"""The remedies for a spare of `crm protect --data`, by its state."""


def read(state: ClusterState, about: StatusAnswer) -> Iterator[Finding]:
    """Yield warnings about standbys that may lack data, last copies, and bans by DRBD."""
    standbys = replication.read(state, about)
    for data in copies.read(state):
        yield from _split_brain(data)
        yield from _held(data, about)
        yield from _suspended(data)
        yield from bans(data)
        if waiting := without_primary(data):
            yield waiting
        yield from warnings(data)
        yield from folders.warnings(data, about)
        explained = {*_split(data), *(node for ban in data.bans for node in ban.banned)}
        for each in standbys:
            if each.instance == data.name and each.endangers and each.node not in explained:
                yield replace(_unsafe(data, each), node=each.node)
        holders = [node for node in data.running if data.drbd_state(node) != State.CLIENT]
        if len(holders) == 1 and len(data.standbys) < len(data.running) and data.clone.clone_max > 1:
            reason = f"only one copy is left, on {holders[0].name}. No standby gets its changes"
            why = Step("To see why no standby runs", f"crm why {data.clone.id}")
            renewal = Step("If the spare has lost its disk", f"crm data replace {data.volume} NODE")
            yield finding(data, Code.LAST_COPY, reason, Remedy(why, renewal) if data.volume else why)


def without_primary(data: Copies) -> Finding | None:
    """Return why a service waits although a measured copy runs, with the safe way to go on and the other one."""
    if not (reason := bars.without_primary(data)):
        return None
    remedy = Remedy(*(Step(*each) for each in bars.remedies(data)))
    return finding(data, Code.REPLICA_BEHIND, reason, remedy, condition="no-source")


def bans(data: Copies) -> Iterator[Finding]:
    """Yield an explanation of each constraint that DRBD's handler has set, with the safe way to its end."""
    for ban in data.bans:
        if ban.is_doubt:
            yield from _doubt(data, ban)
            continue
        runs = any(node.name in ban.current for node in data.running)
        repair = (
            "Repair the replication link, if drbdadm status shows no resync" if runs else f"Bring {ban.holders} back"
        )
        if runs and data.volume:
            repair = f"Repair the replication link, if crm data status {data.volume} shows no resync"
        if runs and not any(node.name in ban.banned for node in data.running):
            repair = f"Let DRBD run on the other node again; crm why {data.clone.id} says why it does not"
        if _split(data):
            repair = "Resolve the split brain, as crm status describes"
        remedy = Step(f"{repair}. DRBD removes the constraint by itself when all nodes have the data.")
        yield finding(data, Code.REPLICA_BANNED, str(ban), remedy)


def _doubt(data: Copies, ban: DrbdBan) -> Iterator[Finding]:
    """Yield the finding of a copy that waits for its comparison, unless a ban of DRBD says more."""
    if all(data.ban_of(node) is ban for node in data.state.nodes if node.name in ban.banned):
        waiting = Step(
            "The cluster compares both copies while the other node serves. To follow that",
            f"crm data status {data.volume}",
        )
        yield finding(data, Code.REPLICA_BANNED, str(ban), waiting)


def _split(data: Copies) -> list[str]:
    """Return the nodes that a split brain has separated. Sometimes only one side notices it before the link drops."""
    states = {node.name: data.drbd_state(node) for node in data.running}
    apart = (State.SPLIT_BRAIN, State.STANDALONE, State.DISCONNECTED)
    return [name for name, state in states.items() if state in apart] if State.SPLIT_BRAIN in states.values() else []


def _split_brain(data: Copies) -> Iterator[Finding]:
    if not (nodes := _split(data)):
        return
    primaries = [node.name for node in data.primaries]
    others = [name for name in nodes if name not in primaries]
    # Vigil cannot know whose changes matter. It spells out only the way that keeps what clients see now.
    kept, victim = (*primaries, *others) if len(primaries) == len(others) == 1 else ("one node", "the other node")
    reason = f"DRBD has a split brain on {', '.join(nodes)}. The copies have different changes, and are not replicated"
    remedy = Remedy(
        Step(f"One side has to lose its changes ({_GUIDE})."),
        Step(f"To keep those of {kept}, first back up the disk of {victim}."),
        Step(
            f"Then, on {victim}",
            f"{_drbdadm(data, 'disconnect')}; {_drbdadm(data, 'connect', '--discard-my-data')}",
            node=victim,
        ),
        Step(f"Then, on {kept}", _drbdadm(data, "adjust"), node=kept),
    )
    if data.volume:
        chosen = kept if kept in nodes else "NODE"
        keeping = Step(f"To keep those of {kept}", f"crm data keep {data.volume} {chosen}")
        remedy = Remedy(Step("One side has to lose its changes."), keeping)
    yield finding(data, Code.SPLIT_BRAIN, reason, remedy, Level.ERROR)


def _held(data: Copies, about: StatusAnswer) -> Iterator[Finding]:
    """Yield why the clients of a database cannot write."""
    if not (reason := keepers.blockade(data.name, data.primaries)):
        return
    primary = data.primaries[0]
    if keepers.is_waiting_for_standby(data.name, data.primaries):
        remedy = Step(
            "Bring a standby back. Without replication=strict, check the fencing and the disks of all members."
        )
    elif keepers.has_opened(data.state, data.name, primary):
        remedy = Step(f"End the cause on {primary.name}, or wait for its end. Only a failed disk leads to a failover.")
    else:
        measured = replication_lag.parse(about.measurements.get(data.name, {}).get(primary.name, ""))
        reason += f" ({measured.problem})" if measured and measured.problem else ""
        remedy = Step("Wait, because its log may be the only one. To watch it", f"crm database status {data.name}")
    yield finding(data, Code.WRITES_SUSPENDED, reason, remedy, Level.ERROR)


def _suspended(data: Copies) -> Iterator[Finding]:
    for node in data.primaries:
        if data.drbd_state(node) == State.SUSPENDED:
            steps = Remedy(
                Step(
                    "After the loss of its peer, DRBD waits for its fence-peer handler. If this lasts, repair the link."
                ),
                Step(
                    f"To find the cause, on {node.name}",
                    f"{_drbdadm(data, 'status')}; vigil cluster health",
                    node=node.name,
                ),
            )
            reason = f"DRBD holds back all writes on {node.name}"
            yield finding(data, Code.WRITES_SUSPENDED, reason, steps, Level.ERROR)


def _drbdadm(data: Copies, *words: str) -> str:
    return command_line(("drbdadm", *words, data.parameters.get("drbd_resource", "RESOURCE")))


def _unsafe(data: Copies, standby: Standby) -> Finding:
    state = f"{standby.node} {standby.text}"
    node = data.state.nodes_by_name[standby.node.lower()]
    if data.agent in records.KEEPERS and keepers.is_reserve(data.state, data.name, node):
        reason = f"{state}. It has every acknowledged write, but a failover to it may be slow or fail"
        return finding(data, Code.REPLICA_BEHIND, reason, Step(f"Check the log of {data.name} on {standby.node}."))
    if data.agent == records.FOLDERS:
        reason = f"{state}. It may lack files of {standby.primary}"
        if standby.progress is Progress.UNKNOWN and standby.age_s is not None:
            log = Step(f"Check the log of {data.name} on {standby.node}, and that the nodes' clocks agree.")
            return finding(data, Code.REPLICA_BEHIND, reason, log)
        return finding(data, Code.REPLICA_BEHIND, reason, folders.remedy_for(data, node))
    if data.volume and (command := _OF_VOLUME.get(data.drbd_state(node))):
        remedy = Step(command[0], command[1].format(data.volume, standby.node))
        return finding(data, Code.REPLICA_BEHIND, f"{state}. It may lack data of {standby.primary}", remedy)
    if standby.progress is Progress.BEHIND:
        reason = f"{state}. It cannot replace {standby.primary} without a loss"
        reason += ", and is not promoted unasked" if bars.reason(data, node) else ""
        remedy = Step(
            f"check the connection and the log of {data.name} on {standby.node}.", condition="If it does not catch up"
        )
        return finding(data, Code.REPLICA_BEHIND, reason, remedy)
    if data.meters:
        remedy = Step(
            "check socket, user and password",
            f"crm configure show {data.meters[0].config_id}",
            condition="If this lasts",
        )
    elif data.agent in records.SILENT:
        remedy = Step(f"Add a clone of {records.METER} ({_GUIDE}).")
    else:
        remedy = Step(f"Ask {data.name} itself before a switch ({_GUIDE}).")
    return finding(data, Code.REPLICA_UNKNOWN, f"{state}. It may lack data of {standby.primary}", remedy)

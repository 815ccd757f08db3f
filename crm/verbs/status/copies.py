"""Warns about replicated data that the next fault of the primary could lose."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from crm.policy.model import ClusterState
from crm.policy.replicas import copies, records
from crm.policy.replicas.copies import Copies
from crm.verbs import replication
from crm.verbs.replication import Progress, Standby
from crm.verbs.status.findings import Code
from crm.verbs.status.model import Level, Notice

_GUIDE: Final = "docs/guide/replication.md"


def read(state: ClusterState, about: Mapping[str, Any]) -> Iterator[Notice]:
    """Yield warnings about standbys that may lack data, last copies, and bans by DRBD."""
    standbys = replication.read(state, about)
    for data in copies.read(state):
        yield from bans(data)
        banned = {node for ban in data.bans for node in ban.banned}
        for each in standbys:
            if each.instance == data.name and each.endangers and each.node not in banned:
                yield _unsafe(data, each)
        if len(data.running) == 1 and not data.standbys and data.clone.clone_max > 1:
            reason = f"only one copy is left, on {next(iter(data.running)).name}. No standby gets its changes"
            yield _warning(data, Code.LAST_COPY, reason, f"To see why no standby runs:  crm why {data.clone.id}")


def bans(data: Copies) -> Iterator[Notice]:
    """Yield an explanation of each constraint that DRBD's handler has set, with the safe way to its end."""
    for ban in data.bans:
        runs = any(node.name in ban.current for node in data.running)
        repair = (
            "Repair the replication link, if drbdadm status shows no resync" if runs else f"Bring {ban.holders} back"
        )
        remedy = f"{repair}. DRBD removes the constraint by itself when all nodes have the data."
        yield _warning(data, Code.REPLICA_BANNED, str(ban), remedy)


def _unsafe(data: Copies, standby: Standby) -> Notice:
    state = f"{standby.node} {standby.text}"
    if standby.progress is Progress.BEHIND:
        reason = f"{state}. It cannot replace {standby.primary} without a loss"
        remedy = f"If it does not catch up, check the connection and the log of {data.name} on {standby.node}."
        return _warning(data, Code.REPLICA_BEHIND, reason, remedy)
    if data.meters:
        remedy = f"If this lasts, check socket, user and password:  crm configure show {data.meters[0].config_id}"
    elif data.agent in records.SILENT:
        remedy = f"Add a clone of {records.METER} ({_GUIDE})."
    else:
        remedy = f"Ask {data.name} itself before a switch ({_GUIDE})."
    return _warning(data, Code.REPLICA_UNKNOWN, f"{state}. It may lack data of {standby.primary}", remedy)


def _warning(data: Copies, code: Code, reason: str, remedy: str) -> Notice:
    name = data.clone.id
    return Notice(Level.WARNING, f"{name}: {reason}.", remedy, about=(name,), reason=reason, code=code)

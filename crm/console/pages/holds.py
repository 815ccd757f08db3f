"""List the moves, bans and maintenance that are in effect, each with its end, its reason and the way to end it."""

from collections.abc import Container, Iterable, Iterator
from dataclasses import dataclass, replace

from crm.admin.verbs.lifecycle import RESTART
from crm.admin.verbs.target import Target
from crm.console.change_summary import CLUSTER, end_of, subject
from crm.console.changes import Changes
from crm.health.codes import Code
from crm.health.status.model import ClusterStatus
from crm.health.status.services import everything
lazy from crm.console.live import Snapshot


@dataclass(frozen=True, slots=True)
class Hold:
    """`key` is as `ChangeSummary.holds`. `about`: its resource and node. `until` is 0 without an end."""

    key: str
    text: str
    about: tuple[str, ...]
    until: int
    label: str
    command: str
    user: str = ""
    reason: str = ""


def in_effect(
    snapshot: Snapshot, target: Target, names: Container[str] | None = None, places: Iterable[str] = ()
) -> list[Hold]:
    """Return all, or those that concern these resources or nodes. `places`: the nodes where the resources run."""
    shared = {f"maintenance {name}" for name in (CLUSTER, *places)}
    changes, found = Changes(target, snapshot.user), []
    for each in (*_maintenance(snapshot), *_bans(snapshot.status)):
        if names is None or each.key in shared or any(name in names for name in each.about):
            change = changes.beginning(each.key)
            found.append(replace(each, user=change.user or each.user, reason=change.reason) if change else each)
    return found


def all_in_maintenance(status: ClusterStatus) -> bool:
    return any(each.code is Code.MAINTENANCE_MODE for each in status.found)


def _maintenance(snapshot: Snapshot) -> Iterator[Hold]:
    status = snapshot.status
    ends = {each.name or CLUSTER: each.end_s for each in snapshot.windows if each.end_s > status.now}
    nodes = [each.name for each in status.nodes if "maintenance" in each.state]
    flagged = (each for each in everything(status.resources) if "maintenance" in each.flags)
    # Resources also have the flag if they only share the maintenance of the cluster or of their node.
    others = [CLUSTER] if all_in_maintenance(status) else [e.id for e in flagged if set(nodes).isdisjoint(e.nodes)]
    for name in dict.fromkeys((*others, *nodes, *ends)):
        command = "crm maintenance off" if name == CLUSTER else f"crm maintenance off {name}"
        text = f"{'The cluster' if name == CLUSTER else name} is in maintenance"
        yield Hold(f"maintenance {name}", text, (name,), ends.get(name, 0), "End the maintenance", command)


def _bans(status: ClusterStatus) -> Iterator[Hold]:
    for ban in status.bans:
        if not ban.expired and not ban.constraint.endswith(RESTART):
            yield Hold(
                ban.constraint,
                f"{subject(ban)} is {'moved to' if ban.prefers else 'banned from'} {ban.node}",
                (ban.resource, ban.node),
                end_of(ban, status.now),
                "End the move" if ban.prefers or ban.passing else "Lift the ban",
                f"crm resource clear {ban.resource} {ban.node}",
                ban.owner,
            )

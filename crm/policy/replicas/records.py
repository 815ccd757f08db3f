"""Translates what agents record in node attributes about the standbys of replicated data.

The rules come from the documentation of Debian's agents, and from what they record when they run:

- `ocf:heartbeat:pgsql` writes `RSC-data-status`: `STREAMING|SYNC`, `CATCHUP|ASYNC`, `DISCONNECT`...
- `ocf:heartbeat:pgsqlms` writes a promotion score. It is negative for a standby that is more than `maxlag` behind.
- `ocf:linbit:drbd` writes a promotion score. `adjust_master_score` has the four scores; only the last one means that
  the node's data are current.
- The agents of Redis, MariaDB and MySQL record nothing. `ocf:vigil:Replication` does it for them: `replication-RSC` is
  the delay in seconds, `behind`, `disconnected` or `unknown`. Any agent may write this attribute.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from agents.common import known_agents
from agents.common.known_agents import Replication
from crm.policy.values import parse_integer, parse_score

PGSQL: Final = known_agents.PGSQL.name
POSTGRESQL: Final = known_agents.POSTGRESQL.name
OWN_MARIADB: Final = known_agents.MARIADB.name
KEEPERS: Final = known_agents.replicating(Replication.KEEPER)
"""Agents for databases that keep a record of the entitled copies."""
FOLDERS: Final = known_agents.FOLDERS.name
PGSQLMS: Final = known_agents.PGSQLMS.name
DRBD: Final = known_agents.DRBD.name
REDIS: Final = known_agents.REDIS.name
MARIADB: Final = known_agents.HEARTBEAT_MARIADB.name
SILENT: Final = frozenset(known_agents.replicating(Replication.MEASURED))
"""Agents that record nothing about their standbys."""
SCORING: Final = frozenset(known_agents.replicating(*Replication)) - SILENT
"""Agents whose promotion scores follow the state of the data."""
DATABASES: Final = frozenset(known_agents.replicating(Replication.KEEPER, Replication.SCORED, Replication.MEASURED))
METER: Final = known_agents.METER.name
"""The agent that measures the delay for them."""

MEASURED: Final = "replication-"
"""Prefix of the node attribute in which an agent records the delay of a standby."""
DISCONNECTED: Final = "disconnected"
MAX_DELAY_S: Final = 10
"""Delay in seconds up to which a connected standby counts as following."""
TRUE: Final = frozenset(("yes", "true", "1", "YES", "TRUE", "True", "ja", "on", "ON"))
"""Values that switch a parameter of these agents on (`ocf_is_true`)."""
_DRBD_SCORES: Final = (0, 10, 1000, 10000)
"""Default of `adjust_master_score`."""


class Progress(StrEnum):
    """How much of the primary's data a standby has.

    `FOLLOWS`: it is connected and gets each change a moment later. `BEHIND`: a switch would lose data.
    """

    CURRENT = "current"
    FOLLOWS = "follows"
    BEHIND = "behind"
    UNKNOWN = "unknown"

    @property
    def is_safe(self) -> bool:
        """Whether a planned switch to such a standby keeps the data."""
        return self in (Progress.CURRENT, Progress.FOLLOWS)


@dataclass(frozen=True, slots=True)
class Reading:
    """What is known of one copy. `text` continues a sentence that begins with the name of its node."""

    progress: Progress
    text: str
    unmeasured: bool = False
    """Nothing in this configuration can tell more, so it is of no use to wait."""
    movable: bool = False
    """What the copy lacks arrives when the service stops, so only a crash would lose it."""

    @property
    def may_catch_up(self) -> bool:
        """Whether a switch is not safe now, but can become so."""
        return not self.progress.is_safe and not self.unmeasured


NOT_RECORDED: Final = Reading(Progress.UNKNOWN, f"has a delay that its agent does not record; {METER} does", True)
_DISCONNECTED: Final = Reading(Progress.BEHIND, "is not connected to the primary")
_NOT_SEEN: Final = Reading(Progress.UNKNOWN, "has not yet been seen by the primary")


def delay(value: str | None, *, rounded_up: bool) -> Reading:
    """Read the attribute `replication-RSC`."""
    if value is None:
        return Reading(Progress.UNKNOWN, "has a delay that is not measured yet")
    if value == DISCONNECTED:
        return _DISCONNECTED
    if value == "behind":
        return Reading(Progress.BEHIND, "has not yet caught up with the primary")
    seconds = parse_integer(value) if value.isdecimal() else None
    if seconds is None:
        return Reading(Progress.UNKNOWN, "has a delay that cannot be measured")
    amount = f"{'up to ' if rounded_up else ''}{seconds} s behind"
    if seconds <= MAX_DELAY_S:
        return Reading(Progress.FOLLOWS, "follows the primary" + (f", {amount}" if seconds else ""))
    return Reading(Progress.BEHIND, f"is {amount} the primary")


def pgsql(recorded: str, *, has_primary: bool) -> Reading:
    """Read `RSC-data-status`. It has the state and the sync state of PostgreSQL's view pg_stat_replication."""
    streaming, _, mode = recorded.partition("|")
    if recorded == "DISCONNECT":
        return _DISCONNECTED
    if streaming == "STREAMING":
        if mode in ("SYNC", "QUORUM"):
            return Reading(Progress.CURRENT, "has every committed row")
        return Reading(Progress.FOLLOWS, "follows the primary; a crash of the primary can lose the last rows")
    if streaming in ("CATCHUP", "STARTUP", "BACKUP"):
        return Reading(Progress.BEHIND, "still copies rows from the primary")
    if recorded == "LATEST" and not has_primary:
        return Reading(Progress.CURRENT, "was the last primary")
    return _NOT_SEEN


def pgsqlms(score: int | None) -> Reading:
    """Read the promotion score of PAF's agent."""
    if score is None:
        return _NOT_SEEN
    if score < 0:
        return Reading(Progress.BEHIND, "is not connected to the primary, or more than maxlag behind")
    return Reading(Progress.FOLLOWS, "follows the primary")


def drbd(score: int | None, parameters: Mapping[str, str], nodes: int) -> Reading:
    """Read the promotion score of DRBD's agent (drbd-utils 9.22, `drbd_update_master_score`).

    An intentionally diskless node gets a score that is lower by one. `nodes`: the number of nodes of the device.
    """
    scores = [parse_score(word) or 0 for word in parameters.get("adjust_master_score", "").split()]
    _, remote, alone, current = scores if len(scores) == len(_DRBD_SCORES) else _DRBD_SCORES
    if score is None and drbd_hides_score(parameters):
        text = "may have old data: remove_master_score_if_peer_primary hides its state"
        return Reading(Progress.UNKNOWN, text, unmeasured=True)
    if score is None or score < remote:
        return Reading(Progress.BEHIND, "has old data, or does not know whether they are current")
    if score >= current - 1:
        return Reading(Progress.CURRENT, "has all data, if DRBD uses protocol C")
    if score < alone - 1:
        return Reading(Progress.BEHIND, "has no current data of its own")
    if nodes > 2:
        return Reading(Progress.UNKNOWN, "is not connected to one of the other nodes, which may be the primary")
    return Reading(Progress.BEHIND, "is not connected to the other node; its data may be old")


def drbd_hides_score(parameters: Mapping[str, str]) -> bool:
    """Return whether a healthy standby has no promotion score, just like one with old data."""
    return parameters.get("remove_master_score_if_peer_primary") in TRUE

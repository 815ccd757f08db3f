"""Defines what the cluster stores about the copies of a database: one cluster property, and one word for each node."""

from enum import StrEnum
from typing import Final, NamedTuple

PROPERTY: Final = "{}-copies"
"""Name of the cluster property, with the id of the primitive."""
PROPERTY_SET: Final = "{}_replication"
"""Id of its set. No file and no rollback changes a set with such an id (`crm.cib.ownership`)."""
TAKE_OVER: Final = "{}-take-over"
"""Transient node attribute with which an operator makes a copy the database, whatever it lacks."""
RESTORE: Final = "restore"
"""Value of TAKE_OVER with which no other copy is promoted, even if the named one does not start."""
COPY_ANEW: Final = "{}-copy-anew"
"""Transient node attribute with which an operator has a standby copied again."""
DOUBTFUL: Final = "restored=true"
"""Last word of a record that comes from a backup of the cluster. There may have been later ones."""
VOID: Final = "void=true"
"""Word in a record whose resource was removed, and has come back (`crm.policy.replicas.lifetime`)."""
CONDITION: Final = "replication-{}"
"""Transient node attribute: the `Condition` of this copy."""
LOWERED: Final = "{}-lowered"
"""Transient attribute of the primary: the settings with which it acknowledges writes that no standby has."""
UNSYNCED: Final = "{}-unsynced"
"""Transient node attribute: the settings with which a power cut can damage this copy."""
KEPT: Final = "{}-kept"
"""Transient node attribute: the folders with data that the database may lack."""
UNARCHIVED: Final = "{}-unarchived"
"""Transient node attribute: the folder with WAL that this former primary cannot archive."""
PENDING_TLS: Final = "TLS"
PENDING_NARROWER: Final = "fewer addresses"
"""Two words in the value of `PENDING`: the server lacks the cluster's TLS, or still listens everywhere."""
PENDING: Final = "{}-pending"
"""Transient node attribute: the settings that need a restart."""
REJECTED: Final = "{}-rejected"
"""Transient node attribute: those of the parameter `settings` that the server does not accept."""
SLOTS: Final = "{}-logical-slots"
"""Transient node attribute: the logical slots that an entitled copy lacks."""
TABLES: Final = "{}-tables"
"""Transient attribute of the primary: some tables that have no transactions."""
FOREIGN: Final = "{}-foreign-replica"
"""Transient attribute of the primary: a replica outside the cluster confirms its commits."""
HELD: Final = "{}-held"
"""Transient attribute of the promoted node: why a new client cannot log in, or why a commit does not end."""
DISKS: Final = "{}-disks"
"""Transient node attribute: the folders in which the server cannot write, each with the reason."""
EVENTS: Final = "{}-events"
"""Transient attribute of the primary: some scheduled events that do not run, although nobody has disabled them here."""
WARNINGS: Final = (LOWERED, UNSYNCED, KEPT, UNARCHIVED, PENDING, REJECTED, SLOTS, TABLES, FOREIGN, HELD, DISKS, EVENTS)


class ReplicationRecord(NamedTuple):
    """The copies that may be promoted.

    `database`: the identifier of the database. `era` grows when data are adopted or taken over, and `serial` with each
    other change. `primary` was promoted last. `standbys` have every acknowledged write if `synchronous`, and otherwise
    are within the limit of the lag. `slack`: so many of the standbys may lack the last writes, and nobody knows which.
    `open_store`: the primary of a mirror writes an embedded database of which one of the standbys has no moment.
    """

    database: str
    era: int
    serial: int
    primary: str
    standbys: tuple[str, ...]
    synchronous: bool
    slack: int = 0
    open_store: bool = False

    @property
    def version(self) -> tuple[int, int]:
        return self.era, self.serial

    @property
    def entitled(self) -> tuple[str, ...]:
        return self.primary, *self.standbys

    def text(self) -> str:
        names = ",".join(self.standbys)
        # Stored records have this form, and 0.6.0 reads it.
        standbys = f"standbys= voters={names} slack={self.slack}" if self.slack else f"standbys={names}"
        return (
            f"primary={self.primary} {standbys} mode={'sync' if self.synchronous else 'async'} "
            f"database={self.database} era={self.era} serial={self.serial}"
        ) + " store=open" * self.open_store


def parse(text: str) -> ReplicationRecord | None:
    """Return the record in the value of the property; None if it is none."""
    fields = dict(word.partition("=")[::2] for word in text.split())
    try:
        slack = max(0, int(fields.get("slack", 0)))
        standbys = tuple(filter(None, fields["voters" if slack else "standbys"].split(",")))
        era, serial = int(fields["era"]), int(fields["serial"])
        synchronous, open_store = fields["mode"] == "sync", fields.get("store") == "open"
        return ReplicationRecord(
            fields["database"], era, serial, fields["primary"], standbys, synchronous, slack, open_store
        )
    except KeyError, ValueError:
        return None


class Condition(StrEnum):
    """Value of the node attribute `replication-RESOURCE`."""

    ENTITLED = "entitled"
    BLOCKED = "blocked"
    FAILED = "failed"
    BEHIND = "behind"
    DISCONNECTED = "disconnected"
    RECOVERING = "recovering"
    OLD = "old"
    UNINFORMED = "uninformed"
    UNCONFIRMED = "unconfirmed"
    UNUSABLE = "unusable"
    REWINDING = "rewinding"
    COPYING = "copying"
    LAGGING = "lagging"
    FULL = "full"
    UNPROVEN = "unproven"
    STRANGER = "stranger"
    RESTORED = "restored"
    OUTRANKED = "outranked"
    OVERTAKEN = "overtaken"
    WITNESS = "witness"
    READER = "reader"


MEANINGS: Final = {
    Condition.ENTITLED: "has every committed row",
    Condition.BLOCKED: "acknowledges no write, because it waits for a standby",
    Condition.FAILED: "has a server that has failed",
    Condition.BEHIND: "has not yet caught up with the primary",
    Condition.DISCONNECTED: "is not connected to a primary, and may lack committed rows",
    Condition.RECOVERING: "has not yet replayed its log, or waits for the comparison with another copy",
    Condition.OLD: "lacks rows that the database is known to have had",
    Condition.UNINFORMED: "cannot know whether an absent node has gone on without it",
    Condition.UNCONFIRMED: "cannot prove that it has every committed row",
    Condition.UNUSABLE: "has no usable copy, and waits for the primary",
    Condition.REWINDING: "rewinds its data to follow the new primary",
    Condition.COPYING: "copies the database from the primary",
    Condition.LAGGING: "receives the committed rows, but lags in replaying them",
    Condition.FULL: "has no room for the WAL of a promotion",
    Condition.UNPROVEN: "has failed at its last promotion",
    Condition.STRANGER: "was writable without the cluster, so its data may differ",
    Condition.RESTORED: "has a restored backup, and waits for a take-over or a primary",
    Condition.OUTRANKED: "leaves the promotion to a copy that was restored, or that has served by hand",
    Condition.OVERTAKEN: "has less than another copy that runs, and leaves the promotion to it",
    Condition.WITNESS: "has every committed row, but is never promoted",
    Condition.READER: "follows the primary for reading, and is never promoted",
}
"""Each text continues a sentence that begins with the name of the node."""
PROMOTABLE: Final = (Condition.ENTITLED, Condition.LAGGING, Condition.FULL, Condition.UNPROVEN)
"""The conditions of a copy that has every acknowledged write. Only the first is fit for a planned switch."""

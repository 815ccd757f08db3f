"""Lets logical replication slots survive a failover, and finds those that would not.

From version 17 on, a standby copies the slots that have the option `failover` (PostgreSQL's manual: Replication Slot
Synchronization). That needs `hot_standby_feedback`, which holds back the primary's vacuum. So the settings are in force
only while such a slot exists.
"""

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from agents.common.formats import postgresql_settings
from agents.databases.postgresql.server import Server
from agents.databases.postgresql.settings import AWAITED_SLOTS, slot_of
from agents.keeper.facts import Report

_COPYING: Final = "sync_replication_slots"
_FEEDBACK: Final = "hot_standby_feedback"
# Earlier versions lack these columns, and JSON gives NULL for them.
_SLOTS: Final = """SELECT slot_name, (fields->>'failover')::bool, (fields->>'synced')::bool, active,
    fields->>'invalidation_reason' IS NULL FROM pg_replication_slots slot, to_jsonb(slot) fields
    WHERE slot_type = 'logical' AND NOT temporary ORDER BY 1"""
END_COPYING: Final = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'slotsync worker'"
"""A promotion waits for this process, which may wait for an answer of the dead primary."""


class _Slot(NamedTuple):
    name: str
    failover: bool
    synced: bool
    active: bool
    valid: bool


class LogicalSlots:
    """The results of the last look. `ready`: see `Report.logical`. `single`: the slots that a successor would lack."""

    def __init__(self, server: Server) -> None:
        self.ready: tuple[str, ...] = ()
        self.single: tuple[str, ...] = ()
        self._server = server

    def lead(self, standbys: Collection[str], reports: Mapping[str, Report]) -> None:
        """Do the work of a primary with these entitled standbys."""
        slots = self._look()
        self.ready = tuple(each.name for each in slots if each.failover and each.valid)
        copies = [reports.get(node, Report()).logical for node in standbys] or [()]
        self.single = tuple(each.name for each in slots if not all(each.name in names for names in copies))
        self._switch(on=bool(self.ready))

    def hold_consumers(self, standbys: Collection[str]) -> None:
        """Let no consumer get a change before these standbys have it. A failover could take that change back."""
        names = ",".join(sorted(map(slot_of, standbys))) if self.ready else ""
        if self._server.settings.change({AWAITED_SLOTS: names} if names else {}, (AWAITED_SLOTS,)):
            self._server.reload()

    def follow(self, offered: Collection[str]) -> None:
        """Do the work of a standby whose primary has these slots."""
        server, slots = self._server, self._look()
        for each in slots:
            # The slot of a former primary is in the way of its own copy.
            if each.name in offered and each.failover and not (each.synced or each.active):
                server.query(f"SELECT pg_drop_replication_slot('{each.name}')")
        # Only the copying removes the copy of a dropped slot.
        wanted = bool(offered) and server.given.node not in server.given.readers
        self._switch(on=wanted or any(each.synced for each in slots))
        self.ready = tuple(each.name for each in slots if each.synced and each.valid)
        self.single = tuple(each.name for each in slots if not (each.synced or each.name in offered))

    def _look(self) -> list[_Slot]:
        return [
            _Slot(name, *(flag == "t" for flag in flags)) for name, *flags in self._server.query(_SLOTS, prepared=True)
        ]

    def _switch(self, *, on: bool) -> None:
        server = self._server
        if on or server.settings.value(_COPYING):
            names = {_COPYING, _FEEDBACK}.difference(postgresql_settings.parse(server.given.settings))
            if server.settings.change(dict.fromkeys(names, "on") if on else {}, names):
                server.reload()

"""Does the keeper's work beside a primary: the role and the slots for standbys, and the steps of `rules.lead`."""

import re
from collections.abc import Collection, Iterable, Mapping
from contextlib import closing
from typing import Final, NamedTuple

from agents.common.formats.replication_record import ReplicationRecord
from agents.databases.postgresql import promotion_origin
from agents.databases.postgresql.control_file import lsn_of
from agents.databases.postgresql.logical_slots import LogicalSlots
from agents.databases.postgresql.replication_role import ReplicationRole
from agents.databases.postgresql.server import Server
from agents.databases.postgresql.settings import LIST, SLOT_PREFIX, list_text, slot_of
from agents.databases.postgresql.wire import Connection
from agents.keeper import rules
from agents.keeper.cluster import Cluster, View
from agents.keeper.facts import NOWHERE, Position, Report, Source
from agents.keeper.rules import Do, Knowledge, Mode, Step, Store, WaitFor
from agents.keeper.standby_lag import StandbyLag

REPORT_S: Final = 5.0
"""Time between two reports of the position and the floor. Each costs every node a write to its disk."""
INSPECT_S: Final = 2.0
"""Time between two looks at the role, at the server's own processes, and at the settings that lower the durability."""
MAX_FORKS: Final = 64
"""Number of earlier timelines in a report. A standby on an older one is copied."""
_LOOK: Final = f"""SELECT timeline_id, checkpoint_lsn, current_setting('{LIST}'),
    pg_size_bytes(current_setting('wal_segment_size')) FROM pg_control_checkpoint()"""
_SLOTS: Final = f"""SELECT slot_name, active, wal_status, application_name, state, flush_lsn, replay_lsn, sync_priority,
    restart_lsn, ssl FROM pg_get_replication_slots() LEFT JOIN pg_stat_replication sender ON sender.pid = active_pid
    LEFT JOIN pg_stat_ssl ON pg_stat_ssl.pid = active_pid
    WHERE starts_with(slot_name, '{SLOT_PREFIX}')"""
_END_SENDERS: Final = f"""SELECT pg_terminate_backend(pid) FROM pg_stat_replication
    WHERE pid IN (SELECT active_pid FROM pg_replication_slots WHERE starts_with(slot_name, '{SLOT_PREFIX}'))"""


_LOWERED: Final = """SELECT 'synchronous_commit=' || reset_val FROM pg_settings
    WHERE name = 'synchronous_commit' AND reset_val NOT IN ('on', 'remote_apply')
UNION SELECT name || ' on the command line' FROM pg_settings
    WHERE name = 'synchronous_standby_names' AND source = 'command line'
UNION SELECT each || coalesce(' for the role ' || rolname, '') || coalesce(' in the database ' || datname, '')
    FROM pg_db_role_setting LEFT JOIN pg_roles ON pg_roles.oid = setrole
    LEFT JOIN pg_database ON pg_database.oid = setdatabase, unnest(setconfig) each
    WHERE each ~* '^synchronous_commit=(?!(on|true|yes|1|remote_apply)$)' ORDER BY 1"""


class Slot(NamedTuple):
    """A row of `_SLOTS`."""

    name: str
    active: str
    wal_status: str
    node: str
    state: str
    flushed: str
    replayed: str
    priority: str
    oldest: str = ""
    encrypted: str = ""


class Primary:
    """One term as the primary. `source`: what it offers. `floor`: the highest so far, which the notes follow.

    `lowered`: the settings with which commits do not wait for the standbys. `lags` and `encrypted`: see `Sight`.
    `reserved`: the beginning of the WAL that each delayed copy needs, as the text for `keep_delayed_slots`.
    """

    def __init__(self, server: Server, cluster: Cluster, logical: LogicalSlots, resumed: int) -> None:
        given = server.given
        self.source: Source | None = None
        self.floor = NOWHERE
        self.lowered = ""
        self.lags: dict[str, tuple[int, int]] = {}
        self.encrypted: bool | None = None
        self.reserved = ""
        self._resumed = resumed
        self._inspected_s = -INSPECT_S
        self._server = server
        self._clock = server.clock
        self._cluster = cluster
        self._logical = logical
        self._role = ReplicationRole(server)
        self._mode = Mode(given.replication)
        self._pace = StandbyLag(given.standby_timeout, given.max_lag_mb << 20 if self._mode is Mode.ASYNC else None)
        self._waited: WaitFor | None = None
        self._mark: int | None = None
        self._checkpoint: Connection | None = None
        self._marking = self._flows = False
        self._reported_s = 0.0
        self._flowed_s = self._clock.steady_s()

    @property
    def is_blocked(self) -> bool:
        """Whether commits wait for longer than it takes to drop a standby."""
        return self._clock.steady_s() > self._flowed_s + self._server.given.standby_timeout

    def is_quiet(self, record: ReplicationRecord) -> bool:
        """Return whether each connected standby has all WAL and is entitled, as far as it ever can be."""
        readers = self._server.given.readers
        waiting = [node for node, lag in self.lags.items() if any(lag) or node not in record.standbys]
        return self._checkpoint is None and self._flows and self._role.is_sound and readers.issuperset(waiting)

    def note_rest(self) -> None:
        """Note that no commit has waited until now."""
        self._flowed_s = self._clock.steady_s()

    def work(self, view: View, known: Knowledge, position: Position) -> bool:
        """Do one round. Return whether the next one should follow soon."""
        server, record = self._server, known.record
        assert record is not None
        if self.source is None:
            server.folder.forbid_writable_start()
            self._role.create()
        self._inspect(position.timeline, hands_off=view.maintenance)
        waited, slack = self._read_list()
        self._finish_checkpoint()
        [[timeline, checkpoint, in_force, segment_bytes]] = server.query(_LOOK, prepared=True)
        self._end_cut_senders()
        running = {node for node, report in view.reports.items() if report.running}
        slots = keep_slots(server, view.nodes, running)
        senders = {node: each for node, each in slots.items() if each.node == node and each.flushed and node in running}
        replayed = {node: lsn_of(each.replayed) for node, each in senders.items()}
        ends = {node: (lsn_of(each.flushed), replayed[node]) for node, each in senders.items()}
        self.lags = {
            node: (max(0, position.lsn - got), max(0, position.lsn - done)) for node, (got, done) in ends.items()
        }
        self.encrypted = all(each.encrypted == "t" for each in senders.values()) if senders else None
        if (
            self._clock.steady_s() > self._reported_s + REPORT_S
            or self.source is None
            or slots.keys() != {*self.source.slots}
        ):
            delayed = sorted(slots.keys() & server.given.delays_ms)
            self.reserved = " ".join(f"{node}={slots[node].oldest}" for node in delayed)
        fit = self._fit(position, senders, {*waited, *record.standbys})
        self._logical.hold_consumers(slots.keys() & {*fit, *record.standbys})
        forks = self.source.forks if self.source else server.folder.forks(position.timeline)[-MAX_FORKS:]
        if (floor := rules.floor(record, waited, replayed, lsn_of(checkpoint))) > (forks[-1].lsn if forks else 0):
            self.floor = max(self.floor, Position(position.timeline, floor))
        checkpointed = int(timeline) == position.timeline
        self._offer(Source(position, forks, 0, tuple(sorted(slots)), checkpointed, self._resumed), int(segment_bytes))
        if known.broken and not checkpointed:
            self._begin_checkpoint(marking=False)
        if server.postmaster() is None:
            return True  # Its senders have ended with it. That is no reason to drop the standbys.
        known = known._replace(broken=known.broken | server.given.readers)  # Not even strict mode keeps them.
        reached, quorum = {node: replayed[node] for node in fit}, server.given.synchronous_standbys
        steps = rules.lead(known, self._mode, waited, reached, self._mark, slack=slack, quorum=quorum)
        # With ANY, all listed senders have the priority 1.
        ranks = {node: str(1 if slack else rank) for rank, node in enumerate(waited, 1) if node in senders}
        obeyed = in_force == list_text(waited, slack) and all(senders[node].priority == ranks[node] for node in ranks)
        self._carry_out((step for step in steps if obeyed or step is not Do.MARK), view, record)
        return bool(steps)

    def _carry_out(self, steps: Iterable[Step], view: View, last: ReplicationRecord) -> None:
        """Carry out steps in their order. An exception ends them."""
        server, folder = self._server, self._server.folder
        for step in steps:
            match step:
                case Store(record):
                    self._cluster.succeed(last, record, view)
                    folder.note(rules.learn(folder.notes, [Report(record, self.floor)])._replace(era=record.era))
                    server.log(f"stored {record.text()}")
                case WaitFor(names, slack):
                    self._waited = None
                    server.settings.wait_for(names, slack)
                    self._read_list()
                case Do.MARK if self._mode is Mode.ASYNC:
                    self._take_mark()
                case Do.MARK:
                    # Backends learn from the checkpointer that there is a list at all. A busy one reads it late, but
                    # before its next checkpoint.
                    self._begin_checkpoint(marking=True)

    def _end_cut_senders(self) -> None:
        """Free the slot of a standby whose link is cut, so that it returns over another one before it is dropped."""
        if cut := ", ".join(f"'{each.partition('%')[0]}'" for each in self._cluster.cut_addresses()):
            self._server.query(f"{_END_SENDERS} AND client_addr IN ({cut})")

    def _inspect(self, timeline: int, *, hands_off: bool) -> None:
        server, folder = self._server, self._server.folder
        if self._clock.steady_s() > self._inspected_s + INSPECT_S:
            if self._mode is not Mode.ASYNC:
                self.lowered = ", ".join(each for [each] in server.query(_LOWERED, prepared=True))
            if not hands_off:
                self._role.repair()
                server.wake_writers()
            self._inspected_s = self._clock.steady_s()
        alone = server.given.keep_lost_writes and (self._mode is Mode.ASYNC or bool(self.lowered))
        folder.note_past(promotion_origin.leading(folder.notes.past, timeline, lowered=alone, started=folder.started()))

    def note_floor(self) -> None:
        folder = self._server.folder
        folder.note(folder.notes._replace(floor=max(folder.notes.floor, self.floor)))

    def close(self) -> None:
        if self._checkpoint is not None:
            self._checkpoint.close()

    def _read_list(self) -> WaitFor:
        """Return the list in the file. If it is new to this process, the server may not have read it either."""
        waited = self._server.settings.waited()
        if waited != self._waited:
            self._waited, self._mark, self._marking = waited, None, False
            self._server.reload()
        return waited

    def _fit(self, position: Position, senders: Mapping[str, Slot], counted: Collection[str]) -> set[str]:
        flushed = {node: lsn_of(each.flushed) for node, each in senders.items() if each.state == "streaming"}
        flushed = {node: lsn for node, lsn in flushed.items() if node not in self._server.given.readers}
        fit = self._pace.fit(self._clock.steady_s(), position.lsn, flushed, counted)
        self._flows = self._waited is None or len(set(self._waited.names) - fit) <= self._waited.slack
        if self._flows:
            self._flowed_s = self._clock.steady_s()
        return fit

    def _offer(self, source: Source, segment_bytes: int) -> None:
        last, now_s = self.source, self._clock.steady_s()
        same = last and (last.slots, last.checkpointed) == (source.slots, source.checkpointed)
        if not same or now_s > self._reported_s + REPORT_S:
            self.source, self._reported_s = source._replace(oldest=self._server.folder.oldest_lsn(segment_bytes)), now_s
            self.note_floor()

    def _begin_checkpoint(self, *, marking: bool) -> None:
        if self._checkpoint is None:
            self._checkpoint, self._marking = self._server.connect(), marking
            self._checkpoint.send("CHECKPOINT")

    def _finish_checkpoint(self) -> None:
        if self._checkpoint is not None and self._checkpoint.has_answered():
            with closing(self._checkpoint) as connection:
                self._checkpoint = None
                connection.rows()
            if self._marking:
                self._take_mark()

    def _take_mark(self) -> None:
        self._mark = lsn_of(self._server.query("SELECT pg_current_wal_flush_lsn()")[0][0])


def keep_slots(server: Server, allowed: Collection[str], needed: Collection[str]) -> dict[str, Slot]:
    """Create the slots of the needed nodes, and drop those that are lost or not allowed. Return the slots by node."""
    nodes = {slot_of(node): node for node in allowed if node != server.given.node}
    found = {}
    for slot in map(Slot._make, server.query(_SLOTS, prepared=True)):
        if slot.name in nodes and (slot.wal_status != "lost" or slot.active == "t"):
            found[nodes[slot.name]] = slot
        elif slot.active == "f":
            server.query(f"SELECT pg_drop_replication_slot('{slot.name}')")
    for name, node in nodes.items():
        if node in needed and node not in found:
            server.query(f"SELECT pg_create_physical_replication_slot('{name}', true)")
            found[node] = Slot(name, "f", "reserved", "", "", "", "", "")
    return found


def keep_delayed_slots(server: Server, reserved: str) -> None:
    """Let a standby keep the WAL that its primary keeps for delayed copies. It may be their next primary."""
    wanted = dict(re.findall(r"(\S+)=([0-9A-F]+/[0-9A-F]+)?", reserved))
    for node, slot in keep_slots(server, wanted, wanted).items():
        if slot.oldest and slot.active == "f" and lsn_of(slot.oldest) < lsn_of(wanted.get(node, "")):
            server.query(
                f"""SELECT pg_replication_slot_advance('{slot.name}', '{wanted[node]}')
                WHERE pg_last_wal_replay_lsn() > '{slot.oldest}'"""
            )

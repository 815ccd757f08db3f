"""Does PostgreSQL's part of a promotion, and proves whether the server has ever been writable.

Theory of operation. The copy first replays all that it has confirmed. So its new timeline cannot begin before that, and
a copy that cannot do it fails while the record is unchanged. `Promoting` has the order of the other steps.
"""

from contextlib import suppress
from typing import Final

from agents.databases.postgresql import logical_slots, promotion_origin
from agents.databases.postgresql.control_file import lsn_text
from agents.databases.postgresql.instance import Instance
from agents.databases.postgresql.primary import keep_slots
from agents.databases.postgresql.server import LOOK_S, PATIENCE_S, Server
from agents.keeper import rules
from agents.keeper.cluster import Cluster, NotNow, Replaying, View
from agents.keeper.facts import Hold, Past, Position
from agents.keeper.promotion import Promoting
from agents.keeper.rules import Knowledge, Step, WaitFor
from agents.sdk import AgentFailure

ARCHIVE_S: Final = 10.0
"""Time for which a promotion waits for one file of restore_command. The copy has all confirmed WAL without it."""
_END_READERS: Final = """SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE backend_type = 'client backend' AND pid <> pg_backend_pid() AND state <> 'idle'"""


class Promotion(Promoting):
    def __init__(self, server: Server, cluster: Cluster, instance: Instance) -> None:
        super().__init__(server.given.node, cluster, server.folder, server.log)
        self._server = server
        self._clock = server.clock
        self._folder = server.folder
        self._instance = instance
        self._fetching: tuple[float, int] | None = None
        self._moved: tuple[Position | None, float] = None, 0.0

    def prepare(self, *, chosen: bool) -> None:
        """Raise NotNow until the copy has replayed all that it has confirmed, and Replaying while it gets on."""
        instance, copy, now_s = self._instance, self._instance.copy, self._clock.steady_s()
        if copy.position != self._moved[0]:
            self._moved = copy.position, now_s
        still_s = now_s - self._moved[1]
        if rules.must_replay(copy, chosen=chosen) or instance.has_stray_target:
            self.hurry()
            if copy.position and copy.unreplayed and still_s < self._server.given.server_timeout:
                raise Replaying(f"it has {(copy.received - copy.position.lsn) / 1e6:,.1f} MB of WAL left to replay")
            raise NotNow(f"it has not replayed all that it has confirmed{copy.hold and f' ({copy.hold})'}")
        # A restarted server finds the end of its WAL only by replaying it.
        if copy.position and self._server.connection and not (instance.end or copy.hold) and still_s < PATIENCE_S:
            raise Replaying(f"it replays the WAL on its disk, and is at {lsn_text(copy.position.lsn)}")

    def hurry(self) -> None:
        """End whatever holds the replay back."""
        instance, now_s = self._instance, self._clock.steady_s()
        hold, lsn = instance.copy.hold, instance.copy.position.lsn if instance.copy.position else 0
        if hold is not Hold.ARCHIVE or self._fetching is None or self._fetching[1] != lsn:
            self._fetching = now_s, lsn
        if self._folder.notes.past.restoring:
            return
        if hold is Hold.READER:
            if self._server.query(_END_READERS):
                self._server.log("ended the sessions that may hold back the replay")
        elif hold is Hold.DELAY or now_s > self._fetching[0] + ARCHIVE_S:
            instance.restart(str(hold), hurried=True)
        elif not instance.unblock() and hold is Hold.PAUSE:
            self._server.query("SELECT pg_wal_replay_resume()")

    def carry_out(self, steps: tuple[Step, ...], view: View, known: Knowledge, deadline: float) -> None:
        if known.record and self._server.connection is not None:
            # The checkpoint after the promotion would remove WAL that the others need.
            keep_slots(self._server, view.nodes, known.record.entitled)
        super().carry_out(steps, view, known, deadline)

    def _stored(self, past: Past) -> Past:
        end = self._folder.control().checkpoint if self._instance.is_resting else past.end
        return past._replace(led=True, end=end)

    def _wait_for(self, step: WaitFor) -> None:
        self._server.settings.wait_for(step.names)
        self._server.reload()

    def _open(self, deadline: float) -> None:
        server, instance = self._server, self._instance
        if instance.is_resting:
            instance.start(promotion_origin.Start.DIRECT)
        else:
            server.end_recovery()
        began, nudge_s, restarted = self._clock.steady_s(), 0.05, False
        while not ((seen := server.look()) and seen.writable):
            if self._clock.steady_s() > deadline or server.postmaster() is None:
                raise AgentFailure(f"PostgreSQL has not finished its promotion{server.last_error()}")
            if self._clock.steady_s() > began + nudge_s:
                server.reload()  # The recovery may sleep until its next attempt to connect.
                if nudge_s > PATIENCE_S:
                    server.wake()
                    with suppress(AgentFailure, OSError):
                        server.query(logical_slots.END_COPYING)
                nudge_s *= 2
            if seen and seen.hold in (Hold.READER, Hold.ARCHIVE):
                instance.look()
                self.hurry()
                restarted = restarted or instance.is_starting
            elif seen and restarted:
                server.end_recovery()  # A start removes the request.
                restarted = False
            self._clock.sleep(LOOK_S)
        self._folder.forbid_writable_start()

    def _succeeded(self, past: Past) -> Past | None:
        if not self._instance.is_writable:
            return None
        self._folder.forbid_writable_start()
        self._folder.end_restore()
        self._server.settings.forget_targets()
        return past._replace(doubtful=False)

    def _halt(self, past: Past, *, watched: bool) -> Past | None:
        folder = self._folder
        self._instance.halt()
        began = folder.newest_history() > past.timeline > 0
        untouched = past.led is not True  # The Store has failed, or its note.
        if not (
            untouched or promotion_origin.never_writable(past, folder.control(), began_timeline=began, watched=watched)
        ):
            return None
        folder.forbid_writable_start()
        # The next primary begins a timeline with the same number.
        return past._replace(outside=past.outside or (began and not untouched))

"""Carries out a promotion, and takes it back if the server never becomes writable.

Theory of operation. The copy first replays all that it has confirmed. So its new timeline cannot begin before that, and
a copy that cannot do it fails while the record is unchanged. The notes then keep the former record until the server is
writable. So a later keeper can give the entitlement back, too.
"""

from __future__ import annotations

import time
from contextlib import suppress
from typing import Final

from agents.postgresql import logical, origins
from agents.postgresql.instance import Instance
from agents.postgresql.primary import keep_slots
from agents.postgresql.server import LOOK_S, PATIENCE_S, Server
from agents.replicated import rules
from agents.replicated.cluster import Cluster, NotNow, View
from agents.replicated.facts import Hold, Report
from agents.replicated.record import Record
from agents.replicated.rules import Do, Knowledge, Step, Store, WaitFor
from agents.sdk import AgentFailure

ARCHIVE_S: Final = 10.0
"""Time for which a promotion waits for one file of restore_command. The copy has all confirmed WAL without it."""
_END_READERS: Final = """SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE backend_type = 'client backend' AND pid <> pg_backend_pid() AND state <> 'idle'"""


class Promotion:
    def __init__(self, server: Server, cluster: Cluster, instance: Instance) -> None:
        self._server = server
        self._folder = server.folder
        self._cluster = cluster
        self._instance = instance
        self._me = server.given.node
        self._before: Record | None = None
        self._watched = False
        self._fetching: tuple[float, int] | None = None

    @property
    def is_open(self) -> bool:
        """Whether a promotion has begun, and is neither finished nor taken back."""
        return (self._before or self._folder.notes.attempt) is not None

    def prepare(self, *, chosen: bool) -> None:
        """Raise NotNow until the copy has replayed all that it has confirmed."""
        copy = self._instance.copy
        if rules.must_replay(copy, chosen=chosen) or self._instance.has_stray_target:
            self.hurry()
            raise NotNow(f"it has not replayed all that it has confirmed{copy.hold and f' ({copy.hold})'}")

    def hurry(self) -> None:
        """End whatever holds the replay back."""
        instance, now_s = self._instance, time.monotonic()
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
        server, folder = self._server, self._folder
        if known.record and server.connection is not None:
            # The checkpoint after the promotion would remove WAL that the others need.
            keep_slots(server, view.nodes, known.record.entitled)
        for step in steps:
            match step:
                case Store(record):
                    # An earlier Store may have failed and yet taken effect.
                    if not (self._before and rules.is_promoting(self._me, known.record, self._before)):
                        self._before = known.record or record
                    self._cluster.store(record, view)
                    notes = rules.learn(folder.notes, [Report(record)])
                    past = notes.past._replace(led=True)
                    if self._instance.is_resting:
                        past = past._replace(end=folder.control().checkpoint)
                    folder.note(notes._replace(era=record.era, attempt=self._before, past=past))
                    server.log(f"stored {record.text()}")
                case WaitFor(names):
                    server.settings.wait_for(names)
                    server.reload()
                case Do.PROMOTE:
                    self._watched = True
                    self._open(deadline)

    def _open(self, deadline: float) -> None:
        server, instance = self._server, self._instance
        if instance.is_resting:
            instance.start(origins.Start.DIRECT)
        else:
            server.end_recovery()
        began, nudge_s, restarted = time.monotonic(), 0.05, False
        while not ((seen := server.look()) and seen.writable):
            if time.monotonic() > deadline or server.postmaster() is None:
                raise AgentFailure(f"PostgreSQL has not finished its promotion{server.last_error()}")
            if time.monotonic() > began + nudge_s:
                server.reload()  # The recovery may sleep until its next attempt to connect.
                if nudge_s > PATIENCE_S:
                    server.wake()
                    with suppress(AgentFailure, OSError):
                        server.query(logical.END_COPYING)
                nudge_s *= 2
            if seen and seen.hold in (Hold.READER, Hold.ARCHIVE):
                instance.look()
                self.hurry()
                restarted = restarted or instance.is_starting
            elif seen and restarted:
                server.end_recovery()  # A start removes the request.
                restarted = False
            time.sleep(LOOK_S)
        self._folder.forbid_writable_start()

    def settle(self, view: View, known: Knowledge) -> None:
        """End an open promotion: note its success, or stop the server and give the entitlement back."""
        folder, instance = self._folder, self._instance
        before, past = self._before or folder.notes.attempt, folder.notes.past
        assert before is not None
        back = None
        if instance.is_writable:
            folder.forbid_writable_start()
            folder.end_restore()
            self._server.settings.forget_targets()
            past = past._replace(doubtful=False)
        elif known.record and rules.is_promoting(self._me, known.record, before):
            instance.halt()
            began = folder.newest_history() > past.timeline > 0
            untouched = past.led is not True  # The Store has failed, or its note.
            if untouched or origins.never_writable(past, folder.control(), began_timeline=began, watched=self._watched):
                folder.forbid_writable_start()
                # The next primary begins a timeline with the same number.
                past = past._replace(failed=True, outside=past.outside or (began and not untouched))
                back = rules.given_back(known.record, before)
        # The note comes first. After a Store whose answer is lost, this node could take itself for the only one.
        notes = rules.learn(folder.notes, [Report(back)])._replace(attempt=None, past=past)
        try:
            folder.note(notes)
        finally:
            self._before, self._watched = None, False
            if back is not None:  # also with a full disk, which may be the cause
                self._cluster.store(back, view)
                self._server.log(f"the promotion has failed; stored {back.text()}")

"""PostgreSQL for seeded histories: its WAL and its processes are in memory, and its small files are real.

It answers the keeper's queries, streams to standbys, and acknowledges a commit as its list of standbys says. A start, a
reload, a promotion and a stream take a random time. A standby replays at once what it receives. The keeper's own
`Server` is real, but for its calls to processes and sockets.
"""

import itertools
import re
import signal
import sys

from agents.databases.postgresql.control_file import LIMITS, ControlFile, lsn_text
from agents.databases.postgresql.data_folder import DataFolder
from agents.databases.postgresql.repairs import Repairs
from agents.databases.postgresql.server import CONNECTING, Server
from agents.databases.postgresql.settings import LIST, Settings, slot_of
from agents.keeper.facts import NOWHERE, Past, Position, Stage

SEGMENT_BYTES, RECORD_BYTES, DATABASE = 16 << 20, 128, 7
SENDER_TIMEOUT_S, RECEIVER_TIMEOUT_S = 5, 12
_PIDS = itertools.count(100)


def lsn_at(records):
    return SEGMENT_BYTES + 40 + records * RECORD_BYTES


def node_in(connection):
    found = re.match(r"host=192\.0\.2\.(\d)", connection)
    return f"n{found[1]}" if found else ""


class Stream:
    """A WAL sender and its receiver. Each of them lives on for a while when the other has become silent."""

    def __init__(self, source, target):
        self.source, self.target, self.flushed, self.heard_s = source, target, len(target.wal), source.world.now_s
        self.pid = next(_PIDS)


class Machine:
    """`wal`: the timeline and the content of each record. `writes`: these contents. `waiting`: the open commits.

    `hung`: the processes that do not answer. `due`: what the postmaster does next, each with its time.
    """

    def __init__(self, world, given):
        self.world, self.given, self.name, self.path = world, given, given.node, given.pgdata
        self.wal, self.writes, self.slots, self.waiting = [], set(), set(), []
        self.state, self.checkpoint = "shut down", NOWHERE
        self.pid, self.run, self.senders, self.stream, self.has_streamed = None, None, {}, None, False
        self.hung, self.due, self.ended_streams = set(), [], 0
        self.list_text, self.upstream, self.slot, self.loads = "", "", "", 0
        given.notes_dir.mkdir(parents=True)
        given.log_path.touch()

    timeline = property(lambda self: self.wal[-1][0])
    position = property(lambda self: Position(self.timeline, lsn_at(len(self.wal))))
    is_writable = property(lambda self: bool(self.run) and self.state == "in production")
    listed = property(lambda self: re.findall('"([^"]*)"', self.list_text))

    # --- the disk

    def clear(self):
        for each in (*self.path.glob("pg_wal/*"), *self.path.glob("global/*")):
            each.unlink()
        self.wal, self.writes, self.slots = [], set(), set()

    def create(self, wal, state):
        self.clear()
        for each in ("pg_wal", "global"):
            (self.path / each).mkdir(parents=True, exist_ok=True)
        (self.path / "global/pg_control").write_bytes(DATABASE.to_bytes(8, sys.byteorder))
        self.append(*wal)
        self.state, self.checkpoint = state, Position(self.timeline, lsn_at(len(wal) - 1))

    def snapshot(self):
        """Return a function that sets the data and the keeper's notes back to this moment."""
        notes = self.given.notes_dir / "notes.json"
        wal, checkpoint, text = list(self.wal), self.checkpoint, notes.read_text()

        def put_back():
            self.create(wal, "in archive recovery")
            self.checkpoint = checkpoint
            notes.write_text(text)

        return put_back

    def append(self, *records):
        for timeline, content in records:
            if not self.wal or timeline != self.timeline:
                self.write_history(timeline)
                (self.path / f"pg_wal/{timeline:08X}{1:016X}").touch()
            self.wal.append((timeline, content))
            self.writes.add(content)

    def write_history(self, timeline):
        """Note that a timeline begins at the end of the WAL."""
        ends = {old: number for number, (old, _) in enumerate(self.wal, 1)}
        history = "".join(f"{old}\t{lsn_text(lsn_at(end))}\n" for old, end in ends.items())
        (self.path / f"pg_wal/{timeline:08X}.history").write_text(history)

    def commit(self, content):
        self.append((self.timeline, content))
        self.waiting.append((len(self.wal), content))

    def take_checkpoint(self):
        if self.is_writable:
            self.checkpoint = self.position
            self.append((self.timeline, f"checkpoint of {self.name}"))

    # --- processes

    def soon(self, most_s, work):
        self.due.append((self.world.now_s + self.world.random.uniform(0, most_s), work))

    def start(self):
        self.pid = next(_PIDS)
        self.recover()

    def recover(self):
        """Begin anew under the same postmaster, as after the crash of a backend."""
        self.end_backends()
        (self.path / "postmaster.pid").write_text(f"{self.pid}\nstarting\n")
        self.soon(1, self.open)

    def open(self):
        self.run, self.has_streamed = next(_PIDS), False
        self.state = "in archive recovery" if (self.path / "standby.signal").exists() else "in production"
        (self.path / "postmaster.pid").write_text(f"{self.pid}\nready\n")
        self.load()

    def load(self):
        settings = Settings(self.given)
        self.list_text, self.loads = settings.value(LIST), self.loads + 1
        wanted = node_in(settings.value("primary_conninfo")), settings.value("primary_slot_name")
        if (self.upstream, self.slot) != wanted:
            self.upstream, self.slot = wanted
            self.end_stream(self.stream)

    def end_recovery(self):
        """Write the history first. The server opens later, so a fault can come in between."""
        if not self.run:
            self.soon(0.2, self.end_recovery)
        elif not self.is_writable:
            self.load()
            self.end_stream(self.stream)
            self.upstream = ""
            self.write_history(self.timeline + 1)
            self.soon(0.3, self.promote)

    def promote(self):
        self.state = "in production"
        self.append((self.timeline + 1, f"promotion of {self.name}"))
        (self.path / "standby.signal").unlink(missing_ok=True)

    def shut_down(self):
        if self.run:
            self.take_checkpoint()
            for each in self.senders.values():
                each.target.receive()
            self.state = "shut down" if self.is_writable else "shut down in recovery"
        self.end()

    def end(self, *, silently=False):
        """End all processes. `silently`: the machine has lost its power, so no connection is closed."""
        if silently:
            self.senders, self.stream = {}, None
        self.end_backends()
        self.pid = None

    def end_backends(self):
        for each in (self.stream, *self.senders.values()):
            self.end_stream(each)
        self.run, self.waiting, self.hung, self.due = None, [], set(), []

    def step(self):
        now_s = self.world.now_s
        while self.due and self.due[0][0] <= now_s and "postmaster" not in self.hung:
            self.due.pop(0)[1]()
        for each in [each for each in self.senders.values() if now_s > each.heard_s + SENDER_TIMEOUT_S]:
            self.end_stream(each)
        if self.stream and now_s > self.stream.heard_s + RECEIVER_TIMEOUT_S:
            self.end_stream(self.stream)
        if self.is_writable:
            self.acknowledge()
        elif self.run and self.upstream and self.world.random.random() < 0.5:
            self.connect(self.world.nodes[self.upstream].machine)
            self.receive()

    # --- replication

    def connect(self, source):
        if self.stream or not source.run or self.name in source.senders or "postmaster" in source.hung:
            return
        reached = not self.world.is_cut(self.name, source.name) and (not self.slot or self.slot in source.slots)
        if reached and source.wal[: len(self.wal)] == self.wal:
            self.stream = source.senders[self.name] = Stream(source, self)
            self.has_streamed = True

    def receive(self):
        stream = self.stream
        is_sent = stream and stream.source.senders.get(self.name) is stream
        if is_sent and not self.world.is_cut(self.name, stream.source.name):
            self.append(*stream.source.wal[len(self.wal) :])
            stream.flushed, stream.heard_s = len(self.wal), self.world.now_s

    def end_stream(self, stream):
        if stream is None:
            return
        heard = not self.world.is_cut(stream.source.name, stream.target.name)
        if stream.target.stream is stream and (heard or stream.target is self):
            stream.target.stream = None
            stream.target.ended_streams += 1
        if stream.source.senders.get(stream.target.name) is stream and (heard or stream.source is self):
            del stream.source.senders[stream.target.name]
            stream.source.ended_streams += 1

    def acknowledge(self):
        while self.waiting:
            end, content = self.waiting[0]
            needed = int(self.list_text.split()[1]) if self.listed else 0
            if sum(each in self.senders and self.senders[each].flushed >= end for each in self.listed) < needed:
                return
            self.world.acknowledged[content] = self.name
            self.waiting.pop(0)

    # --- SQL

    def answer(self, sql):
        for mark, rows in ANSWERS.items():
            if mark in sql:
                return rows(self, sql) or []
        raise AssertionError(f"the simulated server does not know this query: {sql}")

    def look(self, _):
        end = lsn_text(self.position.lsn)
        if self.is_writable:
            return [["", "", "", end, f"{self.timeline:08X}{1:016X}", "", ""]]
        streamed = str(self.timeline) if self.stream else ""
        return [[end, end if self.has_streamed else "", streamed, "", "", "Activity RecoveryWalStream", ""]]

    @property
    def stream_pids(self):
        return sorted(each.pid for each in (self.stream, *self.senders.values()) if each)

    def slot_rows(self, _):
        listed, rows = self.listed, []
        streams = {slot_of(name): each for name, each in self.senders.items()}
        for slot in sorted(self.slots):
            if each := streams.get(slot):
                name, end = each.target.name, lsn_text(lsn_at(each.flushed))
                rank = name in listed and (1 if self.list_text.startswith("ANY") else listed.index(name) + 1)
                rows.append([slot, "t", "reserved", name, "streaming", end, end, str(int(rank)), end, "f"])
            else:
                rows.append([slot, "f", "reserved", *[""] * 7])
        return rows


WITHOUT_ROWS = (
    "SET synchronous_commit",
    "'synchronous_commit=' ||",
    "FROM pg_authid WHERE rolname",
    "'checkpointer'",
    "LOGIN REPLICATION",
    "pending_restart",
    "'logical'",
    "default_transaction_read_only",
    "slotsync",
)
ANSWERS = {
    "pg_is_wal_replay_paused() END": lambda own, _: [[" ".join(map(str, own.stream_pids)), own.loads, len(own.wal)]],
    "SELECT sourcefile": lambda own, _: [[str(own.path / "postgresql.auto.conf")]],
    "pg_last_wal_replay_lsn(), pg_last": Machine.look,
    "pg_get_replication_slots()": Machine.slot_rows,
    "pg_control_checkpoint()": lambda own, _: [
        [str(own.checkpoint.timeline), lsn_text(own.checkpoint.lsn), own.list_text, str(SEGMENT_BYTES)]
    ],
    "pg_create_physical": lambda own, sql: own.slots.add(sql.split("'")[1]),
    "pg_drop_replication_slot": lambda own, sql: own.slots.discard(sql.split("'")[1]),
    "SELECT pg_current_wal_flush_lsn()": lambda own, _: [[lsn_text(own.position.lsn)]],
    "CHECKPOINT": lambda own, _: own.take_checkpoint(),
    "IDENTIFY_SYSTEM": lambda own, _: [[str(DATABASE), str(own.timeline)]],
    "SHOW data_directory": lambda own, _: [[str(own.path)]],
    "SHOW hba_file": lambda own, _: [[str(own.path / "pg_hba.conf")]],
    "SHOW ssl": lambda *_: [["off"]],
    "current_setting('ssl_cert_file')": lambda *_: [["*", "", "off"]],
    "superuser_reserved_connections": lambda *_: [["f", "", "", ""]],
    "lc_messages": lambda *_: [["C", "t"]],
    "pg_conf_load_time()": lambda own, _: [[str(own.loads), "on", "on"]],
    "WITH files AS": lambda *_: [[name, "10"] for name in LIMITS],
    "SELECT current_setting('max_connections')": lambda *_: [["10"] * len(LIMITS)],
    **dict.fromkeys(WITHOUT_ROWS, lambda *_: []),
}
"""A part of each query, and its rows."""


class Session:
    def __init__(self, machine, life):
        if not machine.run:
            raise ConnectionRefusedError
        self.machine, self.life, self.run, self.sent = machine, life, machine.run, ""
        self.timeout_s = machine.given.server_timeout

    def limit(self, timeout_s):
        self.timeout_s = timeout_s

    def has_answered(self, within_s=0):
        return (bool(self.sent) and "backends" not in self.machine.hung) or self.run != self.machine.run

    def fileno(self):
        """Return what stands for a descriptor here: a function that says whether it has input."""
        return self.has_answered

    def send(self, sql):
        self.sent = sql

    def query(self, sql):
        self.send(sql)
        return self.rows()

    query_prepared = query

    def rows(self):
        self.life.await_answer(self.has_answered, self.timeout_s)
        sql, self.sent = self.sent, ""
        if self.run != self.machine.run:
            raise ConnectionResetError
        return self.machine.answer(sql)

    def close(self):
        self.run = 0


class Login(Session):
    """A new session. That of the write probe has a thread of its own, and never has to wait. A glance sets a limit."""

    limit_s = None

    def limit(self, timeout_s):
        self.limit_s = timeout_s

    def rows(self):
        if self.limit_s:
            self.life.await_answer(lambda: "postmaster" not in self.machine.hung, self.limit_s)
        return self.machine.answer(self.sent) if self.sent else []


class SimulatedAlarms:
    """Rings for new WAL and for the end of a stream, if they are watched. A node that is `deaf` loses these events."""

    def __init__(self, node):
        self.node, self.descriptors = node, []

    def set(self, folders, pids):
        node, machine, end, pids = self.node, self.node.machine, len(self.node.machine.wal), set(pids)
        self.descriptors = [lambda: not node.is_deaf and not pids.issubset(machine.stream_pids)]
        if machine.path / "pg_wal" in folders:
            self.descriptors.append(lambda: not node.is_deaf and len(machine.wal) != end)

    def clear(self):
        self.descriptors = []


class Thread:
    """Runs at its start, so that a seed has one course."""

    def __init__(self, target, args, daemon):
        self.start = lambda: target(*args)
        self.is_alive = lambda: False


class Folder(DataFolder):
    def __init__(self, machine, account):
        super().__init__(machine.given, account)
        self.machine = machine

    def control(self):
        own = self.machine
        recovered = own.position if "recovery" in own.state else NOWHERE
        return ControlFile(own.state, own.checkpoint, recovered, dict.fromkeys(LIMITS, 10))

    def disk_problems(self):
        return ""

    def is_full(self):
        return False


class SimulatedServer(Server):
    def __init__(self, machine, life):
        super().__init__(machine.given, life)
        self.machine, self.folder = machine, Folder(machine, self.account)

    def log(self, text):
        self.machine.world.tell(f"{self.machine.name} {text}")

    def postmaster(self):
        return self.machine.pid

    def configured(self, name, overrides=None):
        return "10" if name in LIMITS else ""

    def start(self, overrides):
        self.machine.start()

    def stop(self, limit_s):
        self.disconnect()
        if limit_s > 0 and self.machine.pid:
            self.clock.sleep(self.machine.world.random.uniform(0, 0.5))
            self.machine.shut_down()
        self.machine.end()

    def wake(self):
        self.machine.hung.clear()

    def send(self, number):
        own = self.machine
        if own.pid:
            own.soon(0.2, {signal.SIGHUP: own.load, signal.SIGUSR1: own.end_recovery}[number])
        return bool(own.pid)

    def knock(self, timeout_s):
        with self.answers.awaiting(CONNECTING):
            self.clock.await_answer(lambda: "postmaster" not in self.machine.hung, timeout_s)
            if not self.machine.pid:
                raise ConnectionRefusedError

    def connect(self, **more):
        self.knock(self.given.server_timeout)
        return Session(self.machine, self.clock)

    def begin_login(self, name):
        return Login(self.machine, self.clock)


class SimulatedRepairs(Repairs):
    """Notes the stages as the real repairs do. A rewind and a copy both take the primary's WAL after two rounds."""

    def __init__(self, server):
        super().__init__(server)
        self.server, self.folder, self.machine = server, server.folder, server.machine

    def _rewind(self, connection):
        yield from self.replace(connection, Stage.REWINDING, is_kept=False)
        self.rewinds += 1
        self.folder.note(self.folder.notes._replace(stage=Stage.REWOUND, past=Past(led=False)))

    def _copy(self, connection, record, superseded):
        yield from self.replace(connection, Stage.COPYING, is_kept=not superseded)
        self.rewinds = 0
        self.folder.note(self.folder.notes._replace(stage=Stage.READY, era=record.era, past=Past(led=False)))

    def replace(self, connection, stage, *, is_kept):
        own, world = self.machine, self.machine.world
        own.shut_down()
        yield
        source = self.reach(connection)
        if not is_kept:
            world.judge_deletion(own, source)
        self.enter(stage)
        if stage is Stage.COPYING:
            own.clear()
        yield
        own.create(self.reach(connection).wal, "shut down in recovery")
        world.counts[stage] += 1
        self.folder.forbid_writable_start()

    def reach(self, connection):
        source = self.machine.world.nodes[node_in(connection)].machine
        if not source.run or self.machine.world.is_cut(self.machine.name, source.name):
            raise ConnectionRefusedError("the primary cannot be reached")
        return source

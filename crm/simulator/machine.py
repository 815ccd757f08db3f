"""One simulated machine: its disk, its clocks, its messaging while that runs, and the attached crm.

The disk has real bytes: `messaging.daemon.persist` writes and reads files as on a real disk.
"""

import json
import random
from collections import deque
from dataclasses import dataclass, field
from pathlib import Path

from crm.simulator.clock import Clock
from messaging.daemon.persist import STATE_FILE, StateStore
from messaging.effects import Durable, Effect, Event
from messaging.membership.node import Node
from messaging.types import Delivered, Member, View, ViewId

MAX_UNREAD_DATAGRAMS = 200
"""Number of datagrams that the socket of a stopped node can hold. The kernel drops further ones."""

STATE_DIR = Path("/state")
RUN_DIR = Path("/run")
COPIES = (STATE_DIR / STATE_FILE, STATE_DIR / f"{STATE_FILE}.copy")

WALL_MS = 1_800_000_000_000
"""The time that a correct wall clock shows at virtual time 0, in milliseconds since the epoch."""


class Disk:
    """The files of a machine, like `messaging.daemon.persist.Machine`.

    The daemon writes in order: between `begin` and `sync`, one set of writes is under way. If the power fails, the
    first ones are complete, the next one is torn or missing, and the rest is missing. If only the daemon is killed, the
    kernel completes them all. RUN_DIR is in memory, or on the disk. On the disk, only the boot id shows that it is
    outdated.
    """

    def __init__(self, clock: Clock, rng: random.Random, run_in_memory: bool) -> None:
        self.slow_ms = 0
        self.wall_offset_ms = 0
        self.read_only = False
        self._clock = clock
        self._rng = rng
        self._run_in_memory = run_in_memory
        self._files: dict[Path, bytes] = {}
        self._under_way: list[tuple[Path, bytes]] | None = None
        self._boot = 1

    def read(self, path: Path) -> bytes:
        if path not in self._files:
            raise FileNotFoundError(2, "No such file or directory", str(path))
        return self._files[path]

    def replace(self, path: Path, data: bytes) -> None:
        if self.read_only and path.parent == STATE_DIR:
            raise OSError(30, "Read-only file system", str(path))
        if self._under_way is None or path.parent == RUN_DIR:
            self._files[path] = data
        else:
            self._under_way.append((path, data))

    def remove(self, path: Path) -> None:
        self._files.pop(path, None)

    def wall_ms(self) -> int:
        return max(0, WALL_MS + self._clock.now + self.wall_offset_ms)

    def boot_id(self) -> str:
        return f"boot-{self._boot}"

    def begin(self) -> None:
        self._under_way = []

    def sync(self) -> None:
        self._files.update(self._under_way or ())
        self._under_way = None

    def power_fails(self) -> None:
        """Lose the power: writes under way are half done, and a new boot follows."""
        rng, writes = self._rng, self._under_way or []
        self._under_way = None
        self._boot += 1
        done = rng.randint(0, len(writes))
        self._files.update(writes[:done])
        if done < len(writes) and rng.random() < 0.5:
            path, data = writes[done]
            self._files[path] = data[: rng.randrange(len(data))] + bytes(rng.choice([0, 0, 30]))
        if self._run_in_memory:
            for path in [path for path in self._files if path.parent == RUN_DIR]:
                del self._files[path]

    def wipe(self) -> None:
        """Replace the disk by an empty one."""
        self._files.clear()

    def rot(self) -> str:
        """Damage one of the two copies of the state. Return its name."""
        rng = self._rng
        try:
            for path in COPIES:
                json.loads(self._files[path])
        except KeyError, ValueError:
            return ""
        path = rng.choice(COPIES)
        data = self._files[path]
        place = rng.randrange(len(data))
        self._files[path] = rng.choice(
            [b"", data[:place], data[:place] + b"\xff" + data[place + 1 :], bytes(len(data))]
        )
        return path.name


@dataclass(slots=True)
class Session:
    """A connection of a crm, with the events that it got and the answers for which it waits."""

    number: int
    vouching: bool = True
    view: View | None = None
    view_count: int = 0
    sequence: int = 0
    """Sequence number of the last message delivered in `view`."""
    open_tokens: dict[int, ViewId] = field(default_factory=dict)
    since: dict[int, ViewId] = field(default_factory=dict)
    """For each member of the group, the view since which it has been a member without interruption."""
    last_direct: dict[int, int] = field(default_factory=dict)
    delivered: list[Delivered] = field(default_factory=list)
    directs: int = 0


@dataclass(slots=True)
class Machine:
    """A simulated machine with its messaging daemon.

    `life` counts starts and ends of the daemon. Events for an earlier incarnation are dropped.
    """

    node_id: int
    drift_ppm: int
    offset_ms: int
    disk: Disk
    store: StateStore
    core: Node | None = None
    me: Member | None = None
    incarnation: int = 0
    boot_id: str = ""
    """The boot of the machine in which the daemon was last started."""
    life: int = 0
    paused_until: int = 0
    writing: bool = False
    """Whether the daemon waits for its disk."""
    late: deque[Durable] = field(default_factory=deque)
    """States for which the daemon has stopped waiting. The first one is being written."""
    stored: Durable = field(default=Durable(0, False))
    """The last state whose write has ended."""
    refused: Durable | None = None
    """The newest state, if the machine's disk has refused it or is late with it."""
    timer_due: int | None = None
    link_check_ms: int = 0
    inbox: deque[Event] = field(default_factory=deque)
    datagrams_waiting: int = 0
    todo: deque[Effect] = field(default_factory=deque)
    """Effects of the core that are still to be performed."""
    newest: dict[int, int] = field(default_factory=dict)
    """The newest known incarnation of each peer. Datagrams of older ones are dropped, as by the frame codec."""
    session: Session | None = None
    sees_target: bool = True
    outside: bool = True
    """Whether its witnesses answer, because its cable and the network behind it work."""
    dark_since: int = 0
    told_evidence: bool = False
    no_evidence_since: int = 0
    leaving: bool = False
    installed: View | None = None

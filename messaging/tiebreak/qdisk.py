"""Reads and writes the quorum disk in a thread, and passes the results to the core.

The rules are in `qdisk_core`. A disk can block a system call for minutes. So a separate thread makes all of these
calls, one cycle at a time, and the loop never waits for it. A cycle that does not return extends no claim, so the claim
ends by itself.

A master that leaves first hands over to another node, while it is still a member. Otherwise the other half would have
no quorum until it has a new master. If a master was killed, its next incarnation does the same before the others hear
it.

Reads must come from the disk and not from this machine's memory, so they use O_DIRECT with aligned buffers. A block
device that does not support this is refused. A file may be without it, for nodes on one machine (a lab).
"""

import asyncio
import contextlib
import errno
import logging
import mmap
import os
import stat
import uuid
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from agents.common.linux import presence
from agents.common.linux.devices import leads_elsewhere
from agents.common.process.clock import now_ms
from agents.common.process.disk_thread import DiskThread, result_of
from agents.common.process.waiting import wait_until
from messaging.config import MessagingConfig
from messaging.errors import SetupError
from messaging.tiebreak import Surroundings, Tell
from messaging.tiebreak.heuristics import Heuristics
from messaging.tiebreak.qdisk_blocks import (
    BLOCK_SIZE,
    BLOCKS,
    DISK_SIZE,
    EMPTY,
    LABEL_BLOCK,
    VERSION,
    Claim,
    Label,
    is_ours,
    pack,
    state_block,
    unpack_label,
    unpack_state,
)
from messaging.tiebreak.qdisk_core import (
    Cycle,
    Effect,
    Evicted,
    Evidence,
    NoEvidence,
    Outcome,
    QuorumDiskCore,
    Relabelled,
    Say,
)
from messaging.types import Member

log = logging.getLogger("messaging.qdisk")

MAX_LABEL = 64
NOT_READ = "not read yet"
NO_LABEL = "none"
"""Stands for the unique id of a disk that has lost its label. The nodes stop writing to it, as if it were missing."""
IN_USE_S = 3.0
"""Seconds in which a node that uses a disk has written its state at least once."""


class NoLabel(SetupError):
    """Raised for a disk without a label. It counts as missing, so it keeps no node from starting."""


class Disk:
    """Whole blocks of an open device or file. Every call blocks until the disk answers, which may take very long."""

    def __init__(self, path: str) -> None:
        """Open the disk. Raise OSError if this fails, and SetupError if the file can never serve as a quorum disk."""
        self.path = path
        flags = os.O_RDWR | os.O_DSYNC | os.O_CLOEXEC
        self.direct = True
        try:
            self._descriptor = os.open(path, flags | os.O_DIRECT)
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            if stat.S_ISBLK(Path(path).stat().st_mode):
                raise SetupError(f"quorum disk {path}: the device permits no direct I/O (O_DIRECT)") from None
            self.direct = False
            self._descriptor = os.open(path, flags)
        self._buffer = mmap.mmap(-1, DISK_SIZE)  # anonymous memory begins at a page

    @property
    def moved(self) -> bool:
        """True if the path leads to another device or file now."""
        return leads_elsewhere(self.path, self._descriptor)

    @property
    def size(self) -> int:
        return os.lseek(self._descriptor, 0, os.SEEK_END)

    def read(self, first: int, count: int) -> list[bytes]:
        """Read that many blocks. Raise OSError if some cannot be read."""
        length = count * BLOCK_SIZE
        with memoryview(self._buffer) as whole, whole[:length] as part:
            if os.preadv(self._descriptor, [part], first * BLOCK_SIZE) != length:
                raise OSError(errno.EIO, "is shorter than a quorum disk")
            data = bytes(part)
        return [data[at : at + BLOCK_SIZE] for at in range(0, length, BLOCK_SIZE)]

    def write(self, number: int, block: bytes) -> None:
        """Write a block, and return when it is on the disk."""
        self._buffer[:BLOCK_SIZE] = block
        with memoryview(self._buffer) as whole, whole[:BLOCK_SIZE] as part:
            if os.pwritev(self._descriptor, [part], number * BLOCK_SIZE) != BLOCK_SIZE:
                raise OSError(errno.EIO, "took a part of a block only")

    def close(self) -> None:
        os.close(self._descriptor)
        self._buffer.close()


def make(path: str, cluster: str, label: str, *, force: bool = False) -> Label:
    """Make a quorum disk on a device, or in a new file. Raise SetupError if it contains other data."""
    if len(label) > MAX_LABEL:
        raise SetupError(f"a label has up to {MAX_LABEL} characters, got {len(label)}")
    try:
        if not presence.exists(Path(path)):
            Path(path).touch(mode=0o600)
        if stat.S_ISREG(Path(path).stat().st_mode) and Path(path).stat().st_size == 0:
            os.truncate(path, DISK_SIZE)
        disk = Disk(path)
        with contextlib.closing(disk):
            if disk.size < DISK_SIZE:
                raise SetupError(f"{path} has {disk.size} bytes; a quorum disk needs {DISK_SIZE}")
            blocks = disk.read(0, BLOCKS)
            found = unpack_label(blocks[0])
            if found is not None and not force:
                raise SetupError(
                    f"{path} is the quorum disk {found.label!r} of cluster {found.cluster!r} already; "
                    f"--force replaces it"
                )
            if not force and not all(block == EMPTY or is_ours(block) for block in blocks):
                raise SetupError(f"{path} is not empty: --force overwrites what is on it")
            if found is not None and _is_written(disk, blocks):
                raise SetupError(
                    f"nodes of cluster {found.cluster!r} are using {path} just now: "
                    f"without it they may lose their quorum. Stop them first"
                )
            for number, block in enumerate(blocks):
                if block != EMPTY:
                    disk.write(number, EMPTY)
            made = Label(cluster, str(uuid.uuid4()), label)
            disk.write(0, pack(made))
    except OSError as error:
        raise SetupError(f"{path} cannot be made a quorum disk: {error.strerror or error}") from None
    return made


def _is_written(disk: Disk, before: Sequence[bytes]) -> bool:
    """Return whether a node is using the disk. If the disk has states of nodes, watch it for `IN_USE_S`."""
    if all(block == EMPTY for block in before[1:]):
        return False
    return wait_until(lambda: list(disk.read(0, BLOCKS)) != list(before), IN_USE_S, IN_USE_S / 10)


def read_label(disk: Disk, cluster: str, label: str) -> Label:
    """Return the disk's label. Raise SetupError if the disk does not belong to this cluster, or has another label."""
    found = unpack_label(disk.read(0, 1)[0])
    if found is None:
        raise NoLabel(f"{disk.path} is no quorum disk; make it one, once, on one node: crm cluster mkqdisk {disk.path}")
    if (found.version, found.block_size) != (VERSION, BLOCK_SIZE):
        raise SetupError(
            f"quorum disk {disk.path} has version {found.version} and blocks of {found.block_size} bytes; expected "
            f"version {VERSION} and {BLOCK_SIZE}"
        )
    if found.cluster != cluster:
        raise SetupError(
            f"quorum disk {disk.path} belongs to cluster {found.cluster!r}, and this node to cluster {cluster!r}: "
            "each cluster needs a disk of its own"
        )
    if label and found.label != label:
        raise SetupError(f"quorum disk {disk.path} has the label {found.label!r}, and the configuration says {label!r}")
    return found


def check_ours(path: str, cluster: str, label: str) -> None:
    """Raise SetupError if a node would not start with this disk. It starts with one that is missing or has no label."""
    with contextlib.suppress(OSError, NoLabel), contextlib.closing(Disk(path)) as disk:
        read_label(disk, cluster, label)


def runs(numbers: Sequence[int]) -> list[tuple[int, int]]:
    """Return ascending numbers as runs of consecutive ones: (first, count)."""
    found: list[tuple[int, int]] = []
    for number in numbers:
        if found and sum(found[-1]) == number:
            found[-1] = (found[-1][0], found[-1][1] + 1)
        else:
            found.append((number, 1))
    return found


def perform(disk: Disk, cycle: Cycle) -> Outcome:
    """Run one cycle of writes and reads on the disk, and return its outcome. Call this only in the disk's thread."""
    written_ms: int | None = None
    began_ms = now_ms()
    try:
        before = disk.read(cycle.own, 1)[0]
        began_ms = now_ms()
        for number, block in cycle.writes:
            disk.write(number, block)
        written_ms = read_began_ms = now_ms()
        blocks: dict[int, bytes] = {}
        for first, count in runs((LABEL_BLOCK, *cycle.reads)):
            blocks |= zip(range(first, first + count), disk.read(first, count), strict=True)
        label = unpack_label(blocks[LABEL_BLOCK])
        uuid_ = NO_LABEL if label is None else label.uuid
        return Outcome(began_ms, written_ms, read_began_ms, now_ms(), blocks, before, uuid=uuid_)
    except OSError as error:
        return Outcome(began_ms, written_ms, error=f"{disk.path}: {error.strerror or error}")


class QuorumDisk:
    """The quorum disk as tie-breaker. `on_evicted` gets the name of the node that has continued without this one."""

    def __init__(
        self,
        config: MessagingConfig,
        me: Member,
        surroundings: Callable[[], Surroundings],
        on_evicted: Callable[[str], None],
    ) -> None:
        self._config = config
        self._rules = config.quorum.tie_breaker
        self._me = me
        self._surroundings = surroundings
        self._on_evicted = on_evicted
        self._on_change: Tell | None = None
        self._core: QuorumDiskCore | None = None
        self._label: Label | None = None
        self._disk: Disk | None = None
        self._thread: DiskThread | None = None
        self._task: asyncio.Task[None] | None = None
        self._heuristics = Heuristics(self._rules.heuristics, self._rules.min_score)
        self._trouble = ""
        self._no_successor = ""
        """Why the disk to which the path leads now cannot be used."""
        self._resigning = False
        self._was_master = False
        self._wake = asyncio.Event()
        self._cycled = asyncio.Event()

    # --- what the daemon uses

    async def check(self) -> None:
        """Check that the disk belongs to this cluster. Raise SetupError if not. A disk that does not answer yet, or
        has no label, only counts as absent.
        """
        self._thread = DiskThread("quorum-disk", realtime=True)
        try:
            async with asyncio.timeout(self._config.timers.deadtime_ms / 1000):
                await self._open()
        except (OSError, TimeoutError) as error:
            self._absent(getattr(error, "strerror", "") or "does not answer")
        except NoLabel as error:
            self._absent(str(error))

    def start(self, on_change: Tell) -> None:
        """Begin to use the disk, unless `settle` has done so."""
        self._on_change = on_change
        if self._task is not None:
            return
        self._thread = self._thread or DiskThread("quorum-disk", realtime=True)
        self._heuristics.start()
        self._task = asyncio.get_running_loop().create_task(self._run())
        self._task.add_done_callback(lambda task: None if task.cancelled() else task.result())

    async def settle(self, on_change: Tell) -> None:
        """Prepare the disk. Await this before any peer can hear this incarnation. Raise SetupError like `check`.

        If an earlier incarnation of this node died as master, another node becomes master first, so that its part keeps
        quorum.
        """
        await self.check()
        if self._was_master:
            self.start(on_change)
            await self._let_another_follow(cycles=2)  # the first cycle only shows which nodes are there
            self._resigning = False

    async def hand_over(self) -> None:
        """Let another node become master, unless one is. Await this before the goodbye."""
        if self._awaits_successor():
            await self._let_another_follow(cycles=1)
        self._resigning = True

    async def _let_another_follow(self, cycles: int) -> None:
        self._resigning = True
        self._wake.set()
        if self._core is None:
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(self._core.hand_over_ms / 1000):
                while cycles > 0 or self._awaits_successor():
                    self._cycled.clear()
                    await self._cycled.wait()
                    cycles -= 1

    def _awaits_successor(self) -> bool:
        return self._core is not None and self._core.awaits_successor(self._surroundings())

    def ask(self) -> None:
        """Report the present evidence again. It has an end, so it is never too old."""
        if self._core is not None and self._core.status(now_ms())["holds"]:
            self._emit([Evidence(self._core.evidence_until_ms())])
        else:
            self._emit([NoEvidence()])

    def relist(self, config: MessagingConfig) -> None:
        self._config = config
        if self._core is not None:
            self._core.relist({node.node_id: node.name for node in config.nodes})

    def status(self) -> dict[str, Any]:
        answer: dict[str, Any] = {"device": self._rules.device, "label": self._label.label if self._label else ""}
        if self._core is None:
            return {**answer, "holds": False, "error": self._trouble or NOT_READ}
        status = self._core.status(now_ms())
        return {**answer, **status, **self._heuristics.status(), "error": self._trouble or status["error"]}

    def trouble(self) -> str:
        """Return the disk's error; empty while it can be used."""
        error = self.status()["error"]
        if not error or error == NOT_READ:
            return ""
        return error if self._rules.device in error else f"{self._rules.device}: {error}"

    def close(self) -> None:
        self._heuristics.close()
        if self._task is not None:
            self._task.cancel()
        if self._thread is not None:
            self._thread.end()

    # --- the loop

    async def _open(self) -> None:
        thread, config = self._thread, self._config
        if thread is None:
            return

        def look() -> tuple[Disk, Label, bytes]:
            disk = Disk(self._rules.device)
            try:
                label = read_label(disk, config.cluster, self._rules.label)
                return disk, label, disk.read(state_block(self._me.node_id), 1)[0]
            except OSError, SetupError:
                disk.close()
                raise

        disk, label, left = await result_of(thread.call(look))
        earlier = unpack_state(left, label.uuid, self._me.node_id)
        self._was_master = earlier is not None and earlier.claim is not Claim.NONE
        self._disk, self._label = disk, label
        if not disk.direct:
            log.info("quorum disk %s: no direct I/O; good only for nodes of one machine", self._rules.device)
        names = {node.node_id: node.name for node in config.nodes}
        rules = self._rules
        self._core = QuorumDiskCore(
            self._me,
            label.uuid,
            names,
            rules.interval_ms,
            rules.tko,
            config.timers.deadtime_ms,
            master_wins=rules.master_wins,
        )
        self._trouble = ""

    def _absent(self, why: str) -> None:
        text = why if self._rules.device in why else f"{self._rules.device}: {why}"
        if text != self._trouble:
            log.error("quorum disk %s", text)
        self._trouble = text

    async def _run(self) -> None:
        due_ms = now_ms()
        while True:
            due_ms = max(due_ms + self._rules.interval_ms, now_ms())
            if self._core is None:
                await self._try_to_open()
            else:
                await self._cycle(self._core)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(max(0, due_ms - now_ms()) / 1000):
                    await self._wake.wait()
            self._wake.clear()

    async def _try_to_open(self) -> None:
        try:
            await self._open()
        except OSError as error:
            self._absent(error.strerror or str(error))
        except SetupError as error:
            self._absent(str(error))

    async def _follow(self, before: Disk, *, relabelled: bool) -> None:
        """Start again with the disk that the others now find under this path.

        The previous disk stays in use while the new one cannot serve.
        """
        try:
            await self._open()
        except (OSError, SetupError) as error:
            if relabelled:  # the old disk now belongs to another cluster, or was overwritten
                self._core = None
                before.close()
                self._absent(str(error))
            elif str(error) != self._no_successor:
                self._no_successor = str(error)
                log.warning(
                    "quorum disk: the one before is used as long as it works; %s leads to another: %s",
                    before.path,
                    error,
                )
            return
        before.close()
        self._emit([NoEvidence()])
        log.warning("quorum disk %s: another one now, or made anew", self._rules.device)

    async def _cycle(self, core: QuorumDiskCore) -> None:
        if self._disk is None or self._thread is None:
            return
        disk = self._disk
        around = self._surroundings()
        if (
            around.refused
        ):  # this node's id may belong to another node now, which would see a second machine with its id
            if core.claim is not Claim.NONE:
                self._emit(core.resign())
            self._cycled.set()
            return
        may_win = around.may_win and not self._resigning and self._heuristics.fit()
        effects, cycle = core.begin(replace(around, may_win=may_win), now_ms())
        self._emit(effects)
        job = asyncio.ensure_future(result_of(self._thread.call(lambda: (perform(disk, cycle), disk.moved))))
        done, _ = await asyncio.wait([job], timeout=core.hold_ms / 1000)
        if not done:
            self._absent(f"has not answered for {core.hold_ms} ms")
            await asyncio.wait([job])
            log.warning("quorum disk %s: answers again", self._rules.device)
        self._trouble = ""
        outcome, moved = job.result()
        effects = core.finish(outcome, now_ms())
        self._emit(effects)
        relabelled = Relabelled() in effects
        if relabelled or moved:
            await self._follow(disk, relabelled=relabelled)
        self._cycled.set()
        if core.may_bid(now_ms()):
            self._wake.set()

    def _emit(self, effects: Sequence[Effect]) -> None:
        for effect in effects:
            match effect:
                case Evidence(until_ms):
                    if self._on_change is not None:
                        self._on_change(True, until_ms)
                case NoEvidence():
                    if self._on_change is not None:
                        self._on_change(False)
                case Evicted(by):
                    self._on_evicted(by)
                case Say(text, trouble):
                    log.log(logging.ERROR if trouble else logging.INFO, text)

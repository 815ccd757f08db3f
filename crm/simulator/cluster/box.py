"""One simulated machine from the view of crm: its power, its folders, a disk that needs time, and the resources that
really run.

Theory of operation. `running` is the real state of the machine: the active resources and their roles. The cluster's
nodes can only learn it by asking. It changes when an agent has its effect, when a resource dies by itself, and when the
power fails. It does not depend on the cluster's data. A loss of power empties RUN_DIR, but not STATE_DIR.
"""

import asyncio
import random
import shutil
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Any

from agents.types import Operation
from crm.cib.replication.store import CibStore
from crm.simulator.cluster.loop import Process
from crm.simulator.cluster.parts import Missing
from crm.simulator.cluster.probes import Hardware, Setup

if TYPE_CHECKING:
    from crm.daemon.node.assembly import Node
    from crm.simulator.cluster.link import Link

STARTED = "Started"
PROMOTED = "Promoted"


@dataclass(slots=True, eq=False)
class Job:
    """A running agent. It belongs to the machine, because it can outlive the crm that started it."""

    operation: Operation
    owner: Process | None
    future: asyncio.Future[Any]
    alive: bool = True


@dataclass(slots=True, eq=False)
class Write:
    """A write to disk that is under way."""

    owner: Process | None
    work: Callable[[], Any]
    future: asyncio.Future[Any]


@dataclass(slots=True, eq=False)
class Box:
    """A simulated machine. `boots` counts how often its power was switched on."""

    node_id: int
    folder: Path
    powered: bool = False
    boots: int = 0
    burnt_out: bool = False
    """True while the machine cannot be switched on. Its power switch still works."""
    without_crm: bool = False
    """True while its crm cannot start."""
    stays_full: bool = False
    """True while its disk is full, whatever the storm does with `full_disk`."""
    running: dict[str, str] = field(default_factory=dict)
    started_by: dict[str, str] = field(default_factory=dict)
    """For each resource, the service that it last started here (`agents.service_of`)."""
    guests: set[str] = field(default_factory=set)
    """Running resources that arrived by live migration, and that the crm here has not noticed yet."""
    by_hand: set[str] = field(default_factory=set)
    """Resources that a person has started, and that no agent has started or stopped since."""
    jobs: list[Job] = field(default_factory=list)
    writes: list[Write] = field(default_factory=list)
    process: Process | None = None
    node: Node | None = None
    link: Link | None = None
    slow_disk_ms: int = 0
    full_disk: bool = False
    read_only_disk: bool = False
    missing: Missing = field(default_factory=Missing)
    hardware: Hardware = field(default_factory=Hardware)
    setup: Setup = field(default_factory=Setup)
    stops: Counter[str] = field(default_factory=Counter)
    """How often an agent has stopped each resource here."""
    storage: bool = True
    """Whether the resources can use their storage. A fence device can cut it off, while the machine continues."""
    cut_in: int = 0
    """The incarnation of messaging in which the storage was last cut off."""
    cut_by: int = 0
    """The member that has last cut the storage off."""
    let_go: set[str] | None = None
    """Resources that were not managed when the DC sent the order to leave. Maintenance may end meanwhile."""
    left_running: frozenset[str] = frozenset()
    """Resources that ran on when crm left the cluster last."""
    left: bool = False
    """Whether crm has left the cluster on purpose. The machine stays on, but its daemons must be started again."""

    @property
    def name(self) -> str:
        return f"n{self.node_id}"

    @property
    def run_dir(self) -> Path:
        return self.folder / "run"

    @property
    def state_dir(self) -> Path:
        return self.folder / "state"

    @property
    def crm_up(self) -> bool:
        return self.process is not None and self.process.alive

    def start_by_hand(self, name: str) -> None:
        """Start a resource without the cluster."""
        self.running[name] = STARTED
        self.started_by.pop(name, None)
        self.by_hand.add(name)

    def stop_by_hand(self, name: str) -> None:
        """Stop a resource without the cluster."""
        self.running.pop(name, None)
        self.by_hand.discard(name)

    def power_on(self) -> None:
        self.powered = True
        self.boots += 1
        self.left = False
        for folder in (self.run_dir, self.state_dir):
            folder.mkdir(parents=True, exist_ok=True)

    def power_off(self, rng: random.Random) -> None:
        """Cut the power. The memory is lost, and each write under way is left half done."""
        self.powered = False
        self.running.clear()
        self.left_running = frozenset()
        self.guests.clear()
        self.by_hand.clear()
        for job in self.jobs:
            job.alive = False
        self.jobs.clear()
        self.kill_crm(rng)
        self.left = False
        shutil.rmtree(self.run_dir, ignore_errors=True)

    def kill_crm(self, rng: random.Random) -> None:
        """Kill the crm. Its agents continue, and its write in progress is left half done."""
        if self.process is not None:
            self.process.kill()
        self.node = None
        for write in self.writes:
            tear(write.work, rng)
        self.writes.clear()


def tear(work: Callable[[], Any], rng: random.Random) -> None:
    """Execute a write up to a random point.

    A write of the CIB store ends after some of its steps. Other writes happen completely or not at all.
    """
    arguments = work.args if isinstance(work, partial) else ()
    save = arguments[0] if arguments else None
    if getattr(save, "__func__", None) is CibStore.save:
        store: CibStore = save.__self__  # type: ignore[union-attr]
        for _ in islice(store.save_steps(*arguments[1:]), rng.randint(0, 8)):
            pass
    elif rng.random() < 0.5:
        try:
            work()
        except OSError:
            return

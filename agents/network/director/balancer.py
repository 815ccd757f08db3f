"""Process that runs while a `Director` resource is started. It checks the real servers, and updates the kernel's table.

Theory of operation. A thread for each check tests its server repeatedly, and puts the results into a queue. Only the
main thread decides (`server_state`) and changes the kernel's table. It writes its state to a file for the agent's
monitor. The file has the working servers, and the notices that were not yet reported. The modification time of the file
shows that this process is alive.

The main thread also compares the kernel's table with the one that it wrote, and repairs any difference. The file names
no serving server meanwhile, so that a routed address withdraws its route if the repair does not succeed.

A reload replaces the process. The new one finds the file, and continues with the table that the kernel has.
"""

import os
import queue
import signal
import subprocess
import threading
import time
from collections import deque
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from itertools import zip_longest
from pathlib import Path
from typing import Final

from agents.network.director.checks import Check, Kind, Look, look
from agents.network.director.kernel import Backend, Refused, let_through
from agents.network.director.model import Real, Service, endpoint
from agents.network.director.report import Report
from agents.network.director.server_state import Health, Notice

ALIVE_S: Final = 2.0
"""Maximum number of seconds between two updates of the state file."""
DAMAGED: Final = "another program has changed or deleted the table in the kernel"
KEPT: Final = 50
"""Maximum number of notices about failed or recovered servers that are kept for the next monitor."""


@dataclass(frozen=True, slots=True)
class Plan:
    """Configuration of the balancer.

    `services`: the same servers behind one or more virtual addresses. `checks`: the checks of each server. `notify`: a
    command that runs when a server fails or works again.
    """

    services: tuple[Service, ...]
    checks: Mapping[Real, tuple[Check, ...]]
    notify: str = ""


def differing(backend: Backend, plan: Plan, fingerprints: list[str]) -> list[Service]:
    """Return the services for which the kernel has another table. Without fingerprints, any table is good."""
    return [
        service
        for service, written in zip_longest(plan.services, fingerprints[: len(plan.services)])
        if not (found := backend.fingerprint(service)) or written not in (None, found)
    ]


class Balancer:
    def __init__(self, plan: Plan, backend: Backend, state: Path) -> None:
        self._plan = plan
        self._backend = backend
        self._state = state
        self._health = Health(plan.services[0], plan.checks)
        self._found: queue.SimpleQueue[tuple[Real, int, Look]] = queue.SimpleQueue()
        self._compared_at = self._network_read_at = 0.0
        earlier = Report.read(state)
        self._resumed = bool(earlier.backend)
        self._health.resume(earlier)
        weights = earlier.weights or dict.fromkeys((*earlier.up, *earlier.serving), 1)  # 0.3.0 has stored none.
        self._table = tuple(Real(*endpoint(name), weight) for name, weight in weights.items())
        self._fingerprints = earlier.fingerprints
        self._notices = deque((Notice(**each) for each in earlier.notices), maxlen=KEPT)
        self._count = earlier.count
        self._problem = earlier.problem
        self._ending = False

    def run(self) -> None:
        """Check the servers and update the kernel's table until SIGTERM.

        Raise Refused if the kernel rejects the virtual service.
        """
        signal.signal(signal.SIGTERM, lambda *_: setattr(self, "_ending", True))
        for service in () if self._resumed else self._plan.services:
            self._backend.begin(service)
        for real, checks in self._plan.checks.items():
            for number, check in enumerate(checks):
                threading.Thread(target=self._watch, args=(real, number, check), daemon=True).start()
        while not self._ending:
            self._wait()
        for service in self._plan.services:
            self._backend.end(service)
        self._state.unlink(missing_ok=True)

    def _watch(self, real: Real, number: int, check: Check) -> None:
        while True:
            try:
                found = look(check, real)
            except Exception as error:  # Without this thread, the server would keep its last state forever.
                found = Look(f"the check itself failed: {type(error).__name__}: {error}")
            self._found.put((real, number, found))
            if check.kind is Kind.NONE:
                return
            time.sleep(check.again_s if found.problem else check.interval_s)

    def _wait(self) -> None:
        """Wait for results of checks, process all that are there, then update the kernel's table and the state file."""
        try:
            found = [self._found.get(timeout=ALIVE_S / 4)]
            while not self._found.empty():
                found.append(self._found.get())
        except queue.Empty:
            found = []
        for real, number, result in found:
            notice = self._health.on_look(real, number, result)
            if notice is not None:
                self._tell(notice)
        if self._health.known:
            self._follow()
        self._write()

    def _follow(self) -> None:
        wanted = self._health.table()
        try:
            if damaged := self._damaged(at_once=wanted != self._table):
                self._note_damage()
            elif wanted == self._table and self._fingerprints and not self._problem and not self._outdated():
                return
            self._fingerprints = [
                (self._backend.repair if service in damaged else self._backend.change)(service, self._table, wanted)
                for service in self._plan.services
            ]
        except Refused as error:
            self._problem = str(error)
            return
        self._table, self._problem = wanted, ""

    def _damaged(self, *, at_once: bool) -> list[Service]:
        """Return the services whose table is not the one that was written. Keep forwarding switched on."""
        now = time.monotonic()
        if not at_once and not self._problem and now - self._compared_at < self._backend.compare_s:
            return []
        self._compared_at = now
        if setting := let_through(self._plan.services[0]):
            self._tell(Notice("", True, f"another program has switched forwarding off; it is on again ({setting})"))
        return differing(self._backend, self._plan, self._fingerprints)

    def _note_damage(self) -> None:
        if not self._problem:
            self._problem = DAMAGED
            self._tell(Notice("", True, f"{DAMAGED}; it is written again"))
            self._write()

    def _outdated(self) -> bool:
        """Return whether the network has changed, so that the table must be written again.

        The backend is asked at most every ALIVE_S seconds.
        """
        now = time.monotonic()
        if now - self._network_read_at < ALIVE_S:
            return False
        self._network_read_at = now
        return any(self._backend.outdated(service, self._table) for service in self._plan.services)

    def _tell(self, notice: Notice) -> None:
        self._notices.append(notice)
        self._count += 1
        if self._plan.notify and notice.server:
            words = ["/bin/sh", "-c", f'{self._plan.notify} "$@"', "notify"]
            told = subprocess.Popen(
                [*words, "up" if notice.up else "down", notice.server, notice.reason],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
            )
            threading.Thread(target=told.wait, daemon=True).start()

    def _write(self) -> None:
        Report(
            ready=self._health.known and not self._problem,
            problem=self._problem,
            serving=[real.name for real in self._table if real.weight and not self._problem],
            up=[real.name for real in self._health.up],
            down=[real.name for real in self._health.down],
            weights={real.name: real.weight for real in self._table},
            configured={real.name: real.weight for real in self._plan.checks},
            fingerprints=self._fingerprints,
            notices=[asdict(notice) for notice in self._notices],
            count=self._count,
            backend=self._backend.name,
            pid=os.getpid(),
        ).write(self._state)

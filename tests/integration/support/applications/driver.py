"""Takes the applications of one lab through moves, power cuts and an upgrade, while their clients write.

After each step, every application has to take new writes, and to have the earlier ones. Only a power cut excuses a
loss, and only as far as the manual's table says.
"""

import fnmatch
import json
import os
import re
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any
from xml.etree import ElementTree

import recording
from recording import Write

from applications import page
from applications.clients import Client
from applications.page import Loss, When
from applications.table import Application
from crm.shell.commands.drill import NOT_TESTED
from crm.shell.lab.layout import LabError

if TYPE_CHECKING:  # It needs the fixtures of the labs, and tests/storage brings its own machines.
    from hosting.hosts import Hosts

QUIET_S = int(os.environ.get("VIGIL_QUIET_S", "600"))
_LOOK_EVERY_S, _ORDINARY_INTERVAL_S = 20, 4.0
STORES = "--accept store-in-mirror"
LEAST_WRITES = 2
"""An application serves if it has acknowledged so many new writes."""


@dataclass
class Record:
    """What one client knows."""

    application: Application
    data: str
    client: Client
    on_volume: bool
    writes: list[Write] = field(default_factory=list)
    """The attempts of the current step."""
    kept: list[Write] = field(default_factory=list)
    """The writes that the application had after the last step."""
    at_risk: tuple[float, float] = (0.0, 0.0)
    """The writes that began in this period may be lost."""

    def __str__(self) -> str:
        return f"{self.application.name}, {self.data}"

    @property
    def loss(self) -> Loss:
        return Loss.NOTHING if self.on_volume else page.losses()[self.application.name, self.data]

    def served(self, since: float) -> list[Write]:
        return [each for each in recording.acknowledged(self.writes[:]) if each.began > since]


class Driver:
    """`enter`: puts a thread into the network of the clients. `on_volume`: use the commands with --data.

    `others`: the number of further mirrors in the lab.
    """

    def __init__(
        self,
        hosts: Hosts,
        applications: Sequence[Application],
        enter: Callable[[], None],
        *,
        on_volume: bool = False,
        others: int = 0,
    ) -> None:
        self._hosts, self._applications, self._enter, self._on_volume = hosts, applications, enter, on_volume
        self._records = [
            Record(each, data, kind(each.address), on_volume)
            for each in applications
            for data, kind in each.clients.items()
        ]
        self._active, self._spare = hosts.lab.nodes
        self._steps, self._others = 0, others
        self._stores: set[str] = set()
        self.report: list[str] = []

    def check_proposals(self) -> None:
        """The first unit alone has to lead to the units and folders of the page."""
        for each in self._applications:
            said = self._hosts.crm(self._active, "protect", each.service, "--preview", "--json", *STORES.split()).stdout
            line = json.loads(said).get("proposal", f"crm protect {each.service}")
            assert line.partition(" --")[0].replace(".service", "").split()[2:] == each.units, line
            places = [re.findall(r"--(?:folder|data) \S+", text) for text in (line, each.proposed, each.commands)]
            assert sorted(places[0]) == sorted(places[1 if self._on_volume else 2]), said

    def check_quiet(self, use_others: Callable[[], None] = lambda: None) -> None:
        """Let the clients work, and rotate the logs at the beginning and halfway. No finding may come meanwhile.

        Only a mirror with a store may have some. On a busy host it also falls behind, and says so.
        """
        if not QUIET_S:
            return
        with self._step("quiet", _ORDINARY_INTERVAL_S):
            began, oldest_check, found = time.time(), 0.0, dict[tuple[str, ...], str]()
            rotations = [began + QUIET_S / 2, began]
            while time.time() < began + QUIET_S or oldest_check < began:
                if rotations and rotations[-1] <= time.time():
                    rotations.pop()
                    for node in self._hosts.lab.nodes:
                        self._hosts.sh(node, "logrotate --force /etc/logrotate.conf", None)
                use_others()
                self._await_service(time.time() + _LOOK_EVERY_S)
                asked, status = time.time(), self._status()
                ages_s = (each["age_s"] for each in status["checks"] if each["kind"] in ("unit", "database"))
                oldest_check = asked - max(ages_s)
                with_store = {each["subject"] for each in status["findings"] if each["code"] == "store-in-mirror"}
                for each in status["findings"]:
                    self._note_once(f"quiet: {each['severity']} {each['code']} {each['subject']} {each['item']}")
                    if each["subject"] not in with_store and (each["severity"] != "notice" or not self._on_volume):
                        found[each["code"], each["subject"], each["item"]] = each["cause"]
        assert not found, "\n".join(found.values())

    def drill(self) -> None:
        names = [each.service for each in self._applications]
        names += ["db"] * any("crm script run" in each.commands for each in self._applications)
        with self._step("drill"):
            for name in names:
                said = self._hosts.crm(self._spare, "drill", name, "--force", "--json", check=False)
                # The clients of this suite test what the drill cannot ask, such as DNS and DHCP.
                assert said.returncode in (0, NOT_TESTED), said.stdout + said.stderr
                (visit,) = json.loads(said.stdout)["visits"]
                self._note(f"drill of {name}: {visit['node']} answered at {', '.join(visit['answered'])}")
                assert visit["answered"]
        self._await_spare()

    def protect(self) -> None:
        for each in self._applications:
            line = each.with_volume.replace("crm ", "crm --force ") if self._on_volume else each.commands
            self._hosts.sh(self._active, line if self._on_volume else f"{line.rstrip()} {STORES}")
        self._prepare_clients()

    def protect_from_one(self) -> None:
        """Name only the first unit and the address. The command finds the rest, and builds the spare."""
        for each in self._applications:
            line = re.sub(r"--(folder|source) \S+", "", each.commands.rstrip())
            line = line.replace(f"crm protect {' '.join(each.units)}", f"crm --force protect {each.service}")
            self._note(self._hosts.sh(self._active, f"exec 2>&1\n{line} {STORES}"))
        self._prepare_clients()

    def _prepare_clients(self) -> None:
        with self._inside() as threads:
            for record in self._records:
                threads.submit(record.client.prepare).result()
        self._await_spare()

    def move(self) -> None:
        with self._step("move"):
            self._hosts.sh(self._active, f"crm --wait node standby {self._active}")
            self._active, self._spare = self._spare, self._active
        self._hosts.sh(self._active, f"crm --wait node online {self._spare}")
        self._await_spare()

    def cut_power(self, after_s: float) -> None:
        """Cut the power of the active node when the clients have written for so long."""
        began = time.time()
        with self._step("cut"):
            self._await_service(began + after_s)
            safe = [self._safe_until(each, began) for each in self._records]
            self._await_service(time.time())  # Right after a transfer, there would be nothing to lose.
            self._hosts.ask("crash", node=self._active)
            self._active, self._spare, cut = self._spare, self._active, time.time()
            for record, until in zip(self._records, safe, strict=True):
                record.at_risk = until, cut
            self._await_service(cut)
        for each in (each for each in self._applications if each.intact):
            self._hosts.sh(self._active, each.intact)
        self._hosts.boot(self._spare)
        self._await_spare()

    def upgrade(self, install: str) -> None:
        """The node on which the command is typed comes last, so the services end where they were."""
        update = page.commands("Upgrades", When.FIRST_NODE).replace("apt-get -y upgrade", f"{install} && sync -f /etc")
        with self._step("upgrade"):
            self._hosts.sh(self._spare, update)
        self._await_spare()

    def check_cron_jobs(self) -> None:
        for mark in (each.cron_mark for each in self._applications if each.cron_mark):
            self._hosts.everywhere(f"rm -f {mark}")
            self._await_file(self._active, f"find {mark}")
            self._hosts.sh(self._spare, f"systemctl is-active cron && test ! -e {mark}")

    def check_stores(self) -> None:
        patterns = [pattern for each in self._applications for pattern in each.stores.split()]
        matches = [fnmatch.filter(self._stores, each) for each in patterns]
        late = [fnmatch.filter(self._stores, each.late_stores) for each in self._applications]
        assert all(matches) and set().union(*matches, *late) == self._stores, f"expected {patterns}, got {self._stores}"

    def check_volumes(self) -> None:
        for each in self._applications:
            assert "are equal" in self._hosts.sh(self._active, f"crm data compare {each.service}")

    @contextmanager
    def _step(self, name: str, least_interval_s: float = 0) -> Iterator[None]:
        self._steps += 1
        step, stop = f"{name}{self._steps}", threading.Event()

        def write(record: Record) -> None:
            name = f"{step}-{record.data.split()[-1]}"
            for each in recording.record(record.client, name, stop, max(least_interval_s, record.client.interval_s)):
                record.writes.append(each)

        with self._inside() as threads:
            writers = [threads.submit(write, each) for each in self._records]
            try:
                self._await_service(time.time())
                yield
                self._await_service(time.time())
            finally:
                stop.set()
                for each in writers:
                    each.result()
            list(threads.map(lambda record: self._judge(record, step), self._records))

    def _judge(self, record: Record, step: str) -> None:
        new = recording.acknowledged(record.writes)
        owed, (since, until) = record.kept + new, record.at_risk
        lost: list[Write] = []

        def problem() -> str:
            try:
                lost[:] = recording.lost(owed, record.client.stored([each.key for each in owed]))
            except OSError as error:
                return f"{record}: cannot be read after {step}: {error}"
            wrong = [each.key for each in lost if not since < each.began < until]
            return f"{record}: lost after {step}: {wrong}" if wrong else ""

        self._await(problem)  # A mail can still be in the queue.
        oldest = f", from the last {until - lost[0].began:.0f} s" if lost else ""
        self._note(f"{step}: {record}: {len(lost)} of {len(new)} lost{oldest}")
        record.kept, record.writes = [each for each in owed if each not in lost], []

    def _safe_until(self, record: Record, began: float) -> float:
        """Return the time up to which a client's writes have to survive a power cut."""
        if record.loss is not Loss.NEWEST:
            return began if record.loss is Loss.STORE else float("inf")
        # The files of one transfer arrive in any order. A write from after its arrival proves that it has ended.
        first = self._arrived(record, began)
        self._arrived(record, time.time())
        return first.ended

    def _arrived(self, record: Record, since: float) -> Write:
        """Wait until a new write is in the spare's files, and return it."""
        self._await(lambda: "" if record.served(since) else f"{record}: not served")
        write, folders = record.served(since)[-1], " ".join(record.application.folders)
        self._await_file(self._spare, f"find {folders} -name {write.key}; grep -rlF {write.key} {folders}")
        return write

    def _await_service(self, since: float) -> None:
        def problem() -> str:
            waiting = [each for each in self._records if len(each.served(since)) < LEAST_WRITES]
            return "\n".join(f"{each}: not served: {each.writes[-1:]}" for each in waiting)

        self._await(problem)

    def _await_spare(self) -> None:
        """Wait until all copies follow. Then the units must run on the active node alone."""
        expected = sum(bool(each.folders) + ("crm script run" in each.commands) for each in self._applications)

        def problem() -> str:
            copies = self._status()["standbys"]
            wanted = self._active, "current" if self._on_volume else "follows"
            good = [each for each in copies if (each["primary"], each["progress"]) == wanted]
            return "" if len(good) == expected + self._others else f"not all copies follow {self._active}: {copies}"

        self._await(problem)
        self._hosts.wait_idle(self._active)
        states = f"systemctl is-active {' '.join(unit for each in self._applications for unit in each.units)}"
        assert set(self._hosts.sh(self._active, states, None).split()) == {"active"}
        assert set(self._hosts.sh(self._spare, states, None).split()) <= {"inactive", "failed"}
        for each in ElementTree.fromstring(self._hosts.sh(self._active, "cibadmin -Q")).iter("nvpair"):
            if each.get("name", "").endswith("-files-stores"):
                self._stores.update(json.loads(each.get("value", "[]")))
        for each in self._status()["findings"]:
            self._note_once(f"finding: {each['code']} {each['subject']} {each['item'] or each['cause']}")

    def _await_file(self, node: str, search: str) -> None:
        self._hosts.sh(node, f"timeout 300 sh -c 'until ({search}) 2>/dev/null | grep -q .; do sleep 0.5; done'")

    def _await(self, problem: Callable[[], str]) -> None:
        try:
            self._hosts.wait(lambda: not problem(), "waiting")
        except LabError:
            self._hosts.sh(self._active, "journalctl -n 100; crm status", None)
            raise AssertionError(problem()) from None

    def _status(self) -> dict[str, Any]:
        return json.loads(self._hosts.crm(self._active, "status", "--json", check=False).stdout)

    def _inside(self) -> ThreadPoolExecutor:
        return ThreadPoolExecutor(len(self._records), initializer=self._enter)

    def _note_once(self, line: str) -> None:
        if line not in self.report:
            self._note(line)

    def _note(self, line: str) -> None:
        self.report.append(line)
        sys.stdout.write(f"== {line}\n")

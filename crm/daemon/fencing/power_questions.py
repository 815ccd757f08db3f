"""Asks the fence devices about the power of living members. `fencing.power_reports` decides when, and what follows.

Theory of operation. The agent runs on the member that monitors the device, where the two take turns
(`agents.runner.standards.stonith.Sessions`). After the answer, the member in question gets a call. Any reply proves
that it has outlived the answer.

Each question and each answer goes to all members. Each member stores the answers "off", because it may restart while
the node in question is cut off.
"""

import asyncio
import contextlib
import json
import logging
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.linux.durable import write_atomically
from agents.types import ExecStatus, OperationResult
from crm.core.fencing.configuration import FenceConfiguration
from crm.daemon.base.clock import now_ms, until_tick
from crm.daemon.base.peers import Peers
from crm.daemon.base.tasks import Tasks
from crm.daemon.fencing.host import FencingHost, rest_of_group
from fencing.core import Fencer
from fencing.devices import STATUS_OFF, Device
from fencing.known_targets import KnownTargets
from fencing.power_reports import NEVER_MS, Report, Said, said_in_words
from messaging.types import Member

ASK_AGAIN_S: Final = 0.25
REPLY_S: Final = 5.0
"""Time for a member's reply."""
TELL: Final = "fence_power_reports"

Ask = Callable[[Device, str, str, int], Awaitable[OperationResult]]
"""Function that runs an action of a device for a target. The number says which of the possible members runs it."""

_log = logging.getLogger("vigil.fencing")


class PowerQuestions:
    """One member's part in the questions."""

    def __init__(self, host: FencingHost, core: Fencer, peers: Peers, tasks: Tasks, ask: Ask) -> None:
        self.is_scheduled = True
        """Whether this member asks by itself. The simulator may switch that off."""
        self._host = host
        self._core = core
        self._reports = core.reports
        self._peers = peers
        self._tasks = tasks
        self._ask = ask
        self._configuration = FenceConfiguration()
        self._looking: asyncio.Task[None] | None = None
        self._asking: dict[str, asyncio.Task[None]] = {}
        self._misses: dict[str, int] = {}
        """By device, the number of questions without an answer. Each makes the next member run the agent."""
        self._path = host.state_dir / "fence-devices-wrong"
        self._writing = asyncio.Lock()
        self._written = self._load()
        peers.handler(TELL, self._hear)

    def described(self) -> list[dict[str, Any]]:
        """Return the wrong reports for the status."""
        wrong = self._reports.wrong() if self._configuration.enabled else ()
        return [{"device": each.device, "target": each.target, "said": str(each.said)} for each in wrong]

    def on_configuration(self, configuration: FenceConfiguration) -> None:
        self._configuration = configuration
        if self.is_scheduled and self._devices() and (self._looking is None or self._looking.done()):
            self._looking = self._tasks.start(self._look())

    def tell_newcomers(self) -> None:
        self._tell(self._reports.current())

    async def ask_now(self, device: Device, limit_ms: int) -> None:
        """Ask a device about its members, as far as the time allows. A person waits for that."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(limit_ms / 1000):
                for target in self._reports.targets(device.id, self._members()):
                    await self._finished(device)
                    await asyncio.shield(self._begin(device, target))

    async def _finished(self, device: Device) -> None:
        """Wait until this member has no question to the device. Many devices permit only one session."""
        while (task := self._asking.get(device.id)) is not None and not task.done():
            await asyncio.wait((task,))

    # --- asking ------------------------------------------------------------------------------------------------------

    def _devices(self) -> list[Device]:
        return [each for each in self._configuration.devices if each.reports_power and self._configuration.enabled]

    def _members(self) -> dict[str, Member]:
        view = self._host.view
        return {} if view is None else {each.name: each for each in view.members if each.node_id in view.group}

    async def _look(self) -> None:
        while self._devices():
            await until_tick()
            lives = {name: member.incarnation for name, member in self._members().items()}
            if self._host.name not in lives or len(lives) < 2:
                continue
            rank = sorted(lives).index(self._host.name)
            for device in self._devices():
                monitor_ms = self._configuration.monitor_ms.get(device.id, 0)
                is_free = device.id not in self._asking or self._asking[device.id].done()
                if is_free and (target := self._reports.due(device.id, lives, monitor_ms, rank, now_ms())):
                    self._begin(device, target)

    def _begin(self, device: Device, target: str) -> asyncio.Task[None]:
        self._asking[device.id] = self._tasks.start(self._question(device, target))
        return self._asking[device.id]

    async def _question(self, device: Device, target: str) -> None:
        member = self._members().get(target)
        # A fencing that is under way needs the devices.
        if member is None or device not in self._devices() or self._core.past.pending():
            return
        question = self._reports.on_question(device.id, target, member.incarnation, now_ms())
        self._tell([question])
        if (report := await self._answer(device, member, question)) is None:
            return
        if report.said is not question.said and report in self._reports.wrong():
            _log.warning("%s", said_in_words(device.id, target, report.said))
        self._tell([report])
        self._store()

    async def _answer(self, device: Device, member: Member, question: Report) -> Report | None:
        if self._reports.depends_on_list(device, member.name):  # It may say "off" about each node that it lacks.
            result, reach = await self._run(device, "list", member.name), KnownTargets()
            only = device.fixed_plug if device.always_same else ""
            if not (result.ok and reach.learn_list(device.id, result.stdout, 0, only)):
                return None
            if not reach.able(device, member.name, 0):
                return self._reports.on_not_listed(question, now_ms())
        result = await self._run(device, "status", member.name)
        if result.rc == STATUS_OFF and question.said is not Said.OFF:
            # One wrong answer of a busy controller must not take the fencing away.
            result = await self._run(device, "status", member.name)
        heard_life = await self._heard(member)
        return self._reports.on_answer(question, result, heard_life, now_ms())

    async def _run(self, device: Device, action: str, target: str) -> OperationResult:
        result = await self._ask(device, action, target, self._misses.get(device.id, 0))
        if result.status is not ExecStatus.DONE or not (result.ok or result.rc == STATUS_OFF):
            self._misses[device.id] = self._misses.get(device.id, 0) + 1
        return result

    async def _heard(self, member: Member) -> int | None:
        """Return the incarnation in which the member replies now; None if it does not."""
        try:
            if member.name != self._host.name:
                async with asyncio.timeout(REPLY_S):
                    await self._peers.call(member.node_id, TELL, {"reports": []})
        except TimeoutError, ApiError:
            return None
        now = self._members().get(member.name)
        return None if now is None else now.incarnation

    # --- other members, and the disk ---------------------------------------------------------------------------------

    def _tell(self, reports: Iterable[Report]) -> None:
        told = [each.to_json(now_ms()) for each in reports]
        for member in rest_of_group(self._host) if told else ():
            self._tasks.start(self._tell_one(member, told))

    async def _tell_one(self, member: int, told: list[dict[str, Any]]) -> None:
        while member in rest_of_group(self._host):
            try:
                await self._peers.call(member, TELL, {"reports": told})
            except ApiError as error:
                if error.code == errors.UNAVAILABLE:  # The view has changed.
                    await asyncio.sleep(ASK_AGAIN_S)
                    continue
            return

    async def _hear(self, params: dict[str, Any]) -> dict[str, Any]:
        for told in params["reports"]:
            with contextlib.suppress(KeyError, TypeError, ValueError):  # A later version may know more answers.
                self._reports.take(Report.from_json(told, now_ms()))
        self._store()
        return {}

    def _load(self) -> list[list[str]]:
        try:
            stored = [[str(name), str(node), str(wiring)] for name, node, wiring in json.loads(self._path.read_bytes())]
        except FileNotFoundError:
            return []
        except (OSError, TypeError, ValueError) as error:
            _log.warning("%s cannot be read, so the fence devices count as right until asked: %s", self._path, error)
            return []
        for name, node, wiring in stored:
            # It is older than any answer that another member knows, but newer than no answer.
            self._reports.take(Report(name, node, wiring, said=Said.OFF, said_ms=NEVER_MS // 2))
        return stored

    def _to_store(self) -> list[list[str]]:
        return [[each.device, each.target, each.wiring] for each in self._reports.current() if each.said is Said.OFF]

    def _store(self) -> None:
        if self._to_store() != self._written or self._writing.locked():
            self._tasks.start(self._write())

    async def _write(self) -> None:
        async with self._writing:
            if (wanted := self._to_store()) == self._written:
                return
            write = partial(write_atomically, self._path, json.dumps(wanted).encode())
            try:
                await asyncio.get_running_loop().run_in_executor(None, write)
            except OSError as error:
                _log.warning("%s cannot be written: %s", self._path, error)
            self._written = wanted

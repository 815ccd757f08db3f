"""Runs the checks of `crm.health.checks` on this member, and shares their results. The node never waits for them.

Theory of operation. One task wakes at each tick, and begins what is due before the next one. Inspections run as
a process, unless their inputs are known and unchanged (`agents.checks.inputs`). Questions about disks and to services
run in threads that nobody joins, because a dead server can block them for ever. No check begins again while its last
attempt hangs.
"""

import asyncio
import json
import logging
import sys
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from functools import partial
from typing import Any, Final

from lxml import etree

from agents.checks import disk_space, duplicate_address, inputs, notes, routes
from agents.checks.check import OF_WRITERS, Check, Result, Topic, stamps
from agents.common.ipc.errors import BAD_REQUEST, FAILED, NOT_FOUND, TIMEOUT, UNAVAILABLE, ApiError
from agents.common.known_agents import VOLUME
from agents.common.process.daemon_thread import in_loose_thread
from agents.runner.environment import base_environment
from agents.runner.paths import AgentPaths
from agents.runner.process import run_process
from agents.services.units.writes import ledger
from agents.types import Operation
from crm.api.server import Call
from crm.cib import xml
from crm.cib.records import updates
from crm.core.controller import spare_checks
from crm.daemon.base.clock import PULSE_MS, next_tick_ms, now_ms, until_tick
from crm.daemon.base.own_thread import in_own_thread
from crm.daemon.base.tasks import Tasks
from crm.daemon.node.assembly import Node
from crm.daemon.observers.availability import Recorder
from crm.daemon.observers.client_checks import ClientChecks
from crm.daemon.observers.local_data import LocalDataRecords, key_of
from crm.daemon.observers.older_programs import OlderPrograms
from crm.daemon.observers.settings_watch import SettingsWatch
from crm.daemon.observers.write_watch import WriteWatch, is_observed
from crm.health.checks import required_checks
from crm.health.checks.check_schedule import INSPECTED, METERED, QUICK, RARE, URGENT, CheckSchedule, Entry
from crm.health.checks.member_results import rows_of

PROCESS_MS: Final = 240_000
MAX_IN_A_PROCESS: Final = 50
PEER_LIMIT_S: Final = 5.0
POST_MS_PER_CHECK: Final = 8
"""Large clusters share their results less often, but at least once in each quick period."""
PATIENCE_S: Final = 0.1
"""Time after which the next quick check begins beside one that has not ended."""
DESCRIBE_S: Final = 2.0
"""Time for reading the inputs of inspections. After it they run, because their process has time limits."""
REFRESH_S: Final = 15.0
"""Time for a check that a client waits for. It is below the limits of the console and of the network API."""
REFRESH_ATTEMPTS: Final = 2
"""A start or a stop of the unit spoils an attempt."""
_INSPECTIONS: Final = "agents.checks"
_PROGRAMS: Final = {_INSPECTIONS: INSPECTED, "crm.health.self_check": RARE, "crm.health.provider_check": METERED}
_WITH_UPKEEP: Final = (Topic.HOLDER, Topic.UNIT, Topic.CONTAINER)
"""These also report what other managers do to the resource (`agents.runner.repair`)."""
_VOLUME: Final = f"configuration/resources//primitive[@type='{VOLUME.name.rpartition(':')[2]}']"
_POST: Final = "conditions.post"
_REPEAT: Final = "checks.repeat"
_REFRESH: Final = "checks.refresh"

_log = logging.getLogger("vigil.conditions")


class ConditionChecks:
    """One member's part. `on_record` is a listener of the journal, and the whole is a guard of the executor."""

    def __init__(self, node: Node, availability: Recorder) -> None:
        self._node, self._me = node, node.settings.node_name
        self._availability = availability
        self._rounds = CheckSchedule()
        self._clients = ClientChecks(node, availability)
        self._tasks = Tasks(lambda error: _log.error("internal error in the checks: %r", error, exc_info=error))
        self._writes = WriteWatch(
            node.settings.state_dir / ledger.FILE,
            lambda: base_environment(node.executing.runner.paths),
            self._tasks,
            now_ms,
            lambda unit: self._rounds.on_writes(unit, now_ms()),
        )
        self._local_data = LocalDataRecords(node, availability.places)
        self._older, self._settings = (
            OlderPrograms(node, availability.places),
            SettingsWatch(node, availability.places, self._tasks),
        )
        self._units: dict[str, Entry] = {}
        """The checks whose writes are observed, by unit."""
        self._recorded: dict[str, Entry] = {}
        """Those and the checks of containers and virtual machines, by the key of their record."""
        self._is_to_store = False
        self._lanes: dict[str, asyncio.Task[None]] = {}
        self._basis: tuple[object, ...] = ()
        self._stamps_due_ms = self._shared_ms = 0
        self._has_news = False
        self._describing: asyncio.Task[list[object]] | None = None
        self._listing, self._has_ended = asyncio.Lock(), asyncio.Event()
        node.peers.handler(_POST, self._on_post)
        node.peers.handler(_REPEAT, self._on_repeat)
        node.api.method(_REPEAT, self.repeat)
        node.peers.handler(_REFRESH, self._on_refresh)
        node.api.method(_REFRESH, self.refresh)

    def start(self) -> None:
        self._tasks.start(self._run())

    async def close(self) -> None:
        await self._tasks.cancel()
        self._writes.close()
        self._settings.close()

    def on_record(self, record: Mapping[str, Any]) -> None:
        acts = record["event"] in ("action", "action_result") and record["operation"] not in ("monitor", "notify")
        if acts or record["event"] == "upkeep":
            self._rounds.on_operation(record["resource"].partition(":")[0], now_ms())
        elif record["event"] == "view":
            self._node.conditions.keep(self._members().values())

    async def before(self, operation: Operation) -> str:
        return ""

    async def after(self, operation: Operation, ok: bool) -> None:
        """Store the last new places of a unit before its stop is reported. The next node could start it at once."""
        started = self._rounds.entries.get((Topic.UNIT, operation.resource)) if operation.action == "start" else None
        if started and started.result.versions:  # A start that has failed may have converted the data, too.
            self._tasks.start(self._older.store(self._units, started.check.given["unit"]))
        own = (self._rounds.entries.get((kind, operation.resource)) for kind in OF_WRITERS)
        entry = next(filter(None, own), None) if operation.action == "stop" else None
        if entry is None or not (unit := key_of(entry.check)):
            return
        try:
            async with asyncio.timeout(REFRESH_S):
                if has_observer := is_observed(entry.check):
                    await self._writes.look(stopped=unit)
                if entry.lacks_writes or not has_observer:
                    await self._on_refresh({"resources": [operation.resource], "max_age_ms": 0})
                await self._local_data.store(self._recorded, stopped=unit)
        except (TimeoutError, ApiError) as error:  # A failed stop would get the node fenced.
            _log.warning("the last writes of %s are unknown: %s", unit, str(error) or "the check takes too long")

    def folders_of(self, primitive: str) -> list[str]:
        """Return the places of a primitive's data that only its inspection knows."""
        return [path for each in self._rounds.results_of(primitive) for path in each.folders]

    async def repeat(self, call: Call) -> dict[str, Any]:
        """Repeat a rare check now, because a client has had another result. Only the DC checks the fencing."""
        call.only("kind")
        if (kind := call.need_text("kind")) not in RARE:
            raise ApiError(BAD_REQUEST, f"kind: expected {' or '.join(RARE)}")
        dc = self._node.controller.dc
        if kind == Topic.FENCING and dc not in (None, self._node.settings.node_id):
            await self._node.peers.ask_all((dc or 0,), _REPEAT, {"kind": kind}, PEER_LIMIT_S)
        await self._on_repeat({"kind": kind})
        return {}

    async def _on_repeat(self, params: dict[str, Any]) -> None:
        if entry := self._rounds.entries.get((params["kind"], "")):
            entry.due_ms = now_ms()

    async def refresh(self, call: Call) -> dict[str, Any]:
        """Let a member check some units now, and return when the status has the results.

        The check goes on after a timeout. With `max_age_ms`, the next call waits for it instead of beginning another.
        """
        call.only("node", "resources", "max_age_ms")
        name, resources = call.need_text("node"), call.need_text("resources").splitlines()
        params = {"resources": resources, "max_age_ms": call.integer("max_age_ms", 0)}
        if (member := next((each for each, known in self._members().items() if known == name), None)) is None:
            raise ApiError(NOT_FOUND, f"{name} is no member")
        try:
            async with asyncio.timeout(REFRESH_S):
                if name == self._me:
                    rows = await self._on_refresh(params)
                else:
                    rows = await self._node.peers.call(member, _REFRESH, params)
        except TimeoutError:
            raise ApiError(TIMEOUT, f"a new check has taken more than {REFRESH_S:g} s") from None
        except ApiError as error:
            if error.code == UNAVAILABLE:  # For clients, that code means that there is no cluster to ask.
                raise ApiError(FAILED, "the members have changed during a new check") from None
            raise
        self._node.conditions.post(name, rows, now_ms())
        return {}

    async def _on_refresh(self, params: dict[str, Any]) -> list[Any]:
        keys = [(kind, each) for each in params["resources"] for kind in OF_WRITERS]
        since_ms = now_ms() - params["max_age_ms"]
        attempts = 0
        await self._list()
        while old := self._rounds.older_than(keys, since_ms):
            if any(each.is_running for each in old):  # That check may have looked before the last writes.
                self._has_ended.clear()
                await self._has_ended.wait()
            elif attempts < REFRESH_ATTEMPTS:
                attempts += 1
                await asyncio.wait([self._tasks.start(self._perform(_INSPECTIONS, self._rounds.begin(old, now_ms())))])
            else:
                raise ApiError(FAILED, f"a new check has had no result (see the log of vigild on {self._me})")
        return rows_of(self._rounds, now_ms())

    def _members(self) -> dict[int, str]:
        view = self._node.controller.view
        return {each.node_id: each.name for each in view.members if each.node_id in view.group} if view else {}

    async def _run(self) -> None:
        await self._clients.load()
        controller = self._node.controller
        while True:
            await until_tick(self._pulse_ms)
            if controller.synced and not controller.shutting_down:
                await self._list()
                self._pulse()

    @property
    def _pulse_ms(self) -> int:
        return min(PULSE_MS, self._rounds.quick_ms) if self._rounds.round_ms else PULSE_MS

    def _ahead_ms(self) -> int:
        """Return the time within which nothing can wait for the next pulse."""
        return next_tick_ms(self._pulse_ms) - now_ms() - 1

    def _pulse(self) -> None:
        by_ms = now_ms() + self._ahead_ms()
        due = self._rounds.kinds_due(by_ms)
        if by_ms >= self._stamps_due_ms or any(each.result.obstacles for each in self._rounds.entries.values()):
            self._begin("stamps", self._compare_stamps)
        if self._has_news or due.intersection(QUICK):
            self._begin("quick", self._quick)
        for module, kinds in _PROGRAMS.items():
            if due.intersection(kinds):
                self._begin(module, partial(self._inspect, module))
        if self._is_to_store:
            self._begin("local data", self._store_local_data)
        for unit in self._local_data.due(self._units, self._rounds.quick_ms)[:1]:
            self._begin("later places", partial(self._local_data.let_follow, unit, self._units[unit].check.subject))

    async def _store_local_data(self) -> None:
        while self._is_to_store:
            self._is_to_store = False
            await self._local_data.store(self._recorded)
            await self._older.store(self._units)

    def _begin(self, lane: str, work: Callable[[], Coroutine[None, None, None]]) -> None:
        if lane not in self._lanes or self._lanes[lane].done():
            self._lanes[lane] = self._tasks.start(work())

    async def _list(self) -> None:
        async with self._listing:
            await self._derive_checks()

    async def _derive_checks(self) -> None:
        node, document = self._node, self._node.cib.document
        basis = document.get("admin_epoch"), document.get("epoch"), node.controller.view, node.controller.dc
        if basis == self._basis:
            return
        self._basis, self._has_news, round_ms = basis, True, spare_checks.interval_ms(document)
        text = b"<cib>%b</cib>" % b"".join(map(etree.tostring, document.iterfind("configuration")))
        checks = await in_own_thread(lambda: required_checks.checks_of(xml.parse(text), self._me)) if round_ms else []
        if round_ms:
            tidy = partial(notes.keep, node.settings.state_dir / notes.FOLDER, tuple(checks))
            self._tasks.start(in_loose_thread(tidy))
        own = {"run_dir": str(node.settings.run_dir)}
        checks.append(Check(Topic.ROOM, "", {"written": [str(node.settings.state_dir), *own.values()], "mounts": []}))
        checks.append(Check(Topic.NODE, "", own if document.find(_VOLUME) is None else {**own, URGENT: True}))
        if node.controller.dc == node.settings.node_id:
            checks.append(Check(Topic.FENCING, "", {**own, "members": sorted(self._members())}))
        self._rounds.member_count = len(self._members())
        self._rounds.use(checks, round_ms, now_ms())
        self._rounds.repeat_for(updates.occasion(node.cib.document), now_ms())
        self._clients.use(checks)
        self._writes.use(checks)
        entries = self._rounds.entries.values()
        self._units = {each.check.given["unit"]: each for each in entries if is_observed(each.check)}
        self._recorded = {key: each for each in entries if (key := key_of(each.check))}
        self._settings.use(self._units, self._members().values())
        self._is_to_store = True

    def _end(self, entry: Entry, result: Result | None) -> None:
        if result is not None and entry.check.kind in _WITH_UPKEEP:
            result = replace(
                result, obstacles=(*result.obstacles, *self._node.executing.obstacles(entry.check.subject))
            )
        if result is not None and is_observed(entry.check):
            self._writes.on_writers(entry.check.given["unit"], result.writers)
        if result is not None and key_of(entry.check):
            self._is_to_store = True
            self._begin("local data", self._store_local_data)
        self._rounds.on_result(entry, result, now_ms())
        if result is not None and is_observed(entry.check):
            self._settings.on_result(entry)
        self._has_news = True
        self._has_ended.set()

    # --- inspections -------------------------------------------------------------------------------------------------

    async def _compare_stamps(self) -> None:
        """Bring forward the checks whose files have changed. A person who repairs something waits for that."""
        entries = [each for each in self._rounds.entries.values() if each.result.stamps and not each.is_running]
        if now_ms() + self._ahead_ms() >= self._stamps_due_ms:
            self._stamps_due_ms = now_ms() + self._rounds.quick_ms
        else:
            entries = [each for each in entries if each.result.obstacles]
        if known := {each: each.result for each in entries if not each.has_failed}:
            present = await in_loose_thread(partial(stamps, *{path for each in known.values() for path in each.stamps}))
            for entry, result in known.items():
                if not entry.is_running and not result.stamps.items() <= present.items():
                    entry.due_ms = now_ms()

    async def _inspect(self, module: str) -> None:
        await self._perform(module, self._rounds.take(_PROGRAMS[module], now_ms(), self._ahead_ms()))

    async def _perform(self, module: str, due: Sequence[Entry]) -> None:
        for first in range(0, len(due), MAX_IN_A_PROCESS):
            entries = due[first : first + MAX_IN_A_PROCESS]
            observer = await self._writes.look() if any(is_observed(each.check) for each in entries) else {}
            orders = {each: self._order(each.check, observer) for each in entries}
            described = await self._describe(orders) if module == _INSPECTIONS else {}
            for each in entries:
                if each.is_unchanged(described.get(each), now_ms()):
                    del orders[each]
                    self._end(each, each.result)
                else:
                    each.inputs, each.inputs_ms = described.get(each), now_ms()
            results = await self._results(module, list(map(asdict, orders.values()))) if orders else {}
            for each in orders:
                self._end(each, results.get(each.check.key))
            self._share()

    async def _describe(self, orders: Mapping[Entry, Check]) -> dict[Entry, object]:
        """Return the inputs of some inspections, as far as they are known. A disk that hangs holds up one thread."""
        if self._describing is not None and not self._describing.done():
            return {}
        wanted = [(order, each.result) for each, order in orders.items()]

        async def describe() -> list[object]:
            with suppress(RuntimeError):  # No thread can start now.
                return await in_loose_thread(lambda: [inputs.describe(*each) for each in wanted])
            return []

        task = self._describing = self._tasks.start(describe())
        await asyncio.wait([task], timeout=DESCRIBE_S)
        return dict(zip(orders, task.result(), strict=False)) if task.done() and not task.exception() else {}

    def _order(self, check: Check, observer: Mapping[str, Any]) -> Check:
        places, peers = self._availability.places(check.subject), {*self._members().values()} - {self._me}
        elsewhere = self._node.conditions.results(check.key, places & peers)
        listens = [place for each in elsewhere for place in each.listens]
        now = {"active": self._me in places, "peers": sorted(peers), "listens": listens}
        own = {"notes": str(self._node.settings.state_dir / notes.FOLDER), "round_s": self._rounds.round_ms // 1000}
        read = sorted({path for each in self._node.conditions.results(check.key, peers) for path in each.read})
        observed = {**observer, "read": read} if is_observed(check) else {}
        return replace(check, given={**check.given, **now, **own, **observed})

    async def _results(self, module: str, orders: Sequence[object]) -> dict[tuple[str, ...], Result]:
        command, environment = (sys.executable, "-P", "-m", module), base_environment(self._node.executing.runner.paths)
        try:
            ended = await run_process(command, environment, PROCESS_MS, stdin=json.dumps(orders).encode())
        except OSError as error:
            _log.warning("the checks cannot start: %s", error)
            return {}
        if ended.code != 0:
            said = ended.stderr.decode(errors="replace").strip().rpartition("\n")[2]
            _log.warning("not all checks have ended: %s", said or "one of them hangs")
        found = {}
        for text in ended.stdout.splitlines():
            with suppress(ValueError):  # The process was ended within a line.
                if "result" in (line := json.loads(text)):
                    found[tuple(line["key"])] = Result.of(line["result"])
                else:
                    _log.warning("the check %s has no result: %s", " ".join(line["key"]), line["error"])
        return found

    # --- room and clients --------------------------------------------------------------------------------------------

    async def _quick(self) -> None:
        for kind, work in ((Topic.ROOM, self._room), (Topic.CLIENT, self._client), (Topic.HOLDER, self._holder)):
            for entry in self._rounds.take((kind,), now_ms(), self._ahead_ms()):
                await asyncio.wait([self._tasks.start(work(entry))], timeout=PATIENCE_S)
        self._share()

    async def _room(self, entry: Entry) -> None:
        subject, given = entry.check.subject, entry.check.given
        used = self.folders_of(subject)
        used += given["mounts"] if self._me in self._availability.places(subject) else ()
        look = partial(disk_space.inspect, given["written"], used, {each.path for each in entry.result.obstacles})
        self._end(entry, Result(await in_loose_thread(look) if used or given["written"] else ()))

    async def _holder(self, entry: Entry) -> None:
        check, result = entry.check, None
        try:
            if not check.subject:
                result = Result(await in_loose_thread(duplicate_address.returned_keepalived))
            elif self._me in self._availability.places(check.subject):
                asked = duplicate_address.sample(check.given["addresses"], entry.result.obstacles)
                refused = partial(routes.refused, AgentPaths.from_environment().rsctmp, check.subject)
                result = Result(await in_loose_thread(lambda: duplicate_address.others(asked) + refused()))
            else:
                result = Result()
        except OSError as error:
            if not entry.has_failed:
                _log.warning("the check holder %s has no result: %s", check.subject, error)
        self._end(entry, result)

    async def _client(self, entry: Entry) -> None:
        self._end(entry, await self._clients.ask(entry.check, self._rounds.round_ms))
        if self._clients.is_urgent(entry.check):
            entry.due_ms = now_ms() + self._rounds.quick_ms // 4

    # --- other members -----------------------------------------------------------------------------------------------

    def _share(self) -> None:
        pause_ms = min(POST_MS_PER_CHECK * len(self._rounds.entries), self._rounds.quick_ms)
        if self._has_news and now_ms() - self._shared_ms >= pause_ms:
            self._shared_ms = now_ms()
            self._has_news, rows = False, rows_of(self._rounds, now_ms())
            self._node.conditions.post(self._me, rows, now_ms())
            # A member that misses this post gets the next one.
            others, post = self._members().keys() - {self._node.settings.node_id}, {"member": self._me, "rows": rows}
            self._tasks.start(self._node.peers.ask_all(others, _POST, post, PEER_LIMIT_S))

    async def _on_post(self, params: dict[str, Any]) -> None:
        self._node.conditions.post(params["member"], params["rows"], now_ms())
        self._is_to_store |= any("versions" in each for each in params["rows"]) and self._older.may_be_due(self._units)

"""Keeps the availability record on this node, and completes it from the other members. The node never waits for it.

Theory of operation. One task looks at the services after each event. One saves what it has seen. One fetches the days
in which the record of the others differs. `crm.health.availability.fetch_times` says when, and
`crm.daemon.observers.availability_exchange` from whom.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Any, Final

from crm.api.server import Call
from crm.core.controller.status import Update
from crm.daemon.base import clock
from crm.daemon.node.assembly import Node
from crm.daemon.observers.availability_exchange import LIMIT_S, Exchange, Page
from crm.daemon.observers.availability_files import AvailabilityFiles
from crm.health.availability import record
from crm.health.availability.fetch_times import FetchTimes
from crm.health.availability.from_events import Kind, Why
from crm.health.availability.last_served import LastServed
from crm.health.availability.observer import AvailabilityObserver, Situation
from crm.health.availability.record import Evidence, Piece
from crm.health.availability.recorder import Listener, Onset, PieceRecorder, before_notice

JOINING_MS: Final = 100
"""Time between two looks while the members synchronise. No event tells the end of that."""
SAVE_MS: Final = 300_000
"""Time between two writes without a change. After a power cut of all nodes, up to so much earlier time is unknown."""
RULES_MS: Final = 10_000
"""Time between two looks at the rules about the time, which may begin or end a maintenance."""
SAVE_MS_PER_SERVICE: Final = 20
"""Large clusters write less often."""
STEPS: Final = 100
"""Number of instances or services that are looked at in one round of the event loop."""
MAX_SERVED: Final = 500
"""With more primitives, the status does not say where each has served."""
_METHOD: Final = "availability.record"
_STOPPED: Final = Why(Kind.CHANGE, "the whole cluster was shut down")

_log = logging.getLogger("vigil.availability")


class Recorder:
    """The availability record of one node. Create and start it before the node runs."""

    def __init__(self, node: Node, seen: Listener | None = None) -> None:
        self._node = node
        self._files = AvailabilityFiles(node.settings.state_dir / record.FOLDER)
        self._witness = PieceRecorder(clock.epoch_ms(), seen)
        self._lookout = AvailabilityObserver(
            node.settings.node_name, node.settings.deadtime_ms, self._witness, self._situation
        )
        self._disk = asyncio.Lock()
        self._stirred = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._stopped: list[Piece] = []
        """The services that were down when the whole cluster was stopped."""
        self._fetch_times = FetchTimes(clock.now_ms())
        self._group: frozenset[int] = frozenset()
        self._refused = False
        self._served, self._is_summed_up = LastServed(), False
        self._exchange = Exchange(self, self._files, self._served)
        node.served = self.served
        node.api.method(_METHOD, self.answer)
        node.peers.handler(_METHOD, self._exchange.answer)

    def start(self) -> None:
        self._node.journal.listeners.append(self._on_record)
        self._node.cib.listeners.append(self._on_status)
        self._tasks = [asyncio.create_task(self._guarded(work)) for work in (self._watch, self._keep, self._complete)]

    async def close(self) -> None:
        """Save the rest. The last member also notes which services it leaves stopped."""
        self._end_tasks()
        with suppress(OSError, TimeoutError):
            async with asyncio.timeout(LIMIT_S):
                await asyncio.gather(*self._tasks, return_exceptions=True)
                await self._save()
                if self._stopped:
                    await self.on_disk(partial(self._files.keep_stopped, self._stopped))

    def places(self, service: str, *, watched: bool = False) -> set[str]:
        """See `Sight.places`."""
        return self._lookout.places(service, watched=watched)

    def served(self) -> dict[str, Any] | None:
        """Return when each primitive has last served on each node; None until the stored record is read."""
        primitives = self._node.cib.document.iterfind("configuration/resources//primitive")
        names = {*(each.get("id", "") for each in islice(primitives, MAX_SERVED + 1)), *self._lookout.recorded}
        if not self._is_summed_up or len(names) > MAX_SERVED or self._tasks[0].done():
            return None
        self._collect()
        return self._served.to_json(sorted(names))

    def note_silence(self, services: Sequence[str], onset: Onset, text: str) -> None:
        """Record that running services have served no client until now."""
        why, now_ms = Why(Kind.FAILURE, text), clock.epoch_ms()
        self._witness.add(piece for each in services for piece in before_notice(each, onset, now_ms, why))
        self._lookout.news = True

    def suspect(self, services: Sequence[str], node: str, onset: Onset | None) -> None:
        """See `AvailabilityObserver.on_silence`."""
        for each in services:
            self._lookout.on_silence(each, node, onset)

    def _end_tasks(self) -> None:
        for task in self._tasks:
            task.cancel()

    async def _guarded(self, work: Callable[[], Awaitable[None]]) -> None:
        try:
            await work()
        except Exception:  # A fault of the record must not cost the node. The time from here on is unknown.
            _log.exception("internal error: this node records no availability until its crm restarts")
            self._stopped = []
            self._end_tasks()

    # --- looking -----------------------------------------------------------------------------------------------------

    def _situation(self) -> Situation:
        node, view = self._node, self._node.controller.view
        if view is None or node.settings.node_id not in view.group:
            group, quorate = frozenset[str](), False
        else:
            group, quorate = frozenset(each.name for each in view.members if each.node_id in view.group), view.quorate
        synced = bool(group) and node.controller.synced
        remotes = node.cib.inventory.remote_nodes
        return Situation(node.cib.document, node.cib.history, remotes, group, quorate, synced, node.fencing.history)

    def _on_record(self, event: Mapping[str, Any]) -> None:
        self._lookout.on_record(event)
        if event["event"] == "view":
            before, self._group = self._group, frozenset(event["group"])
            if event["joined"] or not self._group <= before:
                self._fetch_times.on_join(clock.now_ms())
        self._stirred.set()

    def _on_status(self, updates: Sequence[Update]) -> None:
        self._lookout.on_status(updates)
        self._stirred.set()

    async def _watch(self) -> None:
        with suppress(OSError):  # The first write reports it.
            self._lookout.recorded, self._stopped = await self.on_disk(self._files.open)
        while True:
            self._stirred.clear()
            for step, _ in enumerate(self._lookout.look(clock.epoch_ms), start=1):
                if step % STEPS == 0:
                    await asyncio.sleep(0)
            now_ms = clock.epoch_ms()
            if self._lookout.has_joined and self._stopped:
                self._witness.add(each._replace(end_ms=now_ms) for each in self._stopped)
                self._stopped = []
            if self._node.group.leaving.is_set():
                break
            joining = self._node.controller.view is not None and not self._node.controller.synced
            timer = clock.at_tick(self._stirred.set, JOINING_MS if joining else clock.PULSE_MS)
            await self._stirred.wait()
            timer.cancel()
        if self._lookout.is_last():
            self._stopped = [
                Piece(each, now_ms, now_ms + 1, Evidence.LEFT_DOWN, _STOPPED) for each in self._witness.down()
            ]

    # --- saving ------------------------------------------------------------------------------------------------------

    async def on_disk[T](self, work: Callable[[], T]) -> T:
        """Do work in a thread, after all earlier work. It is completed even if the caller stops waiting."""

        def ended(task: asyncio.Future[T]) -> None:
            self._disk.release()
            if not task.cancelled():
                task.exception()

        await self._disk.acquire()
        task = asyncio.get_running_loop().run_in_executor(None, work)
        task.add_done_callback(ended)
        return await asyncio.shield(task)

    def _collect(self) -> None:
        pieces = self._witness.take()
        self._served.add(pieces)
        self._files.offer(pieces)

    async def _save(self) -> None:
        self._collect()
        try:
            await self.on_disk(self._files.save)
        except OSError as error:
            if not self._refused:
                _log.warning("the availability record in %s cannot be written: %s", self._files.folder, error)
            self._refused = True
        else:
            self._refused = False

    async def _keep(self) -> None:
        saved_ms, rules_ms = clock.now_ms(), clock.next_tick_ms(RULES_MS)
        is_unsaved = False
        while True:
            await clock.until_tick()
            least_ms = SAVE_MS_PER_SERVICE * len(self._lookout.recorded)
            if clock.now_ms() >= rules_ms:
                rules_ms = clock.next_tick_ms(max(least_ms, RULES_MS))
                self._lookout.on_time()
            if self._lookout.news:
                self._lookout.news, is_unsaved = False, True
                self._fetch_times.on_change(clock.now_ms())
            if clock.now_ms() - saved_ms >= max(least_ms, 0 if is_unsaved else SAVE_MS):
                is_unsaved, saved_ms = False, clock.now_ms()
                await self._save()

    # --- other members, and clients ----------------------------------------------------------------------------------

    async def _complete(self) -> None:
        with suppress(OSError):  # The first write reports it.
            self._served.merge(await self.on_disk(self._files.summary))
            self._is_summed_up = True
        while True:
            await clock.until_tick()
            controller = self._node.controller
            if not controller.synced or (age_ms := self._fetch_times.take(clock.now_ms())) is None:
                continue
            if controller.dc is None or controller.dc == self._node.settings.node_id:
                is_complete = await self._exchange.collect_within(age_ms)
            else:
                is_complete = await self._exchange.follow(controller.dc, age_ms)
            if not is_complete:
                self._fetch_times.on_change(clock.now_ms())

    def others(self) -> list[int]:
        view = self._node.controller.view
        return sorted(view.group - {self._node.settings.node_id}) if view else []

    async def ask(self, member: int, params: dict[str, Any]) -> Page:
        page: Page = await self._node.peers.call(member, _METHOD, params)
        return page

    async def save(self) -> None:
        if not self._tasks[0].done():
            self._witness.tick(clock.epoch_ms())
        await self._save()

    async def answer(self, call: Call) -> dict[str, Any]:
        """Return a page of the record. `missing`: the nodes whose own records could not be merged into it just now."""
        call.only("after")
        after, settings = call.text("after") or "", self._node.settings
        failed = set() if after else await self._exchange.collect()
        heard = {settings.node_id, *self.others()} - failed
        missing = [name for number, name in settings.nodes if number not in heard]
        return {**await self._exchange.page(after, {}), "missing": missing}

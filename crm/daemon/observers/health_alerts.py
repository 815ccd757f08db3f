"""Tells people about outages and other findings of health, once for the whole cluster.

Theory of operation. Only the DC speaks. It gets a picture of the health from its policy worker, shortly after each
event, and `crm.health.alerts.incident_reporter` turns that into incidents. The DC exchanges the incidents with all
members before it judges in a new view, and before and after each delivery. Each member saves them. So a new DC neither
repeats nor loses a message, unless the old one has died between a delivery and the exchange. The outages that have no
message yet are saved and exchanged, too.

If the DC cannot deliver a message, the other members try. If none can, the message waits for the next attempt.
Without a recipient for such messages, nothing here runs.
"""

import asyncio
import json
import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from agents.common.ipc.errors import ApiError
from agents.common.linux import presence
from agents.common.linux.durable import write_atomically
from crm.cib import xml
from crm.core.events import words
from crm.core.events.select import Selection
from crm.daemon.base import clock
from crm.daemon.base.tasks import Tasks
from crm.daemon.controller.event_records import AUTOMATIC
from crm.daemon.methods.cluster import ClusterMethods
from crm.daemon.node.assembly import Node
from crm.daemon.observers.alerting import Alerting
from crm.daemon.observers.eventlog import EventLog
from crm.health.alerts import incidents, untold_downtimes
from crm.health.alerts.configuration import Call, Kind
from crm.health.alerts.downtimes import KEPT_MS, Downtime, Downtimes
from crm.health.alerts.health_snapshot import HealthSnapshot
from crm.health.alerts.incident_reporter import IncidentReporter
from crm.health.alerts.incidents import Incidents, Message
from crm.health.availability.record import FOLDER as AVAILABILITY
from crm.health.availability.recorder import Sighting
from crm.health.codes import Code
from messaging.types import View

CALM_S: Final = 1.0
"""Time between an event and the picture. The recovery needs the policy worker first."""
LOOK_S: Final = 30.0
"""Time between two pictures without an event."""
REST: Final = 10
"""Pause after a picture, as a multiple of the time that it took."""
PEER_LIMIT_S: Final = 5.0
RETRY_S: Final = (5, 15, 30, 60, 120)
_EXCHANGE: Final = "alerts.incidents"
_DELIVER: Final = "alerts.deliver"

_log = logging.getLogger("vigil.alerts")


def _is_by_a_person(change: Mapping[str, Any]) -> bool:
    """Return whether a change of the CIB is an order. The DC and the keepers also write after an accident."""
    return change["by"] != AUTOMATIC and not change["by"].startswith("ocf:")


class HealthAlerts:
    """One member's part. `on_record` is a listener of the journal, `on_sighting` one of the availability record."""

    def __init__(self, node: Node, alerting: Alerting, log: EventLog) -> None:
        self._events: EventLog | None = log
        self._node = node
        self._alerting = alerting
        self._overview = ClusterMethods(node).overview
        self._incidents, self._gaps = Incidents(), Downtimes()
        self._narrator = IncidentReporter(self._incidents, self._gaps, node.settings.deadtime_ms)
        # A member that starts for the first time has had no accident either.
        self._narrator.work.was_shut_down = not presence.exists(node.settings.state_dir / AVAILABILITY)
        self._tasks = Tasks(lambda error: _log.error("internal error in alerts: %r", error, exc_info=error))
        self._speaker: asyncio.Task[None] | None = None
        self._couriers: dict[str, asyncio.Task[None]] = {}
        self._sending: set[str] = set()
        self._stirred = asyncio.Event()
        self._closed = False
        self._shared: tuple[View | None, str] = None, ""
        self._path = node.settings.state_dir / "incidents.jsonl"
        self._writing = asyncio.Lock()
        with suppress(OSError):
            self._incidents.merge(incidents.decode(self._path.read_text(encoding="ascii", errors="replace")))
        self._saved = self._incidents.encode()
        self._gaps_path = node.settings.state_dir / "untold-outages.json"
        self._saved_gaps: dict[str, Downtime] = {}
        with suppress(OSError):
            self._saved_gaps = untold_downtimes.decode(self._gaps_path.read_text(encoding="ascii", errors="replace"))
        self._narrator.recall(self._saved_gaps, clock.epoch_ms())
        self._gaps_saver: asyncio.Task[None] | None = None
        self._gaps_changed = asyncio.Event()
        node.peers.handler(_EXCHANGE, self._on_exchange)
        node.peers.handler(_DELIVER, self._on_deliver)

    def on_sighting(self, part: str, sighting: Sighting) -> None:
        self._gaps.see(part, sighting, clock.epoch_ms())
        self._note_gaps()

    def on_record(self, record: Mapping[str, Any]) -> None:
        match record["event"]:
            case "cib_changed" if _is_by_a_person(record):
                self._gaps.on_change(record["time_ms"])
            case "peer_lost":
                self._narrator.work.lost[record["peer"]] = record["time_ms"]
            case "fenced" | "fencing_known" if record["action"] != "on":
                self._narrator.work.on_fenced(record["target"], record["time_ms"])
            case "ran_twice" if self._speaks():
                self._narrator.on_double_run(record["resource"], words.sentence(record), record["time_ms"])
            case "view":
                for name in record["joined"]:
                    self._narrator.work.on_join(name, record["time_ms"])
        self._stirred.set()
        if (self._speaker is None or self._speaker.done()) and self._speaks():
            self._speaker = self._tasks.start(self._speak())

    async def close(self) -> None:
        self._closed = True
        await self._tasks.cancel()

    def _speaks(self) -> bool:
        is_dc = self._node.controller.dc == self._node.settings.node_id
        return is_dc and not self._closed and self._alerting.tells_health

    def _recipients(self) -> dict[str, Call]:
        return {call.name: call for call in self._alerting.calls() if call.wants(Kind.HEALTH)}

    # --- judging -----------------------------------------------------------------------------------------------------

    async def _speak(self) -> None:
        await self._recall_last_run()
        pause_s = CALM_S
        while self._speaks():
            await asyncio.sleep(pause_s)
            self._stirred.clear()
            began_ms, wait_s = clock.now_ms(), 0.0
            with suppress(ApiError, TimeoutError):  # The members are changing.
                if await self._judge():
                    due_ms = self._narrator.timers.due_ms
                    wait_s = LOOK_S if due_ms is None else min(LOOK_S, (due_ms - clock.epoch_ms()) / 1000 - CALM_S)
            pause_s = min(LOOK_S / 3, max(CALM_S, REST * (clock.now_ms() - began_ms) / 1000))
            with suppress(TimeoutError):
                async with asyncio.timeout(wait_s):
                    await self._stirred.wait()
        self._narrator.pause()

    async def _recall_last_run(self) -> None:
        """Find out, once, whether this member was shut down cleanly."""
        log, self._events = self._events, None
        if log is not None:
            with suppress(OSError):  # also a timeout
                async with asyncio.timeout(PEER_LIMIT_S):
                    last = await log.read(Selection(kinds=frozenset(("crm_started", "leaving"))), 2)
                self._narrator.work.was_shut_down |= any(each["event"] == "leaving" for each in last)

    async def _judge(self) -> bool:
        """Bring the incidents up to date, and begin their delivery. Return False if that is not possible now."""
        node, view = self._node, self._node.controller.view
        if not node.controller.synced or not self._speaks():
            return False
        await self._share_news()
        now_ms, version, about = clock.epoch_ms(), node.cib.version, await self._overview()
        document = await node.cib.reader.read(xml.to_bytes)
        about["busy"] |= node.cib.version != version
        about["incidents"] = self._narrator.followed
        answer = await node.policy.survey(document + b"\0" + json.dumps(about).encode(), now_ms // 1000)
        if answer is None or node.controller.view is not view:
            return False
        recipients = self._recipients()
        if recipients:
            self._narrator.on_picture(HealthSnapshot.decode(answer), list(recipients), self._alerting.is_muted, now_ms)
        for name, messages in self._incidents.owed().items():
            old = (each for each in messages if 0 < each.incident.end_ms < now_ms - incidents.MAX_AGE_MS)
            self._incidents.settle(name, old if name in recipients else messages)
            if name not in self._couriers or self._couriers[name].done():
                self._couriers[name] = self._tasks.start(self._deliver_all(name))
        await self._share_news()
        return True

    # --- delivering --------------------------------------------------------------------------------------------------

    def _owed(self, name: str) -> list[Message]:
        """Return a recipient's messages. Without quorum, other members may be delivering the earlier ones."""
        view, messages = self._node.controller.view, self._incidents.owed().get(name, [])
        cut_off = any(key.code == Code.NO_QUORUM and key.subject for key in self._incidents.current())
        if cut_off and not (view is not None and view.quorate):
            return [each for each in messages if each.incident.key.row.without_quorum]
        return messages

    async def _deliver_all(self, name: str) -> None:
        failures = 0
        while self._speaks() and self._owed(name):
            with suppress(ApiError, TimeoutError):
                if name not in await self._exchange() and await self._deliver_anywhere(name):
                    failures = 0
                    await self._exchange()
                    continue
            await asyncio.sleep(RETRY_S[min(failures, len(RETRY_S) - 1)])
            failures += 1

    async def _deliver_anywhere(self, name: str) -> bool:
        if await self._deliver_here(name):
            return True
        for member in self._others():
            owed = self._owed(name)
            if self._speaks() and await self._node.peers.call(member, _DELIVER, {"recipient": name}):
                await self._exchange()
                if self._owed(name) != owed:  # Otherwise this node would ask for the same message for ever.
                    return True
        return False

    async def _on_deliver(self, params: dict[str, Any]) -> bool:
        return await self._deliver_here(str(params["recipient"]))

    async def _deliver_here(self, name: str) -> bool:
        """Run the agent for a recipient's next message. Return whether it has succeeded."""
        call, batch = self._recipients().get(name), incidents.next_batch(self._owed(name))
        if call is None or not batch or name in self._sending:
            return not batch
        self._sending.add(name)
        try:
            if await self._alerting.deliver(call, incidents.variables(batch), batch[-1].at_ms):
                return False
        finally:
            self._sending.discard(name)
        self._incidents.settle(name, batch)
        self._tasks.start(self._save())
        return True

    # --- other members, and the disk ---------------------------------------------------------------------------------

    def _others(self) -> list[int]:
        view = self._node.controller.view
        return sorted(view.group - {self._node.settings.node_id}) if view else []

    async def _share_news(self) -> None:
        if self._shared != (self._node.controller.view, self._incidents.encode()):
            await self._exchange()

    async def _exchange(self) -> set[str]:
        """Merge the incidents of all members. Return the recipients to which one of them is delivering just now."""
        view, text = self._node.controller.view, self._incidents.encode()
        async with asyncio.timeout(PEER_LIMIT_S):
            params = {"text": text, "untold": self._untold_text()}
            answers = await asyncio.gather(*(self._node.peers.call(each, _EXCHANGE, params) for each in self._others()))
        self._take(answers)
        self._shared = view, text
        self._tasks.start(self._save())
        return {name for answer in answers for name in answer["sending"]}

    async def _on_exchange(self, params: dict[str, Any]) -> dict[str, Any]:
        self._take([params])
        self._tasks.start(self._save())
        text = self._incidents.encode()
        news = "" if text == params["text"] else text
        return {"text": news, "untold": self._untold_text(), "sending": sorted(self._sending)}

    def _take(self, messages: Sequence[Mapping[str, Any]]) -> None:
        """Add what other members know. The incidents come first, because they show which gaps were told."""
        for each in messages:
            self._narrator.take(incidents.decode(each["text"]))
        now_ms = clock.epoch_ms()
        for each in messages:
            self._narrator.recall(untold_downtimes.decode(each.get("untold", ""), now_ms), now_ms)
        self._note_gaps()

    def _untold_text(self) -> str:
        now_ms = clock.epoch_ms()
        return untold_downtimes.encode(self._gaps.untold(now_ms), now_ms)

    def _note_gaps(self) -> None:
        self._gaps_changed.set()
        is_needed = (self._alerting.tells_health or self._saved_gaps) and not self._closed
        if is_needed and (self._gaps_saver is None or self._gaps_saver.done()):
            self._gaps_saver = self._tasks.start(self._save_gaps())

    async def _save_gaps(self) -> None:
        """Keep the file up to date until it has no gap. One that has expired must not come back at the next start."""
        while True:
            self._gaps_changed.clear()
            now_ms = clock.epoch_ms()
            if (gaps := self._gaps.untold(now_ms)) != self._saved_gaps:
                text = untold_downtimes.encode(gaps, now_ms)
                try:
                    await asyncio.to_thread(write_atomically, self._gaps_path, text.encode())
                except OSError as error:
                    _log.warning("%s cannot be written, so a restart may lose alerts: %s", self._gaps_path, error)
                self._saved_gaps = gaps
            if not (gaps or self._gaps_changed.is_set()):
                return
            with suppress(TimeoutError):
                async with asyncio.timeout(KEPT_MS / 1000):
                    await self._gaps_changed.wait()

    async def _save(self) -> None:
        async with self._writing:
            if (text := self._incidents.encode()) != self._saved:
                try:
                    await asyncio.to_thread(write_atomically, self._path, text.encode())
                    self._saved = text
                except OSError as error:
                    _log.warning("%s cannot be written, so a restart may repeat alerts: %s", self._path, error)

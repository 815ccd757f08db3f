"""Creates the observers of a node: event log, alerts, metrics, DRBD. The node never waits for them.

Theory of operation. Each observer is a listener of the journal and has its own queue of limited length. An observer
that is slow or fails loses records and reports their number. `events.query` asks all members of the group for their
records and sorts them into one order (`crm.core.events`).
"""

import asyncio
from contextlib import suppress
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm import __version__
from crm.api.client import MAX_REASON
from crm.api.server import Call
from crm.cib import protected_units
from crm.cib.settings import Reader
from crm.core.events import follow, given_reasons, select
from crm.daemon.auth.access import name_of
from crm.daemon.base import clock
from crm.daemon.base.clock import epoch_s
from crm.daemon.executor.backup_readers import BackupReaders
from crm.daemon.executor.unit_guards import UnitGuards
from crm.daemon.node.assembly import Node
from crm.daemon.observers.agentlog import AgentLog
from crm.daemon.observers.alert_checks import AlertChecks
from crm.daemon.observers.alerting import Alerting
from crm.daemon.observers.availability import Recorder
from crm.daemon.observers.clients import Clients
from crm.daemon.observers.condition_checks import ConditionChecks
from crm.daemon.observers.drbd_watch import DrbdWatch
from crm.daemon.observers.eventlog import EventLog, Files, Record
from crm.daemon.observers.health_alerts import HealthAlerts
from crm.daemon.observers.metrics import Collector, Server
from crm.daemon.observers.node_health import NodeHealth
from crm.daemon.observers.node_tests import NodeTests
from crm.daemon.observers.package_waits import PackageWaits
from crm.daemon.observers.timer_runs import TimerRuns
from crm.daemon.observers.volume_guard import VolumeGuard
from crm.daemon.observers.window_checks import WindowChecks

MAX_RECORDS: Final = 5000
"""Maximum number of records in one answer."""
DEFAULT_RECORDS: Final = 1000
PEER_LIMIT_S: Final = 5.0
"""Time for another node to answer with its records."""


class Observers:
    """All observers of one node. Create them after the node, and start them before the node runs."""

    def __init__(self, node: Node) -> None:
        self.node = node
        settings = node.settings
        files = Files(settings.events_folder, settings.events_max_bytes, settings.events_keep)
        self.log = EventLog(files, self._lost)
        self.alerting = Alerting(node, __version__)
        self._clients = Clients(node)
        self.metrics = Collector(node, self.log, self.alerting, self._clients)
        node.journal.listeners += [self.log.append, self.alerting.on_record, self.metrics.counts.on_record]
        heard = AgentLog(node.journal.record, clock.now_ms)
        node.executing.listeners.append(heard.on_result)
        self._server = None if settings.metrics is None else Server(self.metrics.page, *settings.metrics)
        node.api.method("metrics", self.metrics_page)
        node.surroundings.before_end.append(self.log.last_words)
        self._health = HealthAlerts(node, self.alerting, self.log)
        node.journal.listeners += [self._health.on_record, AlertChecks(node, self.alerting).on_record]
        self._availability = Recorder(node, self._health.on_sighting)
        self._conditions = ConditionChecks(node, self._availability)
        node.journal.listeners.append(self._conditions.on_record)
        self._fitness = NodeHealth(node, NodeTests(settings.run_dir), self._conditions.folders_of)
        self._recalling: asyncio.Task[None] | None = None
        self._window_checks = WindowChecks(node)
        node.journal.listeners.append(self._window_checks.on_record)
        self._package_waits = PackageWaits(node)
        node.journal.listeners.append(self._package_waits.on_record)
        self._timer_runs = TimerRuns(node)
        node.journal.listeners.append(self._timer_runs.on_record)
        node.executing.preparations.append(self._timer_runs.before_start)
        self._volumes, self._units = VolumeGuard(node), UnitGuards(settings.node_name, node.executing, self._read_units)
        node.executing.guards.append(BackupReaders(settings.run_dir))
        # The holds come last, so that an operation that another guard refuses closes no address.
        node.executing.guards += [self._volumes, self._units, self._conditions, self._clients.holds]
        node.executing.reconfigured.append(self._units.on_configuration)
        node.executing.listeners.append(self._units.on_result)
        self._drbd = DrbdWatch(node, self._volumes.on_copy)
        node.journal.listeners.append(self._drbd.on_record)
        node.executing.listeners.append(self._drbd.on_result)
        node.api.method("events.query", self.events_query)
        node.api.method("events.remark", self.events_remark)
        node.api.method("events.request", self.events_request)
        node.peers.handler("events", self._events_for_peer)

    def _read_units(self) -> list[protected_units.ProtectedUnit] | None:
        node = self.node
        return protected_units.read(Reader.agreed(node.cib.document, epoch_s())) if node.controller.synced else None

    async def start(self) -> None:
        """Start the availability record, and the HTTP server for metrics if one is configured."""
        self._availability.start()
        self._conditions.start()
        self._fitness.start()
        self._recalling = asyncio.create_task(self._recall_reasons())
        if self._server is not None:
            await self._server.start()

    async def close(self) -> None:
        """Close all observers after the node has left, within their time limits."""
        await self._fitness.close()
        await self._conditions.close()
        await self._availability.close()
        if self._server is not None:
            await self._server.close()
        await self._window_checks.close()
        await self._package_waits.close()
        await self._timer_runs.close()
        await self._drbd.close()
        await self._volumes.close()
        await self._units.close()
        await self._clients.close()
        await self._health.close()
        await self.alerting.close()
        await self.log.close()

    async def metrics_page(self, call: Call) -> dict[str, str]:
        """Return the same page that Prometheus gets."""
        call.only()
        return {"text": await self.metrics.page()}

    async def events_remark(self, call: Call) -> dict[str, Any]:
        """Record a person's reason for an action that does not change the configuration."""
        call.only("about", "text")
        fields = {"by": name_of(call.peer), "about": call.need_text("about"), "text": call.need_text("text")}
        self.node.journal.record("remark", fields)
        return {"takes_reason": True} if fields["about"] == "node.fence" else {}

    async def events_request(self, call: Call) -> dict[str, Any]:
        """Record a command whose single calls would not show what the user has asked for."""
        call.only("text")
        if not (text := call.need_text("text")).isprintable() or not 0 < len(text) <= MAX_REASON:
            raise ApiError(errors.BAD_REQUEST, f"text: expected 1 to {MAX_REASON} printable characters")
        self.node.journal.record("requested", {"by": name_of(call.peer), "text": text})
        return {}

    async def _recall_reasons(self) -> None:
        """Let the status show the reasons from before this process began."""
        recent = select.Selection(since_ms=_now_ms() - given_reasons.SHOWN_S * 1000, kinds=given_reasons.KINDS)
        with suppress(OSError):
            for record in await self.log.read(recent):
                self.node.journal.given.on_record(record)

    def _lost(self, count: int, why: str) -> None:
        self.node.journal.record("events_dropped", {"count": count, "text": why})

    # --- records of all nodes ----------------------------------------------------------------------------------------

    async def events_query(self, call: Call) -> dict[str, Any]:
        """Return records of all reachable nodes in their order: those of one cause, or the last ones.

        `missing` in the answer: nodes that did not reply.
        """
        call.only("cause", "limit", "nodes", "since_ms", "last_ms", "until_ms", "kinds", "about", "details")
        cause = call.text("cause") or ""
        limit = min(call.integer("limit", DEFAULT_RECORDS) or DEFAULT_RECORDS, MAX_RECORDS)
        names = call.params.get("nodes") or []
        if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
            raise ApiError(errors.BAD_REQUEST, "nodes: expected a list of names")
        try:
            selection = select.from_params(call.params, _now_ms())
        except (ValueError, TypeError) as error:
            raise ApiError(errors.BAD_REQUEST, str(error)) from None
        asked = self._asked(frozenset(names))
        missing: set[str] = {name for _, name in self._unreachable(frozenset(names))}
        if not cause:
            # Each node counts back from its own clock.
            params = {**selection.to_params(), "limit": limit, "last_ms": call.integer("last_ms", 0) or 0}
            if params["last_ms"]:
                params["since_ms"] = call.integer("since_ms", 0) or 0
            records = await self._gather(asked, params, missing)
            return {"events": follow.ordered(records)[-limit:], "missing": sorted(missing)}
        search = follow.Search(cause)
        while search.wanted:
            params = {**selection.by_cause(search.wanted).to_params(), "limit": MAX_RECORDS}
            search.on_found(await self._gather(asked, params, missing))
        found = [record for record in search.result() if selection.takes(record)]
        return {"events": found[-limit:], "missing": sorted(missing)}

    def _asked(self, names: frozenset[str]) -> list[int]:
        """Return the ids of this node and the group's other members, limited to `names` if there are any."""
        view = self.node.controller.view
        group = set() if view is None else set(view.group)
        everyone = sorted(group | {self.node.settings.node_id})
        return [number for number in everyone if not names or self.node.name_of(number) in names]

    def _unreachable(self, names: frozenset[str]) -> list[tuple[int, str]]:
        reachable = set(self._asked(frozenset()))
        known = self.node.settings.nodes
        return [each for each in known if each[0] not in reachable and (not names or each[1] in names)]

    async def _gather(self, asked: list[int], params: dict[str, Any], missing: set[str]) -> list[Record]:
        me = self.node.settings.node_id
        own = await self._read(params) if me in asked else []  # Its errors go to the client, and it has no limit.
        answers = await self.node.peers.ask_all((each for each in asked if each != me), "events", params, PEER_LIMIT_S)
        answers[me] = {"events": own}
        missing.update(self.node.name_of(number) for number in asked if number not in answers)
        return [record for number in asked if number in answers for record in answers[number]["events"]]

    async def _events_for_peer(self, params: dict[str, Any]) -> dict[str, Any]:
        return {"events": await self._read(params)}

    async def _read(self, params: dict[str, Any]) -> list[Record]:
        limit = min(int(params.get("limit", DEFAULT_RECORDS)), MAX_RECORDS)
        try:
            selection = select.from_params(params, _now_ms())
        except (ValueError, TypeError) as error:
            raise ApiError(errors.BAD_REQUEST, str(error)) from None
        return await self.log.read(selection, limit)


def _now_ms() -> int:
    return int(clock.wall() * 1000)

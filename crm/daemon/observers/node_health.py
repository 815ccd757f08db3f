"""Probes what this member's services need, asks the others for their proofs, and publishes the faults.

Theory of operation. A pulse begins what is due, and waits for none of it. So a probe or a member that hangs delays
nothing else. A member without a fault sends nothing. `crm.health.node_health.tracker` has the rules.

While all is calm, the pulses come at the daemon's ticks, and take along what would be due before the next one. A doubt,
a question of another member or a new configuration brings a pulse in each second.
"""

import asyncio
import logging
from collections.abc import Callable, Coroutine, Iterable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final

from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.cib import xml
from crm.cib.records import node_faults
from crm.cib.records.node_faults import ATTRIBUTE, Fault, Kind
from crm.core.controller.messages import Changes
from crm.daemon.base.clock import next_tick_ms, now_ms
from crm.daemon.base.tasks import Broken, Tasks
from crm.health.node_health import requirements
from crm.health.node_health.requirements import Requirement, Requirements
from crm.health.node_health.routes import RouteMemory
from crm.health.node_health.tracker import EAGER_MS, Outcome, Proof, Result, Target, Tracker, Users
lazy from crm.daemon.node.assembly import Node
lazy from crm.daemon.observers.node_tests import NodeTests

STIRRED_MS: Final = 5000
"""Time for which the pulses stay quick after their last reason."""
LOCATE_MS: Final = {**dict.fromkeys(Kind, 30_000), Kind.ROUTE: 2000}
"""Time after which the targets are looked up again. While a probe fails, that happens in each pulse."""
ANSWER_S: Final = 5.0
_PROOFS: Final = "fitness.proofs"

_log = logging.getLogger("vigil.fitness")


class NodeHealth:
    """One member's part. `folders_of`: the further folders that the inspection of a primitive has found."""

    def __init__(
        self, node: Node, probes: NodeTests, folders_of: Callable[[str], Iterable[str]], on_error: Broken | None = None
    ) -> None:
        self._node, self._probes, self._folders_of = node, probes, folders_of
        self._tracker = Tracker()
        self._routes = RouteMemory()
        self._faults: list[Fault] = []
        self._on_error = on_error or _log_error
        self._tasks = Tasks(self._on_error)
        self._timer: asyncio.TimerHandle | None = None
        self._pulsed_ms = self._calm_from_ms = 0
        self._lanes: dict[object, asyncio.Task[None]] = {}
        self._required = Requirements()
        self._version: tuple[object, ...] = ()
        self._places: dict[Kind, dict[Requirement, str]] = {kind: {} for kind in Kind}
        self._locate_ms = dict.fromkeys(Kind, 0)
        self._progress: dict[Target, str] = {}
        node.peers.handler(_PROOFS, self._on_question)
        node.journal.listeners.append(self._on_record)

    def start(self) -> None:
        self._pulsed_ms = now_ms()
        self._calm_from_ms = self._pulsed_ms + STIRRED_MS
        self._plan()

    async def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None
        await self._tasks.cancel()

    def _on_record(self, record: Mapping[str, Any]) -> None:
        if record["event"] in ("cib_changed", "cib_taken") and self._has_new_configuration():
            self._stir()

    def _has_new_configuration(self) -> bool:
        document = self._node.cib.document
        return self._version != (document.get("admin_epoch"), document.get("epoch"))

    def _stir(self) -> None:
        """Let the next pulses follow each other quickly."""
        was_calm, self._calm_from_ms = self._pulsed_ms >= self._calm_from_ms, now_ms() + STIRRED_MS
        if was_calm and self._timer is not None:
            self._timer.cancel()
            self._plan()

    def _plan(self) -> None:
        due_ms = next_tick_ms() if self._pulsed_ms >= self._calm_from_ms else self._pulsed_ms + EAGER_MS
        self._timer = asyncio.get_running_loop().call_at(due_ms / 1000, self._on_timer)

    def _on_timer(self) -> None:
        self._pulsed_ms, self._timer = now_ms(), None
        try:
            self._pulse(self._pulsed_ms)
        except Exception as error:
            self._on_error(error)
        else:
            self._plan()

    def _pulse(self, now: int) -> None:
        tracker = self._tracker
        if is_new := self._has_new_configuration():
            self._begin("requirements", self._read)
        self._watch_progress()
        if is_new or self._faults or tracker.running() or tracker.suspects(now):
            self._stir()
        ahead_ms = next_tick_ms() - now - 1 if now >= self._calm_from_ms else EAGER_MS // 2
        self._begin_probes(now, ahead_ms)
        suspects = tracker.suspects(now)
        for kind, due_ms in self._locate_ms.items():
            if now + ahead_ms >= due_ms or any(target.kind is kind for target, _ in suspects):
                self._begin(kind, partial(self._locate, kind))
        if now < self._calm_from_ms or self._node.controller.own_attributes().get(ATTRIBUTE) is not None:
            self._ask_all(suspects)
            self._announce()

    def _begin_probes(self, now: int, ahead_ms: int) -> None:
        for target in self._tracker.take(now, ahead_ms):
            if target.kind is Kind.ROUTE:
                self._on_outcome(target, self._routes.judge(target.item))
            else:
                self._tasks.start(self._probe(target))

    def _ask_all(self, suspects: list[tuple[Target, Users]]) -> None:
        view = self._node.controller.view
        for member in view.group - {self._node.settings.node_id} if suspects and view else ():
            self._begin(member, partial(self._ask, member, suspects))

    def _begin(self, lane: object, work: Callable[[], Coroutine[None, None, None]]) -> None:
        """Begin some work, unless the last one of its lane still runs."""
        if lane not in self._lanes or self._lanes[lane].done():
            self._lanes[lane] = self._tasks.start(work())

    # --- what is probed ----------------------------------------------------------------------------------------------

    async def _read(self) -> None:
        document, settings = self._node.cib.document, self._node.settings
        version = document.get("admin_epoch"), document.get("epoch")
        text = b"<cib>%b</cib>" % b"".join(map(etree.tostring, document.iterfind("configuration")))
        with suppress(RuntimeError):  # No thread can start now. The next pulse tries again.
            self._required = await self._probes.beside(
                lambda: requirements.of(xml.parse(text), settings.node_name, str(settings.state_dir))
            )
            self._version, self._locate_ms = version, dict.fromkeys(Kind, 0)
            self._stir()

    async def _locate(self, kind: Kind) -> None:
        """Find the targets of one kind."""
        before = self._places[kind]
        self._locate_ms[kind] = now_ms() + LOCATE_MS[kind]
        try:
            self._places[kind] = await (self._find_routes() if kind is Kind.ROUTE else self._find_places(kind))
        except (OSError, ValueError, RuntimeError) as error:
            _log.warning("the probes cannot find the %s of the services: %s", kind, error)
        if self._places[kind] != before:
            targets = _targets(each for known in self._places.values() for each in known.items())
            self._tracker.use(targets, now_ms())
            self._probes.keep(targets)
            self._stir()
            if kind is Kind.NETWORK:  # A route must be seen before its loss can be.
                self._locate_ms[Kind.ROUTE] = 0

    async def _find_places(self, kind: Kind) -> dict[Requirement, str]:
        """Return the item of each requirement. A fault may hide a place, so the last known one stays."""
        required, before = self._required, self._places[kind]
        wanted = [each for each in required.stated if each.kind is kind]
        for primitive, top in required.inspected if kind is Kind.DISK else ():
            wanted += (Requirement(kind, top, path, writes=False) for path in self._folders_of(primitive))
        found = await self._probes.locate(kind, wanted, required.mounted)
        places = ((each, found.get(each, before.get(each))) for each in wanted)
        return {each: item for each, item in places if item is not None}

    async def _find_routes(self) -> dict[Requirement, str]:
        """Return the routes that the addresses need: those of their interface, and of their version of IP."""
        addresses = self._places[Kind.NETWORK]
        found = await self._probes.read_routes(set(addresses.values()))
        proven = {each.item for each in self._faults if each.kind is Kind.ROUTE and each.is_active}
        self._routes.update(found, proven, now_ms())
        networks = {name: self._routes.list_networks(name) for name in found}
        users = {(each.resource, name, 6 if ":" in each.place else 4) for each, name in addresses.items()}
        return {
            Requirement(Kind.ROUTE, resource, str(network)): str(network)
            for resource, name, version in sorted(users)
            for network in networks.get(name, ())
            if network.version == version and network not in self._required.routed
        }

    # --- probes and proofs -------------------------------------------------------------------------------------------

    async def _probe(self, target: Target) -> None:
        outcome = Outcome(Result.UNKNOWN)
        try:
            outcome = await self._probes.probe(target)
        finally:
            self._on_outcome(target, outcome)

    def _on_outcome(self, target: Target, outcome: Outcome) -> None:
        self._tracker.on_outcome(target, outcome, now_ms())
        if outcome.missed:
            self._stir()
        if now_ms() < self._calm_from_ms:
            self._announce()

    def _watch_progress(self) -> None:
        before, self._progress = self._progress, {each: self._probes.progress(each) for each in self._tracker.running()}
        for target, count in self._progress.items():
            if before.get(target, count) != count:
                self._tracker.on_progress(target, now_ms())

    async def _ask(self, member: int, suspects: list[tuple[Target, Users]]) -> None:
        asked_ms, questions = now_ms(), [[target.kind, users.all] for target, users in suspects]
        params = {"questions": questions, "places": [users.places for _, users in suspects]}
        # A member without an answer keeps its last proof, which grows old.
        for answers in (await self._node.peers.ask_all((member,), _PROOFS, params, ANSWER_S)).values():
            for (target, _), answer in zip(suspects, answers, strict=True):
                proof = None if answer is None else Proof.from_json(answer)
                self._tracker.on_proof(target, self._node.name_of(member), proof, asked_ms, now_ms())
            # The members' pulses coincide, so the deciding proof arrives just after this member's own outcome.
            self._announce()

    async def _on_question(self, params: dict[str, Any]) -> list[dict[str, Any] | None]:
        kinds, now = {each.value: each for each in Kind}, now_ms()
        questions = params["questions"]
        self._stir()
        proofs = [
            self._tracker.proof(kinds[kind], Users(tuple(users), (), tuple(places)), now) if kind in kinds else None
            for (kind, users), places in zip(questions, params["places"], strict=True)
        ]
        # The question comes just after this member's pulse, so a probe would otherwise wait for a whole further one.
        self._begin_probes(now, EAGER_MS // 2)
        return [None if each is None else each.to_json() for each in proofs]

    def _announce(self) -> None:
        controller = self._node.controller
        self._faults = self._tracker.faults(self._required.leaving, now_ms())
        value = node_faults.text_of(self._faults)
        if controller.synced and controller.own_attributes().get(ATTRIBUTE) != value:
            self._begin(ATTRIBUTE, partial(self._publish, value))
            self._stir()

    async def _publish(self, value: str | None) -> None:
        settings = self._node.settings
        word = self._node.controller.attributes.wish(str(settings.node_id), settings.node_name, ATTRIBUTE, value)
        causes = [each.cause for each in node_faults.read({ATTRIBUTE: value or ""}) if each.is_active]
        reason = f"on {settings.node_name}, {' and '.join(dict.fromkeys(causes)) or 'all probes pass'}"
        with suppress(ApiError):  # The next pulse tries again.
            await self._node.controlling.promise(Changes(reason=reason, words=(word,)))


def _log_error(error: BaseException) -> None:
    """Let the crm go on. The services do not depend on the probes."""
    _log.error("internal error in the probes: %r", error, exc_info=error)


def _targets(places: Iterable[tuple[Requirement, str]]) -> dict[Target, Users]:
    sharing: dict[Target, list[Requirement]] = {}
    for requirement, item in places:
        sharing.setdefault(Target(requirement.kind, item), []).append(requirement)
    return {
        target: Users(
            tuple(sorted({each.resource for each in alike})),
            tuple(sorted({each.resource for each in alike if each.holds})),
            tuple(sorted({each.place or each.volume for each in alike})),
        )
        for target, alike in sharing.items()
    }

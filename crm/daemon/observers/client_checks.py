"""Asks the services of other nodes at their addresses, and records the time in which they run without an answer.

The URLs that have once answered are saved. Otherwise a reboot of this node would end the finding about a dead service.
"""

import asyncio
import json
import socket
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from agents.checks import service_probe
from agents.checks.check import Check, Result, Topic, lacks_network
from agents.checks.port_probe import MAX_TRIED, knock
from agents.common.linux.durable import write_atomically
from agents.common.process.daemon_thread import in_loose_thread
from crm.daemon.base import clock
from crm.daemon.node.assembly import Node
from crm.daemon.observers.availability import Recorder
from crm.health.availability.recorder import Onset
from crm.health.checks.client_answers import RANDOM_PORTS, ClientAnswers, askers
from crm.health.checks.firewalls import Door, Firewalls
from crm.health.checks.silences import Silence, SilenceWatch

EAGER: Final = 6
"""So many attempts follow each other quickly while a new service has not answered."""
_LISTENING: Final = (Topic.ADDRESS, Topic.UNIT, Topic.CONTAINER)


@dataclass(slots=True)
class _Service:
    asking: ClientAnswers = field(default_factory=ClientAnswers)
    firewalls: Firewalls = field(default_factory=Firewalls)
    attempts: int = 0
    silences: SilenceWatch = field(default_factory=SilenceWatch)
    recorded_ms: int = 0
    """The silence before this time, since the epoch, is dealt with."""


def _identity(check: Check, *, whole: bool = False) -> str:
    """Return what makes a service the same for its clients. It outlasts a new name.

    While units are stopped on purpose, the rest is a service of its own. `whole`: as if all ran.
    """
    given, resting = check.given, () if whole else check.given["resting"]
    return json.dumps([given["ip"], given["ports"], given["urls"], len(given["parts"]), *resting])


def _working(check: Check) -> list[str]:
    return [each for each in check.given["parts"] if each not in check.given["resting"]]


class ClientChecks:
    def __init__(self, node: Node, availability: Recorder) -> None:
        self._board, self._me = node.conditions, node.settings.node_name
        self._availability = availability
        self._path = node.settings.state_dir / "answered.json"
        self._services: dict[str, _Service] = {}
        self._saved: dict[str, list[str]] = {}
        self._writing = asyncio.Lock()

    async def load(self) -> None:
        with suppress(OSError, ValueError, TypeError):
            self._saved = dict(json.loads(await in_loose_thread(self._path.read_bytes)))
            self._services = {name: _Service(ClientAnswers(urls)) for name, urls in self._saved.items()}

    def use(self, checks: Iterable[Check]) -> None:
        names = (
            _identity(each, whole=whole) for each in checks if each.kind == Topic.CLIENT for whole in (True, False)
        )
        self._services = {name: self._services.get(name) or _Service() for name in names}

    def is_urgent(self, check: Check) -> bool:
        service = self._services.get(_identity(check)) or _Service()
        return service.asking.is_in_doubt or (not service.asking.proven and service.attempts < EAGER)

    async def ask(self, check: Check, round_ms: int) -> Result | None:
        asked, tried = await asyncio.gather(self._ask(check), self._try_firewalls(check, round_ms))
        own = (self._services.get(_identity(check)) or _Service()).silences.last
        self._suspect(check, own)
        if asked is None:
            return None
        obstacles, silence = (*asked.obstacles, *tried.obstacles), own._asdict() if own else {}
        return replace(asked, obstacles=obstacles, open_on=tried.open_on, silence=silence)

    def _suspect(self, check: Check, own: Silence | None) -> None:
        """Tell the record since when no member has had an answer. That dates the outage if the service ends now."""
        if not (home := self._runs_on(check)):
            return
        others = self._of_others(check)
        told = () if any(each.answered for each in others) else (own, *(Silence.of(each.silence) for each in others))
        onsets = (Onset(each.worked_ms, each.first_ms) for each in told if each and each.lasts and each.node == home)
        has_answer = bool(self._home(check)) and not (own and own.lasts)
        self._availability.suspect(_working(check), home, None if has_answer else min(onsets, default=None))

    def _of_others(self, check: Check) -> list[Result]:
        return list(self._board.results(check.key, {*self._board.members} - {self._me}))

    async def _try_firewalls(self, check: Check, round_ms: int) -> Result:
        """Try the service's ports at the node whose next member this one is."""
        firewalls, members = (self._services.get(_identity(check)) or _Service()).firewalls, {*self._board.members}
        if not (home := self._runs_on(check)):
            return Result()
        told = (each.open_on.get(home, ()) for each in self._board.results(check.key, members))
        open_at_home = {port for each in told for port in each}
        doors = [
            Door(node, each.own, port)
            for node in members
            if askers(members | {self._me}, node)[:1] == [self._me]
            for each in self._board.results((Topic.ADDRESS, check.subject), (node,))
            for port in (self._filtered_ports(check, home) if node == home else sorted(open_at_home))
            if each.own
        ]
        due = firewalls.due(doors, home, round_ms, clock.now_ms())
        knocks = (in_loose_thread(partial(knock, socket.SOCK_STREAM, "", each.address, each.port)) for each in due)
        for door, answer in zip(due, await asyncio.gather(*knocks), strict=True):
            firewalls.on_answer(door, answer, clock.now_ms())
        return firewalls.result(home, open_at_home)

    def _filtered_ports(self, check: Check, home: str) -> list[int]:
        """Return the service's ports that pass the input rules of a firewall. Those of containers are forwarded."""
        keys = ((kind, part) for part in _working(check) for kind in (Topic.ADDRESS, Topic.UNIT))
        ports = {
            port
            for key in keys
            for each in self._board.results(key, (home,))
            for host, port in each.listens
            if host in ("", check.given["ip"]) and port not in RANDOM_PORTS and port not in each.forwarded
        }
        return sorted({*ports, *check.given["ports"]})[:MAX_TRIED]

    async def _ask(self, check: Check) -> Result | None:
        service, began_ms = self._services.get(_identity(check)) or _Service(), clock.epoch_ms()
        service.attempts += 1
        home = self._home(check)
        offered = self._offered(check, home, service.asking)
        urls = service.asking.urls(offered) if home else []
        ask = partial(service_probe.ask, own=check.given["urls"])
        answers = await asyncio.gather(*(in_loose_thread(partial(ask, each)) for each in urls))
        if not home or home != self._home(check):
            service.asking.pause()
            service.silences.pause()
            return Result()
        result = service.asking.judge(home, offered, dict(zip(urls, answers, strict=True)))
        if service.asking.proven and all(answers) and self._has_network(check):
            service.silences.on_silence(home, began_ms)
        elif "" in answers:
            service.silences.on_answer(home, began_ms)
        else:
            service.silences.pause()
        if result and result.obstacles and (silence := service.silences.last) and silence.lasts:
            if not any(each.answered for each in self._of_others(check)):
                text = f"it ran on {home}, but gave no answer at {result.obstacles[0].cause}"
                onset = Onset(silence.worked_ms, silence.first_ms).not_before(service.recorded_ms)
                self._availability.note_silence(_working(check), onset, text)
            service.recorded_ms = began_ms
        await self._save()
        return result

    def _has_network(self, check: Check) -> bool:
        return not any(map(lacks_network, self._board.results((Topic.ADDRESS, check.subject), (self._me,))))

    def _home(self, check: Check) -> str:
        """Return the node on which the whole service runs; "" if there is none, or if others ask it."""
        home = self._runs_on(check)
        return home if self._me in askers({*self._board.members, self._me}, home) else ""

    def _runs_on(self, check: Check) -> str:
        homes = set.intersection(*(self._availability.places(each, watched=True) for each in _working(check)))
        return min(homes, default="")

    def _offered(self, check: Check, home: str, asking: ClientAnswers) -> list[str]:
        keys = ((kind, part) for part in _working(check) for kind in _LISTENING)
        seen = {place for key in keys for each in self._board.results(key, (home,)) for place in each.listens}
        listens = [(host, port) for host, port in seen if port not in RANDOM_PORTS]
        listens += (("", port) for port in check.given["ports"])
        public = service_probe.public_checks(check.given["ip"], check.given["urls"], listens)
        return [*public, *asking.still_open({port for _, port in listens})]

    async def _save(self) -> None:
        proven = {name: sorted(each.asking.proven) for name, each in self._services.items() if each.asking.proven}
        if proven != self._saved and not self._writing.locked():
            async with self._writing:
                with suppress(OSError):  # The check of the room reports it.
                    await in_loose_thread(partial(write_atomically, self._path, json.dumps(proven).encode()))
                    self._saved = proven

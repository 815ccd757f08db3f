"""The messaging daemon on top of corosync: the same socket for crm, but corosync connects the nodes.

`Core` decides, and this module performs the effects in one asyncio loop. Corosync's descriptors wake it; nothing polls.
When corosync ends, this daemon ends too. vigild starts it again, and it waits until corosync is back. The other nodes
have noticed the loss, and fence the node.

Corosync manages keys, links, tie-breakers and the watchdog here (`corosync-cfgtool -s`, `corosync-quorumtool`).
Most queries about them get an error that names these commands.
"""

import asyncio
import logging
import signal
from collections import deque
from typing import Any, Final

from agents.common.process.clock import now_ms
from messaging import effects
from messaging.config import MessagingConfig
from messaging.corosync.core import Core, Effect, Event, Send
from messaging.corosync.library import Group, Lost, Quorum
from messaging.daemon.persist import StateStore
from messaging.daemon.socket import LocalServer
from messaging.effects import DropCrm, Notify, Persist, Report, TimerFired
from messaging.errors import MessagingError, SetupError
from messaging.quorum import forecast

AGAIN_S: Final = 0.5
"""Seconds between two attempts to connect to corosync."""
FULL_S: Final = 0.005
"""Seconds before the daemon sends a message again that corosync did not accept."""
MOST_WAITING: Final = 64
"""Number of messages that may wait for corosync before this daemon stops reading from crm."""

log = logging.getLogger("messaging")


class Daemon:
    """The messaging daemon of one node, on top of corosync. `run` returns the exit code."""

    def __init__(self, config: MessagingConfig) -> None:
        self._config = config
        self._store = StateStore(config.state_dir, config.run_dir)
        self._store.begin()
        self._core = Core(config, self._store.incarnation, self._store.durable)
        me = config.node(config.node_id)
        welcome = {
            "node_id": me.node_id,
            "name": me.name,
            "cluster": config.cluster,
            "vouch_interval_ms": config.timers.vouch_ms,
        }
        self._local = LocalServer(config.socket_path, welcome, self._from_crm, self._answer, log.warning)
        self._group: Group | None = None
        self._quorum: Quorum | None = None
        self._waiting: deque[bytes] = deque()
        self._flushing: asyncio.TimerHandle | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._done: asyncio.Future[int] | None = None
        self._queue: list[Event] = []
        self._busy = False
        self._held = False

    async def run(self) -> int:
        """Run until SIGTERM, the end of corosync, or a fault."""
        loop = asyncio.get_running_loop()
        self._done = loop.create_future()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._leave)
        loop.add_signal_handler(signal.SIGHUP, lambda: None)  # vigild passes it on, and corosync has the keys
        try:
            await self._connect()
            if self._group is None or self._quorum is None:
                return 0
            await self._local.start()
            loop.add_reader(self._group.fd, self._dispatch, self._group)
            loop.add_reader(self._quorum.fd, self._dispatch, self._quorum)
            log.info(
                "node %s of cluster %s is up, on corosync", self._config.node(self._core.me).name, self._config.cluster
            )
            return await self._done
        finally:
            self._shut()

    async def _connect(self) -> None:
        """Join corosync's process group. Return when this node is a member, or when the daemon has to end."""
        assert self._done is not None
        told = False
        while not self._done.done():
            try:
                self._quorum = self._quorum or Quorum(self._handle)
                self._group = self._group or Group(f"vigil:{self._config.cluster}", self._handle)
                if self._group.node_id != self._core.me:
                    raise SetupError(
                        f"corosync calls this machine node {self._group.node_id}, and vigil.toml {self._core.me}: "
                        f"give the nodes there the ids of corosync.conf"
                    )
                if self._group.join():
                    return
            except Lost as error:
                if not told:
                    log.warning("waiting for corosync: %s", error)
                told = True
            await asyncio.sleep(AGAIN_S)

    def _leave(self) -> None:
        if self._group is not None:
            try:
                self._group.leave()
            except Lost as error:
                log.warning("no goodbye: %s", error)
        self._finish(0)

    def _shut(self) -> None:
        loop = asyncio.get_running_loop()
        for timer in (self._timer, self._flushing):
            if timer is not None:
                timer.cancel()
        for service in (self._group, self._quorum):
            if service is not None:
                loop.remove_reader(service.fd)
                service.close()
        self._local.shut()

    def _finish(self, code: int) -> None:
        if self._done is not None and not self._done.done():
            self._done.set_result(code)

    # --- events and effects

    def _dispatch(self, service: Group | Quorum) -> None:
        self._guarded(service.dispatch)

    def _from_crm(self, event: effects.Event) -> None:
        match event:
            case (
                effects.CrmAttached()
                | effects.CrmVouched()
                | effects.CrmDetached()
                | effects.CrmMulticast()
                | effects.CrmSend()
            ):
                self._guarded(lambda: self._handle(event))

    def _guarded(self, work: Any) -> None:
        try:
            work()
        except (MessagingError, OSError) as error:
            log.critical("this node stops: %s: %s", type(error).__name__, error)
            self._finish(1)
        except Exception:  # an unforeseen fault: a silent node is better than a wrong one
            log.critical("this node stops", exc_info=True)
            self._finish(1)

    def _handle(self, event: Event) -> None:
        """Handle one event at a time. Effects can cause further events, which wait for their turn."""
        self._queue.append(event)
        if self._busy:
            return
        self._busy = True
        try:
            while self._queue:
                for effect in self._core.handle(self._queue.pop(0), now_ms()):
                    self._perform(effect)
            self._set_timer()
        finally:
            self._busy = False

    def _perform(self, effect: Effect) -> None:
        match effect:
            case Send(payload):
                self._waiting.append(payload)
                self._flush()
            case Notify(event):
                self._local.notify(event)
            case Persist(durable):
                self._store.save(durable)
            case Report(level, text):
                log.log(level, text)
            case DropCrm(reason):
                self._local.drop(reason)

    def _flush(self) -> None:
        """Send the waiting messages in order. Try again later if corosync accepts no more."""
        if self._flushing is not None:
            self._flushing.cancel()
            self._flushing = None
        while self._waiting and self._group is not None and self._group.send(self._waiting[0]):
            self._waiting.popleft()
        if self._waiting:
            self._flushing = asyncio.get_running_loop().call_later(FULL_S, lambda: self._guarded(self._flush))
        full = len(self._waiting) > (0 if self._held else MOST_WAITING)
        if full != self._held:
            self._held = full
            self._core.hold(full, now_ms())
            self._local.hold(full)

    def _set_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._core.due_ms is not None:
            fire = lambda: self._guarded(lambda: self._handle(TimerFired()))  # noqa: E731
            self._timer = asyncio.get_running_loop().call_at(self._core.due_ms / 1000, fire)

    # --- queries

    def _answer(self, name: str, parameters: dict[str, Any]) -> dict[str, Any]:
        match name:
            case "status":
                return self._core.status()
            case "quorum":
                return self._quorum_answer()
            case "risks":
                return {"risks": []}
            case "watchdog":
                return {"own": {}, "peers": {}}
            case "links":
                return {"links": [], "encryption": "by corosync", "peers": [], "rejected": {}, "keys": {}}
            case "weight.set" | "addresses.set" | "node.off":
                return {}
        raise ValueError(
            f"{name} is a matter of corosync here: corosync.conf, corosync-cfgtool and corosync-quorumtool"
        )

    def _quorum_answer(self) -> dict[str, Any]:
        """Return what this daemon knows about quorum, for `query("quorum")`. corosync-quorumtool shows more."""
        view, rules, votes = self._core.view, self._config.quorum, self._config.votes
        members = view.member_ids if view else frozenset()
        whole = forecast.whole(votes, rules.expected_votes, rules.rules())
        return {
            "standing": forecast.standing_document(whole),
            "names": {str(node.node_id): node.name for node in self._config.nodes},
            "members": sorted(members),
            "electorate": [node.name for node in self._config.nodes],
            "electorate_changes": False,
            "quorate": view.quorate if view else False,
            "reason": view.reason if view else "no view yet",
            "expected_votes": rules.expected_votes,
            "present_votes": sum(votes.get(each, 0) for each in members),
            "configured_votes": rules.expected_votes,
            "votes": {node.name: node.votes for node in self._config.nodes},
            "two_node": rules.two_node,
            "wait_for_all": rules.wait_for_all,
            "seen_all": True,
            "auto_tie_breaker": "",
            "last_man_standing": False,
            "allow_downscale": False,
            "tie_breaker": "none",
            "evidence": False,
            "evidence_at": [],
            "preferred": bool(members) and min(votes) in members,
            "network": {"found": "unknown", "cut_off": False},
        }

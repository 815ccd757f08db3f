"""Connects the crm to its group, which consists of the crms of all members. Messaging carries what they send.

Theory of operation. Messaging's events are handled in their order, one at a time. The first byte of a message is its
`Topic`. A time stamp follows, which keeps the records of all nodes in order (`crm.core.events.clock`). Each multicast
ends with exactly one call of the receiver: it was delivered, or it was not.

The crm vouches for itself from its event loop, so messaging notices a loop that hangs. While messaging restarts, this
module tries to connect again.
"""

import asyncio
import contextlib
import logging
from enum import Enum
from functools import partial
from typing import Any, Final, Protocol

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.core.events.clock import STAMP_BYTES
from crm.daemon.base.clock import at_tick, now_ms
from crm.daemon.base.host import DaemonHost
from crm.daemon.base.journal import Journal
from crm.daemon.base.tasks import Tasks
from messaging.client import AttachRefused, MessagingClient, QueryFailed
from messaging.types import (
    Delivered,
    Direct,
    MessagingEvent,
    PeerBack,
    PeerDeaf,
    PeerLate,
    RisksChanged,
    Undelivered,
    View,
)

RECONNECT_S: Final = 0.05
"""Pause between attempts to reach messaging while it restarts. It grows to RECONNECT_LIMIT_S."""
RECONNECT_LIMIT_S: Final = 1.0
GOODBYE_S: Final = 2.0
"""Time limit for leaving the group."""
VOUCHES_PER_INTERVAL: Final = 3
BUSY_VOUCHES_PER_INTERVAL: Final = 10
"""How often a busy crm vouches. Then almost the whole interval is left for its next step."""
TURN_S: Final = 0.02
"""Time for which events from messaging may be handled before other tasks get their turn."""

Observation = View | PeerLate | PeerDeaf | PeerBack | RisksChanged
"""An event in which messaging reports on the members."""

_log = logging.getLogger("vigil")


class Topic(bytes, Enum):
    """The part of the crm that a message is for."""

    CONTROLLER = b"K"
    CIB = b"C"
    PEER = b"P"
    """A question to one member, or its answer."""
    HAVE = b"H"
    """An acknowledgement of changes that the sender has stored."""


_TOPICS: Final = {topic.value: topic for topic in Topic}


class Receiver(Protocol):
    """Gets everything that arrives from the group."""

    async def wait_until_fit(self) -> None:
        """Return when this node can join."""

    def on_connected(self, client: MessagingClient) -> None: ...

    def on_disconnected(self) -> None:
        """Handle the loss of messaging. All multicasts that were on their way have been reported as undelivered."""

    def on_observation(self, event: Observation) -> None: ...

    async def prepare(self, event: MessagingEvent, topic: Topic | None, body: bytes) -> None:
        """Do the slow work for the next event, and return when it can be handled. No other one is handled meanwhile.

        `topic` and `body` are those of a multicast. For other events `topic` is None.
        """

    def on_delivered(self, topic: Topic, sequence: int, sender: int, body: bytes, own: int | None) -> None:
        """Handle a multicast. `own` is the number that this node gave it, or None if another node sent it."""

    def on_undelivered(self, topic: Topic, number: int) -> None: ...

    def on_direct(self, topic: Topic, sender: int, body: bytes) -> None: ...

    def on_handled(self) -> None:
        """Finish the work on one event."""


class Group:
    """This crm's place in the group. `client` is None while messaging cannot be reached."""

    def __init__(self, surroundings: DaemonHost, journal: Journal, tasks: Tasks, receiver: Receiver) -> None:
        self.client: MessagingClient | None = None
        self.leaving = asyncio.Event()
        """Set when this node leaves the cluster on purpose."""
        self.released = False
        """Whether the cluster has let this node go. Only then may its watchdog stop."""
        self._parting: MessagingClient | None = None
        """The connection of a crm that leaves. It is used only for the goodbye."""
        self._surroundings = surroundings
        self._journal = journal
        self._tasks = tasks
        self._receiver = receiver
        self._on_their_way: dict[int, tuple[Topic, int]] = {}
        """By messaging's token: the topic and the number of each multicast whose fate is unknown."""
        self._vouched_ms = 0
        self._vouching: asyncio.Handle | None = None
        self._view_waits = False
        """True while messaging is in a view that the receiver has not got yet."""
        self._withdraws = False
        """True while this crm closes its connection. The others must not hear from it any more."""
        self._welcome = asyncio.Event()
        self._welcome.set()

    # --- the connection ----------------------------------------------------------------------------------------------

    async def take_part(self) -> None:
        """Attach to messaging and handle its events, until this task is cancelled. Connect again after a loss."""
        pause_s = RECONNECT_S
        while True:
            await self._welcome.wait()
            await self._receiver.wait_until_fit()
            try:
                client = await self._surroundings.connect()
            except (OSError, AttachRefused) as error:
                if pause_s >= RECONNECT_LIMIT_S:
                    _log.warning("messaging cannot be reached: %s", error)
                await asyncio.sleep(pause_s)
                pause_s = min(2 * pause_s, RECONNECT_LIMIT_S)
            else:
                pause_s = RECONNECT_S
                await self._follow(client)

    async def _follow(self, client: MessagingClient) -> None:
        """Handle the events of one connection until it ends."""
        self.client, self._vouched_ms, self._withdraws = client, 0, False
        self._receiver.on_connected(client)
        self._vouching = asyncio.get_running_loop().call_soon(self._vouch, client)
        try:
            loop = asyncio.get_running_loop()
            began_s = loop.time()
            async for event in client.events():
                payload = event.payload if isinstance(event, Delivered) else b""
                self._view_waits = isinstance(event, View)
                await self._receiver.prepare(event, _TOPICS.get(payload[:1]), payload[1 + STAMP_BYTES :])
                self._view_waits = False
                self._on_event(event)
                # Waiting events arrive without a pause. Vouching and clients must get their turn between them.
                if loop.time() - began_s > TURN_S:
                    await asyncio.sleep(0)
                    began_s = loop.time()
        finally:
            self._vouching.cancel()
            self.client = None
            if self.leaving.is_set():
                self._parting = client
            else:
                self._journal.record("messaging_lost", {"reason": client.lost_reason})
                for token in list(self._on_their_way):
                    self._receiver.on_undelivered(*self._on_their_way.pop(token))
                self._receiver.on_disconnected()

    def withdraw(self, reason: str) -> None:
        """Leave the group and join it again, by closing the connection."""
        if self.client is not None and not self._withdraws:
            self._withdraws = True
            self._journal.record("withdrawn", {"reason": reason})
            self._tasks.start(self.client.close())

    def stay_out(self, reason: str) -> None:
        """Leave the group because it refuses this node. It would refuse each further attempt, too."""
        _log.error("this node is not taken in: %s", reason)
        self._welcome.clear()
        self.withdraw(reason)

    def leave(self, released: bool) -> None:
        """End this crm's part in the group. `released`: the cluster has let this node go."""
        self.released = released
        self.leaving.set()

    async def say_goodbye(self) -> None:
        """Tell the group that the cluster has let this crm go, after `take_part` has ended.

        Without this, messaging leaves its watchdog running, and the node is reset.
        """
        if self._parting is not None and self.released:
            with contextlib.suppress(OSError):
                async with asyncio.timeout(GOODBYE_S):
                    await self._parting.leave()

    def _vouch(self, client: MessagingClient) -> None:
        self._vouching = at_tick(partial(self._vouch, client), client.vouch_interval_ms // VOUCHES_PER_INTERVAL)
        self.vouch_when_due()

    def vouch_when_due(self) -> None:
        """Vouch for this crm when it is time. Long work calls this between its steps.

        On a busy machine a change of 10,000 resources takes seconds. A crm that finishes one step after another is
        healthy. One that hangs in a step never calls this.
        """
        client, now = self.client, now_ms()
        if client is not None and now - self._vouched_ms >= client.vouch_interval_ms // BUSY_VOUCHES_PER_INTERVAL:
            self._vouched_ms = now
            client.vouch()

    # --- receiving ---------------------------------------------------------------------------------------------------

    def _on_event(self, event: MessagingEvent) -> None:
        receiver = self._receiver
        match event:
            case Delivered(_, sequence, sender, payload, token):
                mine = sender == self._surroundings.settings.node_id
                own = self._on_their_way.pop(token, None) if mine else None
                if topic := self._topic_of(sender, payload):
                    body = payload[1 + STAMP_BYTES :]
                    receiver.on_delivered(topic, sequence, sender, body, None if own is None else own[1])
            case Undelivered(token):
                if own := self._on_their_way.pop(token, None):
                    receiver.on_undelivered(*own)
            case Direct(sender, payload):
                if topic := self._topic_of(sender, payload):
                    receiver.on_direct(topic, sender, payload[1 + STAMP_BYTES :])
            case _:
                receiver.on_observation(event)
        receiver.on_handled()
        self.vouch_when_due()

    def _topic_of(self, sender: int, payload: bytes) -> Topic | None:
        """Read the head of a message. Return None if this version does not know its topic."""
        self._journal.hear(payload[1 : 1 + STAMP_BYTES])
        topic = _TOPICS.get(payload[:1])
        if topic is None:
            _log.warning("node %d sent a message of an unknown kind: %r", sender, payload[:1])
        return topic

    # --- sending -----------------------------------------------------------------------------------------------------

    @property
    def _in_view(self) -> bool:
        """Whether a multicast would be delivered in the view that the receiver knows."""
        return self.client is not None and self.client.in_view and not (self._view_waits or self._withdraws)

    def multicast(self, topic: Topic, body: bytes, number: int) -> None:
        """Send a message to the whole group. The receiver gets `number` back with the message's fate."""
        if self.client is None or not self._in_view:
            asyncio.get_running_loop().call_soon(self._never_sent, topic, number)
        else:
            self._on_their_way[self.client.multicast(topic + self._journal.stamp() + body)] = (topic, number)

    def _never_sent(self, topic: Topic, number: int) -> None:
        # The CIB's replica resends its message as soon as it learns of the failure. So report the failure only within a
        # view.
        if topic is Topic.CIB and not self._in_view:
            asyncio.get_running_loop().call_later(RECONNECT_S, self._never_sent, topic, number)
        else:
            self._receiver.on_undelivered(topic, number)

    def send(self, topic: Topic, node: int, body: bytes) -> None:
        """Send a message to one member. It is dropped while messaging cannot be reached."""
        if self.client is not None:
            self.client.send(node, topic + self._journal.stamp() + body)

    async def ask_messaging(self, name: str, **parameters: Any) -> dict[str, Any]:
        """Return the answer of this node's messaging daemon. Raise ApiError if it is down or refuses."""
        if self.client is None:
            raise ApiError(errors.UNAVAILABLE, "messaging is not running on this node just now")
        try:
            return await self.client.query(name, **parameters)
        except QueryFailed as error:
            raise ApiError(errors.REFUSED, str(error)) from None
        except OSError as error:
            raise ApiError(errors.UNAVAILABLE, f"messaging does not answer: {error}") from None

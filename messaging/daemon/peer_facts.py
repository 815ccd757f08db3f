"""Exchanges facts between the messaging daemons of the nodes, beside the messages of the core.

The greeting is the first message on each stream. It has the time in which the node's watchdog resets it, the
fingerprints of its settings, and its last quorate view. Each daemon also sends its time of day at intervals.
"""

import json
import logging
from collections.abc import Collection, Mapping
from typing import Any

from agents.common.process.clock import now_ms, wall_ms
from messaging.config import MessagingConfig
from messaging.daemon.clock_offsets import INTERVAL_MS, ClockOffsets
from messaging.daemon.settings_match import SettingsMatch
from messaging.links.network import Network
from messaging.quorum.last_quorum import LastQuorum, read_record, record_document
from messaging.quorum.risk import Risk
from messaging.watchdog.core import presumed_ms

log = logging.getLogger("messaging")


class PeerFacts:
    """This daemon's greeting, and the facts from the greetings of the others."""

    def __init__(self, config: MessagingConfig, network: Network, last_quorum: LastQuorum) -> None:
        self.watchdog_ms: dict[int, int] = {}
        """The longest time in which each of the other nodes resets itself, as it has announced."""
        self._config = config
        self._network = network
        self._last_quorum = last_quorum
        self._settings = SettingsMatch(config)
        self._clocks = ClockOffsets()
        self._clocks_due_ms = 0
        self.renew()

    def renew(self) -> None:
        """Set the greeting for the streams that open from now on."""
        greeting: dict[str, Any] = {"watchdog_ms": presumed_ms(self._config), "alike": self._settings.own}
        if self._last_quorum.own is not None:
            greeting["last_quorum"] = record_document(self._last_quorum.own)
        self._network.streams.greeting = json.dumps(greeting).encode()

    def use(self, config: MessagingConfig) -> None:
        """Use another configuration, and greet all nodes again."""
        self._config = config
        self._settings.use(config, now_ms())
        self.renew()
        self._tell_all(self._network.streams.greeting)

    def tell_time(self) -> None:
        """Send the time of day to the other nodes if it is due. `watchdog_ms` marks the message; 0.6.0 reads it."""
        if now_ms() >= self._clocks_due_ms:
            self._clocks_due_ms = now_ms() + INTERVAL_MS
            self._tell_all(json.dumps({"watchdog_ms": presumed_ms(self._config), "clock_ms": wall_ms()}).encode())

    def on_document(self, peer: int, document: dict[str, Any]) -> bool:
        """Store the facts in a message of a peer's daemon. Return False if it is neither a greeting nor the time."""
        if "last_quorum" in document:
            self._last_quorum.told(peer, read_record(document["last_quorum"]))
        if isinstance(document.get("alike"), dict):
            self._settings.told(peer, document["alike"], now_ms())
        if isinstance(document.get("clock_ms"), int):
            self._clocks.told(peer, document["clock_ms"], wall_ms())
        if document.get("watchdog_ms"):
            self._on_watchdog(peer, int(document["watchdog_ms"]))
        return "watchdog_ms" in document

    def differences(self, members: Collection[int], names: Mapping[int, str]) -> list[Risk]:
        """Return sentences that name the members whose settings or clocks differ from this node's."""
        return self._settings.describe(members, names, now_ms()) + self._clocks.describe(members, names)

    def _on_watchdog(self, peer: int, told_ms: int) -> None:
        own_ms = presumed_ms(self._config)
        if told_ms not in (own_ms, self.watchdog_ms.get(peer)):
            log.warning(
                "node %s resets itself within %d ms, and this one within %d: "
                "[watchdog] and [timers] should be the same on all nodes",
                self._config.node(peer).name,
                told_ms,
                own_ms,
            )
        self.watchdog_ms[peer] = told_ms

    def _tell_all(self, message: bytes) -> None:
        for node in self._config.nodes:
            self._network.streams.control(node.node_id, message)

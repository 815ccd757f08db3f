"""Manages the key file of a running node. It reads the file again after SIGHUP, and replaces it in a key rotation."""

import asyncio
import errno
import json
import logging
import os
import time
from functools import partial
from pathlib import Path
from typing import Any

from agents.common.process.disk_thread import DiskThread
from messaging.config import MessagingConfig, Timers
from messaging.errors import SetupError
from messaging.links.network import Network
from messaging.wire import keyring
from messaging.wire.encryption import SECRET_BYTES
from messaging.wire.keyring import Key
from messaging.wire.rotation import FRESH_BYTES, STEP_MS, Adopt, Effect, KeyRotation

log = logging.getLogger("messaging")


def _now_ms() -> int:
    return time.monotonic_ns() // 1_000_000


class KeyFile:
    """The key file of a running node. `messaging.wire.rotation` decides the steps of a key rotation."""

    def __init__(self, config: MessagingConfig, network: Network, disk: DiskThread) -> None:
        self._path: Path = config.key_file
        self._network = network
        self._disk = disk
        self._timers = config.timers
        names = {node.node_id: node.name for node in config.nodes}
        self._rotation = KeyRotation(config.node_id, names, network.frames.keyring)
        self._peers = frozenset(names) - {config.node_id}

    def reload(self) -> None:
        """Read the key file again. An invalid file leaves the present keys in use."""
        try:
            ring = keyring.load(self._path)
        except SetupError as error:
            log.error("the keys stay as they are: %s", error)
            return
        self._use(ring)

    def _use(self, ring: keyring.Keyring) -> None:
        self._network.frames.keyring = self._rotation.ring = ring
        self._network.streams.use(ring)
        log.info("keys %s; sending with %d", " ".join(map(str, sorted(ring.keys))), ring.sending.key_id)

    def relist(self, config: MessagingConfig) -> None:
        """Replace the list of the cluster's nodes. A rotation of keys takes it into account."""
        names = {node.node_id: node.name for node in config.nodes}
        self._peers = frozenset(names) - {config.node_id}
        self._perform(self._rotation.relist(names, _now_ms()))

    def retime(self, timers: Timers) -> None:
        """Use other timers from now on."""
        self._timers = timers

    def rotate(self) -> dict[str, Any]:
        """Begin a key rotation, or finish an interrupted one. Raise ValueError with the reason if this fails."""
        run, fresh = os.urandom(8).hex(), os.urandom(FRESH_BYTES)
        connected = frozenset(peer for peer in self._peers if self._network.streams.link_of(peer) is not None)
        self._perform(self._rotation.start(run, fresh, connected, _now_ms()))
        asyncio.get_running_loop().call_later(STEP_MS / 1000, self._tick)
        return self.status()

    def status(self) -> dict[str, Any]:
        return self._rotation.status()

    def on_document(self, peer: int, document: dict[str, Any]) -> None:
        """Handle a peer's message about keys. Raise ValueError, KeyError or TypeError if it is invalid."""
        self._perform(self._rotation.on_document(peer, document, os.urandom(SECRET_BYTES), _now_ms()))

    def _tick(self) -> None:
        self._perform(self._rotation.tick(_now_ms()))
        if self._rotation.due_ms is not None:
            left_ms = max(1, self._rotation.due_ms - _now_ms())
            asyncio.get_running_loop().call_later(left_ms / 1000, self._tick)

    def _perform(self, effects: list[Effect]) -> None:
        for effect in effects:
            if not isinstance(effect, Adopt):
                self._tell(effect.peer, effect.document)
                continue
            why = self._adopt(effect.keys)
            for tell in effect.otherwise if why else effect.then:
                self._tell(tell.peer, tell.document)
            if why and not effect.otherwise:
                self._perform(self._rotation.own_file_failed(why))
                return

    def _adopt(self, keys: tuple[Key, ...]) -> str:
        """Write the key file, and use its keys. Return the problem, if there is one.

        A write that ends too late does no harm: the node is then one step ahead after a restart, as after a crash.
        """
        write = self._disk.call(partial(keyring.write, self._path, keys))
        try:
            if not self._disk.wait(self._timers.deadtime_ms // 2):  # the heartbeats wait meanwhile
                raise OSError(errno.ETIMEDOUT, "the disk does not answer in time")
            write.result()
        except OSError as error:
            log.error("cannot write the key file %s: %s", self._path, error.strerror)
            return str(error.strerror)
        self._use(keyring.Keyring(keys[0], {key.key_id: key for key in keys}))
        return ""

    def _tell(self, peer: int, document: dict[str, Any]) -> None:
        self._network.streams.control(peer, json.dumps(document).encode())

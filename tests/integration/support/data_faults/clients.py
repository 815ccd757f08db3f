"""Runs the recording clients of a lab, as threads of this process.

One client uses the service's address. Each node also has a client of its own, on the network of the power switch. No
partition cuts that network, so there are clients on both sides. They also find a second primary that lacks the address.
In a lab with a provider, the clients reach both sides at their usual addresses.
"""

import itertools
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

import recording
from recording import Write

from agents.common.linux.syscalls import by_library
from crm.shell.lab.layout import POWER_SUBNET, Lab
from data_faults.stores import Database

ADDRESS = "address"
"""Stands for the node in the records of the client that uses the service's address."""
CONNECT_S = 0.1
UNREACHABLE_MS = 300
"""A connection ends if the other kernel is silent for so long."""
ANSWER_S = 60
"""A server that is reachable may take long. A late acknowledgement is the kind that gets lost."""
CROWD_INTERVAL_S = 1.0


class Clients:
    def __init__(self, lab: Lab, kind: type[Database], interval_s: float, address: str = "") -> None:
        self._kind = kind
        self._hosts = {
            node: lab.address(node) if lab.provider else f"{POWER_SUBNET}.{lab.number(node)}" for node in lab.nodes
        }
        self._hosts[ADDRESS] = address or lab.service_address
        # A socket belongs to the network of the thread that has made it.
        self._inside = ThreadPoolExecutor(1, initializer=enter_network, initargs=(lab,))
        self._stop = threading.Event()
        self._turn = threading.Condition()
        self._rests = False
        self._waiting: set[str] = set()
        self._threads = ThreadPoolExecutor(len(self._hosts))
        self.writes: list[Write] = []
        self._last: dict[str, Write] = {}
        self._stores = {name: self._store(name) for name in self._hosts}
        self._running = [
            self._threads.submit(self._record, store, name, self._stop, interval_s)
            for name, store in self._stores.items()
        ]
        self._numbers = itertools.count(1)

    def close(self) -> None:
        self._stop.set()
        for store in self._stores.values():
            store.interrupt()
        self._threads.shutdown()
        self._inside.shutdown()
        for each in self._running:
            each.result()

    @contextmanager
    def resting(self) -> Iterator[None]:
        """Let the clients rest. The writes that they have begun end first."""
        try:
            with self._turn:
                self._rests = True
                assert self._turn.wait_for(lambda: self._waiting.issuperset(self._hosts), 2 * ANSWER_S), "a write hangs"
            yield
        finally:
            with self._turn:
                self._rests = False
                self._turn.notify_all()

    def crowd(self, node: str, size: int) -> Callable[[], None]:
        """Start so many more clients of a node. Return the function that ends them."""
        stores, stop, threads = [self._store(node) for _ in range(size)], threading.Event(), ThreadPoolExecutor(size)
        running = [
            threads.submit(self._record, store, f"crowd{next(self._numbers)}", stop, CROWD_INTERVAL_S)
            for store in stores
        ]

        def end() -> None:
            stop.set()
            while wait(running, timeout=CONNECT_S).not_done:
                for store in stores:
                    store.interrupt()
            threads.shutdown()
            for each in running:
                each.result()

        return end

    def served(self, since: float) -> dict[str, Write]:
        """Return the last write that each node and the address have acknowledged, if it began after this time."""
        return {name: write for name, write in self._last.copy().items() if write.began > since}

    def connection(self, node: str) -> closing[Database]:
        return closing(self._store(node))

    def _store(self, name: str) -> Database:
        return self._kind(partial(self._dial, self._hosts[name]), name)

    def _record(self, store: Database, client: str, stop: threading.Event, interval_s: float) -> None:
        for write in recording.record(store, client, stop, interval_s):
            self.writes.append(write)
            if write.by:
                self._last[write.by] = write
            with self._turn:
                self._waiting.add(client)
                self._turn.notify_all()
                self._turn.wait_for(lambda: not self._rests)
                self._waiting.remove(client)

    def _dial(self, host: str, port: int) -> socket.socket:
        made = self._inside.submit(socket.socket).result()
        made.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, UNREACHABLE_MS)
        for option in (socket.TCP_NODELAY, socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL):
            made.setsockopt(socket.IPPROTO_TCP, option, 1)
        try:
            made.settimeout(CONNECT_S)
            made.connect((host, port))
        except OSError:
            made.close()
            raise
        made.settimeout(ANSWER_S)
        return made


def enter_network(lab: Lab) -> None:
    with Path(f"/proc/{int(lab.keeper_pid.read_text())}/ns/net").open("rb") as network:
        by_library("setns", network.fileno(), 0)

"""A client outside the machines, which records each write that the service `rows` has acknowledged."""

import contextlib
import secrets
import socket
import threading
from collections.abc import Callable, Iterator

import recording
from rig import Rig, until
from rig_faults import assert_clean, assert_kept
from rig_recipes import ADDRESS
from rig_stages import machines


class Client:
    """A store of `recording`: the service `rows`, behind the cluster's address."""

    def __init__(self, rig: Rig, address: str = ADDRESS, port: int = 7001, file: str = "/srv/data/rows") -> None:
        self.rig, self._place, self._file = rig, (address, port), file
        self.writes: list[recording.Write] = []
        self._connection: socket.socket | None = None
        self._is_paused = False

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self._is_paused = True
        try:
            yield
        finally:
            self._is_paused = False

    def write(self, key: str) -> str:
        if self._is_paused:
            raise ConnectionRefusedError
        try:
            self._connection = self._connection or self.rig.connect(*self._place, 10)
            self._connection.sendall(f" {key}\n".encode())
            if not (answer := self._connection.recv(100)):
                raise ConnectionResetError
        except OSError:
            self.close()
            raise
        return answer.decode().strip()

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    def server(self) -> str:
        """Wait for some more acknowledgements, and return their node. It must have all earlier writes."""
        before = len(self.writes)
        node = until(lambda: recording.acknowledged(self.writes[before:])[4:], "the service takes writes")[-1].by
        assert_kept(self.rig, node, self._file, self.writes)
        return node


@contextlib.contextmanager
def recorded(store: recording.Store, writes: list[recording.Write]) -> Iterator[None]:
    """Write to the store meanwhile, and add each attempt to `writes`."""
    stop = threading.Event()

    def write() -> None:
        for each in recording.record(store, f"a{secrets.token_hex(2)}", stop, 0.5):
            writes.append(each)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


@contextlib.contextmanager
def writing(rig: Rig) -> Iterator[Client]:
    with recorded(client := Client(rig), client.writes):
        yield client


@contextlib.contextmanager
def written(*stages: Callable[[Rig], object]) -> Iterator[tuple[Rig, Client]]:
    """Yield a running service with its client. At the end it must serve, with all writes and a clean file system."""
    with machines(*stages) as rig, writing(rig) as client:
        yield rig, client
        assert_clean(rig, client.server(), "/srv/data")

"""Provides the local API of a node on another machine through a socket in a local folder.

Theory of operation. Programs for the local API (`crm.api.client`) get this folder as their RUN_DIR and need no code for
networks. Each connection becomes one call of the gateway's `Connect`, which carries the same bytes. Failures on the way
arrive in the daemon's own format for errors.
"""

import contextlib
import shutil
import socket
import tempfile
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

import grpc

from agents.common.ipc import wire
from crm.api.proto import cluster_pb2 as pb
from crm.client.connection import Lifeline, method, open_channel
from crm.config.certificates import Credentials

CHUNK_BYTES: Final = 64 * 1024


class Tunnel:
    """A tunnel that is open from its creation until `close`.

    Raise ApiError if no host answers, or if the cluster refuses.
    """

    def __init__(self, hosts: Sequence[str], credentials: Credentials) -> None:
        self._channel, self.host = open_channel(hosts, credentials)
        self._connect = method(self._channel, "Connect")
        self.run_dir = Path(tempfile.mkdtemp(prefix="vigil-"))
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind(str(self.run_dir / wire.SOCKET_NAME))
        self._listener.listen()
        threading.Thread(target=self._accept, name="tunnel", daemon=True).start()

    def close(self) -> None:
        self._listener.close()
        self._channel.close()
        shutil.rmtree(self.run_dir, ignore_errors=True)

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                connection, _ = self._listener.accept()
                threading.Thread(target=self._carry, args=(connection,), name="tunnel connection", daemon=True).start()

    def _carry(self, connection: socket.socket) -> None:
        with connection, contextlib.suppress(OSError):
            call: Any = self._connect(_pieces(connection))
            with Lifeline(self._channel, call, self.host) as lifeline:
                try:
                    for piece in call:
                        connection.sendall(piece.data)
                except grpc.RpcError as error:
                    connection.sendall(wire.encode({"id": None, "error": lifeline.explain(error).to_json()}))
                finally:
                    # This wakes the thread that reads from the connection.
                    connection.shutdown(socket.SHUT_RDWR)


def _pieces(connection: socket.socket) -> Iterator[pb.Bytes]:
    with contextlib.suppress(OSError):
        while data := connection.recv(CHUNK_BYTES):
            yield pb.Bytes(data=data)

"""Sends simple queries to the local server (PostgreSQL's manual: Frontend/Backend Protocol, version 3.0).

It knows only what the keeper needs: a Unix socket, a login without a password, and results as text.
"""

import socket
import struct
from collections.abc import Mapping
from typing import Final

from agents.common.process.input_wait import readable
from agents.sdk import AgentFailure

_VERSION: Final = 3 << 16
_SSL_REQUEST: Final = 80877103


class SqlError(AgentFailure):
    """An error that the server has sent. `state` is its SQLSTATE."""

    def __init__(self, state: str, message: str) -> None:
        super().__init__(f"PostgreSQL says: {message}")
        self.state = state


class Connection:
    """Each method can raise SqlError or OSError. After OSError the connection is of no more use."""

    def __init__(self, path: str, settings: Mapping[str, str], timeout_s: float, *, patient: bool = False) -> None:
        """`patient`: leave the end of the login to `rows`, which then waits without a limit."""
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.settimeout(timeout_s)
        self._unread = bytearray()
        self._prepared: dict[str, str] = {}
        try:
            self._socket.connect(path)
            body = "".join(f"{name}\0{value}\0" for name, value in settings.items()).encode() + b"\0"
            self._socket.sendall(struct.pack("!ii", len(body) + 8, _VERSION) + body)
            if patient:
                self._socket.settimeout(None)
            else:
                self.rows()
        except OSError, SqlError:
            self.close()
            raise

    def query(self, sql: str) -> list[list[str]]:
        self.send(sql)
        return self.rows()

    def query_prepared(self, sql: str) -> list[list[str]]:
        """Run one SELECT that the server plans only once in this session. It keeps each plan, so the text is fixed.

        This uses PREPARE, because a connection for replication refuses the extended protocol.
        """
        if sql not in self._prepared:
            name = f"vigil_{len(self._prepared)}"
            self.query(f"PREPARE {name} AS {sql}")
            self._prepared[sql] = name
        return self.query(f"EXECUTE {self._prepared[sql]}")

    def send(self, sql: str) -> None:
        body = sql.encode() + b"\0"
        self._socket.sendall(struct.pack("!ci", b"Q", len(body) + 4) + body)

    def limit(self, timeout_s: float) -> None:
        """Set the time for each further answer."""
        self._socket.settimeout(timeout_s)

    def has_answered(self, within_s: float = 0) -> bool:
        return bool(self._unread or readable([self._socket.fileno()], within_s))

    def rows(self) -> list[list[str]]:
        """Return the rows of all statements that were sent. NULL is an empty text."""
        rows, error = [], None
        while True:
            kind, length = struct.unpack("!ci", self._read(5))
            body = self._read(length - 4)
            if kind == b"D":
                rows.append(_columns(body))
            elif kind == b"R" and any(body[:4]):
                raise SqlError("28000", "a password is needed on the Unix socket; expected peer in pg_hba.conf")
            elif kind == b"E":
                fields = {each[:1]: each[1:] for each in body.decode(errors="replace").split("\0")}
                error = SqlError(fields.get("C", ""), fields.get("M", ""))
                if fields.get("V") != "ERROR":
                    raise error
            elif kind == b"Z":
                if error:
                    raise error
                return rows

    def fileno(self) -> int:
        return self._socket.fileno()

    def close(self) -> None:
        self._socket.close()

    def _read(self, count: int) -> bytes:
        while len(self._unread) < count:
            if not (more := self._socket.recv(1 << 16)):
                raise ConnectionResetError("PostgreSQL has closed the connection")
            self._unread += more
        data = bytes(self._unread[:count])
        del self._unread[:count]
        return data


def knock(path: str, timeout_s: float) -> None:
    """Raise OSError unless the server takes a new connection. This needs no login and no free slot."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(timeout_s)
        connection.connect(path)
        connection.sendall(struct.pack("!ii", 8, _SSL_REQUEST))
        connection.recv(1)


def _columns(body: bytes) -> list[str]:
    values, at = [], 2
    while at < len(body):
        length = max(0, struct.unpack_from("!i", body, at)[0])
        values.append(body[at + 4 : at + 4 + length].decode(errors="replace"))
        at += 4 + length
    return values

"""The synchronous client of the local API, for agents. `crm.api.client` extends it for commands and users.

    with Client() as client:
        text = client.call("cib.query", scope="resources")["xml"]

Standard library only, and little of it: importing this module costs about 13 ms beyond the interpreter's own start,
because agents call such tools in every monitor. A client has one connection for one request at a time. Threads cannot
share it.

The daemon's socket is `crm.sock` in the given folder, or else in `VIGIL_RUN_DIR`, or else in the RUN_DIR that the
command was called from (`RUN_DIR/commands/crm_mon`), or else in /run/vigil. Every failure is an `ApiError`:
`unavailable` when no daemon answers, `timeout`, or the daemon's own refusal.
"""

# The C module: its Python wrapper (enums, selectors) costs 8 ms and adds nothing that is used here.
import _socket as socket
import os
import sys
import time
lazy from collections.abc import Iterator
lazy from types import TracebackType
lazy from typing import Any, Final, Self

from agents.common.ipc import errors, wire
from agents.common.ipc.errors import ApiError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Protocol
else:
    Protocol = object  # The tools that agents call start sooner without `typing`.


class Question(Protocol):
    """A request that is under way. `close` cancels it."""

    def fileno(self) -> int: ...

    def close(self) -> None: ...


DEFAULT_RUN_DIR: Final = "/run/vigil"
COMMANDS_FOLDER: Final = "commands"
"""Folder in RUN_DIR with links to the commands, for agents."""
DEFAULT_TIMEOUT_S: Final = 60.0
"""Time that a call waits for its answer. It is longer than the default timeout of a fencing action."""
ENV_REASON: Final = "VIGIL_REASON"
"""Environment variable with the reason of all changes that a command makes: `crm --reason`."""
ENV_USER: Final = "CIB_user"
"""Environment variable with the user whose permissions root or hacluster wants to have."""
MAX_REASON: Final = 200
"""Maximum number of characters in a reason. It is part of the line that says who changed the configuration."""
_REMARKED: Final = frozenset(
    (
        *("attribute.update", "resource.cleanup", "resource.refresh", "resource.fail", "node.fence", "shutdown"),
        *(
            "quorum.change",
            "nodes.change",
            "settings.reload",
            "keys.rotate",
            "node.confirm_fenced",
            *("fencing.release", "fencing.forget", "fencing.register", "fencing.deregister"),
            *("fencing.equip", "fencing.trial"),
            *("secret.put", "secret.sync"),
        ),
    )
)
"""Methods that change something other than the configuration. The reason for such a change is recorded separately."""
AS_USER: Final = "as_user"
_CHUNK = 256 * 1024


def socket_path(run_dir: str | None = None) -> str:
    """Return the path of the daemon's socket.

    The folder is `run_dir`, or else `VIGIL_RUN_DIR`, or else the folder that the command was called from, or else
    /run/vigil.
    """
    folder = run_dir or os.environ.get("VIGIL_RUN_DIR") or _called_from() or DEFAULT_RUN_DIR
    return os.path.join(folder, wire.SOCKET_NAME)  # noqa: PTH118 (pathlib costs 10 ms)


def acting_user() -> str:
    """Return the user in `CIB_user`. Empty without one, or if access control lists never apply to this user."""
    user = os.environ.get(ENV_USER, "")
    return "" if user in ("root", "hacluster") else user


def _called_from() -> str:
    """Return the RUN_DIR whose link started this command; empty without one.

    Agents use these links, and `su -` removes the environment that would name the folder.
    """
    folder, name = os.path.split(os.path.dirname(sys.argv[0]))  # noqa: PTH120
    return folder if name == COMMANDS_FOLDER else ""


class Client:
    """A connection, opened when it is first needed. A `timeout_s` of None means no limit."""

    def __init__(self, run_dir: str | None = None, *, timeout_s: float | None = DEFAULT_TIMEOUT_S) -> None:
        self.path = socket_path(run_dir)
        self.timeout_s = timeout_s
        self.reason = ""
        """Reason of the changes on this connection. It takes precedence over that in the environment."""
        self._socket: socket.socket | None = None
        self._decoder = wire.Decoder(wire.MAX_ANSWER_BYTES)
        self._received: list[dict[str, Any]] = []
        self._last_id = 0
        self._deadline: float | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def call(self, method: str, /, **params: Any) -> Any:
        """Return the result of one request. Parameters that are None are left out."""
        if reason := self.reason or os.environ.get(ENV_REASON):
            if method == "cib.apply":
                params["client"] = f"{params.get('client') or 'crm'} ({reason})"
            elif method in _REMARKED and not params.get("private"):
                params |= self._remark(method, reason)
        return self._exchange(method, params)

    def _remark(self, method: str, reason: str) -> dict[str, str]:
        """Record the reason for a change. Return it as a parameter, if the daemon's method takes one."""
        answer = self._exchange("events.remark", {"about": method, "text": reason})
        return {"reason": reason} if answer and answer.get("takes_reason") else {}

    def _exchange(self, method: str, params: dict[str, Any]) -> Any:
        return self._ask(method, {**params, AS_USER: acting_user() or params.get(AS_USER)})

    def _ask(self, method: str, params: dict[str, Any]) -> Any:
        self._begin(self.timeout_s)
        request = self._send(method, params)
        while True:
            answer = self._answer(request)
            if "event" not in answer:
                return _result(answer)

    def ask_aside(self, method: str, /, **params: Any) -> Question:
        """Send a request on a new connection, and do not wait. The connection gets input when the request has ended."""
        other = Client(os.path.dirname(self.path))  # noqa: PTH120
        other._begin(self.timeout_s)
        other._send(method, params)
        return other._connect()

    def subscribe(self, method: str, /, **params: Any) -> Iterator[Any]:
        """Yield the events of a subscription until the daemon ends it. The wait for events has no time limit.

        The connection then belongs to the subscription, and `close()` ends both.
        """
        self._begin(self.timeout_s)
        request = self._send(method, {**params, AS_USER: acting_user() or params.get(AS_USER)})
        self._begin(None)
        while True:
            answer = self._answer(request)
            if "event" not in answer:
                _result(answer)
                return
            yield answer["event"]

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None
        self._decoder = wire.Decoder(wire.MAX_ANSWER_BYTES)
        self._received.clear()

    def _connect(self) -> socket.socket:
        if self._socket is not None:
            return self._socket
        connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self._limit(connection)
        try:
            connection.connect(self.path)
        except OSError as error:
            connection.close()
            raise errors.no_daemon(self.path, os.strerror(error.errno) if error.errno else str(error)) from None
        self._socket = connection
        return connection

    def _send(self, method: str, params: dict[str, Any]) -> int:
        self._last_id += 1
        given = {key: value for key, value in params.items() if value is not None}
        frame = wire.encode({"id": self._last_id, "method": method, "params": given})
        connection = self._connect()
        self._limit(connection)
        try:
            connection.sendall(frame)
        except TimeoutError:
            self.close()
            raise self._late(method) from None
        except OSError:
            # The daemon may have refused the request and closed. Its reason can still be read.
            pass
        return self._last_id

    def _answer(self, request: int) -> dict[str, Any]:
        """Return the next frame for `request`.

        Raise ApiError if the daemon sends an error without an id, since this ends the whole connection.
        """
        while True:
            while self._received:
                answer = self._received.pop(0)
                identity = answer.get("id")
                if identity == request:
                    return answer
                if identity is None and "error" in answer:
                    self.close()
                    raise ApiError.from_json(answer["error"])
            self._receive()

    def _receive(self) -> None:
        connection = self._connect()
        self._limit(connection)
        try:
            data = connection.recv(_CHUNK)
        except TimeoutError:
            self.close()
            raise self._late("the request") from None
        except OSError as error:
            self.close()
            raise ApiError(errors.UNAVAILABLE, f"the connection to {self.path} broke: {error}") from None
        if not data:
            self.close()
            raise ApiError(errors.UNAVAILABLE, f"the daemon on {self.path} closed the connection without an answer")
        try:
            self._received.extend(self._decoder.feed(data))
        except wire.WireError as error:
            self.close()
            raise ApiError(errors.BAD_REQUEST, f"the daemon on {self.path} sent an invalid answer: {error}") from None

    def _begin(self, timeout_s: float | None) -> None:
        """Set the time limit for the whole answer, however many pieces it has."""
        self._deadline = None if timeout_s is None else time.monotonic() + timeout_s

    def _limit(self, connection: socket.socket) -> None:
        # 0 would make the socket non-blocking.
        connection.settimeout(None if self._deadline is None else max(0.001, self._deadline - time.monotonic()))

    def _late(self, what: str) -> ApiError:
        return ApiError(errors.TIMEOUT, f"no answer to {what} from the daemon on {self.path} within {self.timeout_s} s")


def _result(answer: dict[str, Any]) -> Any:
    if "error" in answer:
        raise ApiError.from_json(answer["error"])
    return answer.get("result")

"""A request as its handler sees it: the method, the parameters, and the user who asks."""

import re
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError, ErrorItem

LOGIN: Final = "login"
"""Method by which the gateway names the user of its connection."""
GATEWAY_START: Final = "gateway.start"
"""Method that returns the gateway's address and certificate."""
CONSOLE_START: Final = "console.start"
CONSOLE_OPEN: Final = "console.open"
CONSOLE_CLOSE: Final = "console.close"
CONSOLE_CHALLENGE: Final = "console.challenge"
FOR_GATEWAY: Final = frozenset({GATEWAY_START, CONSOLE_START, CONSOLE_OPEN, CONSOLE_CLOSE, CONSOLE_CHALLENGE})
"""Methods that only the gateway and the web console may call in their own name.

The gateway may call no other methods in its own name, except `login`.
"""
NAMING: Final = frozenset({"cib.query", "cib.apply"})
"""Methods with a parameter `user`, with which root and hacluster can ask in the name of another user."""
AS_USER: Final = "as_user"
"""Parameter of every method, with the same meaning. It comes from the environment, so other users may send it."""
_IMPOSSIBLE = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
"""Pattern for characters that XML 1.0 does not have (section 2.2), and for halves of surrogate pairs."""


@dataclass(frozen=True, slots=True)
class Peer:
    """The user at the other end of a connection.

    For a process of this machine, the kernel reports `pid`, `uid` and `gid`. `groups` are those of the process and
    those of its user. The gateway and the web console ask for other people. Then `user` is the name in the certificate
    or the login, `certificate` or `session` is its number, and `groups` are those of a user with this name on this
    machine.

    `name` (of `uid`) and `group_names` are looked up once for a connection, because the user database may be slow.
    """

    pid: int
    uid: int
    gid: int
    groups: tuple[int, ...] = ()
    user: str = ""
    certificate: str = ""
    session: str = ""
    name: str = ""
    group_names: tuple[str, ...] = ()

    def __str__(self) -> str:
        """Return the name under which the client's actions are recorded."""
        return self.user or f"uid-{self.uid}"


@dataclass(frozen=True, slots=True)
class Call:
    """One request. The accessors check a parameter's type; their `ApiError` (bad-request) names the parameter."""

    method: str
    params: Mapping[str, Any]
    peer: Peer
    named_groups: tuple[str, ...] = ()
    """The groups of `named_user`."""

    @property
    def named_user(self) -> str | None:
        """The user in whose name the client wants to ask."""
        return self.text("user", self.text(AS_USER)) if self.method in NAMING else self.text(AS_USER)

    def text(self, name: str, default: str | None = None, *, choices: tuple[str, ...] = ()) -> str | None:
        """Return a string parameter, or `default` when it is absent. With `choices`, it must be one of them."""
        value = self.params.get(name)
        if value is None:
            return default
        if not isinstance(value, str):
            raise self._wrong(name, "a string", value)
        if choices and value not in choices:
            raise self._wrong(name, f"one of {', '.join(choices)}", value)
        return value

    def need_text(self, name: str, *, choices: tuple[str, ...] = ()) -> str:
        value = self.text(name, choices=choices)
        if value is None:
            raise self._wrong(name, f"one of {', '.join(choices)}" if choices else "a string", None)
        return value

    def integer(self, name: str, default: int | None = None) -> int | None:
        value = self.params.get(name)
        if value is None:
            return default
        if not isinstance(value, int) or isinstance(value, bool):
            raise self._wrong(name, "an integer", value)
        return value

    def boolean(self, name: str, default: bool = False) -> bool:
        value = self.params.get(name)
        if value is None:
            return default
        if not isinstance(value, bool):
            raise self._wrong(name, "true or false", value)
        return value

    def only(self, *names: str) -> None:
        """Raise an ApiError that names all unknown parameters, since a misspelt one must not be ignored."""
        unknown = sorted(set(self.params) - {*names, AS_USER})
        if unknown:
            expected = f"expected {', '.join(names)}" if names else "it takes none"
            items = [
                ErrorItem("error", "unknown-parameter", name, f"no such parameter; {expected}") for name in unknown
            ]
            raise ApiError(
                errors.BAD_REQUEST, f"{self.method} has no parameter {', '.join(unknown)}; {expected}", items
            )

    def _wrong(self, name: str, expected: str, value: object) -> ApiError:
        got = "it is missing" if value is None else f"got {value!r}"
        item = ErrorItem("error", "wrong-parameter", name, f"expected {expected}, {got}")
        return ApiError(errors.BAD_REQUEST, f"{self.method}: parameter {name}: expected {expected}, {got}", [item])


@dataclass(frozen=True, slots=True)
class Session:
    """A login to the web console that this node has checked."""

    user: str
    serial: str
    certificate: str = ""
    confirm: Callable[[], Awaitable[None]] | None = None
    """Raises ApiError if the access of the user was withdrawn since the login."""


def not_text(value: Any) -> str | None:
    """Return the name of the first parameter with characters that no XML document can hold; None without any.

    The check is here, once for all methods. Such text must not reach the members, because each of them would fail on it
    and end.
    """
    if isinstance(value, str):
        return "" if _IMPOSSIBLE.search(value) else None
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for name, each in items:
        inner = not_text(name) if isinstance(name, str) else None
        if inner is None:
            inner = not_text(each)
        if inner is not None:
            return f"{name!r}"
    return None

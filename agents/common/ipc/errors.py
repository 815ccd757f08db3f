"""The refusals of the local API.

Every refusal is an `ApiError`: a code for programs, a message for people, and an item for each problem, so that all
problems are shown at once. The clients raise the same class as the server's handlers.

The tools that agents call inside a monitor import this module. So it uses the standard library only, and no `typing`,
`dataclasses` or `re` at run time, which would take longer than the whole call.
"""

from collections import namedtuple
lazy from collections.abc import Iterable, Mapping
lazy from typing import Any, NamedTuple

TYPE_CHECKING = False

BAD_REQUEST = "bad-request"
"""The frame, the request or its parameters are malformed."""
UNKNOWN_METHOD = "unknown-method"
PERMISSION_DENIED = "permission-denied"
NOT_FOUND = "not-found"
EXISTS = "exists"
INVALID = "invalid"
"""The input is well-formed but breaks a rule; the items say which."""
CONFLICT = "conflict"
"""The base has changed in the meantime (`if_version`): read it again and repeat the request."""
OLD_DATA = "old-data"
"""The input is older than the current data."""
REFUSED = "refused"
"""The state of the cluster or its settings do not permit the request; repeating it changes nothing."""
NOT_APPLIED = "not-applied"
"""The change did not reach the cluster and never will; repeating the request is safe."""
UNCERTAIN = "uncertain"
"""The change may or may not have been made: the node lost its peers or its daemon before it knew."""
UNSAVED = "unsaved"
"""The change is in effect, but may be lost: a member's disk lacks it, or this node has lost its quorum meanwhile.

Details: `members`, the names of those members, and `quorum_lost`.
"""
NO_QUORUM = "no-quorum"
NO_EFFECT = "no-effect"
"""A warning: a value was stored, but another value or a rule overrides it."""
TIMEOUT = "timeout"
UNAVAILABLE = "unavailable"
"""No daemon answers, or it is not ready yet. Details: `connect_error`, if its socket takes no connection."""
FAILED = "failed"
"""The action was tried and failed (an agent, a fencing device)."""
CANCELLED = "cancelled"
"""The client cancelled its request, or the daemon is ending.

Changes that had been sent to the cluster may still happen.
"""
SLOW_CLIENT = "slow-client"
"""A subscriber did not read its events and was dropped."""
TOO_LARGE = "too-large"
SHUTTING_DOWN = "shutting-down"
INTERNAL = "internal"
"""An internal error; the daemon's log has the details."""

if TYPE_CHECKING:

    class ErrorItem(NamedTuple):
        severity: str
        code: str
        element: str
        message: str
        attribute: str = ""
else:
    ErrorItem = namedtuple("ErrorItem", "severity code element message attribute", defaults=("",))
    ErrorItem.__doc__ = (
        "One thing that is wrong: where (`element`, perhaps `attribute`), and what was expected instead."
    )


class ApiError(Exception):
    """A refusal. `code` is one of this module's constants; `items` may be empty.

    `details` has values for programs, so that none has to read the message.
    """

    def __init__(
        self, code: str, message: str, items: Iterable[ErrorItem] = (), details: Mapping[str, Any] | None = None
    ) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.items: tuple[ErrorItem, ...] = tuple(items)
        self.details: Mapping[str, Any] = dict(details or {})

    def __str__(self) -> str:
        """Return the message, followed by a line for each item."""
        lines = [self.message]
        lines.extend(
            f"  {item.severity}: {item.element + ': ' if item.element else ''}{item.message}" for item in self.items
        )
        return "\n".join(lines)

    def __repr__(self) -> str:
        return f"ApiError({self.code!r}, {self.message!r}, {self.items!r})"

    def to_json(self) -> dict[str, Any]:
        """Return the `error` member of an answer."""
        error = {"code": self.code, "message": self.message, "items": [item._asdict() for item in self.items]}
        return {**error, "details": self.details} if self.details else error

    @classmethod
    def from_json(cls, error: object) -> ApiError:
        """Return the error from the `error` member of an answer.

        Accepts malformed ones, since they are only displayed.
        """
        if not isinstance(error, dict):
            return cls(INTERNAL, f"malformed error in the answer: {error!r}")
        items, details = error.get("items"), error.get("details")
        return cls(
            str(error.get("code", INTERNAL)),
            str(error.get("message", "no message")),
            [_item(item) for item in items if isinstance(item, dict)] if isinstance(items, list) else (),
            details if isinstance(details, dict) else None,
        )


def no_daemon(path: object, reason: str) -> ApiError:
    """Return the error for a socket that takes no connection."""
    text = f"no Vigil daemon answers on {path} ({reason}): is vigild running on this node?"
    return ApiError(UNAVAILABLE, text, details={"connect_error": reason})


def _item(item: Mapping[str, Any]) -> ErrorItem:
    return ErrorItem(*(str(item.get(key, "")) for key in ("severity", "code", "element", "message", "attribute")))

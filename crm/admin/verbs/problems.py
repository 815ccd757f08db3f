"""Define the errors of verbs.

Every refusal is an `ApiError`. Errors from the daemon are passed on unchanged. A verb's own errors are `VerbError`s.
Their codes are those of the API, or one of the codes below. The message is one sentence for people.
"""

import sys
lazy from collections.abc import Iterable

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError

UNREADABLE = "unreadable"
"""Code for a file that cannot be read."""
NO_CIB = "no-cib"
"""Code for input that is no CIB."""
UNWRITABLE = "unwritable"
"""Code for a file that cannot be written."""
SEVERAL = "several"
"""Code for a request that matches several things. The user must say which one."""
UNSAFE = "unsafe"
"""Code for a request that could do harm. The user must confirm it explicitly."""
NOT_SO = "not-so"
"""Code for a request that does not apply: the resource is not running, is no promotable clone..."""
UNSUPPORTED = "unsupported"
"""Code for something that this kind of resource or agent does not have."""


class VerbError(ApiError):
    """Raised when a verb refuses a request.

    `subject` is the kind of thing that the code is about (`resource`, `node`, `attribute`, ...). `name` is the name
    that was not found, and `known` has the existing names.
    """

    def __init__(
        self, code: str, message: str, *, subject: str = "", name: str = "", known: Iterable[str] = ()
    ) -> None:
        super().__init__(code, message)
        self.name = name
        self.subject = subject
        self.known = tuple(known)


def no_resource(identity: str, known: Iterable[str] = ()) -> VerbError:
    return VerbError(
        errors.NOT_FOUND, f"Resource '{identity}' not found", subject="resource", name=identity, known=known
    )


def no_node(name: str, known: Iterable[str] = ()) -> VerbError:
    return VerbError(errors.NOT_FOUND, f"Node '{name}' not found", subject="node", name=name, known=known)


def bad_request(message: str) -> VerbError:
    return VerbError(errors.BAD_REQUEST, message)


def print_warning(item: dict[str, str]) -> None:
    """Print an item of the answer to a change."""
    sys.stderr.write(f"WARNING: {item['message']}\n")

"""The synchronous client of the local API, for the command-line tools, the shell and programs of users.

    with Client() as client:
        text = client.call("cib.query", scope="resources")["xml"]

`agents.common.ipc.client` has the connection. This module adds what needs the CIB: `CIB_user` for a daemon of an
older version.
"""

lazy from typing import Any

from agents.common.ipc import client
from agents.common.ipc.client import (
    COMMANDS_FOLDER,
    DEFAULT_RUN_DIR,
    DEFAULT_TIMEOUT_S,
    ENV_REASON,
    ENV_USER,
    MAX_REASON,
    acting_user,
    socket_path,
)
from agents.common.ipc.errors import ApiError

__all__ = [
    "Client",
    "ApiError",
    "acting_user",
    "socket_path",
    "COMMANDS_FOLDER",
    "DEFAULT_RUN_DIR",
    "DEFAULT_TIMEOUT_S",
    "ENV_REASON",
    "ENV_USER",
    "MAX_REASON",
]


class Client(client.Client):
    """A connection, opened when it is first needed. A `timeout_s` of None means no limit."""

    def _second_try(self, error: ApiError, user: str, method: str, params: dict[str, Any]) -> dict[str, Any]:
        """Return the parameters for a second try if the daemon does not know `as_user`. Raise any other error."""
        if not user or not any(
            item.code == "unknown-parameter" and item.element == client.AS_USER for item in error.items
        ):
            raise error
        from crm.api import older_daemon  # It loads lxml, and is needed only during an upgrade.

        return older_daemon.parameters(self._ask, user, method, params)

"""The synchronous client of the local API, for the command-line tools, the shell and programs of users.

    with Client() as client:
        text = client.call("cib.query", scope="resources")["xml"]

`agents.common.ipc.client` has the connection. This module is its public name.
"""

from agents.common.ipc.client import (
    COMMANDS_FOLDER,
    DEFAULT_RUN_DIR,
    DEFAULT_TIMEOUT_S,
    ENV_REASON,
    ENV_USER,
    MAX_REASON,
    Client,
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

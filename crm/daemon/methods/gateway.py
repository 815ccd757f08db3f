"""Gives the gateway of the network API its address and a certificate."""

import asyncio
import os
import sys
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.runner.process import run_process
from crm.api.server import Call
from crm.daemon.methods.base import NodeMethods
from crm.daemon.node.assembly import Node

ISSUE_LIMIT_S: Final = 20.0


class GatewayMethods(NodeMethods):
    """Certificates for the gateway. The gateway may not read the cluster's key, so the daemon issues them."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._made = ""
        self._made_from: tuple[int, int] | None = None
        self._busy = asyncio.Lock()

    async def start(self, call: Call) -> dict[str, Any]:
        """Return the address and the certificate. The certificate is reused until the key file changes.

        The gateway asks at every connection of a user, so that a new key is in use at once.
        """
        call.only()
        settings = self.node.settings
        async with self._busy:
            try:
                found = settings.key_file.stat()
            except OSError as error:
                raise ApiError(errors.FAILED, f"cannot read {settings.key_file}: {error.strerror}") from None
            if self._made_from != (found.st_ino, found.st_mtime_ns):
                self._made = await issue_certificate(str(settings.key_file), "gateway", settings.node_name)
                self._made_from = (found.st_ino, found.st_mtime_ns)
        host, port = settings.api_listen
        return {"node": settings.node_name, "host": host, "port": port, "credentials": self._made}


async def issue_certificate(key_file: str, role: str, name: str, *hosts: str) -> str:
    """Return a new certificate from a separate process.

    The libraries for it are larger than the daemon, which needs them for nothing else.
    """
    command = (sys.executable, "-m", "crm.config.credentials", key_file, role, name, *hosts)
    ended = await run_process(command, os.environ, int(ISSUE_LIMIT_S * 1000), cwd=".")
    if ended.timed_out:
        raise ApiError(errors.TIMEOUT, f"no certificate for the {role} within {ISSUE_LIMIT_S:.0f} s")
    if ended.code != 0:
        raise ApiError(errors.FAILED, f"no certificate for the {role}: {ended.stderr.decode(errors='replace').strip()}")
    return ended.stdout.decode("ascii")

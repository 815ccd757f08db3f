"""Runs a remote machine with its port for members and its socket for local tools."""

import logging
import os
from pathlib import Path
from typing import Any, Final

from crm.api.server import ApiServer, Call
from crm.config.certificates import Credentials, Identity
from crm.core.executor.statefiles import boot_identity
from crm.core.remote_link.channel import Listener, Stream
from crm.daemon.base.host import runner_for
from crm.daemon.executor.unit_guards import UnitGuards
from crm.daemon.remote.machine import LONELY_S, Machine

FORWARDED: Final = (
    *("attribute.query", "attribute.update", "cib.query", "cib.apply", "membership", "status", "wait"),
    *("resource.cleanup", "resource.refresh", "resource.fail", "events.recent"),
)
"""Methods that tools on this machine may call. Fencing, keys, nodes and secrets are only for members."""

_log = logging.getLogger("vigil.remote")


class RemoteServer:
    """A remote machine with the name in the certificate `own`, its port and its socket."""

    def __init__(self, own: Credentials, run_dir: Path, ocf_root: Path, lonely_s: float = LONELY_S) -> None:
        self.machine = Machine(
            own.identity.name, run_dir, runner_for(run_dir, ocf_root), boot_identity(), _broken, lonely_s
        )
        executing = self.machine.executing
        self._units = UnitGuards(self.machine.name, executing, lambda: self.machine.units)
        executing.guards.append(self._units)
        executing.reconfigured.append(self._units.on_configuration)
        executing.listeners.append(self._units.on_result)
        self._listener = Listener(own, self._serve)
        self._api = ApiServer(run_dir / "crm.sock")
        for method in FORWARDED:
            self._api.method(method, self._forward)

    async def start(self, address: str, port: int) -> int:
        """Start to wait for members, and return the port. Raise OSError if it cannot be used."""
        await self.machine.executing.begin()
        await self._api.start()
        bound = await self._listener.start(address, port)
        _log.info("%s waits for members of its cluster on port %d", self.machine.name, bound)
        return bound

    async def shut_down(self) -> None:
        await self.machine.have_all_taken_away()
        await self.close()

    async def close(self) -> None:
        await self._listener.stop()
        await self._api.close()
        await self._units.close()
        await self.machine.executing.close()

    async def _serve(self, stream: Stream, who: Identity) -> None:
        await self.machine.serve(stream, who.name)

    async def _forward(self, call: Call) -> Any:
        return await self.machine.ask(call.method, call.params)


def _broken(error: BaseException) -> None:
    """End the process at once after an internal error. Resources keep running, and the next process finds them."""
    logging.getLogger("vigil.remote").critical("internal error, ending: %r", error, exc_info=error)
    logging.shutdown()
    os._exit(1)

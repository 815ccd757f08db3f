"""Collects everything on the machine that a node's crm uses: messaging's socket, agents, the API's socket, random
numbers, the end of the process.

Theory of operation. `Node` and its parts are the same everywhere. The simulator replaces this module's class and runs
the same classes as the daemon. The files below STATE_DIR and RUN_DIR are real in both cases, so they are not here.
"""

import asyncio
import logging
import os
import random
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

from agents.common.process.realtime import end_restart_priority
from agents.runner.core import Runner
from agents.runner.leftover_processes import LeftoverProcesses
from agents.runner.paths import AgentPaths
from agents.runner.running import RunningAgents
from crm.api.name_services import remember_host
from crm.api.server import ApiServer
from crm.core.executor.statefiles import boot_identity
from crm.daemon.base import commands
from crm.daemon.base.settings import DaemonSettings
from messaging.client import MessagingClient

if TYPE_CHECKING:
    from crm.config.certificates import Credentials
    from crm.core.remote_link.channel import Stream


def runner_for(run_dir: Path, ocf_root: Path) -> Runner:
    """Return the runner for the agents of this machine.

    It provides the cluster's commands, and knows operations that a previous process left running.
    """
    values = {**os.environ, "VIGIL_RUN_DIR": str(run_dir), "OCF_ROOT": str(ocf_root)}
    tools = commands.provide(run_dir)
    if tools is not None:
        values.setdefault("HA_SBIN_DIR", str(tools))
    return Runner(AgentPaths.from_environment(values), RunningAgents(run_dir / "operations"), LeftoverProcesses())


def speech() -> tuple[Any, Any]:
    """Return the modules for connections to remote machines and for certificates.

    Loading them can take seconds, so call this in a thread and not in the event loop.
    """
    from crm.config import credentials
    from crm.core.remote_link import channel

    return channel, credentials


def _stamp(path: Path) -> tuple[int, ...]:
    """Return numbers that change when a file is replaced. They are empty if the file cannot be found."""
    try:
        found = path.stat()
    except OSError:
        return ()
    return found.st_ino, found.st_mtime_ns, found.st_size


class DaemonHost:
    """The machine that this process runs on."""

    def __init__(self, settings: DaemonSettings) -> None:
        self.settings = settings
        self.before_end: list[Callable[[], None]] = []
        """Callbacks that run before the process ends at once, for example to write the remaining records."""
        self._own: tuple[tuple[int, ...], Credentials] | None = None
        """This member's certificate, with the state of the key file from which it was made."""
        self._cores = os.cpu_count() or 1  # Linux reads a file for this, and every result needs it

    async def connect(self) -> MessagingClient:
        """Connect to messaging as its crm. Raise OSError, TimeoutError or AttachRefused if that is not possible now."""
        return await MessagingClient.connect(self.settings.messaging_socket)

    async def reach(self, name: str, address: str, port: int, limit_s: float) -> Stream:
        """Connect to the remote machine of that name, as a member. Raise OSError if that is not possible now."""
        channel, credentials = await asyncio.to_thread(speech) if self._own is None else speech()
        try:
            stamp = _stamp(self.settings.key_file)
            # The certificate is kept until the cluster's key is replaced, since a cluster may have hundreds of
            # machines.
            if self._own is None or self._own[0] != stamp:
                node = self.settings.node_name
                self._own = stamp, credentials.issue(self.settings.key_file, node, credentials.Role.MEMBER)
        except credentials.CredentialsError as error:
            raise OSError(str(error)) from None
        stream: Stream = await channel.connect(address, port, name, self._own[1], limit_s)
        return stream

    def expect(self, address: str, port: int) -> None:
        """Prepare for a later `reach`. The name server may fail together with the member that is connected."""
        remember_host(address, port)

    async def certificate(self, name: str) -> str:
        """Return a new certificate with its key for the remote node of this name. Raise OSError if that fails."""
        _, credentials = await asyncio.to_thread(speech)
        try:
            return str(credentials.issue(self.settings.key_file, name, credentials.Role.REMOTE).text())
        except credentials.CredentialsError as error:
            raise OSError(str(error)) from None

    def runner(self) -> Runner:
        """Return the runner for this node's agents."""
        return runner_for(self.settings.run_dir, self.settings.ocf_root)

    def boot(self) -> str:
        """Return an identity that stays the same until the machine is rebooted."""
        return boot_identity()

    def cores(self) -> int:
        return self._cores

    def load_percent(self) -> int:
        """Return the load of the last minute: processes that run or wait for the disk, in percent of the processors."""
        return round(100 * os.getloadavg()[0] / self.cores())

    async def serve(self, api: ApiServer) -> None:
        end_restart_priority()  # everything is loaded now
        await api.start()

    def new_id(self) -> str:
        """Return a new UUID."""
        return str(uuid.uuid4())

    def predecessor(self) -> str:
        """Return how the previous crm process ended, according to vigild; empty when there was none."""
        return os.environ.get("VIGIL_PREDECESSOR", "")

    def chance(self) -> float:
        """Return a random number from 0 up to 1."""
        return random.random()

    def end(self) -> NoReturn:
        """End the process at once after an internal error.

        Resources keep running. The daemon finds them when it starts again.
        """
        for callback in self.before_end:
            callback()
        logging.shutdown()
        os._exit(1)

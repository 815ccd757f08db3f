"""API methods that show a member's machine: its links and disks, and the journal of a resource's unit.

The console asks at each update of a page. So these are no node steps, which would start Python each time.
"""

import asyncio
import shutil
from contextlib import suppress
from functools import partial
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.linux import mount_table
from agents.common.process.daemon_thread import in_loose_thread
from agents.runner.environment import base_environment
from agents.runner.paths import AgentPaths
from agents.runner.systemd import journal
from agents.runner.systemd.units import unit_name
from agents.services.compose import logs
from agents.services.compose.facts import find_project
from crm.api.server import Call
from crm.cib.settings import Reader
from crm.daemon.methods.base import NodeMethods

MACHINE: Final = "node.machine"
JOURNAL: Final = "resource.journal"
ANSWER_S: Final = 3.0
LOGS_S: Final = 1.0
"""Time for the logs of a Compose project's containers."""
MAX_LINES: Final = 200


class MachineMethods(NodeMethods):
    def register(self) -> None:
        self.node.api.method(MACHINE, self.machine)
        self.node.api.method(JOURNAL, self.journal)
        self.node.peers.handler(MACHINE, self._own_machine)
        self.node.peers.handler(JOURNAL, self._own_journal)

    async def machine(self, call: Call) -> dict[str, Any]:
        call.only("node")
        return await self.ask_member(call.need_text("node"), MACHINE, {}, self._own_machine, ANSWER_S)

    async def journal(self, call: Call) -> dict[str, Any]:
        """Return the last lines of a resource's units. A client cannot name any other unit."""
        call.only("node", "resource", "limit")
        name, cib, limit = call.need_text("resource"), self.node.cib.document, call.integer("limit") or MAX_LINES
        if not 0 < limit <= MAX_LINES:
            raise ApiError(errors.BAD_REQUEST, f"limit is {limit}; expected 1 to {MAX_LINES}")
        named = (each for each in cib.iterfind("configuration/resources//*") if each.get("id") == name)
        agents = map(Reader(cib).definition, (each for top in named for each in top.iter("primitive")))
        units = [unit_name(each.get("type", "")) for each in agents if each.get("class") in ("systemd", "service")]
        if not units:
            raise ApiError(errors.NOT_FOUND, f"{name} has no systemd unit; expected a resource with one")
        order = {"units": units, "limit": limit}
        return await self.ask_member(call.need_text("node"), JOURNAL, order, self._own_journal, ANSWER_S + LOGS_S)

    async def _own_machine(self, _: dict[str, Any]) -> dict[str, Any]:
        links = []
        with suppress(ApiError):  # With corosync, messaging has no links of its own.
            links = (await self.ask_messaging("links", {})).get("links", [])
        return {"links": links, "disks": await in_loose_thread(_disks)}

    async def _own_journal(self, order: dict[str, Any]) -> dict[str, Any]:
        environment = base_environment(AgentPaths.from_environment())
        if (lines := await journal.excerpt(order["units"], order["limit"], environment, ANSWER_S - 1)) is None:
            raise ApiError(errors.FAILED, "journalctl has failed, or gives no answer")
        for project in filter(None, map(find_project, order["units"])):
            try:
                reading = in_loose_thread(partial(logs.read, project, order["limit"]))
                lines += await asyncio.wait_for(reading, LOGS_S)
            except TimeoutError:
                lines.append(f"Docker has not given the logs of {project} in time.")
        return {"lines": lines}


def _disks() -> list[dict[str, Any]]:
    """Return each local file system once. A look at that of a dead server would hang."""
    found: dict[str, dict[str, Any]] = {}
    for mount in sorted(mount_table.read().values(), key=lambda each: len(each.point)):
        is_local = mount.point == "/" or (mount.writable and (mount.source.startswith("/dev/") or mount.kind == "zfs"))
        if is_local and mount.device not in found:
            with suppress(OSError):
                usage = shutil.disk_usage(mount.point)
                found[mount.device] = {"path": mount.point, "size_bytes": usage.total, "free_bytes": usage.free}
    return list(found.values())

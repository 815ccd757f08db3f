"""The API method with which `crm fencing setup` changes vigil.toml on all members.

Theory of operation. `fencing.equip` gives all members a tie-breaker or a watchdog while they run. Each step ends on
all members before the next one begins:

  prepare   each member writes its new vigil.toml next to the current one, and messaging checks it
  announce  each member waits for the longer of the old and the new time of a watchdog
  use       each member uses the new settings, and then replaces its file

The file comes last, because a node does not start with a watchdog that its driver refuses.
`messaging.daemon.settings_change.check_equipment` says why members may differ meanwhile.
"""

import asyncio
import json
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.linux.durable import write_atomically
from crm.api.server import Call
from crm.daemon.auth.access import name_of
from crm.daemon.base.settings import load
from crm.daemon.methods.change_lock import ChangeLock
from crm.daemon.methods.members import NEXT, MemberMethods, config, next_file, replace_file
from crm.daemon.node.assembly import Node

TABLES: Final = ("watchdog", "quorum.tie_breaker")
CERTIFICATE: Final = "arbiter.pem"


class FencingSettingsMethods(MemberMethods):
    def __init__(self, node: Node, turn: ChangeLock) -> None:
        super().__init__(node, turn)
        self.handle("equipment.prepare", self._write_next)
        self.handle("equipment.announce", self._announce)
        self.handle("equipment.use", self._use)

    async def equip(self, call: Call) -> dict[str, Any]:
        """Change a `table` of vigil.toml on all members, and bring it into force. `values`: its keys, by node."""
        call.only("table", "values", "certificate")
        table, values = call.need_text("table", choices=TABLES), call.params.get("values")
        names = [name for _, name in self.node.settings.nodes]
        if not isinstance(values, dict) or not all(isinstance(values.get(name), dict) for name in names):
            raise ApiError(errors.BAD_REQUEST, f"values: expected an object for each of {', '.join(names)}")
        params = {"table": table, "values": values, "certificate": call.text("certificate")}
        details = {"by": name_of(call.peer), "text": f"changed [{table}] in vigil.toml of all nodes"}
        return dict(await self.to_the_end("requested", details, self._equip(params)))

    async def _equip(self, params: dict[str, Any]) -> dict[str, Any]:
        await self.synchronised()
        self.check_all_there(None, force=True)  # Messaging refuses if a node is absent.
        members = self._group()
        await self._all("equipment.prepare", members, params)
        await self._all("equipment.announce", members, {})
        await self._all("equipment.use", members, {})
        await self.node.fencing.watchdogs.tell_policy()
        return {}

    async def _write_next(self, params: dict[str, Any]) -> dict[str, Any]:
        await self.admit(params)
        source, values = self._source(), dict(params["values"][self.node.settings.node_name])
        certificate = source.with_name(CERTIFICATE)
        if params["certificate"]:
            values["certificate"] = str(certificate)
        await config("table", str(source), "--output", str(next_file(source)), params["table"], json.dumps(values))
        await config("resolve", str(next_file(source)), "--output", str(self.node.settings.run_dir / NEXT))
        await self.ask_messaging("equipment.step", {"step": "check"})
        if params["certificate"]:
            try:
                await asyncio.to_thread(write_atomically, certificate, params["certificate"].encode())
            except OSError as error:
                raise ApiError(errors.FAILED, f"{certificate} cannot be written: {error.strerror}") from None
        return {}

    async def _announce(self, params: dict[str, Any]) -> dict[str, Any]:
        return await self.ask_messaging("equipment.step", {"step": "announce"})

    async def _use(self, params: dict[str, Any]) -> dict[str, Any]:
        node, source = self.node, self._source()
        welcome = await self.ask_messaging("equipment.step", {"step": "use"})
        await asyncio.to_thread(replace_file, source)
        resolved = node.settings.run_dir / "resolved.json"
        await config("resolve", str(source), "--output", str(resolved))
        if node.group.client is not None:
            node.group.client.has_watchdog, node.group.client.looks = welcome["has_watchdog"], welcome["looks"]
        node.fencing.watchdogs.on_equipped()
        node.relist(load(resolved))
        return {}

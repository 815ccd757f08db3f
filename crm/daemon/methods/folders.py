"""API method with which `crm protect` asks a member what it has in some folders."""

from __future__ import annotations

from typing import Any, Final

from crm.api.server import Call
from crm.daemon.methods.applications import LOOK_LIMIT_S
from crm.daemon.methods.base import NodeMethods, run_step

FOLDERS_INSPECT: Final = "folders.inspect"
_LISTS: Final = ("paths", "exclude", "owners")


class FolderMethods(NodeMethods):
    async def inspect(self, call: Call) -> dict[str, Any]:
        call.only("node", *_LISTS)
        order = {name: (call.text(name) or "").splitlines() for name in _LISTS}
        return await self.ask_member(call.need_text("node"), FOLDERS_INSPECT, order, self.here, LOOK_LIMIT_S)

    async def here(self, params: dict[str, Any]) -> dict[str, Any]:
        return await run_step(("agents.folders.survey", "inspect"), params, LOOK_LIMIT_S)

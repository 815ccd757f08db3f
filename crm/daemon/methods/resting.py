"""API method with which the keeper of mirrored folders asks a member on which their resource is stopped."""

from __future__ import annotations

from typing import Any, Final

from crm.api import errors
from crm.api.errors import ApiError
from crm.api.server import Call
from crm.daemon.methods.base import NodeMethods, run_step

FOLDERS_EXAMINE: Final = "folders.examine"
EXAMINE_S: Final = 300
_LISTS: Final = ("paths", "exclude", "units")


class RestingMethods(NodeMethods):
    async def examine(self, call: Call) -> dict[str, Any]:
        call.only("node", "resource", *_LISTS)
        order: dict[str, Any] = {name: (call.text(name) or "").splitlines() for name in _LISTS}
        order["resource"] = call.need_text("resource")
        return await self.ask_member(call.need_text("node"), FOLDERS_EXAMINE, order, self.here, EXAMINE_S)

    async def here(self, params: dict[str, Any]) -> dict[str, Any]:
        if "/" in (resource := params["resource"]) or resource.startswith("."):
            raise ApiError(errors.NOT_FOUND, f"the resource is {resource!r}; expected the id of a primitive")
        home = self.node.settings.state_dir / "folders" / resource
        return await run_step(("agents.folders.resting", "examine"), {**params, "home": str(home)}, EXAMINE_S)

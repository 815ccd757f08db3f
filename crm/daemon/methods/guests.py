"""API methods with which `crm protect` works on the hosts of guests. `agents.guests` has the steps."""

from __future__ import annotations

from typing import Any, Final

from agents.guests.facts import CONTAINER, GUEST_NAME, MACHINE
from crm.api import errors
from crm.api.errors import ApiError
from crm.api.server import Call
from crm.daemon.access import name_of
from crm.daemon.methods.base import NodeMethods, run_step

GUEST_STEP: Final = "guest.step"
LIMIT_S: Final = 120
_PARAMETERS: Final = ("name", "definition", "migration_uri", "migration_options", "image", "options", "command")
_CHANGES: Final = {"take": "took {name} over from libvirt on {node}", "give": "gave {name} back to libvirt on {node}"}


class GuestMethods(NodeMethods):
    async def inspect(self, call: Call) -> dict[str, Any]:
        return await self._step(call, ("find", "check"))

    async def prepare(self, call: Call) -> dict[str, Any]:
        answer = await self._step(call, tuple(_CHANGES))
        text = _CHANGES[call.need_text("step")].format(name=call.need_text("name"), node=call.need_text("node"))
        self.node.journal.record("requested", {"by": name_of(call.peer), "text": text})
        return answer

    async def here(self, params: dict[str, Any]) -> dict[str, Any]:
        return await run_step(("agents.guests", params["step"]), params["order"], LIMIT_S)

    async def _step(self, call: Call, steps: tuple[str, ...]) -> dict[str, Any]:
        call.only("node", "step", "agent", "peers", "processor", *_PARAMETERS)
        if not GUEST_NAME.fullmatch(name := call.need_text("name")):
            raise ApiError(errors.BAD_REQUEST, f"name is {name!r}; expected one such as web1")
        order = {
            "agent": call.need_text("agent", choices=(MACHINE, CONTAINER)),
            "parameters": {each: value for each in _PARAMETERS if (value := call.text(each))},
            "peers": (call.text("peers") or "").split(),
            "processor": call.text("processor") or "",
        }
        params = {"step": call.need_text("step", choices=steps), "order": order}
        return await self.ask_member(call.need_text("node"), GUEST_STEP, params, self.here, LIMIT_S)

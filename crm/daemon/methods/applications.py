"""API methods with which `crm protect` works on the nodes. `agents.application` has the steps."""

from __future__ import annotations

import asyncio
import ipaddress
from typing import Any, Final

from agents.application.facts import ENDLESS_S, UNIT_NAME
from crm.api import errors
from crm.api.errors import ApiError
from crm.api.server import Call
from crm.daemon.access import name_of
from crm.daemon.methods.base import NodeMethods, run_step
from crm.daemon.node import Node
from crm.daemon.tasks import Tasks

APPLICATION_STEP: Final = "application.step"
LOOKS: Final = ("inspect", "ask")
CHANGES: Final = {
    "reserve": "added the address {ip} on {node}",
    "cancel": "removed the address {ip} from {node}",
    "take": "took {units} over from systemd on {node}",
    "give": "gave {units} back to systemd on {node}",
}
"""The steps that change a node, with their events."""
LOOK_LIMIT_S: Final = 25
"""It is below the console's limit for an answer."""


class ApplicationMethods(NodeMethods):
    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._tasks = Tasks(node.broken)
        self._busy = asyncio.Lock()

    async def inspect(self, call: Call) -> dict[str, Any]:
        return await self.ask_member(
            call.need_text("node"), APPLICATION_STEP, _order(call, LOOKS), self.here, LOOK_LIMIT_S
        )

    async def prepare(self, call: Call) -> dict[str, Any]:
        node, order = call.need_text("node"), _order(call, tuple(CHANGES))
        answer = await self.ask_member(node, APPLICATION_STEP, order, self.here, ENDLESS_S)
        text = CHANGES[order["step"]].format(node=node, ip=order["ip"], units=", ".join(order["units"]))
        self.node.journal.record("requested", {"by": name_of(call.peer), "text": text})
        return answer

    async def here(self, params: dict[str, Any]) -> dict[str, Any]:
        order = dict(params)
        if (step := order.pop("step")) in LOOKS:
            return await run_step(("agents.application", step), order, LOOK_LIMIT_S)
        # A change goes on if its client disconnects. Half of one could leave a unit without its file.
        if error := await asyncio.shield(self._tasks.start(self._change(step, order))):
            raise error
        return {}

    async def _change(self, step: str, order: dict[str, Any]) -> ApiError | None:
        try:
            async with self._busy:
                await run_step(("agents.application", step), order, ENDLESS_S)
        except ApiError as error:
            return error
        return None


def _order(call: Call, steps: tuple[str, ...]) -> dict[str, Any]:
    call.only("node", "step", "units", "stop", "ip", "checks")
    units, stop, checks = ((call.text(name) or "").splitlines() for name in ("units", "stop", "checks"))
    for name in units:
        if not UNIT_NAME.fullmatch(name):
            raise ApiError(errors.BAD_REQUEST, f"units has {name!r}; expected a name such as shop.service")
    try:
        ip = str(ipaddress.ip_address(given)) if (given := call.text("ip")) else ""
    except ValueError:
        raise ApiError(errors.BAD_REQUEST, f"ip is {given!r}; expected an address such as 192.0.2.10") from None
    return {"step": call.need_text("step", choices=steps), "units": units, "stop": stop, "ip": ip, "checks": checks}

"""API methods for fencing: fence a node, confirm that one is off, show devices and history, permit more fencing than
the budget allows.

The DC handles each request to fence, so that requests and the cluster's own fencing of a node become one. If the DC is
lost, the next DC gets the request; the fencer makes sure that the node is still fenced only once. The best placed
member asks a device, as for all operations of devices.
"""

import asyncio
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api.node_names import spelled
from crm.api.server import Call
from crm.core.controller import properties
from crm.core.events.bounds import MAX_TEXT
from crm.core.fencing.registered import Stamp
from crm.daemon.auth.access import name_of
from crm.daemon.base.clock import epoch_s, now_ms
from crm.daemon.methods.base import NodeMethods
from fencing.core import WATCHDOG, parse_list
from fencing.devices import Device, HostCheck
from fencing.failures import PRECISION_MS
from fencing.power_reports import Said
from fencing.topology import MAX_LEVEL
from fencing.types import FenceAction

FENCE_LIMIT_MS: Final = 300_000
DECISION_MS: Final = 5_000
"""Time that the cluster gets to decide on a fencing by itself, in addition to `deadtime`."""
LOOK_S: Final = 0.1
QUESTIONS: Final = ("monitor", "list", "status")


class FencingMethods(NodeMethods):
    """One method for each API method of the same name."""

    async def node_fence(self, call: Call) -> dict[str, Any]:
        """Fence a node, and return when its fencing is confirmed.

        `tolerance_ms`: accept an earlier success that is not older than this. A negative `delay_ms` skips the devices'
        own delays.
        """
        call.only("node", "action", "delay_ms", "tolerance_ms", "timeout_ms", "reason")
        target = self.known_node(call.need_text("node"))
        action = call.text("action", "reboot", choices=("reboot", "off", "on")) or "reboot"
        tolerance_ms = call.integer("tolerance_ms", 0) or 0
        if tolerance_ms:
            done = self.node.fencing.core.past.done_since(target, FenceAction(action), now_ms() - tolerance_ms)
            if done is not None:
                return {"node": target, "action": action, "text": f"{done.text} a short time ago"}
        params = {"node": target, "action": action, "delay_ms": call.integer("delay_ms", 0) or 0}
        if reason := " ".join((call.text("reason") or "").split())[:MAX_TEXT]:
            params["reason"] = f"{name_of(call.peer)} asked for it ({reason})"
        limit_ms = call.integer("timeout_ms", FENCE_LIMIT_MS) or FENCE_LIMIT_MS
        self.node.journal.record("requested", {"by": name_of(call.peer), "text": f"asked to fence {target} ({action})"})
        try:
            async with asyncio.timeout(limit_ms / 1000):
                answer: dict[str, Any] = await self.ask_dc("fence", params, self.dc_fence)
        except TimeoutError:
            raise ApiError(errors.TIMEOUT, f"fencing of {target} is not confirmed yet") from None
        return answer

    async def node_await_fenced(self, call: Call) -> dict[str, Any]:
        """Return when a node that has failed at the time `failed` is fenced. DLM asks this.

        The cluster's own fencing comes first, because its delays decide which half of a split survives. This call
        requests one only if the cluster has quorum and sees no reason for it.
        """
        call.only("node", "failed")
        node, target = self.node, self.known_node(call.need_text("node"))
        failed_s = call.integer("failed", 0) or 0
        if failed_s <= 0:
            raise ApiError(errors.BAD_REQUEST, "failed: expected the time of the failure in seconds since 1970")
        # Both times are in whole seconds. This is the earliest moment that they allow.
        failed_ms = now_ms() - max(0, epoch_s() - failed_s) * 1000 - PRECISION_MS // 2
        # Two nodes may accuse each other at the same moment. One of them has to be first.
        patience_ms = (node.settings.deadtime_ms + DECISION_MS) * (1 if node.settings.node_name < target else 2)
        calm_since_ms = now_ms()
        while (done := node.fencing.news.answer_to_failure(target, failed_ms)) is None:
            if not self._may_request(target):
                calm_since_ms = now_ms()
            elif now_ms() - calm_since_ms >= patience_ms:
                params = {"node": target, "action": properties.fencing_action(node.cib.document)}
                return dict(await self.ask_dc("fence", params, self.dc_fence))
            await asyncio.sleep(LOOK_S)
        return {"node": target, "action": str(done.action), "text": done.text}

    def _may_request(self, target: str) -> bool:
        """Return whether the cluster could fence now, and fences neither the target nor this node."""
        node = self.node
        view = node.controller.view
        quorate = view is not None and (view.quorate or properties.ignores_quorum(node.cib.document))
        busy = any(each.target in (target, node.settings.node_name) for each in node.fencing.core.past.pending())
        return quorate and node.controller.synced and not busy

    async def dc_fence(self, params: dict[str, Any]) -> dict[str, Any]:
        target, action = str(params["node"]), str(params["action"])
        began_ms = now_ms()
        if action == FenceAction.OFF:
            await self.node.fencing.keep_off(target)
        text = await self._fence(target, action, params)
        if action == FenceAction.OFF and self._was_rebooted(target, began_ms):
            text = await self._fence(target, action, params)
        return {"node": target, "action": action, "text": text}

    def _was_rebooted(self, target: str, since_ms: int) -> bool:
        """Return whether a reboot that was under way has answered a request for `off`. The node may come on again."""
        past = self.node.fencing.core.past
        reboot = past.done_since(target, FenceAction.REBOOT, since_ms)
        by_device = reboot is not None and reboot.device not in ("", WATCHDOG)
        return by_device and past.done_since(target, FenceAction.OFF, since_ms) is None

    async def _fence(self, target: str, action: str, params: dict[str, Any]) -> str:
        """Request a fencing from this node's controller, and return the text of its success."""
        node = self.node
        ended: asyncio.Future[tuple[bool, str]] = asyncio.get_running_loop().create_future()

        def done(ok: bool, text: str) -> None:
            if not ended.done():
                ended.set_result((ok, text))

        node.fencing.listen(target, done)
        delay_ms, reason = int(params.get("delay_ms", 0)), str(params.get("reason", ""))
        node.perform(node.controller.fence_on_request(target, action, delay_ms, reason))
        ok, text = await ended
        if not ok:
            raise ApiError(errors.FAILED, f"{target} could not be fenced: {text}")
        return text

    async def node_confirm_fenced(self, call: Call) -> dict[str, Any]:
        call.only("node")
        target = self.known_node(call.need_text("node"))
        view = self.node.controller.view
        if view is not None and any(member.name == target for member in view.members):
            raise ApiError(errors.CONFLICT, f"{target} is a member of the cluster, so it is not off")
        if holder := await self.node.remotes.holder(target):
            raise ApiError(errors.CONFLICT, f"{holder} is connected to {target}, so it is not off")
        who = name_of(call.peer)
        await self.node.fencing.confirm_everywhere(target, who)
        self.node.perform(self.node.controller.confirmed_off(target, "off"))
        self.node.journal.record("confirmed_off", {"target": target, "by": who})
        return {}

    async def history(self, call: Call) -> dict[str, Any]:
        """Return the fencing history, oldest first, with current requests at the end.

        All members know the same history.
        """
        call.only("target")
        target = self._in_history(call)
        return {"history": [entry for entry in self.node.fencing.history() if target in (None, entry["target"])]}

    async def forget(self, call: Call) -> dict[str, Any]:
        call.only("target")
        await self.node.fencing.forget(self._in_history(call))
        return {}

    def _in_history(self, call: Call) -> str | None:
        target = call.text("target")
        return target and spelled(target, (entry["target"] for entry in self.node.fencing.history()))

    async def release(self, call: Call) -> dict[str, Any]:
        """Permit the fencing of nodes that are alive, although the budget is spent. An operator confirms this."""
        call.only()
        await self.node.fencing.release()
        return {}

    async def devices(self, call: Call) -> dict[str, Any]:
        """Return the devices in use. With `target`, return only those that can fence it, after asking some of them.

        `registered` in the answer: devices and levels that were registered by hand. `says_off` and `cannot_tell`: by
        device, the nodes about which it was wrong while they ran.
        """
        call.only("target")
        target = call.text("target")
        devices = self.node.fencing.devices
        if target is not None:
            able = await asyncio.gather(*(self._can_fence(device, target) for device in devices))
            devices = tuple(device for device, can in zip(devices, able, strict=True) if can)
        return {
            "devices": [_described(device) for device in devices],
            "registered": self.node.fencing.registered.to_json(),
            "says_off": self.node.fencing.core.reports.saying(Said.OFF),
            "cannot_tell": self.node.fencing.core.reports.saying(Said.UNKNOWN),
        }

    async def register(self, call: Call) -> dict[str, Any]:
        """Register a device (`agent`, `parameters`) or a topology level (`target`, `index`, `devices`).

        The registration lasts until the last member that knows it ends.
        """
        call.only("device", "agent", "parameters", "target", "index", "devices")
        registered = self.node.fencing.registered
        if call.text("device"):
            given = call.params.get("parameters") or {}
            if not isinstance(given, dict):
                raise ApiError(errors.BAD_REQUEST, "parameters is no object of names and values")
            parameters = {str(name): str(value) for name, value in given.items()}
            registered.put_device(call.need_text("device"), call.need_text("agent"), parameters, self._now())
        else:
            named = call.params.get("devices")
            if not isinstance(named, list) or not named:
                raise ApiError(errors.BAD_REQUEST, "devices is no list of at least one device")
            devices = tuple(str(name) for name in named)
            registered.put_level(call.need_text("target"), _level(call), devices, self._now())
        await self.node.fencing.tell_registered()
        return {}

    async def deregister(self, call: Call) -> dict[str, Any]:
        """Remove a registered device or level.

        Raise ApiError if it was not registered by hand. `crm configure` removes configured ones.
        """
        call.only("device", "target", "index")
        registered = self.node.fencing.registered
        name, index = call.text("device"), 0
        if not name:
            name, index = call.need_text("target"), _level(call)
        if not registered.remove(name, index, self._now()):
            raise ApiError(
                errors.NOT_FOUND, f"{name} is not registered by hand; what is configured: crm configure delete"
            )
        await self.node.fencing.tell_registered()
        return {}

    def _now(self) -> Stamp:
        return epoch_s(), self.node.fencing.node

    async def ask(self, call: Call) -> dict[str, Any]:
        """Return a device's answer to `monitor`, `list`, or `status` of a node. `on`: the member that asks it."""
        call.only("device", "action", "target", "on")
        action = call.text("action", "monitor", choices=QUESTIONS) or "monitor"
        device = self._device(call.need_text("device"))
        result = await self.node.fencing.ask(device, action, call.text("target"), call.text("on"))
        hosts = sorted(parse_list(result.stdout)) if action == "list" and result.ok else []
        return {"ok": result.ok, "rc": int(result.rc), "text": result.exit_reason, "hosts": hosts}

    async def monitor(self, call: Call) -> dict[str, Any]:
        """Test each device from the members that would use it. Return the failures by member; "" for a success."""
        call.only("trust_monitors")
        return {"devices": await self.node.fencing.test_devices(trust_monitors=call.boolean("trust_monitors"))}

    def _device(self, name: str) -> Device:
        known = {device.id: device for device in self.node.fencing.devices}
        if name not in known:
            raise ApiError(errors.NOT_FOUND, f"no fence device {name}; in use are {', '.join(known) or 'none'}")
        return known[name]

    async def _can_fence(self, device: Device, target: str) -> bool:
        known = device.knows(target)
        if known is not None:
            return known
        if device.check is HostCheck.DYNAMIC_LIST:
            result = await self.node.fencing.ask(device, "list", None)
            if result.ok:
                return device.plug(target).lower() in parse_list(result.stdout)
        return (await self.node.fencing.ask(device, "status", target)).rc in (0, 2)


def _level(call: Call) -> int:
    index = call.integer("index", 0) or 0
    if not 1 <= index <= MAX_LEVEL:
        raise ApiError(errors.BAD_REQUEST, f"index is {index}, expected a level from 1 to {MAX_LEVEL}")
    return index


def _described(device: Device) -> dict[str, Any]:
    return {
        "id": device.id,
        "agent": str(device.agent),
        "check": str(device.check),
        "hosts": sorted(device.hosts | device.plugs.keys()),
        "priority": device.priority,
        "unfences": device.unfences,
        "barred": sorted(device.barred),
    }

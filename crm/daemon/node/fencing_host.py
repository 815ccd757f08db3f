"""Gives the fencer its node: implements `crm.daemon.fencing.host.FencingHost`."""

from collections.abc import Collection
from typing import TYPE_CHECKING, Any

from crm.cib.operations import Operation
from crm.core.controller.fencing import UNFENCED
from crm.daemon.base.clock import epoch_s, now_ms
from messaging.types import View

if TYPE_CHECKING:
    from crm.daemon.node.assembly import Node


class NodeHost:
    """The host of a real node."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self.name = node.settings.node_name
        self.node_id = node.settings.node_id
        self.state_dir = node.settings.state_dir
        self.trusts_sbd = node.settings.corosync

    @property
    def deadtime_ms(self) -> int:
        return self._node.settings.deadtime_ms

    @property
    def view(self) -> View | None:
        return self._node.controller.view

    @property
    def is_dc(self) -> bool:
        return self._node.controller.dc == self.node_id

    @property
    def unfenced(self) -> bool:
        return UNFENCED in self._node.controller.own_attributes()

    def chance(self) -> float:
        return self._node.surroundings.chance()

    def acts(self, target: str) -> int | None:
        return self._node.controller.on_fencing_acts(target)

    def ended(self, token: int, ok: bool, text: str, devices: str = "") -> None:
        self._node.perform(self._node.controller.on_fenced(token, ok, text, now_ms(), epoch_s(), devices))

    def ended_for_peer(self, target: str, action: str, incarnation: int | None, cause: str, reason: str) -> None:
        # The record of the request is in the log of the node that is off now.
        text = f"{target} had asked for it itself"
        self.record("fenced", {"target": target, "action": action, "text": text, "reason": reason}, cause)
        causes = (cause,) if cause else ()
        self._node.perform(self._node.controller.confirmed_off(target, action, "", incarnation, causes))

    def record(self, name: str, fields: dict[str, Any], cause: str) -> object:
        return self._node.journal.record(name, fields, cause)

    def broken(self, error: BaseException) -> None:
        self._node.broken(error)

    async def ask_messaging(self, name: str, **parameters: Any) -> dict[str, Any]:
        return await self._node.group.ask_messaging(name, **parameters)

    async def change_configuration(self, operation: Operation) -> None:
        await self._node.cib.request(operation, automatic=True)

    def cut_off(self, why: str, alive: Collection[str]) -> None:
        self._node.perform(self._node.controller.on_cut_off(why, alive))

    def not_off(self, why: str, alive: Collection[str]) -> None:
        self._node.perform(self._node.controller.on_alive(why, alive))

    def note_fencing(self, target: str, *, runs_on: bool) -> None:
        self._node.controller.note_fencing(target, runs_on=runs_on)

    @property
    def may_have_rival(self) -> bool:
        return self._node.controller.may_have_rival

    def decide_again(self, reason: str) -> None:
        self._node.perform(self._node.controller.on_configuration_changed(reason, now_ms()))

    def leave(self, why: str) -> None:
        # The cluster treats this node as off, and would not answer. After joining again, the node reports what it runs,
        # and may then leave.
        self._node.on_stop_signal()
        self._node.group.withdraw(why)

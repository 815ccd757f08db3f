"""The interface between the fencer and its node.

Theory of operation. The fencer asks for the members and for messaging's knowledge of a node, and reports the results of
its requests. Tests use a host of their own.
"""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from crm.cib.operations import Operation
from crm.controller.fencing import UNFENCED
from crm.daemon.clock import epoch_s, now_ms
from messaging.types import View

if TYPE_CHECKING:
    from crm.daemon.node import Node


class FencingHost(Protocol):
    """The node that a fencer belongs to. `trusts_sbd`: SBD's own daemon runs on every member (`fencing.sbd`)."""

    @property
    def name(self) -> str: ...

    @property
    def node_id(self) -> int: ...

    @property
    def deadtime_ms(self) -> int: ...

    @property
    def state_dir(self) -> Path: ...

    @property
    def trusts_sbd(self) -> bool: ...

    @property
    def view(self) -> View | None:
        """Last view that the controller has received."""

    @property
    def is_dc(self) -> bool: ...

    @property
    def unfenced(self) -> bool:
        """Whether a node attribute says that this node was unfenced."""

    @property
    def may_have_rival(self) -> bool:
        """Whether the absent nodes may go on, too, because they may have quorum or need none."""

    def chance(self) -> float:
        """Return a random number from 0 up to 1, for random delays."""

    def acts(self, target: str) -> int | None:
        """Note that a device begins to act on the target.

        Return the incarnation that it will end; None when the target is not in the view.
        """

    def ended(self, token: int, ok: bool, text: str, devices: str = "") -> None:
        """Report the result of a request by this node's controller."""

    def ended_for_peer(self, target: str, action: str, incarnation: int | None, cause: str, reason: str) -> None:
        """Report the success of a request by another member, which may have been the target itself."""

    def record(self, name: str, fields: dict[str, Any], cause: str) -> object:
        """Write a record to the event log."""

    def broken(self, error: BaseException) -> None:
        """End this process after an internal error."""

    async def ask_messaging(self, name: str, **parameters: Any) -> dict[str, Any]:
        """Return messaging's answer. Raise ApiError if there is none."""

    async def change_configuration(self, operation: Operation) -> None:
        """Change the CIB on behalf of the cluster. Raise ApiError if that fails."""

    def cut_off(self, why: str, alive: Collection[str]) -> None:
        """Record that this node is cut off from its storage.

        The nodes in `alive` may have done this. Record that they are not off.
        """

    def not_off(self, why: str, alive: Collection[str]) -> None:
        """Record that these absent nodes have to be fenced again."""

    def note_fencing(self, target: str, *, runs_on: bool) -> None:
        """Note whether a successful fencing has only cut its target off from the storage."""

    def decide_again(self, reason: str) -> None:
        """Start a new decision, if this node is the DC."""

    def leave(self, why: str) -> None:
        """Stop this node's resources and leave the cluster, since the node was fenced but is still running."""


def rest_of_group(host: FencingHost) -> list[int]:
    """Return the ids of the group's other members."""
    view = host.view
    return [] if view is None else sorted(view.group - {host.node_id})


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

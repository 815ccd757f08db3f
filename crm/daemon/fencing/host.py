"""The interface between the fencer and its node.

Theory of operation. The fencer asks for the members and for messaging's knowledge of a node, and reports the results of
its requests. Tests use a host of their own.
"""

from collections.abc import Collection
from pathlib import Path
from typing import Any, Protocol

from crm.cib.operations import Operation
from messaging.types import View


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

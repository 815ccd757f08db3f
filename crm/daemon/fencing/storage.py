"""Checks whether this node may still use its storage, by asking the devices that unfence nodes.

It asks after each change of the view, and after one of these devices has acted on a present node.

Theory of operation. A device that cuts nodes off from their storage leaves them running. A node that was away for a
moment may have been cut off by a member that died before it could report this. Then only the device knows. A node that
finds itself cut off deletes its attribute `#node-unfenced`, and the cluster unfences it before it starts anything
there. The DC does not wait for the check, so starts on this node do (`may_start`). The DC may order a start
before it has heard of the result, so each later start asks again until the node has its storage back.

The node that did this may still be running. If it is gone, and was itself only cut off from the storage, it can unfence
itself, fence this side in turn, and run the same resources. So it no longer counts as off, and is fenced again before
any of its resources start.

If both sides may have quorum or ignore it, the same holds after each unfencing on this side. Each side then
gets its storage first, and cuts the other one off afterwards. So they cannot both end up with the storage.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable
from typing import Any, Final

from agents.common.ipc.errors import ApiError
from agents.types import OperationResult
from crm.daemon.base.peers import Peers
from crm.daemon.fencing.host import FencingHost
from crm.daemon.fencing.shared_history import FenceNews
from fencing.core import STATUS_OFF
from fencing.devices import Device
from fencing.types import Event, FenceAction

HOLD_S: Final = 5.0
"""Longest time for which a start waits for the check. A device that hangs must not prevent a failover."""

Ask = Callable[[Device, str, str], Awaitable[OperationResult]]
"""Function that asks a device: the action, and the node that it is about."""


class Storage:
    """The check of this node's access to its storage."""

    def __init__(self, host: FencingHost, ask: Ask, news: FenceNews, peers: Peers, look: Callable[[], None]) -> None:
        """Create the check. `look` makes this node ask its devices again."""
        self._host = host
        self._ask = ask
        self._news = news
        self._peers = peers
        self._look = look
        self._asked_in: object = None
        self._checks: set[asyncio.Future[bool]] = set()
        """Running checks. The result says whether this node is cut off."""
        self._cut_off_by: Device | None = None
        """The device that has said that this node is cut off, until it says otherwise."""
        peers.handler("fence_look", self._look_again)

    def on_devices(self, devices: Collection[Device]) -> None:
        """Use the present definition of the device that has cut this node off. A removed one prevents no start."""
        self._news.storage_devices = frozenset(each.id for each in devices if each.unfences)
        name = None if self._cut_off_by is None else self._cut_off_by.id
        self._cut_off_by = next((each for each in devices if each.id == name and each.unfences), None)

    def keepers(self, devices: Iterable[Device]) -> list[Device]:
        """Return the devices to ask now. Each one is asked once in a view.

        The list is empty if this node was not unfenced, because it has no access to lose then.
        """
        view = self._host.view
        if view is None or view.view_id == self._asked_in or not self._host.unfenced:
            return []
        found = [
            each for each in devices if each.unfences and each.tells_state and each.knows(self._host.name) is not False
        ]
        if found:
            self._asked_in = view.view_id
        return found

    def on_success(self, event: Event) -> list[Coroutine[Any, Any, None]]:
        """Take note of a fencing or unfencing by this node, before its result is reported. Return the work to start."""
        if event.action is not FenceAction.ON:
            self._host.note_fencing(event.target, runs_on=self._news.leaves_running(event))
            return []
        alive = self._news.cut_off_only() if self._host.may_have_rival else []
        if alive:
            self._host.not_off(f"{event.target} was unfenced, and the absent nodes may have done the same", alive)
        return [self._news.doubt(target) for target in alive]

    async def acted(self, target: str, member: int | None) -> None:
        """Make the target check its storage again, after a device has cut it off or tried to.

        The target may have returned and checked its storage before that.
        """
        if target == self._host.name:
            await self._look_again({})
        elif member is not None:
            with contextlib.suppress(ApiError):
                await self._peers.call(member, "fence_look", {})

    async def _look_again(self, params: dict[str, Any]) -> dict[str, Any]:
        self._asked_in = None
        self._look()
        return {}

    def check(self, keepers: Collection[Device]) -> Coroutine[Any, Any, None]:
        """Return the work of a check. Starts wait for it from now on."""
        answer: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._checks.add(answer)
        return self._check(keepers, answer)

    async def may_start(self) -> bool:
        """Wait for the running checks. Return False if one finds that this node is cut off."""
        if not self._checks:
            return self._cut_off_by is None or await self._is_let_in(self._cut_off_by)
        done, _ = await asyncio.wait(set(self._checks), timeout=HOLD_S)
        return not any(each.result() for each in done)

    async def _is_let_in(self, device: Device) -> bool:
        """Ask whether this node has its storage again. Only a clear "off" prevents the start."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(HOLD_S):
                if (await self._ask(device, "status", self._host.name)).rc == STATUS_OFF:
                    return False
        self._cut_off_by = None
        return True

    async def _check(self, keepers: Collection[Device], answer: asyncio.Future[bool]) -> None:
        cut_off = False
        try:
            for device in keepers:
                result = await self._ask(device, "status", self._host.name)
                if cut_off := result.rc == STATUS_OFF and self._host.unfenced:
                    self._cut_off_by = device
                    alive = self._news.cut_off_only()
                    for target in alive:
                        await self._news.doubt(target)
                    self._host.cut_off(f"{device.id} says that {self._host.name} is cut off", alive)
                    return
        finally:
            self._checks.discard(answer)
            answer.set_result(cut_off)

"""Decides when the cluster may rely on a lost node's watchdog to have reset it.

Theory of operation. Messaging knows for each peer whether its watchdog was active when it was last heard, and how long
a reset can take (`messaging.watchdog.core`). The administrator must have permitted this fencing with
`fencing-watchdog-timeout`. A negative value uses the derived time. A positive value is a longer time; one that is
shorter than the derived time is refused, since it would be a guess. If the target is still in the group, it first gets
the order to stop feeding its watchdog, and must agree.

A target that messaging has never heard counts only if all members have stored that it has a watchdog
(`crm.daemon.fencing.known_watchdogs`). These members need quorum for the whole time. Otherwise the target may have it,
and their own watchdogs do not stop them if they have just started.

If a target is heard again before its time has passed, its watchdog may be fed again. Then the request fails, and the
policy engine makes a new decision about a present node. A target that has agreed to stop feeding its watchdog cannot
resume: the order is stored there.

The DC writes `have-watchdog`, so that commands and status know that nodes can be fenced without any device. It does so
again when a client has replaced the configuration. Its own decisions do not wait for that
(`crm.daemon.scheduler.requests`).
"""

import asyncio
import logging
from collections.abc import Collection
from typing import Any, Final

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.cib.operations import Kind, Operation
from crm.core.controller import properties
from crm.daemon.base.peers import Peers
from crm.daemon.base.tasks import Tasks
from crm.daemon.fencing.host import FencingHost, rest_of_group
from crm.daemon.fencing.known_watchdogs import KnownWatchdogs
from messaging.types import View

_PAIR: Final = (
    '<crm_config><cluster_property_set id="cib-bootstrap-options">'
    '<nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="true"/>'
    "</cluster_property_set></crm_config>"
)

_log = logging.getLogger("vigil.fencing")


class SelfFencing:
    """Fencing by the watchdogs of lost nodes."""

    def __init__(self, host: FencingHost, peers: Peers, tasks: Tasks) -> None:
        self.document: etree._Element | None = None
        """The current configuration."""
        self._host = host
        self._peers = peers
        self._stored = KnownWatchdogs(host, tasks)
        self._relied_on: bool | None = None
        self._unheard: set[str] = set()
        """Targets whose watchdog is only known from the disk."""
        self._needless = False
        """True while `have-watchdog` is being written, and for good if this node has no watchdog."""
        self._waiting: dict[str, bool] = {}
        """Targets that could not get the order to stop feeding, and whether each was a member without a crm at that
        time.
        """
        peers.handler("fence_starve", self._starve_for_peer)
        peers.handler("fence_watchdog", self._tell_known)

    def on_configuration(self, document: etree._Element, nodes: Collection[str]) -> None:
        """Use the configuration, which has these nodes."""
        self.document = document
        if nodes:  # A member that has just started may have no configuration yet.
            self._stored.forget(self._stored.times_ms.keys() - nodes)
        if nodes and self._relied_on != (relied_on := self._allowed_ms() != 0):
            self._relied_on = relied_on
            self._stored.on_view(self._host.view, relied_on=relied_on)

    def on_equipped(self) -> None:
        """Look at the watchdogs again, because the members have got new settings while they run."""
        self._needless = False
        self._stored.on_view(self._host.view, relied_on=bool(self._relied_on))

    async def ask(self, target: str, reason: str) -> tuple[int, str]:
        """Return the time until the target has reset itself, or 0 and the reason why the cluster cannot rely
        on that.
        """
        allowed_ms = self._allowed_ms()
        if allowed_ms == 0:
            return 0, ""
        try:
            known = await self._host.ask_messaging("watchdog")
            own = target == self._host.name
            needed_ms = int(known["own"].get("presumed_ms", 0) if own else known["peers"].get(target, 0))
            self._unheard.discard(target)
            if not own and target not in known["peers"] and known["own"].get("presumed_ms"):
                needed_ms = await self._remembered_ms(target, int(known["own"]["presumed_ms"]))
            if needed_ms == 0:
                return 0, f"{target} did not say that a watchdog resets it"
            if 0 < allowed_ms < needed_ms:  # `problem` reports this in advance
                return 0, f"fencing-watchdog-timeout is {allowed_ms} ms, and {needed_ms} ms may be needed"
            await self._starve(target, reason)
        except ApiError as error:
            self._waiting.pop(target, None)
            return 0, error.message
        return max(needed_ms, allowed_ms), ""

    async def _remembered_ms(self, target: str, own_ms: int) -> int:
        """Return the time of the watchdog of a target that was never heard; 0 unless all members know of it.

        Raise ApiError without quorum.
        """
        if target not in self._stored.times_ms:
            return 0
        calls = (self._peers.call(each, "fence_watchdog", {"target": target}) for each in rest_of_group(self._host))
        answers = await asyncio.gather(*calls, return_exceptions=True)
        view = self._host.view
        if view is None or not view.quorate:
            raise ApiError(errors.UNAVAILABLE, f"{target} was not heard since the start, and may have quorum")
        times_ms = [self._stored.times_ms.get(target, 0), *(each if isinstance(each, int) else 0 for each in answers)]
        if not all(times_ms):
            return 0
        self._unheard.add(target)
        return max(own_ms, *times_ms)

    async def _tell_known(self, params: dict[str, Any]) -> int:
        target = str(params["target"])
        heard = (await self._host.ask_messaging("watchdog"))["peers"]
        return int(heard.get(target, self._stored.times_ms.get(target, 0)))

    def problem(self, known: dict[str, Any]) -> str:
        """Return what prevents fencing by watchdogs although the configuration permits it; "" when nothing does."""
        allowed_ms = self._allowed_ms()
        own = known["own"]
        if allowed_ms == 0:
            return ""
        if not own:
            return "fencing-watchdog-timeout is set, but this node has no watchdog"
        needed_ms = int(own["presumed_ms"])
        if needed_ms == 0:
            return (
                "the watchdogs cannot fence yet. They need a third vote (an arbiter, a quorum disk or a third node, "
                "but no ping node), and must reset a node without quorum or crm:  crm fencing setup watchdog"
            )
        if 0 < allowed_ms < needed_ms:
            return f"fencing-watchdog-timeout is {allowed_ms} ms, and {needed_ms} ms may be needed"
        return ""

    async def _starve(self, target: str, reason: str) -> None:
        """Order the target to stop feeding its watchdog, if it can be reached. Raise ApiError if it does not agree."""
        self._waiting.pop(target, None)
        if target == self._host.name:
            await self._host.ask_messaging("watchdog.starve", reason=reason)
            return
        view = self._host.view
        if view is None:
            raise ApiError(errors.UNAVAILABLE, "there is no view just now")
        member = next((each for each in view.members if each.name == target), None)
        if member is not None and member.node_id in view.group:
            await self._peers.call(member.node_id, "fence_starve", {"reason": reason})
        else:
            self._waiting[target] = member is not None

    def on_view(self, view: View) -> list[str]:
        """Return the targets that may not have reset themselves: they are heard again, or may have quorum."""
        self._stored.forget([member.name for member in view.joined])
        if self._relied_on is not None:
            self._stored.on_view(view, relied_on=self._relied_on)
        void = []
        for target, was_member in list(self._waiting.items()):
            member = next((each for each in view.members if each.name == target), None)
            heard = member is not None and (not was_member or member.node_id in view.group)
            if heard or (target in self._unheard and not view.quorate):
                del self._waiting[target]
                void.append(target)
            elif member is None:
                self._waiting[target] = False
        return void

    async def _starve_for_peer(self, params: dict[str, Any]) -> dict[str, Any]:
        return await self._host.ask_messaging("watchdog.starve", reason=str(params.get("reason", "")))

    def _allowed_ms(self) -> int:
        return 0 if self.document is None else properties.watchdog_timeout_ms(self.document)

    @property
    def is_stated(self) -> bool:
        """Whether the configuration has `have-watchdog=true`."""
        return self.document is not None and properties.setting(self.document, "have-watchdog").is_true

    async def tell_policy(self) -> None:
        """Write `have-watchdog` to the configuration if this node, the DC, has a watchdog."""
        if self._needless or self.document is None or self.is_stated:
            return
        self._needless = True
        try:
            if (await self._host.ask_messaging("watchdog"))["own"].get("open"):
                await self._host.change_configuration(Operation(Kind.MODIFY, xml=_PAIR))
                self._needless = False
        except ApiError as error:
            self._needless = False
            _log.warning("have-watchdog is not in the configuration yet: %s", error)

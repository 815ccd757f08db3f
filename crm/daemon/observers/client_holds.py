"""Lets new connections wait while a service of this node is about to come back (`agents.network.clients.holds`).

Theory of operation. This is the last guard of the executor, and a listener for its results. It refuses nothing. A
planned stop waits until its addresses are closed and their requests are answered. The start of an address waits until
it is closed. Both waits have limits, and a stop after a failure or without quorum does not wait at all.

Without nftables, nothing is held and nothing waits.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from agents.common.process.daemon_thread import in_loose_thread
from agents.network.clients import holds
from agents.network.clients.hold_rules import RENEWAL_MS, format_rules
from agents.network.clients.holds import Hold, Stage
from agents.runner.process import run_process
from agents.types import OcfCode, Operation, OperationResult
from crm.daemon.base.clock import now_ms
from crm.daemon.base.tasks import Broken, Tasks
from crm.daemon.observers.served_addresses import ServedAddress
lazy from agents.network.clients import connections

NFT_MS: Final = 1000
"""An operation waits so long for the rules."""
LOOK_AGAIN_MS: Final = 20
RECOVERY_MS: Final = 60_000
"""A stop within this time after a failure is taken for its consequence."""
_STOPS: Final = ("stop", "demote")
_STARTS: Final = ("start", "promote")

_log = logging.getLogger("vigil.executor")


@dataclass(frozen=True, slots=True)
class HoldHost:
    """What the holds need of their node."""

    addresses_of: Callable[[str], Sequence[ServedAddress]]
    """Returns the addresses that a primitive sets or serves."""
    active: Callable[[], Collection[str]]
    promoted: Callable[[], Collection[str]]
    has_quorum: Callable[[], bool]
    load: Callable[[Mapping[str, Stage]], Awaitable[str]]
    """Gives the holds to the kernel. Returns why that has failed; "" if it has not."""
    has_requests: Callable[[Sequence[str]], Awaitable[bool]]
    broken: Broken


async def load_rules(environment: Mapping[str, str], stages: Mapping[str, Stage]) -> str:
    try:
        ended = await run_process(("nft", "-f", "-"), environment, NFT_MS, stdin=format_rules(stages).encode())
    except OSError as error:
        return f"nft: {error.strerror}"
    if ended.code == 0:
        return ""
    return ended.stderr.decode(errors="replace").partition("\n")[0] or f"nft has not ended within {NFT_MS} ms"


async def has_requests(ips: Sequence[str]) -> bool:
    listings = (read(ips) for read in (connections.read_own, connections.read_forwarded))
    found = (each for listing in listings for at_address in listing.values() for each in at_address)
    return await in_loose_thread(lambda: any(each.has_request for each in found))


class ClientHolds:
    """The holds of one node, by their addresses."""

    def __init__(self, host: HoldHost) -> None:
        self._host = host
        self._tasks = Tasks(host.broken)
        self._holds: dict[str, Hold] = {}
        self._failed: dict[str, int] = {}
        """The time since which each resource fails its monitors or starts."""
        self._given_up: set[str] = set()
        """The addresses whose service has failed to start. They refuse until it has succeeded."""
        self._changed = asyncio.Event()
        self._loaded: list[asyncio.Future[bool]] = []
        self._keeping: asyncio.Task[None] | None = None
        self._complaint = ""

    async def before(self, operation: Operation) -> str:
        name = operation.resource.partition(":")[0]
        served = self._host.addresses_of(name) if operation.action in _STOPS + _STARTS else ()
        if not served or not self._host.has_quorum():
            return ""
        if operation.action in _STOPS:
            closed = [each.ip for each in served if self._begin_stop(each, name, operation.action)]
        else:
            closed = [each.ip for each in served if self._begin_start(each, name)]
        if closed and await self._until_loaded() and operation.action in _STOPS:
            await self._drain(closed)
        return ""

    async def after(self, operation: Operation, ok: bool) -> None:
        """Do nothing. `on_result` also learns of an operation that has ended with an internal error."""

    def on_result(self, operation: Operation, result: OperationResult) -> None:
        name = operation.resource.partition(":")[0]
        if operation.interval_ms or operation.action in _STARTS:
            if result.ok or result.rc == OcfCode.RUNNING_PROMOTED:
                self._failed.pop(name, None)
            elif self._host.addresses_of(name):
                self._failed.setdefault(name, now_ms())
        if operation.action in _STOPS + _STARTS:
            for each in self._host.addresses_of(name):
                self._end_operation(each, name, operation.action, result.ok)

    def on_taken(self, ip: str) -> None:
        """Note that another node has an address now."""
        if ip in self._holds and self._holds[ip].has_left:
            self._set(ip, None)

    async def close(self) -> None:
        await self._tasks.cancel()
        if self._holds:
            await self._host.load({})

    # --- operations --------------------------------------------------------------------------------------------------

    def _begin_stop(self, served: ServedAddress, name: str, action: str) -> bool:
        """Close an address for a planned stop. Return whether the stop has to wait for that."""
        active = self._names(self._host.active())
        if served.resource not in active or (action == "demote" and not served.needs_promotion):
            return False
        if name in served.stopped or served.stopped & active:
            self._set(served.ip, None)
            return False
        if self._has_failed(served):
            return False
        hold = self._current(served.ip)
        if hold is None or not hold.closes:
            hold = Hold(now_ms(), closes=True, down=hold.down if hold else frozenset())
        self._set(served.ip, hold.during(name, is_server=name != served.resource))
        return True

    def _begin_start(self, served: ServedAddress, name: str) -> bool:
        """Hold an address during a start. Return whether the start has to wait for that."""
        if name == served.resource:
            up = self._host.promoted() if served.needs_promotion else self._host.active()
            down = served.servers - self._names(up) - served.stopped
            self._given_up.discard(served.ip)
            self._set(served.ip, Hold(now_ms(), closes=True, down=down, busy=frozenset((name,))) if down else None)
            return bool(down)
        if served.resource in self._names(self._host.active()) and served.ip not in self._given_up:
            # The other servers of the address run on, so it stays open for them.
            hold = self._current(served.ip) or Hold(now_ms(), closes=False)
            self._set(served.ip, hold.during(name, is_server=True))
        return False

    def _end_operation(self, served: ServedAddress, name: str, action: str, ok: bool) -> None:
        ip, hold = served.ip, self._holds.get(served.ip)
        has_returned = action == ("promote" if served.needs_promotion and name != served.resource else "start")
        if not ok:
            self._given_up.add(ip)
            self._set(ip, None)
        elif name == served.resource and action == "stop":
            was_planned = hold is not None and name in hold.busy
            comes_back = was_planned or (self._has_failed(served) and ip not in self._given_up)
            self._set(ip, holds.after_leaving(now_ms()) if comes_back else None)
        elif hold is not None and name in hold.busy:
            self._set(ip, (hold.after_return if has_returned else hold.after_step)(name, now_ms()))
        if ok and has_returned and not self._has_failed(served):
            self._given_up.discard(ip)

    def _has_failed(self, served: ServedAddress) -> bool:
        """Return whether a stop belongs to a recovery. A member that stays failed does not count for ever."""
        times = (self._failed[each] for each in (served.resource, *served.servers) if each in self._failed)
        return any(now_ms() < each + RECOVERY_MS for each in times)

    def _current(self, ip: str) -> Hold | None:
        hold = self._holds.get(ip)
        return hold if hold is not None and not hold.has_left and hold.stage(now_ms()) else None

    @staticmethod
    def _names(instances: Collection[str]) -> set[str]:
        return {each.partition(":")[0] for each in instances}

    async def _drain(self, ips: Sequence[str]) -> None:
        """Wait for the requests in progress. All stops of an interruption share one limit."""
        began_ms = max((self._holds[ip].began_ms for ip in ips if ip in self._holds), default=0)
        with suppress(TimeoutError):
            async with asyncio.timeout_at((began_ms + holds.DRAIN_MS) / 1000):
                while await self._host.has_requests(ips):  # noqa: ASYNC110 - the kernel has no event for this
                    await asyncio.sleep(LOOK_AGAIN_MS / 1000)

    # --- the kernel --------------------------------------------------------------------------------------------------

    def _set(self, ip: str, hold: Hold | None) -> None:
        former = self._holds.pop(ip, None)
        if hold is not None:
            self._holds[ip] = hold
        if (former and former.stage(now_ms())) != (hold and hold.stage(now_ms())):
            self._changed.set()
        if hold is not None and (self._keeping is None or self._keeping.done()):
            self._keeping = self._tasks.start(self._keep())

    async def _until_loaded(self) -> bool:
        """Return whether the kernel has the present holds."""
        if not self._changed.is_set() and not self._loaded:
            return not self._complaint
        self._loaded.append(loaded := asyncio.get_running_loop().create_future())
        self._changed.set()
        return bool(await loaded)

    async def _keep(self) -> None:
        """Give each change to the kernel, and renew the leases, until no hold is left."""
        stages: dict[str, Stage] = {}
        while stages or self._holds or self._changed.is_set():
            self._changed.clear()
            stages = {ip: stage for ip, hold in self._holds.items() if (stage := hold.stage(now_ms()))}
            self._holds = {ip: self._holds[ip] for ip in stages}
            waiting = list(self._loaded)
            complaint = await self._host.load(stages)
            if complaint and complaint != self._complaint:
                _log.warning("new connections cannot wait for a service that moves or restarts: %s", complaint)
            self._complaint = complaint
            for each in waiting:
                self._loaded.remove(each)
                if not each.done():
                    each.set_result(not complaint)
            with suppress(TimeoutError):
                async with asyncio.timeout(RENEWAL_MS / 1000 if stages else 0):
                    await self._changed.wait()

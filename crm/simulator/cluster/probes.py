"""The probes of a simulated machine. It has one interface for clients, a disk, and a mount with the programs."""

import asyncio
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from ipaddress import IPv4Network
from typing import Final

from crm.cib.records.node_faults import Kind
from crm.daemon.observers.node_tests import NodeTests, judge_check
from crm.health.node_health.requirements import Requirement
from crm.health.node_health.routes import Network, Routing
from crm.health.node_health.tracker import Outcome, Result, Target
from messaging.links.interface_probe import GATEWAY_CHECKS, Check, Reach

ITEMS: Final = {Kind.NETWORK: "eth0", Kind.DISK: "/", Kind.PROCESS: ""}
PROGRAMS: Final = "/opt/release"
DEFAULT_ROUTE: Final = IPv4Network("0.0.0.0/0")
ATTEMPT_S: Final = 0.05
SILENCE_S: Final = 0.9
"""The time for questions that nobody answers."""


@dataclass(slots=True)
class Hardware:
    """The faults of a machine that still sends its heartbeats. A boot ends none of them."""

    unplugged: bool = False
    cut_off: bool = False
    """The interface has a carrier, but nothing passes."""
    without_gateway: bool = False
    disk_fails: bool = False
    disk_hangs: bool = False
    disk_is_busy: bool = False
    """A write waits as long as with `disk_hangs`, but others complete."""
    cannot_fork: bool = False


@dataclass(slots=True)
class Setup:
    """What an administrator changes in a running machine. A boot undoes it."""

    routes: frozenset[Network] = field(default_factory=lambda: frozenset({DEFAULT_ROUTE}))
    link_resets: int = 0
    programs_are_writable: bool = False


class SimulatedProbes(NodeTests):
    def __init__(self, hardware: Hardware, setup: Setup) -> None:
        self._hardware, self._setup = hardware, setup
        self._writes = self._silences = 0

    @staticmethod
    async def beside[T](work: Callable[[], T]) -> T:
        return work()

    async def locate(
        self, kind: Kind, requirements: Collection[Requirement], mounted: Collection[str]
    ) -> dict[Requirement, str | None]:
        programs = PROGRAMS if self._setup.programs_are_writable else None
        return {each: programs if each.place == PROGRAMS else ITEMS[kind] for each in requirements}

    async def read_routes(self, interfaces: Collection[str]) -> dict[str, Routing]:
        routing = Routing(self._setup.routes, frozenset(), self._setup.link_resets, not self._hardware.unplugged)
        return dict.fromkeys(interfaces, routing)

    async def probe(self, target: Target) -> Outcome:
        hardware = self._hardware
        await asyncio.sleep(ATTEMPT_S)
        if target.kind is Kind.NETWORK:
            return judge_check(await self._check_interface(), target.item)
        if target.item == PROGRAMS:
            return Outcome(Result.PASSED)
        while target.kind is Kind.DISK and (hardware.disk_hangs or hardware.disk_is_busy):  # noqa: ASYNC110
            await asyncio.sleep(10 * ATTEMPT_S)
        fails = hardware.disk_fails if target.kind is Kind.DISK else hardware.cannot_fork
        return Outcome(Result.FAILED, f"the {target.kind} fails") if fails else Outcome(Result.PASSED)

    async def _check_interface(self) -> Check:
        hardware, has_gateway = self._hardware, bool(self._setup.routes)
        is_silent = has_gateway and not hardware.unplugged and (hardware.cut_off or hardware.without_gateway)
        self._silences = self._silences + 1 if is_silent else 0
        if hardware.unplugged:
            return Check(Reach.DOWN)
        if has_gateway and not is_silent:
            return Check(Reach.ANSWERED)
        neighbours = not hardware.cut_off if not has_gateway or self._silences > GATEWAY_CHECKS else None
        await asyncio.sleep(SILENCE_S * (has_gateway + (neighbours is False)))
        return Check(Reach.GATEWAY_LOST if has_gateway else Reach.LINKED if neighbours else Reach.NOBODY, neighbours)

    def progress(self, target: Target) -> str:
        self._writes += not self._hardware.disk_hangs
        return str(self._writes)

    def keep(self, targets: Collection[Target]) -> None:
        """Do nothing: there are no threads."""

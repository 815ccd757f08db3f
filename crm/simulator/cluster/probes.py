"""The probes of a simulated machine. It has one interface and one disk."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Final, TypeVar

from crm.cib.records.node_faults import Kind
from crm.daemon.observers.node_tests import NodeTests
from crm.health.node_health.requirements import Requirement
from crm.health.node_health.tracker import Outcome, Result, Target

ITEMS: Final = {Kind.NETWORK: "eth0", Kind.DISK: "/", Kind.PROCESS: ""}
ATTEMPT_S: Final = 0.05

_Value = TypeVar("_Value")


@dataclass(slots=True)
class Hardware:
    """The faults of a machine that still sends its heartbeats. A boot ends none of them."""

    unplugged: bool = False
    without_gateway: bool = False
    disk_fails: bool = False
    disk_hangs: bool = False
    disk_is_busy: bool = False
    """A write waits as long as with `disk_hangs`, but others complete."""
    cannot_fork: bool = False


class SimulatedProbes(NodeTests):
    def __init__(self, hardware: Hardware) -> None:
        self._hardware = hardware
        self._writes = 0

    @staticmethod
    async def beside(work: Callable[[], _Value]) -> _Value:
        return work()

    async def locate(
        self, kind: Kind, requirements: Collection[Requirement], mounted: Collection[str]
    ) -> dict[Requirement, str | None]:
        return dict.fromkeys(requirements, ITEMS[kind])

    async def probe(self, target: Target) -> Outcome:
        hardware = self._hardware
        await asyncio.sleep(ATTEMPT_S)
        while target.kind is Kind.DISK and (hardware.disk_hangs or hardware.disk_is_busy):  # noqa: ASYNC110
            await asyncio.sleep(10 * ATTEMPT_S)
        faults = {
            Kind.NETWORK: hardware.unplugged,
            Kind.DISK: hardware.disk_fails,
            Kind.PROCESS: hardware.cannot_fork,
        }
        if faults[target.kind]:
            return Outcome(Result.FAILED, f"the {target.kind} fails")
        is_silent = target.kind is Kind.NETWORK and hardware.without_gateway
        return Outcome(Result.SILENT, "the gateway does not answer") if is_silent else Outcome(Result.PASSED)

    def progress(self, target: Target) -> str:
        self._writes += not self._hardware.disk_hangs
        return str(self._writes)

    def keep(self, targets: Collection[Target]) -> None:
        """Do nothing: there are no threads."""

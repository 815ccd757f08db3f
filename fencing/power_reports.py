"""Keeps what fence devices say about the power of living members, and decides when to ask again. No I/O.

Theory of operation. A device that says "off" about a living member controls something else: the guest has moved to
another host, or an address or a cable has changed. It would confirm any fencing at once. So each device is asked for
the `status` of its members from time to time. Nothing is switched for that.

An answer counts only if the member was heard before and after it, in the same incarnation. It holds until the next
answer that counts, or until the device's parameters change. So it outlasts the loss of the member. A timeout changes
nothing.

All members keep the same reports, and all follow the same schedule. Each waits a little longer than the one before it,
and each question restarts the wait of all. So one member asks. If the first does not, the next steps in.
"""

import hashlib
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, Final

from agents.types import ExecStatus, OperationResult
from fencing import power
from fencing.devices import STATUS_OFF, STATUS_ON, Device, HostCheck
from fencing.topology import Level, levels_for

SHORTEST_MS: Final = 60_000
LONGEST_MS: Final = 600_000
"""Bounds for the time between two questions about a member. Within them, it is the interval of the device's monitor."""
FIRST_MS: Final = 10_000
"""Time until the first question about a new device, or about a member that has started."""
GAP_MS: Final = 5_000
"""Least time between two questions to one device."""
TURN_MS: Final = 25_000
"""How much longer each member waits than the one before it. It exceeds the time limit of a question."""
REFUSALS: Final = 3
"""Number of errors in a row after which a host counts as not knowing its guest."""
NEVER_MS: Final = -(2**50)


class Said(StrEnum):
    """What a device says about a member. `unknown`: a host answers with errors about its guest."""

    NOTHING = ""
    ON = "on"
    OFF = "off"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Report:
    """The last question to a device about a member, and the last answer that has counted.

    `wiring`: a digest of the parameters with which it was asked. `life`: the member's incarnation at the question;
    -1 before the first one.
    """

    device: str
    target: str
    wiring: str
    life: int = -1
    asked_ms: int = NEVER_MS
    said: Said = Said.NOTHING
    said_ms: int = NEVER_MS
    refusals: int = 0

    def to_json(self, now_ms: int) -> dict[str, Any]:
        """Return the report for another member. It has ages instead of times, since the clocks differ."""
        ages = {"asked_ago_ms": now_ms - self.asked_ms, "said_ago_ms": now_ms - self.said_ms}
        same = {name: getattr(self, name) for name in ("device", "target", "wiring", "life", "said", "refusals")}
        return same | ages

    @classmethod
    def from_json(cls, given: Mapping[str, Any], now_ms: int) -> Report:
        """Read the result of `to_json`. Raise KeyError, TypeError or ValueError for anything else."""
        return cls(
            device=str(given["device"]),
            target=str(given["target"]),
            wiring=str(given["wiring"]),
            life=int(given["life"]),
            asked_ms=now_ms - int(given["asked_ago_ms"]),
            said=Said(given["said"]),
            said_ms=now_ms - int(given["said_ago_ms"]),
            refusals=int(given["refusals"]),
        )


class PowerReports:
    """The reports of all devices, as one member knows them."""

    def __init__(self) -> None:
        self._reports: dict[tuple[str, str], Report] = {}
        self._devices: dict[str, Device] = {}
        self._levels: tuple[Level, ...] = ()
        self._attributes: Mapping[str, Mapping[str, str]] = {}
        self._wirings: dict[tuple[str, str], str] = {}
        self._new: dict[tuple[str, str], tuple[Report, int]] = {}
        """The pairs that were never asked in their present wiring and incarnation, with the time of that news."""

    def configure(
        self, devices: Iterable[Device], levels: Iterable[Level], attributes: Mapping[str, Mapping[str, str]]
    ) -> None:
        self._devices = {device.id: device for device in devices if device.reports_power}
        self._levels = tuple(levels)
        self._wirings = {}
        self._attributes = attributes

    # --- what is known -----------------------------------------------------------------------------------------------

    def said(self, device: str, target: str) -> Said:
        return self._report(device, target).said if self._is_used(device, target) else Said.NOTHING

    def current(self) -> list[Report]:
        """Return the reports that are about the present configuration."""
        found = (each for key, each in sorted(self._reports.items()) if self._is_used(*key))
        return [each for each in found if each is self._report(each.device, each.target)]

    def saying(self, said: Said) -> dict[str, list[str]]:
        """Return the members about which each device has said this."""
        found: dict[str, list[str]] = {}
        for each in self.current():
            if each.said is said:
                found.setdefault(each.device, []).append(each.target)
        return found

    def wrong(self) -> list[Report]:
        """Return the reports that need a person. It is normal that only one of several hosts runs a guest."""
        found = [each for each in self.current() if each.said in (Said.OFF, Said.UNKNOWN)]
        return [each for each in found if each.said is Said.UNKNOWN or not self._is_on_another_host(each)]

    def _is_on_another_host(self, report: Report) -> bool:
        hosts = [name for name, device in self._devices.items() if device.sees_one_host]
        return report.device in hosts and any(self.said(name, report.target) is Said.ON for name in hosts)

    def _report(self, device: str, target: str) -> Report:
        if (device, target) not in self._wirings:  # The schedule needs it every few seconds.
            self._wirings[device, target] = _wiring(self._devices[device], target)
        wiring, known = self._wirings[device, target], self._reports.get((device, target))
        return known if known is not None and known.wiring == wiring else Report(device, target, wiring)

    def _is_used(self, device: str, target: str) -> bool:
        """Return whether the device reports power, and the fencer may use it for this node."""
        if device not in self._devices or target not in self._attributes or not self._devices[device].may_know(target):
            return False
        levels = levels_for(self._levels, target, self._attributes[target])
        return not levels or any(device in level for level in levels)

    # --- when to ask -------------------------------------------------------------------------------------------------

    def targets(self, device: str, members: Collection[str]) -> list[str]:
        """Return the members that the device is asked about. Those with a wrong report come first."""
        used = sorted(name for name in members if self._is_used(device, name))
        return sorted(used, key=lambda name: self.said(device, name) not in (Said.OFF, Said.UNKNOWN))

    def depends_on_list(self, device: Device, target: str) -> bool:
        """Return whether the fencer uses the device only if its list has the node."""
        levels = levels_for(self._levels, target, self._attributes.get(target, {}))
        return device.check is HostCheck.DYNAMIC_LIST and not levels

    def due(self, device: str, lives: Mapping[str, int], monitor_ms: int, rank: int, now_ms: int) -> str | None:
        """Return the member that this one has to ask the device about now, or None.

        `lives`: the incarnation of each member. `monitor_ms`: the interval of the device's monitor, 0 for none.
        `rank`: this member's place among all members, from 0.
        """
        reports = [self._report(device, name) for name in self.targets(device, lives)]
        if not reports:
            return None
        due_ms, target = min((self._due_ms(r, lives[r.target], monitor_ms, now_ms), r.target) for r in reports)
        rested_ms = max(each.asked_ms for each in reports) + GAP_MS
        return target if now_ms >= max(due_ms, rested_ms) + rank * TURN_MS else None

    def _due_ms(self, report: Report, life: int, monitor_ms: int, now_ms: int) -> int:
        key = report.device, report.target
        if report.life != life:
            news = Report(*key, report.wiring, life)
            if key not in self._new or self._new[key][0] != news:
                self._new[key] = news, now_ms
            return self._new[key][1] + FIRST_MS
        is_doubted = report.said in (Said.OFF, Said.UNKNOWN) or report.refusals
        interval_ms = SHORTEST_MS if is_doubted else min(max(monitor_ms or LONGEST_MS, SHORTEST_MS), LONGEST_MS)
        return report.asked_ms + interval_ms

    # --- what happens ------------------------------------------------------------------------------------------------

    def on_question(self, device: str, target: str, life: int, now_ms: int) -> Report:
        """Note that this member asks about a member that it hears. Return the report for the other members."""
        self._reports[device, target] = replace(self._report(device, target), life=life, asked_ms=now_ms)
        return self._reports[device, target]

    def on_answer(
        self, question: Report, result: OperationResult, heard_life: int | None, now_ms: int
    ) -> Report | None:
        """Take the result of `status`. Return the report for the other members, or None if the result says nothing.

        `heard_life`: the incarnation in which the member has answered after the device; None if it has not.
        """
        device = self._devices.get(question.device)
        if device is None or result.status is not ExecStatus.DONE or heard_life != question.life:
            return None
        report = self._report(question.device, question.target)
        if report.wiring != question.wiring:
            return None
        if result.rc in (STATUS_ON, STATUS_OFF):
            report = replace(report, said=Said.ON if result.rc == STATUS_ON else Said.OFF, refusals=0)
        elif device.agent.type in power.OF_NAMED_HOSTS:
            # A migration may remove the guest's definition from its former host. An error never refutes an "off".
            lasts = report.refusals + 1 >= REFUSALS and report.said is not Said.OFF
            report = replace(report, said=Said.UNKNOWN if lasts else report.said, refusals=report.refusals + 1)
        else:
            return None
        self._reports[device.id, report.target] = replace(report, said_ms=now_ms)
        return self._reports[device.id, report.target]

    def on_not_listed(self, question: Report, now_ms: int) -> Report:
        """Note that the device's list lacks the member, so that its answers do not matter."""
        report = replace(question, said=Said.NOTHING, said_ms=now_ms, refusals=0)
        self.take(report)
        return report

    def on_moved(self, device: str, target: str, now_ms: int) -> None:
        """Note that a host says "off" about a guest that has left it alive."""
        if self._is_used(device, target):
            self._reports[device, target] = replace(self._report(device, target), said=Said.OFF, said_ms=now_ms)

    def take(self, told: Report) -> None:
        """Merge a report of another member, or a stored one. The later question and the later answer count."""
        key = told.device, told.target
        known = self._reports.get(key)
        if known is None or known.wiring != told.wiring:
            is_present = known is not None and told.device in self._devices and self._report(*key) is known
            # The sender may have a configuration that has not arrived here yet.
            if known is None or not is_present or told.asked_ms > known.asked_ms:
                self._reports[key] = told
            return
        asked = max(known, told, key=lambda each: each.asked_ms)
        answered = max(told, known, key=lambda each: each.said_ms)
        self._reports[key] = replace(answered, life=asked.life, asked_ms=asked.asked_ms)


def discredited(devices: Iterable[Device], says_off: Collection[str]) -> list[str]:
    """Return the devices whose "off" about a living node rules out a round; none if the round may be used.

    `devices`: those of the round. `says_off`: the names of all that have said so. A round with another power switch
    stays in use: the node runs on its second power supply, or on another host.
    """
    devices = list(devices)
    others = any(each.switches_power and each.id not in says_off for each in devices)
    return [] if others else [each.id for each in devices if each.id in says_off]


def said_in_words(device: str, target: str, said: Said) -> str:
    if said is Said.UNKNOWN:
        return f"{device} cannot tell the state of {target}"
    return f"{device} has said that {target} is off while {target} was running"


def _wiring(device: Device, target: str) -> str:
    options = sorted(device.options("status", target).items())
    return hashlib.sha256(repr((device.agent.type, options)).encode()).hexdigest()[:16]

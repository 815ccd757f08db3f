"""Schedules the probes of one member, and decides which of their outcomes are faults.

Theory of operation. A failure alone moves nothing, because a dead gateway or storage system fails every node, and no
two nodes notice that at the same moment. So a member with a failure asks the others for a *proof*. Another member is
*fit* if it has kept reaching a `Grade` that this one has kept missing, for the whole patience of the fault. The same
rule covers the end of a common fault, which one node notices first.

A busy machine is not unfit. A failure needs several attempts. A probe that waits is a fault only while its disk
completes no write at all.

A fault that has ended stays on record for a while, so that no service returns at once. After a relapse that time is
longer, and the member proves only the lowest grade until it has been steady. A silence that all members have heard
says nothing about this one, so it leaves no record.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, IntEnum, auto
from typing import Any, Final, NamedTuple

from crm.cib.records.node_faults import FENCE_AFTER_S, Fault, Kind, Phase

PERIOD_MS: Final = {Kind.NETWORK: 2000, Kind.ROUTE: 2000, Kind.DISK: 10_000, Kind.PROCESS: 10_000}
EAGER_MS: Final = 1000
"""The period after a failure, and while another member asks for proofs."""
PATIENCE_MS: Final = {Kind.NETWORK: 3000, Kind.ROUTE: 10_000, Kind.DISK: 5000, Kind.PROCESS: 5000}
"""A probe must fail for so long before that is a fault. A person changes the routes of one node after the other."""
FENCE_AFTER_MS: Final = FENCE_AFTER_S * 1000
LEAST_FAILURES: Final = 3
HUNG_MS: Final = 15_000
"""A probe without an answer counts as hanging after this time. No proof may be older."""
RECOVERED_MS: Final = 60_000
FLAPPING_MS: Final = 300_000
"""The times for which a fault stays on record: after its first end, and after a relapse."""
RELAPSE_MS: Final = 600_000
"""A fault that comes back within this time is a relapse."""


class Result(Enum):
    PASSED = auto()
    LINKED = auto()
    """The interface has a carrier, but there is no gateway to ask."""
    UNKNOWN = auto()
    """The probe proves nothing, as on a full disk."""
    UNSURE = auto()
    """The witnesses are silent, but they may be off. That is a fault only if another member is fit."""
    SILENT = auto()
    """The gateway has stopped answering."""
    FAILED = auto()


class Grade(IntEnum):
    """How much a probe has shown. Each grade includes the lower ones."""

    SOUND = 0
    """There is no certain fault. An interface has its carrier."""
    NEIGHBOURS = 1
    """Some machine on the network answers."""
    FULL = 2


class Outcome(NamedTuple):
    """`neighbours`: whether a machine other than a gateway has answered. None: none was asked."""

    result: Result
    cause: str = ""
    neighbours: bool | None = None
    remounted: bool = False

    @property
    def reached(self) -> tuple[Grade, ...]:
        if self.result in (Result.UNKNOWN, Result.FAILED):
            return ()
        if self.result is Result.PASSED:
            return tuple(Grade)
        return (Grade.SOUND, Grade.NEIGHBOURS) if self.neighbours else (Grade.SOUND,)

    @property
    def missed(self) -> tuple[Grade, ...]:
        """The grades that were tried in vain. A grade that was not tried is neither reached nor missed."""
        if self.result is Result.FAILED:
            return tuple(Grade)
        if self.result not in (Result.UNSURE, Result.SILENT):
            return ()
        return (Grade.NEIGHBOURS, Grade.FULL) if self.neighbours is False else (Grade.FULL,)


class Target(NamedTuple):
    """What one probe tries: an interface, a route, the disk of a mount point, or the start of a process."""

    kind: Kind
    item: str = ""


class Users(NamedTuple):
    """The top-level resources that need a target (see `Fault`), and the addresses or paths for which they need it."""

    all: tuple[str, ...]
    holders: tuple[str, ...] = ()
    places: tuple[str, ...] = ()


class Proof(NamedTuple):
    """What a member tells another one. It has ages and no times, because the clocks may differ.

    `age_ms`: since its last probe began. `grades_ms`: since it has reached each grade in all probes, lowest first.
    """

    age_ms: int
    grades_ms: tuple[int, ...]

    def to_json(self) -> dict[str, Any]:
        """Return the answer. 0.6.0 reads `well_ms`: the highest grade, or with `only_linked` the lowest."""
        only_linked = len(self.grades_ms) < len(Grade)
        well_ms = self.grades_ms[Grade.SOUND if only_linked else Grade.FULL]
        return {"age_ms": self.age_ms, "grades_ms": self.grades_ms, "well_ms": well_ms, "only_linked": only_linked}

    @classmethod
    def from_json(cls, answer: Mapping[str, Any]) -> Proof:
        return cls(answer["age_ms"], tuple(answer["grades_ms"]))


class _Heard(NamedTuple):
    tried_ms: int
    reached_since_ms: Mapping[Grade, int]


class _Record:
    """The last fault of one probe that said something about this member."""

    def __init__(self) -> None:
        self._present: Fault | None = None
        self._ended: Fault | None = None
        self._kept_until_ms = self._relapse_until_ms = 0
        self._is_soon = False
        """The present fault has begun soon after one that was this member's own."""
        self.shaky_until_ms = 0

    @property
    def is_own(self) -> bool:
        return self._present is not None and self._present.own

    def note(self, fault: Fault | None, now_ms: int) -> None:
        """Take the present fault of the probe, if it has one."""
        before = self._present
        if fault is not None and (fault.own or not fault.inferred):
            self._is_soon = self._is_soon if before else now_ms < self._relapse_until_ms
            self._present = replace(fault, fit=fault.fit or before.fit) if before else fault
        elif before is not None:
            self._present = None
            self._end(before, now_ms)

    def _end(self, fault: Fault, now_ms: int) -> None:
        is_relapse = fault.own and self._is_soon
        phase, kept_ms = (Phase.FLAPPING, FLAPPING_MS) if is_relapse else (Phase.RECOVERED, RECOVERED_MS)
        if now_ms + kept_ms >= self._kept_until_ms:
            self._ended, self._kept_until_ms = replace(fault, phase=phase, holders=()), now_ms + kept_ms
        if fault.own:
            self._relapse_until_ms = now_ms + RELAPSE_MS
        if is_relapse:
            self.shaky_until_ms = now_ms + RECOVERED_MS

    def ended(self, now_ms: int) -> Fault | None:
        return self._ended if self._present is None and now_ms < self._kept_until_ms else None


@dataclass(slots=True)
class _Probe:
    """`waits_since_ms`: since when the running attempt has seen no progress. None: no attempt runs."""

    users: Users
    due_ms: int
    outcome: Outcome = field(default_factory=lambda: Outcome(Result.UNKNOWN))
    doubt: Outcome = field(default_factory=lambda: Outcome(Result.UNSURE))
    """The last failure that was not certain."""
    begun_ms: int = 0
    waits_since_ms: int | None = None
    is_stuck: bool = False
    """The running attempt was published as hanging. Progress of the disk then only delays the fencing."""
    tried_ms: int = 0
    """The beginning of the attempt that `outcome` comes from."""
    reached_since_ms: dict[Grade, int] = field(default_factory=dict)
    missed_since_ms: dict[Grade, int] = field(default_factory=dict)
    """Since when all attempts have reached a grade, or all have missed it."""
    failures: int = 0
    silence: tuple[Fault, int] | None = None
    """The last fault, if it was a silent gateway, and when it was last seen."""
    heard: dict[str, _Heard] = field(default_factory=dict)
    record: _Record = field(default_factory=_Record)


class Tracker:
    def __init__(self) -> None:
        self._probes: dict[Target, _Probe] = {}

    def use(self, targets: Mapping[Target, Users], now_ms: int) -> None:
        """Take the targets of a new configuration. Those that stay keep their history."""
        self._probes = {each: self._probes.get(each) or _Probe(users, now_ms) for each, users in targets.items()}
        for target, probe in self._probes.items():
            probe.users = targets[target]

    def take(self, now_ms: int, ahead_ms: int = 0) -> list[Target]:
        """Return the probes that are due within `ahead_ms`. None begins again while its last attempt runs."""
        by_ms = now_ms + ahead_ms
        due = {each: one for each, one in self._probes.items() if one.waits_since_ms is None and one.due_ms <= by_ms}
        for target, probe in due.items():
            probe.begun_ms = probe.waits_since_ms = now_ms
            probe.due_ms = now_ms + PERIOD_MS[target.kind]
        return list(due)

    def running(self) -> list[Target]:
        return [each for each, probe in self._probes.items() if probe.waits_since_ms is not None]

    def on_progress(self, target: Target, now_ms: int) -> None:
        """Note that the disk of a running probe has completed other writes. So it is busy, and does not hang."""
        if (probe := self._probes.get(target)) and probe.waits_since_ms is not None:
            probe.waits_since_ms = now_ms

    def on_outcome(self, target: Target, outcome: Outcome, now_ms: int) -> None:
        probe = self._probes.get(target)
        if probe is None or probe.waits_since_ms is None:
            return
        reached = {} if self._hangs(target, probe, now_ms) else probe.reached_since_ms
        probe.reached_since_ms = {each: reached.get(each, now_ms) for each in outcome.reached}
        probe.missed_since_ms = {each: probe.missed_since_ms.get(each, probe.begun_ms) for each in outcome.missed}
        probe.outcome, probe.tried_ms, probe.waits_since_ms, probe.is_stuck = outcome, probe.begun_ms, None, False
        if not outcome.missed:
            probe.failures, probe.heard = 0, {}
            return
        probe.failures += 1
        probe.due_ms = probe.begun_ms + EAGER_MS
        if outcome.result is not Result.FAILED:
            probe.doubt = outcome

    # --- proofs ------------------------------------------------------------------------------------------------------

    def suspects(self, now_ms: int) -> list[tuple[Target, Users]]:
        """Return the targets for which the other members are to be asked."""
        found = self._probes.items()
        return [(each, probe.users) for each, probe in found if probe.failures or self._hangs(each, probe, now_ms)]

    def proof(self, kind: Kind, users: Users, now_ms: int) -> Proof | None:
        """Return this member's proof for a target of another one. None if it has none."""
        own = self._counterparts(kind, users)
        for probe in own.values():
            probe.due_ms = min(probe.due_ms, probe.begun_ms + EAGER_MS)
        probes = own.values()
        if not own or any(self._hangs(*each, now_ms) for each in own.items()):
            return None
        is_shaky = any(now_ms < each.record.shaky_until_ms for each in probes)
        grades_ms = tuple(
            now_ms - max(each.reached_since_ms[grade] for each in probes)
            for grade in ((Grade.SOUND,) if is_shaky else Grade)
            if all(grade in each.reached_since_ms for each in probes)
        )
        return Proof(now_ms - min(each.tried_ms for each in probes), grades_ms) if grades_ms else None

    def _counterparts(self, kind: Kind, users: Users) -> dict[Target, _Probe]:
        """Return the probes of the same places, so that a fault of another disk or network withholds no proof.

        If this member has other places, or the other one names none, all probes of those resources count. But no
        route stands in for another one.
        """
        wanted, places = set(users.all), set(users.places)
        own = {each: one for each, one in self._probes.items() if each.kind is kind and wanted & {*one.users.all}}
        if not wanted <= {name for probe in own.values() for name in probe.users.all}:
            return {}
        same = {each: one for each, one in own.items() if places & {*one.users.places}}
        return same if same or kind is Kind.ROUTE else own

    def on_proof(self, target: Target, member: str, proof: Proof | None, asked_ms: int, now_ms: int) -> None:
        """Take a member's answer. It was made between the two times, and each age is read in the cautious way."""
        if (probe := self._probes.get(target)) is None:
            return
        probe.heard.pop(member, None)
        if proof is not None:
            since_ms = {grade: now_ms - ms for grade, ms in zip(Grade, proof.grades_ms, strict=False)}
            probe.heard[member] = _Heard(asked_ms - proof.age_ms, since_ms)

    # --- faults ------------------------------------------------------------------------------------------------------

    def faults(self, leaving: Collection[str], now_ms: int) -> list[Fault]:
        """Return what is to be published. An ended fault matters only for the resources in `leaving`."""
        return [fault for each in sorted(self._probes.items()) for fault in self._faults(*each, leaving, now_ms)]

    def _faults(self, target: Target, probe: _Probe, leaving: Collection[str], now_ms: int) -> Iterator[Fault]:
        fault = self._hang(target, probe, now_ms) or _failure(target, probe, now_ms)
        fault = _linger(probe, fault, now_ms)
        probe.record.note(fault, now_ms)
        if fault is not None:
            yield fault
        users = tuple(each for each in probe.users.all if each in leaving)
        if users and (ended := probe.record.ended(now_ms)):
            yield replace(ended, users=users)

    def _hang(self, target: Target, probe: _Probe, now_ms: int) -> Fault | None:
        if probe.waits_since_ms is None or not self._hangs(target, probe, now_ms):
            return None
        (kind, item), users, probe.is_stuck = target, probe.users, True
        cause = f"the disk of {item} does not answer" if kind is Kind.DISK else "the start of a process hangs"
        fit = _fit(probe, {Grade.FULL: probe.waits_since_ms}, now_ms, FENCE_AFTER_MS, now_ms)
        return Fault(
            kind, item, Phase.HANGS, cause, users.all, users.holders, fit, own=bool(fit) or probe.record.is_own
        )

    @staticmethod
    def _hangs(target: Target, probe: _Probe, now_ms: int) -> bool:
        """Return False for the network, whose question has its own time limit. If that is late, the machine is busy."""
        since_ms = probe.waits_since_ms
        is_late = since_ms is not None and now_ms - since_ms >= HUNG_MS
        return target.kind in (Kind.DISK, Kind.PROCESS) and (is_late or probe.is_stuck)


def _failure(target: Target, probe: _Probe, now_ms: int) -> Fault | None:
    """Return the fault of a probe that keeps failing. It is certain only after certain failures for the patience."""
    (kind, item), users, missed = target, probe.users, probe.missed_since_ms
    lasting = [grade for grade, since_ms in missed.items() if probe.tried_ms - since_ms >= PATIENCE_MS[kind]]
    if probe.failures < LEAST_FAILURES or not lasting:
        return None
    if kind is Kind.PROCESS:  # Only a fencing can follow, and that needs the full proof.
        fit = _fit(probe, {Grade.FULL: missed[Grade.FULL]}, probe.tried_ms, FENCE_AFTER_MS, now_ms)
    else:
        fit = _fit(probe, missed, probe.tried_ms, PATIENCE_MS[kind], now_ms)
    is_inferred = Grade.SOUND not in lasting
    told = probe.doubt if is_inferred else probe.outcome
    if told.result is Result.UNSURE and not fit:
        return None
    # A gateway that goes off does not repair this member's cable. Only an answer of a neighbour shows that.
    is_own = bool(fit) or (probe.record.is_own and not probe.outcome.neighbours)
    is_isolated = is_inferred and Grade.NEIGHBOURS in lasting
    fault = Fault(kind, item, Phase.FAILS, told.cause, users.all, users.holders, fit, is_inferred, is_own, is_isolated)
    return replace(fault, remounted=told.remounted)


def _linger(probe: _Probe, fault: Fault | None, now_ms: int) -> Fault | None:
    """Return the fault to publish. A silence lingers if only the gateway's route has gone.

    Otherwise this member would look sound while another one still has its proof for that route.
    """
    if fault is None and probe.silence is not None and probe.outcome.result is Result.LINKED:
        last, seen_ms = probe.silence
        return replace(last, fit=()) if now_ms < seen_ms + PATIENCE_MS[Kind.ROUTE] else None
    probe.silence = (fault, now_ms) if fault and fault.inferred and probe.doubt.result is Result.SILENT else None
    return fault


def _fit(probe: _Probe, missed: Mapping[Grade, int], last_ms: int, patience_ms: int, now_ms: int) -> tuple[str, ...]:
    """Return the members that reached a grade for the patience, while this one missed it until `last_ms`."""

    def is_fit(heard: _Heard, grade: Grade) -> bool:
        both_ms = max(missed[grade], heard.reached_since_ms[grade])
        is_fresh = heard.tried_ms >= max(both_ms + patience_ms // 2, now_ms - HUNG_MS)
        return last_ms - both_ms >= patience_ms and is_fresh

    return tuple(
        member
        for member, heard in sorted(probe.heard.items())
        if any(is_fit(heard, grade) for grade in heard.reached_since_ms if grade in missed)
    )

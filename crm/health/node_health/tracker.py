"""Schedules the probes of one member, and decides which of their outcomes are faults.

Theory of operation. A failure alone moves nothing, because a dead gateway or storage system fails every node, and no
two nodes notice that at the same moment. So a member with a failure asks the others for a *proof*. Another member is
*fit* if it has kept passing the same probe while this one has kept failing, for the whole patience of the fault. The
same rule covers the end of a common fault, which one node notices first.

A busy machine is not unfit. A failure needs several attempts. A probe that waits is a fault only while its disk
completes no write at all.

A fault that has ended stays on record for a while, so that no service returns at once. After a relapse that time is
longer, and the member gives no proof until it has been steady.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final, NamedTuple

from crm.cib.records.node_faults import FENCE_AFTER_S, Fault, Kind, Phase

PERIOD_MS: Final = {Kind.NETWORK: 2000, Kind.DISK: 10_000, Kind.PROCESS: 10_000}
EAGER_MS: Final = 1000
"""The period after a failure, and while another member asks for proofs."""
PATIENCE_MS: Final = {Kind.NETWORK: 3000, Kind.DISK: 5000, Kind.PROCESS: 5000}
"""A probe must fail for so long before that is a fault."""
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
    """The interface has a carrier, but there is nobody to ask."""
    UNKNOWN = auto()
    """The probe proves nothing, as on a full disk."""
    UNSURE = auto()
    """The witnesses are silent, but they may be off. That is a fault only if another member is fit."""
    SILENT = auto()
    """The gateway has stopped answering."""
    FAILED = auto()


class Outcome(NamedTuple):
    result: Result
    cause: str = ""


class Target(NamedTuple):
    """What one probe tries: an interface, the disk of a mount point, or the start of a process."""

    kind: Kind
    item: str = ""


class Users(NamedTuple):
    """The top-level resources that need a target. See `Fault`."""

    all: tuple[str, ...]
    holders: tuple[str, ...] = ()


class Proof(NamedTuple):
    """What a member tells another one. It has ages and no times, because the clocks may differ.

    `age_ms`: since its last successful probe began. `well_ms`: since it has passed each probe.
    """

    age_ms: int
    well_ms: int
    only_linked: bool = False


class _Heard(NamedTuple):
    passed_ms: int
    well_since_ms: int
    only_linked: bool


@dataclass(slots=True)
class _Probe:
    """`waits_since_ms`: since when the running attempt has seen no progress. None: no attempt runs."""

    users: Users
    due_ms: int
    outcome: Outcome = field(default_factory=lambda: Outcome(Result.UNKNOWN))
    begun_ms: int = 0
    waits_since_ms: int | None = None
    is_stuck: bool = False
    """The running attempt was published as hanging. Progress of the disk then only delays the fencing."""
    tried_ms: int = 0
    """The beginning of the attempt that `outcome` comes from."""
    since_ms: int = 0
    """Since when all attempts have passed, or all have failed."""
    failures: int = 0
    heard: dict[str, _Heard] = field(default_factory=dict)
    told: str = ""
    """The cause of the present fault, or else of the last one."""
    is_faulty: bool = False
    ended_ms: int | None = None
    has_relapsed: bool = False

    @property
    def passes(self) -> bool:
        return self.outcome.result in (Result.PASSED, Result.LINKED)


class Tracker:
    def __init__(self) -> None:
        self._probes: dict[Target, _Probe] = {}

    def use(self, targets: Mapping[Target, Users], now_ms: int) -> None:
        """Take the targets of a new configuration. Those that stay keep their history."""
        self._probes = {each: self._probes.get(each) or _Probe(users, now_ms) for each, users in targets.items()}
        for target, probe in self._probes.items():
            probe.users = targets[target]

    def take(self, now_ms: int) -> list[Target]:
        """Return the probes to begin. None begins again while its last attempt runs."""
        due = {each: one for each, one in self._probes.items() if one.waits_since_ms is None and one.due_ms <= now_ms}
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
        has_hung, had_passed = self._hangs(target, probe, now_ms), probe.passes
        probe.outcome, probe.tried_ms, probe.waits_since_ms, probe.is_stuck = outcome, probe.begun_ms, None, False
        if outcome.result in (Result.UNSURE, Result.SILENT, Result.FAILED):
            probe.since_ms = probe.since_ms if probe.failures else probe.begun_ms
            probe.failures += 1
            probe.due_ms = probe.begun_ms + EAGER_MS
            return
        if has_hung or not had_passed:
            probe.since_ms = now_ms
        probe.failures, probe.heard = 0, {}

    # --- proofs ------------------------------------------------------------------------------------------------------

    def suspects(self, now_ms: int) -> list[tuple[Target, Users]]:
        """Return the targets for which the other members are to be asked."""
        found = self._probes.items()
        return [(each, probe.users) for each, probe in found if probe.failures or self._hangs(each, probe, now_ms)]

    def proof(self, kind: Kind, resources: Collection[str], now_ms: int) -> Proof | None:
        """Return this member's proof for all probes of one kind that these resources need. None if it has none."""
        wanted = set(resources)
        own = {each: one for each, one in self._probes.items() if each.kind is kind and wanted & {*one.users.all}}
        for probe in own.values():
            probe.due_ms = min(probe.due_ms, probe.begun_ms + EAGER_MS)
        covered = {name for probe in own.values() for name in probe.users.all}
        if not own or not wanted <= covered or not all(self._is_steady(*each, now_ms) for each in own.items()):
            return None
        probes = own.values()
        age_ms, well_ms = now_ms - min(each.tried_ms for each in probes), now_ms - max(each.since_ms for each in probes)
        return Proof(age_ms, well_ms, any(each.outcome.result is Result.LINKED for each in probes))

    def _is_steady(self, target: Target, probe: _Probe, now_ms: int) -> bool:
        is_shaky = probe.has_relapsed and probe.ended_ms is not None and now_ms < probe.ended_ms + RECOVERED_MS
        return probe.passes and not is_shaky and not self._hangs(target, probe, now_ms)

    def on_proof(self, target: Target, member: str, proof: Proof | None, asked_ms: int, now_ms: int) -> None:
        """Take a member's answer. It was made between the two times, and each age is read in the cautious way."""
        if (probe := self._probes.get(target)) is None:
            return
        probe.heard.pop(member, None)
        if proof is not None:
            probe.heard[member] = _Heard(asked_ms - proof.age_ms, now_ms - proof.well_ms, proof.only_linked)

    # --- faults ------------------------------------------------------------------------------------------------------

    def faults(self, leaving: Collection[str], now_ms: int) -> list[Fault]:
        """Return what is to be published. An ended fault matters only for the resources in `leaving`."""
        return [fault for each in sorted(self._probes.items()) for fault in self._faults(*each, leaving, now_ms)]

    def _faults(self, target: Target, probe: _Probe, leaving: Collection[str], now_ms: int) -> Iterator[Fault]:
        if (fault := self._active(target, probe, now_ms)) is not None:
            if not probe.is_faulty:
                probe.has_relapsed = probe.ended_ms is not None and now_ms < probe.ended_ms + RELAPSE_MS
            probe.is_faulty, probe.told = True, fault.cause
            yield fault
            return
        if probe.is_faulty:
            probe.is_faulty, probe.ended_ms = False, now_ms
        phase, kept_ms = (Phase.FLAPPING, FLAPPING_MS) if probe.has_relapsed else (Phase.RECOVERED, RECOVERED_MS)
        users = tuple(each for each in probe.users.all if each in leaving)
        if users and probe.ended_ms is not None and now_ms < probe.ended_ms + kept_ms:
            yield Fault(target.kind, target.item, phase, probe.told, users)

    def _active(self, target: Target, probe: _Probe, now_ms: int) -> Fault | None:
        kind, item = target
        if probe.waits_since_ms is not None and self._hangs(target, probe, now_ms):
            cause = f"the disk of {item} does not answer" if kind is Kind.DISK else "the start of a process hangs"
            probe.is_stuck, fit = True, _fit(probe, probe.waits_since_ms, now_ms, FENCE_AFTER_MS, now_ms)
            return Fault(kind, item, Phase.HANGS, cause, *probe.users, fit)
        if probe.failures < LEAST_FAILURES or probe.tried_ms - probe.since_ms < PATIENCE_MS[kind]:
            return None
        patience_ms = FENCE_AFTER_MS if kind is Kind.PROCESS else PATIENCE_MS[kind]
        fit = _fit(probe, probe.since_ms, probe.tried_ms, patience_ms, now_ms)
        if probe.outcome.result is Result.UNSURE and not fit:
            return None
        is_inferred = probe.outcome.result is not Result.FAILED
        return Fault(kind, item, Phase.FAILS, probe.outcome.cause, *probe.users, fit, is_inferred)

    @staticmethod
    def _hangs(target: Target, probe: _Probe, now_ms: int) -> bool:
        """Return False for the network, whose question has its own time limit. If that is late, the machine is busy."""
        since_ms = probe.waits_since_ms
        is_late = since_ms is not None and now_ms - since_ms >= HUNG_MS
        return target.kind is not Kind.NETWORK and (is_late or probe.is_stuck)


def _fit(probe: _Probe, first_ms: int, last_ms: int, patience_ms: int, now_ms: int) -> tuple[str, ...]:
    """Return the members that were well for the patience, while this one failed from `first_ms` to `last_ms`."""

    def is_fit(heard: _Heard) -> bool:
        both_ms = max(first_ms, heard.well_since_ms)
        is_fresh = heard.passed_ms >= max(both_ms + patience_ms // 2, now_ms - HUNG_MS)
        is_enough = not heard.only_linked or probe.outcome.result is Result.FAILED
        return last_ms - both_ms >= patience_ms and is_fresh and is_enough

    return tuple(sorted(member for member, heard in probe.heard.items() if is_fit(heard)))

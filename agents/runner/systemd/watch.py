"""Judges an active unit by what has changed since its last monitor. It has no I/O.

Theory of operation. "Active" hides two faults: a unit that something restarts after each crash, and a wrapper whose
part is dead (`agents.runner.systemd.parts`). Only changes count. What a new daemon finds at first is no failure, so an
upgrade or the end of maintenance restarts nothing.

systemd counts the restarts of `Restart=` (`NRestarts`). Each one of the resource's own unit is a failure, as the crash
would have been. Parts keep their `Restart=`, so only repeated crashes of theirs are one. Any other restart shows only
as a new `InvocationID`. It may be a person's, or that of `Upholds=`, `OnFailure=` or a script. So it takes many.

Workers of a queue end after each batch, and rely on `Restart=always`. Those restarts do not count. systemd forgets the
result of a run when the next one begins, so the last end that a monitor has seen stands for the others. A worker
may also be the resource's own unit. Then systemd restarts it only as planned (`agents.runner.systemd.workers`).
A daemon with `Restart=always` looks the same if it ends with success at its start. Only the length of its runs tells
it, because `RestartSec=` can put any time between them.
"""

from dataclasses import dataclass, field
from typing import Final

from agents.runner.systemd import parts as unit_parts
from agents.runner.systemd import workers
from agents.runner.systemd.parts import Properties, Shown

_BEGAN, _ENDED = "ExecMainStartTimestampMonotonic", "ExecMainExitTimestampMonotonic"
_ACTIVE: Final = "ActiveEnterTimestampMonotonic"
PROPERTIES: Final = (
    *("InvocationID", "NRestarts", "ExecMainCode", "ConditionResult", "Restart"),
    *(workers.FORCED, _BEGAN, _ENDED),
)
WINDOW_S: Final = 300
MAX_RESTARTS: Final = 10
"""So many restarts of one unit within `WINDOW_S` are a failure, whoever has ordered them."""
MAX_CRASHES: Final = 3
"""So many crashes of one part within `WINDOW_S` are a failure, although systemd restarts it."""
MIN_BATCH_S: Final = 1
MIN_UNSEEN_BATCH_S: Final = 5
"""Restarts at shorter intervals are a loop: of a part that ends with success, and of one whose end nobody has seen."""
REPEAT_S: Final = 10
"""A fault is reported again for this long. A success right after it could reach the DC first, and hide it."""


@dataclass(frozen=True, slots=True)
class Fault:
    """`unit` has the journal that explains it."""

    unit: str
    reason: str


@dataclass(slots=True)
class _Runs:
    """The history of one unit. `restarts` has times, and `crashes` has them by invocation."""

    invocation: str
    by_systemd: int
    since_s: float
    """When this invocation was first seen."""
    has_ended_well: bool = False
    ends_at_once: bool = False
    """Whether it is a worker, and the last run whose length is known was too short for a batch."""
    restarts: list[float] = field(default_factory=list)
    crashes: dict[str, float] = field(default_factory=dict)

    def add(self, unit: Properties, now_s: float) -> int:
        """Record the present state. Return how often systemd has restarted the unit since the last one."""
        invocation = unit.get("InvocationID") or self.invocation
        automatic = max(0, _restarts(unit) - self.by_systemd)  # A restart by hand resets the counter.
        new = min(max(automatic, 1), MAX_RESTARTS) if invocation != self.invocation else 0
        if awaits_restart(unit):
            self.has_ended_well = rests(unit)
        if workers.restarts_only_as_planned(unit):
            self._measure(unit, now_s)
        if automatic and not self.ends_at_once and self._works_in_batches(unit, (now_s - self.since_s) / automatic):
            new = 0
        if invocation != self.invocation:  # The counter rises a moment earlier.
            self.invocation, self.by_systemd, self.since_s = invocation, _restarts(unit), now_s
        self.by_systemd = min(self.by_systemd, _restarts(unit))
        self.restarts = [at for at in self.restarts if at > now_s - WINDOW_S] + [now_s] * new
        self.crashes = {run: at for run, at in self.crashes.items() if at > now_s - WINDOW_S}
        if awaits_restart(unit) and not rests(unit):
            self.crashes.setdefault(invocation, now_s)
        return automatic

    def _measure(self, unit: Properties, now_s: float) -> None:
        """Note the length of a worker's run. One batch of real work excuses the empty runs before it."""
        began_s, ended_s = (int(unit.get(each) or 0) / 1e6 for each in (_BEGAN, _ENDED))
        if not began_s:
            return
        if (ended_s if ended_s >= began_s else now_s) - began_s >= MIN_BATCH_S:
            self.restarts, self.ends_at_once = [] if self.ends_at_once else self.restarts, False
        elif rests(unit):
            self.ends_at_once = True

    def _works_in_batches(self, unit: Properties, interval_s: float) -> bool:
        if self.has_ended_well or unit.get("Restart") == "on-success" or workers.restarts_only_as_planned(unit):
            return interval_s >= MIN_BATCH_S
        return unit.get("Restart") == "always" and not self.crashes and interval_s >= MIN_UNSEEN_BATCH_S


class Watch:
    """What this daemon has seen of the unit of one resource."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._runs: dict[str, _Runs] = {}
        """The units that were seen running."""
        self._lost: set[str] = set()
        """The parts for which a monitor has failed. The next start has to bring them back."""
        self._foreign: set[str] = set()
        """Units that the wrapper pulls in, but that are no parts."""
        self._last: tuple[Fault | None, float] = (None, 0)
        self.others: tuple[str, ...] = ()
        """The parts or sockets that are shown together with the unit, so that a monitor needs only one command."""

    def reset(self) -> None:
        self._runs.clear()
        self._foreign.clear()
        self._last = (None, 0)

    def accept(self, shown: Shown, now_s: float) -> None:
        """Take what a probe has found as the new beginning. In maintenance, people may have done anything."""
        self._runs.clear()
        self.judge(shown, now_s)
        self._last = (None, 0)

    def unknown(self, shown: Shown) -> set[str]:
        """Return the units that must be shown, too, before this one can be judged."""
        return unit_parts.needed(self._name, shown) - shown.keys() - self._foreign

    def narrow(self, shown: Shown, resources: set[str]) -> Shown:
        """Return the units that matter, and remember them. Parts among `resources` have monitors of their own."""
        free = {name: unit for name, unit in shown.items() if name == self._name or name not in resources}
        kept = {*unit_parts.family(self._name, free), *(unit_parts.sockets(shown[self._name]) & shown.keys())}
        self._foreign |= shown.keys() - kept
        self.others = tuple(sorted(kept - {self._name}))
        return {name: shown[name] for name in kept}

    def after_start(self, shown: Shown, now_s: float) -> Fault | None:
        """Judge the parts after a start. `Wants=` permits that some fail, so the others are not kept from serving."""
        lost, self._lost = self._lost, set()
        dead = unit_parts.dead(self._name, shown)
        if all(unit_parts.is_down(shown[each]) for each in unit_parts.serving(self._name, shown)):
            lost |= unit_parts.stopped_with(self._name, shown)
        return next((_ended(each, shown[each]) for each in dead if each in lost), None) or self.judge(shown, now_s)

    def judge(self, shown: Shown, now_s: float) -> Fault | None:
        """Record the units, and return the first fault."""
        # A restart of the wrapper, and a shutdown of the machine, end the parts while the wrapper's job waits.
        parts = [] if shown[self._name].get("Job") else unit_parts.serving(self._name, shown)
        dead = unit_parts.dead(self._name, shown)
        faults = [_ended(each, shown[each]) for each in parts if each in dead and each in self._runs]
        for name in (each for each in (self._name, *parts) if each not in dead):
            if reason := self._restarted(name, shown[name], now_s):
                faults.append(Fault(name, f"{'the unit' if name == self._name else f'its part {name}'} {reason}"))
        self._lost |= {each.unit for each in faults}
        if faults:
            self._last = (faults[0], now_s)
        fault, found_s = self._last
        return fault if now_s - found_s < REPEAT_S else None

    def _restarted(self, name: str, unit: Properties, now_s: float) -> str:
        if unit_parts.is_down(unit):  # It is idle. Its next start is no restart.
            self._runs.pop(name, None)
            return ""
        runs = self._runs.setdefault(name, _Runs(unit.get("InvocationID", ""), _restarts(unit), now_s))
        automatic = runs.add(unit, now_s)
        is_planned = workers.restarts_only_as_planned(unit) and (rests(unit) or not awaits_restart(unit))
        if name == self._name and (automatic or awaits_restart(unit)) and not is_planned:
            return f"has ended, and systemd restarts it (Restart={unit.get('Restart')})"
        if len(runs.crashes) >= MAX_CRASHES:
            return f"has crashed {len(runs.crashes)} times in {WINDOW_S // 60} minutes"
        if len(runs.restarts) >= MAX_RESTARTS and runs.ends_at_once:
            return f"was restarted {len(runs.restarts)} times in {WINDOW_S // 60} minutes, because it ends at once"
        if len(runs.restarts) >= MAX_RESTARTS:
            return f"was restarted {len(runs.restarts)} times in {WINDOW_S // 60} minutes, not by the cluster"
        return ""


def awaits_restart(unit: Properties) -> bool:
    return unit.get("SubState", "").startswith("auto-restart")


def rests(unit: Properties) -> bool:
    """Return whether a unit has ended as planned, and systemd is about to start it again.

    A timeout is that of `RuntimeMaxSec=` if the run had become active. Otherwise it is that of the start.
    """
    was_active = int(unit.get(_ACTIVE) or 0) >= int(unit.get(_BEGAN) or 0) > 0
    return awaits_restart(unit) and (
        unit.get("Result") == "success" or (unit.get("Result") == "timeout" and was_active)
    )


def _restarts(unit: Properties) -> int:
    return int(unit.get("NRestarts") or 0)


def _ended(name: str, unit: Properties) -> Fault:
    how = f"failed: {unit.get('Result')}" if unit.get("ActiveState") == "failed" else "does not run"
    return Fault(name, f"its part {name} {how}")

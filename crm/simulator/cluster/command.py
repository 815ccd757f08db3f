"""Runs seeds of the scopes with whole clusters. Prints each failed seed, and then the totals."""

import sys
import time
from collections import Counter
from collections.abc import Iterable
from functools import partial

from crm.simulator.cluster.course import Outcome, run
from crm.simulator.cluster.mutants import installed
from crm.simulator.pool import in_processes

HOUR_MS = 3_600_000


class Totals:
    """Counts of a whole run, over all seeds."""

    def __init__(self) -> None:
        self.outcomes = self.failures = self.virtual_ms = self.faults = self.calls = self.cuts = 0
        self.promises = self.actions = self.decisions = self.slowest_ms = self.refused = 0
        self.statements: Counter[str] = Counter()
        self._began = time.monotonic()

    def add(self, outcome: Outcome) -> None:
        self.outcomes += 1
        self.failures += bool(outcome.failure)
        self.virtual_ms += outcome.virtual_ms
        self.faults += outcome.faults
        self.calls += outcome.calls
        self.cuts += outcome.cuts
        self.promises += outcome.counts.promises
        self.actions += outcome.counts.actions
        self.decisions += outcome.counts.decisions
        self.statements += outcome.counts.statements
        self.refused += len(outcome.refused)
        self.slowest_ms = max(self.slowest_ms, outcome.settled_after_ms)

    def lines(self) -> list[str]:
        wall_s = max(0.001, time.monotonic() - self._began)
        return [
            f"{self.outcomes} seeds, {self.failures} failed; "
            f"{self.virtual_ms / HOUR_MS:.2f} simulated hours in {wall_s:.1f} s",
            f"{self.faults} faults, {self.cuts} machines fenced, {self.decisions} decisions, "
            f"{self.actions} operations, "
            f"{self.calls} calls of clients, {self.promises} promises kept; "
            f"slowest to settle {self.slowest_ms / 1000:.1f} s; "
            f"{self.refused} orders refused by interlocks",
            f"{self.statements['plans']} plans, {self.statements['rehearsals']} rehearsals and "
            f"{self.statements['verdicts']} verdicts were right; "
            f"{self.statements['left open']} forecasts had left the outcome open",
        ]


def run_one(scope: str, seed: int, mutant: str | None, trace: bool) -> Outcome:
    with installed(mutant):
        return run(
            seed,
            trace,
            faultless=scope == "edits",
            statements=scope not in ("meddling", "half-dead", "combined"),
            meddled=scope == "meddling",
            tied=scope == "tie-breaker",
            unfit=scope == "half-dead",
            combined=scope == "combined",
        )


def main(seeds: Iterable[int], mutant: str | None, trace: bool, jobs: int, scope: str = "cluster") -> int:
    """Run the seeds. Return 0 if all checkers passed, 1 if one failed.

    With a mutant, the run ends at the first seed that finds it.
    """
    totals = Totals()
    one = partial(run_one, scope)
    here = (one(seed, mutant, trace) for seed in seeds)
    for outcome in here if jobs == 1 else in_processes(seeds, one, mutant, trace, jobs):
        totals.add(outcome)
        if trace:
            _say(f"seed {outcome.seed}", f"swarm: {outcome.swarm.describe()}", *outcome.log)
        if outcome.refused and not mutant:
            _say(f"seed {outcome.seed}: {outcome.refused[0]}")
        outcome.failure = outcome.failure or (outcome.refused[0] if mutant and outcome.refused else "")
        if outcome.failure:
            chosen = f" --mutant {mutant}" if mutant else ""
            replay = f"python -m crm.simulator --scope {scope} --seeds {outcome.seed}{chosen} --trace"
            _say(f"seed {outcome.seed} FAILED: {outcome.failure}", f"  replay: {replay}")
            if mutant:
                break
    _say(*totals.lines())
    return 1 if totals.failures else 0


def _say(*lines: str) -> None:
    for line in lines:
        sys.stdout.write(line + "\n")
    sys.stdout.flush()

"""Runs seeds in several processes, and returns the results in the order of the seeds."""

import gc
import multiprocessing
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ProcessPoolExecutor

from crm.simulator import mutants
from crm.simulator.course import Outcome, run

AHEAD = 4
"""Number of runs that wait for each process, in addition to the current one."""
GC_THRESHOLD = 50_000


def collect_rarely() -> None:
    """Let Python search for garbage as rarely as the daemons do. With its defaults, a run takes a tenth longer."""
    gc.freeze()  # the loaded modules stay
    gc.set_threshold(GC_THRESHOLD, 20, 20)


def run_one(seed: int, mutant: str | None, trace: bool) -> Outcome:
    with mutants.installed(mutant):
        return run(seed, trace)


def in_processes[Made](
    chosen: Iterable[int], one: Callable[[int, str | None, bool], Made], mutant: str | None, trace: bool, jobs: int
) -> Iterator[Made]:
    """Yield the results of `one` for these seeds. `chosen` is read as processes become free."""
    waiting: deque[Future[Made]] = deque()
    with ProcessPoolExecutor(jobs, mp_context=multiprocessing.get_context("spawn"), initializer=collect_rarely) as pool:
        try:
            for seed in chosen:
                waiting.append(pool.submit(one, seed, mutant, trace))
                if len(waiting) > AHEAD * jobs:
                    yield waiting.popleft().result()
            while waiting:
                yield waiting.popleft().result()
        finally:
            for future in waiting:
                future.cancel()

"""Records every callback that holds the event loop of a crm daemon for long. `benchmarks/blocks.py` puts this folder on
PYTHONPATH.

Python imports `sitecustomize` at its start. In a crm daemon each callback of asyncio is timed; one that takes longer
than `LEAST_MS` becomes a line of JSON in the folder VIGIL_BLOCKS, with the stacks that a second thread has sampled
meanwhile.
"""

import collections
import json
import os
import sys
import threading
import time
import traceback
from pathlib import Path

LEAST_MS = 40
SAMPLE_S = 0.01


def _watch(folder: str) -> None:
    from asyncio import events

    original = events.Handle._run
    main = threading.main_thread().ident
    stacks: collections.Counter[str] = collections.Counter()
    running = [0.0]

    def sample() -> None:
        while True:
            time.sleep(SAMPLE_S)
            if running[0] and time.monotonic() - running[0] > LEAST_MS / 2000:
                frame = sys._current_frames().get(main)
                names = [f"{each.name}:{each.lineno}" for each in traceback.extract_stack(frame)[-12:]]
                stacks[" > ".join(names)] += 1

    def run(self: events.Handle) -> None:
        began, cpu = time.monotonic(), time.thread_time()
        running[0] = began
        try:
            original(self)
        finally:
            running[0] = 0.0
            wall_ms, cpu_ms = (time.monotonic() - began) * 1000, (time.thread_time() - cpu) * 1000
            if cpu_ms >= LEAST_MS or wall_ms >= 4 * LEAST_MS:
                seen = [f"{count} {stack}" for stack, count in stacks.most_common(3)]
                record = {"cpu_ms": round(cpu_ms), "wall_ms": round(wall_ms), "what": repr(self)[:300], "seen": seen}
                with Path(folder, str(os.getpid())).open("a") as file:
                    file.write(json.dumps(record) + "\n")
            stacks.clear()

    events.Handle._run = run  # type: ignore[method-assign]
    threading.Thread(target=sample, daemon=True).start()


if os.environ.get("VIGIL_BLOCKS") and "crm.daemon" in sys.orig_argv:
    from asyncio import runners

    first = runners.Runner.run

    def begin(self, *args, **kwargs):  # type: ignore[no-untyped-def]
        _watch(
            os.environ["VIGIL_BLOCKS"]
        )  # start it late: the policy worker must be forked from a process with one thread
        return first(self, *args, **kwargs)

    runners.Runner.run = begin  # type: ignore[method-assign]

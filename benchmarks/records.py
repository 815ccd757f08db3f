#!/usr/bin/env python3
"""Measures the cost of an event record in the daemon's loop: its creation, log line, encoding and metrics.

Usage: python benchmarks/records.py [--records 20000]

CPU time of this process, which includes the thread that writes.
"""

import argparse
import asyncio
import sys
import tempfile
import time
from pathlib import Path

from agents.common.process import logs
from crm.daemon.base.journal import Journal
from crm.daemon.observers.eventlog import EventLog, Files
from crm.health.metrics.counts import Counts

RESULT = {
    "operation": "start",
    "resource": "web",
    "interval_ms": 0,
    "rc": 0,
    "status": 0,
    "ok": True,
    "target_rc": 0,
    "exec_ms": 12,
}
BURST = 50
"""Records in one round of the loop."""


async def measure(folder: Path, records: int) -> float:
    """Return the microseconds per record."""
    journal = Journal("n1")
    log = EventLog(Files(folder / "events", 10 << 20, 3), lambda count, why: sys.exit(f"{count} lost: {why}"))
    journal.listeners += [log.append, Counts().on_record]
    began = time.process_time()
    for number in range(records):
        journal.record("action_result", RESULT, "view-7.1")
        if number % BURST == 0:
            await asyncio.sleep(0)
    await log.close()
    return (time.process_time() - began) / records * 1e6


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--records", type=int, default=20_000)
    options = parser.parse_args()
    # The thread of the log may still write, and create its file again.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        logs.start("crm", Path(folder) / "log", "info")
        print(f"{asyncio.run(measure(Path(folder), options.records)):.1f} microseconds a record")
    return 0


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Measures what the observer of writes costs: on an idle node, and while another program writes many files.

Usage, as root: python benchmarks/write_observer.py [--seconds 30] [--rates 0 1000 10000 50000]

The observer watches only one disk, on which nobody else writes: a new ext4 on a loop device, in a mount namespace.
The writer belongs to no observed unit. Its own time for one file is measured with and without the observer.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

FILES = 20_000
"""The kernel merges waiting events about one file. So the writer takes turns among more files than its queue holds."""
FOLDERS = 100
STEP_S = 0.01
OBSERVER = """
import runpy
from agents.common.linux import mount_table
from agents.services.units.writes import disks
disks.own = lambda *_: [mount_table.read()["/mnt"]]
runpy.run_module("agents.services.units.writes", run_name="__main__")
"""


def write(rate: int, seconds: float) -> tuple[float, float]:
    """Return the files a second that were reached, and the writer's processor time for one, in microseconds."""
    began, used, count = time.monotonic(), time.process_time(), 0
    while (passed := time.monotonic() - began) < seconds:
        while count < rate * passed and time.monotonic() - began < seconds:
            file = os.open(f"/mnt/{count % FOLDERS}/{count % FILES}", os.O_WRONLY | os.O_CREAT)
            os.write(file, b"x")
            os.close(file)
            count += 1
        time.sleep(STEP_S)
    return count / seconds, (time.process_time() - used) / count * 1e6 if count else 0


def cpu_s(pid: int) -> float:
    return int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9


def memory_mib(pid: int) -> float:
    return int(re.findall(r"^Pss:\s+(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text(), re.MULTILINE)[0]) / 1024


def measure(rate: int, seconds: float) -> str:
    _, alone_us = write(rate, seconds / 3 if rate else 0.01)
    command = [sys.executable, "-c", OBSERVER, "ledger"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as observer:

        def whole_s() -> int:
            assert observer.stdin and observer.stdout
            print(json.dumps({"units": {"shop.service": []}}), file=observer.stdin, flush=True)
            answer = json.loads(observer.stdout.readline())
            if answer["problem"]:
                sys.exit(answer["problem"])
            return int(answer["whole_s"])

        whole_s()
        before = cpu_s(observer.pid)
        reached, watched_us = write(rate, seconds)
        share = (cpu_s(observer.pid) - before) / seconds
        gaps = "none" if whole_s() >= int(seconds) else "yes"
        memory = memory_mib(observer.pid)
    return f"| {reached:,.0f} | {share:.2%} | {memory:.0f} | {gaps} | {watched_us:.1f} ({alone_us:.1f}) |"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=30)
    parser.add_argument("--rates", type=int, nargs="+", default=[0, 1000, 10_000, 50_000])
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.inside:
        mount = 'mkfs.ext4 -q -N 30000 disk 256M >/dev/null; mount -o loop disk /mnt; exec "$@" --inside'
        again = (sys.executable, Path(__file__).resolve(), *sys.argv[1:])
        with tempfile.TemporaryDirectory() as folder:
            return subprocess.run(["unshare", "--mount", "sh", "-ec", mount, "sh", *again], cwd=folder).returncode
    for number in range(FOLDERS):
        Path("/mnt", str(number)).mkdir()
    write(10 * FILES, 2)
    print("| files a second | share of a core | memory as PSS, MiB | gaps | µs of the writer for a file (alone) |")
    print("|---|---|---|---|---|")
    for rate in options.rates:
        print(measure(rate, options.seconds), flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())

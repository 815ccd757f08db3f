"""Measure what the mirror of an embedded database loses at a crash, and what it costs the application. Needs root.

A source and a spare run without a cluster, over TLS on loopback, and share one disk and the processors with the
application. The application is `counting_databases`, with a flush at each commit.

| figure | method |
|---|---|
| loss | the spare's files change once for each moment. Just before that, a crash would lose the most |
| longest commit | at 20 commits a second, with and without the mirror. It includes each pause |
| speed | commits a second at full speed, with the mirror and without it, in turns |
| CPU | of both ends, at 20 commits a second, and after the application has ended |
"""

import argparse
import bisect
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import pairwise
from pathlib import Path

from messaging.wire import keyring

sys.path.insert(0, str(Path(__file__).parents[1] / "tests/integration/support"))
import counting_databases
from folder_nodes import Node

RATE = 20
LOOK_S, IDLE_S = 0.02, 5.0
CASES = ("wal:50", "journal:50", "wal:1000", "lmdb:50", "leveldb:50")


class Site:
    def __init__(self, stack: ExitStack, kind: str, megabytes: int) -> None:
        self._place, self._kind = Path(stack.enter_context(tempfile.TemporaryDirectory())), kind
        (keys := self._place / "keys").touch(0o600)
        keys.write_text(keyring.generate())
        self._source, self._spare = (Node(self._place, name, keys) for name in "ab")
        for node in (self._source, self._spare):
            stack.callback(node.crash)
        self._alone, self._mirrored = self._place / "alone", self._source.shop / "db"
        for folder in (self._alone, self._mirrored):
            subprocess.run(self._tool("fill", folder, megabytes), check=True, stdout=subprocess.DEVNULL)
        port = self._source.do("lead", 1)
        self._source.do("stores", f"/mnt/shop/db/{counting_databases.HEADS[kind]}")
        self._spare.do("follow", "a", port)
        self._catch_up()

    def at_a_steady_rate(self, seconds: float) -> str:
        with self._writing(self._alone, RATE) as alone:
            time.sleep(seconds / 2)
        with self._writing(self._mirrored, RATE) as commits:
            self._catch_up()
            cpu_s, losses = self._cpu_s(), self._losses(seconds)
            cpu = (self._cpu_s() - cpu_s) / seconds
        longest = (max(end - start for _, start, end in each) * 1000 for each in (commits, alone))
        loss = f"loses {statistics.median(losses):.1f} s, at most {max(losses):.1f} s" if losses else "has no moment"
        return "{}; longest commit {:.0f} ms (alone {:.0f} ms); CPU {:.0%}".format(loss, *longest, cpu)

    def at_full_speed(self, turns: int, turn_s: float) -> str:
        rates = {self._alone: list[float](), self._mirrored: list[float]()}
        for folder in (self._alone, self._mirrored) * turns:
            self._catch_up()
            with self._writing(folder, 0) as commits:
                time.sleep(turn_s)
            rates[folder].append(bisect.bisect([end for _, _, end in commits], commits[0][1] + turn_s) / turn_s)
        alone, mirrored = map(statistics.mean, rates.values())
        ratios = [with_mirror / without for without, with_mirror in zip(*rates.values(), strict=True)]
        spread = f"{min(ratios):.2f} to {max(ratios):.2f} in single turns"
        return f"{mirrored:.0f} of {alone:.0f} commits a second ({mirrored / alone:.2f}; {spread})"

    def idle(self) -> str:
        self._catch_up()
        before = self._cpu_s()
        time.sleep(IDLE_S)
        return f"CPU {(self._cpu_s() - before) / IDLE_S:.1%}"

    def _losses(self, seconds: float) -> list[float]:
        """Return for each moment how old its last write was when the next one had arrived."""
        end, seen = time.time() + seconds, list[tuple[float, float]]()
        while time.time() < end:
            written = self._last_write()
            if written > (seen[-1][0] if seen else 0) and not (self._spare.disk / "state/moment").exists():
                seen.append((written, time.time()))
            time.sleep(LOOK_S)
        began, losses = end - seconds, [*pairwise([*seen, (0, end)])]
        return [arrived - max(written, began) for (written, _), (_, arrived) in losses] if seen[1:] else []

    def _last_write(self) -> float:
        try:
            return max(each.stat().st_mtime for each in (self._spare.shop / "db").iterdir())
        except FileNotFoundError:
            return 0

    @contextmanager
    def _writing(self, folder: Path, rate: int) -> Iterator[list[tuple[float, ...]]]:
        """Yield a list that has number, start and end of each commit afterwards."""
        commits: list[tuple[float, ...]] = []
        with tempfile.TemporaryFile("w+", dir="/dev/shm") as log:
            with subprocess.Popen(self._tool("write", folder, rate), stdout=log) as application:
                try:
                    while not os.fstat(log.fileno()).st_size and application.poll() is None:
                        time.sleep(LOOK_S)
                    yield commits
                    if application.poll() is not None:
                        raise SystemExit("the application has failed")
                finally:
                    application.kill()
            log.seek(0)
            commits += (tuple(map(float, line.split())) for line in log.readlines()[1:-1])

    def _tool(self, verb: str, folder: Path, number: int) -> list[str]:
        return [sys.executable, counting_databases.__file__, verb, self._kind, str(folder), str(number)]

    def _catch_up(self) -> None:
        asked = time.monotonic()
        while not self._source.do("has_moment_after", "b", asked):
            time.sleep(0.1)

    def _cpu_s(self) -> float:
        return float(self._source.do("cpu_s") + self._spare.do("cpu_s"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cases", nargs="*", default=CASES, metavar="KIND:MEGABYTES")
    parser.add_argument("--seconds", type=float, default=20)
    parser.add_argument("--turns", type=int, default=4)
    parser.add_argument("--turn-seconds", type=float, default=4)
    options = parser.parse_args()
    for case in options.cases:
        kind, _, megabytes = case.partition(":")
        with ExitStack() as stack:
            site = Site(stack, kind, int(megabytes))
            steps = {
                f"{RATE} commits a second": lambda site=site: site.at_a_steady_rate(options.seconds),
                "full speed": lambda site=site: site.at_full_speed(options.turns, options.turn_seconds),
                "idle": site.idle,
            }
            for name, step in steps.items():
                print(f"{case}, {name}: {step()} (load {os.getloadavg()[0]:.1f})", flush=True)


if __name__ == "__main__":
    main()

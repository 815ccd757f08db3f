"""Compare how soon a changed file arrives with Vigil and with lsyncd, and what one change costs. Needs root.

Both watch the same folder, so each change is one sample for both. Vigil's source and spare run without a cluster, over
TLS on loopback. lsyncd has `delay = 1` and a local target. CPU time is that of both ends with their rsync processes.

With --moves, measure instead what the number of files adds to a planned move, beside `rsync -an` over the same tree.
A move is the last check, the last transfer, and the beginning of the new term. Before each one, a file is changed
through a hard link outside the folder, which the kernel does not report.

With --memory, measure the largest memory of both ends during a first copy, and of a spare on which all were edited.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from messaging.wire import keyring

sys.path.insert(0, str(Path(__file__).parents[1] / "tests/integration/support"))
from folder_nodes import Node

PER_FOLDER = 100
INTERVAL_S = 2.0
LIMIT_S = 600
LSYNCD = 'sync {{ default.rsync, source = "{}", target = "{}", delay = 1, rsync = {{ archive = true }} }}'


def arrivals(source: Path, copies: list[Path], name: str) -> list[float]:
    (source / name).write_bytes(bytes(4096))
    began, found = time.monotonic(), {}
    while len(found) < len(copies):
        if (passed := time.monotonic() - began) > LIMIT_S:
            raise SystemExit(f"{name} has not arrived")
        found |= {each: passed for each in copies if each not in found and (each / name).exists()}
        time.sleep(0.005)
    time.sleep(max(0, began + INTERVAL_S - time.monotonic()))
    return [found[each] for each in copies]


class Pair:
    def __init__(self, stack: ExitStack, files: int, *, lsyncd: bool = True) -> None:
        place = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (keys := place / "keys").touch(0o600)
        keys.write_text(keyring.generate())
        source, spare = self.nodes = [Node(place, name, keys) for name in "ab"]
        for node in self.nodes:
            stack.callback(node.crash)
        for number in range(files):
            (folder := source.shop / str(number // PER_FOLDER)).mkdir(exist_ok=True)
            (folder / str(number)).write_text(str(number))
        source.crash()  # A keeper finds the files at its start.
        source.boot()
        self.files, self.copies, self._terms = files, [spare.shop], 1
        if lsyncd:
            (place / "lsyncd.conf").write_text(LSYNCD.format(source.shop, place / "lsyncd"))
            command = ["lsyncd", "-nodaemon", place / "lsyncd.conf"]
            stack.callback(stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL)).terminate)
            self.copies.append(place / "lsyncd")
        self._follow(source.do("lead", self._terms))
        self.samples: list[list[float]] = []
        for name in ("first", "second"):
            arrivals(source.shop, self.copies, name)

    def change(self, number: int) -> None:
        before = self._cpu_s()
        self.samples.append([*arrivals(self.nodes[0].shop, self.copies, f"0/new-{number}"), self._cpu_s() - before])

    def move(self) -> tuple[float, float]:
        """Swap the roles. Return the time of that, and of rsync's dry run."""
        source, spare = self.nodes
        os.link(source.shop / "first", outside := source.disk / "outside")
        time.sleep(INTERVAL_S)
        began = time.monotonic()
        subprocess.run(["rsync", "-an", f"{source.shop}/", f"{spare.shop}/"], check=True)
        dry_s, self._terms = time.monotonic() - began, self._terms + 1
        outside.write_text(f"before term {self._terms}")
        began, end = time.monotonic(), source.do("finish")
        while not source.do("has_reached", spare.name, end):
            time.sleep(0.005)
        port = spare.do("lead", self._terms)
        spare.do("health")
        move_s = time.monotonic() - began
        if (spare.shop / "first").read_text() != outside.read_text():
            raise SystemExit("the move has missed a change that the kernel has not reported")
        outside.unlink()
        self.nodes.reverse()
        self._follow(port)
        return move_s, dry_s

    def _follow(self, port: int) -> None:
        source, spare = self.nodes
        spare.do("follow", source.name, port)
        while not source.do("has_reached", spare.name):
            time.sleep(1)

    def _cpu_s(self) -> float:
        return float(sum(node.do("cpu_s") for node in self.nodes))


def compare_moves(sizes: list[int], moves: int) -> None:
    with ExitStack() as stack:
        pairs = [Pair(stack, files, lsyncd=False) for files in (1, *sizes)]
        samples = zip(*([pair.move() for pair in pairs] for _ in range(moves)), strict=True)
        (least_s, _), *medians = ([statistics.median(times) for times in zip(*each, strict=True)] for each in samples)
    print(f"a move with 1 file: {least_s:.2f} s")
    for files, (move_s, dry_s) in zip(sizes, medians, strict=True):
        added_s = move_s - least_s
        print(f"{files} files add {added_s:.2f} s; rsync -an takes {dry_s:.2f} s; ratio {added_s / dry_s:.2f}")


def measure_memory(sizes: list[int]) -> None:
    for files in sizes:
        with ExitStack() as stack:
            nodes = Pair(stack, files, lsyncd=False).nodes
            source, spare = (node.do("peak_mib") for node in nodes)
            print(f"{files} files: source {source:.0f} MiB, spare {spare:.0f} MiB", flush=True)
            nodes[1].crash()
            for file in nodes[1].shop.glob("*/*"):
                file.write_text("edited")
            nodes[1].boot()
            nodes[1].do("health")
            print(f"{files} files, all edited: spare {nodes[1].do('peak_mib'):.0f} MiB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--files", type=int, nargs="+", default=[1000, 100_000])
    parser.add_argument("--changes", type=int, default=20)
    parser.add_argument("--moves", type=int, default=0)
    parser.add_argument("--memory", action="store_true")
    options = parser.parse_args()
    if options.memory:
        measure_memory(options.files)
        return
    if options.moves:
        compare_moves(options.files, options.moves)
        return
    with ExitStack() as stack:
        pairs = [Pair(stack, files) for files in options.files]
        for number in range(options.changes):
            for pair in pairs:
                pair.change(number)
        for pair in pairs:
            ours, theirs, cpu = zip(*pair.samples, strict=True)
            times = (f"{statistics.median(each):.2f} s (at most {max(each):.2f})" for each in (ours, theirs))
            print(pair.files, "files: Vigil {}, lsyncd {},".format(*times), f"CPU {statistics.mean(cpu) * 1000:.0f} ms")


if __name__ == "__main__":
    main()

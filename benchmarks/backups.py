#!/usr/bin/env python3
"""Compares a backup of a service's folder with plain restic, beside an application that commits to SQLite.

Usage: python benchmarks/backups.py FOLDER [--gigabytes 10] [--files 200000]

FOLDER needs room for the data and one repository. Both sides read the same random files into an empty repository, and
then once more without changes. This is a node's own work, without a cluster. It needs root.
"""

import argparse
import os
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from agents.backup import saving
from agents.backup.layout import Kind, Reason, Subject
from agents.backup.repository import Repository
from agents.backup.restic import Restic
from agents.backup.scratch import Scratch

APPLICATION = """
import select, sqlite3, sys, time
database = sqlite3.connect(sys.argv[1], isolation_level=None)
database.executescript("pragma journal_mode = wal; create table if not exists t (x)")
longest = 0
while not select.select([sys.stdin], [], [], 0)[0]:
    began = time.monotonic()
    database.execute("insert into t values (randomblob(200))")
    time.sleep(0.02)
    longest = max(longest, time.monotonic() - began - 0.02)
print(longest)
"""
PER_FOLDER = 200


def fill(folder: Path, size: int, count: int) -> None:
    for number in range(count):
        (inner := folder / str(number // PER_FOLDER)).mkdir(parents=True, exist_ok=True)
        (inner / str(number)).write_bytes(os.urandom(size // count))
    subprocess.run(["sync", "--file-system", folder], check=True)


def processor_s() -> float:
    return sum(sum(resource.getrusage(each)[:2]) for each in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))


def measure(name: str, work: Callable[[], object], data: Path) -> None:
    command = [sys.executable, "-c", APPLICATION, data / "shop.db"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as application:
        began, used_s = time.monotonic(), processor_s()
        work()
        taken_s, used_s = time.monotonic() - began, processor_s() - used_s
        longest_s = float(application.communicate()[0])
    load = os.getloadavg()[0]
    print(
        f"{name}: {taken_s:.1f} s, {used_s:.1f} s of CPU, longest commit {longest_s:.2f} s, load {load:.1f}", flush=True
    )


def compare(top: Path) -> None:
    data, restic = top / "data", Restic(Repository(str(top / "repository"), "password"), top / "cache", "site", "n1")

    def plain() -> None:
        variables = os.environ | restic.repository.variables | {"RESTIC_CACHE_DIR": str(restic.cache)}
        subprocess.run(["restic", "backup", "--quiet", data], env=variables, check=True)

    def vigil() -> None:
        with Scratch(str(top / "scratch")).folder("save", "shop") as work:
            saving.save(Subject("shop", Kind.FILES, [str(data)]), Reason.PERSON, restic, work, str, str)

    for work in (plain, vigil):
        restic.create()
        for turn in ("first", "next"):
            measure(f"{work.__name__}, {turn}", work, data)
        for each in (restic.repository.place, restic.cache):
            shutil.rmtree(each)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--gigabytes", type=float, default=10)
    parser.add_argument("--files", type=int, default=200_000)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=given.folder.resolve()) as name:
        fill(Path(name, "data"), int(given.gigabytes * 1e9), given.files)
        compare(Path(name))


if __name__ == "__main__":
    main()

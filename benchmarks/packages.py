#!/usr/bin/env python3
"""Compares the CPU time of `crm status` between packages.

Usage, as root:

    PYTHONPATH=tests/integration:tests/integration/support:tests python benchmarks/packages.py FIRST.deb OTHER.deb ...

Each package runs a node with ten resources, on a machine with this host's system. The machines take turns, so that
other work affects all alike. The time is that of all processes of Vigil: the command, the warm process and the daemons.
The figures are medians of the rounds.
"""

import argparse
import os
import shutil
import statistics
import tempfile
from pathlib import Path

from systemd_lan import Server, lan

RESOURCES = "property stonith-enabled=false\n" + "".join(f"primitive d{n} ocf:vigil:Dummy\n" for n in range(10))
WAYS = {"on a running node": ("", 50), "without the warm process": ("VIGIL_COLD=1", 3)}
"""The variables of each way, and its calls in a round."""
TIMES = "cat /proc/$$/stat $(sed 's|.*|/proc/&/stat|' /sys/fs/cgroup/systemd/system.slice/vigild.service/cgroup.procs)"


def cpu_ms(server: Server, variables: str, calls: int) -> float:
    """Return the CPU time of one call."""
    loop = f"for call in $(seq {calls}); do {variables} vigil status > /dev/null; done"
    shown = server.run("env", "-i", "PATH=/usr/bin", "sh", "-ec", f"{TIMES} || :; echo; {loop}; {TIMES} || :").stdout
    before, after = (
        sum(int(ticks) for line in part.splitlines() for ticks in line.rpartition(")")[2].split()[11:15])
        for part in shown.split("\n\n")
    )
    return 1000 * (after - before) / os.sysconf("SC_CLK_TCK") / calls


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("packages", nargs="+", type=Path)
    parser.add_argument("--rounds", type=int, default=9)
    options = parser.parse_args()
    addresses = {f"n{number}": f"10.0.0.{number}" for number, _ in enumerate(options.packages, 1)}
    with tempfile.TemporaryDirectory() as folder, lan(Path(folder), addresses) as (servers, _):
        for (name, server), package in zip(servers.items(), options.packages, strict=True):
            shutil.copy(package, server.path("/root/vigil.deb"))
            server.write("/root/resources", RESOURCES)
            server.type("dpkg -i vigil.deb", f"vigil cluster init --name {name} --node {name}={addresses[name]}")
            server.type("vigil --force --wait configure load update resources", "vigil status", "vigil status")
        for way, how in WAYS.items():
            rounds = [[cpu_ms(server, *how) for server in servers.values()] for _ in range(options.rounds)]
            medians = [statistics.median(column) for column in zip(*rounds, strict=True)]
            for package, median in zip(options.packages, medians, strict=True):
                print(f"{way}: {median:.1f} ms, {median / medians[0]:.2f} times the first: {package}")


if __name__ == "__main__":
    main()

"""Counts the commits per second of SQLite with `crm protect --data`, beside the recipe for DRBD and a local disk.

The encrypted volume is also compared with one on a trusted network. It may be at most a fifth slower.

    PYTHONPATH=tests/storage:tests python benchmarks/volume_commits.py [ROUNDS]

As root. All run in the same two machines, in turn, and on the same kind of device. Debian's User-mode Linux has no
WireGuard, so wireguard-go stands in there. VIGIL_RIG_EMULATED=1 takes QEMU, whose kernel has the module.
"""

import random
import statistics
import sys

from drbd_disks import mirrored
from rig import Rig
from rig_stages import booted, clustered, machines
from volume_service import PATIENT

ROUND_S = 1
LEAST_SHARE = 0.8
COMMITS = f"""
import sqlite3, sys, time
database = sqlite3.connect(sys.argv[1] + "/bench.db", isolation_level=None)
database.executescript("pragma journal_mode=wal; pragma synchronous=full; create table if not exists rows (text)")
count, began = 0, time.monotonic()
while (spent := time.monotonic() - began) < {ROUND_S}:
    count += database.execute("insert into rows values (hex(randomblob(100)))").rowcount
print(count / spent)
"""
TRUSTED = "--trusted-network 10.77.2.0/24"
VOLUMES = {
    "device": f"--data-device n1=/dev/vdc --data-device n2=/dev/vdd {TRUSTED}",
    "file": f"--data-size 256M {TRUSTED}",
    "encrypted": "--data-size 256M",
}


def prepare(rig: Rig) -> None:
    rig.each(PATIENT)
    mirrored(rig)
    rig.run("n1", "mkdir /srv/local /srv/recipe && drbdadm primary r0")
    # mkfs gives this small disk blocks of 1 KiB, unlike a real one.
    rig.run("n1", "mkfs.ext4 -qF -b 4096 /dev/drbd0 && mount /dev/drbd0 /srv/recipe")
    for name, room in VOLUMES.items():
        unit = f"cat > /etc/systemd/system/{name}.service && mkdir /srv/{name}"
        rig.each(unit, "[Service]\nExecStart=/bin/sleep infinity\n")
        rig.run("n1", f"systemctl start {name} && crm --force protect {name} --data /srv/{name} {room}")


def measure(rig: Rig, rounds: int) -> None:
    rates: dict[str, list[float]] = {name: [] for name in ("local", "recipe", *VOLUMES)}
    for number in range(rounds):
        for name in random.Random(number).sample(list(rates), len(rates)):
            rates[name].append(float(rig.run("n1", f"python3 - /srv/{name}", COMMITS)))
    for name, found in rates.items():
        ratios = (
            statistics.median(a / b for a, b in zip(found, rates[peer], strict=True)) for peer in ("recipe", "local")
        )
        print(
            "{:9} {:6.0f} commits/s, {:.2f} of the recipe, {:.2f} of a local disk".format(
                name, statistics.median(found), *ratios
            )
        )
    low, middle, high = statistics.quantiles(a / b for a, b in zip(rates["encrypted"], rates["file"], strict=True))
    verdict = "within" if middle >= LEAST_SHARE else "below"
    print(f"encrypted: {middle:.2f} of the trusted file (quartiles {low:.2f} and {high:.2f}), {verdict} {LEAST_SHARE}")


if __name__ == "__main__":
    with machines(booted, clustered, prepare, user_mode=True) as made:
        measure(made, int(sys.argv[1]) if sys.argv[1:] else 31)

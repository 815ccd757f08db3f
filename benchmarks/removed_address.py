#!/usr/bin/env python3
"""Measures how long an address is gone after another program has removed it: under Vigil, and under keepalived.

Usage: python benchmarks/removed_address.py [--runs 9] [--load 0]

A lab's node has one address of each. They are removed in turn. The kernel's events tell when each is back.
Vigil's monitor has the interval of a minute. This needs root.
"""

import argparse
import statistics
import sys

import labs
from crashes import run

from crm.shell.lab import cluster, cpu_load
from crm.shell.lab.layout import SUBNET, Lab, Timers

ADDRESSES = {"keepalived": f"{SUBNET}.120", "vigil": f"{SUBNET}.121"}
CONFIGURATION = f"""\
property stonith-enabled=false
primitive kept ocf:vigil:IPaddr params ip={ADDRESSES["vigil"]} op monitor interval=60s
location here kept inf: n1
"""
KEEPALIVED = f"""\
vrrp_instance kept {{
    interface eth0
    virtual_router_id 51
    virtual_ipaddress {{
        {ADDRESSES["keepalived"]}/24
    }}
}}
"""
REMOVER = """\
import socket, subprocess, sys, time
kernel = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE)
kernel.bind((0, 0x10))
def heard(kind):
    while not ((event := kernel.recv(65536))[4] == kind and socket.inet_aton(sys.argv[1]) in event):
        pass
    return time.monotonic()
subprocess.Popen(["ip", "address", "delete", sys.argv[1] + "/24", "dev", "eth0"])
gone = heard(21)
print(heard(20) - gone)
"""


def gap_s(lab: Lab, address: str) -> float:
    cluster.wait_for(lambda: bool(run(lab, "n1", "ip", "-o", "address", "show", "to", address)), 60, "no address")
    run(lab, "n1", "crm", "cluster", "wait")
    return float(run(lab, "n1", sys.executable, "-ISc", REMOVER, address))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=9)
    cpu_load.add_option(parser)
    options = parser.parse_args()
    labs.own_home()
    lab, _ = cluster.plan("removed", systemd=True, timers=Timers(deadtime_ms=3000))
    cluster.up(lab)
    try:
        cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), 90, "the cluster has not formed")
        labs.configure(lab, CONFIGURATION)
        run(lab, "n1", "tee", "/etc/keepalived/keepalived.conf", text=KEEPALIVED)
        run(lab, "n1", "systemd-run", "keepalived", "--dont-fork")
        with cpu_load.loops(options.load):
            rounds = [{side: gap_s(lab, each) for side, each in ADDRESSES.items()} for _ in range(options.runs)]
    finally:
        cluster.down(lab.name)
    medians = {}
    for side in ADDRESSES:
        gaps = [each[side] for each in rounds]
        medians[side] = statistics.median(gaps)
        print(f"{side}: median {medians[side]:.3f} s, {min(gaps):.3f} to {max(gaps):.3f} s")
    print(f"ratio: {medians['vigil'] / medians['keepalived']:.3f}")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures how long a client waits after a crash: under Vigil, and under systemd's `Restart=always`.

Usage: python benchmarks/crashes.py [--runs 9] [--protect] [--load 0] [--release]

A lab has two nodes with systemd. n1 runs the same application twice, and each needs a second to start. systemd alone
restarts one. The other is a resource behind an address, with a monitor every minute. Each gets SIGKILL in turn. A
client on n2 asks every 5 ms, and reports the time between two answers. This needs root.
"""

import argparse
import statistics
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import earlier
import labs

from crm.shell.lab import cluster, cpu_load
from crm.shell.lab.layout import Lab, Timers

APPLICATION = """\
import os, signal, socket, sys, time
time.sleep(1)
server = socket.create_server(("", int(sys.argv[1])))
while True:
    with server.accept()[0] as client:
        if client.recv(4) == b"kill":
            os.kill(os.getpid(), signal.SIGKILL)
        client.send(b"ok")
"""
CLIENT = """\
import socket, sys, time
def ask(word):
    try:
        with socket.create_connection((sys.argv[1], int(sys.argv[2])), 0.1) as server:
            server.send(word)
            return server.recv(2)
    except OSError:
        return b""
def answered():
    while not ask(b"ping"):
        time.sleep(0.005)
    return time.monotonic()
last = answered()
ask(b"kill")
print(answered() - last)
"""
UNIT = "[Unit]\nStartLimitIntervalSec=0\n[Service]\nRestart=always\nExecStart={python} -IS /etc/application.py {port}\n"
CONFIGURATION = """\
property stonith-enabled=false
primitive address ocf:vigil:IPaddr params ip={address} cidr_netmask={prefix}
primitive shop systemd:by-vigil op monitor interval=60s
group service address shop
location here service inf: n1
"""
PORTS = {"systemd": 8001, "vigil": 8002}


def run(lab: Lab, node: str, *words: str, text: str = "") -> str:
    done = cluster.run(lab, node, list(words), input=text, text=True, capture_output=True, timeout=120)
    if done.returncode:
        raise SystemExit(f"{words[0]} on {node}: {done.stderr}")
    return str(done.stdout)


def install(lab: Lab, *, protect: bool) -> None:
    cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), 90, "the cluster has not formed")
    for node in lab.nodes:
        run(lab, node, "tee", "/etc/application.py", text=APPLICATION)
        for side, port in PORTS.items():
            unit = UNIT.format(python=sys.executable, port=port)
            run(lab, node, "tee", f"/etc/systemd/system/by-{side}.service", text=unit)
        run(lab, node, "systemctl", "daemon-reload")
    run(lab, "n1", "systemctl", "start", "by-systemd")
    labs.configure(lab, CONFIGURATION.splitlines()[0] if protect else CONFIGURATION)
    if protect:
        run(lab, "n1", "systemctl", "start", "by-vigil")
        run(lab, "n1", "bash", "-c", f"until : </dev/tcp/127.0.0.1/{PORTS['vigil']}; do sleep 0.1; done")
        check = f"tcp://127.0.0.1:{PORTS['vigil']}"
        run(lab, "n1", "crm", "--force", "protect", "by-vigil", "--ip", str(lab.service_address), "--check", check)


def gap_s(lab: Lab, port: int) -> float:
    # Without the clean-up, the series would count as a service that keeps crashing.
    run(lab, "n1", "sh", "-c", "crm resource cleanup && crm cluster wait")
    return float(run(lab, "n2", sys.executable, "-ISc", CLIENT, str(lab.service_address), str(port)))


@contextmanager
def prepared(name: str, python: str, *, protect: bool) -> Iterator[Lab]:
    lab, _ = cluster.plan(name, systemd=True, timers=Timers(deadtime_ms=3000), python=python)
    cluster.up(lab)
    try:
        install(lab, protect=protect)
        yield lab
    finally:
        cluster.down(lab.name)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=9)
    parser.add_argument("--protect", action="store_true", help="configure it with crm protect, and with a check")
    cpu_load.add_option(parser)
    earlier.add_option(parser)
    options = parser.parse_args()
    labs.own_home()
    with earlier.pythons(options.release) as pythons, ExitStack() as stack:
        made = {
            name: stack.enter_context(prepared(name, each, protect=options.protect)) for name, each in pythons.items()
        }
        sides = {"systemd": (made[earlier.NOW], PORTS["systemd"])}
        sides |= {name: (lab, PORTS["vigil"]) for name, lab in made.items()}
        with cpu_load.loops(options.load):
            rounds = [{side: gap_s(*place) for side, place in sides.items()} for _ in range(options.runs)]
    gaps = {side: [each[side] for each in rounds] for side in sides}
    for side, values in gaps.items():
        print(f"{side}: median {statistics.median(values):.2f} s, {min(values):.2f} to {max(values):.2f} s")
    print(f"ratio: {statistics.median(gaps[earlier.NOW]) / statistics.median(gaps['systemd']):.2f}")
    if not options.release:
        return 0
    return int(earlier.compare({"crash": gaps[earlier.NOW]}, {"crash": gaps[earlier.EARLIER]}, options.release))


if __name__ == "__main__":
    sys.exit(main())

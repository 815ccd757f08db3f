#!/usr/bin/env python3
"""Measures the cost of one `vigil-remote` while a member starts services on it, without a cluster.

Usage: python benchmarks/remote_machine.py [--machines 5] [--services 5] [--configured 1000] [--profile FILE]

This process acts as the member. It connects to real `vigil-remote` processes on loopback, sends them the outline of the
configuration, and has them probe, start and monitor `ocf:pacemaker:Dummy`. The CPU time is that of each vigil-remote,
from the connection to the last result. `--profile` writes a profile of the first machine for `python -m pstats`.
"""

import argparse
import asyncio
import os
import sys
import tempfile
from pathlib import Path
from typing import Any

from labs import cpu_s
from lxml import etree

from crm.config import credentials
from crm.config.certificates import Authorities, Credentials, Role
from crm.core.controller.messages import Order
from crm.core.controller.transitions.graph import Action, ActionKind, ResourceDefinition
from crm.core.remote_link import channel, frames
from crm.shell.lab.cluster import wait_for
from messaging.wire import keyring

HERE = "127.0.0.1"
FIRST_PORT = 43121
LIMIT_S = 60.0
PROFILED = """
import cProfile, sys, time
from crm.daemon.remote import command, server
profile = cProfile.Profile(time.process_time)
profile.runcall(command.main, sys.argv[2:])
profile.dump_stats(sys.argv[1])
"""


def outline(configured: int) -> str:
    """Return what a member tells remote nodes about its configuration."""
    root = etree.Element("cib")
    resources = etree.SubElement(etree.SubElement(root, "configuration"), "resources")
    for number in range(configured):
        known = {"id": f"d{number}", "class": "ocf", "provider": "pacemaker", "type": "Dummy"}
        etree.SubElement(resources, "primitive", known)
    return etree.tostring(root, encoding="unicode")


def order(number: int, task: str, interval_ms: int = 0, target_rc: int = 0) -> dict[str, Any]:
    name = f"d{number}"
    resource = ResourceDefinition(name, None, "ocf", "pacemaker", "Dummy")
    key = f"{name}_{task}_{interval_ms}"
    meta = {"CRM_meta_timeout": "20000", "CRM_meta_on_node": "r1", "crm_feature_set": "3.19.0"}
    action = Action(1, ActionKind.RESOURCE, task, key, "r1", "r1", "n1", meta, resource, 20_000, interval_ms, target_rc)
    return frames.order(Order(f"1:{key}:{target_rc}:00000000-0000-0000-0000-000000000000", action))


def own_ms(pid: int) -> float:
    """Return the CPU time of a process in ms, which is more exact here than in /proc/PID/stat."""
    return int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1_000_000


async def serve(port: int, name: str, own: Credentials, options: argparse.Namespace, text: str) -> None:
    """Have one machine probe twice as many services as it starts."""
    stream = await channel.connect(HERE, port, name, own, LIMIT_S)
    stream.send({"do": "take", "member": "n1", "resume": False})

    async def results(count: int) -> None:
        while count:
            frame = await stream.receive()
            assert frame is not None, stream.problem
            count -= frame["do"] == "report"

    await stream.receive()
    stream.send({"do": "resources", "xml": text})
    numbers = range(options.services)
    for number in range(2 * options.services):
        stream.send(order(number, "monitor", target_rc=7))
    await results(2 * options.services)
    for number in numbers:
        stream.send(order(number, "start"))
    await results(options.services)
    for number in numbers:
        stream.send(order(number, "monitor", 60_000))
    await results(options.services)
    for _ in range(round(options.idle / frames.PING_S)):
        stream.send({"do": "ping"})
        await asyncio.sleep(frames.PING_S)
    await stream.close()


async def measure(folder: Path, options: argparse.Namespace) -> None:
    authorities = Authorities(keyring.parse(keyring.generate(), "keys"))
    machines = []
    for number in range(options.machines):
        place = folder / str(number)
        place.mkdir()
        credentials.write(place / "remote.pem", authorities.issue(f"r{number}", Role.REMOTE))
        profiled = options.profile and number == 0
        program = ("-c", PROFILED, options.profile) if profiled else ("-m", "crm.daemon.remote")
        port = FIRST_PORT + number
        places = ("--credentials", place / "remote.pem", "--run-dir", place, "--log-file", place / "log")
        words = (*program, *places, "--listen", HERE, "--port", str(port))
        machines.append((await asyncio.create_subprocess_exec(sys.executable, *map(str, words)), port, f"r{number}"))
    try:
        sockets = [folder / str(number) / "crm.sock" for number in range(options.machines)]
        await asyncio.to_thread(wait_for, lambda: all(map(Path.exists, sockets)), LIMIT_S, "vigil-remote does not run")
        await asyncio.sleep(1)
        before = [(own_ms(process.pid), cpu_s([process.pid])[1]) for process, _, _ in machines]
        own = authorities.issue("n1", Role.MEMBER)
        text = outline(options.configured)
        started = sum(os.times()[:2])
        await asyncio.gather(*(serve(port, name, own, options, text) for _, port, name in machines))
        after = [(own_ms(process.pid), cpu_s([process.pid])[1]) for process, _, _ in machines]
    finally:
        for process, _, _ in machines:
            process.terminate()
        await asyncio.gather(*(process.wait() for process, _, _ in machines))
    used = sorted(now[0] - then[0] for now, then in zip(after, before, strict=True))
    agents = sum(now[1] - then[1] for now, then in zip(after, before, strict=True)) * 1000
    each = f"{used[0]:.0f} to {used[-1]:.0f}"
    print(f"vigil-remote: {before[0][0]:.0f} ms of CPU to start, then {sum(used) / len(used):.0f} ms ({each})")
    print(
        f"agents of one machine: {agents / len(used):.0f} ms; the member: "
        f"{(sum(os.times()[:2]) - started) * 1000 / len(used):.0f} ms"
    )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--machines", type=int, default=5)
    parser.add_argument("--services", type=int, default=5)
    parser.add_argument("--configured", type=int, default=1000)
    parser.add_argument(
        "--idle", type=float, default=0, help="seconds for which the connection then has only heartbeats"
    )
    parser.add_argument("--profile", default="")
    options = parser.parse_args()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    with tempfile.TemporaryDirectory(prefix="vr", dir="/tmp") as folder:
        asyncio.run(measure(Path(folder), options))
    return 0


if __name__ == "__main__":
    raise SystemExit(main())

#!/usr/bin/env python3
"""Measures the CPU time of consoles and daemons during a failover, with and without browsers that watch it.

Usage: python benchmarks/watchers.py [--browsers 50] [--seconds 30]

A lab of three nodes runs the demo's configuration. Browsers show the overview of the first node, as small clients that
read the live stream. Then the node that runs the service loses its power. The result is the CPU time (user + system) of
all Vigil processes of the other two nodes, as a share of one core, from the power cut on. The first round is without
browsers.
"""

import argparse
import asyncio
import sys
import time
from pathlib import Path

import aiohttp
import labs
from idle import vigil_processes
from labs import cpu_s

from crm.shell.lab import cluster
from crm.shell.lab.client import ask
from crm.shell.lab.demo import configuration
from crm.shell.lab.layout import Isolation, Lab, TieBreaker

CONSOLE = b"crm.console.command"


def consoles(lab: Lab, nodes: list[str]) -> list[int]:
    """Return the processes that serve browsers. In a lab they run beside the node's own processes."""
    sockets = [str(lab.console_socket(node)).encode() for node in nodes]
    found = []
    for each in Path("/proc").iterdir():
        if each.name.isdigit():
            try:
                command = (each / "cmdline").read_bytes()
            except OSError:
                continue
            if CONSOLE in command and any(path in command for path in sockets):
                found.append(int(each.name))
    return found


def _run(lab: Lab, *words: str) -> str:
    return str(cluster.run(lab, "n1", list(words), text=True, capture_output=True).stdout)


async def watch(lab: Lab, session: aiohttp.ClientSession, browsers: int, heard: list[int]) -> list[asyncio.Task[None]]:
    """Open the overview of the first node in so many browsers. `heard` counts what they get."""
    link = _run(lab, "crm", "console").split()[0]
    form = {"token": link.partition("#")[2]}
    async with session.post("http://127.0.0.1/login", data=form, headers={"accept": "application/json"}) as answer:
        assert answer.status == 200, await answer.text()

    async def browser() -> None:
        async with session.get("http://127.0.0.1/live/", read_bufsize=2**20) as answer:
            assert answer.status == 200
            async for line in answer.content:
                heard[0] += line.startswith((b"event: some", b"event: all"))

    return [asyncio.create_task(browser()) for _ in range(browsers)]


async def round_of(lab: Lab, browsers: int, seconds: float) -> tuple[float, float, int]:
    """Return the share of a core that consoles and daemons took, and the number of updates that browsers got."""
    async with aiohttp.ClientSession(
        connector=aiohttp.UnixConnector(str(lab.console_socket("n1")), limit=0),
        timeout=aiohttp.ClientTimeout(total=None),
        cookie_jar=aiohttp.CookieJar(unsafe=True),
    ) as session:
        return await _round(lab, session, browsers, seconds)


async def _round(lab: Lab, session: aiohttp.ClientSession, browsers: int, seconds: float) -> tuple[float, float, int]:
    heard = [0]
    open_pages = await watch(lab, session, browsers, heard) if browsers else []
    await asyncio.sleep(10)  # the pages are open, and the cluster rests
    if heard[0] < browsers:
        raise SystemExit(f"only {heard[0]} of {browsers} pages are open")
    lost = _run(lab, "crm_resource", "--resource", "web", "--locate", "--quiet").strip()
    if lost == "n1":  # the node that serves the browsers must survive
        _run(lab, "crm", "resource", "move", "web-service", "n2", "PT1M")
        cluster.wait_for(
            lambda: "n2" in _run(lab, "crm_resource", "--resource", "web", "--locate", "--quiet"),
            60,
            "web has not moved",
        )
        await asyncio.sleep(5)
        lost = "n2"
    others = [node for node in lab.nodes if node != lost]
    served, daemons = consoles(lab, others), [pid for node in others for pid in vigil_processes(lab, node)]
    before, updates, began = (cpu_s(served)[0], cpu_s(daemons)[0]), heard[0], time.monotonic()
    ask(lab, "crash", node=lost)
    await asyncio.sleep(seconds)
    took = time.monotonic() - began
    shares = [100 * (cpu_s(pids)[0] - old) / took for pids, old in zip((served, daemons), before, strict=True)]
    for each in open_pages:
        each.cancel()
    await asyncio.gather(*open_pages, return_exceptions=True)
    ask(lab, "power-on", node=lost)
    cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), 90, "the cluster has not formed again")
    await asyncio.sleep(5)
    return shares[0], shares[1], heard[0] - updates


async def measure(options: argparse.Namespace) -> None:
    labs.own_home()
    lab, _ = cluster.plan(
        "watchers", nodes=3, tie_breaker=TieBreaker.PING, isolation_wanted=Isolation.MACHINE, consoles=True
    )
    cluster.up(lab)
    try:
        cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), 60, "the cluster has not formed")
        command = [sys.executable, "-m", "crm.shell.main", "configure", "load", "update", "-"]
        cluster.run(lab, "n1", command, input=configuration(lab), text=True)
        with cluster.api(lab, "n1") as client:
            client.call("wait", timeout_ms=30_000)
        print(f"{'browsers':>8} {'updates each':>13} {'consoles %':>11} {'daemons %':>10}")
        for browsers in (0, options.browsers):
            served, daemons, updates = await round_of(lab, browsers, options.seconds)
            print(f"{browsers:>8} {updates / max(browsers, 1):>13.1f} {served:>11.1f} {daemons:>10.1f}")
    finally:
        cluster.down(lab.name)


def main() -> None:
    """Read the options and measure."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--browsers", type=int, default=50)
    parser.add_argument("--seconds", type=float, default=30)
    asyncio.run(measure(parser.parse_args()))


if __name__ == "__main__":
    main()

"""Measures the web console with a large cluster: time of the first page, cost of an update, memory, idle work.

    .venv/bin/python benchmarks/console.py [--nodes 32] [--resources 1000] [--browsers 20] [--updates 9]

The daemon is the real API server in front of a made-up CIB. `vigil-console` is the real process. First groups move, and
then resources fail. A failure costs more, because its explanation needs the whole configuration.
"""

import argparse
import asyncio
import hashlib
import os
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import aiohttp
from lxml import etree

from crm.api.server import ApiServer, Call, Hub, Session
from crm.cib import xml
from crm.cib.brief import brief

PAUSE_S = 2.0
IDLE_S = 10.0
ENTRY = (
    '<lrm_resource id="{name}" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="{name}_last_0" '
    'operation_key="{name}_{task}_0" '
    'operation="{task}" transition-key="1:1:{rc}:a" transition-magic="0:{rc};1:1:{rc}:a" call-id="1" rc-code="{rc}" '
    'op-status="0" interval="0"/></lrm_resource>'
)


def cluster(nodes: int, resources: int) -> etree._Element:
    """Return a CIB whose resources run in groups of four, and were probed everywhere."""
    names = [f"r{number}" for number in range(resources)]
    groups = "".join(
        f'<group id="g{first}">'
        + "".join(f'<primitive id="{name}" class="ocf" provider="heartbeat" type="Dummy"/>' for name in names[first : first + 4])  # noqa: E501
        + "</group>"
        for first in range(0, resources, 4)
    )  # fmt: skip
    states = []
    for node in range(1, nodes + 1):
        entries = (
            ENTRY.format(name=name, task="start", rc=0)
            if number // 4 % nodes + 1 == node
            else ENTRY.format(name=name, task="monitor", rc=7)
            for number, name in enumerate(names)
        )
        states.append(
            f'<node_state id="{node}" uname="n{node}" in_ccm="true" crmd="online" join="member" '
            f'expected="member"><lrm id="{node}">'
            f"<lrm_resources>{''.join(entries)}</lrm_resources></lrm></node_state>"
        )
    listed = "".join(f'<node id="{node}" uname="n{node}"/>' for node in range(1, nodes + 1))
    return xml.parse(
        '<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.0" '
        'have-quorum="1"><configuration><crm_config><cluster_property_set id="o">'
        '<nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>'
        f"<nodes>{listed}</nodes><resources>{groups}</resources><constraints/></configuration><status>{''.join(states)}</status></cib>"
    )


def move(document: etree._Element, first: int) -> None:
    """Move the group that begins with this resource to the next node."""
    for number in range(first, first + 4):
        histories = document.findall(f".//lrm_resource[@id='r{number}']")
        entries = [each[0] for each in histories]
        for place, history in enumerate(histories):
            history.append(entries[place - 1])


def fail(document: etree._Element, number: int) -> None:
    """Turn the start of a resource into a failure."""
    for entry in document.iterfind(f".//lrm_resource[@id='r{number}']/lrm_rsc_op[@operation='start']"):
        entry.set("rc-code", "1")


def serve(folder: Path, document: etree._Element) -> tuple[ApiServer, Hub]:
    """Return an API server with the methods that the console calls."""
    server, hub = ApiServer(folder / "crm.sock"), Hub()
    server.sessions = lambda text: Session("root", "1")

    async def start(call: Call) -> Any:
        return {"node": "n1", "credentials": ""}

    async def status(call: Call) -> Any:
        return {"node": "n1", "cluster": "large", "dc": "n1", "quorum": {"quorate": True}, "nodes": []}

    async def short(call: Call) -> Any:
        return {"xml": xml.to_text(brief(document, frozenset(call.params.get("resources") or ())))}

    async def link(call: Call) -> Any:
        return {"token": "x", "node": "n1", "urls": {}}

    for name, handler in (("console.start", start), ("status", status), ("cib.brief", short), ("console.link", link)):
        server.method(name, handler)
    server.subscription("events", hub.serve)
    return server, hub


def cpu_s(pid: int) -> float:
    """Return the CPU time of a process."""
    return sum(int(each.read_text().split()[0]) for each in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def memory_mib(pid: int) -> float:
    """Return the resident memory of a process."""
    facts = Path(f"/proc/{pid}/status").read_text().splitlines()
    return int(next(line for line in facts if "VmRSS" in line).split()[1]) / 1024


async def measure(options: argparse.Namespace) -> None:
    """Open the pages, move resources, and print what it took."""
    document = cluster(options.nodes, options.resources)
    with tempfile.TemporaryDirectory() as name:
        server, hub = serve(Path(name), document)
        await server.start()
        path = f"{name}/console.sock"
        command = [
            sys.executable,
            "-m",
            "crm.console.command",
            "--run-dir",
            name,
            "--socket",
            path,
            "--url",
            "http://c",
        ]
        process = await asyncio.create_subprocess_exec(*command)
        while not os.path.exists(path):  # noqa: ASYNC110, ASYNC240, PTH110
            await asyncio.sleep(0.05)
        cookies = {f"vigil-{hashlib.sha256().hexdigest()[:8]}": f"session.1.1.{b'root'.hex()}-.1"}
        connector = aiohttp.UnixConnector(path, limit=0)
        timeout = aiohttp.ClientTimeout(total=None)
        async with aiohttp.ClientSession(connector=connector, cookies=cookies, timeout=timeout) as session:
            pages, page_costs = [], []
            for _ in range(5):
                began, started = time.perf_counter(), cpu_s(process.pid)
                async with session.get("http://c/") as answer:
                    text = await answer.text()
                pages.append(time.perf_counter() - began)
                page_costs.append(cpu_s(process.pid) - started)
            seen: asyncio.Queue[None] = asyncio.Queue()
            browsers = [asyncio.create_task(watch(session, seen)) for _ in range(options.browsers)]
            await told(seen, options.browsers)
            print(f"{options.nodes} nodes, {options.resources} resources, {options.browsers} browsers")
            report(f"first page ({len(text) / 1024:.0f} KiB)", pages[:1], page_costs[:1])
            report("later pages", pages[1:], page_costs[1:])
            groups = options.resources // 4
            for change, count in ((move, options.updates), (fail, min(options.updates, groups))):
                costs, delays = [], []
                for number in range(count):
                    await asyncio.sleep(PAUSE_S)
                    first = number % groups * 4
                    change(document, first)
                    began, started = time.perf_counter(), cpu_s(process.pid)
                    hub.publish({"event": "action_result", "resource": f"r{first}", "node": "n1"})
                    await told(seen, options.browsers)
                    costs.append(cpu_s(process.pid) - started)
                    delays.append(time.perf_counter() - began)
                report(f"update ({change.__name__})", delays, costs)
            print(f"memory: {memory_mib(process.pid):.0f} MiB")
            for browser in browsers:
                browser.cancel()
            await asyncio.gather(*browsers, return_exceptions=True)
        await measure_idle(process.pid)
        process.terminate()
        await process.wait()
        await server.close()


def report(what: str, times_s: list[float], costs_s: list[float]) -> None:
    """Print the medians."""
    print(f"{what}: {statistics.median(times_s) * 1000:.0f} ms, {statistics.median(costs_s) * 1000:.0f} ms of CPU")


async def measure_idle(pid: int) -> None:
    """Print the work of a console whose browsers have left."""
    await asyncio.sleep(IDLE_S)  # It notices their end with its next message.
    started = cpu_s(pid)
    await asyncio.sleep(IDLE_S)
    print(f"without browsers: {(cpu_s(pid) - started) * 1000:.1f} ms of CPU in {IDLE_S:.0f} s")


async def watch(session: aiohttp.ClientSession, seen: asyncio.Queue[None]) -> None:
    """Read the stream of a browser that shows the overview. Report each change to `seen`."""
    async with session.get("http://c/live/", read_bufsize=2**22) as answer:
        async for line in answer.content:
            if line in (b"event: some\n", b"event: all\n"):
                seen.put_nowait(None)


async def told(seen: asyncio.Queue[None], browsers: int) -> None:
    """Wait until all browsers have received a change."""
    for _ in range(browsers):
        await seen.get()


def main() -> None:
    """Read the options and measure."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default in (("nodes", 32), ("resources", 1000), ("browsers", 20), ("updates", 9)):
        parser.add_argument(f"--{name}", type=int, default=default)
    asyncio.run(measure(parser.parse_args()))


if __name__ == "__main__":
    main()

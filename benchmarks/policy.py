"""Time the policy engine on a large cluster: the first schedule, one with everything running, and both in the daemon's
worker.

The cluster: of the resources two in five are members of groups of four, a few are clones, the rest primitives with a
preferred node; a tenth of the groups is ordered after and placed with a clone. "first" has nothing running and every
resource to be probed on every node; "running" is the same cluster once all that is done. Each figure is the best of
several runs: user and system time of the process (the worker's figures: elapsed), so that other work on the machine
counts little.

    python benchmarks/policy.py --size 32x1000

The members of a group depend on each other, so the work could grow with the square of their number. This times one
group alone, on three nodes, and then a clone of it on eight nodes:

    python benchmarks/policy.py --group 1000
"""

import argparse
import asyncio
import gc
import time
from collections.abc import Callable
from functools import partial

from lxml.etree import _Element

from crm.cib import xml
from crm.daemon.scheduler import worker
from crm.daemon.scheduler.client import PolicyClient
from crm.forecast.rehearsal.fault_simulation import fail
from crm.policy.inject import OperationSpec
from crm.policy.schedule import schedule
from crm.policy.simulate import execute

NOW = 1_700_000_000


def primitive(name: str) -> str:
    return (
        f'<primitive id="{name}" class="ocf" provider="pacemaker" type="Dummy"><operations>'
        f'<op id="{name}-monitor" name="monitor" interval="10s"/></operations></primitive>'
    )


def cluster(nodes: int, resources: int) -> bytes:
    """Return a new cluster with resources and constraints of all kinds."""
    groups, clones = resources // 10, max(2, resources // 250)
    singles = resources - 4 * groups - clones
    parts = [primitive(f"p{i}") for i in range(singles)]
    parts += [group(f"g{i}", [f"g{i}m{k}" for k in range(4)]) for i in range(groups)]
    parts += [f'<clone id="c{i}">{primitive(f"ci{i}")}</clone>' for i in range(clones)]
    limits = [f'<rsc_location id="l{i}" rsc="p{i}" node="node{i % nodes + 1}" score="100"/>' for i in range(singles)]
    for i in range(0, groups, 10):
        limits.append(f'<rsc_order id="o{i}" first="c{i % clones}" then="g{i}"/>')
        limits.append(f'<rsc_colocation id="k{i}" rsc="g{i}" with-rsc="c{i % clones}" score="INFINITY"/>')
    return new_cluster(nodes, "".join(parts), "".join(limits))


def group(name: str, members: list[str]) -> str:
    return f'<group id="{name}">{"".join(map(primitive, members))}</group>'


def new_cluster(nodes: int, resources: str, constraints: str = "") -> bytes:
    """Return a CIB in which all nodes are online, and no resource has a history."""
    numbers = range(1, nodes + 1)
    names = "".join(f'<node id="{n}" uname="node{n}"/>' for n in numbers)
    status = "".join(
        f'<node_state id="{n}" uname="node{n}" in_ccm="true" crmd="online" join="member" expected="member">'
        f'<lrm id="{n}"><lrm_resources/></lrm></node_state>'
        for n in numbers
    )
    return (
        '<cib crm_feature_set="3.20.0" validate-with="pacemaker-4.0" epoch="1" num_updates="0" admin_epoch="0" '
        'have-quorum="1" dc-uuid="1"><configuration><crm_config><cluster_property_set id="o">'
        f'<nvpair id="o1" name="fencing-enabled" '
        f'value="false"/></cluster_property_set></crm_config><nodes>{names}</nodes>'
        f"<resources>{resources}</resources><constraints>{constraints}</constraints></configuration>"
        f"<status>{status}</status></cib>"
    ).encode()


def running(new: bytes) -> bytes:
    """Return the same cluster after everything has started."""
    root = xml.parse(new)
    while not (transition := schedule(root, NOW, masked=False)).idle:
        execute(root, transition, NOW, realistic=True)
    return xml.to_bytes(root)


def with_failure(document: bytes, name: str = "p7") -> bytes:
    """Return the cluster after the monitor of one primitive has failed."""
    root = xml.parse(document)
    entry = next(each for each in root.iter("lrm_rsc_op") if each.get("operation_key") == f"{name}_monitor_10000")
    fail(root, OperationSpec(name, "monitor", 10_000, str(entry.get("on_node")), 1), NOW)
    return xml.to_bytes(root)


def best(runs: int, work: Callable[[], object]) -> float:
    taken = []
    for _ in range(runs):
        gc.collect()
        began = time.process_time()
        work()
        taken.append(time.process_time() - began)
    return min(taken)


def decide(root: _Element) -> None:
    schedule(root, NOW, masked=False).to_xml()


def in_process(name: str, document: bytes, runs: int) -> None:
    root = xml.parse(document, comments=False)

    def explained() -> None:
        schedule(root, NOW, masked=False, explain=True).to_xml()

    figures = {
        "parse": best(runs, lambda: xml.parse(document, comments=False)),
        "schedule": best(runs, partial(decide, root)),
        "schedule, explained": best(runs, explained),
    }
    print(f"{name:8}", *(f"{what} {taken:.3f} s" for what, taken in figures.items()), sep="  ")


def time_group(members: int, runs: int) -> None:
    resources = group("g", [f"p{i}" for i in range(members)])
    for nodes, what in ((3, resources), (8, f'<clone id="c">{resources}</clone>')):
        first = new_cluster(nodes, what)
        later = running(first)
        print(f"{nodes} nodes, {'a clone of ' if nodes == 8 else ''}a group of {members}:")
        for name, document in (("first", first), ("running", later), ("failed", with_failure(later, "p0"))):
            root = xml.parse(document, comments=False)
            print(f"  {name:8}  {best(runs, partial(decide, root)):.2f} s")


async def through_worker(documents: dict[str, bytes]) -> None:
    """Measure what the daemon waits for: the time from the question to the answer."""
    answered: asyncio.Queue[tuple[bytes | None, str]] = asyncio.Queue()
    pid, channel = worker.fork()
    client = PolicyClient(lambda _number, graph, error: answered.put_nowait((graph, error)), pid, channel)
    for number, (name, document) in enumerate(documents.items()):
        began = time.perf_counter()
        client.ask(number, document, NOW)
        graph, error = await answered.get()
        print(f"worker    {name:30}{time.perf_counter() - began:.3f} s{error and ' ' + error}")
        assert graph is not None
        await asyncio.sleep(1)  # garbage is collected after an answer
    await client.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--size", default="32x1000", help="NODESxRESOURCES")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--group", type=int, metavar="MEMBERS", help="time one large group, and a clone of it")
    arguments = parser.parse_args()
    if arguments.group:
        time_group(arguments.group, arguments.runs)
        return
    nodes, resources = map(int, arguments.size.split("x"))
    first = cluster(nodes, resources)
    later = running(first)
    print(f"{arguments.size}: the running cluster's CIB has {len(later) / 2**20:.1f} MiB")
    in_process("first", first, arguments.runs)
    in_process("running", later, arguments.runs)
    asyncio.run(
        through_worker(
            {
                "first": first,
                "everything runs": later,
                "unchanged": later,
                "one node's history changed": later.replace(b'crm-debug-origin="crm_simulate"', b"", 1),
                "unchanged again": later.replace(b'crm-debug-origin="crm_simulate"', b"", 1),
                "everything runs again": later,
                "a monitor has failed": with_failure(later),
            }
        )
    )


if __name__ == "__main__":
    main()

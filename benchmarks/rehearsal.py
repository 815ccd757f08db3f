"""Measures the processor time of `crm rehearse` for growing clusters of several shapes.

Usage: python benchmarks/rehearsal.py [--sizes 100,1000] [--shapes plain,groups] [--compare] [--calls]

Each cluster has three nodes and is idle. The time includes the text of the report, but not the imports. `--compare`
also plays each fault alone, and checks that the answers are equal. That takes minutes from 200 resources on.
`--calls` counts the function calls instead. Their number depends neither on the load nor on the processor's caches.
"""

import argparse
import cProfile
import time
from collections.abc import Callable

from lxml import etree

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar import statements
from crm.forecast.rehearsal import assumed
from crm.forecast.rehearsal.fault_simulation import rest
from crm.forecast.rehearsal.inputs import of_file
from crm.forecast.rehearsal.run import Rehearser, rehearse
from crm.shell.pages.rehearsal import describe

NODES = ("n1", "n2", "n3")
STICKY = "rsc_defaults resource-stickiness=100"


def service(number: int, agent: str = "Dummy") -> str:
    return f"primitive r{number} ocf:vigil:{agent} op monitor interval=10s"


def plain(size: int) -> list[str]:
    return [service(number) for number in range(size)]


def groups(size: int) -> list[str]:
    """Return groups of five. Each starts after a clone, and needs a network that a ping clone watches."""
    lines = [
        *plain(size),
        "primitive base ocf:vigil:Dummy op monitor interval=10s",
        "clone bases base meta interleave=true",
    ]
    lines += [
        "primitive ping ocf:pacemaker:ping params host_list=192.0.2.1 op monitor interval=10s",
        "clone pings ping",
    ]
    for first in range(0, size - 4, 5):
        lines += [
            f"group g{first} {' '.join(f'r{first + each}' for each in range(5))}",
            f"order after{first} Mandatory: bases g{first}",
            f"colocation with{first} inf: g{first} bases",
            f"location net{first} g{first} rule -inf: not_defined pingd or pingd lte 0",
        ]
    return lines


def moving(size: int) -> list[str]:
    return [*plain(size), f"{STICKY} migration-threshold=1"]


def pinned(size: int) -> list[str]:
    """Return resources that may each run on one node only. A third of them is down after a node's death."""
    bans = (f"location at{number} r{number} rule -inf: #uname ne {NODES[number % 3]}" for number in range(size))
    return [*plain(size), *bans]


def databases(size: int) -> list[str]:
    """Return promotable clones, each with an address that follows its primary."""
    lines = [STICKY]
    for number in range(0, size - 1, 2):
        lines += [
            f"{service(number, 'Stateful')} role=Promoted op monitor interval=11s role=Unpromoted",
            service(number + 1),
            f"clone c{number} r{number} meta promotable=true",
            f"colocation with{number} inf: r{number + 1} c{number}:Promoted",
            f"order after{number} Mandatory: c{number}:promote r{number + 1}:start",
        ]
    return lines


SHAPES: dict[str, Callable[[int], list[str]]] = {
    each.__name__: each for each in (plain, groups, moving, pinned, databases)
}


def cluster(lines: list[str]) -> etree._Element:
    nodes = "".join(f'<node id="{number}" uname="{name}"/>' for number, name in enumerate(NODES, 1))
    configuration = Configuration(
        etree.fromstring(
            '<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/>'
            f"<nodes>{nodes}</nodes><resources/><constraints/></configuration><status/></cib>"
        )
    )
    configuration.apply(statements.parse("\n".join(["primitive power stonith:fence_apc_snmp", *lines])), Mode.UPDATE)
    assumed.all_is_well(configuration.root)
    return rest(configuration.root, int(time.time()), frozenset()).cib


def measure(cib: etree._Element, *, compare: bool) -> tuple[float, int]:
    """Return the seconds of processor time, and the number of faults."""
    began = time.process_time()
    question = of_file(cib)
    found = rehearse(question)
    list(describe(found))
    took_s = time.process_time() - began
    if compare:
        alone = Rehearser(question)
        if list(found.results) != [each for number in range(len(alone.faults)) for each in alone.from_first(number)]:
            raise SystemExit("the answers differ from those of single faults")
    return took_s, len(found.results)


def count_calls(cib: etree._Element) -> tuple[float, int]:
    """Return the millions of function calls, and the number of faults."""
    profile = cProfile.Profile()
    _, faults = profile.runcall(measure, cib, compare=False)
    return sum(each.callcount for each in profile.getstats()) / 1e6, faults


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sizes", default="100,1000", help="numbers of resources")
    parser.add_argument("--shapes", default=",".join(SHAPES))
    way = parser.add_mutually_exclusive_group()
    way.add_argument("--compare", action="store_true")
    way.add_argument("--calls", action="store_true")
    given = parser.parse_args()
    print(f"{'shape':<10} {'resources':>9} {'faults':>6} {'M calls' if given.calls else 'CPU s':>7} {'growth':>6}")
    for shape in given.shapes.split(","):
        first = 0.0
        for size in map(int, given.sizes.split(",")):
            cib = cluster(SHAPES[shape](size))
            cost, faults = count_calls(cib) if given.calls else measure(cib, compare=given.compare)
            first = first or cost
            print(f"{shape:<10} {size:>9} {faults:>6} {cost:>7.2f} {cost / first:>6.1f}", flush=True)


if __name__ == "__main__":
    main()

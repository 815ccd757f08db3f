"""Simulates random histories of clusters, and compares each decision with the installed `crm_simulate` of Pacemaker (a
development tool, not a test).

    python tests/properties/compare_with_pacemaker.py --seeds 0-200 --keep /tmp/differing
    python tests/properties/compare_with_pacemaker.py --small --inputs --seeds 0-1000
    python tests/properties/compare_with_pacemaker.py --start ../shared/conformance/random --seeds 0-600
    python tests/properties/compare_with_pacemaker.py --start ../shared/conformance/random --remix --seeds 0-600
    python tests/properties/compare_with_pacemaker.py --reduce /tmp/differing/17-3.xml

A history starts from `RandomCluster(seed)`, or from one of the CIBs of `--start`, which `--remix` gives other
constraints first. After each random event both engines decide on the same CIB; then our decision is simulated. CIBs
with different decisions are kept in `--keep`. `--reduce` takes elements out of such a CIB for as long as the two differ
in the same way, so that the rule behind it can be seen.

The installed version may be older than the one that our engine follows (3.0.2), and its scores of colocated and
promotable resources differ. So decisions are compared only where the scores are the same, unless `--all` is given.
Actions of Pacemaker that would wait forever are left out, too. `--inputs` also compares what each action waits for,
except among instances of one clone, whose order differs between the versions.
"""

import argparse
import copy
import multiprocessing
import os
import random
import re
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from lxml import etree
from lxml.etree import _Element
from random_clusters import RandomCluster
from random_events import Events
from random_remix import Remix

from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.policy.state import effective_now

ORACLE = os.environ.get("CRM_SIMULATE", "/usr/sbin/crm_simulate")
EVENTS = 8
Decisions = Counter[tuple[str, str, str]]


@dataclass(frozen=True)
class How:
    """The options: what is compared, and how a history begins."""

    whatever_scores: bool = False
    inputs: bool = False
    small: bool = False
    remix: bool = False


@dataclass(frozen=True)
class Decided:
    actions: Decisions
    scores: frozenset[str]


def decisions(graph: _Element, with_inputs: bool = False) -> Decisions:
    """Return kind, key and node of the real actions in a graph that can run. `with_inputs` adds what each waits for."""
    synapses = [
        (_key(action), {_key(needed) for trigger in synapse.iter("trigger") for needed in trigger})
        for synapse in graph.iter("synapse")
        for action in synapse.iterfind("action_set/*")
    ]
    done: set[tuple[str, str, str]] = set()
    found: Decisions = Counter()
    while synapses:
        ready = [key for key, inputs in synapses if inputs <= done]
        if not ready:
            break
        if with_inputs:
            found.update(_input(first, then) for then, inputs in synapses if inputs <= done for first in inputs)
        synapses = [(key, inputs) for key, inputs in synapses if not inputs <= done]
        done |= set(ready)
        found.update(key for key in ready if key[0] != "pseudo_event")
    found.pop(_OWN, None)
    return found


_OWN = ("input", "", "")  # one task of several instances of a clone


def _input(first: tuple[str, str, str], then: tuple[str, str, str]) -> tuple[str, str, str]:
    instances = {re.sub(r":\d+(?=_)", "", key) for _, key, _ in (first, then)}
    return _OWN if len(instances) == 1 else ("input", f"{first[1]}@{first[2]} > {then[1]}", then[2])


def _key(action: _Element) -> tuple[str, str, str]:
    return str(action.tag), action.get("operation_key") or "", action.get("on_node") or ""


def _scores(lines: Iterable[str]) -> frozenset[str]:
    """Return the assignment scores, in words that are the same for all versions."""
    return frozenset(
        re.sub("^.*?: |allocation|assignment", "", line).strip()
        for line in lines
        if "score on" in line and "promotion" not in line
    )


def ours(cib: _Element, now: int, with_inputs: bool = False) -> Decided:
    transition = schedule(cib, now, show_scores=True)
    return Decided(
        decisions(etree.fromstring(transition.to_xml().encode()), with_inputs),
        _scores(transition.assignment.score_lines),
    )


def theirs(cib: _Element, now: int, with_inputs: bool = False) -> Decided | None:
    """Return the decision of the installed Pacemaker. None if it gives up."""
    cib = copy.deepcopy(cib)
    cib.set("validate-with", "none")  # older versions do not know today's schema
    for pair in cib.iter("nvpair"):
        pair.set("name", re.sub("^fencing-", "stonith-", pair.get("name") or ""))
    with tempfile.TemporaryDirectory() as folder:
        source, graph = Path(folder, "cib.xml"), Path(folder, "graph.xml")
        source.write_bytes(etree.tostring(cib))
        when = datetime.fromtimestamp(now, UTC).strftime("%Y-%m-%d %H:%M:%SZ")
        text = subprocess.run(
            [ORACLE, "-x", source, "-t", when, "-sS", "-G", graph],
            capture_output=True,
            check=False,
            timeout=900,  # generous, because these tests run with the lowest priority
            text=True,
        ).stdout
        if not graph.exists():
            return None
        return Decided(decisions(etree.fromstring(graph.read_bytes()), with_inputs), _scores(text.splitlines()))


def difference(cib: _Element, now: int, how: How) -> tuple[Decisions, Decisions] | None:
    """Return the actions that only Pacemaker has, and those that only we have. None if they cannot be compared."""
    expected = theirs(cib, now, how.inputs)
    if expected is None:
        return None
    got = ours(cib, now, how.inputs)
    if expected.scores != got.scores and not how.whatever_scores:
        return None
    return expected.actions - got.actions, got.actions - expected.actions


def _life(job: tuple[int, str | None, How]) -> list[tuple[str, bytes, str]]:
    """Return name, CIB and difference for each situation in which the engines differ.

    The last entry counts the comparisons.
    """
    seed, start, how = job
    now = 1_700_000_000
    perturb = None
    if start is None:
        cluster = RandomCluster(seed, small=how.small)
        cib, perturb = cluster.cib, cluster.perturb
    else:
        cib = etree.fromstring(Path(start).read_bytes())
        now = effective_now(cib, None, now)[0]
        source = random.Random(seed)
        perturb = Events(cib, source).happen
        if how.remix:
            Remix(cib, source).run()
    found, compared = [], 0
    for number in range(EVENTS):
        event = perturb(now) if number or start else "start"
        now += 10
        cib.set("execution-date", str(now))
        both = difference(cib, now, how)
        compared += both is not None
        if both is not None and any(both):
            text = f"{event}: theirs {_text(both[0])}; ours {_text(both[1])}"
            found.append((f"{seed}-{number}", etree.tostring(cib), text))
        execute(cib, schedule(cib, now), now, realistic=True)
    return [*found, ("", b"", str(compared))]


def _text(actions: Decisions) -> str:
    return ", ".join(f"{key}@{node}" for _, key, node in sorted(actions)) or "nothing more"


def kind_of(both: tuple[Decisions, Decisions]) -> tuple[frozenset[str], frozenset[str]]:
    """Return the tasks that differ, without their resources."""
    first, second = (
        frozenset(re.sub(r"^.*_([a-z]+(?:_to|_from)?_\d+)$", r"\1", key) if key else tag for tag, key, _ in side)
        for side in both
    )
    return first, second


def reduce(cib: _Element, now: int, how: How) -> _Element:
    """Return a smaller CIB in which the engines still differ in the same way."""
    wanted = difference(cib, now, how)
    assert wanted is not None and any(wanted), "the engines do not differ here"
    kind, smaller = kind_of(wanted), True
    while smaller:
        smaller = False
        for path in _removable(cib):
            trial = copy.deepcopy(cib)
            element = trial.find(path)
            parent = None if element is None else element.getparent()
            if element is None or parent is None:
                continue
            parent.remove(element)
            try:
                both = difference(trial, now, how)
            except Exception:  # a CIB that an engine cannot read is no smaller example
                continue
            if both is not None and kind_of(both) == kind:
                cib, smaller = trial, True
                continue
    return cib


def _removable(cib: _Element) -> Iterator[str]:
    """Return the paths of elements, large ones first.

    The last of each kind comes first, so removals keep the other paths valid.
    """
    tree = etree.ElementTree(cib)
    for query in (
        "status/node_state",
        "configuration/nodes/node",
        "configuration/resources/*",
        "configuration/constraints/*",
        "configuration/resources/*/primitive",
        "configuration/resources/*/*/primitive",
        "status/node_state/lrm/lrm_resources/lrm_resource",
        "configuration/tags",
        "configuration//operations/op",
        "configuration//nvpair",
        "status//nvpair",
        "status//lrm_rsc_op",
        "configuration//meta_attributes",
        "configuration//instance_attributes",
        "configuration//utilization",
        "status/tickets/*",
    ):
        for element in reversed(cib.findall(query)):
            yield tree.getelementpath(element)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seeds", default="0-100", metavar="FIRST-LAST")
    parser.add_argument("--start", type=Path, metavar="DIR", help="lives start from the CIBs in this directory")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="write each CIB in which the engines differ")
    parser.add_argument("--reduce", type=Path, metavar="CIB", help="make this CIB smaller and print it")
    parser.add_argument("--all", action="store_true", help="also where the scores differ")
    parser.add_argument("--inputs", action="store_true", help="also what each action waits for")
    parser.add_argument(
        "--small", action="store_true", help="clusters of few resources, where more situations can be compared"
    )
    parser.add_argument("--remix", action="store_true", help="lives from --start begin with other constraints")
    parser.add_argument("--jobs", type=int, default=2)
    options = parser.parse_args()
    how = How(options.all, options.inputs, options.small, options.remix)
    if options.reduce:
        cib = etree.fromstring(options.reduce.read_bytes())
        now = effective_now(cib, None, 0)[0]
        cib = reduce(cib, now, how)
        both = difference(cib, now, how)
        assert both is not None
        print(etree.tostring(cib, pretty_print=True).decode())
        print(f"theirs: {_text(both[0])}\nours: {_text(both[1])}", file=sys.stderr)
        return 0
    first, _, last = options.seeds.partition("-")
    starts = sorted(map(str, options.start.glob("*.xml"))) if options.start else [None]
    jobs = [(seed, starts[seed % len(starts)], how) for seed in range(int(first), int(last or first) + 1)]
    compared = differing = 0
    with multiprocessing.Pool(options.jobs) as pool:
        for found in pool.imap(_life, jobs):
            compared += int(found.pop()[2])
            differing += len(found)
            for name, text, what in found:
                print(name, what[:400], flush=True)
                if options.keep:
                    options.keep.mkdir(parents=True, exist_ok=True)
                    (options.keep / f"{name}.xml").write_bytes(text)
    print(f"{compared} situations compared, {differing} differ")
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""Compares the policy engine with Pacemaker's recorded answers, at the levels of docs/internals/testing.md.

    python tests/scenarios/conformance_levels.py [FOLDER | FILE.xml]...

A situation is NAME.xml, with Pacemaker's graph in NAME.exp, its scores in NAME.scores and its text in NAME.summary.
"""

import re
import sys
from collections import Counter
from pathlib import Path

from lxml import etree

from crm.policy.conformance import run

RECORDED = Path(__file__).parent / "recorded"
LEVELS = ("decisions", "order", "params", "actions", "edges", "graph", "status", "transition", "summary", "scores")
TIMES = {"date-1": "2005-020", "date-2": "2005-020T12:30", "date-3": "2005-020T11:30", "origin": "2014-05-07 00:28:00"}
"""The times of the situations whose CIB has none, but whose rules need one."""
OF_THE_BUILD = re.compile(r'(?:crm_feature_set|batch-limit)="[^"]*"')

Key = tuple[str, ...]


def differing_levels(situation: Path) -> list[str]:
    """Return the levels at which the two answers differ, the most important one first."""
    wanted = _views(*(situation.with_suffix(kind).read_text("utf-8") for kind in (".exp", ".scores", ".summary")))
    decided = _views(*run(str(situation), TIMES.get(situation.stem)))
    return [level for level in LEVELS if decided[level] != wanted[level]]


def _views(graph: str, scores: str, summary: str) -> dict[str, object]:
    """Return the part of an answer that each level compares."""
    graph = OF_THE_BUILD.sub("", graph)
    actions, real = Counter[Key](), Counter[Key]()
    inputs: dict[Key, set[Key]] = {}
    parameters = {}
    for action in etree.fromstring(graph.encode()).iterfind("synapse/action_set/*"):
        key = _key(action)
        actions[key] += 1
        inputs.setdefault(key, set()).update(map(_key, action.iterfind("../../inputs/trigger/*")))
        if action.tag != "pseudo_event":
            real[key] += 1
            parameters[key] = [dict(each.items()) for each in action.iterfind("attributes")]
    parts = re.split(r"(?m)^(\S.*):$", summary)
    sections = dict(zip(parts[1::2], map(_lines, parts[2::2]), strict=True))
    return {
        "decisions": real,
        "order": (real, {key: _before(key, inputs) & real.keys() for key in real}),
        "params": (real, parameters),
        "actions": actions,
        "edges": (actions, inputs),
        "graph": graph.split(),
        "status": (sections.get("Current cluster status"), sections.get("Revised Cluster Status")),
        "transition": sections.get("Transition Summary"),
        "summary": _lines(summary),
        "scores": sorted(_lines(scores)),
    }


def _key(action: etree._Element) -> Key:
    return action.tag, action.get("operation_key", ""), action.get("on_node", "")


def _before(action: Key, inputs: dict[Key, set[Key]]) -> set[Key]:
    """Return what an action waits for, directly or through other actions."""
    found, waiting = set[Key](), [action]
    while waiting:
        new = inputs.get(waiting.pop(), set()) - found
        found |= new
        waiting += new
    return found


def _lines(text: str) -> list[str]:
    return [line.rstrip() for line in text.splitlines() if line.strip()]


def main(paths: list[Path]) -> None:
    """Print the situations that differ, and the number of equal ones at each level."""
    for path in paths:
        situations = [path] if path.is_file() else sorted(path.glob("*.xml"))
        if not situations:
            sys.exit(f"{path}: expected a file NAME.xml, or a folder with such files")
        found = {each.stem: levels for each in situations if (levels := differing_levels(each))}
        for name, levels in found.items():
            sys.stdout.write(f"{name}: {' '.join(levels)}\n")
        for level in LEVELS:
            equal = len(situations) - sum(level in each for each in found.values())
            sys.stdout.write(f"{level:<11}{equal} of {len(situations)}\n")


if __name__ == "__main__":
    main([Path(each) for each in sys.argv[1:]] or [RECORDED])

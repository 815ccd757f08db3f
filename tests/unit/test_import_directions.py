"""Imports go one way (docs/internals/architecture.md). This test holds the allowed directions.

Every import statement counts, also inside functions. Imports for type checkers only (`if TYPE_CHECKING`) may not point
to a higher layer either: a type that a lower layer needs belongs there. Within a layer such imports may form a cycle,
since two types can name each other. The search for cycles ignores them.
"""

from __future__ import annotations

import ast
import re
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]

REVIEW = (
    "crm.editing.review",
    "crm.commands.review",
    "crm.commands.apply",
    "crm.commands.departure",
    "crm.commands.problems",
    "crm.commands.outcome",
)
"""What judges a command. It rehearses, so it lies above the status, whose remedies are commands."""
CLIENT = ("crm.commands", "crm.verbs.status", "crm.health", *REVIEW)
FOR_ALL = {"agents.conditions.obstacle", "crm.releases", "crm.version", "agents.known", "agents.drbd_events"}
"""Plain data that every part may read."""

# part -> the parts of ours that it may import (itself always)
ALLOWED: dict[str, set[str]] = {
    "agents.dataclass_cache": set(),
    "agents.output": set(),
    "agents.syscalls": set(),
    "agents.weight": {"agents.syscalls"},
    "messaging.log_limit": set(),
    "messaging": {"agents.dataclass_cache", "agents.output", "agents.syscalls", "messaging.log_limit"},
    "agents.durations": set(),
    "agents.known": set(),
    "agents.drbd_events": set(),
    "agents.conditions.obstacle": set(),
    "agents.inspections": {
        *("agents", "agents.application", "agents.application.facts", "agents.folders"),
        *("agents.preparation", "agents.preparation.job"),
    },
    "crm.conditions": {"agents", "agents.durations", "crm.cib", "crm.policy"},
    "crm.fitness": {"agents", "crm.cib", "crm.policy"},
    "agents.exit_codes": set(),
    "agents.replicated.record": set(),
    "agents.postgresql.shared": set(),
    "agents.replicated.sight": set(),
    "agents.replicated": {"agents", "agents.replicated.record", "agents.replicated.sight", "agents.weight", "crm.api"},
    "agents.folders.words": set(),
    "agents.folders": {
        *("agents", "agents.folders.words", "agents.replicated", "agents.replicated.record", "agents.syscalls"),
        "crm.api",
    },
    "agents.mariadb": {"agents", "agents.replicated", "agents.replicated.record", "agents.replicated.sight"},
    "agents.postgresql": {
        *("agents", "agents.durations", "agents.replicated"),
        *("agents.replicated.record", "agents.postgresql.shared", "agents.replicated.sight"),
    },
    "agents.routing.model": set(),
    "agents.routing": {"agents", "agents.routing.model", "crm.api"},
    "agents.application.facts": set(),
    "agents.application": {
        *("agents", "agents.application.facts", "agents.folders"),
        *("agents.preparation", "agents.preparation.job"),
    },
    "agents.volumes.facts": {"agents.application.facts"},
    "agents.volumes": {
        *("agents", "agents.application", "agents.application.facts", "agents.preparation", "agents.preparation.job"),
        *("agents.replicated", "agents.syscalls", "agents.volumes.facts"),
    },
    "agents.preparation.job": set(),
    "agents.preparation": {
        "agents.mariadb",
        "agents",
        "agents.postgresql",
        "agents.replicated",
        "agents.syscalls",
        "agents.preparation.job",
    },
    "agents.shipped.replication": {"agents", "agents.preparation", "agents.preparation.job"},
    "agents": {"agents.durations", "agents.exit_codes", "agents.syscalls", "agents.weight"},
    "fencing.poison": {"agents.output", "messaging", "messaging.log_limit"},
    "fencing.cluster": {"agents", "fencing", "crm.cib", "crm.controller", "crm.policy"},
    "fencing": {"agents", "agents.durations"},
    "crm.resolved": set(),
    "crm.version": set(),
    "crm.releases": set(),
    "crm.manual": set(),
    "crm.config": {"agents.output", "crm.resolved", "messaging"},
    "crm.certificates": {"messaging"},
    "crm.credentials": {"messaging", "crm.certificates"},
    "crm.gateway.proto": set(),
    "crm.gateway.faults": {"crm.api", "crm.gateway.proto"},
    "crm.gateway": {
        "messaging.log_limit",
        *CLIENT,
        *(
            "crm.gateway.proto",
            "crm.gateway.faults",
            "crm.api",
            "crm.certificates",
            "crm.cib",
            "crm.editing",
            "crm.events",
            "crm.verbs",
        ),
    },
    "crm.fence_setup": {
        "crm.work",
        *(*CLIENT, "crm.api", "crm.config", "crm.editing", "crm.verbs"),
        *("agents", "fencing", "fencing.cluster", "fencing.poison", "messaging"),
    },
    "crm.console": {
        "crm.work",
        "crm.manual",
        "crm.fence_setup",
        "messaging.log_limit",
        *("crm.drill", "crm.protect", "crm.wizards"),
        *CLIENT,
        *("crm.api", "crm.cib", "crm.editing", "crm.events", "crm.policy", "crm.rehearsal", "crm.verbs"),
        *("crm.why", "agents", "agents.durations"),
    },
    "crm.client": {"crm.api", "crm.certificates", "crm.credentials", "crm.gateway.proto", "crm.gateway.faults"},
    "crm.cib": {"agents.durations"},
    "crm.events": set(),
    "crm.availability": {"agents.replicated.record", "crm.cib", "crm.controller", "crm.events", "crm.policy"},
    "crm.warm": {"agents.dataclass_cache", "agents.output", "agents.weight"},
    "crm.alerts": {
        "agents.exit_codes",
        "crm.availability",
        "crm.cib",
        "crm.events",
        "crm.policy",
        "crm.verbs",
        "crm.verbs.status",
        "crm.health",
    },
    "crm.metrics": {"crm.cib", "crm.policy", "crm.verbs", "crm.verbs.status", "crm.health"},
    "crm.policy": {
        "agents.routing.model",
        "crm.cib",
        "agents.folders.words",
        "agents.replicated.record",
        "agents.durations",
        "agents.exit_codes",
    },
    "crm.health": {"crm.verbs.status"},
    "crm.interlock": set(),
    "crm.rehearsal": {
        "crm.fitness",
        "crm.cib",
        "crm.controller",
        "crm.policy",
        "crm.verbs",
        "crm.verbs.status",
        "crm.health",
        "messaging",
    },
    "crm.controller": {"crm.attributes", "crm.cib", "crm.policy", "crm.events", "crm.interlock", "messaging"},
    "crm.executor": {"crm.cib", "agents", "agents.syscalls"},
    "crm.attributes": {"crm.cib"},
    "crm.api": {"crm.cib"},
    "crm.remote.link": {"agents", "agents.syscalls", "crm.api", "crm.certificates", "crm.controller", "messaging"},
    "crm.remote": {
        "agents.weight",
        *("agents.dataclass_cache", "crm.remote.link", "crm.api", "crm.certificates", "crm.credentials"),
        *("crm.cib", "crm.controller", "crm.daemon", "crm.executor"),
        *("agents", "messaging"),
    },
    "crm.node_steps": {"agents", "agents.application.facts", "agents.volumes.facts", "crm.api"},
    "crm.daemon": {
        *("crm.conditions", "crm.fitness", "crm.health"),
        "crm.node_steps",
        "agents.application.facts",
        "agents.preparation.job",
        "crm.availability",
        *("agents.dataclass_cache", "agents.syscalls", "agents.weight"),
        *("crm.certificates", "crm.credentials", "crm.remote.link", "crm.resolved", "crm.version"),
        *("messaging", "agents", "fencing", "crm.config", "crm.cib", "crm.policy"),
        *("crm.controller", "crm.executor", "crm.attributes", "crm.api", "crm.events", "crm.alerts", "crm.metrics"),
        "crm.interlock",
        "fencing.cluster",
        "crm.warm",
    },
    "crm.simulator": {
        *(*CLIENT, "crm.editing", "crm.fitness", "crm.rehearsal", "crm.verbs"),
        *("messaging", "agents", "fencing", "crm.config", "crm.cib", "crm.policy"),
        *(
            "crm.remote",
            "crm.remote.link",
            "crm.daemon",
            "crm.controller",
            "crm.executor",
            "crm.attributes",
            "crm.api",
            "crm.events",
            "crm.alerts",
            "crm.metrics",
            "crm.interlock",
            "fencing.cluster",
        ),
    },
    "crm.lab": {
        "agents.syscalls",
        "crm.certificates",
        "crm.credentials",
        "crm.api",
        "crm.cib",
        "crm.config",
        "crm.resolved",
        "messaging",
    },
    "crm.verbs.status": {
        "crm.health",
        "agents.folders.words",
        "agents.replicated.record",
        "agents.routing.model",
        *("crm.commands", "crm.verbs", "crm.api", "crm.cib", "crm.controller", "crm.events", "crm.policy"),
        *("crm.availability", "crm.config", "agents", "agents.durations", "fencing", "fencing.cluster", "messaging"),
    },
    "crm.verbs": {
        *("agents.replicated.record", "agents.postgresql.shared", "agents.replicated.sight"),
        *("crm.availability", "crm.events"),
        *("crm.api", "crm.cib", "crm.policy", "crm.config", "crm.controller", "fencing.cluster"),
        *("messaging", "agents", "agents.durations", "fencing", "fencing.poison"),
    },
    "crm.why": {
        *("agents", "crm.api", "crm.cib", "crm.commands", "crm.events", "crm.policy", "crm.rehearsal"),
        *("crm.verbs", "crm.verbs.status", "crm.health"),
    },
    "crm.editing.review": {
        *("crm.api", "crm.cib", "crm.editing", "crm.policy", "crm.rehearsal", "crm.verbs"),
        *("agents", "agents.durations", "agents.folders"),
    },
    "crm.editing": {"crm.cib", "crm.policy", "crm.verbs", "agents", "agents.durations"},
    **{part: {"crm.api", "crm.cib", "crm.editing", "crm.policy", "crm.verbs", *CLIENT} for part in REVIEW[1:]},
    "crm.commands": {"crm.api", "crm.cib", "crm.editing", "crm.policy", "crm.verbs"},
    "crm.work": {"agents", "crm.api", "crm.cib", "crm.editing", "crm.verbs"},
    "crm.protect": {
        *("agents.replicated", "agents.volumes.facts", "crm.work"),
        *("agents.folders", "agents.folders.words", "agents.replicated.record"),
        *("agents", "agents.application.facts", "agents.durations", "crm.api", "crm.cib", "crm.editing"),
        *("crm.editing.review", "crm.policy", "crm.rehearsal", "crm.verbs", "crm.wizards"),
    },
    "crm.drill": {
        *(*CLIENT, "agents", "agents.application.facts", "crm.api", "crm.cib", "crm.conditions", "crm.editing"),
        *("crm.policy", "crm.protect", "crm.verbs"),
    },
    "crm.alone": {
        *(*CLIENT, "agents.folders.words", "agents.replicated.record", "crm.api", "crm.availability", "crm.editing"),
        *("crm.policy", "crm.protect", "crm.verbs", "crm.wizards", "crm.work"),
    },
    "crm.keepalived": {
        "agents",
        "agents.durations",
        "agents.preparation",
        "agents.preparation.job",
        "crm.cib",
        "crm.editing",
    },
    "crm.wizards": {
        "crm.work",
        *("agents.replicated", "agents.replicated.record", "agents.preparation.job", "crm.editing.review"),
        *("agents", "agents.routing.model", "crm.commands", "crm.verbs.status", "crm.health"),
        *("crm.api", "crm.cib", "crm.editing", "crm.policy", "crm.verbs"),
    },
    "crm.tools": {
        *CLIENT,
        *("crm.verbs", "crm.editing", "crm.api", "crm.cib", "crm.policy", "crm.config"),
        *("agents", "agents.durations"),
    },
    "crm.node_checks": {
        *("agents", "agents.dataclass_cache", "agents.volumes", "messaging"),
        *("crm.api", "crm.cib", "crm.config", "crm.fence_setup", "crm.verbs"),
    },
    "crm.installation": {"agents", "crm.warm"},
    "crm.shell": {
        "agents.dataclass_cache",
        "crm.work",
        "crm.node_steps",
        *("crm.keepalived", "agents.preparation.job"),
        *("crm.installation", "crm.node_checks"),
        *("crm.alone", "crm.drill"),
        "crm.manual",
        "crm.fence_setup",
        "crm.availability",
        *("crm.protect", "crm.wizards"),
        *CLIENT,
        *(
            "crm.api",
            "crm.certificates",
            "crm.cib",
            "crm.client",
            "crm.credentials",
            "crm.editing",
            "crm.policy",
            "crm.config",
            "crm.events",
            "crm.lab",
            "crm.rehearsal",
            "crm.verbs",
            "crm.why",
            "fencing.poison",
            "messaging",
            "agents",
            "agents.durations",
            "agents.output",
        ),
    },
}


def part_of(module: str) -> str | None:
    """Return the part that a module belongs to, or None for a foreign module."""
    for part in ALLOWED:
        if module == part or module.startswith(part + "."):
            return part
    return None


def modules() -> list[tuple[str, Path]]:
    found = []
    for package in ("messaging", "agents", "fencing", "crm"):
        for path in sorted((ROOT / package).rglob("*.py")):
            name = ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
            found.append((name, path))
    return found


@cache
def statements(path: Path) -> tuple[tuple[ast.Import | ast.ImportFrom, bool], ...]:
    """Return every import of a file, and whether it is for type checkers only (below `if TYPE_CHECKING:`)."""
    found = []
    waiting: list[tuple[ast.AST, bool]] = [(ast.parse(path.read_text(encoding="utf-8")), False)]
    while waiting:
        node, typing_only = waiting.pop()
        if isinstance(node, ast.Import | ast.ImportFrom):
            found.append((node, typing_only))
        elif not isinstance(node, ast.expr):  # no expression holds a statement
            guarded = isinstance(node, ast.If) and isinstance(node.test, ast.Name) and node.test.id == "TYPE_CHECKING"
            waiting += ((below, typing_only or guarded) for below in ast.iter_child_nodes(node))
    return tuple(found)


def imported(module: str, path: Path, *, at_run_time: bool = False) -> set[str]:
    """Return the full names of everything that the module imports."""
    names: set[str] = set()
    package = module if path.name == "__init__.py" else module.rpartition(".")[0]
    for node, typing_only in statements(path):
        if at_run_time and typing_only:
            continue
        if isinstance(node, ast.Import):
            names.update(alias.name for alias in node.names)
            continue
        base = node.module or ""
        if node.level:
            ancestors = package.split(".")[: len(package.split(".")) - node.level + 1]
            base = ".".join([*ancestors, base] if base else ancestors)
        names.update(f"{base}.{alias.name}" for alias in node.names)
    return names


@pytest.mark.parametrize(("module", "path"), modules(), ids=[name for name, _ in modules()])
def test_a_module_imports_only_what_its_layer_may(module: str, path: Path) -> None:
    own = part_of(module)
    if own is None:
        assert module == "crm", f"{module} belongs to no layer: add it to docs/internals/architecture.md and here"
        return
    wrong = {
        name
        for name in imported(module, path)
        if (other := part_of(name)) and other != own and other not in ALLOWED[own] | FOR_ALL
    }
    assert not wrong, f"{module} ({own}) may not import {', '.join(sorted(wrong))}"


def test_no_two_modules_import_each_other_in_a_circle() -> None:
    names = {name for name, _ in modules()}
    graph: dict[str, set[str]] = {}
    for name, path in modules():
        targets = set()
        for full in imported(name, path, at_run_time=True):
            target = full if full in names else full.rpartition(".")[0]
            if target in names and target != name and not name.startswith(target + "."):
                targets.add(target)
        graph[name] = targets
    done: set[str] = set()
    for start in graph:
        trail: list[str] = []
        _walk(start, graph, done, trail)


def _walk(name: str, graph: dict[str, set[str]], done: set[str], trail: list[str]) -> None:
    assert name not in trail, f"imports go in a circle: {' -> '.join([*trail[trail.index(name) :], name])}"
    if name in done:
        return
    for target in sorted(graph[name]):
        _walk(target, graph, done, [*trail, name])
    done.add(name)


def documented() -> dict[str, set[str]]:
    """Return the names in the last column of the tables in architecture.md, for each folder."""
    found = {}
    page = (ROOT / "docs/internals/architecture.md").read_text(encoding="utf-8")
    for folders, last in re.findall(r"(?m)^\| (`[^|]*) \| .* \| ([^|]*) \|$", page.partition("\n## Remote nodes")[0]):
        for folder in re.findall(r"`(.+?)(?:/|\.py)`", folders):
            found[folder.replace("/", ".")] = set(re.findall(r"`([\w.]+)`", last))
    return found


def within(name: str, packages) -> list[str]:
    return [each for each in packages if f"{name}.".startswith(f"{each}.")]


def test_the_table_of_the_architecture_has_each_import() -> None:
    table, lacking = documented(), set()
    for module, path in (each for each in modules() if each[0] != "crm"):
        row = max(within(module, table), key=len)
        known = {row, *table[row], *FOR_ALL}
        lacking |= {
            (row, part_of(each)) for each in imported(module, path) if part_of(each) and not within(each, known)
        }
    assert not lacking

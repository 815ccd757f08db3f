"""The suites, the source folders that each of them tests, and the workloads of `.ci/run`.

An entry of a suite is the beginning of a test's id below `tests/`: a folder, a file, or a test.
"""

from __future__ import annotations

import re
from pathlib import Path

TESTS = Path(__file__).resolve().parent
LONG_S = 100
"""The time that a file with extended tests is taken to need, if it was not measured."""


def _labs(names: str) -> tuple[str, ...]:
    return tuple(f"integration/test_{name}" for name in names.split())


SUITES: dict[str, tuple[str, ...]] = {
    "console": _labs("console"),
    "databases": _labs("postgresql mariadb paf database_ replicated_databases void_database"),
    "folders": (*_labs("folder"), "simulation/test_folder_histories.py"),
    "applications": _labs("applications ordinary_servers"),
    "sites": _labs("data_ silent_faults"),
    "packages": _labs("packages installed ansible closed_ports takeover pacemakers_place"),
    "recipes": _labs("recipes keepalived beside_keepalived director routed_addresses booth two_sites monitoring"),
    "hosting": _labs("hosting other_managers"),
    "labs": ("integration/",),
    "contracts": ("contracts/",),
    "simulations": ("simulation/", "properties/", "scenarios/"),
    "units": ("unit/",),
    "storage": ("storage/",),
    "debian-13": ("debian_13/",),
    "dist": ("portable/",),
}
"""A test belongs to the first suite that has it. `make test-NAME` runs a suite."""
IN_SITES = frozenset(("databases", "folders", "recipes", "hosting", "labs"))
"""The tests of `sites` mix the subjects of these suites. So they guard each source folder that has one of them."""

_ROWS = {
    "labs simulations": "crm/attributes crm/cib crm/controller crm/interlock crm/remote",
    "labs simulations storage": "messaging crm/daemon",
    "labs simulations databases folders storage": "crm/policy/replicas",
    "labs simulations contracts storage": "fencing",
    "labs simulations databases folders": "crm/fitness crm/policy crm/rehearsal crm/verbs",
    "labs simulations console": "crm/commands crm/editing crm/why",
    "labs contracts": "agents/alerts agents/built_in agents/sdk agents/workbench crm/executor crm/tools",
    "labs contracts storage": "crm/tools/dlm_fence.py",
    "labs contracts recipes databases folders hosting storage": "agents agents/ocf agents/shipped",
    "labs console databases folders packages": "crm/shell",
    "labs console databases folders packages storage": "crm/shell/cluster crm/node_checks",
    "labs console folders applications hosting": "agents/application crm/protect",
    "labs console databases folders hosting": "agents/conditions agents/inspections crm/conditions crm/health crm/node_steps crm/work",
    "labs console": "crm/api crm/fence_setup",
    "labs packages": "crm crm/config crm/warm",
    "labs": "crm/alerts crm/alone crm/availability crm/client crm/drill crm/events crm/gateway crm/lab",
    "simulations": "crm/simulator",
    "console": "crm/console crm/manual docs/site",
    "databases": "agents/mariadb agents/postgresql agents/preparation",
    "databases recipes simulations storage": "crm/wizards",
    "databases recipes simulations": "docs/recipes",
    "databases folders": "agents/replicated",
    "folders applications": "agents/folders",
    "hosting": "agents/guests",
    "labs contracts applications hosting storage": "agents/engines agents/upkeep",
    "storage": "agents/volumes crm/protect/data",
    "recipes": "agents/director agents/routing agents/vrrp crm/keepalived crm/metrics",
    "packages debian-13 dist": "install crm/installation pyproject.toml setup.py constraints.txt",
    "packages storage debian-13 dist": "install/system",
    "": ". .ci .github benchmarks docs",
}
FOLDERS = {folder: tuple(names.split()) for names, folders in _ROWS.items() for folder in folders.split()}
"""The suites that test each source folder, besides `units`. A file without a row has that of its nearest folder."""

WORKLOADS = (
    "an address with a web server",
    "systemd units",
    "PostgreSQL",
    "MariaDB",
    "Redis",
    "DRBD",
    "load balancers",
    "an import of keepalived",
    "folders",
    "a packaged application",
    "bundles",
    "libvirt",
    "podman",
    "guests",
    "remote nodes",
    "two sites",
    "corosync",
    "a takeover from Pacemaker",
    "the package",
    "the console",
)
"""Each has one real test in `.ci/run`, with the marker `workload`. For data, it is a crash under a recording client."""


def suite_of(test: str) -> str:
    """Return the suite of a test's id below `tests/`; "" if it has none."""
    return next((name for name, entries in SUITES.items() if test.startswith(entries)), "")


def measured_s() -> dict[Path, int]:
    """Return the times of the slowest files, from the table in docs/internals/testing.md."""
    page = (TESTS.parent / "docs/internals/testing.md").read_text(encoding="utf-8")
    return {TESTS / name: int(time_s) for name, time_s in re.findall(r"(?m)^\| `(\S+\.py)` \| (\d+) \|$", page)}

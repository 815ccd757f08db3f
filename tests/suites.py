"""The suites, the source folders that each of them tests, and the workloads of `.ci/run`.

An entry of a suite is the beginning of a test's id below `tests/`: a folder, a file, or a test.
"""

import re
from pathlib import Path

TESTS = Path(__file__).resolve().parent
LONG_S = 100
"""The time that a file with extended tests is taken to need, if it was not measured."""


SUITES: dict[str, tuple[str, ...]] = {
    "console": ("integration/console/",),
    "databases": ("integration/databases/", "simulation/test_database_histories.py"),
    "folders": ("integration/folders/", "simulation/test_folder_histories.py"),
    "applications": ("integration/applications/",),
    "sites": ("integration/sites/",),
    "packages": ("integration/packages/",),
    "recipes": ("integration/recipes/",),
    "hosting": ("integration/hosting/",),
    "providers": ("integration/providers/",),
    "labs": ("integration/labs/",),
    "contracts": ("contracts/",),
    "simulations": ("simulation/", "properties/", "scenarios/"),
    "units": ("unit/",),
    "storage": ("storage/",),
    "debian-13": ("debian_13/",),
    "systems": ("portable/test_like_",),
    "dist": ("portable/",),
}
"""A test belongs to the first suite that has it. `make test-NAME` runs a suite."""
IN_SITES = frozenset(("databases", "folders", "recipes", "hosting", "labs"))
"""The tests of `sites` mix the subjects of these suites. So they guard each source folder that has one of them."""

_ROWS = {
    "labs simulations": "crm/cib crm/core crm/daemon/remote",
    "labs simulations storage": "messaging crm/daemon",
    "labs simulations databases folders storage": "crm/policy/replicas",
    "labs simulations contracts storage": "fencing crm/core/fencing",
    "labs simulations databases folders": "crm/admin crm/forecast crm/health/node_health crm/health/status crm/policy",
    "labs simulations console": "crm/admin/commands crm/admin/editing crm/forecast/review crm/forecast/why",
    "labs contracts": "agents/alerts agents/sdk crm/core/executor crm/shell/agent_tester crm/shell/tools",
    "labs contracts storage": "crm/shell/tools/dlm_fence.py",
    "labs contracts recipes databases folders hosting storage": "agents agents/ocf agents/runner agents/services",
    "labs contracts recipes databases folders hosting storage simulations": "agents/common",
    "labs console databases folders packages": "crm/shell",
    "labs console databases folders packages storage": "crm/shell/cluster crm/health/self_check",
    "labs console folders applications hosting": "agents/services/units crm/workflows/protect",
    "labs console databases folders hosting": "agents/checks crm/health crm/workflows",
    "labs console": "crm/api crm/workflows/fencing",
    "labs packages": "crm crm/config crm/shell/forkserver",
    "labs": "crm/client crm/core/events crm/daemon/gateway crm/health/alerts crm/health/availability crm/shell/lab",
    "labs storage": "crm/workflows/drill crm/workflows/serve_alone",
    "simulations": "crm/simulator",
    "console": "crm/console crm/admin/manual docs/site",
    "databases": "agents/databases",
    "databases recipes simulations storage": "crm/workflows/wizards",
    "databases recipes simulations": "docs/recipes",
    "databases folders": "agents/keeper",
    "folders applications": "agents/storage/mirror agents/storage/moments",
    "hosting": "agents/services/guests",
    "providers": "agents/providers agents/network/cloud crm/shell/lab/provider docs/recipes/hetzner.md docs/recipes/aws.md",
    "labs contracts applications hosting storage": "agents/runner/containers agents/runner/repair",
    "storage": "agents/storage agents/backup crm/workflows/backup crm/workflows/protect/data",
    "hosting storage": "agents/services/compose crm/workflows/protect/compose",
    "providers labs": "agents/network/names agents/network/probe_port.py crm/workflows/protect/access",
    "recipes": "agents/network crm/health/metrics",
    "labs recipes packages": "crm/workflows/migration",
    "packages debian-13 dist systems": "install crm/shell/installation pyproject.toml setup.py constraints.txt",
    "packages storage debian-13 dist systems": "install/system",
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

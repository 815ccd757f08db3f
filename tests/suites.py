"""The table of suites, and the list of workloads. `parts.py` applies them.

An entry is the beginning of a test's id below `tests/`: a folder, a file, or a test.
"""

from __future__ import annotations


def _labs(names: str) -> tuple[str, ...]:
    return tuple(f"integration/test_{name}" for name in names.split())


SUITES: dict[str, tuple[str, ...]] = {
    "console": _labs("console"),
    "databases": _labs("postgresql mariadb database_layouts paf data_faults database_wizards replicated_databases"),
    "packages": _labs("packages installed ansible closed_ports takeover pacemakers_place"),
    "recipes": _labs("recipes keepalived beside_keepalived director routed_addresses booth two_sites monitoring"),
    "hosting": _labs("hosting"),
    "labs": ("integration/",),
    "contracts": ("contracts/",),
    "simulations": ("simulation/", "properties/", "scenarios/"),
    "units": ("unit/",),
    "storage": ("storage/",),
    "debian-13": ("debian_13/",),
    "dist": ("portable/",),
}
"""A test belongs to the first suite that has it. `make test-NAME` runs a suite."""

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

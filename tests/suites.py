"""The table of suites, and of the tests that `.ci/run` leaves to `make test-all`. `parts.py` applies it.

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

EXTENDED: tuple[str, ...] = (
    "storage/",
    "debian_13/",
    "portable/",
    "simulation/test_cluster_named_seeds.py",
    "integration/test_lab_health_alerts.py::test_long_day",
    *_labs("console_daily console_forms console_database console_protect console_manual"),
    *(f"integration/test_protect.py::test_{each}" for each in ("a_return", "a_hang", "linked", "a_node", "long")),
    *_labs("database_wizards replicated_databases paf mariadb_agent database_layouts"),
    "integration/test_keepalived_change_over.py::test_long",
    *_labs("hosting"),
    "integration/test_routed_addresses.py::test_long",
    *_labs("closed_ports"),
    *_labs("folders.py::test_long"),
    *(f"integration/test_folder_transfers.py::test_{each}" for each in ("a", "random", "edits", "what")),
    *_labs("ansible installed pacemakers_place beside_keepalived"),
    *_labs("fencing_setup_ways console_fencing"),
    *(
        f"integration/test_earlier_version.py::test_nodes_are_upgraded_one_by_one_and_the_service_goes_on[{old}"
        for old in ("9a968e5", "ef6e803d")
    ),
)
"""Tests that take long, and whose subject has another test in `.ci/run`. A new test is not extended."""

WORKLOADS: dict[str, str] = {
    "an address with a web server": "integration/test_lab_survival.py::test_a_power_cut_moves_the_service_once",
    "systemd units": "integration/test_lab_systemd.py",
    "PostgreSQL": "integration/test_postgresql_agent.py::test_a_crashed_primary_is_rewound",
    "MariaDB": "integration/test_database_wizards.py::test_mariadb_adopts_the_node_that_has_data",
    "Redis": "integration/test_data_faults.py::test_the_loss_is_found_if_replication_is_asynchronous",
    "DRBD": "storage/test_drbd.py::test_a_power_cut_loses_nothing",
    "load balancers": "integration/test_recipes.py::test_load_balancers_crosswise",
    "an import of keepalived": "integration/test_recipes.py::test_a_classic_setup_of_keepalived",
    "folders": "integration/test_folders.py::test_files_follow_a_switchover",
    "bundles": "integration/test_bundles.py",
    "libvirt": "integration/test_hosting.py::test_the_recipe_for_a_machine",
    "podman": "integration/test_hosting.py::test_the_recipe_for_a_container",
    "guests": "integration/test_guests.py",
    "remote nodes": "integration/test_remote_nodes.py",
    "two sites": "integration/test_booth.py",
    "corosync": "integration/test_corosync.py",
    "a takeover from Pacemaker": "integration/test_takeover.py",
    "the package": "integration/test_packages.py::test_the_web_page_of_the_guide_survives_a_power_cut",
    "the console": "integration/test_console.py::test_the_page_shows_how_a_failed_node_is_replaced",
}
"""One real scenario of each workload. `.ci/run` has these, whatever `EXTENDED` says."""


def suite_of(test: str) -> str:
    """Return the suite of a test's id below `tests/`; "" if it has none."""
    return next((name for name, entries in SUITES.items() if test.startswith(entries)), "")


def is_extended(test: str) -> bool:
    return test.startswith(EXTENDED) and not test.startswith(tuple(WORKLOADS.values()))

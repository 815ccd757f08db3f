"""Daemons and keepers load their modules at their start. A late import could wait for a disk that hangs."""

import ast
import subprocess
import sys
from pathlib import Path

import pytest

from agents import PACKAGES
from agents.common.code_root import CODE_ROOT

PROCESSES = {
    "messaging.__main__": "messaging.daemon.main, messaging.corosync.daemon",
    "messaging.arbiter.command": "",
    "fencing.poison.command": "",
    "crm.daemon.main": "crm.daemon.methods, crm.daemon.node.assembly, crm.daemon.observers.assembly",
    "crm.daemon.scheduler.worker": "crm.daemon.scheduler.incremental, crm.policy.spares",
    "crm.daemon.remote.command": "crm.daemon.remote.server",
    "agents.databases.mariadb.keeper": "",
    "agents.databases.postgresql.keeper": "",
    "agents.storage.mirror.keeper": "",
    "agents.services.compose.keeper": "",
    "agents.services.units.writes.__main__": "",
    "agents.network.names.keeper": "",
    "agents.network.director.agent": "",
    "agents.network.probe_port": "",
    "agents.network.routing.base_agent": "agents.network.routing.address, agents.network.routing.sessions",
    "agents.network.vrrp.agent": "",
}
"""The module that starts each process, and those that its start imports inside a function."""

IMPORTS_IN_FUNCTIONS = {
    # Only the start runs these.
    "agents.common.process.config_option",
    "agents.common.process.logs",
    "agents.common.process.realtime",
    "crm.daemon.base.commands",
    "crm.daemon.main",
    "crm.daemon.remote.command",
    "messaging.__main__",
    # Only other processes run these.
    "agents.runner.host",
    "agents.sdk.contract",
    "crm.cib.compressed",
    "crm.daemon.auth.logins",
    # These are large, and are loaded when the configuration first asks for them.
    "crm.daemon.base.host",  # remote nodes
    "crm.daemon.scheduler.worker",  # metrics, and alerts about the health
    "messaging.links.serial",
    "messaging.tiebreak.kinds",
    "messaging.wire.encryption",
}


def loaded_by(program):
    code = f"{program}\nimport sys\nprint(*sys.modules)"
    return set(subprocess.check_output([sys.executable, "-c", code], text=True).split())


def file_of(module):
    path = Path(CODE_ROOT, *module.split("."))
    return path / "__init__.py" if path.is_dir() else path.with_suffix(".py")


def imported_in_functions(module):
    functions = (
        each for each in ast.walk(ast.parse(file_of(module).read_bytes())) if "FunctionDef" in type(each).__name__
    )
    for node in (node for function in functions for node in ast.walk(function)):
        if isinstance(node, ast.Import):
            yield from (each.name for each in node.names)
        elif isinstance(node, ast.ImportFrom):
            paths = (f"{node.module}.{each.name}" for each in node.names)
            yield from (each if file_of(each).exists() else node.module for each in paths)


@pytest.mark.parametrize("start", PROCESSES)
def test_a_process_has_loaded_all_that_it_may_need(start):
    assert "imports.load_all()" in file_of(start).read_text(encoding="utf-8")
    modules = ", ".join(filter(None, (start, PROCESSES[start])))
    loaded = loaded_by(f"import {modules}\nfrom agents.common.process import imports\nimports.load_all()")
    ours = {each for each in loaded if each.partition(".")[0] in PACKAGES} - IMPORTS_IN_FUNCTIONS
    assert {(module, late) for module in ours for late in imported_in_functions(module) if late not in loaded} == set()


def test_a_lazy_import_is_carried_out_but_a_package_keeps_what_it_only_offers():
    program = "import agents.common.net.requests, crm.config\nfrom agents.common.process import imports"
    assert "http.client" not in loaded_by(program)
    loaded = loaded_by(f"{program}\nimports.load_all()")
    assert "http.client" in loaded
    assert "pydantic" not in loaded


def test_the_lazy_imports_of_vigild_load_nothing_new():
    program = "import crm.daemon.supervisor\nfrom agents.common.process import imports\n"
    assert loaded_by(f"{program}imports.load_all()") == loaded_by(program)

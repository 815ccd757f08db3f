"""The module paths of earlier releases keep working, for `import` and for `python -m`."""

import importlib
import os
import shutil
import subprocess
import sys

import pytest

from agents.common import former_paths
from agents.common.code_root import CODE_ROOT

RELEASED = sorted(
    {name for each in CODE_ROOT.glob("tests/releases/modules/*.txt") for name in each.read_text("utf-8").split()}
)


def python(*words, **options):
    return subprocess.run([sys.executable, *words], capture_output=True, text=True, input="", **options)


def test_each_module_of_the_release_can_be_imported_and_none_is_loaded_twice():
    code = """
import collections, importlib, importlib.util, sys
for name in sys.argv[1:]:
    assert importlib.util.find_spec(name), name
    if not name.endswith(("__main__", "own_checks")):
        importlib.import_module(name)
files = collections.Counter(vars(each).get("__file__") for each in {id(each): each for each in sys.modules.values()}.values())
print([file for file, count in files.items() if file and count > 1])
"""
    ended = python("-c", code, *RELEASED)
    assert (ended.stdout, ended.stderr) == ("[]\n", "")


def test_a_former_module_is_its_successor():
    from agents.folders import shelves
    from crm.verbs import status

    from agents import favour
    from agents.runner import priority
    from agents.storage.mirror import trash

    assert (favour, shelves) == (priority, trash)
    assert importlib.import_module("crm.verbs.status.read").__name__ == "crm.health.status.read"
    assert status.__name__ == "crm.verbs.status"


def test_a_former_package_offers_the_names_of_its_successor():
    from crm.controller.status import Update

    assert Update is importlib.import_module("crm.core.controller.status").Update


def test_each_former_name_leads_to_its_successor():
    def find(entry):
        module, _, name = entry.partition(":")
        return getattr(importlib.import_module(module), name)

    names = {former: present for former, present in former_paths.read_table().items() if ":" in former}
    assert "agents.preparation.job:Obstacle" in names
    assert [former for former, present in names.items() if find(former) is not find(present)] == []


@pytest.mark.parametrize(
    ("package", "name"),
    [
        ("agents.runner", "Runner"),
        ("messaging.daemon", "Daemon"),
        ("messaging.membership", "Membership"),
        ("messaging.quorum", "Wish"),
        ("messaging.watchdog", "Watchdog"),
        ("crm.daemon.node", "Node"),
    ],
)
def test_a_module_that_has_become_a_package_offers_its_names(package, name):
    assert getattr(importlib.import_module(package), name).__module__.startswith(f"{package}.")
    assert not hasattr(importlib.import_module(package), "no_such_name")


def test_present_paths_load_neither_the_table_nor_the_successor_of_a_package():
    code = "import sys; from agents.runner import paths; from messaging.watchdog import core; print(*sys.modules)"
    loaded = python("-c", code).stdout.split()
    assert "agents.runner.paths" in loaded
    assert {"agents.common.former_paths", "agents.runner.core"}.isdisjoint(loaded)


@pytest.mark.parametrize("name", ["crm.no_such", "crm.verbs.no_such", "agents.folders.rules.no_such"])
def test_a_path_that_no_release_had_is_missing(name):
    with pytest.raises(ModuleNotFoundError, match=name):
        importlib.import_module(name)


@pytest.mark.parametrize(
    ("former", "present", "words"),
    [
        ("crm.tools.crm_error", "crm.shell.tools.crm_error", ["108"]),
        ("crm.remote", "crm.daemon.remote", ["--version"]),
        ("agents.inspections", "agents.checks", []),
        ("agents.volumes", "agents.storage.drbd", ["no-step"]),
        ("crm.shell.cluster.own_checks", "crm.health.self_check", []),
    ],
)
def test_a_former_path_runs_as_a_program(former, present, words):
    def outcome(module):
        ended = python("-m", module, *words)
        return ended.returncode, ended.stdout, ended.stderr.splitlines()[-1:]

    assert outcome(former) == outcome(present)
    assert any(outcome(former)[1:])


def test_the_guard_for_docker_that_the_release_has_written_still_runs(tmp_path):
    """The command is that of its unit. An upgrade has left former folders behind, and `install/former` fills some."""
    shutil.copytree(CODE_ROOT / "agents", tmp_path / "agents")
    shutil.copytree(CODE_ROOT / "install/former", tmp_path, dirs_exist_ok=True)
    (tmp_path / "agents/engines/__pycache__").mkdir(parents=True)
    code = (
        "import sys; sys.path.insert(0, sys.argv[1]); import agents.engines.boot as boot; boot.carry_out(sys.argv[2])"
    )
    code += "; import agents.replicated.checks as checks; print(boot.__name__, checks.__name__)"
    ended = python("-I", "-S", "-c", code, os.fspath(tmp_path), "no-such.service")
    assert (ended.stdout, ended.stderr) == ("agents.runner.containers.boot_guard agents.keeper.http_checks\n", "")

"""What a release has offered is still there, and docs/reference/python.md names the public modules."""

import importlib
import inspect
import json
import re
import subprocess
import sys
from functools import reduce
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
RECORDS = ROOT / "tests/releases"
RELEASES = sorted(path.stem for path in RECORDS.glob("*.json"))
RE_EXPORTS = {
    "crm.shell.recipes": "Parameter Recipe every named parse",
    "crm.policy.history.entries": "DONE OPERATIONS PENDING HistoryEntry active_window compare expected_rc is_admitted "
    "is_plain_probe pending_entries read_entry sorted_entries",
}


def offered(release):
    return json.loads((RECORDS / f"{release}.json").read_text(encoding="utf-8"))


def module_of(key):
    return key.partition(":")[0].removesuffix(".py").removesuffix("/__init__").replace("/", ".")


def documented():
    lines = (ROOT / "docs/reference/python.md").read_text(encoding="utf-8").splitlines()
    return {name for line in lines if line.startswith("| `") for name in re.findall(r"`([\w.]+)`", line.split("|")[1])}


def arguments_of(thing):
    thing = getattr(thing, "fget", None) or getattr(thing, "func", None) or getattr(thing, "__func__", thing)
    return list(inspect.signature(thing).parameters)


@pytest.mark.parametrize("module", sorted(documented()))
def test_a_public_module_can_be_imported_and_has_its_former_names(module):
    found = importlib.import_module(module)
    assert [name for name in RE_EXPORTS.get(module, "").split() if not hasattr(found, name)] == []


def test_the_manual_names_each_module_that_a_release_has_offered():
    modules = {module_of(key) for release in RELEASES for key in offered(release)["signatures"]}
    assert modules | set(RE_EXPORTS) <= documented()


@pytest.mark.parametrize("release", RELEASES)
def test_functions_keep_their_names_and_arguments(release):
    gone = []
    for key, before in offered(release)["signatures"].items():
        name = key.partition(":")[2]
        if before is None or name.startswith("_"):
            continue
        thing = reduce(getattr, name.split("."), importlib.import_module(module_of(key)))
        gone += [f"{key} {argument}" for argument in before if argument not in arguments_of(thing)]
    assert gone == []


def test_commands_options_methods_and_settings_stay():
    printed = subprocess.run([sys.executable, RECORDS / "surface.py"], cwd=ROOT, capture_output=True, check=True)
    now = json.loads(printed.stdout)

    def items(surface):
        for part, content in surface.items():
            for key in content if part != "signatures" else ():
                yield part, key
                yield from ((part, key, option) for option in (content[key] if isinstance(content, dict) else ()))

    assert {each for release in RELEASES for each in items(offered(release))} - set(items(now)) == set()

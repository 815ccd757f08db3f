"""The division into `make test` and the rest, tried on a small suite with the real pytest."""

import os
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest
import suites

TESTS = Path(__file__).resolve().parents[1]
SUITE = {
    "unit/test_a.py": """
def test_plain(): pass
@pytest.mark.needs("sh", "/etc/passwd")
def test_present(): pass
@pytest.mark.needs("sh", "no-such-program", "ocf:nobody:Nothing")
def test_missing(): pass
@pytest.mark.needs("../shared/no-such-set", "commit:0123456789ab")
def test_outside(): pass
@pytest.mark.long
def test_long(): pass
""",
    "simulation/test_b.py": """
def test_many_seeds(): pass
@pytest.mark.basic
def test_few_seeds(): pass
""",
    "storage/test_c.py": """
pytestmark = [pytest.mark.extended, pytest.mark.long]
def test_emulated(): pass
@pytest.mark.workload("DRBD")
def test_scenario(): pass
""",
}


def run(folder, *options, require=""):
    for name, text in SUITE.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text("import pytest" + text)
    settings = {"PYTHONPATH": str(TESTS), "VIGIL_TEST_REQUIRE_ALL": require, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-p", "parts", "-rA", *options]
    done = subprocess.run(command, cwd=folder, env=os.environ | settings, capture_output=True, text=True, check=False)
    return done.returncode, set(re.findall(r"^PASSED \S+::test_(\w+)", done.stdout, re.MULTILINE)), done.stdout


@pytest.mark.parametrize("workers", [(), ("-p", "xdist.plugin", "-n", "1")], ids=["alone", "with a worker"])
def test_the_basic_part_says_what_it_has_left_out_and_how_to_run_it(tmp_path, workers):
    code, passed, said = run(tmp_path, "--part", "basic", *workers, require="1")
    assert (code, passed) == (0, {"plain", "few_seeds"}), said
    assert "Long tests: 4. Tests that need more than Python: 3.\n`make test-all` runs them." in said
    assert "Missing here: ../shared/no-such-set, commit:0123456789ab, no-such-program, ocf:nobody:Nothing." in said


@pytest.mark.parametrize(("require", "expected"), [("", 0), ("1", 1)])
def test_the_rest_has_all_other_tests_and_a_missing_need_fails_only_in_ci(tmp_path, require, expected):
    code, passed, said = run(tmp_path, "--part", "rest", require=require)
    assert (code, passed) == (expected, {"present", "long", "many_seeds", "emulated", "scenario"}), said
    assert "needs no-such-program, ocf:nobody:Nothing" in said
    assert require or ".ci/install" in said


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        (("--part", "ci"), {"present", "long", "many_seeds", "scenario"}),
        (("--part", "extended"), {"emulated"}),
        (("--suite", "simulations"), {"few_seeds", "many_seeds"}),
    ],
)
def test_a_part_or_a_suite_runs_its_tests_and_names_its_slowest_files(tmp_path, options, expected):
    code, passed, said = run(tmp_path, *options)
    assert (code, passed) == (0, expected), said
    assert re.search(r"slowest files =+\n +\d+ s  \w+/test_\w.py", said)


def test_each_test_belongs_to_a_suite_that_has_a_target():
    files = [str(path.relative_to(TESTS)) for path in TESTS.rglob("test_*.py")]
    assert {suites.suite_of(file) for file in files} == set(suites.SUITES)
    rules = re.findall(r"^([\w -]+):", (TESTS.parent / "Makefile").read_text(), re.MULTILINE)
    assert {f"test-{name}" for name in suites.SUITES} <= {target for rule in rules for target in rule.split()}


def test_a_test_that_lacks_only_outside_material_is_skipped_aloud_also_in_ci(tmp_path):
    code, _, said = run(tmp_path, "--part", "ci", "-k", "outside", require="1")
    assert code == 0, said
    assert re.search("^SKIPPED .* needs ../shared/no-such-set, commit:0123456789ab", said, re.MULTILINE)
    assert ".ci/install" not in said


def test_each_workload_has_one_scenario():
    files = [path for path in TESTS.rglob("test_*.py") if path != Path(__file__).resolve()]
    marked = [name for path in files for name in re.findall(r'mark\.workload\("(.+?)"\)', path.read_text())]
    assert sorted(marked) == sorted(suites.WORKLOADS)


def test_no_two_files_have_the_same_name():
    """pytest refuses them, but only in a run that collects both."""
    names = Counter(path.name for path in TESTS.rglob("test_*.py"))
    assert [name for name, count in names.items() if count > 1] == []


def test_the_table_of_times_names_files_that_exist():
    assert suites.measured_s()
    assert [file for file in suites.measured_s() if not file.exists()] == []

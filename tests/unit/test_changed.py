"""`make test-changed` finds the suites of a change, and `make help` the targets."""

import re
import subprocess
from pathlib import Path

import changed
import pytest
import suites

ROOT = changed.ROOT


def test_each_folder_has_a_row_and_each_row_a_folder_and_real_suites():
    def below(folder):
        return [each for each in folder.iterdir() if each.is_dir() and any(each.glob("[!_.]*"))]

    parts = [each for top in ("agents", "crm") for each in below(ROOT / top) if each.name != "__pycache__"]
    tops = {"agents", "crm", "fencing", "messaging", "install", "docs", "benchmarks", ".ci", "."}
    tops |= {each.parent.name for each in ROOT.glob("*/__init__.py")}
    assert {str(each.relative_to(ROOT)) for each in parts} | tops <= set(suites.FOLDERS)
    assert [folder for folder in suites.FOLDERS if not (ROOT / folder).exists()] == []
    assert {name for row in suites.FOLDERS.values() for name in row} | {"units", "sites"} == set(suites.SUITES)


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ([], ""),
        (["agents/databases/mariadb/keeper.py"], "databases sites units"),
        (["agents/keeper/rules.py", "crm/console/static/gone.css"], "console databases folders sites units"),
        (["docs/internals/new.md", "LICENSE"], "units"),
        (["pyproject.toml"], "packages units debian-13 systems dist"),
        (["tests/integration/databases/test_mariadb_agent.py"], "databases"),
        (["tests/integration/support/bare_mariadb.py"], "databases"),
        (["tests/integration/support/beside_keepalived/room.py"], "recipes"),
        (["tests/scenarios/differences.toml"], "simulations"),
        (["tests/storage/conftest.py"], "storage"),
    ],
)
def test_a_change_concerns_the_suites_of_its_folders(files, expected):
    assert changed.concerned(files) == expected.split()


@pytest.mark.parametrize(
    ("file", "guard"),
    [
        ("agents/storage/mirror/__init__.py", "integration/sites/test_data_faults.py"),
        ("agents/databases/postgresql/__init__.py", "integration/sites/test_silent_faults.py"),
        ("agents/network/director/__init__.py", "integration/sites/test_silent_faults.py"),
        ("agents/common/shell/keeper.sh", "integration/databases/test_mariadb_agent.py"),
        ("agents/common/linux/dlm.py", "storage/test_gfs2.py"),
        ("crm/policy/replicas/drbd_bans.py", "storage/test_drbd.py"),
        ("messaging/tiebreak/qdisk.py", "storage/test_fencing_by_storage.py"),
        ("crm/workflows/wizards/builtin.py", "properties/test_shipped_goals.py"),
        ("docs/guide/installation.md", "integration/packages/test_packages.py"),
        ("docs/recipes/drbd.md", "storage/test_nfs.py"),
        ("docs/recipes/containers.md", "integration/hosting/test_hosting.py"),
        ("tests/releases/ac50b57.json", "unit/test_public_modules.py"),
    ],
)
def test_a_change_runs_the_test_that_guards_it(file, guard):
    assert (ROOT / file).exists() and (suites.TESTS / guard).exists()
    assert suites.suite_of(guard) in changed.concerned([file])


def test_data_outside_the_suites_concern_the_tests_that_name_their_folder_or_else_all(tmp_path):
    for name, text in {"unit/test_a.py": 'TESTS / "samples"', "storage/test_b.py": "# samples"}.items():
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(text)
    (tmp_path / "unit/.#test_a.py").symlink_to("the lock of an editor")
    assert changed.concerned(["tests/samples/test_1.json"], tmp_path) == ["units"]
    assert changed.concerned(["tests/unknown/1.json"], tmp_path) == ["units", "storage"]


def test_a_helper_concerns_the_tests_that_use_it_through_another_one(tmp_path):
    for name, text in {
        "integration/low.py": "",
        "integration/high.py": "from low import thing",
        "integration/console/test_console.py": "import high",
        "integration/hosting/test_hosting.py": "import lower",
    }.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    assert changed.concerned(["tests/integration/low.py"], tmp_path) == ["console"]


def test_a_change_has_committed_edited_moved_and_new_files(tmp_path):
    script = """
        git init -q; git config user.name t; git config user.email t@example.org
        for name in same committed edited moved; do echo $name > $name; done
        git add .; git commit -qm base; git tag base
        echo 2 > committed; git mv moved 'to ä'; git commit -qam next; echo 2 > edited; touch new
    """
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
    assert sorted(changed.changed_files("base", tmp_path)) == ["committed", "edited", "moved", "new", "to ä"]


def test_help_lists_each_target_that_the_pages_name():
    said = subprocess.check_output(["make", "--no-print-directory", "help"], cwd=ROOT, text=True)
    pages = [ROOT / "README.md", ROOT / "CONTRIBUTING.md", *Path(ROOT, "docs").rglob("*.md")]
    named = {name for page in pages for name in re.findall(r"(?:`|^    )make ([a-z][\w-]+)", page.read_text(), re.M)}
    assert named - set(re.findall(r"^  make ([\w-]+)", said, re.MULTILINE)) == set()

"""Prints the suites that a change concerns:  python tests/changed.py BASE

`make test-changed BASE=COMMIT` runs them. The change is all that differs from that commit, also if it is not committed.
A source file concerns the suites of its folder (`suites.FOLDERS`). A test concerns its own suite, and a helper those
of the tests that import it.
"""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

import suites

ROOT = Path(__file__).resolve().parents[1]
_IMPORT = re.compile(r"^\s*(?:from|import) (\w+)", re.MULTILINE)


def changed_files(base: str, root: Path = ROOT) -> list[str]:
    def listed(*words: str) -> list[str]:
        return subprocess.check_output(["git", *words], cwd=root, text=True).split("\0")[:-1]

    # Without --no-renames, git would not name the folder that a file has left.
    changed = listed("diff", "-z", "--name-only", "--no-renames", f"{base}^{{commit}}", "--")
    return [*changed, *listed("ls-files", "-z", "--others", "--exclude-standard")]


def _names(file: Path) -> set[str]:
    """Return the names by which tests may import a file below tests/: its own, and that of its package."""
    return {file.stem, *file.parts[1:-1]}


def _users(file: Path, tests: Path) -> set[Path]:
    """Return a file below tests/, and all that import it, also through others."""
    imports = {each.relative_to(tests): set(_IMPORT.findall(each.read_text("utf-8"))) for each in tests.rglob("*.py")}
    found, names = {file}, _names(file)
    while more := {each for each, imported in imports.items() if imported & names} - found:
        found |= more
        names = names.union(*map(_names, more))
    return found


def _suites_of_test_file(file: Path, tests: Path) -> set[str]:
    users = [each for each in _users(file, tests) if each.name.startswith("test_")]
    if file.name == "conftest.py" or not users:  # Tests use fixtures and data without an import.
        users = [each.relative_to(tests) for each in tests.joinpath(*file.parts[:-1][:1]).rglob("test_*.py")]
    return {suites.suite_of(str(each)) for each in users}


def concerned(files: Iterable[str], tests: Path = ROOT / "tests") -> list[str]:
    """Return the suites for these paths of the checkout, in the order of `suites.SUITES`."""
    found: set[str] = set()
    for file in map(Path, files):
        if file.parts[0] == "tests":
            found |= _suites_of_test_file(file.relative_to("tests"), tests)
        else:
            row = next(str(folder) for folder in file.parents if str(folder) in suites.FOLDERS)
            found |= {"units", *suites.FOLDERS[row]}
    return [name for name in suites.SUITES if name in found]


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("expected a commit, as in: make test-changed BASE=main")
    try:
        sys.stdout.write(" ".join(concerned(changed_files(sys.argv[1]))) + "\n")
    except subprocess.CalledProcessError:
        sys.exit(f"BASE is {sys.argv[1]!r}; expected a commit of this checkout")

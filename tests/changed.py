"""Prints the suites that a change concerns:  python tests/changed.py BASE

`make test-changed BASE=COMMIT` runs them. The change is all that differs from that commit, also if it is not committed.
A source file concerns the suites of its folder (`suites.FOLDERS`). A test concerns its own suite, and a helper those
of the tests that import it. A page also concerns the tests that name it, because they type its commands.
"""

import os
import re
import subprocess
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path

import suites

ROOT = Path(__file__).resolve().parents[1]
_IMPORT = re.compile(r"^\s*(?:from|import) (\w+)", re.MULTILINE)


def changed_files(base: str, root: Path = ROOT) -> list[str]:
    def listed(*words: str) -> list[str]:
        return os.fsdecode(subprocess.check_output(["git", *words], cwd=root)).split("\0")[:-1]

    # Without --no-renames, git would not name the folder that a file has left.
    changed = listed("diff", "-z", "--name-only", "--no-renames", f"{base}^{{commit}}", "--")
    return [*changed, *listed("ls-files", "-z", "--others", "--exclude-standard")]


def _names(file: Path) -> set[str]:
    """Return the names by which tests may import a file below tests/: its own, and that of its package."""
    return {file.stem, *file.parts[1:-1]}


def _users(files: set[Path], imports: Mapping[Path, set[str]]) -> set[Path]:
    """Return the tests among these files below tests/, and all that import one of them, also through others."""
    found = set(files)
    while True:
        names = set().union(*map(_names, found))
        more = {each for each, imported in imports.items() if imported & names} - found
        if not more:
            return {each for each in found if each.match("test_*.py")}
        found |= more


def _naming(name: str, texts: Mapping[Path, str]) -> set[Path]:
    """Return the files that have this name as a part of a path."""
    part = re.compile(f'["/]{re.escape(name)}["/]')
    return {each for each, text in texts.items() if name in text and part.search(text)}


def _tests_of_test_file(file: Path, texts: Mapping[Path, str], imports: Mapping[Path, set[str]]) -> set[Path]:
    if file.name != "conftest.py" and (users := _users({file}, imports)):
        return users
    # Tests use fixtures and data without an import. If nothing shows which tests do, each of them may.
    every = {each for each in texts if each.match("test_*.py")}
    top = Path(*file.parts[:-1][:1])
    return {each for each in every if each.is_relative_to(top)} or _users(_naming(top.name, texts), imports) or every


def _suites_of_source(file: Path) -> set[str]:
    row = next(suites.FOLDERS[str(each)] for each in (file, *file.parents) if str(each) in suites.FOLDERS)
    return {"units", *row, *(["sites"] if suites.IN_SITES.intersection(row) else [])}


def concerned(files: Iterable[str], tests: Path = ROOT / "tests") -> list[str]:
    """Return the suites for these paths of the checkout, in the order of `suites.SUITES`."""
    modules = filter(Path.is_file, tests.rglob("*.py"))  # An editor's lock is a link to nowhere.
    texts = {each.relative_to(tests): each.read_text("utf-8", "replace") for each in modules}
    imports = {each: set(_IMPORT.findall(text)) for each, text in texts.items()}
    found: set[str] = set()
    users: set[Path] = set()
    for file in map(Path, files):
        if file.parts[0] == "tests":
            users |= _tests_of_test_file(file.relative_to("tests"), texts, imports)
        else:
            found |= _suites_of_source(file)
        if file.suffix == ".md":
            users |= _users(_naming(file.name, texts), imports)
    found |= {suites.suite_of(str(each)) for each in users}
    return [name for name in suites.SUITES if name in found]


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("expected a commit, as in: make test-changed BASE=main")
    if not (ROOT / ".git").exists():
        sys.exit(f"{ROOT} has no git history; expected a clone. `make help` lists the suites")
    try:
        sys.stdout.write(" ".join(concerned(changed_files(sys.argv[1]))) + "\n")
    except subprocess.CalledProcessError:
        sys.exit(f"BASE is {sys.argv[1]!r}; expected a commit of this checkout")

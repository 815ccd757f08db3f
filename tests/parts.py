"""A plugin of pytest that divides the tests into parts and suites, and says what a run has left out.

The part `basic` is `make test`: the tests that declare no needs and do not take long. `.ci/run` adds the part `ci`, and
`make test-all` the part `extended`: the tests with that marker, unless they are the scenario of a workload. `rest`
means both. The division does not depend on the machine, so that runs on different machines together cover every test.

A test whose needs are missing is skipped. Where VIGIL_TEST_REQUIRE_ALL is set (`.ci/run`), a skipped test is a failure,
unless it lacks only what is outside the checkout.
"""

import os
import textwrap
from collections import Counter
from collections.abc import Generator
from pathlib import Path
from typing import Any

import needs
import pytest
import suites

LONG_FOLDERS = frozenset(("contracts", "integration", "properties", "simulation"))
"""The tests in these folders count as `long`, unless they are marked as `basic`."""
PARTS = {"basic": {"basic"}, "ci": {"ci"}, "extended": {"extended"}, "rest": {"ci", "extended"}}
SLOWEST_FILES = 40
_LEFT_OUT = pytest.StashKey[list[list[str]]]()
"""The needs of each test that `--part basic` has left out."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", choices=PARTS, help="run only this part of the tests (tests/parts.py)")
    parser.addoption("--suite", choices=suites.SUITES, help="run only this suite (tests/suites.py)")


def pytest_configure(config: pytest.Config) -> None:
    for marker in (
        "needs(*what): programs, agents, paths or capabilities besides Python (tests/needs.py)",
        "long: takes much processor time, so `make test` leaves it out",
        "extended: takes long, and its subject has another test in `.ci/run`, which leaves it out",
        "workload(name): the scenario of a workload (tests/suites.py); `.ci/run` has it, even if its file is extended",
        "basic: `make test` runs it, although its folder has long tests",
    ):
        config.addinivalue_line("markers", marker)


def needs_of(item: pytest.Item) -> list[str]:
    return sorted({need for marker in item.iter_markers("needs") for need in marker.args})


def missing_for(item: pytest.Item) -> list[str]:
    return [need for need in needs_of(item) if not needs.has(need)]


def _has_long_tests(folder: Path) -> bool:
    return folder.name in LONG_FOLDERS or folder.parent.name == "integration"


def part_of(item: pytest.Item) -> str:
    in_long_folder = _has_long_tests(item.path.parent) and not item.get_closest_marker("basic")
    if item.get_closest_marker("extended") and not item.get_closest_marker("workload"):
        return "extended"
    return "ci" if in_long_folder or item.get_closest_marker("long") or needs_of(item) else "basic"


def _name(item: pytest.Item) -> str:
    return item.nodeid.removeprefix("tests/")


def _put_longest_first(items: list[pytest.Item]) -> None:
    """Order the files so that all workers end together. The tests of a file, and all short files, keep their order."""
    extended = {item.path: suites.LONG_S for item in items if part_of(item) == "extended"}
    seconds = extended | suites.measured_s()
    items.sort(key=lambda item: -seconds.get(item.path, 0))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    part, suite = config.getoption("part"), config.getoption("suite")

    def is_wanted(item: pytest.Item) -> bool:
        return (not part or part_of(item) in PARTS[part]) and (not suite or suites.suite_of(_name(item)) == suite)

    if part or suite:
        others = [item for item in items if not is_wanted(item)]
        items[:] = filter(is_wanted, items)
        config.hook.pytest_deselected(items=others)
        if part == "basic":
            config.stash[_LEFT_OUT] = [needs_of(item) for item in others]
            getattr(config, "workeroutput", {})["left_out"] = config.stash[_LEFT_OUT]
    _put_longest_first(items)
    for item in items:
        if missing := missing_for(item):
            item.add_marker(pytest.mark.skip(reason=f"needs {', '.join(missing)}"))


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    """With pytest-xdist only the workers collect. Each of them has left out the same tests."""
    node.config.stash[_LEFT_OUT] = getattr(node, "workeroutput", {}).get("left_out", [])


def _is_required(item: pytest.Item) -> bool:
    missing = missing_for(item)
    is_excused = missing and all(need.startswith(needs.OUTSIDE) for need in missing)
    return bool(os.environ.get("VIGIL_TEST_REQUIRE_ALL")) and not is_excused


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.skipped and not hasattr(report, "wasxfail") and _is_required(item):
        report.outcome = "failed"
        report.longrepr = f"{item.nodeid}: skipped, but everything is required here: {report.longrepr}"
    return report


def _show_slowest_files(terminalreporter: pytest.TerminalReporter) -> None:
    seconds: Counter[str] = Counter()
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                seconds[report.nodeid.partition("::")[0]] += report.duration
    terminalreporter.section("slowest files")
    for file, spent in seconds.most_common(SLOWEST_FILES):
        terminalreporter.line(f"{spent:6.0f} s  {file}")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if config.getoption("suite") or config.getoption("part") not in (None, "basic"):
        _show_slowest_files(terminalreporter)
    lines = []
    left_out = config.stash.get(_LEFT_OUT, [])
    if left_out:
        needy = sum(map(bool, left_out))
        lines.append(f"Long tests: {len(left_out) - needy}. Tests that need more than Python: {needy}.")
        lines.append("`make test-all` runs them.")
    if missing := sorted({need for each in left_out for need in each if not needs.has(need)}):
        lines += textwrap.wrap(f"Missing here: {', '.join(missing)}.", 118, break_on_hyphens=False)
    skipped = [report.longrepr[2].partition("needs ")[2] for report in terminalreporter.stats.get("skipped", [])]
    lacking = [*missing, *(need for reason in skipped for need in reason.split(", "))]
    if any(not need.startswith(needs.OUTSIDE) for need in lacking):
        lines.append("On Debian 12, `sudo .ci/install` installs the programs and agents. Then run the tests as root.")
    if lines:
        terminalreporter.section("left out")
        terminalreporter.line("\n".join(lines))

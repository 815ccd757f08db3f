"""Vigil's commands do what Debian's Pacemaker does, except for the table of differences in the manual."""

import functools
import gzip
import re
import subprocess
from collections import defaultdict
from importlib import import_module
from pathlib import Path

import pytest
from side_by_side import HERE, PACEMAKER, Call, Outcome, calls_of, differences, play, run_vigil

from crm.shell.tools.command import COMMON

MANUAL = HERE.parents[2] / "docs/reference/tools.md"
SCRIPTS = sorted(HERE.glob("*.calls"))
NEED_A_CLUSTER = {
    "attrd_updater": "*",
    "cibsecret": "*",
    "crm_node": "*",
    "crm_report": "*",
    "crm_failcount": "delete",
    "crm_mon": "daemonize pid-file external-agent external-recipient watch-fencing",
    "crm_resource": "cleanup refresh operation interval fail restart wait",
    "crmadmin": "status pacemakerd dc_lookup timeout ipc-name",
    "pacemakerd": "foreground pid-file shutdown standby",
    "stonith_admin": "*",
}
"""Options that do not work on a file. For these, the test only shows that Vigil has them."""
EVERYWHERE = {"version", "verbose", "output-as", "output-to", "text-fancy"}
TOOLS = sorted({*NEED_A_CLUSTER, *(call.words[0] for script in SCRIPTS for call in calls_of(script))})
_OPTION = re.compile(r"^ {0,2}(?:-(\S), )?--([a-z][\w-]+)(=?)", re.MULTILINE)


def table() -> dict[str, set[str]]:
    """Return the kinds of differences of each row, by its first cell."""
    section = MANUAL.read_text().partition("## Differences from Pacemaker")[2]
    rows = [line.replace("`", "").strip("| ").split(" | ") for line in section.splitlines() if line.startswith("| ")]
    found = {name: set(kinds.split(", ")) for name, kinds, _ in rows[1:]}
    assert len(found) == len(rows) - 1, "two rows have the same name"
    return found


@functools.cache
def options_of(tool: str) -> set[tuple[str, str, str]]:
    """Return the options in Pacemaker's help and man page: letter, name, and `=` if it takes a value."""

    def said(option: str) -> str:
        environment = {"PATH": "/usr/sbin:/usr/bin", "LC_ALL": "C"}
        ran = subprocess.run([PACEMAKER / tool, option], env=environment, capture_output=True, text=True, check=False)
        return ran.stdout + ran.stderr

    text = said("--help")
    text += said("--help-all") if "--help-all" in text else ""
    for page in Path("/usr/share/man/man8").glob(f"{tool}.8.gz"):  # Minimal installations have no man pages.
        headings = re.findall(r"^\.[TH]P\n(.*\n)", gzip.decompress(page.read_bytes()).decode(), re.MULTILINE)
        text += re.sub(r"\\f.|\\", "", "".join(headings))
    return {each for each in _OPTION.findall(text) if not each[1].startswith("help")}


@pytest.mark.needs("/usr/sbin/crm_mon", "/usr/sbin/fence_virsh", "ocf:pacemaker:Dummy")
@pytest.mark.timeout(1200)
def test_the_differences_are_exactly_those_of_the_manual(tmp_path: Path) -> None:
    found: dict[str, set[str]] = defaultdict(set)
    surprises = []
    for script in SCRIPTS:
        for call, different in play(script, tmp_path):
            if call.row and different:
                found[call.row].update(different)
            elif call.row or different:
                details = [f"{kind} (- Pacemaker, + Vigil):\n{text}" for kind, text in different.items()]
                surprises += [f"{script.name}: {call.line}", *(details or ["does not differ any more"])]
    assert not surprises, "\n".join(surprises)
    assert found == table()


def test_each_row_of_the_manual_has_a_call() -> None:
    assert {call.row for script in SCRIPTS for call in calls_of(script)} - {""} == set(table())


@pytest.mark.needs("/usr/sbin/crm_mon")
@pytest.mark.parametrize("tool", TOOLS)
def test_each_option_of_pacemaker_exists_and_is_compared(tool: str, tmp_path: Path) -> None:
    theirs = options_of(tool)
    assert theirs or tool == "crm_master", "the help was not understood"
    if tool == "crm_simulate":
        shown = run_vigil(Call.parse("crm_simulate --help"), {}, tmp_path).out
        rows = re.findall(r"^  (?:-(\S)(?: \w+)?, )?--([\w-]+)( \S)?", shown, re.MULTILINE)
    else:
        rows = [row[:3] for row in (*import_module(f"crm.shell.tools.{tool}").TABLE, *COMMON) if isinstance(row, tuple)]
    for short, name, value in theirs:
        assert any(name == row[1] and short in row[0] and (row[2] or not value) for row in rows), f"--{name} is missing"
    calls = [call.words for script in SCRIPTS for call in calls_of(script) if call.words[0] == tool]
    used = {word[2:].partition("=")[0] for words in calls for word in words if word.startswith("--")}
    if (left_out := NEED_A_CLUSTER.get(tool, "")) != "*":
        assert {name for _, name, _ in theirs} - used - EVERYWHERE == set(left_out.split())


@pytest.mark.parametrize(
    ("code", "out", "file", "kinds"),
    [
        (0, '<a c="2"  b="1" epoch="7"/>', b'<group>\n<primitive id="a"/><primitive id="b"/></group>', []),
        (4, "", b'<group><primitive id="a"/><primitive id="b"/></group>', ["4 for 0"]),
        (0, '<a b="1"/>', b'<group><primitive id="b"/><primitive id="a"/></group>', ["effect", "XML"]),
    ],
)
def test_the_comparison_ignores_only_the_form(code: int, out: str, file: bytes, kinds: list[str]) -> None:
    before = {"cib.xml": b'<group><primitive id="a"/><primitive id="b"/></group>'}
    theirs = Outcome(0, '<a b="1" c="2"/>', "", before)
    assert list(differences(before, theirs, Outcome(code, out, "", {"cib.xml": file}))) == kinds

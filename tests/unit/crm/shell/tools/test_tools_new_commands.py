"""crm_diff, crm_ticket, crm_rule, crm_error, iso8601, pacemakerd and crm_report: their main jobs, compared with
Pacemaker's commands where possible.
"""

import os
import re
import subprocess
import sys
import tarfile
import time
from pathlib import Path

import pytest
from test_tools_like_pacemaker import run_theirs, theirs
from tools_cib import CIB, Bench, configuration_of, on_a_file

from crm.admin.verbs.report import unpack

bench = on_a_file
beside = theirs

TICKETS = [
    ["-l"],
    ["-t T -g"],
    ["-t T -g -f", "-t T -G granted", "-t T -r", "-t T -s", "-t T -a", "-t T -r -f", "-l"],
    ["-t T -S owner -v me", "-t T -G owner", "-t T -D owner", "-t T -G owner", "-t T -G owner -d nobody"],
    ["-t T -g -f", "-t T -C", "-t T -C -f", "-q"],
    ["-c", "-q", "-g", "-t T", "-t T -S x", "-w"],
    # Recorded from booth 1.2: a site without a ticket, a grant, a revocation, and the query after a restart of booth.
    [
        "-t service-site -q",
        "-t service-site -g --force -S owner --attr-value=1529975977 -S expires --attr-value=1798104117 -S term --attr-value=6 "
        "-S booth-cfg-name --attr-value=booth",
        "-t service-site -G owner --quiet",
        "-t service-site -r --force -S owner --attr-value=-1 -S expires --attr-value=1798104102 -S term --attr-value=5 "
        "-S booth-cfg-name --attr-value=booth",
        "-t service-site -G owner --quiet",
        "-t service-site -G granted --quiet",
    ],
    # A grant and the attributes of a ticket manager in one call.
    [
        "-t T -g --force -S owner -v 1234 -S term -v 7 -S booth-cfg-name -v sites",
        *(
            "-t T -G owner --quiet",
            "-t T -G term",
            "-t T -S term -v 8 -r --force",
            "-t T -G term",
            "-t T -G granted",
            "-l",
        ),
        *(
            "-t T -S a -v 1 -v 2",
            "-t T -S a -S b -v 3",
            "-t T -G b",
            "-t T -G a",
            "-t T -D owner -D term",
            "-t T -G term",
        ),
    ],
]
TIMES = [
    *("-d 2019-09-24", "-d 2019-040 -O", "-d 2019-W05-2 -W", "-d 2019-09-24T10:00 -S", "-d 2019-09-24 -s"),
    *("-p 2005-040/2005-043", "-p 2005-040/P3D", "-p x", "-D PT90M", "-D x", "-d foo", "-d epoch"),
    "-d 2019-09-24 -E x",
    *("-D PT-90S", "-D P-1H", "-D P-1Y2M", "-D P-2D", "-d 2014-01-31 -D P-1M", "-p 2014-01-10/P-1D"),
    *("-d 2014-01-01 -D P-1D -E 2014-01-01", "-d 2014-01-01 -D P1D -E x"),
    *("-d 2025-01-31 -D P1M", "-d 2024-02-29 -D P1Y2M3DT4H5M6S", "-d 2019-09-24 -D P2W -W"),
    *(
        "-p 2024-01-31/P1M",
        "-p P1M/2024-03-31",
        "-p P-3Y38W/2000-06-22",
        "-p 2024-02-29/P1Y -O",
        "-D PT0S",
        "-D P1YT1S",
    ),
]
ERRORS = ["5", "-X 105 64", "-n 5 201", "-r 5", "-r -- -1005", "-X -l -n", "-n -r 0", "999"]


@pytest.mark.parametrize("calls", TICKETS, ids=lambda calls: calls[0])
@pytest.mark.needs("/usr/sbin/cibadmin")
def test_tickets_as_pacemaker_has_them(bench: Bench, beside: Path, calls: list[str]) -> None:
    for path in (bench.path, beside):
        ticket = '<constraints><rsc_ticket id="t" rsc="d1" ticket="T" loss-policy="stop"/></constraints>'
        path.write_text(CIB.replace("<constraints/>", ticket))
    for call in calls:
        expected = run_theirs(f"crm_ticket {call}", beside)
        ran = bench.run("crm_ticket", *call.split())
        assert ran.code == expected.returncode, call
        moment = r"last-granted='[^']*'"
        assert re.sub(moment, "", ran.out).split() == re.sub(moment, "", expected.stdout).split(), call


@pytest.mark.parametrize("call", TIMES)
@pytest.mark.needs("/usr/sbin/cibadmin")
def test_times_as_pacemaker_reads_them(bench: Bench, beside: Path, call: str) -> None:
    expected = run_theirs(f"iso8601 {call}", beside)
    ran = bench.run("iso8601", *call.split())
    assert (ran.code, ran.out) == (expected.returncode, expected.stdout)


@pytest.mark.needs("/usr/sbin/cibadmin")
def test_times_without_an_offset_are_shown_in_the_local_time_zone(
    bench: Bench, beside: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TZ", "Asia/Kolkata")
    time.tzset()
    try:
        for words in (["-d", "2024-05-31T10:00", "-L"], ["-d", "2024-05-31T10:00", "-D", "P1M"]):
            ran = bench.run("iso8601", *words)
            assert ran.out == run_theirs(f"iso8601 {' '.join(words)}", beside).stdout
            assert "10:00:00 +05:30" in ran.out
    finally:
        monkeypatch.undo()
        time.tzset()


@pytest.mark.parametrize("call", ERRORS)
@pytest.mark.needs("/usr/sbin/cibadmin")
def test_errors_as_pacemaker_calls_them(bench: Bench, beside: Path, call: str) -> None:
    expected = run_theirs(f"crm_error {call}", beside)
    ran = bench.run("crm_error", *call.split())
    assert (ran.code, ran.out) == (expected.returncode, expected.stdout)


@pytest.mark.parametrize("rule", ["past", "future", "now", "who", "years", "over", "nope"])
@pytest.mark.needs("/usr/sbin/cibadmin")
def test_rules_as_pacemaker_judges_them(bench: Bench, beside: Path, rule: str) -> None:
    texts = {
        "past": '<date_expression id="e1" operation="lt" end="2020-01-01"/>',
        "future": '<date_expression id="e2" operation="gt" start="2099-01-01"/>',
        "now": '<date_expression id="e3" operation="in_range" start="2020-01-01" end="2099-01-01"/>',
        "who": '<expression id="e4" attribute="#uname" operation="eq" value="n1"/>',
        "years": '<date_expression id="e5" operation="date_spec"><date_spec id="s5" years="2010-2090"/></date_expression>',
        "over": '<date_expression id="e6" operation="date_spec"><date_spec id="s6" years="2010-2012"/></date_expression>',
    }
    found = "".join(
        f'<rsc_location id="l-{name}" rsc="d1"><rule id="{name}" score="1">{text}</rule></rsc_location>'
        for name, text in texts.items()
    )
    for path in (bench.path, beside):
        path.write_text(CIB.replace("<constraints/>", f"<constraints>{found}</constraints>"))
    expected = run_theirs(f"crm_rule -c -r {rule}", beside)
    ran = bench.run("crm_rule", "-c", "-r", rule)
    assert (ran.code, ran.out, ran.err) == (expected.returncode, expected.stdout, expected.stderr)


def test_a_difference_becomes_a_patch_that_reproduces_it(bench: Bench, tmp_path: Path) -> None:
    old, new = tmp_path / "old.xml", tmp_path / "new.xml"
    old.write_text(CIB)
    new.write_text(CIB.replace('value="x"', 'value="y"').replace('epoch="5"', 'epoch="9"').replace("<group id", "<group description='a' id"))  # fmt: skip
    assert bench.run("crm_diff", "-o", str(old), "-n", str(old)) == (same := bench.run("crm_diff", "-o", str(old), "-n", str(old)))  # fmt: skip
    assert (same.code, same.out) == (0, "")
    ran = bench.run("crm_diff", "--no-version", "-o", str(old), "-n", str(new))
    assert ran.code == 1
    assert "<version>" not in ran.out and "epoch" not in ran.out
    patch = tmp_path / "patch.xml"
    patch.write_text(ran.out)
    assert bench.run("cibadmin", "--patch", "-x", str(patch)).code == 0
    assert configuration_of(bench.path.read_text()) == configuration_of(new.read_text())
    full = bench.run("crm_diff", "-o", str(old), "-n", str(new))
    patch.write_text(full.out)
    applied = bench.run("crm_diff", "-o", str(old), "-p", str(patch))
    assert configuration_of(applied.out) == configuration_of(new.read_text())
    assert bench.run("crm_diff", "-o", "/nowhere", "-n", str(new)).code == 65
    assert bench.run("crm_diff", "-c", "-u", "-o", str(old), "-n", str(new)).code == 64


@pytest.mark.needs("/usr/sbin/cibadmin")
def test_pacemakers_commands_apply_our_patch(bench: Bench, beside: Path, tmp_path: Path) -> None:
    new = tmp_path / "new.xml"
    new.write_text(CIB.replace('value="x"', 'value="y"'))
    patch = tmp_path / "patch.xml"
    patch.write_text(bench.run("crm_diff", "-u", "-o", str(bench.path), "-n", str(new)).out)
    assert run_theirs(f"cibadmin --patch -x {patch}", beside).returncode == 0
    assert configuration_of(beside.read_text()) == configuration_of(new.read_text())


def test_replacing_a_section_from_a_whole_cib_takes_only_that_section(bench: Bench, tmp_path: Path) -> None:
    whole = tmp_path / "whole.xml"
    whole.write_bytes(b"\xef\xbb\xbf" + CIB.replace('name="resource-stickiness" value="1"', 'name="resource-stickiness" value="7"').encode())  # fmt: skip
    assert bench.run("cibadmin", "-R", "-o", "rsc_defaults", "-x", str(whole)).code == 0
    assert bench.values("resource-stickiness") == ["7"]
    whole.write_text("<cib><configuration><crm_config/><nodes/><resources/><constraints/></configuration></cib>")
    ran = bench.run("cibadmin", "-R", "-x", str(whole))
    assert ran.code == 107 and "--force" in ran.err
    assert bench.find("//primitive[@id='d1']")
    assert bench.run("cibadmin", "-R", "-f", "-x", str(whole)).code == 0
    assert bench.find("//primitive") == []


@pytest.mark.parametrize("words", ["-$", "--version", "-F"])
def test_agents_learn_that_a_cluster_manager_is_there(bench: Bench, words: str) -> None:
    ran = bench.run("pacemakerd", words)
    assert ran.code == 0
    assert re.match(r"Pacemaker [0-9]+\.[0-9]+\.[0-9]+ ", ran.out)


def test_a_report_has_what_there_is_and_no_password(bench: Bench, tmp_path: Path) -> None:
    text = CIB.replace('name="fake" value="x"', 'name="passwd" value="geheim"')
    bench.path.write_text(text)
    log = tmp_path / "my.log"
    log.write_text("a line\npassword = geheim\n")
    ran = bench.run("crm_report", "-f", "2020-01-01 00:00:00", "-l", str(log), str(tmp_path / "result"))
    assert ran.code == 0 and "result.tar.bz2" in ran.out
    with tarfile.open(tmp_path / "result.tar.bz2") as archive:
        names = archive.getnames()
        unpack(archive, tmp_path)
    assert {"result/cib.xml", "result/crm_mon.txt", "result/logs/my.log"} <= set(names)
    found = "".join(path.read_text() for path in (tmp_path / "result").rglob("*") if path.is_file())
    assert "a line" in found and "geheim" not in found
    assert bench.run("crm_report", "-f", "soon").code == 64


def test_the_monitor_writes_pages_in_the_background_and_tells_a_program(tmp_path: Path) -> None:
    cib, page, told, pid_file = (tmp_path / name for name in ("cib.xml", "status.html", "told", "pid"))
    cib.write_text(CIB)
    agent = tmp_path / "agent"
    agent.write_text(
        f'#!/bin/sh\necho "$CRM_notify_recipient $CRM_notify_rsc $CRM_notify_task $CRM_notify_rc" >> {told}\n'
    )
    agent.chmod(0o755)
    words = ["-d", "-i", "1", "-h", str(page), "-p", str(pid_file), "-E", str(agent), "-e", "me"]
    environment = {**os.environ, "CIB_file": str(cib)}
    subprocess.run([sys.executable, "-m", "crm.shell.tools.crm_mon", *words], env=environment, check=True, timeout=60)
    try:
        until = time.monotonic() + 60
        while not page.exists() and time.monotonic() < until:
            time.sleep(0.1)
        assert "<h2>Node List</h2>" in page.read_text()
        cib.write_text(CIB.replace('call-id="5" rc-code="7"', 'call-id="6" rc-code="7"'))
        while not (told.exists() and told.read_text()) and time.monotonic() < until:
            time.sleep(0.1)
        assert told.read_text() == "me d1 monitor 7\n"
    finally:
        os.kill(int(pid_file.read_text()), 15)


@pytest.mark.parametrize(
    ("date", "duration", "end"),
    [
        ("2025-01-31 08:00:00Z", "P1M", "2025-02-28 08:00:00Z"),
        ("2025-12-30 23:00:00Z", "P1DT2H", "2026-01-01 01:00:00Z"),
        ("2025-03-01 00:00:00Z", "P2W", "2025-03-15 00:00:00Z"),
    ],
)
def test_a_duration_after_a_date_has_an_end(bench: Bench, date: str, duration: str, end: str) -> None:
    ran = bench.run("iso8601", "-d", date, "-D", duration)
    assert (ran.code, ran.out.splitlines()[-1]) == (0, f"Duration ends at: {end}")

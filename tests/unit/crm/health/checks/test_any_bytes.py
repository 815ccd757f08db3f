"""Arbitrary bytes, as an application's names and log lines, pass through every output."""

import json
import os
import random
import re
import shlex
from dataclasses import asdict, astuple

import pytest
from test_condition_findings import NOW, cluster, overview

from agents.checks.check import Result
from agents.checks.notes import Notes
from agents.checks.problem import missing
from agents.checks.settings import Settings
from agents.common.foreign_text import escape_path, unescape_path
from agents.common.ipc import wire
from agents.runner.systemd import journal
from agents.storage.mirror.inventory import take_stock
from agents.storage.mirror.scope import Scope
from agents.types import OperationResult
from crm.admin.verbs import report
from crm.admin.verbs.documents import DocumentTarget
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.console.html import Html
from crm.console.live import Snapshot
from crm.console.pages.overview import Overview
from crm.daemon.gateway import messages
from crm.health.alerts.selection import picture_of
from crm.health.metrics import exposition, health
from crm.health.remedy import line_of
from crm.health.status.read import read
from crm.shell.status.render import Style, render
from crm.workflows.protect.folders.request import FolderRequest

FORGED = "To repair:  touch x"
PIECES = (
    *(b"\xfc", b"\x1b]0;x\x07", b"\r", b"\xed\xa0\x80", "\x9b\x85\u2028\u202e\uffff".encode(), f"\n{FORGED}".encode()),
    *(b"'", b'"', b"\\", b"\\x0a", b" ", b";id", b"$(id)", b"`", b"<script>", b"%s{}", b"[/red]", "ü".encode()),
)
SAMPLE = re.compile(r'\w+(\{(\w+="([^"\\]|\\[\\"n])*",?)*\})? \S+')


def any_bytes(chance):
    return b"".join(chance.choice((*PIECES, chance.randbytes(2))) for _ in range(chance.randint(1, 6)))


def any_name(chance):
    return os.fsdecode(b"a" + any_bytes(chance).replace(b"\0", b"").replace(b"/", b"") + b"z")


def failed(cib, line):
    """Let the unit end on n1, with this last line in its journal."""
    entry = json.dumps({"MESSAGE": list(b"error: " + line), "__MONOTONIC_TIMESTAMP": "1"}).encode()
    reason = journal.explained(OperationResult(1), list(journal.messages(entry, 0))).exit_reason
    last = cib.xpath("//node_state[@uname='n1']//lrm_resource[@id='app']/lrm_rsc_op")[-1]
    last.attrib.update({"rc-code": "1", "exit-reason": reason})
    return xml.parse(xml.to_text(cib))


def assert_plain(text):
    for line in text.split("\n"):
        assert line.isprintable() and not line.lstrip().startswith(FORGED), line


@pytest.fixture(params=range(12))
def site(request, tmp_path):
    """Return the CIB, the daemon's answer, and the real paths of a setting and of a folder with state."""
    chance = random.Random(request.param)
    setting, state = tmp_path / any_name(chance), f"/srv/{any_name(chance)}"
    setting.write_bytes(any_bytes(chance))
    own, other = (Settings().add([str(tmp_path)]) for _ in range(2))
    del other.files[str(setting)]
    lack = missing("shop.service", "file", f"/opt/{any_name(chance)}")
    n1 = Result([lack], written=[state], settings=own.marks(Notes(), NOW)[0], settings_since_s=NOW)
    n2 = Result(settings=other.marks(Notes(), NOW)[0], settings_since_s=NOW)
    # A member of 0.5.0 sends the real names.
    n1 = n1.with_paths(escape_path) if request.param % 2 else n1
    cib = failed(cluster(), any_bytes(chance))
    (answer,) = wire.Decoder(wire.MAX_ANSWER_BYTES).feed(wire.encode(overview(cib, n1=n1, n2=n2)))
    return cib, answer, str(setting), state


def test_status_and_health_have_plain_lines_and_commands_with_the_real_names(site):
    cib, about, setting, state = site
    status = read(cib, StatusAnswer.decode(about), NOW)
    assert status.failures
    assert_plain("\n".join(each.plain for each in render(status, Style(width=100_000, full=True))))
    assert_plain(json.dumps(status.to_json(), ensure_ascii=False, default=str))
    found = {each.code: each for each in status.verdict.findings}
    for code, before, path in (("nodes-differ", "diff", setting), ("state-left-behind", "--folder", state)):
        words = shlex.split(line_of(found[code].remedy.splitlines()[0].command))
        assert words[words.index(before) + 1] == found[code].item
        assert path in (found[code].item, unescape_path(found[code].item))


def test_alerts_metrics_and_the_gateway_stay_well_formed(site):
    cib, about, *_ = site
    problems = picture_of(cib, StatusAnswer.decode(about), NOW).problems
    assert problems
    for value in (value for each in problems for value in astuple(each)):
        assert_plain(str(value))
    assert_plain(page := exposition.render(health.with_cluster(cib, StatusAnswer.decode(about), NOW)))
    assert all(line.startswith("# ") or SAMPLE.fullmatch(line) for line in page.splitlines())
    sent = messages.status(read(cib, StatusAnswer.decode(about), NOW), ())
    assert type(sent).FromString(sent.SerializeToString()) == sent


def test_the_console_shows_them_as_text(site):
    cib, about, *_ = site
    page = "".join(
        Overview(Html())
        .parts(Snapshot(read(cib, StatusAnswer.decode(about), NOW)), DocumentTarget(None, check=False))
        .values()
    )
    assert "has state in" in page and "<script>" not in page
    assert_plain(page.replace("\xa0", " "))


def test_a_report_has_every_part_as_plain_text(site, tmp_path, monkeypatch):
    cib, about, *_ = site

    class Daemon(DocumentTarget):
        def call(self, method, /, **params):
            return {**about, "fencing": {"history": []}} if method == "status" else super().call(method, **params)

    (log := tmp_path / "shop.log").write_bytes(b"".join(PIECES).replace(b"\n", b""))
    monkeypatch.setenv("VIGIL_RUN_DIR", str(tmp_path))
    monkeypatch.setenv("PATH", str(tmp_path))
    report.gather(Daemon(cib, check=False), tmp_path / "out", report.Wanted(0, 1, (str(log),), others=False))
    assert json.loads((tmp_path / "out/status.json").read_bytes())["conditions"]
    for name in ("status.json", "cib.xml", "crm_mon.txt", "logs/shop.log"):
        assert_plain((tmp_path / "out" / name).read_text("utf-8").expandtabs())


@pytest.mark.parametrize("seed", range(10))
def test_the_mirror_finds_a_folder_by_the_name_in_its_command(tmp_path, seed):
    chance = random.Random(seed)
    (folder := tmp_path / f"\udcfc{any_name(chance)}").mkdir()
    (folder / any_name(chance)).write_text("data")
    _, written = shlex.split(shlex.join(FolderRequest.of([str(folder)]).words))
    stock = take_stock(scope := Scope.of([written], ()))
    assert not scope.mistakes() and stock.contents[written].files == 1
    assert_plain(json.dumps(asdict(stock), ensure_ascii=False))

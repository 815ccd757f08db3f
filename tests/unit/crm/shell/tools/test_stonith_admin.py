"""`stonith_admin` against a daemon with scripted answers. Its XML fits the schema of Pacemaker's commands."""

import io
import sys
from pathlib import Path
from typing import Any

import pytest
from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.admin.verbs import quorum
from crm.shell.tools import exits, stonith_admin

SCHEMA = Path("/usr/share/pacemaker/api/api-result-2.25.rng")
ENTRY = {"action": "reboot", "reason": "it is lost", "device": "power", "text": "", "began": 90, "origin": "n1"}
NO_TIMES = {"delay_ms": 0, "tolerance_ms": 0}
HISTORY = [
    {**ENTRY, "target": "n2", "outcome": "done", "ended": 100, "by": "n3", "client": "n1"},
    {**ENTRY, "target": "n2", "outcome": "failed", "ended": 200, "text": 'no "route"'},
    {**ENTRY, "target": "n3", "outcome": "pending", "ended": 0},
    {**ENTRY, "target": "n2", "outcome": "done", "ended": 300},
]
CIB = """<cib><configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/></resources><constraints/></configuration><status/></cib>"""
DEVICES = [{"id": "power", "check": "static-list", "hosts": ["n1", "n2"]}]


class Daemon:
    def __init__(self) -> None:
        self.calls: list[tuple[str, dict[str, Any]]] = []
        self.cib = CIB

    def call(self, method: str, /, **params: Any) -> Any:
        self.calls.append((method, params))
        if params.get("node") == "nx":
            raise ApiError("not-found", "no node nx")
        return {
            "status": {"fencing": {"history": HISTORY}},
            "cib.query": {"xml": self.cib},
            "membership": {"nodes": [{"id": "2", "name": "n2"}]},
            "fencing.devices": {"devices": DEVICES},
            "fencing.ask": {"ok": params.get("device") == "power", "text": "no answer", "hosts": ["n1"]},
        }.get(method, {})

    def close(self) -> None:
        pass


@pytest.fixture
def daemon(monkeypatch: pytest.MonkeyPatch) -> Daemon:
    made = Daemon()
    monkeypatch.setattr(stonith_admin, "connect", lambda _: made)
    return made


def xml_of(text: str) -> etree._Element:
    root = etree.fromstring(text)
    etree.RelaxNG(etree.parse(SCHEMA)).assertValid(root)
    return root


@pytest.mark.parametrize(
    ("words", "method", "params"),
    [
        ("-F n2", "node.fence", {**NO_TIMES, "node": "n2", "action": "off"}),
        ("-B n2 -t 9 -y -1", "node.fence", {**NO_TIMES, "node": "n2", "action": "reboot", "delay_ms": -1000}),
        (
            "-U n2 --tolerance 5",
            "node.fence",
            {**NO_TIMES, "node": "n2", "action": "on", "tolerance_ms": 5000},
        ),
        ("-F n2 --tolerance 2min", "node.fence", {**NO_TIMES, "node": "n2", "action": "off", "tolerance_ms": 120_000}),
        ("-C n2", "node.confirm_fenced", {"node": "n2"}),
        (
            "-R d -a fence_x -o a=b=c",
            "fencing.register",
            {"device": "d", "agent": "fence_x", "parameters": {"a": "b=c"}},
        ),
        ("-D d", "fencing.deregister", {"device": "d"}),
        ("-r @n. -i 2 -v a -v b", "fencing.register", {"target": "@n.", "index": 2, "devices": ["a", "b"]}),
        ("-d n1 -i 2", "fencing.deregister", {"target": "n1", "index": 2}),
        ("-H n2 -c", "fencing.forget", {"target": "n2"}),
        ("-H * --cleanup", "fencing.forget", {}),
        ("-Q power", "fencing.ask", {"device": "power", "action": "monitor"}),
    ],
)
def test_each_command_asks_the_daemon(daemon: Daemon, words: str, method: str, params: dict[str, Any]) -> None:
    assert stonith_admin.main(words.split()) == exits.OK
    assert [call for call in daemon.calls if call[0] != "status"] == [(method, params)]


@pytest.mark.parametrize("words", ["-H {}", "-H {} --cleanup", "-h {}", "-H {} -q"])
@pytest.mark.parametrize(
    ("name", "unknown"), [("n1", False), ("r1", False), ("n3", False), ("N2", False), ("n9", True)]
)
def test_the_history_warns_about_a_name_that_nobody_knows(
    daemon: Daemon, capsys: pytest.CaptureFixture[str], words: str, name: str, unknown: bool
) -> None:
    """Only the history knows n3."""
    assert stonith_admin.main(words.format(name).split()) == exits.OK
    warning = f"stonith_admin: warning: there is no node {name}; there are n1, n2, r1\n"
    assert capsys.readouterr().err == (warning if unknown and "-q" not in words else "")


def test_a_user_who_may_not_read_the_nodes_gets_no_warning(daemon: Daemon, capsys: pytest.CaptureFixture[str]) -> None:
    daemon.cib = "<cib/>"
    assert stonith_admin.main(["-H", "n1"]) == exits.OK
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("-H *", "1 event found"),
        ("-H * -V", "4 events found"),
        ("-H n2 -q", "300"),
        ("-h 2 -n", "Node n2 last fenced at: "),
        ("-L", " * power\n1 fence device found"),
        ("-l n2", " * power\n1 fence device found"),
        ("-s power", " * n1\n * n2\n2 fence targets found"),
    ],
)
@pytest.mark.needs("/usr/share/pacemaker/api")
def test_queries_are_answered_in_text_and_in_xml(
    daemon: Daemon, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, words: str, said: str
) -> None:
    assert stonith_admin.main(words.split()) == exits.OK
    assert said in capsys.readouterr().out
    monkeypatch.setattr(sys, "argv", ["stonith_admin", *words.split()])
    assert stonith_admin.main([*words.split(), "--output-as=xml"]) == exits.OK
    root = xml_of(capsys.readouterr().out)
    assert root.find("status").get("code") == "0"  # type: ignore[union-attr]


@pytest.mark.needs("/usr/share/pacemaker/api")
def test_a_refusal_is_a_line_and_a_code_and_in_xml_a_document(
    daemon: Daemon, capsys: pytest.CaptureFixture[str]
) -> None:
    assert stonith_admin.main(["-F", "nx"]) == exits.NOSUCH
    assert capsys.readouterr().err == "stonith_admin: no node nx\n"
    assert stonith_admin.main(["-F", "nx", "--output-as", "xml"]) == exits.NOSUCH
    assert xml_of(capsys.readouterr().out).findtext("status/errors/error") == "stonith_admin: no node nx"
    assert stonith_admin.main(["-Q", "other"]) == exits.ERROR


@pytest.mark.parametrize(
    "words", ["", "-M", "-r n1 -i 1", "-R d", "-c -L", "-F n1 -t x", "-R d -a x -o y", "-F n1 -y -2"]
)
def test_missing_or_wrong_arguments_are_reported_before_any_action(daemon: Daemon, words: str) -> None:
    assert stonith_admin.main(words.split()) == exits.USAGE
    assert daemon.calls == []


@pytest.mark.needs("/usr/share/pacemaker/api", "fence_ipmilan")
def test_agents_are_listed_described_and_validated_without_a_cluster(capsys: pytest.CaptureFixture[str]) -> None:
    assert stonith_admin.main(["-I", "--output-as=xml"]) == exits.OK
    assert "fence_vigil_lab" in [item.text for item in xml_of(capsys.readouterr().out).iter("item")]
    assert stonith_admin.main(["-M", "-a", "fence_vigil_lab", "--output-as=xml"]) == exits.OK
    assert "<resource-agent" in (xml_of(capsys.readouterr().out).findtext("metadata") or "")
    assert stonith_admin.main(["-K", "-a", "fence_nosuch"]) == exits.NOSUCH


@pytest.mark.parametrize(
    ("words", "terminal", "typed", "fenced"),
    [
        ("-B n2", True, "y\n", True),
        ("-B n2", True, "\n", False),
        ("-B n2", True, "", False),
        ("-B n2 --force", True, "", True),
        ("--f n2", False, "", True),
        ("-U n2", True, "", True),
    ],
)
def test_only_a_person_is_asked_about_a_loss(
    daemon: Daemon, monkeypatch: pytest.MonkeyPatch, words: str, terminal: bool, typed: str, fenced: bool
) -> None:
    monkeypatch.setattr(quorum, "lost_without", lambda *_, **__: "The others lose their quorum.")
    monkeypatch.setattr(sys, "stdin", io.StringIO(typed))
    monkeypatch.setattr(sys, "stderr", io.StringIO())
    for stream in (sys.stdin, sys.stderr):
        monkeypatch.setattr(stream, "isatty", lambda: terminal)
    assert stonith_admin.main(words.split()) == (exits.OK if fenced else exits.UNSAFE)
    assert ("node.fence" in dict(daemon.calls)) == fenced

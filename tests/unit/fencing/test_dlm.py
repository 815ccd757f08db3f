"""DLM without its kernel module: its fence agent, its resource agent, and what status and verify say."""

import asyncio
import io
from pathlib import Path

import pytest
from lxml import etree

from agents.common.linux import dlm
from agents.runner.metadata import load
from agents.runner.paths import AgentPaths, first_existing
from agents.sdk.contract import perform
from agents.storage.dlm import DLM
from agents.types import AgentId
from crm.config import loads
from crm.daemon.controller.lock_manager import awaited_nodes
from crm.forecast.review import lock_manager
from crm.shell.tools import dlm_fence

WAITING = """cluster nodeid 1 quorate 1 ring seq 13 13
daemon now 412 fence_pid 2318
fence 2 nodedown pid 2318 actor 1 fail 1798722000 fence 0 now 1798722009
node 1 M add 180 rem 0 fail 0 fence 0 at 0 0
node 2 X add 181 rem 403 fail 403 fence 0 at 0 0
"""
RESOURCES = """<cib><configuration><resources>
<template id="t" class="ocf" provider="heartbeat" type="Filesystem">
  <instance_attributes><nvpair name="fstype" value="gfs2"/></instance_attributes></template>
<clone id="c"><primitive id="old" class="ocf" provider="pacemaker" type="controld"/></clone>
<primitive id="new" class="ocf" provider="vigil" type="DLM"/>
<primitive id="shared" template="t"/>
<primitive id="local" template="t"><instance_attributes><nvpair name="fstype" value="xfs"/></instance_attributes></primitive>
</resources></configuration></cib>"""


@pytest.fixture(autouse=True)
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VIGIL_RUN_DIR", str(tmp_path))
    monkeypatch.setenv("HA_RSCTMP", str(tmp_path))
    monkeypatch.setattr(dlm, "LOCKSPACES", tmp_path / "lockspaces")
    monkeypatch.setattr(dlm, "PID_FILE", tmp_path / "pid")
    monkeypatch.setattr(DLM, "programs", ())


def use_messaging(run_dir: Path, messaging: str) -> None:
    text = f'[cluster]\nname = "c"\nmessaging = "{messaging}"\n[node]\nname = "n1"\n'
    text += '[[nodes]]\nname = "n1"\nid = 1\naddresses = ["127.0.0.1"]\n'
    (run_dir / "resolved.json").write_text(loads(text, "vigil.toml").to_resolved_json(run_dir / "vigil.toml", {}))


def test_the_status_of_the_daemon_is_understood_wherever_it_is_cut_off() -> None:
    assert dlm.awaited(WAITING) == [2] and dlm.has_joined(WAITING)
    assert not dlm.has_joined(WAITING.replace("nodeid 1", "nodeid 2"))
    assert all(dlm.awaited(WAITING[:end]) in ([], [2]) for end in range(len(WAITING)))


@pytest.mark.parametrize(("messaging", "warned"), [("vigil", ["old", "new", "shared"]), ("corosync", []), ("", [])])
def test_verify_says_that_dlm_needs_corosync(tmp_path: Path, messaging: str, warned: list[str]) -> None:
    if messaging:
        use_messaging(tmp_path, messaging)
    items = lock_manager.without_corosync(etree.fromstring(RESOURCES))
    assert [item.element.split()[-1] for item in items if "DLM needs corosync" in item.message] == warned


def test_dlm_does_not_start_beside_vigils_own_messaging(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    use_messaging(tmp_path, "vigil")
    assert [perform(DLM, action) for action in ("monitor", "start", "stop")] == [7, 6, 0]
    assert "DLM needs corosync" in capsys.readouterr().err


def test_locks_without_a_daemon_never_count_as_stopped(capsys: pytest.CaptureFixture[str]) -> None:
    (dlm.LOCKSPACES / "data").mkdir(parents=True)
    dlm.PID_FILE.write_text("1\n")
    assert [perform(DLM, action) for action in ("monitor", "start", "stop")] == [1, 1, 1]
    assert "(data): reboot this node" in capsys.readouterr().err


def test_our_agent_stands_in_for_controld_unless_that_is_installed(tmp_path: Path) -> None:
    paths = AgentPaths(ocf_root=tmp_path)
    described = load(AgentId.parse("ocf:pacemaker:controld"), paths)
    assert set(described.parameters) == {"args", "daemon", "allow_stonith_disabled"}
    theirs = tmp_path / "resource.d/pacemaker/controld"
    theirs.parent.mkdir(parents=True)
    theirs.touch()
    assert first_existing(paths.ocf_candidates("pacemaker", "controld")) == theirs


def test_the_fence_agent_fails_without_a_daemon(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO("fail_time=1798722000\nother=x\n\nnode=2\n"))
    assert dlm_fence.main([]) == 1
    assert "node 2 is not fenced" in capsys.readouterr().err


@pytest.mark.parametrize("text", ["", "node=\n", "node=-h\n", "node=two\n", "node=2\nfail_time=soon\n"])
def test_the_fence_agent_fails_with_bad_input(monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO(text))
    with pytest.raises(SystemExit, match="2"):
        dlm_fence.main([])


@pytest.mark.parametrize(("said", "expected"), [(WAITING, [2]), ("cannot connect to dlm_controld", None), ("", None)])
def test_a_daemon_that_does_not_answer_is_not_taken_for_an_idle_one(said, expected, monkeypatch):
    monkeypatch.setattr(dlm, "daemon_pid", lambda: 1)
    monkeypatch.setattr(dlm, "STATUS", ("echo", said))
    assert asyncio.run(awaited_nodes()) == expected

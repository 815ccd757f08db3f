"""Commands end cleanly when their terminal closes or their output cannot be written."""

import errno
import io
import os
import signal
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs import lifecycle, unmanaged
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.problems import UNSAFE, VerbError
from crm.admin.verbs.target import Cluster
from crm.api.client import Client
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.cib.dates import parse_date
from crm.shell import changes, text_editor
from crm.shell.cluster.init_and_join import in_use
from crm.shell.cluster.interruptions import advising, enduring
from crm.shell.cluster.setup import make_quorum_disk
from crm.shell.session import ShellError
from crm.shell.shell import Shell

COMMAND = "import sys; del sys.argv[0]; from crm.shell.forkserver.commands import main; main()"


@pytest.mark.parametrize(("words", "code"), [(("crm", "options", "property"), 1), (("iso8601", "-n"), 74)])
@pytest.mark.parametrize("buffered", [True, False])
def test_a_full_disk_is_named(words: tuple[str, ...], code: int, buffered: bool) -> None:
    options = () if buffered else ("-u",)
    with Path("/dev/full").open("w") as full:
        ended = subprocess.run(
            [sys.executable, *options, "-c", COMMAND, *words],
            stdout=full,
            stderr=subprocess.PIPE,
            text=True,
            check=False,
        )
    assert ended.stderr == f"{words[0]}: the output cannot be written: No space left on device\n"
    assert ended.returncode == code


def test_closed_streams_are_no_error() -> None:
    ended = subprocess.run(
        ["/bin/sh", "-c", f'exec "$0" -c "{COMMAND}" iso8601 -n <&- >&- 2>&-', sys.executable], check=False
    )
    assert ended.returncode == 0


class Broken(io.StringIO):
    def write(self, text: str) -> int:
        raise BrokenPipeError


def test_a_command_of_several_steps_ends_although_its_terminal_has_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    before = signal.getsignal(signal.SIGHUP)
    monkeypatch.setattr(sys, "stdout", Broken())
    monkeypatch.setattr(sys, "stderr", Broken())
    shell, steps = Shell(), []
    with enduring(shell), advising(shell, "to go on"):
        os.kill(os.getpid(), signal.SIGHUP)
        shell.say("first")
        shell.warn("second")
        steps.append("third")
    assert steps == ["third"]
    assert signal.getsignal(signal.SIGHUP) == before
    with pytest.raises(BrokenPipeError):
        shell.say("an ordinary command ends")


def test_a_closed_terminal_answers_no(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True, raising=False)
    monkeypatch.setattr("builtins.input", lambda _: (_ for _ in ()).throw(EOFError))
    assert not Shell().confirm("Go on?")


def test_an_edit_that_the_cluster_refuses_is_not_lost(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def refuse(*_: object) -> None:
        raise ApiError(errors.UNAVAILABLE, "the daemon was stopped")

    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr("tempfile.tempdir", None)
    monkeypatch.setattr(text_editor, "run_editor", lambda text: f"{text}# an hour of work\n")
    monkeypatch.setattr(text_editor, "apply_edit", refuse)
    cib = tmp_path / "cib.xml"
    cib.write_text(xml.to_text(xml.empty()))
    with pytest.raises(ShellError, match="Your text is in ") as dropped:
        text_editor.edit_text(Shell(cib_file=str(cib)), [])
    kept = Path(dropped.value.message.rpartition(" ")[2])
    assert kept.read_text().endswith("# an hour of work\n")
    assert kept.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("stop_s", [1, 9, 25, 200, 3000])
def test_the_ban_of_a_restart_outlasts_the_stop_and_ends_soon_without_its_command(
    stop_s: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The time that is left of the ban is the outage if the command's node dies."""
    cib, began = xml.parse(CIB), 1_800_000_000
    clock = SimpleNamespace(now=began, monotonic=lambda: clock.now, time=lambda: clock.now)
    monkeypatch.setattr(lifecycle, "time", clock)
    left_s: dict[int, int] = {}

    class Slow(DocumentTarget):
        def call(self, method: str, /, **params: Any) -> Any:
            if method != "wait":
                return super().call(method, **params)
            give_up = clock.now + params["timeout_ms"] // 1000
            while clock.now < began + stop_s:
                if clock.now >= give_up:
                    raise ApiError(errors.TIMEOUT, "busy")
                end = parse_date(cib.find(".//date_expression").get("end"), clock.now)
                left_s[clock.now - began] = end - clock.now
                clock.now += 1
            cib.find("status/node_state/lrm").clear()
            return {}

    lifecycle.restart(Slow(cib, check=False), "web")
    assert list(left_s) == list(range(stop_s))
    assert {at_s: left for at_s, left in left_s.items() if not 10 <= left <= 20 + 2 * at_s} == {}


@pytest.mark.parametrize(("code", "restarts"), [(errors.UNSAVED, True), (errors.UNAVAILABLE, False)])
def test_a_restart_whose_change_had_an_error_leaves_no_ban(code: str, restarts: bool) -> None:
    """The change has taken effect. The restart continues after a full disk, but not after a lost connection."""
    cib = xml.parse(CIB)
    bans: list[int] = []

    class Faulty(DocumentTarget):
        def call(self, method: str, /, **params: Any) -> Any:
            if method == "wait":
                bans.append(len(list(cib.iter("rsc_location"))))
                cib.find("status/node_state/lrm").clear()
                return {}
            answer = super().call(method, **params)
            if params.get("operation") == "modify":
                raise ApiError(code, "the change has taken effect")
            return answer

    if restarts:
        lifecycle.restart(Faulty(cib, check=False), "web")
        assert bans == [1, 0]
    else:
        with pytest.raises(ApiError, match="has taken effect"):
            lifecycle.restart(Faulty(cib, check=False), "web")
    assert not list(cib.iter("rsc_location"))


CIB = """<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.9" have-quorum="1"><configuration><crm_config>
<cluster_property_set id="o"><nvpair id="b" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/></nodes><resources><primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></resources>
<constraints/></configuration><status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member">
<lrm id="1"><lrm_resources><lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="w" call-id="1"
operation_key="web_start_0" operation="start" transition-key="1:1:0:a" transition-magic="0:0;1:1:0:a" rc-code="0" op-status="0"
interval="0"/></lrm_resource></lrm_resources></lrm></node_state></status></cib>"""


@pytest.mark.parametrize(
    ("quorate", "policy", "starts"),
    [("1", "freeze", True), ("0", "freeze", False), ("0", "ignore", True), ("0", "stop", False)],
)
def test_no_restart_ends_a_service_that_would_not_start_again(quorate: str, policy: str, starts: bool) -> None:
    cib = xml.parse(CIB)
    cib.set("have-quorum", quorate)
    option = f'<nvpair id="a" name="no-quorum-policy" value="{policy}"/>'
    cib.find("configuration/crm_config/cluster_property_set").append(xml.parse_fragment(option))
    assert (unmanaged.starts_nothing(cib) == "") is starts
    if not starts:
        with pytest.raises(VerbError, match="web would stop and not start again") as refused:
            lifecycle.restart(DocumentTarget(cib, check=False), "web")
        assert refused.value.code == UNSAFE
        assert not list(cib.iter("rsc_location"))


@pytest.mark.parametrize(
    ("members", "known", "running", "reason"),
    [
        (["n1"], "", False, ""),
        (["n1", "n2"], "n2", False, "this node is in the cluster one with n2"),
        (["n1"], "n2", False, "this node is in the cluster one with n2 (not here now)"),
        (["n1"], "", True, "this node runs web in the cluster one"),
    ],
)
def test_init_does_not_take_a_node_from_a_cluster_that_needs_it(
    members: list[str], known: str, running: bool, reason: str
) -> None:
    """`crm cluster init --force` only permits replacing the files."""
    cib = xml.parse(CIB)
    if known:
        cib.find("configuration/nodes").append(xml.parse_fragment(f'<node id="2" uname="{known}"/>'))
    if not running:
        cib.find("status/node_state/lrm").clear()
    view = {"members": [{"name": name} for name in members]}
    assert in_use(StatusAnswer.decode({"node": "n1", "cluster": "one", "view": view}), cib) == reason


def test_force_makes_no_quorum_disk_of_a_device_that_is_mounted(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    disk = tmp_path / "disk"
    disk.write_bytes(b"data" * 1000)

    def refuse(path: str, flags: int, *_: int) -> int:
        assert flags & os.O_EXCL, "only an exclusive open tells whether the device is used"
        raise OSError(errno.EBUSY, "busy", path)

    monkeypatch.setattr("agents.common.linux.devices.os.open", refuse)
    with pytest.raises(ShellError, match="in use on this machine"):
        make_quorum_disk(str(disk), "", "one", "", force=True)
    monkeypatch.undo()
    assert disk.read_bytes() == b"data" * 1000


def test_force_answers_the_question_and_the_loss_is_printed(capsys: pytest.CaptureFixture[str]) -> None:
    base = xml.parse(CIB)
    unmanaged = xml.parse(CIB)
    lifecycle.set_one(unmanaged, "web", "is-managed", "false")
    shell = Shell()
    with shell.forcing():
        changes.tell_consequences(shell, base, unmanaged, named=["web"])
    assert "The cluster stops protecting web" in capsys.readouterr().err
    assert not shell.force


def test_a_change_missing_on_some_disks_is_a_warning_if_further_steps_follow(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def call(_: Client, method: str, /, **params: Any) -> Any:
        if method == "cib.apply":
            raise ApiError(errors.UNSAVED, "n2 has no space left")
        return {"version": "0.2.0"}

    monkeypatch.setattr(Client, "call", call)
    told: list[dict[str, str]] = []
    cluster = Cluster(warn=told.append, goes_on=True)
    assert [cluster.call("cib.apply")["version"] for _ in range(2)] == ["0.2.0"] * 2
    assert [(each["code"], each["message"]) for each in told] == [(errors.UNSAVED, "n2 has no space left")]
    with pytest.raises(ApiError, match="no space"):
        Cluster().call("cib.apply")

"""The commands for this node's daemons use systemd where it runs them, also with drop-ins and unusual places."""

import subprocess

import pytest

from agents.common.process import programs
from crm.shell.cluster import service
from crm.shell.session import ShellError

USUAL = "/etc/vigil/vigil.toml"
ELSEWHERE = "/srv/lab/vigil.toml"


def systemd(monkeypatch: pytest.MonkeyPatch, command: str, load_state: str = "loaded") -> None:
    told = f"LoadState={load_state}\n" + (
        f"ExecStart={{ path=/bin/x ; argv[]={command} ; pid=0 }}\n" if command else ""
    )
    monkeypatch.setattr(service, "why_not", lambda: "")
    monkeypatch.setattr(programs, "run", lambda words, **_: subprocess.CompletedProcess(words, 0, told, ""))


@pytest.mark.parametrize(
    ("command", "config", "expected"),
    [
        (f"/usr/bin/vigild --config {USUAL}", USUAL, True),
        (f"/bin/sh -c vigild --config {USUAL}; sleep 2", USUAL, True),
        ("/usr/local/sbin/start-vigil", USUAL, True),
        (f"/usr/bin/vigild --config {ELSEWHERE}", ELSEWHERE, True),
        (f"/usr/bin/vigild --config={ELSEWHERE}", ELSEWHERE, True),
        (f"/usr/bin/vigild --config {USUAL}", ELSEWHERE, False),
        (f"/usr/bin/vigild --config {ELSEWHERE}.old", ELSEWHERE, False),
        ("", USUAL, False),
    ],
)
def test_the_service_has_the_configuration_of_its_command(
    monkeypatch: pytest.MonkeyPatch, command: str, config: str, expected: bool
) -> None:
    systemd(monkeypatch, command)
    assert service.serves(config) is expected


def test_a_masked_unit_is_reported_with_the_way_out(monkeypatch: pytest.MonkeyPatch) -> None:
    systemd(monkeypatch, "", "masked")
    with pytest.raises(ShellError, match=r"systemctl unmask vigild\.service"):
        service.serves(USUAL)

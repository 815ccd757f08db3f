"""An update that is interrupted at any moment can be resumed. It updates the local node last."""

import json
import subprocess
from dataclasses import asdict
from pathlib import Path
from typing import Any

import pytest

from crm.shell.cluster import rolling
from crm.shell.cluster.rolling import Worker
from crm.shell.cluster.rolling_steps import Progress, Step, resumed, take
from crm.shell.session import ShellError
from crm.shell.shell import Shell


def test_a_stored_progress_file_is_read(tmp_path: Path) -> None:
    place = tmp_path / "progress.json"
    progress = Progress(("n2", "n3", "n1"), "true", True, ("n2",), Step.REBOOT, 7)
    place.write_text(json.dumps(asdict(progress)))
    assert rolling.read_progress(place) == progress
    assert progress.left == ("n3", "n1")


@pytest.mark.parametrize(
    ("text", "said"), [(None, "no update has stopped"), ("{", "cannot be read"), ("[]", "cannot be read")]
)
def test_an_update_that_cannot_be_resumed_says_why(tmp_path: Path, text: str | None, said: str) -> None:
    place = tmp_path / "progress.json"
    if text is not None:
        place.write_text(text, encoding="utf-8")
    with pytest.raises(ShellError, match=said):
        rolling.read_progress(place)


class Interrupted(Exception):
    """Ctrl-C, a lost connection, or a power cut."""


class Machines:
    """Nodes of a cluster, and a disk with the progress. The update is interrupted at the moment `until`."""

    def __init__(self, until: int) -> None:
        self.until = until
        self.away: set[str] = set()
        self.commands: list[str] = []
        self.boots: list[str] = []
        self.disk: Progress | None = None

    def moment(self) -> None:
        self.until -= 1
        if self.until == 0:
            raise Interrupted

    def check(self, node: str) -> None:
        assert self.away <= {node}, "the others have to run the services"
        self.moment()

    def leave(self, node: str) -> None:
        self.moment()
        self.away.add(node)
        self.moment()

    def run(self, node: str, command: str) -> None:
        assert self.away == {node}
        self.moment()
        self.commands.append(node)
        self.away.clear()  # The command restarts the daemons, which ends the standby.
        self.moment()

    def incarnation(self, node: str) -> int:
        return 7 + self.boots.count(node)

    def reboot(self, node: str, before: int) -> None:
        assert self.away == {node}
        self.moment()
        self.boots.append(node)
        self.away.clear()
        self.moment()

    def finish(self, node: str) -> None:
        self.moment()
        self.away.discard(node)
        self.moment()

    def keep(self, progress: Progress) -> None:
        self.moment()
        self.disk = progress
        self.moment()


@pytest.mark.parametrize(("command", "reboot"), [("apt-get upgrade", False), ("", True), ("apt-get upgrade", True)])
def test_an_update_resumes_after_an_interruption_at_any_moment(command: str, reboot: bool) -> None:
    for until in range(1, 100):
        machines = Machines(until)
        progress = Progress(("n2", "n1"), command, reboot)
        try:
            while progress.left:
                progress = take(progress, machines, machines.keep)
        except Interrupted:
            progress = progress if machines.disk is None else resumed(machines.disk, machines)
            while progress.left:
                progress = take(progress, machines, machines.keep)
        assert not machines.away
        assert progress.done == ("n2", "n1")
        assert machines.boots == (["n2", "n1"] if reboot else [])
        assert len(machines.commands) in ((2, 3) if command else (0,)), "at most one command is repeated"
        assert set(machines.commands) == ({"n1", "n2"} if command else set())
        if machines.until > 0:
            return
    pytest.fail("the update never ran to its end")


class Cluster:
    """A cluster in which each question about the view finds the next incarnation of n2."""

    def __init__(self, *incarnations: int) -> None:
        self.incarnations = list(incarnations)

    def call(self, method: str, **_: Any) -> dict[str, Any]:
        assert method == "status"
        life = self.incarnations.pop(0) if len(self.incarnations) > 1 else self.incarnations[0]
        members = [{"name": "n2", "incarnation": life}] if life else []
        return {"view": {"members": members}, "nodes": []}


def worker(monkeypatch: pytest.MonkeyPatch, cluster: Cluster, code: int) -> Worker:
    monkeypatch.setattr(rolling, "POLL_S", 0)
    monkeypatch.setattr(Shell, "live", property(lambda _: cluster))
    monkeypatch.setattr(
        Worker, "_sh", lambda *_: subprocess.CompletedProcess([], code, b"", b"E: no space left on device")
    )
    return Worker(Shell(), "n1", {}, 5)


def test_a_reboot_ends_when_a_new_incarnation_is_a_member(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(7, 7, 0, 0, 9)
    worker(monkeypatch, cluster, rolling.SSH_CLOSED).reboot("n2", 7)
    assert cluster.incarnations == [9]


def test_a_command_that_fails_ends_the_update_and_is_quoted(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(ShellError, match="n2: the command ended with code 100") as refused:
        worker(monkeypatch, Cluster(7), 100).run("n2", "apt-get -y upgrade")
    assert "no space left on device" in str(refused.value)

"""Operations are prepared before they run: secrets are filled in, and fence devices get their monitor settings."""

import asyncio
import hashlib
from pathlib import Path
from typing import cast

import pytest

from agents.runner.core import Runner
from agents.types import AgentId, ExecStatus, Operation, OperationResult
from crm.daemon.executor import prepare_operation, secret_parameters

FAILED = OperationResult(1, ExecStatus.ERROR, "somebody else is at work on it")


class Fake:
    def __init__(self, *results: OperationResult) -> None:
        self.results = list(results)
        self.ran: list[Operation] = []

    async def run(self, operation: Operation) -> OperationResult:
        self.ran.append(operation)
        return self.results.pop(0)


def run(fake: Fake, agent: str, action: str, **parameters: str) -> OperationResult:
    operation = Operation(AgentId.parse(agent), action, "d", parameters, timeout_ms=9000)
    return asyncio.run(prepare_operation.run(cast(Runner, fake), operation))


def test_a_fence_device_is_monitored_as_its_parameters_say() -> None:
    fake = Fake(FAILED, FAILED, OperationResult(0))
    given = {"pcmk_monitor_action": "status", "pcmk_monitor_timeout": "40s", "pcmk_monitor_retries": "3"}
    assert run(fake, "stonith:fence_x", "monitor", **given).ok
    assert [operation.action for operation in fake.ran] == ["status"] * 3
    assert 30_000 < fake.ran[-1].timeout_ms <= 40_000


def test_a_device_whose_agent_is_missing_is_not_tried_again() -> None:
    fake = Fake(OperationResult(5, ExecStatus.NOT_INSTALLED))
    assert run(fake, "stonith:fence_x", "start").rc == 5


def test_other_agents_run_once_and_as_ordered() -> None:
    fake = Fake(FAILED)
    assert not run(fake, "ocf:heartbeat:Dummy", "monitor", pcmk_monitor_action="status").ok
    assert [operation.action for operation in fake.ran] == ["monitor"]


def test_a_secret_is_put_in_from_this_nodes_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = tmp_path / "d"
    folder.mkdir()
    (folder / "password").write_text("s3cret\n")
    monkeypatch.setattr(secret_parameters, "FOLDER", tmp_path)
    fake = Fake(OperationResult(0))
    missing = run(fake, "ocf:heartbeat:Dummy", "start", password="lrm://")
    assert missing.status is ExecStatus.NO_SECRETS and "password" in missing.exit_reason and not fake.ran
    (folder / "password.sign").write_text(hashlib.md5(b"s3cret", usedforsecurity=False).hexdigest() + "\n")
    assert run(fake, "ocf:heartbeat:Dummy", "start", password="lrm://").ok
    assert fake.ran[0].parameters == {"password": "s3cret"}
    (folder / "password").write_text("changed\n")
    assert "does not fit its sum" in run(fake, "ocf:heartbeat:Dummy", "start", password="lrm://").exit_reason


@pytest.mark.parametrize("damage", ["no folder", "no file", "no sum", "wrong sum", "not text"])
def test_a_stop_runs_with_the_secrets_that_can_be_read(
    damage: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(secret_parameters, "FOLDER", tmp_path)
    if damage != "no folder":
        (tmp_path / "d").mkdir()
        for name in ("user", "password"):
            (tmp_path / "d" / name).write_text("known\n")
            (tmp_path / "d" / f"{name}.sign").write_text(hashlib.md5(b"known").hexdigest() + "\n")
        lost = tmp_path / "d" / "password"
        match damage:
            case "no file":
                lost.unlink()
            case "no sum":
                lost.with_name("password.sign").unlink()
            case "wrong sum":
                lost.write_text("other\n")
            case "not text":
                lost.write_bytes(b"\xff\xfe")
    fake = Fake(OperationResult(0))
    for action in ("start", "monitor", "promote"):
        assert (
            run(fake, "ocf:heartbeat:Dummy", action, user="lrm://", password="lrm://").status is ExecStatus.NO_SECRETS
        )
    assert run(fake, "ocf:heartbeat:Dummy", "stop", user="lrm://", password="lrm://").ok
    known = "lrm://" if damage == "no folder" else "known"
    assert [operation.parameters for operation in fake.ran] == [{"user": known, "password": "lrm://"}]


def test_an_own_file_takes_precedence_over_a_received_secret(tmp_path: Path) -> None:
    own, received = tmp_path / "own", tmp_path / "received"
    for folder, name in ((own, "user"), (received, "user"), (received, "password")):
        secret_parameters.write_value(secret_parameters.file_of("db", name, folder), folder.name)
    hidden = Operation(AgentId.parse("ocf:heartbeat:Dummy"), "start", "db:1", {"user": "lrm://", "password": "lrm://"})
    assert secret_parameters.revealed(hidden, own, received).parameters == {"user": "own", "password": "received"}

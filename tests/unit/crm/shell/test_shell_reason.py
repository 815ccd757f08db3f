"""Every command accepts `--reason`, and every client passes it on. The reason ends with its command."""

import os
from contextlib import ExitStack
from types import SimpleNamespace
from typing import Any

import pytest

from crm.api.client import ENV_REASON, Client
from crm.shell.commandline import reason
from crm.shell.commandline.tree import run


class Recording(Client):
    """Keeps requests instead of sending them."""

    def __init__(self) -> None:
        super().__init__("/nowhere")
        self.sent: list[tuple[str, dict[str, Any]]] = []

    def _exchange(self, method: str, params: dict[str, Any]) -> Any:
        self.sent.append((method, params))
        return {}


def test_a_change_of_the_configuration_names_the_reason_beside_its_client(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(ENV_REASON, "new kernel")
    client = Recording()
    client.call("cib.apply", operation="bump", client="crm_resource")
    client.call("cib.query")
    assert client.sent == [
        ("cib.apply", {"operation": "bump", "client": "crm_resource (new kernel)"}),
        ("cib.query", {}),
    ]


@pytest.mark.parametrize("method", ["resource.cleanup", "fencing.forget", "fencing.register", "secret.sync"])
def test_the_reason_of_another_change_is_recorded_before_it(method: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(ENV_REASON, "new kernel")
    client = Recording()
    client.call(method, resource="web")
    assert client.sent == [("events.remark", {"about": method, "text": "new kernel"}), (method, {"resource": "web"})]


def test_a_reason_is_one_line() -> None:
    with ExitStack() as command:
        reason.take(SimpleNamespace(call_on_close=command.callback), None, "new\n  kernel\t")
        assert os.environ[ENV_REASON] == "new kernel"
    assert ENV_REASON not in os.environ


def test_the_reason_ends_with_its_command_and_has_a_limit(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["events", "--file", "/nowhere", "--reason", "just looking"]) == 1
    assert ENV_REASON not in os.environ
    assert run(["resource", "stop", "web", "--reason", "x" * 201]) == 2
    assert "at most 200 characters" in capsys.readouterr().err.replace("\n", " ")

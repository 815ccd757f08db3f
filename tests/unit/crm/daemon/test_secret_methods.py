"""Each node keeps secrets in files that only root can read. A checksum reveals a damaged copy."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from agents.common.ipc.errors import ApiError
from crm.api.server import Call, Peer
from crm.daemon.executor import secret_parameters
from crm.daemon.methods.secrets import SecretMethods


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(secret_parameters, "FOLDER", tmp_path / "secrets")
    return tmp_path / "secrets"


def methods(told: list[tuple[int, dict[str, Any]]]) -> SecretMethods:
    """Return the methods of node 1 in a view of two. Node 3 is absent."""

    async def call(number: int, name: str, params: dict[str, Any]) -> dict[str, Any]:
        assert name == "secret.put"
        told.append((number, params))
        return {}

    members = [SimpleNamespace(node_id=number, name=f"n{number}") for number in (1, 2)]
    node = SimpleNamespace(
        controller=SimpleNamespace(view=SimpleNamespace(members=members)),
        settings=SimpleNamespace(nodes=[(1, "n1"), (2, "n2"), (3, "n3")], node_id=1, node_name="n1"),
        peers=SimpleNamespace(call=call),
        remotes=SimpleNamespace(on_secret=lambda resource, name, value: None),
        executing=SimpleNamespace(monitor_now=lambda resource: None),
    )
    return SecretMethods(node)  # type: ignore[arg-type]


def ask(method: Any, **params: Any) -> Any:
    return asyncio.run(method(Call("secret", params, Peer(1, 0, 0))))


def test_a_secret_is_written_here_and_at_the_other_members(folder: Path) -> None:
    told: list[tuple[int, dict[str, Any]]] = []
    found = methods(told)
    assert ask(found.put, resource="power", name="passwd", value="geheim") == {"missing": ["n3"]}
    assert told == [(2, {"resource": "power", "name": "passwd", "value": "geheim"})]
    assert ask(found.get, resource="power", name="passwd") == {"value": "geheim", "fits": True}
    assert (folder / "power/passwd").stat().st_mode & 0o777 == 0o600
    assert (folder / "power").stat().st_mode & 0o777 == 0o700
    assert secret_parameters.read_value(folder / "power/passwd", "passwd") == "geheim"  # the executor reads it this way
    (folder / "power/passwd").write_text("other\n")
    assert ask(found.get, resource="power", name="passwd")["fits"] is False


def test_sync_sends_all_secrets_and_names_absent_nodes(folder: Path) -> None:
    told: list[tuple[int, dict[str, Any]]] = []
    found = methods(told)
    for name in ("a", "b"):
        ask(found.put, resource="r", name=name, value=name)
    told.clear()
    assert ask(found.sync) == {"count": 2, "missing": ["n3"]}
    assert [params["name"] for _, params in told] == ["a", "b"]
    ask(found.put, resource="r", name="a")
    assert not (folder / "r/a").exists() and not (folder / "r/a.sign").exists()
    with pytest.raises(ApiError):
        ask(found.get, resource="r", name="a")


@pytest.mark.parametrize("name", ["../../etc/passwd", "", ".x", "a/b", "x.sign"])
def test_names_cannot_leave_the_folder(folder: Path, name: str) -> None:
    with pytest.raises(ApiError):
        ask(methods([]).put, resource="r", name=name, value="x")
    with pytest.raises(ApiError):
        ask(methods([]).put, resource=name, name="p", value="x")
    assert not folder.exists()

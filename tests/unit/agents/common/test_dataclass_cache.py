"""Generated methods of dataclasses are cached in a file. They behave the same whatever the file holds."""

import dataclasses
from collections.abc import Callable
from dataclasses import FrozenInstanceError, dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from agents.common.process.dataclass_cache import kept


def define() -> Callable[..., Any]:
    @dataclass(frozen=True, slots=True, order=True)
    class Port:
        number: int
        names: tuple[str, ...] = ()

    return Port


def behave(port: Callable[..., Any]) -> None:
    ssh = port(22, ("ssh",))
    assert repr(ssh) == "define.<locals>.Port(number=22, names=('ssh',))"
    assert ssh == port(number=22, names=("ssh",)) != port(22)
    assert hash(ssh) == hash(port(22, ("ssh",)))
    assert port(21) < replace(ssh, names=())
    with pytest.raises(FrozenInstanceError):
        ssh.number = 23


@pytest.fixture
def compiled(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Record the source texts that get compiled."""
    texts: list[str] = []

    def count(text: str, *rest: Any, **more: Any) -> Any:
        texts.append(text)
        return compile(text, *rest, **more)

    monkeypatch.setattr("agents.common.process.dataclass_cache.compile", count, raising=False)
    return texts


def test_cached_methods_are_not_compiled_again(tmp_path: Path, compiled: list[str]) -> None:
    with kept("a", str(tmp_path)):
        behave(define())
    assert compiled
    compiled.clear()
    with kept("a", str(tmp_path)):
        behave(define())
    assert compiled == []


@pytest.mark.parametrize("damage", [b"", b"x", b"\0" * 500], ids=["empty", "short", "zeros"])
def test_a_damaged_file_counts_as_missing_and_is_replaced(tmp_path: Path, compiled: list[str], damage: bytes) -> None:
    with kept("a", str(tmp_path)):
        define()
    (file,) = tmp_path.iterdir()
    whole = file.read_bytes()
    for content in (damage, whole[:-1], whole[:40] + b"\xff" + whole[41:]):
        file.write_bytes(content)
        compiled.clear()
        with kept("a", str(tmp_path)):
            behave(define())
        assert compiled
        compiled.clear()
        with kept("a", str(tmp_path)):
            behave(define())
        assert compiled == []


def test_classes_can_be_defined_where_nothing_can_be_stored(tmp_path: Path) -> None:
    with kept("a", str(tmp_path / "missing")):
        behave(define())
    assert not (tmp_path / "missing").exists()


def test_outside_the_block_dataclasses_uses_the_built_in_function(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="in the block"), kept("a", str(tmp_path)):
        raise ValueError("in the block")
    assert "exec" not in vars(dataclasses)
    behave(define())

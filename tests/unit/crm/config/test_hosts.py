"""Host names become addresses before the daemons start, also while no name server answers."""

import json
import socket
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest

from crm import config as vigil_toml
from crm.config import hosts
from crm.config.resolved import FILE

DEBIAN = {"alpha": ["127.0.1.1"], "beta": ["10.0.0.2"]}
BOTH = {"alpha": ["2001:db8::1", "10.0.0.1"], "beta": ["10.0.0.2", "2001:db8::2"], "gamma": ["10.0.0.3"]}


def resolver(monkeypatch: pytest.MonkeyPatch, known: Mapping[str, list[str]]) -> None:
    def answer(host: str, *_: object, **__: object) -> list[tuple[int, int, int, str, tuple[str, int]]]:
        if host not in known:
            raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
        return [(socket.AF_INET, 0, 0, "", (address, 0)) for address in known[host]]

    monkeypatch.setattr(socket, "getaddrinfo", answer)


def config(state: Path, *addresses: str, ping: tuple[str, ...] = ()) -> vigil_toml.Config:
    nodes = [(name, [address]) for name, address in zip(("alpha", "beta", "gamma"), addresses, strict=False)]
    rule = vigil_toml.TieBreaker(type="ping", targets=ping) if ping else vigil_toml.TieBreaker()
    made = vigil_toml.example("c", nodes, this_node="alpha", tie_breaker=rule)
    return replace(made, paths=replace(made.paths, state_dir=str(state)))


def test_addresses_need_no_look_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    resolver(monkeypatch, {})
    assert hosts.look_up(config(tmp_path, "10.0.0.1", "10.0.0.2")) == {}


@pytest.mark.parametrize(
    ("addresses", "expected"),
    [
        (("alpha", "beta"), {"alpha": "2001:db8::1", "beta": "2001:db8::2"}),
        (("alpha", "beta", "gamma"), {"alpha": "10.0.0.1", "beta": "10.0.0.2", "gamma": "10.0.0.3"}),
        (("alpha", "10.0.0.9"), {"alpha": "10.0.0.1"}),
    ],
)
def test_all_nodes_on_a_link_get_one_kind_of_address(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, addresses: tuple[str, ...], expected: dict[str, str]
) -> None:
    resolver(monkeypatch, BOTH)
    assert hosts.look_up(config(tmp_path, *addresses)) == expected


def test_without_a_name_server_the_last_addresses_serve(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    wanted = config(tmp_path, "alpha", "beta", ping=("router",))
    resolver(monkeypatch, {**DEBIAN, "alpha": ["10.0.0.1"], "router": ["10.0.0.254"]})
    found = hosts.look_up(wanted)
    assert found == {"alpha": "10.0.0.1", "beta": "10.0.0.2", "router": "10.0.0.254"}
    (tmp_path / FILE).write_text(json.dumps({"key": [], "resolved": wanted.to_resolved_json(None, found)}))
    resolver(monkeypatch, {"alpha": ["10.0.0.1"]})
    assert hosts.look_up(wanted) == found


@pytest.mark.parametrize("text", ["", "[]", "{", '{"resolved": "{}"}', '{"resolved": "{\\"hosts\\": 3}"}'])
def test_a_damaged_cache_is_no_obstacle(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    (tmp_path / FILE).write_text(text)
    resolver(monkeypatch, {"alpha": ["10.0.0.1"]})
    assert hosts.look_up(config(tmp_path, "alpha", "beta")) == {"alpha": "10.0.0.1"}


def test_an_own_name_that_leads_to_loopback_is_a_problem(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Debian's installer writes such a line into /etc/hosts."""
    resolver(monkeypatch, DEBIAN)
    (text,) = hosts.only_here(config(tmp_path, "alpha", "beta"))
    assert text.startswith("alpha is 127.0.1.1 on this machine")
    resolver(monkeypatch, {**DEBIAN, "alpha": ["127.0.1.1", "10.0.0.1"]})
    assert hosts.only_here(config(tmp_path, "alpha", "beta")) == []
    assert hosts.look_up(config(tmp_path, "alpha", "beta"))["alpha"] == "10.0.0.1"

"""What would keep the daemons of a node from starting is found without starting them."""

import os
import socket
import threading
from dataclasses import replace

import pytest

from crm import config as vigil_toml
from crm.config.resolved import FILE
from crm.health.self_check import usable
from messaging.tiebreak import qdisk
from messaging.tiebreak.qdisk_blocks import DISK_SIZE
from messaging.wire import keyring


@pytest.fixture
def config(tmp_path):
    made = vigil_toml.example("web", [("alpha", ["10.0.0.1"]), ("beta", ["10.0.0.2"])], this_node="alpha")
    (tmp_path / "keys").touch(mode=0o600)
    (tmp_path / "keys").write_text(keyring.generate())
    paths = replace(made.paths, state_dir=str(tmp_path / "state"), run_dir=str(tmp_path / "run"))
    return replace(made, key_file=str(tmp_path / "keys"), paths=paths)


def with_tie_breaker(config, **settings):
    return replace(config, quorum=replace(config.quorum, tie_breaker=vigil_toml.TieBreaker(**settings)))


def test_a_good_configuration_has_no_problems(config):
    assert usable.problems(config) == []


@pytest.mark.parametrize(
    ("cluster", "label", "words"),
    [("web", "ours", ""), ("mail", "ours", "belongs to cluster 'mail'"), ("web", "theirs", "has the label 'theirs'")],
)
def test_a_quorum_disk_must_be_this_clusters(config, tmp_path, cluster, label, words):
    qdisk.make(str(tmp_path / "disk"), cluster, label)
    found = usable.problems(with_tie_breaker(config, type="qdisk", device=str(tmp_path / "disk"), label="ours"))
    assert [words in each for each in found] == ([True] if words else [])


def test_a_disk_that_is_missing_blank_or_hangs_prevents_no_start(config, tmp_path, monkeypatch):
    config = with_tie_breaker(config, type="qdisk", device=str(tmp_path / "disk"))
    assert usable.problems(config) == []
    (tmp_path / "disk").write_bytes(bytes(DISK_SIZE))
    assert usable.problems(config) == []
    answers = threading.Event()
    monkeypatch.setattr(qdisk, "check_ours", lambda *given: answers.wait())
    monkeypatch.setattr(usable, "DISK_LIMIT_S", 0)
    assert usable.problems(config) == []
    answers.set()


def test_a_watchdog_must_be_there_and_is_not_opened(config, tmp_path):
    device = tmp_path / "watchdog"
    config = replace(config, watchdog=replace(config.watchdog, device=str(device)))
    assert "load its driver" in usable.problems(config)[0]
    device.touch()
    assert "is no watchdog" in usable.problems(config)[0]
    device.unlink()
    os.mkfifo(device)  # nobody reads it, so it could not be opened
    assert usable.problems(config) == []


@pytest.mark.parametrize(
    ("name", "words"), [("gone/log", "there is no folder"), (".", "it is a folder"), ("log", ""), ("run/log", "")]
)
def test_the_log_file_must_be_writable(config, tmp_path, monkeypatch, name, words):
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    found = usable.problems(replace(config, paths=replace(config.paths, log_file=str(tmp_path / name))))
    assert [words in each for each in found] == ([True] if words else [])


def test_a_host_name_needs_an_answer_or_its_address_from_the_last_start(config, monkeypatch):
    def no_answer(*_, **__):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", no_answer)
    config = with_tie_breaker(config, type="ping", targets=("router",))
    assert "router does not resolve" in usable.problems(config)[0]
    config.state_dir.mkdir()
    (config.state_dir / FILE).write_text(r'{"resolved": "{\"hosts\": {\"router\": \"10.0.0.254\"}}"}')
    assert usable.problems(config) == []

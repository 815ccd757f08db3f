"""Finding the program that uses the port of a service."""

import os
import socket

import pytest

from agents.runner.diagnosis.ports import port_in
from crm.forecast.why.port_user import unit_in, user_of


@pytest.mark.parametrize(
    ("words", "port"),
    [
        ("bind() to 0.0.0.0:8080 failed (98: Address already in use)", "8080"),
        ("2026/12/24 06:45:39 [emerg] 27#27: bind() to [::]:80 failed (98: Address already in use)", "80"),
        ("(98)Address already in use: AH00072: make_sock: could not bind to address [::1]:443", "443"),
        ("Could not create server TCP listening socket *:6379: bind: Address already in use", "6379"),
        ("Bind to port 22 on 0.0.0.0 failed: Address already in use.", "22"),
        ("Do you already have another server running on port: 3306 ? The port is in use", "3306"),
        ("OSError: [Errno 98] Address already in use", "7000"),
        ("connection to 10.0.0.1:80 refused", ""),
    ],
)
def test_the_port_is_the_one_in_the_message_else_that_of_the_resource(words: str, port: str) -> None:
    assert port_in(words, "7000") == port


@pytest.mark.needs("ss")
def test_the_program_that_listens_is_named_with_its_pid() -> None:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        port = str(server.getsockname()[1])
        assert user_of(port) is None
        server.listen()
        user = user_of(port)
        assert user is not None
        assert "py" in user.words and f"(pid {os.getpid()}" in user.words
        assert user.stop.startswith(("kill ", "systemctl "))
    assert user_of(port) is None


@pytest.mark.parametrize(
    ("groups", "unit"),
    [
        ("0::/system.slice/apache2.service\n", "apache2.service"),
        ("12:pids:/system.slice/ssh.service\n1:name=systemd:/system.slice/ssh.service\n", "ssh.service"),
        ("0::/system.slice/system-postgresql.slice/postgresql@15-main.service\n", "postgresql@15-main.service"),
        ("0::/system.slice/vigild.service/agents\n", ""),
        ("0::/user.slice/user-0.slice/session-3.scope\n", ""),
    ],
)
def test_a_program_of_systemd_is_stopped_by_its_unit(groups: str, unit: str) -> None:
    """If the program were only killed, systemd would restart it."""
    assert unit_in(groups) == unit

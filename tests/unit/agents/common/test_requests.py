"""A health check tells each failure in words, and a monitor loads little for it."""

import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from agents.common.net.health_check import problem

MONITOR = """
import sys
from agents.services.service_check import problem
assert problem(sys.argv[1])
print(*sys.modules)
"""


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        (b"HTTP/1.0 302 Found\r\n\r\n", ""),
        (b"HTTP/1.0 503 Busy\r\n\r\n", "it answered 503 Busy"),
        (b"SSH-2.0", "SSH-2.0"),
        (b"", "Remote end closed connection without response"),
    ],
)
def test_the_answer_of_a_web_server_is_judged(answer, expected):
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor() as pool:
        server.settimeout(60)
        found = pool.submit(problem, f"http://127.0.0.1:{server.getsockname()[1]}/up?x=1", 60)
        with server.accept()[0] as client:
            assert client.recv(4096).startswith(b"GET /up?x=1 ")
            client.sendall(answer)
        assert found.result() == expected


def test_a_url_keeps_its_host_name_at_another_address():
    with socket.create_server(("127.0.0.2", 0)) as server, ThreadPoolExecutor() as pool:
        server.settimeout(60)
        found = pool.submit(problem, f"http://localhost:{server.getsockname()[1]}/", 60, address="127.0.0.2")
        with server.accept()[0] as client:
            assert b"Host: localhost:" in client.recv(4096)
            client.sendall(b"HTTP/1.0 200 OK\r\n\r\n")
        assert found.result() == ""


@pytest.mark.parametrize(
    ("check", "expected"), [("echo fine; exit $#", ""), ("exit 3", "exit code 3"), ("echo a; echo b; false", "b")]
)
def test_a_command_is_judged(check, expected):
    assert problem(check, 60) == expected


@pytest.mark.parametrize("check", ["false", "tcp://127.0.0.1:{}", "http://127.0.0.1:{}/"])
def test_a_monitor_loads_only_what_its_check_needs(check):
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        command = [sys.executable, "-c", MONITOR, check.format(refusing.getsockname()[1])]
        loaded = set(subprocess.check_output(command, text=True).split())
    assert not loaded & {"dataclasses", "asyncio", "agents.network.director"}
    assert ("ssl" in loaded) == check.startswith("http")

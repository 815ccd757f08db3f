"""ocf:vigil:ProbePort on loopback."""

import os
import random
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest
from fence_endpoints import free_port

from agents.common.net.check_server import MAX_CLIENTS
from agents.runner.paths import SHIPPED_OCF

Act = Callable[[str], subprocess.CompletedProcess[str]]


@pytest.fixture
def port() -> int:
    return free_port()


@pytest.fixture
def act(tmp_path: Path, port: int) -> Iterator[Act]:
    given = {"OCF_RESKEY_port": str(port), "OCF_RESKEY_address": "127.0.0.1", "OCF_RESKEY_CRM_meta_timeout": "60000"}
    environment = {**os.environ, **given, "HA_RSCTMP": str(tmp_path), "VIGIL_PYTHON": sys.executable}

    def run(action: str) -> subprocess.CompletedProcess[str]:
        command = [SHIPPED_OCF / "ProbePort", action]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)

    yield run
    run("stop")


def test_it_answers_beside_idle_and_garbage_connections_until_its_stop(act: Act, port: int) -> None:
    assert [act(each).returncode for each in ("monitor", "start")] == [7, 0]
    chance = random.Random(4)
    with ExitStack() as stack:
        for number in range(MAX_CLIENTS + 50):
            other = stack.enter_context(socket.create_connection(("127.0.0.1", port), source_address=("127.0.0.2", 0)))
            with suppress(OSError):
                other.send(chance.randbytes(chance.randrange(20_000) * (number % 2)))
        with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as balancer:
            balancer.request("GET", "/healthz?x")
            assert balancer.getresponse().status == 200
    assert [act(each).returncode for each in ("monitor", "stop", "monitor")] == [0, 0, 7]
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", port))


def test_a_port_that_is_taken_fails_the_start_with_its_reason(act: Act, port: int) -> None:
    with socket.create_server(("127.0.0.1", port)):
        ended = act("start")
    assert ended.returncode == 1 and f"the port {port} cannot be used: Address already in use" in ended.stderr

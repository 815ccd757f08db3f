"""The answers of ocf:vigil:PostgreSQL to load balancers, and the texts that it shares with `crm database`."""

import random
import socket
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection

import pytest

from agents.common.formats import postgresql_settings, replica_status
from agents.common.formats.replica_status import ReplicaStatus
from agents.common.net.check_server import MAX_CLIENTS, MAX_REQUEST_BYTES
from agents.keeper.clock import Clock
from agents.keeper.http_checks import HttpChecks, Snapshot, answer, response

SERVERS = {
    "p": Snapshot(primary=True),
    "s": Snapshot(replica=True, synchronous=True, lag_bytes=0),
    "a": Snapshot(replica=True, lag_bytes=2048),
    "u": Snapshot(replica=True),
    "-": Snapshot(),
}


@pytest.mark.parametrize(
    ("target", "good"),
    [
        ("/", "p"),
        ("/primary", "p"),
        ("/master/", "p"),
        ("/replica", "sau"),
        ("/replica?lag=2kB", "sa"),
        ("/replica?lag=2047", "s"),
        ("/read-only", "psau"),
        ("/sync", "s"),
        ("/async", "au"),
        ("/health", "psau"),
        ("/liveness", "psau-"),
    ],
)
def test_the_servers_that_a_path_accepts(target, good):
    assert {name: answer(target, each) for name, each in SERVERS.items()} == {
        name: 200 if name in good else 503 for name in SERVERS
    }


@pytest.mark.parametrize(("target", "status"), [("/replica?lag=much", 400), ("//[", 400), ("/restart", 404)])
def test_a_wrong_request(target, status):
    assert answer(target, SERVERS["s"]) == status


@pytest.mark.parametrize("text", ["work_mem", "port=1", "Recovery_Target=x", "include=x", "a='b", "a='b\nc'", "=1"])
def test_a_wrong_setting_is_refused(text):
    with pytest.raises(ValueError, match=r"expected|agent|quotation"):
        postgresql_settings.parse(text)


def test_settings_and_sights_are_read_back_and_damaged_ones_raise_nothing_else():
    chance = random.Random(1)
    own = ReplicaStatus(2, 5, True, "x", {"n2": (1, 2)}, {"a": "b"}, ("c",), True)
    assert replica_status.parse(own.text()) == own
    for _ in range(1000):
        values = {"a.b": "".join(chance.choices("'\" \\=#%xä", k=chance.randrange(6))), "c": ""}
        assert postgresql_settings.parse(postgresql_settings.text_of(values)) == values
        with suppress(ValueError):
            postgresql_settings.parse(values["a.b"])
        cut = chance.randrange(len(text := own.text()))
        found = replica_status.parse(
            text[:cut] + chance.choice(['"', "[]", "null", ""]) + text[cut + chance.randrange(9) :]
        )
        assert found is None or isinstance(found, ReplicaStatus)


@pytest.mark.parametrize(
    ("received", "status"),
    [
        (b"OPTIONS / HTTP/1.0\r\n\r\n", b"200"),
        (b"GET /replica HTTP/1.1\nHost: a\n\n", b"503"),
        (b"POST / HTTP/1.1\r\n\r\n", b"501"),
        (b"\x16\x03\n\n", b"400"),
        (b"GET /" + b"a" * MAX_REQUEST_BYTES, b"414"),
    ],
    ids=range(5),
)
def test_a_request_is_answered_when_its_head_is_complete(received, status):
    assert response(received[:10].rstrip(), SERVERS["p"]) is None
    assert response(received, SERVERS["p"]).split()[1] == status


def test_any_bytes_get_a_response():
    chance, parts = random.Random(1), (b"GET ", b"/", b"?lag=", b" HTTP/1.1", b"\r\n", b"\xff", b"//[", b"\0", b"9")
    for _ in range(2000):
        received = b"".join(chance.choices(parts, k=chance.randrange(8)))
        assert response(received + b"\n\n", SERVERS["s"]).startswith(b"HTTP/1.0 ")


def test_slow_clients_do_not_keep_a_load_balancer_from_its_answer():
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = free.getsockname()
    HttpChecks(*address, 600, Clock()).show(SERVERS["p"])
    with ExitStack() as slow:
        for _ in range(MAX_CLIENTS + 20):
            last = slow.enter_context(socket.create_connection(address, 60))
            last.sendall(b"GET / HTTP/1.1\r\nX")
        with closing(HTTPConnection(*address, timeout=60)) as balancer:
            balancer.request("GET", "/primary")
            assert balancer.getresponse().read() == b'{"role": "primary", "timeline": 0, "lag_bytes": null}'
        assert last.recv(1) == b""

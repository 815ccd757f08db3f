"""The proof of `crm protect` tries each port, or names it."""

from __future__ import annotations

import random
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from agents.services.units import dns_query
from agents.services.units.facts import Machine, Unit
from crm.workflows.protect import ports
from crm.workflows.protect.nodes import Survey

IP = "192.0.2.9"


def proof(udp, sender=None, ip=IP, of_asker=()):
    class Asker:
        def call(self, _method, /, **parameters):
            assert sender is not None and (parameters["node"], parameters["ip"]) == ("n2", ip)
            return {parameters["checks"]: sender}

    machines = {node: Machine({"a": Unit("a", udp=each)}) for node, each in (("n1", udp), ("n2", of_asker))}
    return ports.by_udp(Asker(), ip, Survey(machines), "n1", "n2")


@pytest.mark.parametrize(
    ("ip", "sender", "lines"),
    [
        (IP, IP, (1, 0, 0)),
        ("2001:db8::9", "2001:db8:0::9", (1, 0, 0)),
        (IP, "192.0.2.1", (0, 2, 0)),
        (IP, "", (0, 0, 1)),
    ],
)
def test_only_an_answer_from_the_address_proves_a_name_server(ip, sender, lines):
    report = proof([("", 53)], sender, ip)
    assert (len(report.done), len(report.failures), len(report.remaining)) == lines


def test_other_udp_ports_are_named_unless_they_are_on_loopback():
    sockets = [("127.0.0.1", 53), ("::1", 323), ("", 137), (IP, 137), ("", 1194), ("192.0.2.1", 123)]
    bound, anywhere, elsewhere = proof(sockets).remaining
    assert bound == "Not tested: UDP port 137." and "UDP port 1194, on all addresses" in anywhere
    assert "UDP port 123 only on other addresses" in elsewhere
    assert "1007 and 92 more" in proof([(IP, port) for port in range(1000, 1100)]).remaining[0]
    assert not proof([]).remaining


def test_an_older_node_is_not_asked_and_proves_nothing():
    assert "UDP was not tested" in proof(None).remaining[0]
    assert "Not tested: UDP port 53" in proof([("", 53)], of_asker=None).remaining[0]


def test_tcp_ports_without_a_check_are_named():
    listens = [("", 80), ("", 993), (IP, 995), ("127.0.0.1", 9000)]
    assert list(ports.untested_tcp(IP, listens, [f"http://{IP}/"])) == ["Not tested: TCP ports 993, 995."]


@pytest.mark.parametrize("source", ["127.0.0.1", "127.0.0.2"])
def test_the_sender_of_the_answer_is_found_among_other_packets(source):
    rng, (server, replier, stranger) = random.Random(1), (socket.socket(type=socket.SOCK_DGRAM) for _ in range(3))
    with server, replier, stranger, ThreadPoolExecutor(1) as thread:
        for each, host in ((server, "127.0.0.1"), (replier, source), (stranger, "127.0.0.3")):
            each.bind((host, 0))
        found = thread.submit(dns_query.sender, *server.getsockname(), 30)
        query, client = server.recvfrom(512)
        refusal = query[:2] + b"\x81\x05" + query[4:]
        others = (bytes((query[0] ^ 1,)) + rng.randbytes(size) for size in range(40))
        for noise in (b"", query, refusal[:11], *others):
            stranger.sendto(noise, client)
        replier.sendto(refusal, client)
        assert found.result() == source


def test_a_silent_server_has_no_sender():
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        assert dns_query.sender(*server.getsockname(), 0.01) == ""

"""The proof of `crm protect` tries each port, or names it."""

import random
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from agents.services.units import dns_query
from agents.services.units.facts import DNS_CHECK, Unit
from crm.health.proof import Evidence
from crm.workflows.protect import ports

IP = "192.0.2.9"
DIG = f"dig @{IP} shop.example | grep -q NOERROR"


def proof(udp, tcp=(), checks=(), ip=IP, answers=None, **options):
    """`answers`: all that n2 may be asked, with what it says."""

    class Asker:
        def call(self, _method, /, **parameters):
            assert parameters["node"] == "n2"
            return {parameters["checks"]: (answers or {})[parameters["checks"]]}

    evidence = ports.with_sockets(Evidence("a", "n1", (ip,), checks=checks), [Unit("a", listens=tcp, udp=udp)])
    return ports.judged(*ports.ask(Asker(), evidence, "n2", **options))


@pytest.mark.parametrize(
    ("ip", "sender", "grade"),
    [
        (IP, IP, "untested"),
        ("2001:db8::9", "2001:db8:0::9", "untested"),
        (IP, "192.0.2.1", "failed"),
        (IP, "", "untested"),
    ],
)
def test_the_own_query_only_finds_a_name_server_that_answers_from_another_address(ip, sender, grade):
    report = proof([("", 53)], ip=ip, answers={DNS_CHECK: sender})
    assert report.proof == grade and bool(report.failures) == (grade == "failed")


def test_a_command_that_names_the_address_has_to_pass_on_another_node():
    assert proof([("", 53)], checks=(DIG,), answers={DNS_CHECK: IP, DIG: ""}).proof == "proven"
    report = proof([("", 53)], checks=(DIG,), answers={DNS_CHECK: IP, DIG: "exit code 1"})
    assert (report.proof, report.failures) == ("untested", ()) and "exit code 1" in report.remaining[0]


@pytest.mark.parametrize("command", ["ask localhost", f"ask {IP}0", f"ask 1{IP}", f"ask {IP}.example"])
def test_any_other_command_runs_only_on_the_node_of_the_service_and_proves_no_port(command):
    report = proof([(IP, 67)], checks=(command,))
    assert (report.proof, report.done) == ("untested", (f"n1 passes the check `{command}`.",))
    assert f"and that names {IP}," in report.unproven[0]


def test_a_control_port_on_localhost_is_neither_asked_nor_a_proof():
    report = proof([(IP, 67)], [("127.0.0.1", 8000)], ("http://localhost:8000/",))
    assert (report.proof, report.failures) == ("untested", ())


def test_a_service_that_has_not_opened_the_new_address_fails_despite_its_control_port():
    report = proof([("192.0.2.1", 67)], [("", 8000)], answers={f"tcp://{IP}:8000": ""})
    assert report.proof == "failed" and report.failures[-1].endswith("crm resource restart a")


def test_an_older_node_is_not_asked_and_proves_nothing():
    assert proof(None, [("", 80)], answers={f"tcp://{IP}:80": ""}).proof == "untested"
    assert proof([("", 53)], knows_dns=False).proof == "untested"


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

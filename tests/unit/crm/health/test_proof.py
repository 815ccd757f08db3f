"""What counts as proven about a service, and the advice for what is not."""

import random
import shlex
from dataclasses import replace

import pytest

from agents.common.net.health_check import url_of
from crm.health.proof import Evidence, Grade, judge, worst
from crm.health.protocols import advise_check, name_ports, sockets_of

IP, OWN = "192.0.2.9", "192.0.2.1"


def evidence(tcp=(), udp=(), answered=(), ips=(IP,), **more):
    places = ([each if isinstance(each, tuple) else ("", each) for each in ports] for ports in (tcp, udp))
    urls = tuple(f"tcp://{IP}:{each}" if isinstance(each, int) else each for each in answered)
    return Evidence("app", "n1", ips, sockets_of(*places), answered=urls, **more)


CASES = {
    "a web server": (evidence([80, 443], answered=[80]), "proven"),
    "a web server with QUIC": (evidence([443], [443], [443]), "proven"),
    "Samba with NetBIOS": (evidence([139, 445], [137, (OWN, 138)], [139, 445]), "proven"),
    "a mail server with more ports than are asked": (evidence([25, 110, 143, 587, 993], answered=[25, 143]), "proven"),
    "a port for peers on the node's address": (evidence([5672, (OWN, 25672)], answered=[5672]), "proven"),
    "a port that changes with each start": (evidence([3128], [45000], [3128]), "proven"),
    "a worker": (evidence(ips=()), "proven"),
    "a server without an address, with a check": (evidence([21], ips=(), checks=("tcp:21",)), "proven"),
    "a VPN in the kernel, with a command": (evidence(checks=(f"connect {IP}",)), "proven"),
    "RADIUS with a command": (evidence(udp=[1812, 1813], checks=(f"ask {IP}",)), "proven"),
    "a command that has a secret and is hidden": (evidence(udp=[1812], checks=("lrm://",)), "proven"),
    "another spelling of the address": (
        evidence(udp=[("fd00::9", 547)], ips=("FD00:0::9",), checks=("ask FD00:0::9",)),
        "proven",
    ),
    "a command that is no client": (evidence(udp=[514], checks=("systemctl is-active app",)), "untested"),
    "syslog with its TCP port": (evidence([514], [514], [514]), "untested"),
    "only an address": (evidence(), "untested"),
    "a VPN": (evidence(udp=[1194]), "untested"),
    "a VPN on a high port": (evidence(udp=[51194]), "untested"),
    "DHCP with a control port": (evidence([8000], [(IP, 67)], [8000], checks=("http://localhost:8000/",)), "untested"),
    "an unknown UDP port with a control port": (evidence([8126], [8125], [8126]), "untested"),
    "DNS with its TCP port": (evidence([53], [53], [53]), "untested"),
    "FTP behind a firewall, with a control port": (evidence([21, 8080], answered=[8080]), "untested"),
    "TCP behind a firewall, with a local command": (evidence([6379], checks=("redis-cli ping",)), "untested"),
    "a server without an address or a check": (evidence([21], ips=()), "untested"),
    "unknown UDP ports": (evidence([80], answered=[80], knows_udp=False), "untested"),
    "ports that are not open yet": (evidence(ips=(), earlier=sockets_of([("", 21)], ())), "untested"),
    "DHCP on the node's address": (evidence([8000], [(OWN, 67)], [8000], checks=("ask",)), "failed"),
    "an unknown port on the node's address": (evidence(udp=[(OWN, 7777)]), "failed"),
    "DHCP that a move has lost": (evidence([8000], answered=[8000], earlier=sockets_of((), [(IP, 67)])), "failed"),
    "a question without an answer": (evidence([80], answered=[80], failures=("no answer",)), "failed"),
    "data that stay": (evidence([80], answered=[80], left=("/srv stays",)), "failed"),
}


@pytest.mark.parametrize(("known", "grade"), CASES.values(), ids=CASES)
def test_the_grade_of(known, grade):
    assert judge(known).failover == grade


@pytest.mark.parametrize(
    ("tcp", "udp", "words"),
    [
        ([53], [53], f"dig @{IP} NAME"),
        ([8000], [67], "DHCP client"),
        ([], [1194], "VPN client"),
        ([], [1812], "radclient"),
        ([21], [], f"ftp://{IP}/"),
        ([25, 8080], [], f"smtp://{IP}"),
        ([8080], [], "a URL or a command"),
        ([], [7777], "a command"),
    ],
)
def test_the_advice_fits_the_protocol_and_can_be_typed(tcp, udp, words):
    advice = advise_check(["app"], IP, evidence(tcp, udp).sockets)
    *command, check = shlex.split(advice.partition(":  ")[2])
    assert words in advice and command == ["crm", "protect", "app", "--check"] and url_of(check) is None


def test_the_advice_keeps_the_other_checks_and_names_no_command_that_would_refuse():
    dhcp = evidence([8000], [67], [8000], checks=("http://localhost:8000/",))
    assert judge(dhcp).untested[0].endswith("crm ra info ServiceCheck")
    (advice,) = judge(replace(dhcp, protect=("kea.service",))).untested
    assert advice.endswith("crm protect kea.service --check http://localhost:8000/ --check COMMAND")


def test_what_was_not_tried_is_named_without_a_lower_grade():
    proof = judge(evidence([80, 995, ("127.0.0.1", 9000), (OWN, 4369)], [1194], [80], checks=(f"ask {IP}",)))
    unasked, elsewhere, anywhere = proof.remarks
    assert proof.clients is Grade.PROVEN and unasked == "No node has asked TCP port 995."
    assert "TCP port 4369" in elsewhere and "UDP port 1194 on all addresses" in anywhere
    assert name_ports(evidence(udp=range(1000, 1100)).sockets).endswith("1007 and 92 more")


def test_a_password_in_a_check_is_hidden():
    assert "hunter2" not in judge(evidence(udp=[1812], checks=("ask --password=hunter2",))).passed[0]


@pytest.mark.parametrize("seed", range(50))
def test_less_evidence_never_gives_a_better_grade(seed):
    rng, ports = random.Random(seed), (21, 25, 53, 67, 80, 137, 443, 1194, 8000)
    tcp, udp = (
        [(rng.choice(("", IP, OWN, "::1")), each) for each in rng.sample(ports, rng.randrange(4))] for _ in "tu"
    )
    more = evidence(tcp, udp, [port for host, port in tcp if host in ("", IP)], checks=("ask",))
    for less in (replace(more, answered=()), replace(more, checks=()), replace(more, knows_udp=False)):
        assert worst((judge(more).failover, judge(less).failover)) is judge(less).failover
    assert judge(replace(more, answered=(), checks=())).failover is not Grade.PROVEN

"""`init`, `invite` and `join` behind real firewalls, and the kernel's answers that tell a firewall from a free port."""

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from systemd_lan import Server, lan

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.needs("systemd", "/sys/fs/cgroup/systemd", "nft"),
]

CRM = str(Path(sys.executable).with_name("crm"))
KNOCK = """
import socket, sys
from concurrent.futures import ThreadPoolExecutor
from agents.checks.port_probe import knock
there, nobody = sys.argv[1:]
cases = [(kind, there, port) for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM) for port in (1, 2, 3, 4)]
cases.append((socket.SOCK_STREAM, nobody, 1))
print(*ThreadPoolExecutor(9).map(lambda case: knock(case[0], "", *case[1:]).name, cases))
"""


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Server, Server]]:
    with lan(tmp_path_factory.mktemp("walls"), {"alpha": "10.0.0.1", "beta": "10.0.0.2"}) as (found, _):
        for number, server in enumerate(found.values(), 1):
            server.type(f"ip address add 2001:db8::{number}/64 dev eth0 nodad")
        yield found["alpha"], found["beta"]


def wall(server: Server, *rules: str) -> None:
    chain = "; ".join(("type filter hook input priority 0", *rules))
    server.run("nft", f"flush ruleset; table inet filter {{ chain input {{ {chain}; }}; }}")


def nft_line(said: str) -> str:
    return re.findall(r"nftables: +(nft .*)", said)[0]


@pytest.mark.parametrize("network", ["10.0.0.", "2001:db8::"])
def test_the_kernel_tells_a_firewall_from_a_free_port_and_from_a_machine_that_is_off(
    servers: tuple[Server, Server], network: str
) -> None:
    alpha, beta = servers
    ways = enumerate(("drop", "reject with icmpx admin-prohibited", "reject"), 2)
    wall(beta, *(f"meta l4proto {{ tcp, udp }} th dport {port} {way}" for port, way in ways))
    found = alpha.run(sys.executable, "-c", KNOCK, f"{network}2", f"{network}9").stdout.split()
    assert found[:4] == ["FREE", "SILENT", "REJECTED", "REJECTED"]
    assert found[4:] == ["FREE", "SILENT", "REJECTED", "FREE", "ABSENT"]


def test_each_step_names_the_closed_port_and_its_commands_open_it(servers: tuple[Server, Server]) -> None:
    alpha, beta = servers
    wall(alpha, "tcp dport 5411 reject with icmpx admin-prohibited", "udp dport 5410 drop")
    wall(beta, "tcp dport 5410 drop")
    said = alpha.run(CRM, "cluster", "init", "--node", "alpha=10.0.0.1", "--node", "beta=10.0.0.2").stderr
    assert "TCP port 5410 of beta (10.0.0.2) does not answer" in said
    invite = alpha.command(CRM, "cluster", "invite", "beta", "--minutes", "3")
    with subprocess.Popen(invite, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as waits:
        token = next(line.split()[-1] for line in waits.stdout or () if "--token" in line)
        beta.type(nft_line(said))
        alpha.type(nft_line(beta.run(CRM, "cluster", "join", "--token", token, check=False).stderr))
        said = beta.run(CRM, "cluster", "join", "--token", token).stderr
        assert "TCP port 5410 of beta" in waits.communicate()[1]
    assert "has not met alpha" in said
    alpha.type(nft_line(said))
    alpha.wait(lambda: alpha.online() == {"alpha", "beta"}, "the printed commands do not help")

"""Clients wait for a service that moves or restarts, and learn of a crash at once. The nodes have strict firewalls."""

import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial

import pytest
import visitors
from bare_postgresql import PROGRAMS
from conftest import LabCluster, make_labs
from data_faults.services import SERVICES, sh
from data_faults.site import POWER, built

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "nft")]
PORT, SIX = 8080, "2001:db8:77::100"
SERVER = f"""
import http.server, socket, time
class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        time.sleep(0.1)
        body = socket.gethostname().encode()
        self.send_response(200); self.send_header("Content-Length", str(len(body))); self.end_headers(); self.wfile.write(body)
    def log_message(self, *_): pass
class Server(http.server.ThreadingHTTPServer):
    address_family, request_queue_size = socket.AF_INET6, 1024
time.sleep(0.5)
Server(("::", {PORT}), Page).serve_forever()
"""
"""It listens late, answers slowly, and drops its requests when it is stopped."""
FIREWALL = f"""
table inet strict {{
    chain in {{ type filter hook input priority 10; ct state invalid drop; ct state established,related accept;
        ip daddr {{address}} tcp dport != {PORT} reject with icmpx admin-prohibited; }}
    chain through {{ type filter hook forward priority 10; reject with icmpx admin-prohibited; }}
}}
"""
SHOP = f"""
primitive four ocf:vigil:IPaddr params ip={{address}} op monitor interval=10s
primitive six ocf:vigil:IPaddr params ip={SIX} op monitor interval=10s
primitive web ocf:vigil:Process params command="{sys.executable} -IS {{server}}" op monitor interval=10s
group shop four six web
"""


@pytest.fixture(scope="module")
def site() -> Iterator[LabCluster]:
    with make_labs() as make:
        made = make("waiting")
        lab = made.lab
        (server := lab.folder / "server.py").write_text(SERVER)
        for node in lab.nodes:
            prepare(made, node)
        own = ["ip", "address", "add", "2001:db8:77::fe/64", "dev", "lan0", "nodad"]
        visitors.inside(lab, partial(subprocess.run, own, check=True))
        power = POWER.format(address=lab.power_address, port=lab.power_port(), nodes="n1 n2")
        made.configure(power + SHOP.format(address=lab.service_address, server=server))
        yield made


def prepare(site: LabCluster, node: str) -> None:
    rules = FIREWALL.replace("{address}", site.lab.service_address)
    sh(site, node, f"ip address add 2001:db8:77::{site.lab.number(node)}/64 dev eth0 nodad; nft '{rules}'")
    sh(site, node, "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1")


def server_of(site: LabCluster) -> str:
    """Wait until the service answers and no hold is left. Return its node."""
    site.wait_idle("n1")
    site.wait(lambda: not any("vigil_hold" in sh(site, each, "nft list tables") for each in ("n1", "n2")), "a hold")
    return visitors.inside(site.lab, partial(visitors.fetch, site.lab.service_address, PORT))


def test_no_request_fails_in_a_move_a_restart_and_a_standby(site: LabCluster) -> None:
    first = server_of(site)
    second = site.other(first)
    steps = (
        (("resource", "move", "shop", second), second),
        (("resource", "restart", "web"), second),
        (("resource", "restart", "shop"), second),
        (("node", "standby", second), first),
        (("node", "online", second), ""),
    )
    with ExitStack() as stack:
        asked = (partial(visitors.fetch, each, PORT) for each in (site.lab.service_address, SIX))
        crowds = [stack.enter_context(visitors.visiting(site.lab, each, 0.05)) for each in asked]
        for words, node in steps:
            site.crm("n1", "--force", "--wait", *words)
            for visits in crowds if node else ():
                site.wait(partial(visitors.has_answered, visits, node, time.time()), f"no answer after {words}")
    assert [each for visits in crowds for each in visits if each.error] == []


@pytest.mark.extended
def test_a_service_that_is_stopped_on_purpose_refuses_without_a_hold(site: LabCluster) -> None:
    node = server_of(site)
    site.crm("n1", "--force", "--wait", "resource", "stop", "web")
    try:
        assert "vigil_hold" not in sh(site, node, "nft list tables")
        with pytest.raises(ConnectionRefusedError):
            visitors.dial(site.lab, site.lab.service_address, PORT)
    finally:
        site.crm("n1", "--wait", "resource", "start", "web")


@pytest.mark.extended
def test_a_hold_ends_although_the_daemon_is_gone(site: LabCluster) -> None:
    node = server_of(site)
    [web] = map(int, sh(site, node, "pgrep -f '^[^ ]* -IS .*server.py'").split())
    sh(site, node, f"kill -STOP {web}")  # So the stop lasts.
    site.crm("n1", "--force", "resource", "move", "shop", site.other(node))
    held = partial(sh, site, node, "nft list set inet vigil_hold closed4 || true")
    site.wait(lambda: site.lab.service_address in held(), "no hold")
    os.kill(site.pids_of(node)["crm"][0], signal.SIGKILL)
    site.wait(lambda: site.lab.service_address not in held(), "the hold stays")
    sh(site, node, f"kill -KILL {web} || true")
    site.wait(lambda: site.place("web") == site.other(node), "the move does not go on")
    assert server_of(site) == site.other(node)


def test_idle_clients_learn_of_a_crash(site: LabCluster) -> None:
    node = server_of(site)
    with ExitStack() as stack:
        idle = [stack.enter_context(visitors.dial(site.lab, each, PORT)) for each in (site.lab.service_address, SIX)]
        site.wait(partial(knows_all, site, site.other(node), idle), "the spare does not learn of the connections")
        site.ask("crash", node=node)
        for each in idle:
            each.settimeout(60)
            with pytest.raises(ConnectionResetError):
                each.recv(1)
    site.ask("power-on", node=node)
    site.wait_formed()
    prepare(site, node)


def knows_all(site: LabCluster, node: str, clients: list[socket.socket]) -> bool:
    lines = site.crm(node, "cluster", "metrics").stdout.splitlines()
    return all(f'vigil_client_connections{{address="{each.getpeername()[0]}"}} 1' in lines for each in clients)


@pytest.mark.extended
@pytest.mark.needs(f"{PROGRAMS}/postgres")
def test_no_transaction_fails_in_a_switchover() -> None:
    with built(SERVICES["postgresql"]) as site:
        lab = site.lab
        with (
            site.clients.resting(),
            visitors.visiting(lab.lab, partial(visitors.transact, lab.lab.service_address), 0.5) as seen,
        ):
            for node in ("n2", "n1"):
                lab.crm("n1", "--wait", "resource", "switchover", "db", node)
                lab.wait(partial(visitors.has_answered, seen, "committed", time.time()), "no commit")
        assert [each for each in seen if each.error] == []

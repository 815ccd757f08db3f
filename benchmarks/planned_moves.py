"""Counts the requests that fail in planned moves of nginx, and in switchovers of PostgreSQL.

Usage: make planned-moves [OPTIONS="--moves 4 --systems vigil,keepalived,pacemaker,postgresql"]

Clients open 50 connections a second, make one attempt each, and have 20 s of patience. Each system has two nodes and
its usual configuration. Vigil has `crm protect nginx`. Pacemaker has a group of IPaddr2 and the unit. keepalived runs
nginx on both nodes, and the move is a stop of keepalived. For PostgreSQL, each transaction has its own connection, and
a power cut at the end compares the time until an idle client notices it with the gap for new connections.
Needs root. Exit code 1: a request has failed under Vigil.
"""

import argparse
import signal
import socket
import statistics
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

import labs
import pacemaker_lab
import visitors
from conftest import LabCluster, make_labs
from data_faults import stores
from data_faults.services import SERVICES, sh
from data_faults.site import POWER, built

from crm.shell.lab.layout import PREFIX

SERVES_S = 3
"""The time between two moves."""
NOTICE_LIMIT = 1.5
KEEPALIVED = """\
vrrp_script nginx {{
    script "/usr/bin/pgrep nginx"
}}
vrrp_instance web {{
    interface eth0
    virtual_router_id 51
    state BACKUP
    nopreempt
    priority {priority}
    virtual_ipaddress {{
        {address}/{prefix}
    }}
    track_script {{
        nginx
    }}
}}
"""
PACEMAKER = """\
property stonith-enabled=false
primitive address ocf:heartbeat:IPaddr2 params ip={address} cidr_netmask={prefix} op monitor interval=10s
primitive server systemd:nginx op monitor interval=10s
group web address server
location first web 1: n1
"""
type Move = Callable[[str, str], object]


def under_vigil(site: LabCluster) -> Move:
    lab = site.lab
    site.configure(POWER.format(address=lab.power_address, port=lab.power_port(), nodes="n1 n2"))
    sh(site, "n1", f"systemctl start nginx; crm --force protect nginx --ip {lab.service_address}")
    return lambda _, new: site.crm("n1", "--force", "--wait", "resource", "move", "nginx", new)


def under_keepalived(site: LabCluster) -> Move:
    labs.stop_vigil(site.lab, pacemaker_lab.LIMIT_S)
    start = "systemd-run --collect --unit vrrp keepalived --dont-fork"
    for node, priority in (("n1", 150), ("n2", 100)):
        text = KEEPALIVED.format(priority=priority, address=site.lab.service_address, prefix=PREFIX)
        sh(site, node, f"echo '{text}' > /etc/keepalived/keepalived.conf; systemctl start nginx; {start}")
    return lambda old, _: sh(site, old, f"systemctl stop vrrp; {start}")


def under_pacemaker(site: LabCluster) -> Move:
    lab = site.lab
    pacemaker_lab.start(lab)
    pacemaker_lab.configure(lab, PACEMAKER.format(address=lab.service_address, prefix=PREFIX))
    words = (*pacemaker_lab.DEBIANS, pacemaker_lab.CRMSH, "--wait", "resource", "move", "web")
    return lambda _, new: pacemaker_lab.run(lab, "n1", *words, new)


SYSTEMS = {"vigil": under_vigil, "keepalived": under_keepalived, "pacemaker": under_pacemaker}


@contextmanager
def counted(name: str, site: LabCluster, ask: Callable[[], str], moves: int) -> Iterator[list[visitors.Visit]]:
    with visitors.visiting(site.lab, ask) as visits:
        yield visits
    errors = Counter(each.error for each in visits if each.error)
    times = [each.ended - each.began for each in visits]
    print(
        f"{name}: {errors.total()} of {len(visits)} requests failed in {moves} moves; "
        f"median {statistics.median(times):.3f} s, slowest {max(times):.1f} s {dict(errors)}",
        flush=True,
    )


def measure_web(name: str, moves: int) -> int:
    with make_labs() as make:
        site = make(name, systemd=True)
        for node in site.lab.nodes:
            page = 'server { listen 80; return 200 "$hostname"; }'
            sh(site, node, f"rm -f /etc/nginx/sites-enabled/*; echo '{page}' > /etc/nginx/conf.d/page.conf")
        move, ask = SYSTEMS[name](site), partial(visitors.fetch, site.lab.service_address, 80)

        def server() -> str:
            with suppress(OSError):
                return visitors.inside(site.lab, ask)
            return ""

        site.wait(lambda: bool(server()), "nginx does not answer")
        with counted(name, site, ask, moves) as visits:
            for _ in range(moves):
                time.sleep(SERVES_S)
                move(old := server(), new := site.other(old))
                site.wait(partial(visitors.has_answered, visits, new, time.time()), f"{new} does not answer")
            time.sleep(SERVES_S)
    return sum(bool(each.error) for each in visits)


def measure_database(moves: int) -> bool:
    """Return whether a limit is missed."""
    with built(SERVICES["postgresql"], forgets=False) as site, site.clients.resting():
        lab, address = site.lab, site.lab.lab.service_address
        # The clients that have waited arrive together, and the lab's server takes only a few.
        for node in lab.lab.nodes:
            sh(lab, node, "cd /; runuser -u postgres -- psql -c 'ALTER SYSTEM SET max_connections = 100'")
        lab.crm("n1", "database", "restart", "db")
        with counted("postgresql", lab, partial(visitors.transact, address), moves) as visits:
            for _ in range(moves):
                time.sleep(SERVES_S)
                lab.crm("n1", "--wait", "resource", "switchover", "db", lab.other(lab.place("db-ip")))
            time.sleep(SERVES_S)
        primary = lab.place("db-ip")
        with visitors.dial(lab.lab, address, stores.Postgresql.PORT) as idle:
            time.sleep(SERVES_S)  # The spare learns of a connection at the next tick.
            began = time.time()
            lab.ask("crash", node=primary)
            with visitors.visiting(lab.lab, partial(knock, address)) as knocks:
                with suppress(ConnectionResetError):
                    idle.recv(1)
                noticed_s = time.time() - began
                lab.wait(partial(visitors.has_answered, knocks, "open", began), "the address does not answer")
        gap_s = min(each.ended for each in knocks if each.answer) - began
        print(f"an idle client notices a crash after {noticed_s:.2f} s: {noticed_s / gap_s:.2f} of the gap")
    return any(each.error for each in visits) or noticed_s > NOTICE_LIMIT * gap_s


def knock(address: str) -> str:
    socket.create_connection((address, stores.Postgresql.PORT), 0.1).close()
    return "open"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--moves", type=int, default=4)
    parser.add_argument("--systems", default=",".join((*SYSTEMS, "postgresql")))
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is taken down
    names = options.systems.split(",")
    failed = {name: measure_web(name, options.moves) for name in names if name in SYSTEMS}
    missed = "postgresql" in names and measure_database(options.moves)
    return int(missed or bool(failed.get("vigil")))


if __name__ == "__main__":
    sys.exit(main())

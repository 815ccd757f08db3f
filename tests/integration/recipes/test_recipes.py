"""docs/recipes: from the old configuration on the page to a cluster that does what the old one did."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import LabCluster, make_labs
from outside import Outside

from crm.shell.lab import cluster
from crm.shell.lab.layout import SUBNET
from messaging.arbiter import certificates

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs("root", "namespaces", "ocf:heartbeat:IPaddr2", "nginx", "haproxy", "pg_ctlcluster"),
]

PAGES = Path(__file__).resolve().parents[3] / "docs" / "recipes"
FIRST, SECOND = f"{SUBNET}.100", f"{SUBNET}.200"
POSTGRESQL = Path("/usr/lib/postgresql/15/bin")


def block(page: str, language: str) -> str:
    found = re.search(
        rf"^```{language}\n(.*?)^```", (PAGES / page).read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL
    )
    assert found, f"{page} has no {language}"
    return found[1]


def here(text: str) -> str:
    """Replace the example addresses of a page with addresses of the lab's network."""
    return text.replace("192.0.2.", f"{SUBNET}.")


def of_the_second(text: str) -> str:
    """Return the configuration of the second machine, with swapped priorities as the page describes."""
    return (
        text.replace("router_id n1", "router_id n2")
        .replace("priority 100", "priority X")
        .replace("priority 90", "priority 100")
        .replace("priority X", "priority 90")
    )


class Room(LabCluster):
    """Two machines that run all recipes in turn, and the machines around them."""

    outside: Outside

    def take_over(self, page: str, folder: Path) -> str:
        """Return the result of `crm import` for the page's old configuration. The page must show the same."""
        old = block(page, "keepalived")
        files = []
        for name, text in (("n1", old), ("n2", of_the_second(old))):
            files.append(folder / f"{name}.conf")
            files[-1].write_text(text)
        self.crm("n1", "import", *map(str, files), "--to", str(folder / "new"))
        imported = (folder / "new" / "site.crm").read_text()
        assert imported == block(page, "crm"), f"{page} shows something else"
        return here(imported)

    def begin(self, configuration: str) -> None:
        """Replace the cluster's configuration."""
        self.crm(
            "n1",
            "--force",
            "configure",
            "load",
            "replace",
            "-",
            text=f"property fencing-enabled=false\n{configuration}",
        )

    def on(self, node: str, script: str) -> str:
        ran = cluster.run(self.lab, node, ["sh", "-ec", script], text=True, capture_output=True, cwd="/")
        assert ran.returncode == 0, f"{node}: {script}: {ran.stdout}{ran.stderr}"
        return str(ran.stdout)

    def write(self, path: str, text: str) -> None:
        for node in self.lab.nodes:
            ran = cluster.run(self.lab, node, ["tee", path], input=text, text=True, capture_output=True)
            assert ran.returncode == 0, ran.stderr

    def owned(self, by_n1: set[str], by_n2: set[str]) -> bool:
        shown = [self.on(node, "ip -4 -o addr show dev eth0") for node in ("n1", "n2")]
        both = {FIRST, SECOND}
        return [both & set(re.findall(r"inet ([\d.]+)/", each)) for each in shown] == [by_n1, by_n2]


@pytest.fixture(scope="module")
def room() -> Iterator[Room]:
    with make_labs() as make:
        made = Room(make().lab)
        with Outside(made.lab) as made.outside:
            yield made


@pytest.mark.extended
def test_two_addresses_crosswise_with_a_checked_program(room: Room, tmp_path: Path) -> None:
    imported = room.take_over("addresses.md", tmp_path)
    room.begin(
        imported.replace(f"{SUBNET}.101", FIRST)
        .replace(f"{SUBNET}.102", SECOND)
        .replace("/etc/keepalived/notify.sh", "echo >> /var/tmp/notices")
    )
    room.wait(lambda: room.owned({FIRST}, {SECOND}), "each node has its own address")
    # The check on n1 fails, so its priority of 100 falls below the 90 of the other node.
    room.on("n1", "touch /run/web-is-ill")
    room.wait(lambda: room.owned(set(), {FIRST, SECOND}), "both addresses are on n2")
    room.on("n1", "rm /run/web-is-ill")
    room.wait(lambda: room.owned({FIRST}, {SECOND}), "the first address is back")
    room.wait(
        lambda: {"master", "backup"} <= set(room.on("n1", "cat /var/tmp/notices || true").split()),
        "the script was told",
    )


@pytest.mark.workload("load balancers")
def test_load_balancers_crosswise_with_four_real_servers_and_a_sorry_page(room: Room, tmp_path: Path) -> None:
    outside, pairs = room.outside, {FIRST: {"a21": 21, "a22": 22}, SECOND: {"a31": 31, "a32": 32}}
    for address, servers in pairs.items():
        for name, number in servers.items():
            outside.add(name, number, virtual=(address,))
            outside.serve(name, 80)
    # The sorry page is on the machines themselves.
    room.write("/etc/nginx/sorry.conf", SORRY)
    for node in room.lab.nodes:
        room.on(node, "nginx -c /etc/nginx/sorry.conf")
    room.begin(room.take_over("load-balancers.md", tmp_path))
    room.wait(lambda: room.owned({FIRST}, {SECOND}), "each node has its own address")
    for address, servers in pairs.items():
        room.wait(
            lambda address=address, servers=servers: outside.answers(f"http://{address}/") == set(servers),
            f"both real servers of {address} answer",
        )
    # One server of the first address ends, then the other.
    outside.end("a21", 80)
    room.wait(lambda: outside.answers(f"http://{FIRST}/") == {"a22"}, "the one that is left answers")
    outside.end("a22", 80)
    room.wait(lambda: outside.answers(f"http://{FIRST}/") == {"sorry\n"}, "the sorry page answers")
    outside.serve("a21", 80)
    room.wait(lambda: outside.answers(f"http://{FIRST}/") == {"a21"}, "the server is back")
    # The first machine leaves, and the second does the work of both.
    room.crm("n1", "node", "standby", "n1")
    room.wait(lambda: room.owned(set(), {FIRST, SECOND}), "both addresses are on n2")
    room.wait(lambda: outside.answers(f"http://{FIRST}/") == {"a21"}, "n2 balances the first address")
    room.wait(lambda: outside.answers(f"http://{SECOND}/") == {"a31", "a32"}, "n2 balances its own address")
    room.crm("n1", "node", "online", "n1")
    for node in room.lab.nodes:
        room.on(node, "nginx -c /etc/nginx/sorry.conf -s stop")


SORRY = """\
worker_processes 1;
pid /run/nginx-sorry.pid;
error_log /var/log/nginx/error.log;
events {}
http { access_log off; server { listen 80; location / { return 200 "sorry\\n"; } } }
"""


@pytest.mark.extended
def test_nginx_proxies_crosswise_whose_process_is_checked(room: Room, tmp_path: Path) -> None:
    room.write("/etc/nginx/nginx.conf", SORRY.replace("sorry", "proxy"))
    for node in room.lab.nodes:
        room.on(node, "nginx")
    imported = room.take_over("nginx-proxies.md", tmp_path)
    room.begin(imported)
    room.wait(lambda: room.owned({FIRST}, {SECOND}), "each node has its own address")
    room.on("n1", "nginx -s stop")
    room.wait(lambda: room.owned(set(), {FIRST, SECOND}), "both addresses are where nginx runs")
    room.on("n1", "nginx")
    room.wait(lambda: room.owned({FIRST}, {SECOND}), "the first address is back")
    # Second part of the page: the cluster manages nginx itself, and restarts it.
    for node in room.lab.nodes:
        room.on(node, "nginx -s stop")
    kept = [line for line in re.split(r"\n(?! )", imported) if "chk_nginx" not in line]
    room.begin("\n".join(kept) + here(block("nginx-proxies.md", "statements")))
    room.wait(lambda: room.outside.ask(f"http://{FIRST}/") == "proxy\n", "the cluster has started nginx")
    room.on("n1", "nginx -s stop")
    room.wait(lambda: room.owned({FIRST}, {SECOND}) and room.outside.ask(f"http://{FIRST}/") == "proxy\n", "it is back")


INSTANCE = """
vrrp_instance {name} {{
    state {state}
    interface eth0
    virtual_router_id {number}
    priority 100
    advert_int 1
    virtual_ipaddress {{
        {address}/24
    }}
{more}}}
"""
BALANCED = """
virtual_server {address} 80 {{
    delay_loop 2
    lb_algo rr
    lb_kind DR
    protocol TCP
    real_server {subnet}.21 80 {{
        TCP_CHECK {{
            connect_timeout 2
        }}
    }}
}}
"""
FIRST_ONE = INSTANCE.format(name="VI_1", state="MASTER", number=51, address=FIRST, more="")
TOGETHER = "vrrp_sync_group VG_1 {\n    group {\n        VI_1\n        VI_2\n    }\n}\n"
SETUPS = {
    "master and backup": (FIRST_ONE, {FIRST}),
    "a pair of load balancers": (FIRST_ONE + BALANCED.format(address=FIRST, subnet=SUBNET), {FIRST}),
    "two networks that move together": (
        TOGETHER
        + FIRST_ONE
        + INSTANCE.format(
            name="VI_2", state="MASTER", number=61, address=SECOND, more="    track_interface {\n        eth0\n    }\n"
        ),
        {FIRST, SECOND},
    ),
}
"""The classic keepalived setups without a recipe page. The other three of the six are tested above."""


@pytest.mark.workload("an import of keepalived")
@pytest.mark.parametrize("setup", SETUPS)
def test_a_classic_setup_of_keepalived_moves_its_addresses(room: Room, tmp_path: Path, setup: str) -> None:
    text, addresses = SETUPS[setup]
    for node in ("n1", "n2"):
        (tmp_path / f"{node}.conf").write_text(
            f"global_defs {{\n    router_id {node}\n}}\n{text if node == 'n1' else text.replace('priority 100', 'priority 90')}"
        )
    room.crm("n1", "import", f"{tmp_path}/n1.conf", f"{tmp_path}/n2.conf", "--to", str(tmp_path / "new"))
    room.begin((tmp_path / "new" / "site.crm").read_text())
    room.wait(lambda: room.owned(addresses, set()), "the first machine has the addresses")
    room.crm("n1", "node", "standby", "n1")
    room.wait(lambda: room.owned(set(), addresses), "the second one has them")
    room.crm("n1", "node", "online", "n1")
    room.wait(lambda: room.owned(addresses, set()), "they are back")


@pytest.mark.extended
def test_a_proxy_follows_the_running_services(room: Room) -> None:
    room.write("/etc/nginx/proxy.conf", block("follow-what-runs.md", "nginx"))
    room.write("/etc/nginx/upstreams.j2", block("follow-what-runs.md", "jinja"))
    room.begin(here(block("follow-what-runs.md", "crm")))

    def answering() -> set[str]:
        return {name for name in ("n1", "n2") for each in room.outside.answers(f"http://{FIRST}/") if name in each}

    room.wait(lambda: answering() == {"n1", "n2"}, "the application answers on both machines")
    room.crm("n1", "resource", "ban", "applications", "n2")
    room.wait(lambda: answering() == {"n1"}, "only where it runs")
    room.crm("n1", "resource", "clear", "applications")
    room.wait(lambda: answering() == {"n1", "n2"}, "and again on both")


@pytest.mark.extended
def test_the_entry_to_a_kubernetes_control_plane(room: Room, tmp_path: Path) -> None:
    outside, api = room.outside, f"https://{FIRST}:6443/readyz"
    certificates.make_authority(tmp_path / "ca")
    certificate = certificates.add_cluster(tmp_path / "ca", "api")
    for number in (1, 2, 3):
        outside.add(f"api{number}", 20 + number)
        outside.serve(f"api{number}", 6443, certificate)
    room.write("/etc/haproxy/kubernetes.cfg", here(block("kubernetes.md", "haproxy")))
    room.begin(here(block("kubernetes.md", "crm")))
    room.wait(lambda: outside.answers(api) == {"api1", "api2", "api3"}, "all three API servers answer")
    outside.end("api2", 6443)
    room.wait(lambda: outside.answers(api) == {"api1", "api3"}, "those that are left answer")
    room.on(room.crm("n1", "resource", "status", "address").stdout.split()[-1], "pkill -x haproxy")
    room.wait(lambda: outside.answers(api) == {"api1", "api3"}, "the entry is open again")


@pytest.mark.extended
def test_postgresql_with_a_standby(room: Room) -> None:
    page, lab = "postgresql-debian-agents.md", room.lab
    for node in lab.nodes:
        room.on(node, block(page, "both"))
    room.on("n1", here(block(page, "first")))
    room.on("n2", here(block(page, "second")))
    room.on("n1", f'cd / && su postgres -c "{POSTGRESQL}/pg_ctl -w -D /srv/db stop"')
    room.begin(
        f"primitive power stonith:fence_vigil_lab params ip={lab.power_address} ipport={lab.power_port()} "
        f'pcmk_host_list="n1 n2"\n{here(block(page, "crm"))}property fencing-enabled=true stonith-action=off\n'
    )

    def states(node: str) -> str:
        return room.on(node, f"{Path(sys.executable).parent}/crm_mon -1A")

    def sql(node: str, statement: str) -> str:
        return room.on(
            node, f"cd / && su postgres -c \"psql -h /var/run/postgresql -qtAc '{statement}'\" || true"
        ).strip()

    room.wait(lambda: "HS:sync" in states("n1"), "there is a standby")
    primary = next(node for node in lab.nodes if sql(node, "select pg_is_in_recovery()") == "f")
    other = room.other(primary)
    sql(primary, "create table t as select 42 as n")
    room.ask("crash", node=primary)
    room.wait(
        lambda: sql(other, "select n from t where not pg_is_in_recovery()") == "42", "the standby serves every row"
    )
    # The old primary returns with data that cannot be trusted.
    room.ask("power-on", node=primary)
    room.wait_formed()
    room.on(primary, block(page, "both"))  # /run was emptied; with systemd the package makes its folder again
    room.wait(lambda: "PGSQL.lock" in room.crm(other, "status").stdout, "the old data are refused")
    room.wait_idle(other)  # The agent has finished its operations on the old data.
    room.on(primary, here(block(page, "again")))
    room.crm(other, "resource", "cleanup", "dbs")
    room.wait(lambda: "HS:sync" in states(other), "there is a standby again")
    # In a planned switch, the standby gets the primary's last record. Without the address, the sender would time out.
    sql(other, "insert into t values (43)")
    room.crm(other, "node", "standby", other, "--wait")
    assert sql(primary, "select max(n) from t where not pg_is_in_recovery()") == "43"
    last = room.on(other, f"{POSTGRESQL}/pg_controldata /srv/db | sed -n 's/^Latest checkpoint location: *//p'").strip()
    received = sql(primary, "select pg_last_wal_receive_lsn()")
    assert [int(part, 16) for part in received.split("/")] > [int(part, 16) for part in last.split("/")]

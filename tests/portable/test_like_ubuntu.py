"""The tutorial and the wizards of the databases on servers like a current Ubuntu's."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import rig_image
from debian_package import ROOT
from plain_servers import ADDRESSES, FENCING, LIMIT_S, Pair, give, pair, slowly
from systemd_lan import ROUTER, Router, Server, lan
from test_make_install import clone, install_and_join, prepare
from test_pacemakers_place import shell, typed
from test_packages import follow_the_last_steps, switched_plugs

pytestmark = [
    pytest.mark.extended,
    pytest.mark.needs("systemd", "mmdebstrap", "commit:HEAD"),
    pytest.mark.timeout(3600),
]

NETPLAN = """\
network:
  version: 2
  ethernets:
    eth0:
      addresses: [{address}/24]
      routes: [{{to: default, via: {gateway}}}]
      accept-ra: false
      link-local: []
"""


def use_netplan(server: Server) -> None:
    """Replace the address that the lab has set by the same one from netplan."""
    address = ADDRESSES[typed(server, "hostname").strip()]
    server.write("/etc/netplan/50-lan.yaml", NETPLAN.format(address=address, gateway=ROUTER), 0o600)
    typed(server, "ip address flush dev eth0; netplan generate; systemctl start dbus systemd-networkd")
    server.wait(lambda: "(configured)" in typed(server, "networkctl status eth0"), "netplan has set no address")


def boot_with_netplan(server: Server, name: str, router: Router) -> None:
    server.boot()
    router.connect(server, name, ADDRESSES[name])
    use_netplan(server)
    typed(server, "systemctl start nginx vigild")


def test_a_fresh_clone_leads_to_the_web_page_of_the_tutorial(tmp_path: Path) -> None:
    with lan(tmp_path, ADDRESSES, rig_image.unpacked("like-ubuntu"), lasting=True) as (servers, router):
        alpha, beta = servers["alpha"], servers["beta"]
        for server in (alpha, beta):
            use_netplan(server)
        prepare(alpha)
        clone(alpha)
        install_and_join(alpha, beta)
        assert all("uutils" in typed(alpha, f"{program} --version") for program in ("cp", "install", "timeout"))
        assert "sudo-rs" in typed(alpha, "sudo --version")
        with switched_plugs(router, tmp_path / "plugs") as plugs:
            follow_the_last_steps(alpha, beta, router, plugs, boot_with_netplan)

        # `netplan apply` ends with these commands. It also needs udev, which a container lacks.
        typed(alpha, "netplan generate; networkctl reload; networkctl reconfigure eth0")
        ask = ("curl", "-sf", "--retry", "60", "--retry-delay", "1", "--retry-all-errors", "http://10.0.0.100/")
        assert router.run(*ask).stdout


@dataclass(frozen=True)
class Database:
    """The commands `write` and `read` work through the cluster's address. `write` has a place for a number."""

    recipe: str
    resource: str
    unit: str
    address: str
    create: str
    write: str
    read: str


PSQL = "PGPASSWORD=SECRET psql -h 10.0.0.101 -U app -qtAc"
MARIADB = "mariadb -h 10.0.0.101 -uapp -pSECRET app -Ne"
VALKEY = "REDISCLI_AUTH=$(crm resource secret cache-delay show password) valkey-cli -e -h 10.0.0.102"
DATABASES = {
    "PostgreSQL 18": Database(
        "postgresql",
        "db",
        "postgresql@18-main",
        "10.0.0.101",
        f"{PSQL} 'create table t (n int)'",
        f"{PSQL} 'insert into t values ({{}})'",
        f"{PSQL} 'select n from t order by n'",
    ),
    "MariaDB 11.8": Database(
        "mariadb",
        "db",
        "mariadb",
        "10.0.0.101",
        f"{MARIADB} 'create table t (n int)'",
        f"{MARIADB} 'insert into t values ({{}})'",
        f"{MARIADB} 'select n from t order by n'",
    ),
    "Valkey": Database(
        "redis",
        "cache",
        "valkey-server",
        "10.0.0.102",
        f"{VALKEY} ping",
        f"printf 'rpush t {{}}\\nwait 1 10000\\n' | {VALKEY}",
        f"{VALKEY} lrange t 0 -1",
    ),
}


def recipe(name: str) -> list[str]:
    page = (ROOT / f"docs/recipes/{name}.md").read_text("utf-8").replace("192.0.2.", "10.0.0.")
    return [each.strip() for each in re.findall(r"(?ms)^```sh\n(.*?)^```", page)]


@pytest.fixture
def cluster(dist: Path, tmp_path: Path) -> Iterator[Pair]:
    with pair(tmp_path, rig_image.unpacked("like-ubuntu")) as both:
        for server in (both.alpha, both.beta):
            use_netplan(server)
            server.write("/etc/hosts", "127.0.0.1 localhost\n10.0.0.1 alpha\n10.0.0.2 beta\n")
            give(server, dist, "vigil_*_amd64.deb", "vigil.deb")
            slowly(server, "dpkg -i vigil.deb")
        both.form(FENCING)
        yield both


@pytest.mark.parametrize("name", DATABASES)
def test_the_wizard_of_a_database_leads_to_a_switchover_and_a_failover(name: str, cluster: Pair) -> None:
    database, servers = DATABASES[name], (cluster.alpha, cluster.beta)
    wizard, use = recipe(database.recipe)[:2]

    def primary() -> Server:
        (found,) = (each for each in servers if typed(each, f"ip -o address show to {database.address}"))
        return found

    for server in servers:
        typed(server, f"systemctl start {database.unit}")  # As its package does.
    typed(cluster.alpha, f"{wizard} --force")
    first = primary()
    first.run("bash", "-ec", use.replace("redis-cli", "valkey-cli"))
    typed(first, f"{database.create}; {database.write.format(1)}; crm resource switchover {database.resource}")
    second = primary()
    assert second is not first
    typed(first, database.write.format(2))
    first.wait(lambda: '"progress": "behind"' not in typed(first, "crm status --json"), "the standby is behind")

    second.cut_power()
    first.wait(lambda: shell(first, database.write.format(3)).returncode == 0, "no write succeeds", LIMIT_S)
    assert typed(first, database.read).split() == ["1", "2", "3"]
    assert len(cluster.plugs.journal) == 1

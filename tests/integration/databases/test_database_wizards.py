"""The recipes for databases, typed on machines where Debian's service already runs. The databases are the judges."""

import re
from pathlib import Path

import pytest
from conftest import LabCluster, make_labs

from crm.shell.lab import cluster
from crm.shell.lab.layout import SUBNET

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.needs("root", "namespaces", "systemd"),
    pytest.mark.timeout(900),
]
PAGES = Path(__file__).resolve().parents[3] / "docs" / "recipes"


def blocks(page):
    text = (PAGES / f"{page}.md").read_text().replace("192.0.2.", f"{SUBNET}.")
    return [each.strip() for each in re.findall(r"^```sh\n(.*?)^```", text, re.MULTILINE | re.DOTALL)]


class Site(LabCluster):
    def sh(self, node, script, code=0):
        ended = cluster.run(self.lab, node, ["bash", "-ec", script], input="", text=True, capture_output=True, cwd="/")
        assert ended.returncode == code, f"{script}: {ended.stdout}{ended.stderr}"
        return ended.stderr if code else ended.stdout.strip()

    def everywhere(self, script):
        return [self.sh(node, script) for node in self.lab.nodes]

    def primary(self, last):
        (node,) = (each for each in self.lab.nodes if f"{SUBNET}.{last}/" in self.sh(each, "ip -o address"))
        return node

    def remove(self, name):
        self.sh("n1", f"crm --force --wait resource stop {name}-copies {name}-delays")
        self.sh("n1", f"crm --force --wait configure delete {name}-ip {name}-servers {name} {name}-delay")
        self.sh("n1", f"crm_attribute -D -n {name}_REPL_INFO")


@pytest.fixture(scope="module")
def site():
    with make_labs() as make:
        made = make(systemd=True, kind=Site)
        made.configure(
            f"primitive power stonith:fence_vigil_lab params ip={made.lab.power_address} "
            f'ipport={made.lab.power_port()} pcmk_host_list="n1 n2"\nproperty stonith-enabled=true'
        )
        yield made


@pytest.mark.needs("redis-server", "ocf:heartbeat:redis")
def test_all_missing_prerequisites_are_named_at_once(site):
    site.sh("n2", "mv /usr/bin/redis-cli /root; crm --force node standby n1")
    said = site.sh("n1", "crm --force script run redis ip=198.51.100.1", 1)
    site.sh("n2", "mv /root/redis-cli /usr/bin; crm node online n1")
    for problem in ("n2: it lacks redis-cli", "n1: it is on standby", "n1: 198.51.100.1 is in none of its networks"):
        assert problem in said
    assert site.everywhere("ls /etc/redis") == ["redis.conf"] * 2
    assert "expected an address" in site.sh("n1", "crm script run redis ip=10.77.0.300", 1)


@pytest.mark.needs("redis-server", "ocf:heartbeat:redis", "nft")
def test_redis_keeps_the_keys_of_both_nodes_through_a_failed_attempt(site):
    wizard, use = blocks("redis")
    site.everywhere("systemctl start redis-server; redis-cli set old key-of-$(hostname)")
    site.sh("n2", "redis-cli config set save ''")  # These keys are only in memory.
    assert "n1 and n2 have data" in site.sh("n1", wizard, 1)
    wizard += " primary=n2"
    assert "n1 has data of its own" in site.sh("n1", wizard, 1)
    assert "cache" in site.sh("n1", wizard.replace("crm", "crm --preview"))
    assert site.everywhere("systemctl is-active redis-server") == ["active"] * 2

    chain = "add chain inet wall in { type filter hook input priority 0; }"
    site.sh("n2", f"nft 'add table inet wall; {chain}; add rule inet wall in iif != lo tcp dport 6380 drop'")
    assert "ufw allow 6380/tcp" in site.sh("n1", f"{wizard} --force", 1)
    site.sh("n2", "nft delete table inet wall")

    site.sh("n1", f"{wizard} --force")
    assert site.sh("n1", f"{use}; redis-cli -h {SUBNET}.102 get old") == "OK\nkey-of-n2"
    assert site.sh("n1", "grep -rl key-of-n1 /var/lib/redis.before-vigil.*")
    assert site.everywhere("systemctl is-enabled redis-server || true") == ["disabled"] * 2
    assert site.sh("n2", "cibsecret get cache-delay password") not in site.sh("n1", "cibadmin -Q; crm events")
    assert "already has redis" in site.sh("n2", f"{wizard} id=other --force", 1)

    old = site.primary(102)
    site.sh("n1", "crm resource switchover cache")
    assert site.primary(102) != old
    assert site.sh(old, f"{use}; redis-cli -h {SUBNET}.102 get old") == "OK\nkey-of-n2"
    assert f"cache has run on {old}. " in site.sh("n1", "crm --force drill cache --stay 0")
    assert site.primary(102) != old and site.sh(old, f"{use}; redis-cli -h {SUBNET}.102 get old") == "OK\nkey-of-n2"
    site.remove("cache")


@pytest.mark.needs("/lib/systemd/system/mariadb.service", "mariadb-backup", "curl")
def test_mariadb_adopts_the_node_that_has_data(site):
    wizard, use, _ = blocks("mariadb")
    # The nodes share /tmp, and a server that starts deletes the temporary tables there.
    site.everywhere(r"printf '[mysqld]\ntmpdir=/var/tmp\n' > /etc/mysql/conf.d/lab.cnf; systemctl start mariadb")
    site.sh("n2", "mariadb -e 'create database old; create table old.t select 42 n'")
    assert "The database on n2 stops" in site.sh("n1", wizard, 1)
    site.sh("n1", f"{wizard} --force")
    old, client = site.primary(101), f"mariadb -h {SUBNET}.101 -uapp -pSECRET app -Ne"
    site.sh(old, f"{use}; {client} 'create table t select 1 n'; crm resource switchover db")
    assert site.primary(101) != old
    assert site.sh(old, f"{client} 'insert into t values (2); select sum(n) from t'") == "3"
    assert site.everywhere("mariadb -Ne 'select n from old.t'") == ["42"] * 2
    assert re.search(f"{old} +standby ", site.sh(old, "crm database status"))

    site.sh(old, "crm --force --wait resource param db set http_port 8008")
    check = "for path in primary sync; do curl -so /dev/null --noproxy '*' -w '%{http_code} ' 127.0.0.1:8008/$path || true; done"
    answers = ["503 200" if node == old else "200 503" for node in site.lab.nodes]
    site.wait(lambda: site.everywhere(check) == answers, "the checks do not show the roles")

    site.sh(old, "crm --force --wait resource stop db-copies")
    assert site.sh(old, "systemctl start mariadb; mariadb -Ne 'select @@read_only + 0'; systemctl stop mariadb") == "1"
    site.sh(old, "crm --force --wait configure delete db-ip db-servers db; crm_attribute -D -n db-copies")


@pytest.mark.needs("pg_ctlcluster")
def test_postgresql_serves_again_after_all_nodes_were_off(site):
    wizard, use = blocks("postgresql")
    site.everywhere("pg_dropcluster 15 main; pg_createcluster 15 main -- --no-sync")  # Machines do not share an image.
    site.everywhere("systemctl start postgresql@15-main")
    site.sh("n2", "su postgres -c \"psql -c 'create table old as select 42 n'\"")
    site.sh("n2", "pg_conftool 15 main set max_connections 150")
    assert "same max_connections: n1 has 100, n2 has 150" in site.sh("n1", f"{wizard} --force", 1)
    site.sh("n1", f"pg_conftool 15 main set max_connections 150; {wizard} --force")
    client = f"PGPASSWORD=SECRET psql -h {SUBNET}.101 -U app -qtAc"
    site.sh("n2", f"{use}; {client} 'create table t as select 1 n'; crm resource switchover db")
    assert site.primary(101) == "n1"
    assert site.sh("n2", f"{client} 'insert into t values (2); select sum(n) from t'") == "3"

    site.sh("n1", "crm cluster stop --all --force")
    for action in ("power-off", "power-on"):
        for node in site.lab.nodes:
            site.ask(action, node=node)
    site.wait_formed()
    site.everywhere("systemctl start postgresql")  # A server does this at boot.
    site.sh("n1", "crm cluster start --all")
    senders = "su postgres -c \"psql -qtAc 'select sync_state from pg_stat_replication'\" || true"
    site.wait(lambda: "sync" in site.everywhere(senders), "no standby follows")
    site.wait_idle("n1")
    assert site.sh("n2", f"{client} 'select sum(n) from t'") == "3"
    assert site.everywhere("su postgres -c \"psql -qtAc 'table old'\"") == ["42"] * 2

    (standby,) = set(site.lab.nodes) - {site.primary(101)}
    for command in (f"copy db {standby}", "restart db"):
        site.sh("n1", f"crm database {command} --preview; crm --force --wait database {command}")
    events = site.sh("n2", "crm events --since 1h -n 1000")
    assert events.count("asked for a new copy of db") == events.count("asked to restart db") == 1
    assert site.primary(101) == standby and "prepared postgresql on n2" in events


@pytest.mark.needs("pg_ctlcluster")
def test_two_databases_have_their_own_primaries_and_one_has_an_address_for_reading(site):
    for name, port, more in (("shop", 110, f"read_ip={SUBNET}.112"), ("wiki", 111, "")):
        site.everywhere(f"pg_createcluster 15 {name} --port 5{port} -- --no-sync")
        words = f"id={name} ip={SUBNET}.{port} folder=/var/lib/postgresql/15/{name} primary=n1 {more}"
        site.sh("n1", f"crm --force script run postgresql {words}")
        site.sh("n1", f"runuser -u postgres -- psql -p 5{port} -c \"create user app password 'x'\"")

    def await_role(last, port, in_recovery):
        client = f"PGCONNECT_TIMEOUT=2 PGPASSWORD=x psql -h {SUBNET}.{last} -p {port} -U app postgres -qtAc"
        question = f"{client} 'select pg_is_in_recovery()' || true"
        site.wait(lambda: site.sh("n2", question) == in_recovery, f"{SUBNET}.{last} has the wrong role")
        site.wait_idle("n2")

    await_role(112, 5110, "t")
    site.sh("n1", "crm resource switchover shop")
    await_role(112, 5110, "t")
    assert [site.primary(last) for last in (110, 111, 112)] == ["n2", "n1", "n1"]
    site.sh("n1", "crm --force --wait resource ban shop-copies n1")
    await_role(112, 5110, "f")

    site.sh("n1", "crm --force --wait configure rename wiki notes")
    await_role(111, 5111, "f")
    site.sh("n1", "crm --force --wait resource stop shop-copies wiki-copies")

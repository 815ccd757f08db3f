"""The wizards' databases are closed on other networks, and their replication is unreadable. A capture is the judge."""

import pytest
from conftest import make_labs
from test_database_wizards import Site

from crm.shell.lab.layout import SUBNET

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.needs("root", "namespaces", "systemd", "tcpdump", "openssl"),
    pytest.mark.timeout(600),
]
IP, OTHER = f"{SUBNET}.101", "198.51.100.7"
OWN_CERTIFICATE = """cd /etc/ssl; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=of-the-site-$(hostname) \
    -addext subjectAltName=DNS:$(hostname) -keyout site.key -out site.crt 2>/dev/null; chown {user} site.key; sync site.*"""


class PostgreSQL:
    name, port, handshake = "postgresql", 5432, "-starttls postgres"
    prepare = "pg_dropcluster 15 main; pg_createcluster 15 main -- --no-sync"
    certify = OWN_CERTIFICATE.format(user="postgres") + (
        "; pg_conftool 15 main set ssl on"
        "; pg_conftool 15 main set ssl_cert_file /etc/ssl/site.crt; pg_conftool 15 main set ssl_key_file /etc/ssl/site.key"
    )
    create = "su postgres -c \"psql -c 'create table t (x text)'\""
    write = 'su postgres -c "psql -c \\"insert into t values (\'{}\')\\""'
    read = "su postgres -c \"psql -qtAc 'table t'\""


class MariaDB:
    name, port, handshake = "mariadb", 3306, "-starttls mysql"
    # The nodes share /tmp, and a server that starts deletes the temporary tables there.
    prepare = r"printf '[mysqld]\ntmpdir=/var/tmp\n' > /etc/mysql/conf.d/lab.cnf"
    certify = OWN_CERTIFICATE.format(user="mysql") + (
        r"; printf 'ssl_cert=/etc/ssl/site.crt\nssl_key=/etc/ssl/site.key\n' >> /etc/mysql/conf.d/lab.cnf"
    )
    create = "mariadb -e 'create database app; create table app.t (x text)'"
    write = "mariadb -e \"insert into app.t values ('{}')\""
    read = "mariadb -Ne 'select x from app.t'"


class Redis:
    name, port, tls_port, handshake = "redis", 6379, 6380, ""
    prepare = "echo 'requirepass Marker-of-the-password' >> /etc/redis/redis.conf"
    certify = OWN_CERTIFICATE.format(user="redis") + (
        r"; cat site.crt >> $VIGIL_LAB_SHARED/all.crt; chmod a+r $VIGIL_LAB_SHARED/all.crt"
        r"; printf 'tls-port 6380\ntls-cert-file /etc/ssl/site.crt\ntls-key-file /etc/ssl/site.key\n"
        r"tls-ca-cert-file %s\n' $VIGIL_LAB_SHARED/all.crt >> /etc/redis/redis.conf"
    )
    create = "true"
    write = f"REDISCLI_AUTH=Marker-of-the-password redis-cli -h {IP} rpush t {{}}"
    read = "REDISCLI_AUTH=Marker-of-the-password redis-cli lrange t 0 -1"


KINDS = [
    pytest.param(Redis, id="redis", marks=pytest.mark.needs("redis-server", "ocf:heartbeat:redis")),
    pytest.param(PostgreSQL, id="postgresql", marks=pytest.mark.needs("pg_ctlcluster")),
    pytest.param(MariaDB, id="mariadb", marks=pytest.mark.needs("mariadbd", "mariadb-backup")),
]


@pytest.fixture
def site():
    with make_labs() as make:
        made = make(systemd=True, kind=Site)
        made.configure(
            f"primitive power stonith:fence_vigil_lab params ip={made.lab.power_address} "
            f'ipport={made.lab.power_port()} pcmk_host_list="n1 n2"\nproperty stonith-enabled=true fencing-action=off'
        )
        made.everywhere(f"ip address add {OTHER}/32 dev lo")
        yield made


def await_row(site, kind, node, row):
    site.wait(lambda: row in site.sh(node, f"{kind.read} || true"), f"{node} lacks {row}", 120)


def shown(site, kind, node):
    return site.sh(
        node,
        f"openssl s_client {kind.handshake} </dev/null -connect {IP}:{getattr(kind, 'tls_port', kind.port)} 2>/dev/null | grep -E '^(subject|issuer)=' || true",
    )


@pytest.mark.parametrize("certificate", ["cluster", "site"])
@pytest.mark.parametrize("kind", KINDS)
def test_a_database_stays_private_through_a_new_key_and_a_failover(site, kind, certificate):
    site.everywhere(kind.prepare + (f"; {kind.certify}" if certificate == "site" else "") + "; sync -f /etc")
    site.sh(
        "n2",
        f"systemd-run --unit capture tcpdump -i any -Z root -U --immediate-mode -w /run/wire tcp and host {SUBNET}.1 and host {SUBNET}.2",
    )
    site.sh("n1", f"crm --force script run {kind.name} ip={IP} primary=n1")
    old = site.primary(101)
    (new,) = set(site.lab.nodes) - {old}
    site.sh(old, f"{kind.create}; {kind.write.format('FirstMarker')}")
    await_row(site, kind, new, "FirstMarker")
    assert site.everywhere(f"(: </dev/tcp/{OTHER}/{kind.port}) 2>&1 | grep -om1 refused") == ["refused"] * 2
    assert "*:" not in "".join(site.everywhere(f"ss -Hltn sport = :{kind.port} | awk '{{print $4}}'"))
    before = shown(site, kind, new)
    assert (f"of-the-site-{old}" if certificate == "site" else "vigil cluster") in before

    if certificate == "cluster":
        site.sh("n1", "crm cluster rotate-key")
        site.wait(lambda: shown(site, kind, new) not in ("", before), "the certificate is not renewed", 120)
    assert site.sh("n2", "systemctl stop capture; stat -c %s /run/wire") != "24"
    assert site.sh("n2", "grep -ac Marker /run/wire || true") == "0"

    site.wait_idle(new)
    site.ask("power-off", node=old)
    site.wait(lambda: f"{IP}/" in site.sh(new, "ip -o address"), "there is no failover", 180)
    site.sh(new, kind.write.format("SecondMarker"))
    assert (f"of-the-site-{new}" if certificate == "site" else "vigil cluster") in shown(site, kind, new)
    site.ask("power-on", node=old)
    site.wait_formed()
    await_row(site, kind, old, "SecondMarker")
    assert "FirstMarker" in site.sh(old, kind.read)
    assert "needs a restart" not in site.sh(new, "crm status")

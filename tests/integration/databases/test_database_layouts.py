"""The wizards on imitated RHEL and SUSE: Debian's real servers, moved to the places and units of the RPMs."""

import pytest
from test_database_wizards import pytestmark, site  # noqa: F401

from crm.shell.lab.layout import SUBNET

POSTGRESQL = r"""
rm -rf /usr/bin/pg_lsclusters /etc/postgresql /var/lib/pgsql /etc/sysconfig/postgresql
test -d /opt/bin || mv /usr/lib/postgresql/15/bin /opt/bin
mkdir -p {prefix}/bin {prefix}/lib /etc/sysconfig
cp --remove-destination /opt/bin/* {prefix}/bin; ln -sf /usr/lib/postgresql/15/lib/*.so {prefix}/lib
install -d -m 700 -o postgres {data}; install -d -o postgres /run/postgresql
printf '%s\n' [Service] User=postgres Type=notify KillSignal=SIGINT 'ExecStart={prefix}/bin/postgres -D {data}' \
    {environment} [Install] WantedBy=multi-user.target > /etc/systemd/system/{unit}.service
test -n "{environment}" || echo 'POSTGRES_DATADIR="{data}"' > /etc/sysconfig/postgresql
systemctl daemon-reload
"""
MARIADB = r"""
rm -rf /etc/mysql /var/log/mysql; find /var/lib/mysql -mindepth 1 -delete
mv /usr/sbin/mariadbd /usr/libexec; mkdir /etc/my.cnf.d
sed -i 's,/usr/sbin/mariadbd,/usr/libexec/mariadbd,' /usr/bin/mariadb-install-db
echo '!includedir /etc/my.cnf.d' > /etc/my.cnf
printf '%s\n' [client-server] socket=/var/lib/mysql/mysql.sock [mysqld] datadir=/var/lib/mysql tmpdir=/var/tmp \
    pid-file=/run/mariadb/mariadb.pid > /etc/my.cnf.d/mariadb-server.cnf
"""
VALKEY = r"""
id valkey || useradd -r valkey; install -d -o valkey /var/lib/valkey/default; mkdir -p /etc/valkey
if ! command -v valkey-server; then
    cp /usr/bin/redis-server /usr/sbin/valkey-server; cp /usr/bin/redis-cli /usr/bin/valkey-cli
fi
rm -rf /usr/bin/redis-* /etc/redis /etc/valkey/*
echo 'dir /var/lib/valkey/default' > /etc/valkey/default.conf; chmod -R a+rX /etc/valkey
"""


@pytest.fixture
def wizard(site):  # noqa: F811
    def run(name):
        site.sh("n1", f"crm --force script run {name} id=db ip={SUBNET}.101")

    yield site, run
    site.sh("n1", "crm --force --wait resource stop db-copies; crm --force --wait configure delete db-ip db-servers db")
    site.sh("n1", "crm_attribute -D -n db-copies; crm_attribute -D -n db_REPL_INFO")


@pytest.mark.needs("pg_ctlcluster")
@pytest.mark.parametrize(
    ("prefix", "data", "unit", "used"),
    [
        pytest.param("/usr/pgsql-15", "/var/lib/pgsql/15/data", "postgresql-15", True, id="PostgreSQL's own"),
        pytest.param("/usr/lib/postgresql15", "/var/lib/pgsql/data", "postgresql", True, id="SUSE"),
        pytest.param("/usr", "/var/lib/pgsql/data", "postgresql", False, id="RHEL"),
    ],
)
def test_postgresql(wizard, prefix, data, unit, used):
    lab, run = wizard
    environment, owner = (
        "" if "/lib/" in prefix else f"Environment=PGDATA={data}",
        f"runuser -u postgres -- {prefix}/bin",
    )
    lab.everywhere(POSTGRESQL.format(prefix=prefix, data=data, unit=unit, environment=environment))
    if used:
        lab.sh("n2", f"{owner}/initdb -N {data}; systemctl enable --now {unit}; {owner}/psql -c 'create table t ()'")
    run("postgresql")
    assert lab.everywhere(f"{owner}/psql -tAc 'select pg_is_in_recovery()'") == (["t", "f"] if used else ["f", "t"])
    assert lab.sh("n2", f"systemctl is-enabled {unit} || true") == "disabled"
    lab.everywhere(f"rm {prefix}/bin/postgres")


@pytest.mark.needs("mariadbd", "mariadb-backup")
def test_mariadb_that_has_never_run(wizard):
    lab, run = wizard
    lab.everywhere(MARIADB)
    run("mariadb")
    assert lab.everywhere("mariadb -Ne 'select @@read_only + 0'") == ["0", "1"]
    assert lab.everywhere("my_print_defaults --mysqld | grep read_only") == ["--read_only"] * 2


@pytest.mark.needs("redis-server", "ocf:heartbeat:redis")
def test_valkey(wizard):
    lab, run = wizard
    lab.everywhere(VALKEY)
    run("redis")
    client = f"REDISCLI_AUTH=$(cibsecret get db-delay password) valkey-cli -h {SUBNET}.101"
    assert lab.sh("n1", f"{client} set a b; crm resource switchover db >&2; {client} get a") == "OK\nb"

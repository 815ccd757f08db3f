"""Sets the databases up with their wizards. Each has the resource `db`, an address, and a table for the clients."""

from __future__ import annotations

import shlex
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from conftest import LabCluster

from crm.lab import cluster
from data_faults import administrator, stores

POSTGRESQL_TABLE = f"""cd /; runuser -u postgres -- psql -c "create user {stores.USER} password '{stores.PASSWORD}';
    create table writes (k text primary key); grant select, insert on writes to {stores.USER}" """
MARIADB_TABLE = f"""mariadb -e "create database app; create table app.writes (k varchar(40) primary key);
    grant select, insert on app.* to {stores.USER} identified by '{stores.PASSWORD}'" """


class Service(NamedTuple):
    """`synchronous`: no fault may lose a write. Otherwise an accident of the primary may."""

    set_up: Callable[[LabCluster], None]
    store: type[stores.Database]
    process: str
    logs: str
    synchronous: bool = False
    rewinds: bool = True
    """An old primary can follow, although it has committed writes that the new one lacks."""
    administered: bool = False
    """The steps of `plans.ADMINISTRATOR` work."""


def sh(lab: LabCluster, node: str, script: str) -> str:
    ended = cluster.run(lab.lab, node, ["bash", "-ec", script], input="", text=True, capture_output=True)
    assert ended.returncode == 0, f"{script}: {ended.stdout}{ended.stderr}"
    return str(ended.stdout)


def wizard(lab: LabCluster, name: str, *parameters: str) -> str:
    """Run a wizard, and return the primary."""
    address = lab.lab.service_address
    lab.crm("n1", "--force", "script", "run", name, "id=db", f"ip={address}", "primary=n1", *parameters)
    return lab.place("db-ip")


def redis(lab: LabCluster) -> None:
    sh(lab, "n1", f"echo 'requirepass {stores.PASSWORD}' >> /etc/redis/redis.conf")
    wizard(lab, "redis")


def mariadb(lab: LabCluster) -> None:
    for node in lab.lab.nodes:  # The nodes share /tmp, and a server that starts deletes the temporary tables there.
        sh(lab, node, r"printf '[mysqld]\ntmpdir=/var/tmp\n' > /etc/mysql/conf.d/lab.cnf")
    sh(lab, wizard(lab, "mariadb"), MARIADB_TABLE)


def postgresql(lab: LabCluster, replication: str = "sync", settings: str = administrator.ARCHIVE) -> None:
    rule = f"host all {stores.USER} samenet scram-sha-256"
    for node in lab.lab.nodes:
        sh(lab, node, f"echo {rule} | tee -a /etc/postgresql/*/main/pg_hba.conf")
        sh(lab, node, f"echo {shlex.quote(settings)} > /etc/postgresql/15/main/conf.d/lab.conf")
    sh(lab, wizard(lab, "postgresql", f"replication={replication}"), POSTGRESQL_TABLE)


_POSTGRESQL = (stores.Postgresql, "postgres", "/var/log/postgresql/vigil-*.log")
SERVICES = {
    "postgresql": Service(postgresql, *_POSTGRESQL, synchronous=True, administered=True),
    "postgresql-strict": Service(partial(postgresql, replication="strict"), *_POSTGRESQL, True, administered=True),
    "postgresql-async": Service(partial(postgresql, replication="async"), *_POSTGRESQL),
    "redis": Service(redis, stores.Redis, "redis-server", "/var/log/redis/*.log"),
    "mariadb": Service(mariadb, stores.Mariadb, "mariadbd", "/var/log/mysql/*.log", rewinds=False),
}

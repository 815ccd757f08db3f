"""Debian's PAF agent runs unchanged. Clients record their writes during planned work and a power cut."""

import time

import pytest
import recording
from data_faults.clients import ADDRESS
from data_faults.services import POSTGRESQL_TABLE, SERVICES, sh
from data_faults.site import built
from data_faults.trial import Recovery, Trial

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.needs("root", "namespaces", "nft", "ocf:heartbeat:pgsqlms"),
]

DATA, CONFIG = "/var/lib/postgresql/15/main", "/etc/postgresql/15/main"
SETTINGS = f"""
cat > {CONFIG}/pg_hba.conf <<END
local all all peer
host replication postgres samehost reject
host replication postgres all trust
host all all all scram-sha-256
END
cat >> {CONFIG}/postgresql.conf <<END
listen_addresses = '*'
fsync = off  # The power cut of a lab keeps the page cache.
wal_keep_size = 64MB
wal_retrieve_retry_interval = 500ms
synchronous_standby_names = '*'
primary_conninfo = 'host={{address}} application_name=$(hostname)'
END
install -d -o postgres /run/postgresql
"""
COPY = f"cd /; rm -r {DATA}; runuser -u postgres -- sh -c 'pg_basebackup -N -c fast -h n1 -D {DATA}; >{DATA}/standby.signal'"
RESOURCES = f"""
primitive db ocf:heartbeat:pgsqlms \\
    params bindir=/usr/lib/postgresql/15/bin pgdata={DATA} start_opts="-c config_file={CONFIG}/postgresql.conf" \\
    op monitor interval=5s role=Promoted op monitor interval=16s role=Unpromoted
op_defaults timeout=120s
clone dbs db meta promotable=true notify=true
primitive db-ip ocf:vigil:IPaddr params ip={{address}}
colocation with-primary inf: db-ip dbs:Promoted
order promoted-first Mandatory: dbs:promote db-ip:start symmetrical=false
order demoted-first Mandatory: dbs:demote db-ip:stop symmetrical=false
"""


def set_up(lab):
    for node in lab.lab.nodes:
        sh(lab, node, SETTINGS.format(address=lab.lab.service_address))
    sh(lab, "n1", f"pg_ctlcluster 15 main start; export PGOPTIONS='-c synchronous_commit=local'; {POSTGRESQL_TABLE}")
    sh(lab, "n2", COPY)
    sh(lab, "n1", "pg_ctlcluster 15 main stop")
    lab.configure(RESOURCES.format(address=lab.lab.service_address))


@pytest.mark.timeout(900)
def test_no_acknowledged_write_is_lost():
    with built(SERVICES["postgresql"]._replace(set_up=set_up)) as site:
        for steps in ("switchover:1", "update"):
            result = Trial(site, steps).run()
            assert not result.wrongs, "\n".join(result.diary)
            assert result.acknowledged

        # PAF does not rewind a crashed primary, so that node stays off.
        old = Recovery(site).primary()
        new = site.lab.other(old)
        site.crash(old)
        sh(site.lab, new, "pg_conftool 15 main remove synchronous_standby_names; pg_ctlcluster 15 main reload")
        since = time.time()
        site.lab.wait(lambda: {ADDRESS, new} <= site.clients.served(since).keys(), "the standby does not take over")
        writes = site.clients.writes[:]
        with site.clients.connection(new) as database:
            assert recording.lost(writes, database.stored()) == []

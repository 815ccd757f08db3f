"""`crm cluster secure` converts the databases of 0.6.0 after an upgrade, while clients record their writes."""

import json
import time

import pytest
import recording
from data_faults.clients import ADDRESS
from data_faults.services import SERVICES, sh
from data_faults.site import built
from data_faults.trial import Recovery
from test_data_faults import survives
from test_earlier_version import ROOT, start_earlier, stop, unpack

from crm.shell.lab.layout import POWER_SUBNET, Timers

RELEASE = "ac50b573"
pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.needs("root", "namespaces", "nft", "tcpdump", f"commit:{RELEASE}"),
    pytest.mark.timeout(900),
]
EXPOSED = {"traffic-readable", "open-to-everybody"}
EACH_PACKAGE = f"cd {ROOT}; for name in crm messaging agents fencing; do"
SECURE = ("cluster", "secure")
IS_ENCRYPTED = {
    "postgresql": "cd /; runuser -u postgres -- psql -tAc 'table pg_stat_wal_receiver' | grep -c sslmode=verify-full",
    "mariadb": r"mariadb -e 'show slave status\G' | grep -c 'Verify_Server_Cert: Yes'",
    "redis": "ss -Htn state established dport = :6380 | wc -l",
}


def codes(site, node="n1"):
    found = json.loads(site.run(node, "crm", "cluster", "health", "--json").stdout)["findings"]
    return {each["code"] for each in found}


def said(site, node, *words):
    ended = site.lab.crm(node, *words)
    return ended.stdout + ended.stderr


def refusal(site, node, *words):
    ended = site.run(node, "crm", *words)
    assert ended.returncode, ended.stdout
    return ended.stdout + ended.stderr


@pytest.mark.parametrize(
    "name",
    [
        pytest.param("postgresql", marks=pytest.mark.needs("/usr/lib/postgresql")),
        pytest.param("mariadb", marks=pytest.mark.needs("mariadbd", "mariadb-backup")),
        pytest.param("redis", marks=pytest.mark.needs("redis-server", "ocf:heartbeat:redis")),
    ],
)
def test_a_database_of_the_last_release_becomes_private_with_one_interruption(name):
    service, running = SERVICES[name], {}

    def set_up(lab):
        code = unpack(lab, RELEASE)
        stop(lab)
        running.update({node: start_earlier(lab, node) for node in lab.lab.nodes})
        lab.wait_formed()
        # A daemon gives its steps no PYTHONPATH, and those write the servers' files.
        for node in lab.lab.nodes:
            sh(lab, node, f"{EACH_PACKAGE} mount --bind {code}/$name $name; done")
        with pytest.MonkeyPatch.context() as patched:
            patched.setenv("PYTHONPATH", str(code))
            service.set_up(lab)
        for node in lab.lab.nodes:
            sh(lab, node, f"{EACH_PACKAGE} umount --lazy $name; done")

    with built(service._replace(set_up=set_up), timers=Timers(1000, 3000, 6000, 20_000), forgets=False) as site:
        lab = site.lab

        def leave(node):
            lab.crm(node, "--force", "cluster", "stop")
            running[node].wait(timeout=site.limit_s)

        def come_back(node):
            lab.ask("start-vigild", node=node)
            lab.wait_formed()
            lab.wait_idle(Recovery(site).primary())

        second = Recovery(site).primary()
        leave(first := lab.other(second))
        come_back(first)
        assert f"{second} has 0.6.0. Upgrade {second} first" in refusal(site, first, "--force", *SECURE)
        leave(second)
        assert f"{second} is not online" in refusal(site, first, "--force", *SECURE)
        come_back(second)
        assert codes(site) >= EXPOSED

        # Each node has a client at its address on the network of the power switch.
        further = [word for number in (1, 2) for word in ("--listen", f"{POWER_SUBNET}.{number}")]
        preview = said(site, "n1", "--preview", *SECURE)
        assert "locks these clients out" in preview and f"--listen {POWER_SUBNET}." in preview
        assert "locks these clients out" in refusal(site, "n1", *SECURE)
        assert "locks" not in said(site, "n1", "--preview", *SECURE, *further)
        assert codes(site) >= EXPOSED

        began = time.time()
        said(site, "n1", "--force", *SECURE, *further)
        primary = Recovery(site).primary()
        assert primary == (first if name == "redis" else second)
        assert sh(lab, lab.other(primary), IS_ENCRYPTED[name]).strip() == "1"
        for node in site.nodes:
            bound = sh(lab, node, f"ss -Hltn sport = :{service.store.PORT} | awk '{{print $4}}'")
            assert lab.lab.service_address in bound and "*" not in bound and "0.0.0.0" not in bound
        assert not codes(site) & {*EXPOSED, "restart-pending", "operation-failed"}
        assert "nothing is left" in said(site, "n2", *SECURE)

        lab.wait(lambda: ADDRESS in site.clients.served(time.time() - 1), "the address does not serve")
        writes = recording.acknowledged(site.clients.writes)
        with site.clients.connection(primary) as database:
            stored = database.stored()
        # Redis replicates asynchronously, so only the conversion promises each write.
        assert not recording.lost([each for each in writes if each.ended > began], stored)
        assert not lab.fenced_since(0)
        site.missed.update(each.key for each in recording.lost(writes, stored))
        survives(site, "crash:0 served")

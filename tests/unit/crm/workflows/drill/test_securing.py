"""What the health says of exposed services, and what `crm cluster secure` plans for them, on a document."""

from dataclasses import asdict

import pytest
from test_drill_procedure import Cluster

from agents.databases.setup.job import Reach
from crm.admin.commands.command import ANYBODY
from crm.admin.commands.findings import Accept
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import attributes
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.resources import state_of
from crm.health import exposures
from crm.policy import inject
from crm.workflows.driver.plan import Report
from crm.workflows.securing import work
from crm.workflows.securing.request import Request

READABLE, OPEN = "traffic-readable", "open-to-everybody"
DATABASE = """primitive db ocf:vigil:PostgreSQL params pgdata=/d first_primary=n1 password=x {}
clone dbs db meta promotable=true
"""
NFS = """primitive export ocf:heartbeat:exportfs params directory=/srv/nfs fsid=1 clientspec="{}"
primitive nfs-ip ocf:heartbeat:IPaddr2 params ip=10.0.0.11
group nfs export nfs-ip
"""
REDIS = """primitive cache ocf:heartbeat:redis params config={}
clone caches cache meta promotable=true notify=true
primitive delay ocf:vigil:Replication params resource=cache service=redis {}
clone delays delay
"""
MACHINE = "primitive mail ocf:vigil:VirtualMachine params name=mail {} meta allow-migrate={}\n"


class Site(Cluster):
    def __init__(self, text, **reach):
        self.reach = Reach(**{"networks": ["10.0.0.0/24"], **reach})
        self.releases = dict.fromkeys(("n1", "n2", "n3"), "0.7.0")
        super().__init__(text)

    def call(self, method, /, **params):
        if method == "access.inspect":
            return asdict(self.reach)
        if method == "status":
            view = {"id": "1.1", "members": [{"name": each} for each in self.releases]}
            return {"node": "n1", "dc": "n1", "view": view, "busy": False, "releases": self.releases}
        return super().call(method, **params)

    @property
    def found(self):
        return [(each.resource, each.code) for each in exposures.find(state_of(self))]

    def plan(self, *names, **options):
        request = Request(names, lambda *_: Report(()), 5, **options)
        return work.plan(self, Configuration(self.load()), request)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (DATABASE.format(""), [("db", READABLE), ("db", OPEN)]),
        (DATABASE.format("tls=true"), [("db", OPEN)]),
        (DATABASE.format('tls=false listen="*"'), []),
        (REDIS.format("/etc/redis/vigil.conf", ""), [("cache", READABLE), ("cache", OPEN)]),
        (REDIS.format("/etc/redis/vigil.conf", "listen=cluster"), []),
        (REDIS.format("/etc/redis/redis.conf", ""), []),
        (NFS.format("*"), [("export", OPEN)]),
        (NFS.format("0.0.0.0/0"), [("export", OPEN)]),
        (NFS.format("*.example.com"), []),
        (MACHINE.format("", "true"), [("mail", READABLE)]),
        (MACHINE.format("", "false"), []),
        (MACHINE.format('migration_options="--tls"', "true"), []),
    ],
)
def test_only_what_nobody_has_chosen_is_exposed(text, expected):
    assert Site(text).found == expected


def test_a_database_is_exposed_until_its_servers_have_restarted():
    site = Site(DATABASE.format("tls=true listen=cluster"))
    attributes.put(site, attributes.transient("n2", "db-pending"), "shared_buffers, fewer addresses, TLS")
    assert site.found == [("db", READABLE), ("db", OPEN)]


def test_an_export_gets_the_private_network_of_its_address_and_a_repetition_does_nothing():
    site = Site(NFS.format("*"), clients=["10.0.0.7", "10.9.0.8"])
    made = site.plan()
    assert "locks these clients out of export: 10.9.0.8." in made.questions[0]
    assert not made.perform(site, "crm").failures
    assert site.load().xpath("//nvpair[@name='clientspec']/@value") == ["10.0.0.0/24"]
    assert not site.found and not site.plan().actions


@pytest.mark.parametrize("networks", [[], ["8.8.8.0/24"]])
def test_the_clients_of_a_public_or_routed_address_have_to_be_named(networks):
    site = Site(NFS.format("*"), networks=networks, clients=["10.9.0.8"])
    with pytest.raises(VerbError, match="crm cluster secure export --clients NETWORK"):
        site.plan()
    assert "locks" not in " ".join(site.plan(clients="10.9.0.0/16").questions)


def test_an_ipv6_network_is_written_as_exportfs_reads_it():
    site = Site(NFS.format("*"), clients=["fd00::7"])
    assert not site.plan(clients="fd00::/64").perform(site, "crm").failures
    assert site.load().xpath("//nvpair[@name='clientspec']/@value") == ["[fd00::]/64"]


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        (DATABASE.format("tls=true listen=cluster,10.0.0.5"), "db set listen {} && crm database restart db$"),
        (REDIS.format("/etc/redis/vigil.conf", "listen=cluster,10.0.0.5"), "delay set listen {}$"),
    ],
)
def test_a_further_address_for_a_converted_database_is_not_dropped_silently(text, remedy):
    site = Site(text + NFS.format("10.0.0.0/24"))
    with pytest.raises(VerbError, match=remedy.format("cluster,10.0.0.5,10.9.0.1")):
        site.plan(listen=("10.9.0.1",))
    assert not site.plan(listen=("10.0.0.5",)).actions
    assert not site.plan("nfs", listen=("10.9.0.1",)).actions


def test_a_service_that_is_not_ready_holds_up_no_other():
    site = Site(DATABASE.format("") + NFS.format("*"))
    [failure] = site.plan().perform(site, "crm").failures
    assert failure.startswith("db stays as it is: ") and "caught up" in failure
    assert site.found == [("db", READABLE), ("db", OPEN)]


def test_a_machine_gets_the_tunnel_beside_its_own_options():
    site = Site(MACHINE.format('migration_options="--compressed"', "true"))
    assert not site.plan().perform(site, "crm").failures and not site.found
    assert site.load().xpath("//nvpair[@name='migration_options']/@value") == ["--compressed --p2p --tunnelled"]


def test_an_accepted_service_is_converted_only_by_its_name():
    site = Site(NFS.format("*"))
    Accept(exposures.find(state_of(site))[0].finding.id).run(site, ANYBODY)
    assert not site.plan().actions and site.plan("nfs").actions


def test_each_node_that_is_off_or_older_is_named():
    site = Site(NFS.format("*"))
    site.releases["n2"] = "0.6.0"
    inject.node_down(site.load(), "n3")
    with pytest.raises(VerbError, match=r"(?s)n3 is not online.*n2 has 0\.6\.0.*Then repeat:  crm cluster secure"):
        site.plan()

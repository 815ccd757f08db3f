"""The review finds each mistake with each agent that can make it: directly, by a template, and as a site's copy."""

from itertools import combinations_with_replacement

import pytest
from test_data_risks import codes

from agents.common import known_agents
from agents.common.known_agents import Kind
from crm.cib.claims import PORTS

NODES = "property stonith-enabled=false\nnode 1: n1\nnode 2: n2\n"
ROWS = list(known_agents.ROWS.values())
SPELLINGS = {
    Kind.DATA_FOLDER: ("/srv/data", "/srv//data/"),
    Kind.MIRRORED_FOLDER: ("/srv/a /srv/b", "/srv/b/"),
    Kind.MOUNT_POINT: ("/srv", "/srv/."),
    Kind.EXPORT: ("/srv", "/srv/"),
    Kind.ADDRESS: ("2001:db8::9", "2001:DB8:0::09/64"),
    Kind.DEVICE: ("/dev/vg/a", "/dev/mapper/vg-a"),
}
DATABASES = {"PostgreSQL", "MariaDB", "pgsql", "pgsqlms", "mysql", "mariadb", "galera"}


def having(kind):
    return [row for row in ROWS if row.claim(kind)]


def name_of(value):
    return getattr(value, "type", None)


def claiming(row, kind, value):
    return f"params {row.claim(kind).parameters[0]}='{value}'"


def in_each_form(row, rest, more=""):
    """Return the codes of the primitive `a`, which must not depend on how it names its agent."""
    forms = (f"primitive a {row.name}", f"primitive a @t\nrsc_template t {row.name}", f"primitive a ocf:my:{row.type}")
    (found,) = {frozenset(codes(f"{NODES}{form} {rest}\n{more}")) for form in forms}
    return found


PAIRS = [
    (kind, one, two)
    for kind in Kind
    for one, two in combinations_with_replacement(having(kind), 2)
    if one.manager == two.manager
]


@pytest.mark.parametrize(("kind", "one", "two"), PAIRS, ids=name_of)
def test_two_resources_claim_one_thing(kind, one, two):
    first, second = SPELLINGS.get(kind, ("7", "7"))
    code = "port-twice" if kind in PORTS else f"{kind}-twice"
    # The other ports differ, so that only this claim can collide.
    ports = (each for each in two.claims if each.kind in PORTS and each.kind is not kind)
    others = " ".join(f"{each.parameters[0]}={number}" for number, each in enumerate(ports, 90))
    for value, collides in ((second, True), ("8", False)):
        rival = f"primitive b {two.name} {claiming(two, kind, value)} {others}"
        assert (code in in_each_form(one, claiming(one, kind, first), rival)) is collides


@pytest.mark.parametrize(
    ("one", "two", "found"),
    [
        ("vigil:MariaDB", "vigil:MariaDB", {"data-folder-twice", "port-twice"}),
        ("vigil:MariaDB", "heartbeat:mysql", {"data-folder-twice"}),
        ("vigil:MariaDB", "vigil:MariaDB params datadir=/b port=3307", {"port-twice"}),
        ("vigil:MariaDB", "vigil:MariaDB params datadir=/b port=3307 copy_port=4445", set()),
        ("vigil:PostgreSQL", "heartbeat:pgsqlms params pghost=/run/postgresql", {"port-twice"}),
        ("vigil:PostgreSQL params listen=*", "heartbeat:pgsql params pghost=192.0.2.1", {"port-twice"}),
        ("vigil:PostgreSQL params listen=192.0.2.2,::1", "heartbeat:pgsql params pghost=192.0.2.1", set()),
        ("vigil:PostgreSQL params http_port=8080", "vigil:WebServer", {"port-twice"}),
        ("vigil:PostgreSQL params listen=localhost", "heartbeat:pgsql params pghost=127.0.0.1", {"port-twice"}),
        ("heartbeat:redis", "heartbeat:redis params config=/etc/other.conf", set()),
        ("vigil:VirtualMachine params name=mail", "heartbeat:VirtualDomain params config=/vm/mail.xml", {"machine-twice"}),
        ("heartbeat:VirtualDomain params config=/a/vm.xml", "heartbeat:VirtualDomain params config=/b/vm.xml", set()),
        ("vigil:Container params name=web", "heartbeat:docker params name=web", set()),
        ("my:mongo params dbpath=/var/lib/mysql", "vigil:MariaDB", {"data-folder-twice"}),
    ],
)  # fmt: skip
def test_defaults_and_addresses_decide_what_collides(one, two, found):
    assert {each for each in codes(f"primitive a ocf:{one}\nprimitive b ocf:{two}") if each.endswith("twice")} == found


@pytest.mark.parametrize(
    ("ban", "collides"), [("k b rule -inf: #uname eq n2", False), ("cli-ban-b-on-n2 b -inf: n2", True)]
)
def test_only_lasting_bans_keep_two_resources_apart(ban, collides):
    more = f"primitive b ocf:vigil:MariaDB\nlocation l a -inf: n1\nlocation {ban}"
    assert ("data-folder-twice" in in_each_form(known_agents.MARIADB, "", more)) is collides


@pytest.mark.parametrize(
    "kind", [Kind.DATA_FOLDER, Kind.ADDRESS, Kind.MACHINE, Kind.DEVICE, Kind.VOLUME_GROUP, Kind.POOL, Kind.ARRAY]
)
def test_a_plain_clone_uses_one_thing_everywhere(kind):
    code = "database-everywhere" if kind is Kind.DATA_FOLDER else f"{kind}-everywhere"
    value = SPELLINGS.get(kind, "7")[0]
    silent = {
        row.type for row in having(kind) if code not in in_each_form(row, claiming(row, kind, value), "clone c a")
    }
    assert silent == ({"RoutedAddress"} if kind is Kind.ADDRESS else set())


def warned(code, rest="", more=""):
    return {row.type for row in ROWS if any(each.endswith(code) for each in in_each_form(row, rest, more))}


def test_every_database_has_a_data_folder():
    assert {row.type for row in having(Kind.DATA_FOLDER)} == DATABASES


def test_only_a_few_agents_may_migrate():
    able = known_agents.ROWS.keys() - warned("cannot-migrate", "meta allow-migrate=true")
    assert able == {"VirtualMachine", "VirtualDomain", "Xen", "Dummy", "remote", "attribute"}
    assert "cannot-migrate" not in codes("primitive a ocf:my:own meta allow-migrate=true")


def test_replication_needs_the_right_clone():
    assert warned("not-promotable") == {"PostgreSQL", "MariaDB", "Folders", "drbd", "pgsqlms", "galera"}
    unnotified = warned("not-notified", more="clone c a meta promotable=true")
    assert unnotified == {"mysql", "mariadb", "pgsql", "pgsqlms", "redis"}


@pytest.mark.parametrize("row", [*having(Kind.ADDRESS), *having(Kind.DATA_FOLDER)], ids=name_of)
def test_a_split_brain_harms_only_data(row):
    text = f"property stonith-enabled=false no-quorum-policy=ignore\nnode 1: n1\nnode 2: n2\nprimitive a {row.name}"
    assert ("split-brain" in codes(text)) is (row.type in DATABASES)


@pytest.mark.parametrize(
    ("rival", "collides"),
    [
        ("systemd:shop.service", True),
        ("lsb:shop", True),
        ("@t\nrsc_template t service:shop", True),
        ("systemd:shop.socket", False),
        ("systemd:shop@b", False),
        ("systemd:shop\nlocation k a -inf: n1\nlocation l b -inf: n2", False),
    ],
)
def test_one_unit_in_two_resources(rival, collides):
    assert ("unit-twice" in codes(f"{NODES}primitive a systemd:shop\nprimitive b {rival}")) is collides


@pytest.mark.parametrize("row", [*having(Kind.DATA_FOLDER), known_agents.FOLDERS], ids=name_of)
@pytest.mark.parametrize(
    ("mirror", "covers"), [("'/etc/x /srv/'", True), ("/srv exclude='*.tmp data'", False), ("/srv/dat", False)]
)
def test_a_mirror_covers_the_folder_of_another_resource(row, mirror, covers):
    more = f"primitive b ocf:vigil:Folders params paths={mirror}"
    assert ("folder-in-mirror" in in_each_form(row, claiming(row, row.claims[0].kind, "/srv/data/a"), more)) is covers


@pytest.mark.parametrize("kind", [Kind.MACHINE, Kind.POOL])
def test_a_group_does_not_let_two_resources_share_a_machine_or_a_pool(kind):
    for row in having(kind):
        same = claiming(row, kind, "mail")
        assert f"{kind}-twice" in in_each_form(row, same, f"primitive b {row.name} {same}\ngroup g a b")


@pytest.mark.parametrize(
    ("option", "unique", "collides"),
    [
        ("lvs_support=false", "false", True),
        ("lvs_support=true", "false", True),
        ("nic=lo", "false", False),
        ("unique_clone_address=true", "true", False),
        ("unique_clone_address=false", "true", True),
    ],
)
def test_which_addresses_may_be_cloned(option, unique, collides):
    clone = f"clone c a meta globally-unique={unique}"
    found = in_each_form(known_agents.row("IPaddr2"), f"params ip=192.0.2.9 {option}", clone)
    assert ("address-everywhere" in found) is collides

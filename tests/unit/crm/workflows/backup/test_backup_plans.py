"""What `crm backup` finds in a configuration, what it says about its records, and what it makes of it for a rebuild."""

import ipaddress

import pytest

from agents.backup.layout import CLUSTER, Backup, Reason
from agents.common.ipc.errors import ApiError
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import backups
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.target import read
from crm.cib import ownership, xml
from crm.cib.records import backups as records
from crm.cib.records.backups import Note, Phase, Restore, Topic
from crm.cib.settings import Reader
from crm.forecast.review import restores
from crm.health import backups as health
from crm.health.metrics.backups import of_backups
from crm.policy.constraints.backup_holds import with_backup_holds
from crm.policy.constraints.model import Locations
from crm.policy.state import unpack
from crm.workflows.backup import holds, moving, orders, restoring, rounds, setup

NOW_S = 1_800_000_000
SITE = """
node 1: n1
node 2: n2
primitive power stonith:fence_ipmilan params pcmk_host_list="n1 n2"
primitive backup ocf:vigil:Backup params repository=/mnt/site site=4f2a91c0 password=lrm://
primitive shop-ip ocf:vigil:IPaddr params ip=192.0.2.10 nic=eth7
primitive shop-app systemd:shop
primitive shop-check ocf:vigil:ServiceCheck params check=http://192.0.2.10:80/
primitive shop-name ocf:vigil:DNSName params name=shop.example.org addresses="n1=192.0.2.1 n2=192.0.2.2"
group shop shop-ip shop-app shop-check shop-name
location shop-nodes shop rule -inf: #uname ne n1 and #uname ne n2
primitive shop-drbd ocf:linbit:drbd params drbd_resource=vigil-shop
clone shop-mirror shop-drbd meta promotable=true clone-max=2
primitive shop-data ocf:vigil:Volume params volume=shop device=/dev/drbd100 folders="'/srv/my shop'"
colocation shop-with-data inf: shop shop-data
primitive wiki systemd:wiki
primitive wiki-files ocf:vigil:Folders params paths=/srv/wiki exclude=*.tmp service=wiki
clone wiki-folders wiki-files meta promotable=true
colocation wiki-with-folders inf: wiki wiki-folders:Promoted
primitive db ocf:vigil:PostgreSQL params pgdata=/srv/db first_primary=n1 replication=strict password=Hidden
clone db-copies db meta promotable=true
primitive db-ip ocf:vigil:IPaddr params ip=192.0.2.101
primitive guest ocf:vigil:VirtualMachine params name=guest
"""


def list_bans(cib):
    found = with_backup_holds(unpack(cib, NOW_S), Locations([], []))
    return {each.resource.id: {node.name for node in each.scores} for each in found.records}


@pytest.fixture
def cib():
    return make_site()


def make_site():
    made = xml.empty("site")
    Configuration(made, made).apply(parse(SITE), Mode.CREATE)
    return made


def entry(cib, name):
    return orders.choose_entries(cib, [name])[0]


def codes(cib, item):
    return [each.code for each in health.read(unpack(cib, NOW_S)) if each.item == item]


def test_all_data_are_found_and_those_without_a_backup_are_named(cib):
    found = backups.list_entries(cib)
    assert {each.name: list(each.subject.folders) for each in found} == {
        "shop": ["/srv/my shop"],
        "wiki": ["/srv/wiki"],
        "db": [],
        CLUSTER: [],
    }
    assert "Hidden" not in repr(found)
    assert [entry(cib, each).name for each in ("shop-app", "wiki-folders", "db-copies")] == ["shop", "wiki", "db"]
    assert codes(cib, "guest") == ["backup-incomplete"]


def test_a_service_that_runs_nowhere_has_no_source(cib):
    assert not any(backups.find_source(unpack(cib, NOW_S), each) for each in backups.list_entries(cib))


@pytest.mark.parametrize(
    ("ages", "expected"),
    [
        ({}, ["backup-old"]),
        ({Topic.SAVED: 60}, ["backup-unproven"]),
        ({Topic.SAVED: 60, Topic.PROVEN: 86_400}, []),
        ({Topic.SAVED: 9000, Topic.PROVEN: 200_000}, ["backup-old", "backup-unproven"]),
        (
            {Topic.SAVED: 60, Topic.PROVEN: 60, Topic.UNSAVED: 1, Topic.UNPROVEN: 1},
            ["backup-failed", "backup-unusable"],
        ),
    ],
)
def test_only_a_recent_backup_with_a_recent_proof_is_good(cib, ages, expected):
    for topic, age_s in ages.items():
        records.write(cib, topic, "shop", Note(NOW_S - age_s, "text"))
    assert codes(cib, "shop") == expected
    assert (
        f'vigil_backup_failed{{service="shop",work="proof"}} {int(Topic.UNPROVEN in ages)}'
        in of_backups(cib)[-1].lines()
    )


def test_the_records_belong_to_the_cluster_and_not_to_a_file(cib):
    records.write(cib, Topic.SAVED, CLUSTER, Note(NOW_S, "4f2a91c0"))
    ownership.take_records(cib)
    assert records.read(cib, Topic.SAVED) == {}


def test_a_backup_is_due_after_its_interval_a_failure_a_restore_or_a_wrong_clock(cib):
    notes = {"shop": NOW_S - 100, "wiki": NOW_S - 100, "db": NOW_S - 100, CLUSTER: NOW_S + 10**6}
    for name, time_s in notes.items():
        records.write(cib, Topic.SAVED, name, Note(time_s, "id"))
    records.write(cib, Topic.UNSAVED, "wiki", Note(NOW_S, "why"))
    records.write(cib, Topic.RESTORED, "db", Note(NOW_S - 50, "id undo"))
    due = rounds.list_saves(cib, backups.find_settings(cib), NOW_S)
    assert due == {"shop": NOW_S + 3500, "wiki": NOW_S + rounds.AGAIN_S, "db": 0, CLUSTER: 0}


def test_a_restore_holds_its_service_until_its_end_and_has_one_driver(cib):
    target, wiki, first = DocumentTarget(cib, check=False), entry(cib, "wiki"), Restore("aaaa", Phase.SAVING, "n1")

    def constraints():
        ownership.carry_over(read(target), rolled_back := make_site())
        return list_bans(rolled_back)

    holds.change(target, wiki, None, first)
    with pytest.raises(holds.Overtaken):
        holds.change(target, wiki, None, first._replace(backup="bbbb"))
    holds.change(target, wiki, first, last := first._replace(phase=Phase.COPYING, undo="cccc"), demotes=True)
    assert constraints() == {"wiki": {"n1", "n2"}, "wiki-folders": {"n1", "n2"}}
    holds.change(target, wiki, last, None)
    assert not constraints() and records.read(read(target), Topic.RESTORED)["wiki"].text == "aaaa cccc"


@pytest.mark.parametrize(
    ("restored", "renamed", "count"),
    [("wiki", "wiki", 1), ("db", "db", 1), ("db", "db-copies", 1), ("wiki", "shop", 0)],
)
def test_an_edit_that_would_end_the_hold_of_a_restore_is_a_risk(cib, restored, renamed, count):
    target = DocumentTarget(cib, check=False)
    holds.change(target, entry(cib, restored), None, Restore("aaaa", Phase.PLACING, "n1"))
    edited = Configuration(read(target))
    edited.rename(renamed, "other")
    assert [each.subject for each in restores.interrupted(edited.base, edited.root)] == [restored] * count


def test_a_time_chooses_no_later_backup_and_the_default_is_not_what_a_restore_has_replaced():
    reasons = {100: Reason.SCHEDULE, 200: Reason.PERSON, 300: Reason.RESTORE}
    made = [Backup(str(time_s), "site", "shop", "files", time_s, reason) for time_s, reason in reasons.items()]
    assert [getattr(restoring.choose(made, each), "id", None) for each in (0, 99, 199, 300)] == [
        "200",
        None,
        "100",
        "300",
    ]


@pytest.mark.parametrize(
    "options", [("10s", "", "", ""), ("", "soon", "", ""), ("", "", "daily", ""), ("", "", "", "tmp")]
)
def test_a_wrong_option_is_refused_with_an_example(options):
    with pytest.raises(ApiError, match="such as"):
        setup.check_options(*options)


def server(**ips):
    return moving.Server("far", "203.0.113.7", {ipaddress.ip_interface("198.51.100.5/24"): "eth0"}, ips)


def test_a_rebuilt_site_names_no_old_machine_and_starts_nothing_without_its_data(cib):
    told = moving.adapt(cib, server(**{"192.0.2.10": "198.51.100.10"}), ["shop", "db"])
    moving.adopt(new := xml.empty("site"), cib)
    settings, text = Reader(new), xml.to_text(new)
    given = {each.get("id"): settings.parameters(each) for each in new.iter("primitive")}
    assert not [each for each in ("n1", "n2", "drbd", "stonith:", "power", "eth7") if each in text]
    assert given["shop-ip"] == {"ip": "198.51.100.10"} and given["shop-check"] == {"check": "http://198.51.100.10:80/"}
    assert given["db-ip"] == {"ip": "192.0.2.101", "nic": "lo", "cidr_netmask": "32"}
    assert given["shop-name"]["addresses"] == "far=203.0.113.7"
    assert (given["db"]["first_primary"], given["db"]["replication"]) == ("far", "sync")
    assert (list(entry(new, "shop").subject.folders), entry(new, "shop").mirror) == (["/srv/my shop"], "shop-folders")
    assert [each for each in ("shop", "wiki", "db-copies", "guest") if backups.is_disabled(new, each)] == [
        "wiki",
        "guest",
    ]
    assert not settings.option("fencing-enabled").is_true and any("guest stays stopped" in each for each in told)


@pytest.mark.parametrize(
    "ips", [{"192.0.2.99": "198.51.100.9"}, {"192.0.2.10": "10.0.0.1"}, {"192.0.2.10": "198.51.100.5"}]
)
def test_a_new_address_that_cannot_work_is_refused(cib, ips):
    with pytest.raises(ApiError, match="expected"):
        moving.adapt(cib, server(**ips), [])


def test_a_second_server_gets_nothing_of_a_rebuilt_site_before_its_fencing(cib):
    def load(text):
        Configuration(new, new).apply(parse(text), Mode.UPDATE)

    moving.adapt(cib, server(), ["shop", "wiki", "db"])
    new = xml.empty("site")
    load("node 1: far")
    moving.adopt(new, cib)
    load("node 2: second")
    assert list_bans(new)["db-copies"] == list_bans(new)["shop-folders"] == {"second"}
    load("property fencing-enabled=true")
    assert list_bans(new) == {}

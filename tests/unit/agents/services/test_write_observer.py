"""The rules of the observer of writes that need no kernel."""

import pytest

from agents.common.linux.mount_table import Mount
from agents.services.units import dispensable
from agents.services.units.writes import disks, ledger, observer, places
from agents.services.units.writes.writers import Writers

CONTAINER = "c0ffee00" * 8
OWNERS = dict.fromkeys(("shop.service", "sum.service", "ftp@.service", CONTAINER, "77"), "shop.service")


def unit_of(pid, groups, parents=None, started=None):
    groups, parents = {1: "/init.scope", **groups}, parents or {}
    found = Writers(
        OWNERS,
        lambda each: parents.get(each, 0),
        lambda each: groups.get(each, ""),
        lambda _: started or {},
        lambda _: 0,
    )
    return (writer := found.of(pid)) and writer.unit


@pytest.mark.parametrize(
    ("group", "is_own"),
    [
        ("/system.slice/shop.service", True),
        ("/system.slice/shop.service/payload/a.service", True),
        ("/system.slice/system-ftp.slice/ftp@3-192.0.2.1:21.service", True),
        (f"/system.slice/docker-{CONTAINER}.scope", True),
        (f"/machine.slice/libpod-{CONTAINER}.scope/container", True),
        (f"/docker/{CONTAINER}", True),
        ("/system.slice/shop.service2.service", False),
        ("/user.slice/user-1000.slice/user@1000.service/app.slice/shop.service", False),
        (f"/user.slice/user-1000.slice/user@1000.service/docker-{CONTAINER}.scope", False),
        ("/lxc.payload.other/system.slice/shop.service", False),
    ],
)
def test_a_process_belongs_to_the_outermost_unit_of_its_group(group, is_own):
    assert unit_of(5, {5: group}) == ("shop.service" if is_own else None)


def test_a_process_that_has_ended_belongs_to_its_nearest_known_ancestor():
    assert unit_of(9, {5: "/system.slice/shop.service"}, {9: 8, 8: 5}) == "shop.service"
    assert unit_of(9, {}, {9: 77}) == "shop.service"
    assert unit_of(9, {5: "/system.slice/cron.service"}, {9: 5, 5: 77}) is None
    assert unit_of(9, {}, {9: 8, 8: 9}) is None
    assert unit_of(0, {0: "/system.slice/shop.service"}) is None


def test_a_container_that_no_check_has_seen_belongs_to_the_unit_of_its_monitor():
    new = f"/machine.slice/libpod-{'ab' * 32}.scope"
    assert unit_of(9, {9: new, 8: new, 5: "/system.slice/sum.service"}, {9: 8, 8: 5}) == "shop.service"
    assert unit_of(9, {9: new, 5: f"/machine.slice/libpod-conmon-{'ab' * 32}.scope"}, {9: 5, 5: 77}) is None


def test_systemd_tells_the_unit_of_a_job_that_has_ended():
    assert unit_of(9, {}, {9: 8, 8: 1}, {8: "sum.service"}) == "shop.service"
    assert unit_of(9, {}, {9: 1}, {8: "sum.service"}) is None


@pytest.mark.parametrize(
    ("file", "top"),
    [
        ("/tmp/a/b", "/tmp"),
        ("/var/cache/shop/a", "/var/cache"),
        ("/home/a/.cache/b/c", "/home/a/.cache"),
        *((f"/srv/shop/logs/{each}", "/srv/shop/logs") for each in ("2027/a.log", "error", "20270105.log", "a.log.1")),
        *((f"/srv/queue/log/{each}", "") for each in ("000001.seg", "orders-0/00000000000000000000.log", "state")),
        ("/srv/wiki/.git/objects/ab/cd", ""),
        ("/srv/wiki/.git/index.lock", "/srv/wiki/.git/index.lock"),
        ("/var/lib/containers/storage/db.sql", "/var/lib/containers"),
        ("/var/lib/php/sessions/sess_1", "/var/lib/php/sessions"),
        (f"/var/lib/docker/volumes/{CONTAINER}/_data/a", "/var/lib/docker"),
        ("/home/a/.local/share/containers/storage/volumes/shop/_data/a", ""),
        *((each, each) for each in ("/var/log/wtmp", "/var/log/mta/mainlog", "/var/log/web/host_access_log.2027.txt")),
        *((each, "") for each in ("/var/log/vpn/pool.txt", "/var/log/pbx/calls/Master.csv", "/var/log/a/logins.db")),
        *((each, "") for each in ("/tmpfiles/a", "/etc/shop/users", "/home/a/catalog", "/var/lib/db/000003.log")),
    ],
)
def test_logs_caches_and_temporary_files_are_dispensable(file, top):
    assert dispensable.top_of(file) == top


@pytest.mark.parametrize(
    ("file", "widest"),
    [
        ("/home/a/.flows/lib/b.json", "/home/a/.flows"),
        ("/home/a/upload.pdf", "/home/a"),
        ("/home/a/.history", None),
        ("/etc/shop/drivers/a", "/etc/shop"),
        ("/etc/other/a", None),
        ("/var/log/shop/calls/192.0.2.1/a", "/var/log/shop/calls"),
        ("/var/lib/shop/a/b/c", "/var/lib/shop"),
        ("/srv/web/uploads/2027/01/ab/c.png", "/srv/web/uploads"),
        ("/srv/a", None),
        ("/var/lib/docker/volumes/shop/_data/a/b", "/var/lib/docker/volumes/shop/_data"),
    ],
)
def test_a_written_file_stands_for_the_folder_of_its_kind(file, widest):
    assert next(places.widest_first(file, ["/etc/shop"], lambda folder: folder.startswith("/home")), None) == widest


def test_below_the_folder_of_a_package_the_next_choice_is_no_generated_folder():
    found = places.widest_first("/var/lib/wiki/images/8/82/a.png", [], lambda _: False)
    assert list(found)[:2] == ["/var/lib/wiki", "/var/lib/wiki/images"]


def test_a_large_tree_does_not_crowd_another_place_out_of_the_ledger():
    written = ledger.Written()
    written.add("/etc/shop/users", 0)
    for number in range(3 * ledger.MAX_FOLDERS):
        for name in range(2 * ledger.MAX_NAMES):
            written.add(f"/srv/mail/{number}/{name}", 5)
    assert written.has("/etc/shop/users") and len(written.files) <= ledger.MAX_FOLDERS * ledger.MAX_NAMES


@pytest.mark.parametrize("text", ["", "[]", '{"a": 1}', '{"a": {"other": 1}}'])
def test_a_damaged_ledger_is_empty(tmp_path, text):
    (tmp_path / "ledger").write_text(text)
    assert ledger.load(str(tmp_path / "ledger")) == {}


def test_no_mount_is_watched_that_the_cluster_may_have_to_unmount():
    kinds = {"/data": "xfs", "/nas": "nfs4", "/by-agent": "ext4", "/claimed": "ext4", "/var/lib/docker/a": "overlay"}
    datasets = {"/": "own/root", "/var": "own/var", "/claimed/more": "own/more", "/tank": "shared/tank"}
    mounts = [Mount(point, "1:1", kind, "", True) for point, kind in kinds.items()]
    mounts += (Mount(point, "1:1", "zfs", source, True) for point, source in datasets.items())
    watched = disks.own(mounts, {"/data", "/nas", "/claimed"}, ["/claimed"])
    assert [each.point for each in watched] == ["/data", "/", "/var"]


def test_only_gaps_that_keep_coming_are_a_problem():
    gaps = observer.Gaps(0)
    for now_s in (10, 5000, 5100):
        gaps.on_loss(now_s)
    assert (gaps.whole_s(5130), gaps.is_overwhelmed(5130)) == (30, False)
    for now_s in range(5200, 6000, 100):
        gaps.on_loss(now_s)
    assert gaps.is_overwhelmed(6000) and not gaps.is_overwhelmed(5900 + observer.CALM_S)


def test_the_rest_after_a_batch_keeps_the_observer_within_its_share():
    assert 0.1 / (0.1 + observer.rest_s(0.1)) == pytest.approx(observer.SHARE)
    assert (observer.rest_s(0), observer.rest_s(60)) == (observer.LEAST_REST_S, observer.LONGEST_REST_S)

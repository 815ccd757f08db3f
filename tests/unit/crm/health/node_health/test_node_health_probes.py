"""What is probed follows from the configuration, and a probe leaves no trace."""

import asyncio
import errno
import os

import pytest
from lxml import etree

from agents.common.linux import mount_table
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib.records.node_faults import Kind
from crm.daemon.observers import node_tests
from crm.health.node_health import requirements
from crm.health.node_health.requirements import Requirement
from crm.health.node_health.tracker import Result, Target

EMPTY = "<cib><configuration><crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>"


def required(text, kind):
    site = Configuration(etree.fromstring(EMPTY))
    site.apply(parse(text), Mode.UPDATE)
    found = requirements.of(site.root, "n1", "/var/lib/vigil")
    return {(each.resource, each.place, each.nic or each.holds) for each in found.stated if each.kind is kind}


def test_each_address_on_a_local_network_is_a_requirement():
    text = """primitive a IPaddr2 params ip=192.0.2.1 nic=eth1:0
        primitive b ocf:vigil:Addresses params addresses="198.51.100.1/24,dev=eth2 2001:DB8::1/64"
        primitive routed ocf:vigil:RoutedAddress params ip=203.0.113.1
        primitive local ocf:vigil:IPaddr params ip=127.0.0.9
        primitive wrong ocf:vigil:IPaddr params ip=shop
        primitive plug stonith:fence_ipmilan params ip=192.0.2.9"""
    wanted = {("a", "192.0.2.1", "eth1"), ("b", "198.51.100.1", "eth2"), ("b", "2001:db8::1", True)}
    assert required(text, Kind.NETWORK) == wanted


def test_a_route_that_is_a_resource_may_come_and_go():
    site = Configuration(etree.fromstring(EMPTY))
    words = {"a": "default", "b": "192.0.2.9/24", "c": "nonsense"}
    site.apply(parse("\n".join(f"primitive {n} Route params destination={d}" for n, d in words.items())), Mode.UPDATE)
    assert set(map(str, requirements.of(site.root, "n1", "/").routed)) == {"0.0.0.0/0", "::/0", "192.0.2.0/24"}


def test_the_system_disk_is_required_only_by_programs_that_would_leave():
    text = """primitive web systemd:nginx meta leave-unfit-node=true
        primitive old systemd:cups
        primitive ip ocf:vigil:IPaddr params ip=192.0.2.1 meta leave-unfit-node=true
        primitive db mysql"""
    assert required(text, Kind.DISK) == {("web", "/var/lib/vigil", False), ("db", "/var/lib/mysql", True)}


@pytest.mark.parametrize("storage", ["ocf:site:san", "systemd:var-lib-mysql.mount", "ZFS params pool=tank"])
def test_no_folder_is_probed_beside_a_resource_that_may_mount_it(storage):
    assert not required(f"primitive db mysql\nprimitive disk {storage}\ncolocation c inf: db disk", Kind.DISK)


def tried(tmp_path, *attempts):
    """Return the results of probes of a folder's disk. Each attempt is a function that is called before its probe."""

    async def run():
        machine, wanted = node_tests.NodeTests(tmp_path), Requirement(Kind.DISK, "shop", str(tmp_path))
        await machine.locate(Kind.DISK, [wanted], ())
        results = []
        for each in attempts:
            each()
            results.append((await machine.probe(Target(Kind.DISK, str(tmp_path)))).result)
        machine.keep(())
        return results

    return asyncio.run(run())


@pytest.fixture
def mounted(tmp_path, monkeypatch):
    mount = mount_table.Mount(str(tmp_path), "0:999", "ext4", "none", writable=True)
    monkeypatch.setattr(mount_table, "read", lambda: {mount.point: mount})
    return tmp_path


def failing(monkeypatch, number):
    def refuse(_):
        raise OSError(number, os.strerror(number))

    return lambda: monkeypatch.setattr(os, "fdatasync", refuse)


def test_a_probe_of_a_disk_leaves_no_file(mounted):
    assert tried(mounted, lambda: None) == [Result.PASSED] and not list(mounted.iterdir())


@pytest.mark.parametrize(
    ("number", "result"),
    [
        (errno.EIO, Result.FAILED),
        (errno.EROFS, Result.FAILED),
        (errno.ENOSPC, Result.UNKNOWN),
        (errno.EACCES, Result.UNKNOWN),
    ],
)
def test_an_error_is_a_fault_whatever_came_before_and_a_full_disk_is_none(mounted, number, result):
    with pytest.MonkeyPatch.context() as patch:
        assert tried(mounted, lambda: None, failing(patch, number)) == [Result.PASSED, result]
        assert tried(mounted, lambda: None) == [result]


def test_a_file_system_that_the_cluster_mounts_is_left_alone_also_behind_a_link(tmp_path):
    (tmp_path / "link").symlink_to(tmp_path / "volume/data")
    wanted = [Requirement(Kind.DISK, "shop", str(tmp_path / name)) for name in ("volume/data", "link", "other")]
    found = asyncio.run(node_tests.NodeTests(tmp_path).locate(Kind.DISK, wanted, [str(tmp_path / "volume")]))
    assert [found[each] is None for each in wanted] == [True, True, False]


def test_this_machine_can_start_a_process(tmp_path):
    assert asyncio.run(node_tests.NodeTests(tmp_path).probe(Target(Kind.PROCESS))).result is Result.PASSED


def test_the_table_of_mounts_has_the_uppermost_one_and_knows_blanks(tmp_path):
    lines = (
        "1 0 8:1 / / rw - ext4 /dev/sda1 rw",
        r"2 1 8:2 / /a\040b rw - xfs /dev/sda2 rw",
        r"3 2 0:9 / /a\040b ro shared:1 - tmpfs  ro",
    )
    (table := tmp_path / "mountinfo").write_text("\n".join(lines) + "\n")
    mounts = mount_table.read(table)
    assert mount_table.of(mounts, "/a b/c") == mount_table.Mount("/a b", "0:9", "tmpfs", "", writable=False, id=3)
    assert mount_table.of(mounts, "/a").point == "/"

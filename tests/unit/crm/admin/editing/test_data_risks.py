"""Valid configurations that would lose data at the first failure get a warning. Textbook configurations get none."""

from pathlib import Path

import pytest

from crm.admin.commands.costs import Kind
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib import xml
from crm.forecast.review import exclusive
from crm.forecast.review.data_risks import risks
from crm.forecast.review.problems import of_edit

NODES = "node 1: n1\nnode 2: n2\nprimitive f stonith:fence_vigil_lab params pcmk_host_list='n1 n2'\n"
M = "op monitor interval=20s"


def mount(name: str, device: str, more: str = "fstype=ext4") -> str:
    return f"primitive {name} ocf:heartbeat:Filesystem params device={device} directory=/{name} {more} {M}\n"


def mysql(name: str, more: str = "") -> str:
    return f"primitive {name} ocf:heartbeat:mysql {more} {M}\n"


def exported(name: str, folder: str, fsid: int) -> str:
    return f"primitive {name} ocf:heartbeat:exportfs params directory={folder} clientspec=* fsid={fsid} {M}\n"


PROMOTED = "op monitor interval=9s role=Promoted"
DRBD = (
    f"primitive d ocf:linbit:drbd params drbd_resource=r {PROMOTED} op monitor interval=31s role=Unpromoted\n"
    "clone ms d meta promotable=true\n"
)


def codes(text: str) -> list[str]:
    configuration = Configuration(xml.empty())
    configuration.apply(parse(text), Mode.CREATE)
    return [each.code for each in risks(configuration.root)]


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (NODES + mount("a", "/dev/vg/a") + "clone c a", "device-everywhere"),
        (NODES + mount("a", "/dev/vg/a", "fstype=xfs") + mount("b", "/dev/vg/b") + "group g a b\nclone c g", "device-everywhere"),
        (NODES + mount("a", "-Udead-beef", "") + "clone c a", "device-everywhere"),
        (NODES + mount("a", "/dev/vg/a") + mount("b", "/dev/vg/a"), "device-twice"),
        (NODES + mount("a", "/dev/vg/a") + mount("b", "/dev/vg/a/") + "colocation k 100: a b", "device-twice"),
        (NODES.replace("'n1 n2'", "n1") + f"primitive w ocf:vigil:Dummy {M}", "node-not-fenced"),
        (NODES + "primitive w ocf:vigil:Dummy", "not-watched"),
        (NODES + "primitive w ocf:vigil:Dummy op monitor interval=0", "not-watched"),
        (f"node 1: n1\nprimitive w ocf:vigil:Dummy {M}", "no-fence-device"),
        (NODES + mount("a", "UUID=dead-beef") + mount("b", "/dev/disk/by-uuid/dead-beef"), "device-twice"),
        (NODES + mount("a", "/dev/vg-1/my-data") + mount("b", "/dev/mapper/vg--1-my--data"), "device-twice"),
        (f"{NODES}primitive a ocf:heartbeat:IPaddr2 params ip=10.0.0.9 {M}\nprimitive b ocf:vigil:IPaddr params ip=10.0.0.9/24 {M}", "address-twice"),
        (f"{NODES}primitive a IPaddr2 params ip=10.0.0.9 {M}\nclone c a", "address-everywhere"),
        (f"{NODES}primitive a ocf:heartbeat:VirtualDomain params config=/etc/vm.xml {M}\nclone c a", "machine-everywhere"),
        (f"{NODES}primitive a ocf:heartbeat:LVM-activate params vgname=data {M}\nclone c a", "volume-group-everywhere"),
        (NODES.replace("'n1 n2'", "'n1 n2' meta target-role=Stopped") + f"primitive w ocf:vigil:Dummy {M}", "devices-stopped"),
        (f"{NODES}primitive d ocf:vigil:Stateful {M}\nclone c d meta promotable=true", "promoted-not-watched"),
        (f"property symmetric-cluster=false\n{NODES}location l f 0: n1\nprimitive w ocf:vigil:Dummy {M}", "allowed-nowhere"),
        (NODES + mysql("a") + mysql("b"), "data-folder-twice"),
        (f"{NODES}{mysql('a', 'params datadir=/data/')}{mysql('b', 'params datadir=/data')}group g a b", "data-folder-twice"),
        (NODES + mount("m", "/dev/vg/a", "fstype=gfs2") + "clone c m\n" + mysql("a", "params datadir=/m/d") + mysql("b", "params datadir=/m/d") + "colocation k -inf: a b", "data-folder-twice"),
        (f"{NODES}{mysql('a')}clone c a", "database-everywhere"),
        (f"{NODES}{mysql('a', PROMOTED)}clone c a meta promotable=true", "not-notified"),
        (f"{NODES}primitive a ocf:heartbeat:oracle params sid=X {M}\nprimitive b ocf:heartbeat:oracle params sid=X {M}", "database-twice"),
        (f"{NODES}primitive a ocf:vigil:WebServer params port=80 {M}\nprimitive b ocf:vigil:WebServer params port=80 {M}", "port-twice"),
        (NODES + exported("a", "/srv", 1) + exported("b", "/srv/", 2), "export-twice"),
        (NODES + exported("a", "/srv", 1) + exported("b", "/home", 1), "fsid-twice"),
        (NODES + mount("a", "/dev/vg/a") + mount("b", "/dev/vg/b").replace("=/b ", "=/a "), "mount-point-twice"),
        (f"{NODES}primitive a IPaddr2 params ip=10.0.0.9 {M}\nprimitive b IPaddr2 params ip=10.0.0.9 {M}\ngroup g a b", "address-twice"),
        (f"{NODES}{mount('a', '/dev/vg/a')}primitive b ocf:heartbeat:iSCSILogicalUnit params path=/dev/mapper/vg-a {M}", "device-twice"),
        (f"{NODES}primitive a ocf:linbit:drbd params drbd_resource=r {M}", "drbd-not-promotable"),
        (f"{NODES}{DRBD}{mount('a', '/dev/drbd0')}colocation k inf: a ms", "not-with-promoted"),
        (NODES + mount("a", "/dev/vg/a").replace(M, f"meta allow-migrate=true {M}"), "cannot-migrate"),
        (f"property stonith-enabled=false no-quorum-policy=ignore\nnode 1: n1\nnode 2: n2\nprimitive w ocf:vigil:Dummy {M}", "split-brain"),
    ],
)  # fmt: skip
def test_a_risk_is_named(text: str, code: str) -> None:
    assert set(codes(text)) == {code}


@pytest.mark.parametrize(
    "text",
    [
        NODES + mount("a", "/dev/vg/a", "fstype=gfs2") + "clone c a meta interleave=true",
        NODES + mount("a", "nfs:/export", "fstype=nfs") + "clone c a",
        NODES + mount("a", "/dev/vg/a", "fstype=ext4 options=ro,noatime") + "clone c a",
        NODES + mount("a", "/dev/vg/a") + "clone c a meta clone-max=1",
        NODES + mount("a", "/dev/vg/a") + mount("b", "/dev/vg/a") + "group g a b",
        NODES + mount("a", "/dev/vg/a") + mount("b", "/dev/vg/a") + "colocation k inf: a b",
        f"property stonith-enabled=false\nnode 1: n1\nprimitive w ocf:vigil:Dummy {M}",
        f"{NODES}primitive d ocf:linbit:drbd params drbd_resource=r op monitor interval=29s role=Promoted op monitor interval=31s role=Unpromoted\nclone ms d meta promotable=true\n"
        + mount("a", "/dev/drbd0")
        + "colocation k inf: a ms:Promoted\norder o Mandatory: ms:promote a:start",
        f"{NODES}rsc_template t ocf:vigil:Dummy {M}\nprimitive w @t",
        f"{NODES}{DRBD}{mount('a', '/dev/drbd0')}{mysql('b')}group g a b\ncolocation k inf: g ms:Promoted\norder o Mandatory: ms:promote g:start",
        f"{NODES}{DRBD}{mount('a', '/dev/drbd0')}{mysql('b')}colocation k inf: b a ms:Promoted",
        f"{NODES}{mysql('a', PROMOTED)}clone c a meta promotable=true notify=true",
        NODES + mysql("a") + mysql("b") + "colocation k -inf: a b",
        NODES + mysql("a") + mysql("b") + "location l a -inf: n1\nlocation l2 b -inf: n2",
        f"{NODES}{mysql('a')}{mysql('b', 'params datadir=/other')}",
        NODES + exported("a", "/srv", 1) + exported("b", "/home", 2) + "group g a b",
        f"{NODES}primitive a IPaddr2 params ip=10.0.0.9 {M}\nprimitive b ocf:heartbeat:portblock params ip=10.0.0.9 portno=80 protocol=tcp action=block {M}\n"
        f"primitive c ocf:heartbeat:portblock params ip=10.0.0.9 portno=80 protocol=tcp action=unblock {M}\ngroup g b a c",
        f"{NODES}primitive a IPaddr2 params ip=10.0.0.9 nic=lo {M}\nclone c a",
        f"{NODES}primitive a ocf:heartbeat:LVM-activate params vgname=data vg_access_mode=lvmlockd activation_mode=shared {M}\nclone c a",
        f"property symmetric-cluster=false\n{NODES}primitive w ocf:vigil:Dummy {M}\ntag t w f\nlocation l t 0: n1",
    ],
)
def test_textbook_configurations_get_no_warning(text: str) -> None:
    assert codes(text) == []


def test_a_commit_names_only_new_risks() -> None:
    configuration = Configuration(xml.empty())
    configuration.apply(parse(NODES + "primitive old ocf:vigil:Dummy"), Mode.CREATE)
    edited = Configuration(configuration.root)
    edited.apply(parse(mount("a", "/dev/vg/a") + "clone c a"), Mode.CREATE)
    assert [each.code for each in of_edit(edited) if each.kind is Kind.RISK] == ["device-everywhere"]


def test_a_device_has_several_names(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """udev's links show which names belong to one device."""
    (tmp_path / "sdb1").touch()
    for name in ("dead-beef", "scsi-1"):
        (tmp_path / name).symlink_to("sdb1")
    monkeypatch.setitem(exclusive.LINKS, "UUID", str(tmp_path))
    assert codes(NODES + mount("a", "UUID=dead-beef") + mount("b", f"{tmp_path}/scsi-1")) == ["device-twice"]
    assert codes(NODES + mount("a", "UUID=dead-beef") + mount("b", f"{tmp_path}/sdc1")) == []

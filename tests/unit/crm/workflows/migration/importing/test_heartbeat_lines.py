"""Lines of Heartbeat's files with small mistakes: the rest is imported, and a note has the line."""

from pathlib import Path

from crm.workflows.migration.importing import detect, write

HA_CF = """keepalive 2
deadtime 20
bcast eth0, eth1
node db1, db2
node db3 <== the spare one
"""
HARESOURCES = """db1 IPAddr::192.0.2.9/24/eth0 drbddisk::r0
Filesystem::/dev/drbd0::/srv::ext4
db2
db2 192.0.2.10 httpd
"""


def test_one_wrong_line_does_not_stop_the_import(tmp_path: Path) -> None:
    (tmp_path / "ha.cf").write_text(HA_CF)
    (tmp_path / "haresources").write_text(HARESOURCES)
    found = write.joined(detect.read([tmp_path / "ha.cf", tmp_path / "haresources"]))
    said = [str(note).replace(f"{tmp_path}/", "") for note in found.notes]
    assert [node.name for node in found.nodes] == ["db1", "db2", "db3"]
    assert [link["interface"] for link in found.links] == ["eth0", "eth1"]
    assert "params ip=192.0.2.9 cidr_netmask=24 nic=eth0" in write.site_crm(found)
    assert "ha.cf, line 5: node db3 <== the spare one: '<==' is no name of a host; left out from there on" in said
    assert any(note.startswith("haresources, line 2: Filesystem::") and "end that one with \\" in note for note in said)
    assert "haresources, line 3: db2: left out; expected NODE RESOURCE..." in said


def test_the_oldest_name_of_a_broadcast_is_known(tmp_path: Path) -> None:
    (tmp_path / "ha.cf").write_text("udp eth1\nnode a\nnode b\n")
    found = write.joined(detect.read([tmp_path / "ha.cf"]))
    assert list(found.links) == [{"mode": "broadcast", "interface": "eth1"}]

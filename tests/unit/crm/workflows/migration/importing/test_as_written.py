"""Realistic files from `written/`: old keywords, includes, whole blocks on one line, several files at once.

The tests check the result and the notes.
"""

import re
from pathlib import Path

import pytest

from crm.admin.editing.grammar import statements
from crm.workflows.migration.importing import detect, write
from crm.workflows.migration.importing.result import NotUnderstoodError

WRITTEN = Path(__file__).with_name("written")

EXPECTED: dict[str, tuple[list[str], list[str]]] = {
    "manual-example/keepalived.conf": (
        [
            "group VI_1 ip-192.168.200.16 ip-192.168.200.17 ip-192.168.200.18 \\\n    meta resource-stickiness=0",
            "192.168.201.100:443 check=https check_path=/ check_digest=ff20ad2481f97b1754ef3e12ecd3a9cc",
            "192.168.201.100:443 check=https check_path=/mrtg/ check_digest=9b3a0c85a887a256d6939da88aabd8cd",
            'sorry_server="192.168.200.200:1358"',
        ],
        ["virtual_server 192.168.200.100 443: no vrrp_instance has 192.168.200.100", "vrrp_strict"],
    ),
    "haproxy-unicast/keepalived.conf": (
        [
            "params ip=10.0.0.100 cidr_netmask=24 nic=ens33 iflabel=vip",
            "location VI_1-check_haproxy VI_1 rule -30: check_haproxy eq 0",
            "rule -inf: link-ens33 eq 0",
            "rule -20: link-ens34 eq 0",
            # The word after a script is its user.
            "name=VI_1 priority=100",
            'notify="/etc/keepalived/notify.sh"',
        ],
        [
            "nopreempt of VI_1: has no effect with state MASTER",
            "--node NAME=10.0.0.12 --node NAME=10.0.0.13",
            "there is no notification_email",
        ],
    ),
    "mail-director/keepalived.conf": (
        [
            '"10.1.0.5/32,brd=10.1.0.255 fd00::5/64" nic=eth0 routes="10.2.0.0/16 via 10.1.0.1 proto 18" refresh=30',
            "attribute=VI_1-preempt delay=60",
            'master="/etc/keepalived/master.sh master"',
            "persistence=360",
            "check=smtp check_timeout=6s check_retries=2 check_retry_delay=5s",
            "down,10.1.0.22:25) /usr/local/bin/mail.sh down ;;",
            "inf: VI_1 director-10.1.0.5-25-everywhere",
        ],
        ["virtual_server fwmark 1: a firewall mark"],
    ),
    "firewall-sync/keepalived.conf": (
        [
            "group VG1 ip-203.0.113.5 ip-192.168.0.1 \\\n    meta resource-stickiness=1000",
            # `reverse`: the weight is taken away while the script succeeds.
            "location VG1-chk_weight VG1 rule -10: chk_weight eq 1",
            'master="/usr/lib/keepalived/conntrack.sh primary"',
        ],
        ["smtp_alert of vrrp_sync_group VG1"],
    ),
    "one-file-two-nodes/keepalived.conf": (
        [
            "location VRRP-on-main VRRP 240: main",
            "location VRRP-on-backup VRRP 200: backup",
            " 10.0.3.4/32 ",
            " fe81::10:c0:10/128,preferred_lft=0 ",
            ' 192.168.20.4/32" nic=eth0',
            'virtual="10.0.1.4:80" protocol=udp',
            "vs.sh 1.2",
        ],
        ["quorum_up /x/up.sh of virtual_server 10.0.0.4 80", "has no `protocol`; udp is taken"],
    ),
    "proxmox/corosync.conf": (
        [],
        ["expected_votes is left out: 3 is less than the nodes' votes (4)", "ip_version: ipv4-6"],
    ),
    "udp-by-names/corosync.conf": (
        [],
        ["two_node is left out: auto_tie_breaker decides", "1 (was 3232235777), 2 (was 3232235778)"],
    ),
    "nfs-pair/*": (
        [
            "rsc_defaults resource-stickiness=1000",
            "group on-nfs1 drbddisk Filesystem nfs-kernel-server ip-10.0.0.50 ip-10.0.0.51 Delay",
            "params ip=10.0.0.51 cidr_netmask=24 nic=eth0 broadcast=10.0.0.255",
            'command="ping -q -c 1 -W 2 10.0.0.254 || ping -q -c 1 -W 2 10.0.0.253" attribute=reaches-gw fall=4',
            "location on-nfs2-reaches-gw on-nfs2 rule 10000: reaches-gw eq 1",
        ],
        ["stonith:external/ipmi", "dopd: DRBD calls", "nfs2 is called nfs2.example.org"],
    ),
    "two-gateways/*/keepalived.conf": (
        [
            '"198.51.100.50/25,label=ens192:0 2001:db8::50/64" nic=ens192 routes="0.0.0.0/0 via 198.51.100.1 dev ens192',
            "meta resource-stickiness=1000",
            "location edge-on-gw2 edge 130: gw2",
            "location edge-chk_ping edge rule -inf: chk_ping eq 0",
            'params command="pgrep -x haproxy" attribute=haproxy',
            "location edge-haproxy edge rule 10: haproxy eq 1",
            'name=edge notify="/etc/keepalived/changed.sh"',
            "params rule #uname eq gw2 priority=130",
            "notify_user=nobody",
        ],
        [],
    ),
    "director/keepalived.conf": (
        [
            "group V ip-10.1.1.5 ip-10.1.1.6",
            'params virtual="10.1.1.5:80 10.1.1.6:443" protocol=tcp scheduler=wlc method=nat persistence=50',
            "10.2.0.2:80 check=https check_path=/health",
            'real_servers="10.2.0.3:53=1" check_interval=6s check=script',
            """check_script="sh -c '/usr/bin/dig @\\"$1\\" example.net' sh\"""",
        ],
        ["fwmark 7 of virtual_server_group WEB", "virtual_server fwmark 9: a firewall mark", "inhibit_on_failure"],
    ),
    "heartbeat-1/*": (
        [
            "rsc_defaults resource-stickiness=0",
            "group on-ken3 ip-10.10.10.100 drbddisk Filesystem apache2 MailTo",
            'directory="/data" fstype=ext3 options="noatime,nodiratime" \\\n    op start timeout=60s',
        ],
        ["stonith:baytech", "serial cable on /dev/ttyS0", "/path/name/to/run was kept running"],
    ),
    "heartbeat-2/ha.cf": ([], ["configure load xml replace cib.xml", "--node NAME=192.168.1.1"]),
    "corosync-1/corosync.conf": ([], ["configure load xml replace cib.xml"]),
    "corosync-3/corosync.conf": (
        [],
        ["qnetd.example.org is left out: corosync does not use one beside auto_tie_breaker"],
    ),
    "rgmanager/cluster.conf": (
        [
            "fencing_topology db1.example.com: fence-db1-drac1 fence-db1-apc,fence-db1-apc2 db2.example.com: fence-db2-drac2",
            "group db halvm dbfs world ip-10.0.1.5 mysqld",
            'params clientspec="*" options=rw directory="/var/lib/mysql" fsid=1',
            'params configfile="/etc/httpd/conf/httpd.conf"',
            'params config="/etc/libvirt/qemu/guest1.xml"',
            "meta resource-stickiness=1 allow-migrate=true",
        ],
        ["db1-hb: a second link needs an address of every node", 'exclusive="1" of <service> db', "listen_address"],
    ),
}


@pytest.mark.parametrize("files", EXPECTED)
def test_files_as_written(files: str) -> None:
    given, noted = EXPECTED[files]
    found = write.joined(detect.read(sorted(WRITTEN.glob(files))))
    text = write.site_crm(found)
    assert len(statements.parse(text)) == len(found.statements)
    assert [line for line in given if line not in text] == []
    notes = "\n".join(map(str, found.notes))
    assert [line for line in noted if line not in notes] == []
    assert not [note for note in found.notes if "not understood" in note.text]
    write.vigil_toml(write.with_addresses(found, ("spare=192.0.2.9",)), "", "")


def test_identical_files_of_two_nodes_count_once() -> None:
    one = sorted((WRITTEN / "heartbeat-1").iterdir())
    assert write.joined(detect.read([*one, *one])) == write.joined(detect.read(one))


def test_rgmanagers_second_network_is_a_second_link(tmp_path: Path) -> None:
    nodes = "".join(f'<clusternode name="{name}"><altname name="{name}-b"/></clusternode>' for name in ("a", "b"))
    (tmp_path / "cluster.conf").write_text(f'<cluster name="c"><clusternodes>{nodes}</clusternodes></cluster>')
    found = write.joined(detect.read([tmp_path / "cluster.conf"]))
    assert [node.addresses for node in found.nodes] == [("a", "a-b"), ("b", "b-b")]


BALANCER = """
global_defs {{ router_id {router} }}
vrrp_instance FRONT {{
  interface eth0
  priority {priority}
  virtual_ipaddress {{ 10.7.0.5 }}
}}
"""


@pytest.mark.parametrize(
    ("files", "names"),
    [
        (["east/keepalived.conf", "west/keepalived.conf"], ["east", "west"]),
        (["lb-a.conf", "lb-b.conf"], ["lb-a", "lb-b"]),
    ],
)
def test_nodes_with_the_router_id_of_the_manual_get_names_of_their_own(
    tmp_path: Path, files: list[str], names: list[str]
) -> None:
    paths = [tmp_path / name for name in files]
    for priority, path in enumerate(paths, start=150):
        path.parent.mkdir(exist_ok=True)
        path.write_text(BALANCER.format(router="LVS_DEVEL", priority=priority))
    found = write.joined(detect.read(paths))
    assert [node.name for node in found.nodes] == names
    expected = {f" {priority}: {name}" for priority, name in enumerate(names, start=150)}
    assert expected <= {re.sub("^location .*(?= [0-9]+:)", "", each) for each in found.statements}
    assert any("router_id of its own" in note.text for note in found.notes)


def test_two_power_supplies_are_two_devices_that_switch_off_and_on(tmp_path: Path) -> None:
    file = tmp_path / "cluster.conf"
    uses = "".join(f'<device name="{pdu}" port="4" action="{word}"/>' for word in ("off", "on") for pdu in ("p1", "p2"))
    pdus = "".join(f'<fencedevice agent="fence_wti" name="{pdu}" ipaddr="{pdu}.x" passwd="x"/>' for pdu in ("p1", "p2"))
    file.write_text(
        f'<cluster name="c"><clusternodes><clusternode name="n1" nodeid="1"><fence><method name="m">{uses}</method></fence>'
        f'</clusternode><clusternode name="n2" nodeid="2"><fence><method name="m"><device name="p1" port="5" action="off"/>'
        f"</method></fence></clusternode></clusternodes><fencedevices>{pdus}</fencedevices></cluster>"
    )
    text = "\n".join(write.joined(detect.read([file])).statements)
    assert "fencing_topology n1: fence-n1-p1,fence-n1-p2" in text
    assert text.count("pcmk_reboot_action") == 1, "only the device that is never switched on again needs it"


def test_a_device_decides_instead_of_two_node(tmp_path: Path) -> None:
    file = tmp_path / "corosync.conf"
    file.write_text(
        "totem {\n version: 2\n}\nnodelist {\n node {\n  ring0_addr: 10.0.0.1\n  name: a\n  nodeid: 1\n }\n node {\n  ring0_addr: 10.0.0.2\n"
        "  name: b\n  nodeid: 2\n }\n}\nquorum {\n two_node: 1\n device {\n  model: net\n  net {\n   host: q.example.com\n  }\n }\n}\n"
    )
    found = write.joined(detect.read([file]))
    assert not found.settings.get("quorum", {}).get("two_node")
    assert found.settings["quorum.tie_breaker"]["type"] == "arbiter"
    assert any(note.text.startswith("two_node is left out") for note in found.notes)


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("node n1\nnode n2\nprimitive web ocf:heartbeat:nginx\n", "crm configure load update"),
        ("# pcs cluster\npcs resource create vip IPaddr2 ip=10.0.0.9\n", "run the commands there"),
        ('include "types.cf"\ncluster c (\n)\nsystem n1 (\n)\n', "main.cf of Veritas"),
        ('<?xml version="1.0"?>\n<cib epoch="1"><configuration/></cib>\n', "load xml replace"),
    ],
)
def test_files_for_another_purpose_are_recognized(tmp_path: Path, text: str, hint: str) -> None:
    file = tmp_path / "site.conf"
    file.write_text(text)
    with pytest.raises(NotUnderstoodError, match=hint):
        detect.read([file])

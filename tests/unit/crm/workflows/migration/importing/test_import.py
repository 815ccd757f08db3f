"""Importing configurations of other cluster managers. Untidy files are read like clean ones."""

import random
from pathlib import Path

import pytest

from crm import config as configuration
from crm.admin.editing.grammar import statements
from crm.workflows.migration.importing import detect, write
from crm.workflows.migration.importing.result import ImportResult, NotUnderstoodError

HA_CF = """\
# of both nodes
keepalive 500ms
warntime 5
deadtime 10
initdead 60
bcast\teth1
auto_failback off
node\talice bob   # in one line
ping_group routers 10.0.0.1 10.0.0.2
respawn hacluster /usr/lib/heartbeat/ipfail
stonith_host alice external/ipmi bob 10.9.0.2
"""
HARESOURCES = """\
alice 10.0.0.50/255.255.255.0/eth0 drbddisk::r0 \\
      Filesystem::/dev/drbd0::/srv::ext4::noatime postgresql
bob IPaddr2::2001:db8::50/64/eth0
"""
COROSYNC = """\
totem {
    version: 2
    cluster_name: shop
    token: 5000
    crypto_cipher: aes256
    interface {
        ringnumber: 0
        bindnetaddr: 10.0.0.0
    }
}
nodelist {
    node {
        ring0_addr: 10.0.0.1
        ring1_addr: 10.1.0.1
        name: alice
        nodeid: 7
    }
    node {
        ring0_addr: 10.0.0.2
        ring1_addr: 10.1.0.2
        name: bob
        nodeid: 9
    }
}
quorum {
    provider: corosync_votequorum
    device {
        model: net
        net {
            host: arbiter.example.org
            algorithm: lms
        }
    }
}
logging {
    to_syslog: yes
}
"""
CLUSTER = """\
<?xml version="1.0"?>
<cluster name="files" config_version="3">
  <cman two_node="1" expected_votes="1"/>
  <clusternodes>
    <clusternode name="alice" nodeid="1"><fence>
      <method name="power"><device name="pdu" port="3"/></method>
      <method name="hand"><device name="person"/></method>
    </fence></clusternode>
    <clusternode name="bob" nodeid="2"/>
  </clusternodes>
  <fencedevices>
    <fencedevice agent="fence_apc" name="pdu" ipaddr="10.9.0.1" login="u" passwd="p w"/>
    <fencedevice agent="fence_manual" name="person"/>
  </fencedevices>
  <rm>
    <failoverdomains><failoverdomain name="only-alice" restricted="1"><failoverdomainnode name="alice"/></failoverdomain></failoverdomains>
    <service name="nfs" domain="only-alice" autostart="0" max_restarts="3" restart_expire_time="600">
      <script name="late" file="/etc/init.d/late"/>
      <lvm name="vg" vg_name="data" lv_name="srv"><fs name="srv" device="/dev/data/srv" mountpoint="/srv" fstype="xfs"/></lvm>
      <ip address="10.0.0.60/24"/>
    </service>
    <vm name="guest" xmlfile="/etc/libvirt/qemu/guest.xml"/>
  </rm>
</cluster>
"""
KEEPALIVED = """\
! a comment of keepalived's own kind
$VIP = 10.0.0.70
global_defs { router_id alice }
include instances.d/*.conf
vrrp_script ok {
    script   "pidof 'haproxy'"    # quotes inside quotes
    interval 2
}
vrrp_instance web
{
    state BACKUP
    interface eth0
    nopreempt
    priority 150
    virtual_ipaddress { ${VIP}/24 dev eth0 label eth0:1
                        10.0.0.71 }
    track_script { ok weight 5 }
    track_interface { eth1 }
    unicast_src_ip 10.0.0.1
    unicast_peer { 10.0.0.2 }
    promote_secondaries
}
"""
INCLUDED = "vrrp_instance other {\n  priority 40\n  virtual_ipaddress {\n 2001:db8::9/64\n }\n}\n"

FILES = {
    "ha.cf": HA_CF,
    "haresources": HARESOURCES,
    "corosync.conf": COROSYNC,
    "cluster.conf": CLUSTER,
    "keepalived.conf": KEEPALIVED,
}


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    (tmp_path / "instances.d").mkdir()
    (tmp_path / "instances.d" / "other.conf").write_text(INCLUDED)
    return tmp_path


def read(*paths: Path) -> ImportResult:
    return write.with_addresses(write.joined(detect.read(paths)), ())


def check(found: ImportResult) -> str:
    """Return the statements, after checking that the configure language accepts each of them."""
    text = write.site_crm(found)
    assert len(statements.parse(text)) == len(found.statements)
    return text


def test_heartbeat(folder: Path) -> None:
    found = read(folder / "ha.cf", folder / "haresources")
    config = write.vigil_toml(found, "shop", "bob")
    assert [node.name for node in config.nodes] == ["alice", "bob"]
    assert (config.node.name, config.cluster_name) == ("bob", "shop")
    assert (config.timers.keepalive_ms, config.timers.deadtime_ms) == (500, 10_000)
    assert config.quorum.tie_breaker.groups[0].targets == ("10.0.0.1", "10.0.0.2")
    text = check(found)
    assert "rsc_defaults resource-stickiness=1000" in text
    assert "params ip=10.0.0.50 cidr_netmask=24 nic=eth0" in text
    assert "primitive drbddisk heartbeat:drbddisk \\\n    params 1=r0" in text
    assert 'params device="/dev/drbd0" directory="/srv" fstype=ext4 options=noatime' in text
    assert (
        "group on-alice ip-10.0.0.50 drbddisk Filesystem postgresql\nlocation on-alice-prefers on-alice 100: alice"
        in text
    )
    assert 'params ip="2001:db8::50" cidr_netmask=64 nic=eth0' in text
    assert any("stonith:external/ipmi" in note.text for note in found.notes)


def test_corosync(folder: Path) -> None:
    found = read(folder / "corosync.conf")
    config = write.vigil_toml(found, "", "")
    assert (config.cluster_name, config.encryption, config.timers.deadtime_ms) == ("shop", "aes-256-gcm", 5000)
    assert [(node.id, node.name, len(node.endpoints)) for node in config.nodes] == [(7, "alice", 2), (9, "bob", 2)]
    assert (config.quorum.tie_breaker.type, config.quorum.tie_breaker.algorithm) == ("arbiter", "lms")
    assert any("configure load xml" in note.text for note in found.notes)


def test_cman_and_rgmanager(folder: Path) -> None:
    found = read(folder / "cluster.conf")
    assert write.vigil_toml(found, "", "").quorum.two_node
    text = check(found)
    assert (
        'primitive fence-alice-pdu stonith:fence_apc \\\n    params ip=10.9.0.1 username=u password="p w" plug=3'
        in text
    )
    assert "fencing_topology alice: fence-alice-pdu fence-alice-person" in text
    assert any("nothing fences bob" in note.text for note in found.notes)
    # Siblings are ordered by type. A nested resource comes after its parent.
    assert (
        "group nfs vg srv ip-10.0.0.60 late \\\n    meta target-role=Stopped resource-stickiness=1 migration-threshold=4 failure-timeout=600s failure-expiry=each"
        in text
    )
    assert "location nfs-never-on-bob nfs -inf: bob" in text
    assert "primitive guest ocf:heartbeat:VirtualDomain" in text


def test_keepalived(folder: Path) -> None:
    (folder / "bob.conf").write_text(KEEPALIVED.replace("router_id alice", "router_id bob").replace("150", "100"))
    found = read(folder / "keepalived.conf", folder / "bob.conf")
    assert {node.name: node.addresses for node in found.nodes} == {"alice": ("10.0.0.1",), "bob": ("10.0.0.1",)}
    text = check(found)
    assert "params ip=10.0.0.70 cidr_netmask=24 nic=eth0" in text
    assert "group web ip-10.0.0.70 ip-10.0.0.71 \\\n    meta resource-stickiness=1000" in text
    assert "location web-on-alice web 150: alice\nlocation web-on-bob web 100: bob" in text
    assert "params command=\"pidof 'haproxy'\" attribute=ok" in text
    assert "location web-ok web rule 5: ok eq 1" in text
    assert "location web-link-eth1 web rule -inf: link-eth1 eq 0" in text
    assert 'params ip="2001:db8::9" cidr_netmask=64' in text
    assert any("promote_secondaries of vrrp_instance web: set it on each node" in note.text for note in found.notes)


def test_files_from_windows_and_old_machines_read_like_clean_ones(folder: Path) -> None:
    for name, text in FILES.items():
        clean = read(folder / name)
        comment = "<!-- für später -->\n" if name == "cluster.conf" else "# für später\n"
        spoilt = text.replace("\n", "\r\n") + comment
        for data in (b"\xef\xbb\xbf" + spoilt.encode(), spoilt.encode("cp1252"), spoilt.encode("utf-16")):
            (folder / "spoilt").mkdir(exist_ok=True)
            (folder / "spoilt" / "instances.d").mkdir(exist_ok=True)
            (folder / "spoilt" / "instances.d" / "other.conf").write_text(INCLUDED)
            path = folder / "spoilt" / name
            path.write_bytes(data.replace(b'<?xml version="1.0"?>\r\n', b""))
            assert read(path).statements == clean.statements, (name, data[:8])


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("ha.cf", "node a b\ndeadtime soon\n", "ha.cf, line 2: deadtime is 'soon'"),
        ("corosync.conf", "totem {\n  token 5\n}\n", "corosync.conf, line 2: 'token 5'"),
        ("corosync.conf", "totem {\n", "corosync.conf, line 1: the section totem is not closed"),
        ("cluster.conf", "<cluster><clusternodes></cluster>", "cluster.conf, line 1: "),
        ("keepalived.conf", 'global_defs {\n router_id "x\n}\n', "keepalived.conf, line 2: the quote"),
        ("keepalived.conf", "vrrp_instance a {\n include keepalived.conf\n}\n", "includes itself"),
        ("pacemaker.xml", "<cib/>", "a CIB is loaded with"),
        ("photo", "\0\1\2", "is no text file"),
    ],
)  # fmt: skip
def test_unreadable_input_is_reported_with_its_place(tmp_path: Path, name: str, text: str, expected: str) -> None:
    (tmp_path / name).write_text(text)
    with pytest.raises(NotUnderstoodError) as refused:
        read(tmp_path / name)
    assert expected in str(refused.value)


@pytest.mark.parametrize("seed", range(60))
def test_damaged_files_are_read_or_refused(folder: Path, seed: int) -> None:
    """No other outcome is allowed when lines are lost, doubled, cut or shuffled."""
    dice = random.Random(seed)
    for name, text in FILES.items():
        lines = text.splitlines()
        for _ in range(dice.randint(1, 4)):
            place = dice.randrange(len(lines))
            match dice.randrange(4):
                case 0:
                    del lines[place]
                case 1:
                    lines.insert(place, dice.choice(lines))
                case 2:
                    lines[place] = lines[place][: dice.randrange(len(lines[place]) + 1)]
                case 3:
                    lines[place] = lines[place].translate({ord(dice.choice('{}"<>:/ ')): dice.choice('{}"\\<$é')})
        (folder / name).write_text("\n".join(lines))
        try:
            found = read(folder / name)
            configuration.render(write.vigil_toml(found, "", ""))
            check(found)
        except NotUnderstoodError as refused:
            assert str(refused), f"seed {seed}"


def test_an_entity_of_a_cluster_conf_is_not_followed(tmp_path: Path) -> None:
    secret = tmp_path / "secret"
    secret.write_text("top secret")
    text = f'<!DOCTYPE cluster [<!ENTITY x SYSTEM "{secret.as_uri()}">]>\n' + CLUSTER.partition("\n")[2].replace(
        "<rm>", "<rm>&x;"
    )
    (tmp_path / "cluster.conf").write_text(text)
    assert "top secret" not in write.site_crm(read(tmp_path / "cluster.conf"))


INSTANCE = "vrrp_instance a {\n interface eth0\n virtual_ipaddress {\n  10.0.0.1\n }\n}\n"


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (
            INSTANCE.replace("interface", "priority high\n interface"),
            "line 1: vrrp_instance a, line 2: priority high: expected a whole number from 1 to 255",
        ),
        (INSTANCE.replace("interface", "priority ${PRIO}\n interface"), "priority ${PRIO}: expected"),
        (INSTANCE[:-2], "line 1: the block vrrp_instance a { is not closed"),
        (INSTANCE + "}\n", "line 7: '}' closes no block"),
        (INSTANCE + INSTANCE, "line 7: vrrp_instance a is there twice"),
        (
            INSTANCE.replace("10.0.0.1", "<vip> dev eth0\n 10.0.0.1"),
            "line 4: <vip> dev eth0 of vrrp_instance a: '<vip>' is no address",
        ),
        ("include gone.conf\n" + INSTANCE, "line 1: include gone.conf: there is no such file here"),
    ],
)
def test_lines_that_keepalived_ignores_are_named_and_the_rest_is_imported(tmp_path: Path, text: str, said: str) -> None:
    (tmp_path / "keepalived.conf").write_text(text)
    found = read(tmp_path / "keepalived.conf")
    assert "params ip=10.0.0.1 cidr_netmask=32 nic=eth0" in check(found)
    assert any(said in str(note) for note in found.notes), "\n".join(map(str, found.notes))


def test_a_check_that_needs_bash_gets_it(tmp_path: Path) -> None:
    script = 'vrrp_script web {\n script "</dev/tcp/127.0.0.1/80"\n}\n'
    tracked = INSTANCE.replace("interface", "track_script {\n  web\n }\n interface")
    (tmp_path / "keepalived.conf").write_text(script + tracked)
    assert """command="bash -c '</dev/tcp/127.0.0.1/80'\"""" in check(read(tmp_path / "keepalived.conf"))


@pytest.mark.parametrize(
    ("line", "noted", "by_bash"),
    [
        ("ss -ltn | grep :80 &>/dev/null", True, True),
        ("pidof nginx && pidof php", True, False),
        ("/usr/bin/pgrep -f 'nginx|httpd'", False, False),
    ],
)
def test_syntax_of_a_shell_in_a_check_gets_a_note(tmp_path: Path, line: str, noted: bool, by_bash: bool) -> None:
    tracked = INSTANCE.replace("interface", "track_script {\n  web\n }\n interface")
    (tmp_path / "keepalived.conf").write_text(f'vrrp_script web {{\n script "{line}"\n}}\n{tracked}')
    found = read(tmp_path / "keepalived.conf")
    assert any("has syntax of a shell" in str(note) for note in found.notes) is noted
    assert ("bash -c" in check(found)) is by_bash


def test_two_node_is_for_two_nodes_also_when_they_are_given_later(tmp_path: Path) -> None:
    (tmp_path / "corosync.conf").write_text(
        "totem {\n version: 2\n}\nquorum {\n provider: corosync_votequorum\n two_node: 1\n}\n"
    )
    parts = detect.read([tmp_path / "corosync.conf"])
    given = [f"{name}=192.0.2.{number}" for number, name in enumerate("abc", start=1)]
    pair, three = (write.with_addresses(write.joined(parts), given[:count]) for count in (2, 3))
    assert write.vigil_toml(pair, "", "").quorum.two_node
    assert not write.vigil_toml(three, "", "").quorum.two_node
    assert any("line 6: two_node is left out: there are 3 nodes" in str(note) for note in three.notes)


def test_a_shared_file_system_needs_corosync(tmp_path: Path) -> None:
    service = '<rm><service name="s"><clusterfs name="g" device="/dev/g" mountpoint="/g"/></service></rm>'
    nodes = '<clusternodes><clusternode name="a"/></clusternodes>'
    (tmp_path / "cluster.conf").write_text(f'<cluster name="c">{nodes}{service}</cluster>')
    assert any("needs DLM" in note.text for note in read(tmp_path / "cluster.conf").notes)

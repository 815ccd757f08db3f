"""The tables hold every keyword from the manuals of the old systems.

No setting is lost: it changes the result, or a note names it.
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import pytest

from crm import config as configuration
from crm.workflows.migration.importing import detect, keyword_pages, write
from crm.workflows.migration.importing.keywords import Table
from crm.workflows.migration.importing.result import NotUnderstoodError
from crm.workflows.migration.importing.tables.cman import CMAN
from crm.workflows.migration.importing.tables.corosync import COROSYNC
from crm.workflows.migration.importing.tables.heartbeat import HEARTBEAT
from crm.workflows.migration.importing.tables.keepalived import KEEPALIVED

MANUALS = Path(__file__).with_name("manuals")
PAGES = Path(__file__).resolve().parents[6] / "docs/reference"
TABLES = {"keepalived": KEEPALIVED, "corosync": COROSYNC, "heartbeat": HEARTBEAT, "cman": CMAN}


def keywords(name: str) -> Iterator[tuple[str, str]]:
    """Yield the blocks and keywords of a manual."""
    for line in (MANUALS / f"{name}.txt").read_text().splitlines():
        if not line.startswith("#"):
            block, _, words = line.partition(": ")
            yield from ((block.strip("-") if block == "-" else block, word) for word in words.split())


@pytest.mark.parametrize(("name", "table"), TABLES.items())
def test_each_keyword_of_the_manual_is_in_the_table(name: str, table: Table) -> None:
    assert [f"{block} {word}" for block, word in keywords(name) if table.find(block, word) is None] == []


@pytest.mark.parametrize(("name", "table"), TABLES.items())
def test_the_reference_page_matches_the_table(name: str, table: Table) -> None:
    """VIGIL_WRITE_DOCS=1 regenerates the page."""
    page = PAGES / f"import-{name}.md"
    if os.environ.get("VIGIL_WRITE_DOCS"):
        page.write_text(keyword_pages.render(table), encoding="utf-8")
    assert page.read_text(encoding="utf-8") == keyword_pages.render(table), "VIGIL_WRITE_DOCS=1 pytest " + __file__


def outcome(folder: Path, files: Mapping[str, str], nodes: Sequence[str] = ()) -> tuple[str, str]:
    """Return the imported files and their notes."""
    for name, text in files.items():
        (folder / name).write_text(text)
    try:
        found = write.with_addresses(write.joined(detect.read([folder / name for name in files])), nodes)
        config = configuration.render(write.vigil_toml(found, "", ""))
    except NotUnderstoodError as error:
        return "", str(error)
    return config + write.site_crm(found), "\n".join(note.text for note in found.notes)


def lost(folder: Path, base: Mapping[str, str], more: Mapping[str, str], *words: str) -> bool:
    """Return whether a setting is lost: it does not change the result, and no note names it or its block."""
    before, reason = outcome(folder, base)
    assert before, reason
    after, said = outcome(folder, more)
    return after == before and not any(word in said for word in words)


INSIDE = {
    "": ("",),
    "global_defs": ("global_defs {", ""),
    "vrrp_track_process": ("vrrp_track_process p {", ""),
    "vrrp_script": ("vrrp_script s {", ""),
    "vrrp_sync_group": ("vrrp_sync_group g {\n group {\n  F\n }", ""),
    "vrrp_instance": (
        "vrrp_instance A {\n interface eth0\n virtual_ipaddress {\n  192.0.2.3\n }\n track_script {\n  s\n }\n track_process {\n  p\n }",
        "",
    ),
    "authentication": ("vrrp_instance A {\n authentication {", "", ""),
    "auth_hmac": ("vrrp_instance A {\n auth_hmac {", "", ""),
    "virtual_server_group": ("virtual_server_group w {", ""),
    "virtual_server": (
        "virtual_server 192.0.2.1 80 {\n protocol TCP\n real_server 10.0.0.1 80 {\n TCP_CHECK {\n }\n }",
        "",
    ),
    "real_server": (
        "virtual_server 192.0.2.1 80 {\n protocol TCP\n real_server 10.0.0.1 80 {\n TCP_CHECK {\n }",
        "",
        "",
    ),
}
CHECKED = "virtual_server 192.0.2.1 80 {{\n protocol TCP\n real_server 10.0.0.1 80 {{\n  {kind} {{\n{more}"
FIXED = """\
vrrp_instance F {
 interface eth0
 virtual_ipaddress {
  192.0.2.1
 }
 track_script {
  s
 }
 track_process {
  p
 }
}
"""
REPORTED = ("authentication", "auth_hmac", "virtual_server_group", "BFD_CHECK", "FILE_CHECK")
"""Blocks that are named as a whole."""
SWITCHES = {"global_defs", "vrrp_instance", "vrrp_script", "vrrp_sync_group", "TCP_CHECK"}
"""Blocks that have no effect without braces."""
VALUES = {
    "group": "group {\n Z\n}",
    "track_interface": "track_interface {\n eth7\n}",
    "track_script": "track_script {\n s7\n}",
    "track_process": "track_process {\n p7\n}",
    "track_file": "track_file {\n f7\n}",
    "virtual_routes": "virtual_routes {\n 10.7.0.0/16 dev eth0\n}",
    "virtual_rules": "virtual_rules {\n fwmark 7 table 7\n}",
    "unicast_peer": "unicast_peer {\n 192.0.2.8\n}",
    "interface": "interface eth7",
    "protocol": "protocol UDP",
    "virtual_ipaddress": "virtual_ipaddress {\n 192.0.2.77\n}",
    "virtual_ipaddress_excluded": "virtual_ipaddress_excluded {\n 192.0.2.77\n}",
    "notification_email": "notification_email {\n a@example.org\n}",
    "unicast_src_ip": "unicast_src_ip 192.0.2.5",
    "mcast_src_ip": "mcast_src_ip 192.0.2.5",
    "sorry_server": "sorry_server 192.0.2.6 80",
    "real_server": "real_server 192.0.2.7 80 {\n}",
    "url": "url {\n path /x\n}",
    "include": "include nowhere.conf",
}


def keepalived(block: str, word: str) -> tuple[str, str]:
    """Return a file without and with a keyword in its block."""
    checks = {
        "HTTP_GET",
        "SSL_GET",
        "TCP_CHECK",
        "SMTP_CHECK",
        "DNS_CHECK",
        "MISC_CHECK",
        "UDP_CHECK",
        "BFD_CHECK",
        "FILE_CHECK",
    }
    if block in checks:
        parts: tuple[str, ...] = (CHECKED.format(kind=block, more=""), "", "", "")
    elif block == "url":
        parts = (CHECKED.format(kind="HTTP_GET", more="url {"), "", "", "", "")
    else:
        parts = INSIDE[block]
    line = VALUES.get(word, VALUES["include"].replace("include", word) if word.startswith("include") else f"{word} 7")
    end = "}\n" * (len(parts) - 1)
    return f"{FIXED}{parts[0]}\n{end}", f"{FIXED}{parts[0]}\n{line}\n{end}"


@pytest.mark.parametrize("block", dict.fromkeys(block for block, _ in keywords("keepalived")))
def test_no_setting_of_keepalived_is_lost(tmp_path: Path, block: str) -> None:
    gone = []
    for word in (word for owner, word in keywords("keepalived") if owner == block and word not in SWITCHES):
        before, after = keepalived(block, word)
        if lost(
            tmp_path,
            {"keepalived.conf": before},
            {"keepalived.conf": after},
            word,
            *([block] if block in REPORTED else []),
        ):
            gone.append(word)
    assert not gone, " ".join(gone)


COROSYNC_CONF = """\
totem {
 version: 2
 #totem
 interface {
  ringnumber: 0
  #interface
 }
}
nodelist {
 node {
  ring0_addr: 192.0.2.1
  name: a
  nodeid: 1
  #node
 }
 node {
  ring0_addr: 192.0.2.2
  name: b
  nodeid: 2
 }
}
quorum {
 provider: corosync_votequorum
 #quorum
 device {
  model: net
  #device
  net {
   host: 192.0.2.9
   #net
  }
 }
}
resources {
 #resources
}
#-
"""
VALUES_OF_COROSYNC = {
    "ring0_addr": "192.0.2.77",
    "ring1_addr": "198.51.100.1",
    "secauth": "on",
    "crypto_cipher": "aes256",
    "cluster_name": "shop",
    "name": "other",
    "transport": "udp\n cluster_name: c",
    "model": "disk",
    "algorithm": "lms",
    "watchdog_device": "/dev/watchdog",
    "tie_breaker": "highest",
    **dict.fromkeys(
        ("two_node", "wait_for_all", "last_man_standing", "auto_tie_breaker", "allow_downscale", "broadcast"), "yes"
    ),
}
WITH_ANOTHER = {
    "auto_tie_breaker_node": "auto_tie_breaker: 1\n auto_tie_breaker_node: highest",
    "last_man_standing_window": "last_man_standing: 1\n last_man_standing_window: 20000",
    "token_coefficient": "token: 5000",
    "mcastaddr": "mcastaddr: 239.1.1.1\n }\n transport: udp\n interface {",
    "ttl": "broadcast: yes\n ttl: 7\n }\n transport: udp\n interface {",
    "linknumber": "linknumber: 3",
    "ringnumber": "ringnumber: 3",
    "broadcast": "broadcast: yes\n }\n transport: udp\n interface {",
}
REDUNDANT = {"linknumber", "ringnumber", "bindnetaddr", "wait_for_all", "totem", "service", "ring1_addr"}
"""Keywords that repeat what the file says elsewhere, or what holds for two nodes anyway."""
SECTIONS = {
    "member",
    "heuristics",
    "net",
    "device",
    "interface",
    "totem",
    "quorum",
    "nodelist",
    "resources",
    "logging",
    "system",
    "nozzle",
    "service",
}
SECTIONS |= {"aisexec", "amf", "uidgid"}


@pytest.mark.parametrize("block", dict.fromkeys(block for block, _ in keywords("corosync")))
def test_no_setting_of_corosync_is_lost(tmp_path: Path, block: str) -> None:
    gone = []
    for word in (word for owner, word in keywords("corosync") if owner == block and word not in REDUNDANT):
        if word in SECTIONS and (word in ("net", "device", "interface", "member") or f"\n{word} {{" in COROSYNC_CONF):
            continue  # it is in the file, and its keys are tested
        line = (
            f"{word} {{\n}}"
            if word in SECTIONS
            else WITH_ANOTHER.get(word, f"{word}: {VALUES_OF_COROSYNC.get(word, '7')}")
        )
        base = COROSYNC_CONF
        if word in ("last_man_standing", "auto_tie_breaker", *WITH_ANOTHER):
            base = base[: base.index(" device {")] + "}\n"
        more = base.replace(f"#{block or '-'}\n", f"{line}\n", 1)
        if lost(tmp_path, {"corosync.conf": base}, {"corosync.conf": more}, word):
            gone.append(word)
    assert not gone, " ".join(gone)


def test_no_directive_of_heartbeat_is_lost(tmp_path: Path) -> None:
    values = {
        "respawn": "root /bin/x",
        "ucast": "eth0 192.0.2.5",
        "mcast": "eth0 239.1.1.1 694 1 0",
        "auto_failback": "off",
        "ping_group": "g 192.0.2.4",
        "crm": "on",
        "pacemaker": "on",
    }
    base = "node a\nnode b\nbcast eth1\n"
    resources = "a 192.0.2.100\n"
    gone = [
        word
        for _, word in keywords("heartbeat")
        if lost(
            tmp_path,
            {"ha.cf": base, "haresources": resources},
            {"ha.cf": f"{base}{word} {values.get(word, '7')}\n", "haresources": resources},
            word,
        )
    ]
    # A second link is named as such, and without ipfail and ping nodes deadping has no effect.
    assert gone == ["bcast", "mcast", "deadping"]


CLUSTER_CONF = """\
<cluster name="c"><cman/><totem/><quorumd device="/dev/q"><heuristic program="x"/></quorumd>
<clusternodes><clusternode name="a" nodeid="1"><altname name="a2"/></clusternode><clusternode name="b" nodeid="2"><altname name="b2"/></clusternode></clusternodes>
<rm><failoverdomains><failoverdomain name="d"><failoverdomainnode name="a"/></failoverdomain></failoverdomains>
<service name="s" domain="d"><ip address="192.0.2.100"/><fs name="f" device="/dev/x" mountpoint="/x"><action name="status"/></fs><clusterfs name="g" device="/dev/y" mountpoint="/y">
<nfsclient name="n"/></clusterfs><netfs name="h"/><lvm name="l" vg_name="v"/><script name="t" file="/etc/init.d/t"/><apache name="w"/><mysql name="m"/><postgres-8 name="p"/>
<oracledb name="o"/><oralistener name="i"/><SAPInstance InstanceName="j"/><SAPDatabase SID="k"/><drbd name="q"/><samba name="r"/><nfsserver name="u"/></service>
<vm name="v"/></rm></cluster>"""
OF_A_TREE = {"name", "nodeid", "file", "address", "program", "device", "InstanceName", "SID", "ref"}
"""Attributes that the sample file already has."""


def test_no_attribute_of_cluster_conf_is_lost(tmp_path: Path) -> None:
    gone = []
    for element, word in keywords("cman"):
        if (
            f"<{word}" in CLUSTER_CONF
            or word in OF_A_TREE
            or f"<{element}" not in CLUSTER_CONF
            or word in TABLE_ELEMENTS
        ):
            continue
        value = {
            "domain": "d2",
            "autostart": "0",
            "recovery": "relocate",
            "secauth": "off",
            "master_wins": "0",
            "broadcast": "yes",
            "use_virsh": "0",
            "transport": "udpb",
            **dict.fromkeys(("two_node", "ordered", "restricted", "nofailback", "monitor_link"), "1"),
        }.get(word, "3")
        more = (
            CLUSTER_CONF.replace(f"<{element}", f'<{element} {word}="{value}"', 1)
            if f'{word}="' not in CLUSTER_CONF.partition(f"<{element}")[2].partition(">")[0]
            else ""
        )
        if more and lost(tmp_path, {"cluster.conf": CLUSTER_CONF}, {"cluster.conf": more}, word):
            gone.append(f"{element} {word}")
    # These need another attribute to have an effect, in the old system, too.
    assert gone == [
        "cman expected_votes",
        "failoverdomainnode priority",
        "service restart_expire_time",
        "vm restart_expire_time",
    ]


TABLE_ELEMENTS = {
    "multicast",
    "interface",
    "unfence",
    "fence",
    "fence_daemon",
    "logging",
    "dlm",
    "gfs_controld",
    "fence_xvmd",
    "fencedevices",
    "resources",
    "action",
}

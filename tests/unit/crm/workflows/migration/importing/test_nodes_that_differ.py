"""Files of two nodes that track, group or place resources differently, and lines that the old system ignores."""

import re
from pathlib import Path

import pytest
from test_less_common_settings import imported

from crm.admin.editing.grammar.statements import parse
from crm.workflows.migration.importing import write
from crm.workflows.migration.importing.result import NotUnderstoodError

NODE = """{more}
vrrp_instance V {{
 interface eth0
 priority {priority}
 {inside}
 virtual_ipaddress {{
  {address}
 }}
}}
"""


def pair(folder: Path, first: dict[str, str], second: dict[str, str]) -> tuple[str, str]:
    """Import two files, and return the statements with the notes."""
    empty = {"more": "", "inside": "", "address": "192.0.2.9/24"}
    texts = [
        NODE.format(**empty | values | {"priority": priority}) for values, priority in ((first, 100), (second, 150))
    ]
    found, said = imported(folder, backup__keepalived_conf=texts[0], main__keepalived_conf=texts[1])
    return write.site_crm(found), said


@pytest.mark.parametrize(
    ("weight", "rule"),
    [
        ("weight -40", "-40: mail eq 0"),
        ("weight 40", "40: mail eq 1"),
        ("", "-inf: mail eq 0"),
    ],
)
def test_a_check_of_one_node_has_no_effect_on_the_other(tmp_path: Path, weight: str, rule: str) -> None:
    tracking = {
        "more": f"vrrp_script mail {{\n script /bin/mail-check\n {weight}\n}}",
        "inside": "track_script {\n mail\n }",
    }
    site, said = pair(tmp_path, {}, tracking)
    assert "case $OCF_RESKEY_CRM_meta_on_node in main) /bin/mail-check ;; backup) true ;; esac" in site
    assert f" ip-192.0.2.9 rule {rule} and #uname eq main\n" in site
    assert "mail" not in said


def test_a_link_that_one_node_tracks_counts_on_that_node(tmp_path: Path) -> None:
    site, _ = pair(tmp_path, {}, {"inside": "track_interface {\n wan7\n }"})
    assert re.findall("rule .* link-wan7 eq .*", site) == ["rule -inf: link-wan7 eq 0 and #uname eq main"]


def test_each_node_has_its_own_weight_for_a_check(tmp_path: Path) -> None:
    script = "vrrp_script mail {\n script /bin/mail-check\n}"
    first, second = ({"more": script, "inside": f"track_script {{\n mail weight {weight}\n }}"} for weight in (-5, -60))
    site, _ = pair(tmp_path, first, second)
    assert "rule -5: mail eq 0 and #uname eq backup" in site
    assert "rule -60: mail eq 0 and #uname eq main" in site


def test_an_address_has_the_interface_of_each_node(tmp_path: Path) -> None:
    site, _ = pair(tmp_path, {"address": "192.0.2.9/24 dev ens3"}, {"address": "192.0.2.9/24 dev bond0"})
    assert "params ip=192.0.2.9 cidr_netmask=24 \\" in site
    assert "params rule #uname eq backup nic=ens3 \\\n    params rule #uname eq main nic=bond0" in site
    assert len(parse(site)) == site.count("\n") - site.count("\\\n")


def test_a_sync_group_of_the_second_file_counts(tmp_path: Path) -> None:
    other = "vrrp_instance W {\n interface eth1\n virtual_ipaddress {\n 198.51.100.9/24\n }\n}\n"
    group = "vrrp_sync_group BOTH {\n group {\n V\n W\n }\n notify_master /bin/both\n}\n"
    site, _ = pair(tmp_path, {"more": other}, {"more": other + group})
    assert "group BOTH ip-192.0.2.9 ip-198.51.100.9" in site
    assert 'master="/bin/both"' in site


def test_settings_behind_a_missing_brace_are_named(tmp_path: Path) -> None:
    text = "vrrp_instance V {\n authentication {\n auth_type PASS\n virtual_ipaddress {\n 192.0.2.9\n }\n notify_fault /f\n }\n}\n"
    _, said = imported(tmp_path, keepalived_conf=text)
    assert "line 4: virtual_ipaddress of authentication: not a keyword of keepalived.conf(5) in this place" in said
    assert "line 7: notify_fault /f of authentication" in said


def test_a_block_of_two_files_is_reported_once_with_its_lines(tmp_path: Path) -> None:
    block = {"inside": "authentication {\n auth_type PASS\n auth_pass x\n }"}
    _, said = pair(tmp_path, block, block)
    assert said.count("authentication") == 1
    assert "auth_type" not in said
    broken = {"inside": "authentication {\n notify_fault /f\n }"}
    _, said = pair(tmp_path, block, broken)
    assert "main/keepalived.conf, line 6: notify_fault /f of authentication" in said


def test_a_multicast_address_is_no_address_of_a_node(tmp_path: Path) -> None:
    text = NODE.format(more="", priority=9, inside="mcast_src_ip 224.0.0.18", address="192.0.2.9")
    found, said = imported(tmp_path, keepalived_conf=text)
    assert found.nodes[0].addresses == ()
    assert "line 5: 224.0.0.18 of vrrp_instance V: this is not the address of a node" in said


def test_haresources_beside_a_cib_starts_nothing(tmp_path: Path) -> None:
    found, said = imported(
        tmp_path, ha_cf="node a b\nbcast eth0\ncrm yes\n", haresources="a 192.0.2.9 Raid1::/etc/raidtab\n"
    )
    assert found.statements == ()
    assert "haresources: left out: Heartbeat does not use this file with `crm`" in said


def test_corosync_sections_may_be_on_one_line(tmp_path: Path) -> None:
    text = "compatibilty whitetank\ntotem { version: 2 transport: udpu }\nnodelist {\n" + "".join(
        f" node {{ name: n{n} nodeid: {n} quorum_votes: {n} ring0_addr: 192.0.2.{n} }}\n" for n in (1, 2, 3)
    )
    found, said = imported(tmp_path, corosync_conf=text + "}\n")
    assert [(node.name, node.votes, node.addresses) for node in found.nodes] == [
        (f"n{n}", n, (f"192.0.2.{n}",)) for n in (1, 2, 3)
    ]
    assert "line 1: compatibilty whitetank: not a keyword" in said


def test_two_node_of_cman_needs_equal_votes(tmp_path: Path) -> None:
    text = (
        '<cluster name="c"><cman two_node="1" expected_votes="1"/><clusternodes><clusternode name="a" nodeid="1" votes="3"/>\n'
        '<clusternode name="b" nodeid="2"/></clusternodes><rm><service name="s">\n'
        '<action name="status" interval="77"/><ip address="@VIP@"/></service></rm></cluster>'
    )
    found, said = imported(tmp_path, cluster_conf=text)
    assert found.settings["quorum"] == {"two_node": False}
    assert 'line 1: two_node="1" is left out: it needs one vote for each node' in said
    assert "line 3: <action> status of <service> s: left out" in said
    assert "'@VIP@' is no address" in said


@pytest.mark.parametrize(
    ("name", "text", "line"),
    [
        ("keepalived_conf", "vrrp_instance V {\n interface {{ nic }}\n}\n", 2),
        ("keepalived_conf", NODE.format(more="", priority="<%= @prio %>", inside="", address="192.0.2.9"), 4),
        ("corosync_conf", "totem {\n version: 2\n}\nnodelist {\n{% for n in nodes %}\n}\n", 5),
        ("ha_cf", "node a b\nbcast eth0\ndeadtime {{ dead }}\n", 3),
    ],
)
def test_a_template_is_recognized_as_a_template(tmp_path: Path, name: str, text: str, line: int) -> None:
    try:
        _, said = imported(tmp_path, **{name: text})
    except NotUnderstoodError as refused:
        said = str(refused)
    assert re.search(rf"line {line}: .* is a placeholder of a template", said)


def test_the_weight_of_a_check_is_ignored_on_the_owner_of_an_address(tmp_path: Path) -> None:
    text = NODE.format(
        more="vrrp_script s {\n script /s\n weight -9\n}",
        priority=255,
        inside="track_script {\n s\n }",
        address="192.0.2.9",
    )
    found, said = imported(tmp_path, keepalived_conf=text)
    assert "s eq 0" not in write.site_crm(found)
    assert "line 9: s of track_script: keepalived ignores its weight on node1" in said


def test_the_second_address_of_a_node_may_be_that_of_ring_2(tmp_path: Path) -> None:
    rings = "totem {\n version: 2\n interface {\n linknumber: 2\n knet_link_priority: 7\n }\n}\nnodelist {\n"
    nodes = "".join(
        f" node {{\n name: n{n}\n ring0_addr: 10.0.0.{n}\n ring2_addr: 10.2.0.{n}\n }}\n" for n in (1, 2, 3)
    )
    found, said = imported(tmp_path, corosync_conf=f"{rings}{nodes}}}\n")
    assert found.links == ({"mode": "unicast"}, {"mode": "unicast", "priority": 7})
    assert "--node" not in said


def test_a_resource_in_two_haresources_is_imported_once(tmp_path: Path) -> None:
    main = "node a b\nbcast eth0\ndeadtime {}\nlogfile /l\nudpport 694\n"
    first = "a 192.0.2.9/24/eth0 Filesystem::/dev/drbd7::/srv::xfs\n"
    second = "# copied\na 192.0.2.9/24/eth1 Filesystem::/dev/drbd7::/srv::xfs\nb 192.0.2.10\n"
    found, said = imported(
        tmp_path, a__ha_cf=main.format(10), a__haresources=first, b__ha_cf=main.format(25), b__haresources=second
    )
    site = write.site_crm(found)
    assert site.count("ip=192.0.2.9 ") == site.count("/dev/drbd7") == site.count("ip=192.0.2.10") == 1
    assert "b/haresources, line 2: 192.0.2.9/24/eth1: " in said
    assert "b/ha.cf, line 3: deadtime 25: " in said
    assert said.count("logfile") == said.count("udpport") == 1


def test_haresources_that_name_different_nodes_are_reported(tmp_path: Path) -> None:
    files = {"a__haresources": "a 192.0.2.9\nb 192.0.2.10\n", "b__haresources": "b 192.0.2.9\nb 192.0.2.10\n"}
    found, said = imported(tmp_path, **files)
    assert "prefers ip-192.0.2.9 100: a" in write.site_crm(found)
    assert "b/haresources, line 1: 192.0.2.9: " in said
    assert "192.0.2.10" not in said


def test_copies_of_corosync_conf_that_differ_are_named(tmp_path: Path) -> None:
    text = "totem {{\n version: 2\n token: {}\n}}\nnodelist {{\n node {{\n name: n\n ring0_addr: 192.0.2.1\n }}\n}}\n"
    found, said = imported(tmp_path, a__corosync_conf=text.format(4000), b__corosync_conf=text.format(9000))
    assert found.settings["timers"] == {"deadtime_ms": 9000}
    assert "b/corosync.conf, line 3: deadtime_ms is 9000 here and 4000 in another file" in said
    assert said.count("version: not needed") == said.count("cibadmin -Q") == 1


def test_an_address_that_is_left_out_keeps_its_colons(tmp_path: Path) -> None:
    text = "totem {\n version: 2\n netaddr: fd00::\n}\nnodelist {\n node {\n ring0_addr: 192.0.2.1\n }\n}\n"
    assert "line 3: netaddr: fd00:: of section totem" in imported(tmp_path, corosync_conf=text)[1]


def test_the_newest_cluster_conf_counts(tmp_path: Path) -> None:
    text = (
        '<cluster name="c" config_version="{}"><clusternodes><clusternode name="a" nodeid="1"/></clusternodes>'
        '<rm><service name="s"><ip address="{}"/></service></rm></cluster>'
    )
    newer, older = text.format(12, "192.0.2.7"), text.format(9, "192.0.2.6")
    found, said = imported(tmp_path, a__cluster_conf=newer, b__cluster_conf=older)
    assert "ip=192.0.2.7" in write.site_crm(found) and "192.0.2.6" not in write.site_crm(found)
    assert "b/cluster.conf: left out: a/cluster.conf counts, with config_version 12" in said

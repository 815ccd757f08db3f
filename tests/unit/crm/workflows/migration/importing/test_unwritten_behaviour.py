"""What the old systems do without a keyword is kept by the import, or named."""

from pathlib import Path

import pytest
from test_less_common_settings import imported

from crm.workflows.migration.importing import write
from crm.workflows.migration.importing.verified import verified
from tests.unit.crm.admin.editing.test_data_risks import codes


def instance(name: str, number: int, address: str, more: str = "", nic: str = "eth0") -> str:
    return f"vrrp_instance {name} {{\n interface {nic}\n virtual_router_id {number}\n {more}\n virtual_ipaddress {{\n {address}\n }}\n}}\n"


def of(folder: Path, *texts: str) -> tuple[str, str]:
    found, said = imported(folder, **{f"n{n}__keepalived_conf": text for n, text in enumerate(texts, start=1)})
    return write.site_crm(found), said


def test_instances_with_exchanged_names_are_matched_by_their_router(tmp_path: Path) -> None:
    first = instance("A", 1, "192.0.2.1") + instance("B", 2, "192.0.2.2")
    site, _ = of(
        tmp_path, first, instance("A", 2, "192.0.2.2", "priority 7") + instance("B", 1, "192.0.2.1", "priority 8")
    )
    assert "ip-192.0.2.1 8: n2" in site and "ip-192.0.2.2 7: n2" in site


def test_one_router_id_on_two_networks_is_two_routers(tmp_path: Path) -> None:
    both = instance("A", 1, "192.0.2.1") + instance("B", 1, "198.51.100.1", nic="eth1")
    site, said = of(tmp_path, both, instance("A", 1, "198.51.100.1", "priority 7", "eth1"))
    assert "ip-198.51.100.1 7: n2" in site and "ip-192.0.2.1 -inf: n2" in site
    assert "VRRP runs on eth0 and eth1" in said


def test_each_network_with_source_addresses_is_a_link(tmp_path: Path) -> None:
    text = instance("A", 1, "192.0.2.1", "unicast_src_ip 192.0.2.5/24")
    found, _ = imported(
        tmp_path, keepalived_conf=text + instance("B", 2, "10.0.0.1", "unicast_src_ip 10.0.0.5", "eth1")
    )
    assert found.nodes[0].addresses == ("192.0.2.5", "10.0.0.5")


@pytest.mark.parametrize(("options", "watched"), [("dev eth3", True), ("dev eth3 no_track", False)])
def test_the_link_of_an_address_is_watched(tmp_path: Path, options: str, watched: bool) -> None:
    site, _ = of(tmp_path, instance("A", 1, f"192.0.2.1 {options}", "dont_track_primary"))
    assert ("link-eth3 eq 0" in site) is watched and "link-eth0" not in site


@pytest.mark.parametrize("switch", ["", "sync_group_tracking_weight", "global_tracking"])
def test_a_weight_in_a_sync_group_counts_only_on_demand(tmp_path: Path, switch: str) -> None:
    text = "".join(instance(f"V{n}", n, f"192.0.2.{n}", "track_interface { eth3 weight -9 }") for n in (1, 2))
    site, said = of(tmp_path, f"{text}vrrp_sync_group G {{\n group {{ V1 V2 }}\n {switch}\n}}\n")
    assert site.count("link-eth3 eq") == site.count("rule -9: link-eth3 eq 0") == int(bool(switch))
    assert ("because the instance is in a sync group" in said) is not bool(switch)


@pytest.mark.parametrize(("advert_s", "rise"), [(1, 2), (4, 4)])
def test_a_node_whose_cable_is_back_listens_before_it_takes_part(tmp_path: Path, advert_s: int, rise: int) -> None:
    site, _ = of(tmp_path, instance("A", 1, "192.0.2.1 dev eth3", f"advert_int {advert_s}"))
    assert f"attribute=link-eth0 link=eth0 rise={rise} " in site and site.count("rise=") == 1


def test_a_check_does_not_run_where_keepalived_ignores_it(tmp_path: Path) -> None:
    text = "vrrp_script s {\n script /bin/s\n weight 2\n}\n"
    site, _ = of(
        tmp_path, *(text + instance("A", 1, "192.0.2.1", f"priority {n}\n track_script {{ s }}") for n in (255, 9))
    )
    assert "n2) /bin/s ;; n1) true ;;" in site


def test_a_script_has_its_own_user_or_the_general_one(tmp_path: Path) -> None:
    scripts = "notify_master /m\n notify_backup /b root\n notify_fault /f mail adm"
    site, _ = of(tmp_path, "global_defs {\n script_user www\n}\n" + instance("A", 1, "192.0.2.1", scripts))
    assert "master_user=www" in site and 'fault_user="mail adm"' in site and "backup_user" not in site


@pytest.mark.parametrize(
    ("command", "script", "says"),
    [
        ("/etc/keepalived/w.sh", "pidof nginx || killall keepalived", "stops keepalived"),
        ("/bin/bash /opt/w.sh 80", "/etc/init.d/keepalived stop", "stops keepalived"),
        ("/opt/w.sh", "kill $(cat /run/keepalived.pid)", "stops keepalived"),
        ("pidof nginx || service keepalived stop", "", "stops keepalived"),
        ("/opt/absent.sh", "", "If it stops keepalived"),
        ("/opt/w.sh", "# stop keepalived\n/etc/keepalived/web stop", ""),
    ],
)
def test_a_script_that_ends_keepalived_is_named(tmp_path: Path, command: str, script: str, says: str) -> None:
    (tmp_path / "w.sh").write_text(script)
    text = f'vrrp_script s {{\n script "{command}"\n}}\n' + instance("A", 1, "192.0.2.1", "track_script { s }")
    _, said = imported(tmp_path, keepalived_conf=text)
    assert ("line 2: script" in said) is bool(says) and f" {says}" in said
    assert ("If it stops" in said) is says.startswith("If")


def test_ignored_quorum_is_a_risk_once_a_service_is_added(tmp_path: Path) -> None:
    text = instance("A", 1, "192.0.2.1", "notify /n")
    found, said = imported(tmp_path, a__keepalived_conf=text, b__keepalived_conf=text)
    assert "Set no-quorum-policy=stop" in said
    site = f"node 1: a\nnode 2: b\n{write.site_crm(found)}"
    assert codes(site) == []
    assert "split-brain" in codes(f"{site}primitive db ocf:vigil:Dummy")


def test_ranges_of_ipv6_addresses_are_no_keywords(tmp_path: Path) -> None:
    groups = "virtual_server_group g { fd00:0:0:0:0:0:0:1-2 80 fd00:0:0:0:0:0:0:a-b 80 }\n"
    groups += "virtual_server_group unused {\n fd00::21-25 80\n}\n"
    site, said = of(tmp_path, groups + "virtual_server group g {\n protocol TCP\n real_server fd01::1 80 {\n }\n}\n")
    assert "[fd00::2]:80 [fd00::a]:80 [fd00::b]:80" in site
    assert "not a keyword" not in said


def test_an_import_without_a_fence_device_says_that_nothing_starts(tmp_path: Path) -> None:
    found, _ = imported(tmp_path, ha_cf="node a b\nbcast eth0\n", haresources="a 192.0.2.9/24/eth0\n")
    assert any("Before you stop the old cluster" in note.text for note in verified(found).notes)
    assert "ocf:vigil:IPaddr" in write.site_crm(found), "IPaddr2 would be banned everywhere if one node lacks eth0"


def test_a_group_of_rgmanager_is_a_service(tmp_path: Path) -> None:
    text = (
        '<cluster name="c"><clusternodes><clusternode name="a" nodeid="1"/></clusternodes><rm><group name="s">'
        '<fs name="d" device="/dev/x" mountpoint="/x" fstype="ext4" force_unmount="0"/></group></rm></cluster>'
    )
    found, said = imported(tmp_path, cluster_conf=text)
    assert "group s d" in write.site_crm(found) and "force_unmount=false" in write.site_crm(found)
    assert "<group>" not in said

"""The import keeps what keepalived does unasked. The expected values come from black-box runs of keepalived 2.2.7."""

import os
import random
import subprocess
from pathlib import Path

import pytest
from test_change_over_files import imported, instance

import agents
from crm.workflows.migration.importing import detect, expand, write
from crm.workflows.migration.importing.result import NotUnderstoodError
from crm.workflows.migration.keepalived import speakers


def parameters(folder, agent, text, other=""):
    site, change = imported(folder, text, other or text)
    assert not change.doubts and not change.obstacles
    return list(speakers.resources(site.root, agent, "n2").values())


def notes(folder):
    return [note.text for note in write.joined(detect.read(sorted(folder.glob("n?.conf")))).notes]


def test_many_addresses_are_one_resource_with_the_interface_of_each_node(tmp_path):
    text = "global_defs {\nvrrp_garp_master_refresh 60\n}\n" + instance(address="~SEQ(N, 200) 10.0.0.${N}/24")
    (found,) = parameters(tmp_path, "Addresses", text, text.replace("eth0", "ens3"))
    assert (len(found["addresses"].split()), found["nic"], found["refresh"]) == (200, "ens3", "60")


@pytest.mark.parametrize(
    ("end", "lifetime"), [("", "0"), ("/64", None), ("/128 preferred_lft forever", None), ("/64 preferred_lft 0", "0")]
)
def test_an_ipv6_host_address_is_deprecated(tmp_path, end, lifetime):
    assert parameters(tmp_path, "IPaddr", instance(address=f"fd00::1{end}"))[0].get("preferred_lft") == lifetime


@pytest.mark.parametrize(
    ("first", "second", "wanted"),
    [
        ("10.0.0.5 dev eth1", "10.0.0.5/24 dev ens4", "10.0.0.5 24 ens4"),
        ("fd00::a/64 dev eth1", "fd00:0::a/64 dev ens4", "fd00:0::a 64 ens4"),
        ("fd00::10.0.0.1/64", "fd00::10.0.0.1/64", "fd00::a00:1 64 eth0"),
        ("10.0.0.5", "10.0.0.5 label eth0:load-balancer", "10.0.0.5 32 eth0"),
    ],
)
def test_each_node_gets_its_own_line_in_a_form_that_starts(tmp_path, first, second, wanted):
    (found,) = parameters(tmp_path, "IPaddr", instance(address=first), instance(address=second))
    assert found == dict(zip(("ip", "cidr_netmask", "nic"), wanted.split(), strict=True))


@pytest.mark.parametrize(
    ("line", "word"),
    [
        ("10.0.0.5 peer 10.1.0.1", "10.0.0.5/32,peer=10.1.0.1"),
        ("10.0.0.5/24 peer 10.1.0.1 brd +", "10.0.0.5/32,peer=10.1.0.1"),
        ("fd00::5/64 peer fd01::1", "fd00::5/128,peer=fd01::1,preferred_lft=0"),
    ],
)
def test_an_address_with_a_peer_is_a_host_address(tmp_path, line, word):
    assert parameters(tmp_path, "Addresses", instance(address=line))[0]["addresses"] == word


@pytest.mark.parametrize(
    ("address", "peer"),
    [
        *(("10.0.0.5/24", peer) for peer in ("10.1.0.1/32", "10.1.0.1/28", "fd01::1", "gateway")),
        *(("fd00::5/64", peer) for peer in ("fd01::1/128", "10.1.0.1")),
    ],
)
def test_a_peer_that_keepalived_ignores_is_left_out_with_a_note(tmp_path, address, peer):
    (found,) = parameters(tmp_path, "IPaddr", instance(address=f"{address} peer {peer}"))
    assert f"{found['ip']}/{found['cidr_netmask']}" == address
    assert any(each.startswith(f"peer {peer} of {address}: keepalived ignores it") for each in notes(tmp_path))


@pytest.mark.parametrize(
    ("address", "more", "settings"),
    [
        ("10.0.0.5", "use_vmac", []),
        ("10.0.0.5", "virtual_ipaddress_excluded {\nfd00::5\n}", []),
        ("10.0.0.5", "nopreempt", ["nopreempt"]),
        ("fd00::5", "", ["IPv6"]),
        ("fd00::5", "use_vmac", ["use_vmac"]),
    ],
)
def test_the_import_names_why_keepalived_does_not_recover_from_a_lost_interface(tmp_path, address, more, settings):
    imported(tmp_path, instance(more, address), instance(more, address))
    assert [each.split()[0] for each in notes(tmp_path) if "was removed and created" in each] == settings


def test_virtual_interfaces_get_the_first_free_name(tmp_path):
    places = [("10.0.0.1", "eth0"), ("10.0.1.1", "eth1"), ("fd00::1", "eth0"), ("fd02::1", "eth2")]
    text = "".join(
        instance("use_vmac", address, 44).replace("eth0", nic).replace("A44", f"A{at}")
        for at, (address, nic) in enumerate(places)
    )
    assert [each["vmac_name"] for each in parameters(tmp_path, "IPaddr", text)] == [
        "vrrp.44",
        "vrrp1.44",
        "vrrp6.44",
        "vrrp2.44",
    ]


@pytest.mark.parametrize(
    ("kind", "lines", "words"),
    [
        ("routes", "default gw 10.0.0.9 append no_track", "append 0.0.0.0/0 via 10.0.0.9 proto 18"),
        (
            "routes",
            "inet6 default dev eth1\n10.1.0.0/16 dev eth1",
            "::/0 dev eth1 proto 18; 10.1.0.0/16 dev eth1 proto 18 scope global",
        ),
        (
            "routes",
            "10.1.0.0/16 via 10.0.0.8 or 10.0.0.9",
            "10.1.0.0/16 proto 18 nexthop via 10.0.0.8 nexthop via 10.0.0.9",
        ),
        (
            "rules",
            "fwmark 1 table 1 no_track\nfwmark 2 table 1",
            "fwmark 1 table 1 priority 16384; fwmark 2 table 1 priority 16383 protocol 18",
        ),
        ("routes", "blackhole 10.1.0.0/16 protocol static", "blackhole 10.1.0.0/16 proto 18"),
        ("routes", "blackhole 10.1.0.0/16 no_track protocol static", "blackhole 10.1.0.0/16 protocol static"),
        ("rules", "fwmark 1 protocol 12 table 1", "fwmark 1 table 1 priority 16384 protocol 18"),
        ("rules", "from fd00::/64 table 2 preference 9", "inet6 from fd00::/64 table 2 priority 9 protocol 18"),
    ],
)
def test_routes_and_rules_get_the_words_of_ip(tmp_path, kind, lines, words):
    assert parameters(tmp_path, "Addresses", instance(f"virtual_{kind} {{\n{lines}\n}}"))[0][kind] == words


def test_any_words_of_a_route_or_rule_stay_one_entry(tmp_path):
    dice, words = (
        random.Random(1),
        ["via", "or", "nexthop", "dev", "inet6", "default", "::1", "add", "track_group", "a;b"],
    )
    lines = [" ".join(["10.0.0.0/8", *dice.choices(words, k=dice.randint(0, 6))]) for _ in range(200)]
    text = "\n".join(lines)
    (found,) = parameters(
        tmp_path, "Addresses", instance(f"virtual_routes {{\n{text}\n}}\nvirtual_rules {{\n{text}\n}}")
    )
    assert len(found["routes"].split(";")) == len(found["rules"].split(";")) == sum(";" not in each for each in lines)


def test_rules_in_iptables_are_a_doubt(tmp_path):
    text = "global_defs {\nvrrp_iptables\n}\n" + instance("use_vmac")
    assert "vrrp_iptables" in imported(tmp_path, text, text)[1].doubts[0]


@pytest.mark.parametrize("rest", ["", "$A=1", "~LST(B) x"])
def test_a_huge_sequence_without_lines_is_refused(tmp_path, monkeypatch, rest):
    monkeypatch.setattr(expand, "MAX_STEPS", 1000)
    with pytest.raises(NotUnderstoodError, match=r"line 1: .* 1000 steps"):
        parameters(tmp_path, "IPaddr", f"~SEQ(N, 99999999999) {rest}\n{instance()}")


def published(folder, agent, action, **given):
    tool = folder / "attrd_updater"
    tool.write_text('#!/bin/sh\nshift 2; echo "$@"\n')
    tool.chmod(0o755)
    env = {
        "PATH": os.environ["PATH"],
        "HA_SBIN_DIR": str(folder),
        "HA_RSCTMP": str(folder),
        "OCF_RESOURCE_INSTANCE": "r",
    }
    env |= {f"OCF_RESKEY_{name}": value for name, value in given.items()}
    told = subprocess.check_output([Path(agents.__file__).with_name("ocf") / agent, action], env=env, text=True)
    return told.replace("=", " ").split()[-1]


@pytest.mark.parametrize(
    ("weight", "results"),
    [
        ("2", {"5\r\n": "10", "abc": "0", "": "0", "0x10": "32", "010": "16", " 7 x": "14", "1+1": "2"}),
        ("2", {"-126": "-252", "-127": "fault", "300": "253", "9" * 30: "253"}),
        ("0", {"0": "0", "-1": "fault"}),
        ("-0", {"0": "fault", "3": "0"}),
    ],
)
def test_a_tracked_file_is_read_as_keepalived_reads_it(tmp_path, weight, results):
    for text, result in results.items():
        (tmp_path / "a b").write_text(text)
        assert published(tmp_path, "TrackFile", "start", files=f"{weight} {tmp_path}/a b; 5 /missing") == result


@pytest.mark.parametrize(("weight", "before", "after"), [("0", "fault", "0"), ("-0", "0", "fault"), ("5", "5", "0")])
def test_an_emptied_file_counts_when_its_writer_has_closed_it(tmp_path, weight, before, after):
    file, other = tmp_path / "a [b]", tmp_path / "other"
    files = f"{weight} {file}; 0 {other}"
    file.write_text("1")
    assert published(tmp_path, "TrackFile", "start", files=files) == before
    with file.open("w"):
        assert published(tmp_path, "TrackFile", "monitor", files=files) == before
        other.write_text("1")
        assert published(tmp_path, "TrackFile", "monitor", files=files) == "fault"
    other.unlink()
    with file.open():
        assert published(tmp_path, "TrackFile", "monitor", files=files) == after


def test_first_values_replace_only_what_they_may(tmp_path):
    a, b, c = (tmp_path / each for each in "abc")
    given = {"files": f"1 {a}; 10 {b}; 100 {c}", "initial": f"1 {a}; 1 {b}", "overwrite": f"1 {c}"}
    for result in ("121", "221"):
        b.write_text("2")
        c.write_text("2")
        assert published(tmp_path, "TrackFile", "start", **given) == result


def test_the_delay_of_a_check_begins_at_each_start(tmp_path):
    given = {"command": "true", "delay": "900"}
    for _ in range(2):
        assert published(tmp_path, "Check", "start", **given) == "0"
        (tmp_path / "Check-r.began").write_text("-1000\n")
        assert published(tmp_path, "Check", "monitor", **given) == "1"
        published(tmp_path, "Check", "stop", **given)

"""Settings that the old systems' manuals describe and few files have."""

from pathlib import Path

import pytest

from crm.workflows.migration.importing import detect, write
from crm.workflows.migration.importing.result import ImportResult

INSTANCE = "vrrp_instance V {{\n interface {interface}\n {more}\n virtual_ipaddress {{\n {address}\n }}\n}}\n"
MEMBERS = "".join(f" node {{\n ring0_addr: 10.0.0.{n}\n nodeid: {n}\n name: n{n}\n }}\n" for n in (1, 2))


def imported(folder: Path, **files: str) -> tuple[ImportResult, str]:
    """Return the result and all notes. `__` in a file's name stands for a slash, and `_` for a dot."""
    paths = [folder / name.replace("__", "/").replace("_", ".") for name in files]
    for path, text in zip(paths, files.values(), strict=True):
        path.parent.mkdir(exist_ok=True)
        path.write_text(text, encoding="utf-8")
    found = write.joined(detect.read(paths))
    return found, "\n".join(map(str, found.notes)).replace(f"{folder}/", "")


def device(*lines: str, algorithm: str = "ffsplit") -> str:
    """Return a corosync.conf with two nodes and a quorum device, and more lines in its section."""
    inside = "\n ".join((f"net {{\n host: q\n algorithm: {algorithm}\n }}", *lines))
    return (
        f"totem {{\n version: 2\n}}\nnodelist {{\n{MEMBERS}}}\nquorum {{\n device {{\n model: net\n {inside}\n }}\n}}\n"
    )


def test_nodes_without_a_router_id_are_called_like_their_folders(tmp_path: Path) -> None:
    first, second = (
        INSTANCE.format(interface="eth0", more=f"priority {priority}", address="192.0.2.9") for priority in (150, 100)
    )
    found, _ = imported(tmp_path, lb1__keepalived_conf=first, lb2__keepalived_conf=second)
    assert [node.name for node in found.nodes] == ["lb1", "lb2"]


@pytest.mark.parametrize(
    ("interface", "address"), [("eth0:7", "192.0.2.9/24"), ("eth1", "192.0.2.9/24 dev eth0:7")], ids=["own", "dev"]
)
def test_an_alias_is_an_interface_and_a_label(tmp_path: Path, interface: str, address: str) -> None:
    found, _ = imported(tmp_path, keepalived_conf=INSTANCE.format(interface=interface, more="", address=address))
    assert "nic=eth0 iflabel=7" in write.site_crm(found)
    assert ":7 " not in write.site_crm(found)


@pytest.mark.parametrize("address", ["192.0.2.9/33", "2001:db8::1/129", "192.0.2.300", "192.0.2.8/24,"])
def test_an_impossible_address_is_left_out(tmp_path: Path, address: str) -> None:
    text = INSTANCE.format(interface="eth0", more="", address=f"{address}\n 192.0.2.9/255.255.255.0 dev")
    found, said = imported(tmp_path, keepalived_conf=text)
    assert f"line 5: {address} of vrrp_instance V: {address!r} is no address, left out" in said
    assert "ip=192.0.2.9 cidr_netmask=32 nic=eth0" in write.site_crm(found)
    assert "For the whole network, write 192.0.2.9/24" in said
    assert "line 6: 192.0.2.9/255.255.255.0 dev: dev has no value" in said


def test_an_address_of_two_instances_is_one_resource(tmp_path: Path) -> None:
    first = INSTANCE.format(interface="eth0", more="", address="192.0.2.9/24")
    second = first.replace("V {", "W {").replace("192.0.2.9/24", "192.0.2.9/24\n 192.0.2.10")
    found, said = imported(tmp_path, keepalived_conf=first + second)
    assert write.site_crm(found).count("ip=192.0.2.9 ") == 1
    assert "192.0.2.9/24 of vrrp_instance W: 192.0.2.9 is there already" in said


@pytest.mark.parametrize(("priorities", "stickiness"), [((100, 100), "1"), ((101, 100), "0")])
def test_nodes_with_the_same_priority_leave_an_address_where_it_is(
    tmp_path: Path, priorities: tuple[int, int], stickiness: str
) -> None:
    texts = [
        INSTANCE.format(interface="eth0", more=f"priority {priority}", address="192.0.2.9") for priority in priorities
    ]
    found, _ = imported(tmp_path, a_conf=texts[0], b_conf=texts[1])
    assert f"resource-stickiness={stickiness}" in write.site_crm(found)


def test_typographic_quotes_count_as_quotes(tmp_path: Path) -> None:
    script = "vrrp_script c {\n script “/bin/check it”\n}\n"
    text = script + INSTANCE.format(interface="eth0", more="track_script {\n c\n }", address="192.0.2.9")
    assert 'command="/bin/check it"' in write.site_crm(imported(tmp_path, keepalived_conf=text)[0])


@pytest.mark.parametrize(
    ("old", "new"),
    [("hostname", "ip"), ("blade", "plug"), ("partition", "plug"), ("timeout", "power_timeout"), ("ssl", "ssl")],
)
def test_parameters_of_old_fence_agents_have_their_present_names(tmp_path: Path, old: str, new: str) -> None:
    text = (
        '<cluster name="c"><clusternodes><clusternode name="a"><fence><method name="1"><device name="d"/></method></fence></clusternode>'
        f'</clusternodes><fencedevices><fencedevice name="d" agent="fence_x" {old}="7"/></fencedevices></cluster>'
    )
    assert f" {new}=7 " in write.site_crm(imported(tmp_path, cluster_conf=text)[0])


def test_an_unknown_element_of_cluster_conf_is_named(tmp_path: Path) -> None:
    text = '<cluster name="c"><gulm><lockserver name="a"/></gulm><clusternodes><clusternode name="192.0.2.1"/></clusternodes></cluster>'
    found, said = imported(tmp_path, cluster_conf=text)
    assert "cluster.conf, line 1: <gulm>: not a keyword of cluster.conf(5), left out" in said
    addressed = write.with_addresses(found, ())
    assert addressed.nodes[0].addresses == ("192.0.2.1",)
    assert not any("no file has the address" in note.text for note in addressed.notes)


@pytest.mark.parametrize(
    "node",
    [
        "node { ring0_addr: {0}\n nodeid: {1} }",
        "node {\n ring0_addr: {0}\n nodeid: {1} }",
        "node\t{ ring0_addr: {0}\n nodeid: {1}\n}",
    ],
)
def test_a_section_may_share_its_lines(tmp_path: Path, node: str) -> None:
    nodes = "\n".join(node.replace("{0}", f"192.0.2.{number}").replace("{1}", str(number)) for number in (1, 2))
    found, _ = imported(tmp_path, corosync_conf=f"totem {{ version: 2 }}\nnodelist {{\n{nodes}\n}}\n")
    assert [(node.id, node.addresses) for node in found.nodes] == [(1, ("192.0.2.1",)), (2, ("192.0.2.2",))]


def test_invisible_characters_are_ignored(tmp_path: Path) -> None:
    text = "\u200b" + INSTANCE.format(interface="eth0", more="", address="192.0.2.9")
    remark = "! 检查".encode("gbk")
    (tmp_path / "keepalived.conf").write_bytes(b"\xef\xbb\xbf" + remark + b"\n" + text.encode() + b"\x1a")
    found = write.joined(detect.read([tmp_path / "keepalived.conf"]))
    assert "ip=192.0.2.9" in write.site_crm(found)
    assert not any("not a keyword" in note.text for note in found.notes)


@pytest.mark.parametrize(
    ("chosen", "taken"), [("2", "highest"), ("1", None), ("highest", "highest"), ("lowest", None), ("7", None)]
)
def test_the_tie_breaker_of_a_quorum_device_may_be_an_id(tmp_path: Path, chosen: str, taken: str | None) -> None:
    found, said = imported(tmp_path, corosync_conf=device(algorithm=f"ffsplit\n tie_breaker: {chosen}"))
    assert found.settings["quorum.tie_breaker"].get("prefer") == taken
    assert ("lowest is taken" in said) is (chosen == "7")


def test_a_pair_with_a_quorum_device_waits_for_all_only_if_the_file_does_not_forbid_it(tmp_path: Path) -> None:
    assert "quorum" not in imported(tmp_path, corosync_conf=device())[0].settings
    text = device().replace("quorum {\n", "quorum {\n wait_for_all: 0\n")
    assert imported(tmp_path, corosync_conf=text)[0].settings["quorum"] == {"wait_for_all": False}


@pytest.mark.parametrize("mode", ["on", "sync", "off", ""])
def test_heuristics_of_a_quorum_device_must_all_succeed(tmp_path: Path, mode: str) -> None:
    lines = ("heuristics {", f"mode: {mode}" if mode else "", "exec_a: /bin/true", "exec_b: test -e /x", "}")
    found, said = imported(tmp_path, corosync_conf=device(*lines))
    tie_breaker = found.settings["quorum.tie_breaker"]
    if mode in ("on", "sync"):
        assert [each["program"] for each in tie_breaker["heuristics"]] == ["/bin/true", "test -e /x"]
        assert tie_breaker["min_score"] == 2
        assert write.vigil_toml(write.with_addresses(found, ()), "", "").quorum.tie_breaker.min_score == 2
    else:
        assert "heuristics" not in tie_breaker and "heuristics: left out, since mode is off" in said


def test_programs_of_heartbeat_have_their_replacement_in_the_note(tmp_path: Path) -> None:
    lines = "".join(f"respawn root /usr/lib/heartbeat/{name}\n" for name in ("pingd -m 100", "dopd", "other"))
    _, said = imported(tmp_path, ha_cf=f"node a b\n{lines}")
    assert "line 2: respawn root /usr/lib/heartbeat/pingd -m 100: use a clone of ocf:pacemaker:ping" in said
    assert "line 3: respawn root /usr/lib/heartbeat/dopd: DRBD calls" in said
    assert "line 4: respawn root /usr/lib/heartbeat/other: /usr/lib/heartbeat/other was kept running" in said


def test_an_init_script_may_have_its_folder(tmp_path: Path) -> None:
    found, _ = imported(tmp_path, haresources="a 192.0.2.9 /etc/init.d/httpd xinetd::\n")
    assert "primitive httpd service:httpd" in write.site_crm(found)
    assert "primitive xinetd service:xinetd" in write.site_crm(found)


def test_fencing_by_pacemaker_means_that_the_cib_has_the_resources(tmp_path: Path) -> None:
    node = (
        '<clusternode name="{0}"><fence><method name="r"><device name="p" port="{0}"/></method></fence></clusternode>'
    )
    text = (
        f'<cluster name="c"><clusternodes>{node.format("a")}{node.format("b")}</clusternodes>'
        '<fencedevices><fencedevice name="p" agent="fence_pcmk"/></fencedevices></cluster>'
    )
    found, said = imported(tmp_path, cluster_conf=text)
    assert found.statements == ()
    assert "cibadmin -Q > cib.xml" in said and "nothing fences" not in said

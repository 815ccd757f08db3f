"""The change-over compares the import and the cluster's verdict with what a real keepalived has said about itself."""

import os
import random
import shutil
import subprocess
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path

import pytest
from test_change_over_files import imported, instance

import agents
from agents.common.net import local_addresses
from crm.workflows.migration.keepalived import agreement, dump, speakers

TEXT = Path(__file__).with_name("keepalived-2.2.7.data").read_text()
RUNNING = dump.read(TEXT)
SCRIPTS = "".join(
    f'vrrp_script {name} {{\nscript "/bin/{name}"\ninterval 2\nfall 3\nweight {weight}\n}}\n'
    for name, weight in (("web", 0), ("good", 5), ("bad", -20), ("pr", -3))
)
WEB = SCRIPTS + instance(
    "priority 150\nuse_vmac\nnotify /bin/note\ntrack_script {\nweb\ngood\nbad\npr\n}\n"
    "virtual_ipaddress_excluded {\nfd00::7/64\n}",
    "10.0.0.100/24\n10.1.0.100 dev eth1",
)
SIX = instance(address="fe80::1/64 dev eth0\nfe80::1/64 dev eth1", number=52)
CLOUD = "vrrp_instance CLOUD {\ninterface eth0\nvirtual_router_id 53\nnotify /bin/note\n}\n"
FAULTY = instance("notify /bin/note", "10.2.0.100", 54).replace("eth0", "eth2")
RESULTS = {"link-eth0": "1", "link-eth1": "1", "web": "1", "good": "1", "bad": "0", "pr": "0"}


def cib_of(folder: Path, *texts: str):
    site, change = imported(folder, *(texts * 2)[:2])
    speakers.switch_on(site, change)
    return site.root


@pytest.fixture
def master(tmp_path: Path) -> agreement.Verdict:
    (unit,) = agreement.units(cib_of(tmp_path, WEB), "n1")
    return agreement.Verdict(unit, "keepalived-master", RESULTS, frozenset(unit.members), frozenset(unit.members))


def test_the_dump_has_states_priorities_addresses_and_the_scripts_that_run() -> None:
    assert [(each.name, each.id, each.nic, each.state, each.priority) for each in RUNNING.routers] == [
        ("WEB", 51, "eth0", "MASTER", 132),
        ("SIX", 52, "eth0", "MASTER", 100),
        ("CLOUD", 53, "eth0", "MASTER", 100),
        ("F", 54, "eth2", "FAULT", 100),
    ]
    listed = [f"{address} {nic}" for address, nic in RUNNING.routers[0].addresses]
    assert listed == ["10.0.0.100 eth0", "10.1.0.100 eth1", "fd00::7 eth0"]
    assert RUNNING.scripts == {"good": True, "bad": False, "dead": False}


def test_a_damaged_dump_is_refused_and_never_invents_a_state() -> None:
    dice, known = random.Random(1), {each.name: each.state for each in RUNNING.routers}
    for _ in range(300):
        text = "".join(line for line in TEXT.splitlines(keepends=True) if "Instance =" in line or dice.random() > 0.05)
        with suppress(ValueError):
            assert all(known[each.name] == each.state for each in dump.read(text).routers)
    with pytest.raises(ValueError, match="'State'"):
        dump.read(TEXT.replace("State = FAULT", ""))


def test_a_complete_import_agrees_and_its_scripts_know_their_states(tmp_path: Path) -> None:
    cib = cib_of(tmp_path, WEB + SIX + CLOUD + FAULTY)
    assert list(agreement.unimported(cib, "n1", RUNNING)) == []
    told = {"A51-notice": "MASTER", "CLOUD-notice": "MASTER", "A54-notice": "FAULT"}
    assert agreement.told_states(cib, "n1", RUNNING) == told


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ("\nfe80::1/64 dev eth1", "", "keepalived manages fe80::1 on eth1"),
        ("10.1.0.100 dev eth1", "10.1.0.100", "keepalived manages 10.1.0.100 on eth1"),
        ("10.2.0.100", "10.2.0.100\n10.2.0.101", "the import has 10.2.0.101"),
        ("virtual_router_id 54", "virtual_router_id 55", "the import has the virtual router 55"),
    ],
)
def test_what_only_one_side_has_is_named(tmp_path: Path, old: str, new: str, said: str) -> None:
    (found,) = agreement.unimported(cib_of(tmp_path, (WEB + SIX + FAULTY).replace(old, new)), "n1", RUNNING)
    assert said in found


@pytest.mark.parametrize(
    ("results", "said"),
    [
        ({"web": "0"}, "WEB is MASTER in keepalived, but Vigil sees a fault"),
        ({"pr": "1"}, "priority 132 in keepalived, and 135 in Vigil"),
        ({"bad": "1"}, "another result for bad"),
        ({"web": ""}, "web has no result"),
    ],
)
def test_a_check_with_another_result_is_named(master, results, said) -> None:
    assert [*agreement.other_results(master, RUNNING), *agreement.other_roles(master, RUNNING)] == []
    assert said in "\n".join(agreement.other_results(replace(master, results=RESULTS | results), RUNNING))


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ({"started": frozenset()}, "as stopped here"),
        ({"present": frozenset()}, "lacks"),
        ({"state": "backup"}, "backup"),
    ],
)
def test_a_master_must_stay_one(master, change, said) -> None:
    other = replace(master, **change)
    assert said in "".join(agreement.other_roles(other, RUNNING))
    assert said in "".join(agreement.changes([master], [other]))
    assert list(agreement.changes([master], [replace(master, state="master")])) == []


def test_a_backup_must_not_become_a_second_master(master, tmp_path: Path) -> None:
    backup = replace(master, state="keepalived-backup", started=frozenset(), present=frozenset())
    assert "was backup" in "".join(agreement.changes([backup], [replace(master, state="master")]))
    assert agreement.settling_ms(cib_of(tmp_path, WEB), "n1", [backup]) == 3 * 2000 + agreement.MARGIN_MS


def test_a_link_local_address_has_a_resource_for_each_interface(tmp_path: Path) -> None:
    turned = instance(address="fe80::1/64 dev eth1\nfe80::1/64 dev eth0", number=52)
    for node in ("n1", "n2"):
        found = speakers.addresses(cib_of(tmp_path, SIX, turned), node)
        assert sorted(map(str, found.values())) == ["fe80::1%eth0", "fe80::1%eth1"]


def test_instances_with_the_same_link_local_address_are_told_apart(tmp_path: Path) -> None:
    text = "".join(instance("notify /bin/note", "fe80::1/64", 60 + n).replace("eth0", f"eth{n}") for n in (0, 1))
    cib = cib_of(tmp_path, text, text.replace("eth", "ens"))
    for node, nic in (("n1", "eth"), ("n2", "ens")):
        wanted = [f"fe80::1%{nic}0", f"fe80::1%{nic}1"]
        assert [str(each) for unit in agreement.units(cib, node) for each in unit.members.values()] == wanted
        assert [each["address"] for each in speakers.resources(cib, "Notify", node).values()] == wanted


def test_an_address_with_an_interface_is_held_only_there() -> None:
    here, there, anywhere = map(ip_address, ("fe80::1%lo", "fe80::1%other", "fe80::1"))
    assert local_addresses.held((here, there, anywhere), [(1, anywhere)]) == {here: 1, anywhere: 1}


def test_a_check_that_stops_keepalived_needs_force(tmp_path: Path) -> None:
    text = 'vrrp_script web {\nscript "pidof nginx || systemctl stop keepalived"\n}\n' + instance(
        "track_script {\nweb\n}"
    )
    assert "stops keepalived" in imported(tmp_path, text, text)[1].doubts[0]


def test_no_script_runs_while_keepalived_decides(tmp_path: Path) -> None:
    given = {
        "HA_RSCTMP": tmp_path,
        "OCF_RESKEY_file": tmp_path / "sign",
        "OCF_RESKEY_notify": f"echo >> {tmp_path}/log",
    }
    environment = {**os.environ, **{name: str(value) for name, value in given.items()}}

    def notify(action: str) -> None:
        subprocess.run([Path(agents.__file__).with_name("ocf") / "Notify", action], env=environment, check=True)

    with subprocess.Popen([shutil.copy("/bin/sh", tmp_path / "keepalived")], stdin=subprocess.PIPE) as process:
        (tmp_path / "keepalived-decides").write_text(f"{process.pid} 192.0.2.1\n")
        notify("start")
        (tmp_path / "sign").touch()
        notify("monitor")
    notify("monitor")
    assert not (tmp_path / "log").exists()
    (tmp_path / "sign").unlink()
    notify("monitor")
    assert "BACKUP" in (tmp_path / "log").read_text()


def test_a_list_of_addresses_and_routes_without_one_agree_too(tmp_path: Path) -> None:
    text = (WEB + SIX + CLOUD + FAULTY).replace(
        "virtual_router_id", "virtual_routes { 10.9.0.0/16 gw 10.0.0.9 }\nvirtual_router_id"
    )
    cib = cib_of(tmp_path, text)
    assert len(speakers.resources(cib, "Addresses")) == 4
    assert list(agreement.unimported(cib, "n1", RUNNING)) == []
    assert list(agreement.told_states(cib, "n1", RUNNING).values()) == ["MASTER", "MASTER", "FAULT"]
    assert speakers.virtual_macs(cib, "n1") == {("eth0", "00:00:5e:00:01:33"): [ip_address("10.0.0.100")]}


def test_the_dump_names_the_table_of_the_filter() -> None:
    assert dump.read(f" nftables table name = mine\n{TEXT}").table == "mine"


@pytest.mark.parametrize(
    ("line", "signs"),
    [
        ("Authentication type = HMAC-SHA256", True),
        ("auth_hmac:", True),
        ("HMAC mode = enforce", True),
        ("auth_hmac = none", False),
        ("Master state transition script = '/etc/renew-hmac'", False),
    ],
)
def test_a_keepalived_that_still_signs_is_noticed(line: str, signs: bool) -> None:
    """The lines are made up. They stand for a keepalived that was not reloaded after auth_hmac had left its file."""
    running = dump.read(TEXT.replace("State = FAULT", f"State = FAULT\n   {line}"))
    assert any(each.signs for each in running.routers) == signs

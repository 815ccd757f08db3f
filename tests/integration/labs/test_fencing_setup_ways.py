"""The other ways of `crm fencing setup`, and the mistakes that only a real test finds."""

import os
import pty
import re
import shutil
import sys
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import fence_endpoints
import pytest
from conftest import LabCluster
from fence_endpoints import Plugs, free_port, process
from fenced_labs import SERVICE, devices, plugged, refusal, setup, setup_with_test

from crm import config
from crm.shell.lab import cluster
from crm.shell.lab.layout import Isolation, TieBreaker
from messaging.arbiter import certificates

pytestmark = pytest.mark.extended

MakeLab = Callable[..., LabCluster]


def with_idle_watchdogs(make_lab: MakeLab, **options: object) -> tuple[LabCluster, list[str]]:
    """Return a lab whose vigil.toml knows nothing of its watchdogs, and the words that name them."""
    made = make_lab(**{"isolation_wanted": Isolation.PROCESS, **options}, watchdog_ms=5000, power_on=False)
    for node in made.lab.nodes:
        file = made.lab.config(node)
        file.write_text(re.sub(r"\[watchdog\]\n(.+\n)+", "", file.read_text()))
        made.ask("power-on", node=node)
    made.wait_formed()
    return made, [f"{node}={made.lab.watchdog(node)}" for node in made.lab.nodes]


def empty_disk(path: Path) -> str:
    path.write_bytes(bytes(8 << 20))
    return str(path)


def test_swapped_plugs_and_a_plug_of_something_else_are_never_configured(make_lab: MakeLab) -> None:
    made = make_lab(isolation_wanted=Isolation.PROCESS)
    with plugged(made) as (plugs, at):
        swapped = ("plug", f"n1={at['n2']}", f"n2={at['n1']}", "--option", "on_delay=0")
        refusal(made, *swapped, "--test")
        made.wait_formed()
        assert "the device for n2 switched off n1" in refusal(made, *swapped, "--no-test")
        plugs["n2"].wired = lambda _: None
        assert "but n2 ran on" in refusal(made, "plug", f"n1={at['n1']}", f"n2={at['n2']}", "--test")
        plugs["n2"].wired = lambda state: made.ask("partition", nodes=["n2"]) if state == "off" else made.ask("heal")
        assert "has not restarted" in refusal(made, "plug", f"n1={at['n1']}", f"n2={at['n2']}", "--test")
        assert not devices(made) and all(each.on for each in plugs.values())


def test_a_plug_that_only_cuts_the_own_node_off_is_taken_out_again(make_lab: MakeLab) -> None:
    made = make_lab(isolation_wanted=Isolation.PROCESS)
    with plugged(made) as (plugs, at):
        plugs["n2"].wired = lambda state: made.ask("partition", nodes=["n2"]) if state == "off" else made.ask("heal")
        words = ("plug", f"n1={at['n1']}", f"n2={at['n2']}", "--option", "on_delay=0", "--test")
        said = made.crm("n2", "fencing", "setup", *words, check=False).stderr
        assert "the test of n2 has failed" in said and "taken out" in said
        assert not devices(made)


def test_configured_plugs_are_tested_again_and_the_node_comes_back(make_lab: MakeLab) -> None:
    made = make_lab(isolation_wanted=Isolation.PROCESS)
    with plugged(made) as (_, at):
        words = ("plug", f"n1={at['n1']}", f"n2={at['n2']}", "--option", "on_delay=0")
        setup(made, *words, "--no-test")
        made.configure(f"property fencing-action=off\n{SERVICE}")
        assert "n1 is back" in setup_with_test(made, *words, node="n2")
        assert made.online() == {"n1", "n2"}


def test_a_person_is_asked_for_everything_and_may_decline_the_test(make_lab: MakeLab) -> None:
    made = make_lab(isolation_wanted=Isolation.PROCESS)
    assert "crm fencing setup plug n1=ADDRESS" in refusal(made)
    keyboard, terminal = pty.openpty()
    with plugged(made) as (plugs, at), os.fdopen(keyboard, "w") as typing, os.fdopen(terminal) as stdin:
        for plug in plugs.values():
            plug.password = 'Se"same $1'
        typing.write(f"99\nplug\n{at['n1']}\n{at['n2']}\nn\ny\n")
        typing.flush()
        command = ["crm", "fencing", "setup", "--password", plugs["n1"].password]
        ended = cluster.run(made.lab, "n1", command, stdin=stdin, text=True, capture_output=True)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert "only a test shows" in ended.stdout and "same $1" not in ended.stdout
    assert devices(made) == ["fence-n1", "fence-n2"]


def test_an_arbiter_replaces_the_ping_node_while_a_service_runs(make_lab: MakeLab, tmp_path: Path) -> None:
    made, watchdogs = with_idle_watchdogs(make_lab)
    made.configure(f"property stonith-enabled=false\n{SERVICE}")
    made.wait(lambda: made.places("shop") == ["n2"], "shop has not started")
    assert "two nodes need a third vote" in refusal(made, "watchdog", *watchdogs)
    certificates.make_authority(tmp_path)
    port, certificate = free_port(), certificates.add_cluster(tmp_path, made.lab.name)
    words = ("watchdog", *watchdogs, "--arbiter", f"127.0.0.1:{port}", "--certificate", str(certificate))
    assert "cannot be used" in refusal(made, *words, "--no-test")
    arbiter = [sys.executable, "-m", "messaging.arbiter", "run", "--dir", str(tmp_path), "--listen", "127.0.0.1"]
    with process([*arbiter, "--port", str(port)], tmp_path / "log", str(port)):
        view = cluster.view_at(made.lab, "n1")
        assert "If n2 fails, its services start elsewhere after 19.8 s" in setup(made, *words, "--no-test")
        assert cluster.view_at(made.lab, "n1") == view and made.places("shop") == ["n2"]
        assert setup(made, *words).startswith("unchanged")
        assert "spare-check-default" in made.crm("n1", "configure", "show").stdout, "other properties stay"
        assert "after 22.8 s" in setup(made, "watchdog", "--timeout", "6", "--no-test")
        made.ask("partition", nodes=["n2"])
        made.wait(lambda: "n1" in made.crm("n1", "resource", "locate", "shop").stdout, "shop was not recovered")
        assert [(each["action"], each["plug"]) for each in made.ask("status")["power_log"]] == [("watchdog", "n2")]


def test_only_an_empty_disk_becomes_the_third_vote(make_lab: MakeLab, tmp_path: Path) -> None:
    made, watchdogs = with_idle_watchdogs(make_lab, tie_breaker=TieBreaker.NONE)
    used = tmp_path / "used"
    used.write_bytes(content := bytes(12 << 20) + b"RAID".ljust(4096, b"\0"))
    assert "has data" in refusal(made, "watchdog", *watchdogs, "--disk", str(used), "--force")
    assert used.read_bytes() == content
    said = setup_with_test(made, "watchdog", *watchdogs, "--disk", empty_disk(tmp_path / "disk"))
    assert "n2 is back" in said and "after 19.8 s" in said
    assert {config.load(made.lab.config(node)).quorum.tie_breaker.type for node in made.lab.nodes} == {"qdisk"}
    made.configure(SERVICE)
    made.wait(lambda: made.places("shop") == ["n2"], "shop has not started")


def test_three_nodes_need_nothing_but_their_watchdogs(make_lab: MakeLab) -> None:
    made, watchdogs = with_idle_watchdogs(make_lab, nodes=3)
    said = setup_with_test(made, "watchdog", *watchdogs)
    assert "n2 is back" in said and "n3 is back" in said and said.count("after 19.8 s") == 3


@pytest.mark.needs("root", "namespaces", "systemd")
def test_poison_pills_are_set_up_and_survive_the_boot(make_lab: MakeLab) -> None:
    made, watchdogs = with_idle_watchdogs(make_lab, isolation_wanted=Isolation.MACHINE, systemd=True)
    unit = (Path(__file__).parents[3] / "fencing/poison/vigil-sbd.service").read_text()
    unit = unit.replace("/usr/bin/", f"{Path(sys.executable).parent}/")
    for node in made.lab.nodes:
        install = "cat >/etc/systemd/system/vigil-sbd.service && truncate -s 8M /root/own"
        assert cluster.run(made.lab, node, ["sh", "-c", install], input=unit, text=True).returncode == 0
    assert "not the same disk" in refusal(made, "disk", *watchdogs, "--disk", "/root/own", "--test")
    words = ("disk", *watchdogs, "--disk", empty_disk(made.lab.shared / "disk"))
    assert "If n2 fails, its services start elsewhere after about 16 s" in setup_with_test(made, *words)
    assert setup(made, *words).startswith("unchanged")


@pytest.mark.needs("root", "fence_ipmilan", "fence_redfish", "fence_virsh", "ipmitool", "sshd")
def test_controllers_and_a_hypervisor_are_asked_by_their_real_agents(make_lab: MakeLab, tmp_path: Path) -> None:
    made, plugs = make_lab(isolation_wanted=Isolation.PROCESS), Plugs(tmp_path / "plugs", "n1", "n2")
    nodes, login = made.lab.nodes, ("--user", "admin", "--password", "secret", "--no-test")
    with ExitStack() as stack:
        ipmi = [f"{n}=127.0.0.1:{stack.enter_context(fence_endpoints.bmc(plugs, n))['port']}" for n in nodes]
        assert "the same device" in refusal(made, "ipmi", ipmi[0], ipmi[0].replace("n1", "n2"), *login)
        plugs["n2"] = "off"
        assert "belongs to another machine" in refusal(made, "ipmi", *ipmi, *login)
        plugs["n2"] = "on"
        setup(made, "ipmi", *ipmi, *login)
        redfish = f"n1=127.0.0.1:{stack.enter_context(fence_endpoints.redfish(plugs, 'n1'))['ipport']}"
        assert "ssl_insecure=1" in refusal(made, "redfish", redfish, *login)
        setup(made, "redfish", redfish, "--option", "ssl_insecure=1", *login)
        host = stack.enter_context(fence_endpoints.hypervisor(plugs))
        options = [f"--option={name}={host[name]}" for name in ("identity_file", "ssh_options", "username")]
        assert "typo" in refusal(made, "libvirt", f"n2=127.0.0.1:{host['ipport']}/typo", *options)
        setup(made, "libvirt", f"n2=127.0.0.1:{host['ipport']}/n2", *options, "--no-test")
    assert devices(made) == ["fence-n1", "fence-n1-redfish", "fence-n2", "fence-n2-libvirt"]
    assert plugs.journal == []


@pytest.mark.needs("root", "fence_virsh", "sshd")
def test_a_guest_that_has_moved_is_reported_until_all_its_hosts_are_named(make_lab: MakeLab, tmp_path: Path) -> None:
    made = make_lab(isolation_wanted=Isolation.PROCESS)
    first, second = Plugs(tmp_path / "first", "n1", "n2"), Plugs(tmp_path / "second")
    with fence_endpoints.hypervisor(first) as one, fence_endpoints.hypervisor(second) as other:
        shutil.copy(f"{one['identity_file']}.pub", f"{other['identity_file']}.pub")
        login = [f"--option={name}={one[name]}" for name in ("identity_file", "ssh_options", "username")]
        here, there = (f"127.0.0.1:{each['ipport']}" for each in (one, other))
        assert "name all hosts" in setup(made, "libvirt", f"n1={here}/n1", f"n2={here}/n2", *login, "--no-test")
        made.configure(SERVICE)
        made.wait(lambda: made.places("shop") == ["n2"], "shop has not started")
        first["n2"], second["n2"] = "off", "on"
        for words in (("fencing", "check"), ("rehearse",), ("status",), ("cluster", "health")):
            said = made.crm("n1", *words, check=False).stdout
            assert "fence-n2 has said that n2 is off" in " ".join(said.split()), said
        setup(made, "libvirt", f"n2={here},{there}/n2", *login, "--no-test")
        assert setup(made, "libvirt", f"n2={here},{there}/n2", *login, "--no-test").startswith("unchanged")
        assert "has said" not in made.crm("n2", "fencing", "check").stdout + made.crm("n2", "status").stdout
    assert devices(made) == ["fence-n1", "fence-n2"] and first.journal == second.journal == []

"""`crm protect` with real libvirt and podman. The guest counts on its disk, which shows each restart and double run."""

import re
import shutil
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import debian_package
import pytest
from hosting.hosts import LIBVIRTD, NEEDS, Guest, Hosts, make_hosts
from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.target import read
from crm.console.forms import entries
from crm.shell.lab import cluster
from crm.shell.lab.layout import SUBNET
from crm.workflows.driver.plan import Work

pytestmark = [pytest.mark.extended, pytest.mark.integration, pytest.mark.needs(*NEEDS, "curl")]
PAGES = Path(__file__).resolve().parents[3] / "docs" / "recipes"


def recipe(page: str, number: int = 0) -> str:
    blocks = re.findall(r"(?ms)^```sh\n(.*?)^```", (PAGES / page).read_text(encoding="utf-8"))
    return "export no_proxy='*'\n" * ("curl" in blocks[number]) + blocks[number].replace("192.0.2.", f"{SUBNET}.")


@pytest.fixture(scope="module")
def hosts() -> Iterator[Hosts]:
    with make_hosts() as made:
        yield made


@pytest.fixture
def vm(hosts: Hosts) -> Iterator[Guest]:
    """Provide a protected machine with the name vm on n1."""
    guest = hosts.guest("vm")
    hosts.sh("n1", f"virsh define {guest.xml}; virsh start vm; crm protect --vm vm")
    yield guest
    hosts.sh("n2", "crm -w resource stop vm; crm resource cleanup vm; crm -w -F configure delete vm")
    guest.disk.unlink()


@pytest.mark.workload("libvirt")
def test_the_recipe_for_a_machine(hosts: Hosts) -> None:
    guest = hosts.guest("mail")
    hosts.sh("n1", f"virsh define {guest.xml}; virsh autostart mail; virsh start mail; virsh migrate-setspeed mail 2")
    assert guest.boots() == ["running"]  # Before it has filled its memory, it would migrate too fast for a percentage.

    assert re.search(r"mail migrates to n2: \d+%", hosts.sh("n2", recipe("virtual-machines.md")))

    assert (hosts.place("mail"), guest.boots()) == ("n2", ["running"])
    assert hosts.sh("n1", "virsh list --all --name") == ""
    assert "mail runs on n2, and starts there at boot" in hosts.sh("n1", "crm unprotect mail")
    assert guest.boots() == ["running"]
    hosts.sh("n2", "virsh destroy mail; virsh undefine mail")


@pytest.mark.workload("podman")
def test_the_recipe_for_a_container(hosts: Hosts) -> None:
    for node in hosts.lab.nodes:
        hosts.image(node, "localhost/shop")
    refusal = hosts.sh("n1", recipe("containers.md"), 1)
    assert "the image differs" in refusal
    assert "n2: /srv/shop is missing" in refusal
    hosts.everywhere("mkdir /srv/shop")
    hosts.sh("n1", "podman save localhost/shop | ssh n2 podman load")

    assert hosts.sh("n1", recipe("containers.md")).endswith("localhost/shop")

    first = hosts.place("shop-container")
    hosts.sh(first, "echo kept > /srv/shop/note; crm -w resource move shop")
    assert hosts.sh(hosts.other(first), "podman exec shop busybox cat /data/note") == "kept"
    assert hosts.sh(first, f"podman ps -q; curl -s --noproxy '*' {SUBNET}.103:8080") == "localhost/shop"
    hosts.sh(first, "crm -w resource stop shop; crm -F unprotect shop")


def test_a_container_whose_layer_is_torn_starts_again(hosts: Hosts) -> None:
    hosts.image("n1", "localhost/torn")
    hosts.sh("n1", "podman create --name torn localhost/torn")
    hosts.sh("n1", "layer=$(podman inspect -f {{.GraphDriver.Data.UpperDir}} torn); : > ${layer%/diff}/lower")
    assert "graph driver" in hosts.sh("n1", "podman container inspect torn", 125)

    hosts.sh("n1", "crm -F protect --container torn --image localhost/torn --node n1")

    assert hosts.sh("n1", "podman container inspect -f {{.State.Status}} torn") == "running"
    hosts.sh("n1", "crm unprotect torn; podman rm -f torn")


def test_later_data_in_a_layer_outlast_a_restart_and_hold_the_container(hosts: Hosts) -> None:
    hosts.image("n1", "localhost/diary")
    hosts.sh("n1", "podman save localhost/diary | ssh n2 podman load")
    hosts.sh("n1", "crm -F protect --container diary --image localhost/diary --env A=1")
    home = hosts.place("diary-container")
    hosts.sh(home, "podman exec diary busybox sh -c 'busybox mkdir /pages && echo one > /pages/home'")

    hosts.sh("n1", "crm -w -F resource stop diary")
    assert f"{home} diary:/pages" in hosts.sh("n1", "cibadmin -Q -o crm_config")
    hosts.sh("n1", "crm -w resource start diary")
    assert hosts.sh(home, "podman exec diary busybox cat /pages/home") == "one"
    assert "--accept state-left-behind" in hosts.sh("n1", f"crm -F resource move diary {hosts.other(home)}", 1)

    hosts.sh("n1", "crm -F protect --container diary --env A=2 --accept state-left-behind")
    assert "one" in hosts.sh(home, "podman cp $(podman ps -aq -f name=diary-kept-):/pages/home - | tar -xO")
    hosts.wait(lambda: "podman rm diary-kept-" in hosts.sh("n1", "crm events"), "no event names the old one", 60)
    hosts.sh(home, "crm unprotect diary; podman rm -f diary")


def test_a_drill_of_a_container_shows_why_it_does_not_start(hosts: Hosts) -> None:
    hosts.image("n1", "localhost/drilled")
    hosts.sh("n1", "podman save localhost/drilled | ssh n2 podman load")
    hosts.sh("n1", f"crm -F protect --container drilled --image localhost/drilled --ip {SUBNET}.109 --publish 8089:80")
    spare = hosts.other(home := hosts.place("drilled-container"))
    assert f"{home} got an answer from tcp://{SUBNET}.109:8089" in hosts.sh("n1", "crm -F drill drilled --stay 0")
    hosts.sh(spare, "podman rmi -f localhost/drilled")
    said = hosts.sh("n1", "crm -F drill drilled --stay 0", 1)
    assert f"drilled has failed on {spare}" in said and "image" in said and f"is back on {home}" in said
    hosts.sh("n1", "crm -w resource stop drilled; crm -w -F configure delete drilled-ip drilled-container")


def test_a_container_is_taken_over_with_its_options_and_given_back(hosts: Hosts) -> None:
    hosts.image("n1", "localhost/wiki")
    hosts.sh("n1", "podman save localhost/wiki | ssh n2 podman load")
    identity = hosts.sh("n2", "podman run -dt --name wiki -p 8081:80 -e 'TITLE=our wiki' wiki")[-64:]
    command = f"crm -F protect --container wiki --ip {SUBNET}.104"
    hosts.sh("n2", "podman exec wiki busybox sh -c 'busybox mkdir /pages && echo one > /pages/home'")
    assert "without its data in wiki:/pages" in hosts.sh("n1", command, 1)
    hosts.sh("n2", "podman exec wiki busybox rm -r /pages")
    assert "n1 gets an answer" in hosts.sh("n1", command)
    assert "wiki: unchanged" in hosts.sh("n2", command)
    assert hosts.sh("n2", "podman ps -q --no-trunc") == identity

    hosts.sh("n2", "podman pause wiki")
    hosts.wait(lambda: "podman unpause" in hosts.sh("n1", "crm status", None), "the status hides the pause", 60)

    hosts.sh("n1", "crm -w resource move wiki n1; crm unprotect wiki")

    assert "TITLE=our wiki" in hosts.sh("n1", "podman exec wiki busybox env; podman rm -f wiki")


def test_the_forms_of_the_console_protect_a_machine_and_give_it_back(hosts: Hosts) -> None:
    guest = hosts.guest("desk")
    hosts.sh("n2", f"virsh define {guest.xml}")
    with cluster.api(hosts.lab, "n1") as client:
        for kind, field in (("protect-vm", "name"), ("unprotect", "resource")):
            work = entries.apply(client, Configuration(read(client)), entries.Entries(kind, typed={field: "desk"}))
            assert isinstance(work, Work)
            assert work.perform(client, "console").done[0].startswith("desk runs on")
    assert guest.boots() == ["running"]
    hosts.everywhere("virsh destroy desk && virsh undefine desk || true")


@pytest.mark.parametrize("running", [True, False])
def test_libvirt_starts_a_machine_at_boot_again_after_a_refused_commit(hosts: Hosts, running: bool) -> None:
    def spoil(cib) -> None:
        assert "till" not in hosts.sh("n2", "virsh list --all --autostart --name")
        etree.SubElement(cib.find("configuration/resources"), "primitive", id="without-agent")

    guest = hosts.guest("till")
    hosts.sh("n2", f"virsh define {guest.xml}; virsh autostart till" + "; virsh start till" * running)
    with cluster.api(hosts.lab, "n1") as client:
        work = entries.apply(client, Configuration(read(client)), entries.Entries("protect-vm", typed={"name": "till"}))
        with pytest.raises(ApiError, match="Undone: Take till"):
            replace(work, edit=spoil).perform(client, "console")
    assert "till" in hosts.sh("n2", "virsh list --all --autostart --name")
    assert "took till over from libvirt on n2" in hosts.sh("n1", "crm events")
    hosts.sh("n2", "virsh destroy till; " * running + "virsh undefine till")
    guest.disk.unlink()


def test_all_that_a_node_lacks_for_a_machine_is_listed(hosts: Hosts) -> None:
    guest = hosts.guest("needy")
    more = (
        "<disk type='file'><source file='/srv/own.raw'/><target dev='hdb'/></disk>"
        "<interface type='bridge'><source bridge='br7'/></interface></devices>"
    )
    guest.xml.write_text(guest.xml.read_text().replace("</devices>", more))
    hosts.sh("n1", f"touch /srv/own.raw; virsh define {guest.xml}; systemctl stop ssh")
    said = hosts.sh("n2", "crm protect --vm needy", 1)
    hosts.sh("n1", "virsh undefine needy; systemctl start ssh")
    for part in ("n2: /srv/own.raw is missing", "local disk of n1", "br7 is missing", "not reach libvirt on n1"):
        assert part in said


def test_an_edit_survives_a_move_and_a_power_cut(hosts: Hosts, vm: Guest) -> None:
    hosts.sh("n1", "virsh desc vm --config first; crm -w resource move vm n2; crm -w resource clear vm")
    assert hosts.sh("n2", "virsh desc vm --config") == "first"
    hosts.sh("n2", "virsh autostart vm; virsh desc vm --config second")
    stored = "crm_resource -r vm -g definition | base64 -d | zcat | grep description"
    hosts.wait(lambda: "second" in hosts.sh("n1", stored), "the edit does not reach the cluster")
    hosts.wait_idle("n1")
    assert vm.boots() == ["running"]

    hosts.ask("crash", node="n2")
    hosts.wait(lambda: hosts.place("vm") == "n1", "the machine does not return")
    hosts.wait_idle("n1")
    assert hosts.sh("n1", "virsh desc vm") == "second"
    assert "n2 is offline and was not checked" in hosts.sh("n1", "crm protect --vm vm")
    hosts.boot("n2")
    assert (hosts.sh("n2", "virsh list --all --name"), vm.boots()) == ("", ["cut", "running"])


def test_a_refused_migration_fails_each_command_and_the_machine_runs_on(hosts: Hosts, vm: Guest) -> None:
    hosts.sh("n2", "systemctl stop ssh")
    assert "Connection refused" in hosts.sh("n2", "crm cluster update n1 --run 'touch /run/updated'", 1)
    hosts.sh("n1", "test ! -e /run/updated; crm status; crm why vm; crm cluster update --cancel; crm node online n1")
    assert "vm runs on at n1" in hosts.sh("n1", "crm node standby n1", 1)
    hosts.sh("n1", "crm node online n1; crm -w resource cleanup vm")
    assert "Connection refused" in hosts.sh("n1", "crm -w resource move vm n2", 1)

    hosts.sh("n2", "systemctl start ssh; crm -w resource cleanup vm")

    assert (hosts.place("vm"), vm.boots()) == ("n2", ["running"])


def shows_memory(hosts: Hosts, node: str) -> bool:
    """Move the machine to a node. Return whether a capture there has the name of the guest's BIOS."""
    capture = "systemd-run -q -u capture --service-type=exec tcpdump -Z root -U -B 65536 -i any -w /run/capture"
    hosts.sh(node, f"rm -f /run/capture; {capture}; until test -e /run/capture; do sleep 0.1; done")
    hosts.sh(
        node, f"crm -w resource move vm {node}; systemctl stop capture; test $(stat -c %s /run/capture) -gt 200000"
    )
    assert hosts.place("vm") == node
    return hosts.sh(node, "grep -ac SeaBIOS /run/capture", None) != "0"


@pytest.mark.needs("tcpdump")
def test_the_memory_can_be_read_only_in_a_trusted_network_or_before_the_conversion(hosts: Hosts, vm: Guest) -> None:
    assert vm.boots() == ["running"] and not shows_memory(hosts, "n2")
    hosts.sh("n1", "crm -F -w resource param vm delete migration_options")
    assert "traffic-readable" in hosts.sh("n1", "crm status --json", None)
    hosts.sh("n1", "crm -F cluster secure")
    assert not shows_memory(hosts, "n1")
    hosts.sh("n1", f"crm protect --vm vm --trusted-network {SUBNET}.0/24")
    assert shows_memory(hosts, "n2")
    assert "traffic-readable" not in hosts.sh("n1", "crm status --json", None) and vm.boots() == ["running"]


def test_a_probe_during_a_migration_by_hand_finds_no_second_copy(hosts: Hosts, vm: Guest) -> None:
    with ThreadPoolExecutor() as threads:
        moved = threads.submit(hosts.sh, "n1", "virsh migrate --live --bandwidth 1 vm qemu+ssh://n2/system")
        hosts.wait(lambda: "vm" in hosts.sh("n2", "virsh list --name"), "the migration does not begin")
        hosts.sh("n2", "crm -w resource refresh vm")
        moved.result()
    hosts.wait(lambda: hosts.place("vm") == "n2", "the cluster does not follow")
    hosts.wait_idle("n1")
    assert vm.boots() == ["running"]


def test_a_restart_just_after_a_migration_by_hand_starts_no_second_copy(hosts: Hosts, vm: Guest) -> None:
    hosts.sh("n1", "virsh migrate --live vm qemu+ssh://n2/system; crm -w resource stop vm; crm -w resource start vm")
    assert vm.boots() == ["clean", "running"]
    there = hosts.other(here := hosts.place("vm"))
    hosts.sh(here, f"virsh migrate --live vm qemu+ssh://{there}/system; crm -w resource restart vm")
    assert vm.boots() == ["clean", "clean", "running"]


def test_a_start_by_hand_just_after_a_migration_by_hand_is_found(hosts: Hosts, vm: Guest) -> None:
    hosts.sh("n1", "crm -w resource refresh vm; virsh migrate --live vm qemu+ssh://n2/system; virsh start vm")
    hosts.wait(lambda: len(vm.records()) == 3, "the two copies are not replaced", 120)
    hosts.wait_idle("n1")
    assert vm.boots() == ["clean", "clean", "running"]


def test_a_pause_is_reported_and_saved_memory_is_kept(hosts: Hosts, vm: Guest) -> None:
    hosts.sh("n1", "virsh suspend vm")
    hosts.wait(lambda: "virsh resume vm" in hosts.sh("n1", "crm status", None), "the status hides the pause", 60)
    hosts.sh("n1", "crm cluster health", 1)
    hosts.sh("n1", "virsh resume vm")
    assert vm.boots() == ["running"]
    hosts.sh("n1", "virsh managedsave vm")
    hosts.wait(lambda: len(vm.records()) == 2, "the machine stays off")
    assert hosts.sh("n1", "ls /var/lib/libvirt/qemu/save") == "vm.aside"


def test_a_change_beside_a_migration_restarts_nothing(hosts: Hosts, vm: Guest) -> None:
    hosts.sh("n1", "virsh migrate-setspeed vm 1; crm configure location there vm inf: n2")
    hosts.wait(lambda: "vm migrates to n2: " in hosts.sh("n2", "crm status | tail -3"), "the status has no progress")
    hosts.sh("n2", "crm -F -w resource param vm set migration_options ' --verbose'")
    assert (hosts.place("vm"), vm.boots()) == ("n2", ["running"])
    both = "s/--verbose/--auto-converge/; s/inf: n2/inf: n1/"
    hosts.sh("n2", f"crm configure show vm there | sed '{both}' | crm -w configure load update -")
    assert (hosts.place("vm"), vm.boots()) == ("n1", ["running"])


def test_a_machine_runs_and_shuts_down_without_libvirtd(hosts: Hosts, vm: Guest) -> None:
    hosts.sh("n1", f"systemctl stop {LIBVIRTD}; crm -w resource refresh vm")
    assert (hosts.place("vm"), vm.boots()) == ("n1", ["running"])
    hosts.sh("n1", f"crm -w resource stop vm; systemctl start {LIBVIRTD}; crm -w resource start vm")
    assert vm.boots() == ["clean", "running"]


@pytest.mark.parametrize(("inside", "lacking"), [("", "/bin/true"), ("primitive inner", "vigil-remote")])
def test_the_status_says_what_the_image_of_a_bundle_lacks(hosts: Hosts, inside: str, lacking: str) -> None:
    for node in hosts.lab.nodes:
        hosts.image(node, "localhost/bare")
    first = inside and f"{inside} ocf:vigil:Dummy\n"
    hosts.configure(f"{first}bundle bare podman image=localhost/bare network control-port=3125 {inside}")
    hosts.wait_idle("n1")
    said = hosts.sh("n1", "crm status; crm why bare", None)
    left = hosts.sh("n1", "podman ps -q; ssh n2 podman ps -q")
    hosts.sh("n1", f"crm -w -F configure delete bare {inside and 'inner'}")
    assert f"the image lacks {lacking}" in said
    assert not left


@pytest.mark.needs("mmdebstrap")
@pytest.mark.timeout(3600)
def test_the_recipe_for_an_image_with_vigil(hosts: Hosts, tmp_path_factory: pytest.TempPathFactory) -> None:
    shutil.copy(debian_package.built(tmp_path_factory), hosts.shared)
    # The nodes reach no mirror. This machine's settings of apt say how it reaches one.
    own = """apt-config dump Acquire | grep -v '^Acquire::IndexTargets\\| "";$' > apt.conf
        mmdebstrap() { command mmdebstrap --aptopt="$PWD/apt.conf" --dpkgopt=force-unsafe-io "$@"; }\n"""
    subprocess.run(["bash", "-ec", own + recipe("containers.md", 1)], cwd=hosts.shared, check=True)

    hosts.sh("n1", f"cd {hosts.shared}\n{recipe('containers.md', 2)}")

    assert hosts.places("page") == ["web-0", "web-1"]
    hosts.sh("n1", "crm -w resource stop web")

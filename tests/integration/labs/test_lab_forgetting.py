"""A power cut loses what a node has not synced, and touches no other file system."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import make_labs
from data_faults.services import sh

from agents.common.linux import durable
from crm.shell.lab import disk
from crm.shell.lab.layout import LabError

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces")]
TRIES = 3
"""A `sync` of any program on the host saves the nodes' data, too. So a loss may need another try."""


@pytest.fixture(scope="module")
def made():
    with make_labs() as make:
        yield make(forgetting_disks=True)


def crash(made):
    made.ask("crash", node="n1")


def fence(made):
    """Ask the lab's power switch, from the other node."""
    order = json.dumps({"action": "off", "plug": "n1"})
    switch = f"/dev/tcp/{made.lab.power_address}/{made.lab.power_port()}"
    assert '"off"' in sh(made, "n2", f"exec 3<>{switch}; echo '{order}' >&3; cat <&3")


def left_after(made, script, end):
    """Return what /srv/file has after a script, the end of the node, and its boot."""
    sh(made, "n1", f"echo -n old > /srv/file; sync -f /srv; {script}")
    end(made)
    made.ask("power-on", node="n1")
    return sh(made, "n1", "cat /srv/file")


def test_a_removed_fsync_is_found(made):
    def left_by(source):
        call = "write_atomically(Path('/srv/file'), b'new')"
        (program := made.lab.shared / "write.py").write_text(f"{source}\n{call}\n")
        return left_after(made, f"{sys.executable} {program}", crash)

    source = Path(durable.__file__).read_text()
    assert left_by(source) == "new"
    assert any(left_by(source.replace("os.fsync(descriptor)", "pass", 1)) != "new" for _ in range(TRIES))


def test_no_other_file_system_is_shut_down(made):
    """Another loop device, which this test has made, takes the place of the node's disk."""
    other = made.lab.shared / "other"
    assert disk.make(other, forgets=True) == ""
    sh(made, "n1", f"mount -o loop {other} {disk.TOP}")
    folder = os.open(f"/proc/{made.ask('status')['nodes']['n1']['pid']}/root{disk.TOP}", os.O_RDONLY)
    try:
        with pytest.raises(LabError, match=r"n1 is off, but its disk has forgotten nothing.*does not show the image"):
            crash(made)
        os.mkdir("alive", dir_fd=folder)
        os.fsync(folder)
        assert "alive" in os.listdir(folder)  # noqa: PTH208
    finally:
        os.close(folder)
    assert made.ask("status")["nodes"]["n1"]["power"] == "off"
    made.ask("power-on", node="n1")


@pytest.mark.parametrize("fault", ["fail", "hang", "read-only"])
def test_no_other_file_system_gets_a_fault(made, fault):
    other = made.lab.shared / f"other-{fault}"
    assert disk.make(other, forgets=True) == ""
    sh(made, "n1", f"mount -o loop {other} {disk.TOP}")
    try:
        with pytest.raises(LabError, match="does not show the image"):
            made.ask("disk", node="n1", fault=fault)
        assert sh(made, "n1", f"cd {disk.TOP}; echo alive > file; sync file; cat file") == "alive\n"
    finally:
        sh(made, "n1", f"umount {disk.TOP}")


@pytest.mark.extended
@pytest.mark.parametrize("fault", ["fail", "hang", "read-only"])
def test_a_disk_with_a_fault_takes_no_write_until_the_node_boots(made, fault):
    # Nothing can end a write that hangs, so it runs in the background.
    write = "setsid touch /srv/new &> /dev/null & timeout 5 tail --pid $! -f /dev/null && test -e /srv/new && echo yes"
    sh(made, "n1", "rm -f /srv/new; sync -f /srv")
    made.ask("disk", node="n1", fault=fault)
    assert sh(made, "n1", f"{write} || echo no") == "no\n"
    crash(made)
    made.ask("power-on", node="n1")
    assert sh(made, "n1", write) == "yes\n"


@pytest.mark.extended
def test_a_fencing_forgets_and_a_shutdown_does_not(made):
    append = "echo -n er >> /srv/file"
    assert any(left_after(made, append, fence) == "old" for _ in range(TRIES))
    made.wait_formed()
    assert left_after(made, append, lambda _: made.ask("power-off", node="n1")) == "older"


@pytest.mark.extended
def test_an_accepted_change_survives_a_power_cut_of_all_nodes(made):
    made.wait_formed()
    state = made.lab.state_dir("n1")
    assert sh(made, "n1", f"stat -c %d {state}") == sh(made, "n1", f"stat -c %d {disk.TOP}")
    made.configure("property fencing-enabled=false migration-limit=7")
    subprocess.run([Path(sys.executable).with_name("crm"), "lab", "crash", "--all", "-n", made.lab.name], check=True)
    assert {each["power"] for each in made.ask("status")["nodes"].values()} == {"off"}
    for node in made.lab.nodes:
        made.ask("power-on", node=node)
    made.wait_formed()
    assert "migration-limit=7" in made.crm("n2", "configure", "show").stdout


@pytest.mark.extended
def test_a_full_disk_takes_no_byte_until_it_is_freed_or_the_node_boots(made):
    write = "echo > /srv/another && echo yes || echo no; rm -f /srv/another"
    assert sh(made, "n1", f"{disk.FILL}; {write}; {disk.FREE}; {write}").split() == ["no", "yes"]
    assert made.lab.disk("n1").stat().st_blocks * 512 < disk.SIZE / 100
    assert left_after(made, disk.FILL, crash) == "old"
    assert sh(made, "n1", write).split() == ["yes"]


@pytest.mark.extended
@pytest.mark.needs("systemd")
def test_a_node_with_systemd_forgets_too(make_lab):
    made = make_lab(nodes=1, systemd=True, forgetting_disks=True)
    assert any(left_after(made, "echo -n er >> /srv/file", crash) == "old" for _ in range(TRIES))


def test_a_new_folder_in_the_root_belongs_to_one_node_and_forgets(made):
    folder = f"/vigil-test-{os.getpid()}"
    # Process 1 starts the services, and a command enters the node later. Both must have the same root.
    sh(made, "n1", f"mkdir /proc/1/root{folder} && echo synced > {folder}/old && sync -f {folder}")
    assert not Path(folder).exists()
    sh(made, "n2", f"test ! -e {folder}")

    def left():
        left_after(made, f"rm -f {folder}/new; sync -f {folder}; echo unsynced > {folder}/new", crash)
        return sh(made, "n1", f"cat {folder}/*").split()

    assert any(left() == ["synced"] for _ in range(TRIES))


@pytest.mark.extended
def test_a_node_boots_from_its_snapshot_and_from_an_empty_disk(made):
    def files_after(change):
        crash(made)
        made.ask("disk", node="n1", fault=change)
        made.ask("power-on", node="n1")
        made.wait_formed()
        return sh(made, "n1", "ls /srv").split()

    sh(made, "n1", "touch /srv/early")
    made.ask("disk", node="n1", fault="snapshot")
    sh(made, "n1", "touch /srv/late; sync -f /srv")
    with pytest.raises(LabError, match="n1 is on"):
        made.ask("disk", node="n1", fault="empty")
    assert {"early", "late"}.intersection(files_after("roll-back")) == {"early"}
    assert "early" not in files_after("empty")

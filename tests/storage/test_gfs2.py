"""GFS2 on a shared volume group, as docs/recipes/gfs2.md sets it up. Both nodes write to it."""

import contextlib
from collections.abc import Iterator

import pytest
from rig import CLUSTER, NODES, REPLICATION, Rig, until
from rig_recipes import NAMES, commands, configure_slowly
from rig_stages import MARKS, POWER, booted, configure, joined, machines, settle, start_vigil
from rig_writers import FILE, Writers

pytestmark = [pytest.mark.extended, *MARKS]

MOUNTED = "grep -q ' /srv/data gfs2 ' /proc/mounts"
SYSTEMCTL = "SYSTEMCTL_SKIP_SYSV=1 systemctl --no-reload"  # each reload is costly in an emulator
COROSYNC = """
totem {
  version: 2
  cluster_name: rig
  token: 15000
}
logging {
  to_syslog: yes
}
quorum {
  provider: corosync_votequorum
  two_node: 1
}
"""


def recipe(heading: str) -> str:
    return commands("gfs2.md", heading, NAMES | {"web:": "rig:", "systemctl": SYSTEMCTL})


def on_corosync(rig: Rig) -> None:
    nodes = "".join(f"node {{\nname: {n}\nnodeid: {n[1]}\nring0_addr: 10.77.1.{n[1]}\n}}\n" for n in NODES)
    rig.each(
        f"cat > /etc/corosync/corosync.conf && {SYSTEMCTL} enable --now corosync", f"{COROSYNC}nodelist {{\n{nodes}}}\n"
    )
    start_vigil(rig, "corosync")
    configure(rig, POWER)


def locking(rig: Rig) -> None:
    rig.each(recipe("Install"))
    configure_slowly(rig, recipe("Start the lock managers"))


def mounted(rig: Rig) -> None:
    rig.run("n1", recipe("Make the file system"))
    configure_slowly(rig, recipe("Mount it"))
    rig.each(f"{MOUNTED} && touch {FILE}-$HOSTNAME && sync")


@contextlib.contextmanager
def written_on_both() -> Iterator[tuple[Rig, Writers]]:
    """Let both nodes write during a test. Afterwards n1 has every acknowledged write, in a clean file system."""
    with machines(booted, on_corosync, locking, mounted) as rig, Writers(rig) as writers:
        for node in NODES:
            writers.start(node)
            writers.go_on(node)
            rig.run(node, f"echo {node} > /srv/data/{node} && sync /srv/data/{node}")
        yield rig, writers
        writers.go_on("n1")
        fencings = rig.fencings()
        rig.run("n1", "crm_resource -r fs --meta -p target-role -v Stopped")
        settle(rig)
        rig.run("n1", f"! {MOUNTED} && fsck.gfs2 -n /dev/shared/data")
        assert rig.fencings() == fencings


def recovers(rig: Rig, survivor: str, lost: str) -> None:
    """A survivor writes on with the locks that it has. So ask for one of the lost node."""
    until(lambda: f"off {lost}" in rig.fencings(), f"{lost} is fenced")
    assert rig.attempt(survivor, f"cat /srv/data/{lost}", limit_s=300).stdout == f"{lost}\n"


def test_a_standby_and_a_shutdown_need_no_fencing() -> None:
    with written_on_both() as (rig, writers):
        rig.run("n1", recipe("Take a node out"))
        settle(rig)
        rig.run("n2", f"! {MOUNTED} && ! pgrep -x dlm_controld")
        writers.go_on("n1")
        rig.run("n1", "crm node online n2")
        settle(rig)
        writers.start("n2")
        writers.go_on("n2")
        rig.attempt("n2", "systemctl poweroff")
        until(lambda: rig.running() == ["n1"], "n2 has shut down")
        assert rig.fencings() == []


def test_a_power_cut_the_return_of_the_node_and_a_cut_of_all_links() -> None:
    with written_on_both() as (rig, writers):
        # After its boot, n1 has a DLM that systemd has started, as Debian's package sets it up.
        rig.run("n1", f"{SYSTEMCTL} enable dlm && sync -f /")
        rig.run("n2", "touch /run/slow; sed -i '1a while [ -e /run/slow ]; do sleep 2; done' /usr/sbin/fence_rig")
        rig.off("n1")
        rig.wait("n2", "dlm_tool ls | grep 'wait fencing'")
        assert "DLM waits for the fencing of n1" in rig.attempt("n2", "crm status").stdout
        rig.run("n2", "dlm_tool ls | grep 'wait fencing' && rm /run/slow")
        recovers(rig, "n2", lost="n1")
        writers.go_on("n2")
        assert "DLM waits" not in rig.attempt("n2", "crm status").stdout

        rig.boot("n1")
        joined(rig)
        rig.wait("n1", f"{MOUNTED} && systemctl is-active dlm")
        writers.start("n1")
        writers.go_on("n1")

        rig.cut("n2", CLUSTER, REPLICATION)
        recovers(rig, "n1", lost="n2")
        assert rig.fencings() == ["off n1", "off n2"]


def test_a_node_that_dlm_loses_by_a_fencing_is_not_fenced_again() -> None:
    with written_on_both() as (rig, _):
        rig.run("n1", "stonith_admin --fence n2")
        recovers(rig, "n1", lost="n2")
        assert rig.fencings() == ["off n2"]


def test_a_node_whose_lock_daemon_dies_is_fenced() -> None:
    with written_on_both() as (rig, _):
        rig.run("n2", "kill -KILL $(cat /run/dlm_controld/dlm_controld.pid)")
        recovers(rig, "n1", lost="n2")
        assert rig.fencings() == ["off n2"]

"""The encrypted way of a volume, with the real DRBD and WireGuard. A client outside records every write.

User-mode Linux uses wireguard-go. With VIGIL_RIG_EMULATED, the kernel's WireGuard runs.
"""

import re

import pytest
from rig import NODES, REPLICATION, Rig
from rig_capture import can_be_read, captured, write_mark
from rig_client import Client
from rig_faults import bring_back, cut_power
from rig_stages import MARKS, booted, clustered, joined, settle
from volume_service import SMALL, await_copy, installed, move, protected, service

pytestmark = [pytest.mark.extended, pytest.mark.needs("tcpdump"), *MARKS]

CABLE = "10.77.2.0/24"
KEY_FILE = "/etc/drbd.d/vigil-rows.tunnel"
BANNED = "cibadmin -Q -o constraints | grep -q drbd-fence-by-handler"
READABLE = "crm status --json | grep -q traffic-readable"


def assert_no_key_shows(rig: Rig) -> None:
    keys = rig.each(f"test $(stat -c %a {KEY_FILE}) = 600 && sed -n 's/^PrivateKey = //p' {KEY_FILE}")
    shown = "".join(rig.each("cibadmin -Q; journalctl; ps axeww; cat /var/lib/vigil-volumes/*.json; crm events"))
    assert len(set(keys)) == len(NODES) and not any(each.strip() in shown for each in keys)


def break_the_interface(rig: Rig, client: Client) -> None:
    """Without the tunnel, the default route must not take DRBD's packets. The node makes the tunnel again."""
    rig.each("ip route replace default dev eth2")
    for fault in ("set vigil100 down", "delete vigil100"):
        with captured(rig) as file:
            rig.run("n1", f"ip link {fault}")
            mark = write_mark(rig, "n1")
            await_copy(rig, "n1")
        assert mark not in file.read_bytes() and client.server() == "n1"
    rig.each("ip route delete default")


def lose_a_key(rig: Rig) -> None:
    rig.run("n2", f"rm {KEY_FILE}")
    assert "crm data repair rows" in rig.attempt("n2", "crm cluster health").stdout
    rig.run("n2", f"crm --force data repair rows && test -s {KEY_FILE}")
    await_copy(rig, "n1")


def cut_the_tunnel_and_the_power(rig: Rig, client: Client) -> None:
    """The spare lacks the writes after the cut, so it must wait for the other node."""
    rig.cut("n2", REPLICATION)
    rig.wait("n1", BANNED)
    assert client.server() == "n1"
    cut_power(rig, "n1")
    settle(rig, "n2")
    rig.run("n2", "! grep ro:Primary /proc/drbd")
    rig.mend("n2", REPLICATION)
    bring_back(rig, "n1")
    assert client.server() == "n1"
    await_copy(rig, "n1")


def test_no_fault_of_the_tunnel_shows_or_loses_a_write() -> None:
    with service(booted, clustered, installed, protected) as (rig, client):
        assert not can_be_read(rig, "n1")
        assert_no_key_shows(rig)
        assert all(each.startswith("169.254.") for each in rig.run("n1", "ss -Htn | grep -o '[0-9.]*:7789'").split())
        break_the_interface(rig, client)
        lose_a_key(rig)
        cut_the_tunnel_and_the_power(rig, client)
        for node in NODES:
            rig.off(node)
        rig.boot(*NODES)
        joined(rig)
        await_copy(rig, active := client.server())
        assert not can_be_read(rig, active)


def sent_kib(rig: Rig) -> int:
    """Return the sizes of all resyncs that the kernel has logged."""
    return sum(map(int, re.findall(r"will sync (\d+) KB", rig.run("n1", "dmesg"))))


def test_a_volume_of_the_last_release_is_converted_while_it_serves() -> None:
    with service() as (rig, client):
        assert f"because you trust {CABLE}" in rig.run("n1", f"{SMALL} --trusted-network {CABLE} 2>&1")
        assert can_be_read(rig, "n1")
        rig.each("""sed -i 's/, "is_tunnelled": false, "trusted": "[^"]*"//' /var/lib/vigil-volumes/rows.json""")
        rig.run("n2", f"crm resource meta rows-data delete volume-way && {READABLE}")
        before = rig.run("n1", "systemctl show -P MainPID rows")

        rig.run("n2", "crm --force cluster secure")

        assert not can_be_read(rig, "n1") and sent_kib(rig) < 20_000
        assert rig.run("n1", "systemctl show -P MainPID rows") == before
        rig.wait("n2", f"! {READABLE}")
        move(rig, client, "n2")
        rig.run("n1", f"crm --force protect rows --trusted-network {CABLE}")
        assert can_be_read(rig, "n2")
        rig.each(f"! test -e {KEY_FILE} && ! ip address | grep 169.254")

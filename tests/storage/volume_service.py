"""The service `rows` on a volume of `crm protect --data`. It runs as a user who has another id on each node."""

import contextlib
import json
import os
from collections.abc import Callable, Iterator, Sequence

from rig import DISK_BYTES, NODES, Rig, until
from rig_client import Client, writing
from rig_recipes import ADDRESS
from rig_stages import KEPT, booted, clustered, machines, settle

PROTECT = f"crm --force protect rows --ip {ADDRESS} --data /srv/data --data '/srv/more files'"
SMALL = f"{PROTECT} --data-size 100M"
UNPROTECT = "crm --force unprotect rows"
PATIENT = r"sed -i 's/^\tnet {$/\tnet { ping-timeout 80;/' /etc/drbd.d/global_common.conf"
"""A machine on a busy host can miss DRBD's half second."""
_PROGRAM = f"""set -e
{PATIENT}
echo "rows:x:150${{HOSTNAME#n}}:160${{HOSTNAME#n}}::/:/bin/false" >> /etc/passwd
echo "rows:x:160${{HOSTNAME#n}}:" >> /etc/group
printf 'User=rows\\nWorkingDirectory=/srv/data\\n[Install]\\nWantedBy=multi-user.target\\n' >> /etc/systemd/system/rows.service
"""
INSTALL = f"""{_PROGRAM}
if [ $HOSTNAME = n1 ]; then
    install -d -m 700 -o rows -g rows /srv/data '/srv/more files'
    head -c 300000 /dev/urandom | tee '/srv/more files/old' | md5sum > /srv/data/sum
    systemctl -q enable --now rows
fi
sync
"""
_GOES_ON = "sed -i 's/except (ConnectionError, TimeoutError)/except OSError/' /usr/sbin/rows && sync"


def installed(rig: Rig) -> None:
    rig.each(INSTALL, nodes=rig.running())


def on_lvm(rig: Rig, nodes: Sequence[str] = NODES) -> None:
    line = "modprobe dm-mod && echo dm-mod > /etc/modules-load.d/dm.conf && vgcreate -q own /dev/vdb && sync"
    rig.each(line, nodes=nodes)


def impatient(rig: Rig) -> None:
    """A node that boots alone listens only briefly, and the service survives a write that fails."""
    rig.each("sed -i 's/^initdead_ms.*/initdead_ms = 20000/' /etc/vigil/vigil.toml")
    rig.each(_GOES_ON)
    rig.run("n1", "systemctl restart rows")


def new_machine(rig: Rig, node: str) -> None:
    """Replace a machine by one that has only the packages and the service's program."""
    rig.off(node)
    rig.system_disk(node).unlink()
    (own := rig.folder / f"{node}.disk").write_bytes(b"")
    os.truncate(own, DISK_BYTES)
    rig.boot(node)
    if KEPT:
        rig.push()
    rig.run(node, _PROGRAM + _GOES_ON)


def protected(rig: Rig) -> None:
    rig.run("n1", SMALL)


@contextlib.contextmanager
def service(*stages: Callable[[Rig], object]) -> Iterator[tuple[Rig, Client]]:
    """Yield the machines after these stages, and a client that writes. At the end, all its writes must be there."""
    with machines(*(stages or (booted, clustered, installed)), user_mode=True) as rig, writing(rig) as client:
        yield rig, client
        assert_whole(rig, client.server())


def copies(rig: Rig, node: str) -> dict[str, str]:
    """Return the state of each node's copy."""
    (volume,) = json.loads(rig.run(node, "crm data status --json"))["volumes"]
    return {each["node"]: each["state"] for each in volume["copies"]}


def await_copy(rig: Rig, node: str) -> None:
    """Wait until the spare can take over."""
    rig.wait(node, "! grep cs: /proc/drbd | grep -v 'Unconfigured\\|cs:Connected .* ds:UpToDate/UpToDate'")

    def progress() -> list[str]:
        return [each["progress"] for each in json.loads(rig.attempt(node, "crm status --json").stdout)["standbys"]]

    until(lambda: progress() == ["current"], "the cluster trusts the spare", every_s=5)
    settle(rig, node)


def move(rig: Rig, client: Client, node: str) -> None:
    rig.run(node, f"crm --force --wait resource move rows {node} && crm resource clear rows")
    assert client.server() == node


def assert_whole(rig: Rig, node: str) -> None:
    rig.run(node, "md5sum < '/srv/more files/old' | cmp - /srv/data/sum")
    assert rig.run(node, "stat -c '%U:%G %a' /srv/data '/srv/more files'").split() == ["rows:rows", "700"] * 2


def assert_no_start_by_hand(rig: Rig, node: str) -> None:
    assert rig.attempt(node, "systemctl start rows && systemctl is-active rows").stdout == "inactive\n"


def assert_plain(rig: Rig, node: str) -> None:
    rig.run(node, "! mountpoint /srv/data && systemctl is-enabled rows")
    left = "find /etc/drbd.d /etc/systemd/system /var/lib/vigil-volumes -name '*rows*' -o -name vigil-data.conf"
    for found in rig.each(f"{left}; losetup -a; drbdsetup show all; wg show interfaces; ip route | grep 169.254; true"):
        assert all(each.endswith((".img", "/rows.service")) for each in found.splitlines()), found

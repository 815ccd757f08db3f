"""Machines in namespaces, with a switch for each of their interfaces. They run any one program.

The program has a session of its own, as under systemd.

A machine's folder is /run/site inside, so all machines of both systems use the same paths. Looking at its addresses
starts no process. The switches and machines end with this process, because they wait for the end of their input.
"""

import ipaddress
import json
import os
import re
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

SITE = "/run/site"
NETWORKS = {"eth0": "10.81.0", "eth1": "10.81.1", "eth2": "10.81.2"}
OUTSIDE = 254
"""Host number of the clients and the real server."""
SCRIPTS = {
    "note": f'echo "$(date +%s.%N) $*" >> {SITE}/times\necho "$* as $(id -un):$(id -gn)" >> {SITE}/notices\n',
    "check": f"""read -r now _ < /proc/uptime
while read -r key id _; do
    case $key in Uid:) user=$id ;; Gid:) break ;; esac
done < /proc/self/status
echo "$1 $user:$id $now" >> {SITE}/checks
[ ! -e {SITE}/hang-$1 ] || exec sleep 1000
[ ! -e {SITE}/fail-$1 ]
""",
}
BOOT = f"""mount -t tmpfs -o mode=755 tmpfs /run; mkdir {SITE}; mount --bind "$1" {SITE}; hostname "${{1##*/}}"; shift
TZ=UTC ip -o -tshort monitor address >> {SITE}/events &
echo; read -r _
setsid "$@" >> {SITE}/log 2>&1 &
while read -r _; do kill $!; done
"""


def address(node: str, interface: str, ipv6: bool = False) -> str:
    """Return a machine's own address."""
    return host(int(node[1:]), interface, ipv6)


def host(number: int, interface: str, ipv6: bool = False) -> str:
    """Return an address in the network of an interface."""
    return f"fd81:{int(interface[-1]) + 1}::{number}" if ipv6 else f"{NETWORKS[interface]}.{number}"


class Room:
    """Machines n1, n2, ... that run `program` when they boot. They are off at first."""

    def __init__(self, folder: Path, nodes: Sequence[str], program: Sequence[str]) -> None:
        self.folder = folder
        self._program = program
        self._machines: dict[str, subprocess.Popen[bytes]] = {}
        self._pulled: set[tuple[str, str]] = set()
        for node in nodes:
            (folder / node).mkdir(parents=True)
            (folder / node).chmod(0o755)
            for name, text in SCRIPTS.items():
                (folder / node / name).write_text(f"#!/bin/sh\n{text}")
                (folder / node / name).chmod(0o755)
            for name in ("notices", "checks", "times", "events"):
                (folder / node / name).touch()
                (folder / node / name).chmod(0o666)
        self._switches = _started("unshare", "--net", "sh", "-c", "echo; read -r _")
        for name in NETWORKS:
            _ip(
                self._switches,
                f"link add {name} address 02:81:00:00:0{name[-1]}:fe up type bridge mcast_snooping 0",
                *_addressed(OUTSIDE, name),
            )

    def outside(self, *words: str) -> list[str]:
        """Return a command that runs beside the switches, where the clients and the real server are."""
        return ["nsenter", "--target", str(self._switches.pid), "--net", *words]

    def close(self) -> None:
        for process in (*self._machines.values(), self._switches):
            process.communicate()

    # --- faults and repairs -------------------------------------------------------------------------------------------

    def boot(self, node: str) -> None:
        namespaces = ("--net", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc")
        machine = _started("unshare", *namespaces, "bash", "-ec", BOOT, "boot", str(self.folder / node), *self._program)
        self._machines[node] = machine
        _ip(machine, "link set lo up")
        for interface in NETWORKS:
            self.create(node, interface)
        assert machine.stdin is not None
        machine.stdin.write(b"\n")

    def cut(self, node: str) -> None:
        """Cut the power. The processes end before the cables go, so that none of them sees a link fail."""
        machine = self._machines.pop(node)
        with Path(f"/proc/{machine.pid}/ns/net").open("rb"):  # keeps the cables until they are deleted here
            machine.communicate()
            _ip(self._switches, f"link delete group {node[1:]}")

    def stop(self, node: str) -> None:
        """Send SIGTERM to the program."""
        machine = self._machines[node]
        assert machine.stdin is not None
        machine.stdin.write(b"\n")

    def pull(self, node: str, interface: str) -> None:
        self._pulled.add((node, interface))
        _ip(self._switches, f"link set {node}-{interface} down")

    def plug(self, node: str, interface: str) -> None:
        self._pulled.remove((node, interface))
        _ip(self._switches, f"link set {node}-{interface} up")

    def remove(self, node: str, interface: str) -> None:
        _ip(self._machines[node], f"link delete {interface}")

    def create(self, node: str, interface: str) -> None:
        machine, port = self._machines[node], f"{node}-{interface}"
        inside = f"name {interface} address 02:81:00:00:0{interface[-1]}:0{node[1:]} netns {machine.pid}"
        state = "down" if (node, interface) in self._pulled else "up"
        _ip(
            self._switches,
            f"link add {port} group {node[1:]} type veth peer {inside}",
            f"link set {port} master {interface} {state}",
        )
        _ip(machine, *_addressed(int(node[1:]), interface), f"link set {interface} up")

    def fail(self, node: str, check: str) -> None:
        (self.folder / node / f"fail-{check}").touch()

    def hang(self, node: str, check: str) -> None:
        (self.folder / node / f"hang-{check}").touch()

    def heal(self, node: str, check: str) -> None:
        for fault in ("fail", "hang"):
            (self.folder / node / f"{fault}-{check}").unlink(missing_ok=True)

    def write(self, node: str, number: str) -> None:
        (self.folder / node / "tracked").write_text(f"{number}\n")

    def clear(self, node: str, _number: str) -> None:
        self.write(node, "0")

    # --- observations -------------------------------------------------------------------------------------------------

    def addresses(self, node: str) -> set[str]:
        """Return the addresses that the machine's kernel has."""
        return addresses_of(self._machines[node].pid) if node in self._machines else set()

    def ask(self, node: str, question: str) -> list[dict[str, Any]]:
        """Return the answer of `ip`; nothing while the machine is off."""
        if node not in self._machines:
            return []
        command = ("nsenter", "--target", str(self._machines[node].pid), "--net", "ip", "-json", *question.split())
        return [each for each in json.loads(subprocess.check_output(command)) if each]

    def lines(self, node: str, record: str) -> list[str]:
        """Return what a machine has recorded: `notices`, their `times`, `checks`, or the `events` of its addresses."""
        return (self.folder / node / record).read_text().splitlines()


def addresses_of(pid: int) -> set[str]:
    """Return the addresses in the network namespace of a process."""
    net = Path(f"/proc/{pid}/net")
    found = set(re.findall(r"([\d.]+)\n\s+/32 host LOCAL", (net / "fib_trie").read_text()))
    lines = (net / "if_inet6").read_text().splitlines()
    return found | {str(ipaddress.IPv6Address(int(line[:32], 16))) for line in lines}


def _addressed(number: int, interface: str) -> tuple[str, str]:
    return (
        f"address add {host(number, interface)}/24 dev {interface}",
        f"address add {host(number, interface, ipv6=True)}/64 dev {interface} nodad",
    )


def _started(*command: str) -> subprocess.Popen[bytes]:
    """Start a command, and wait for the line that it prints when its namespaces exist."""
    # With PYTHONPATH, the commands of agents could not use the warm process.
    plain = {"PATH": os.environ["PATH"], "LANG": "C.UTF-8"}
    process = subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, cwd="/", env=plain, start_new_session=True
    )
    assert process.stdout is not None
    assert process.stdout.readline(), f"{command[0]} has ended"
    return process


def _ip(owner: subprocess.Popen[bytes], *commands: str) -> None:
    command = ("nsenter", "--target", str(owner.pid), "--net", "ip", "-batch", "-")
    subprocess.run(command, input="\n".join(commands) + "\n", text=True, check=True)

"""Define the files of a lab. All are in one folder, so that removing the folder removes the lab completely.

    LAB/lab.json          description of the lab (`Lab`)
    LAB/keeper.sock       socket for commands to the keeper
    LAB/keeper.log
    LAB/keeper.pid
    LAB/keys              the cluster's keys
    LAB/credential        credential for the mock provider, if the lab has one
    LAB/qdisk             the quorum disk that all nodes share, if it is the tie-breaker
    LAB/arbiter/          files of the network arbiter, if it is the tie-breaker
    LAB/NODE/vigil.toml   the node's configuration
    LAB/NODE/state/       STATE_DIR: survives a power cut. A disk that forgets has its own, which begins as a copy
    LAB/NODE/run/         RUN_DIR: emptied at power-on
    LAB/NODE/disk         the node's own disk, if it has one (`disk`)
    LAB/shared/           folder that all nodes and the host share, to simulate shared storage
    LAB/NODE/watchdog     the node's watchdog, if it has one: a named pipe that the keeper reads
    LAB/NODE/node.log     output of the node's daemons
    LAB/browser.log       output of the relay for browsers
    LAB/REMOTE/remote.pem certificate of a remote machine, which has no vigil.toml

Unix sockets have paths of at most 107 bytes. A lab whose socket paths would be longer is refused.
"""

import dataclasses
import json
import os
import re
import sys
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

SOCKET_PATH_LIMIT = 107
SUBNET = "10.77.0"
PREFIX = 24
SWITCH_ADDRESS = f"{SUBNET}.254"  # Address of the keeper. It is the ping node, and clients connect from it.
POWER_SUBNET = "10.78.0"  # The power switch has its own network, as in a machine room. Partitions do not cut it.
POWER_ADDRESS = f"{POWER_SUBNET}.254"
VIRTUAL_IP = f"{SUBNET}.100"
# A lab with a provider has other addresses. The public ones are reserved for documentation (RFC 5737, RFC 3849).
PROVIDER_GATEWAY = f"{SUBNET}.1"
FIRST_RENTED = 10  # AWS keeps the first addresses of a subnet for itself.
PUBLIC_SUBNET = "198.51.100"
OUTSIDE_ADDRESS = "192.0.2.1"  # Address of the provider's API, of the arbiter, and of the clients.
FLOATING_IPS = ("203.0.113.10", "203.0.113.20")
FLOATING_IPV6 = "2001:db8:ffff::/64"
CLIENT = "client"  # `crm lab run` takes it in place of a node.
POWER_PORT = 6230
MESSAGING_PORT = 5410
ARBITER_PORT = 5413
GATEWAY_PORT = 5412
MAX_NODES = 32
MAX_REMOTES = 200
_NAME = re.compile(r"[a-z][a-z0-9-]{0,15}")


class Isolation(StrEnum):
    MACHINE = "machine"
    PROCESS = "process"


class TieBreaker(StrEnum):
    NONE = "none"
    PING = "ping"
    QDISK = "qdisk"
    ARBITER = "arbiter"


class ProviderName(StrEnum):
    HETZNER = "hetzner"
    AWS = "aws"


def ports_needed(nodes: int) -> int:
    """Return how many ports a lab of this size needs from its base port upwards, with process isolation."""
    return 2 + 2 * MAX_NODES + 1 + nodes * nodes + nodes


class LabError(Exception):
    """Raised for a problem with a lab that the user can fix. The text says how."""


@dataclass(frozen=True, slots=True)
class Timers:
    """Timers of the failure detection on the lab's nodes, in milliseconds."""

    keepalive_ms: int = 200
    warntime_ms: int = 500
    deadtime_ms: int = 1000
    initdead_ms: int = 3000


@dataclass(frozen=True, slots=True)
class Lab:
    """Description of a lab. With process isolation, all addresses are loopback ports from `base_port` upwards."""

    name: str
    folder: Path
    nodes: tuple[str, ...]
    isolation: Isolation
    rootless: bool
    tie_breaker: TieBreaker
    timers: Timers = Timers()
    base_port: int = 0
    no_fencing: bool = False
    watchdog_ms: int = 0
    """Timeout of the nodes' watchdogs in milliseconds; 0: no watchdogs."""
    systemd: bool = False
    """True if process 1 of the nodes is systemd."""
    docker: bool = False
    """True if each node has its own Docker engine."""
    agents: tuple[str, ...] = ()
    """Folders with agents as PROVIDER/TYPE. The nodes search them first."""
    gateways: bool = False
    """True if the nodes run vigil-gateway."""
    console_base_port: int = 0
    """Port on 127.0.0.1 for the web console of the first node. Those of the other nodes follow. 0: no consoles."""
    remotes: tuple[str, ...] = ()
    """Machines that are no members. They run `vigil-remote`."""
    forgetting_disks: bool = False
    """True if a power cut loses what a node has not synced."""
    second_link: bool = False
    """True if heartbeats also use the network of the power switch."""
    provider: ProviderName | None = None
    """The provider whose mock controls the network and the power."""
    python: str = sys.executable
    """The interpreter of the installation of Vigil that the nodes run. It can have another release than the lab."""

    @property
    def machines(self) -> tuple[str, ...]:
        return self.nodes + self.remotes

    @property
    def keeper_socket(self) -> Path:
        return self.folder / "keeper.sock"

    @property
    def keeper_pid(self) -> Path:
        return self.folder / "keeper.pid"

    @property
    def keys(self) -> Path:
        return self.folder / "keys"

    @property
    def quorum_disk(self) -> Path:
        return self.folder / "qdisk"

    @property
    def arbiter_folder(self) -> Path:
        return self.folder / "arbiter"

    def node_folder(self, node: str) -> Path:
        return self.folder / node

    def run_dir(self, node: str) -> Path:
        return self.folder / node / "run"

    def state_dir(self, node: str) -> Path:
        return self.folder / node / "state"

    def config(self, node: str) -> Path:
        return self.folder / node / "vigil.toml"

    def credentials(self, remote: str) -> Path:
        return self.folder / remote / "remote.pem"

    def disk(self, node: str) -> Path:
        return self.folder / node / "disk"

    def disk_mark(self, node: str) -> Path:
        """Return the file which says that the node was given a disk."""
        return self.folder / node / "has-disk"

    def find_disk(self, node: str) -> Path | None:
        """Return the image from which a node boots; None if it was made without one. Raise LabError if it is gone.

        Without its image, the node would run on the host's root, and its programs would change the host's files.
        """
        if self.disk(node).is_file():
            return self.disk(node)
        if node in self.nodes and (self.systemd or self.forgetting_disks or self.disk_mark(node).exists()):
            raise LabError(f"{node} cannot boot: its disk {self.disk(node)} is missing. Put it back, or make a new lab")
        return None

    @property
    def shared(self) -> Path:
        return self.folder / "shared"

    @property
    def provider_credential(self) -> Path:
        return self.folder / "credential"

    def watchdog(self, node: str) -> Path:
        return self.folder / node / "watchdog"

    def log(self, node: str) -> Path:
        return self.folder / node / "node.log"

    def number(self, node: str) -> int:
        """Return the number of a machine, which determines its address. The first node has 1.

        The numbers of remote machines follow the highest possible number of a node. The number of the virtual address
        is left out.
        """
        if node in self.nodes:
            return self.nodes.index(node) + 1
        number = MAX_NODES + 1 + self.remotes.index(node)
        return number if number < int(VIRTUAL_IP.rpartition(".")[2]) else number + 1

    def address(self, node: str) -> str:
        number = self.number(node) + (FIRST_RENTED if self.provider else 0)
        return f"{SUBNET}.{number}" if self.isolation is Isolation.MACHINE else "127.0.0.1"

    def public_address(self, node: str) -> str:
        return f"{PUBLIC_SUBNET}.{FIRST_RENTED + self.number(node)}"

    @property
    def power_address(self) -> str:
        if self.provider:
            return OUTSIDE_ADDRESS
        return POWER_ADDRESS if self.isolation is Isolation.MACHINE else "127.0.0.1"

    # With process isolation, the ports are in blocks from base_port.

    def power_port(self) -> int:
        return POWER_PORT if self.isolation is Isolation.MACHINE else self.base_port

    def service_port(self) -> int:
        """Return the port of the demo's web server."""
        return 80 if self.isolation is Isolation.MACHINE else self.base_port + 1

    def ping_port(self, node: str) -> int:
        """Return the port at which this node pings the tie-breaker. Connections are reset while the node is cut off."""
        return self.base_port + 2 + self.number(node)

    def arbiter_port(self) -> int:
        """Return the arbiter's port.

        The arbiter is on the network of the power switch, which partitions do not cut. So both sides reach it, and it
        must choose.
        """
        return ARBITER_PORT if self.isolation is Isolation.MACHINE else self.base_port + 2

    def listen_port(self, node: str) -> int:
        return self.base_port + 2 + MAX_NODES + self.number(node)

    def relay_port(self, sender: str, receiver: str) -> int:
        """Return the port at which `sender` reaches `receiver` through the keeper."""
        first = self.base_port + 2 + 2 * MAX_NODES + 1
        return first + (self.number(sender) - 1) * len(self.nodes) + self.number(receiver) - 1

    def gateway_port(self, node: str) -> int:
        """Return the port of the network API on this node."""
        if self.isolation is Isolation.MACHINE:
            return GATEWAY_PORT
        return self.base_port + 2 + 2 * MAX_NODES + len(self.nodes) ** 2 + self.number(node)

    def console_port(self, node: str) -> int:
        return self.console_base_port + self.number(node) - 1

    def console_socket(self, node: str) -> Path:
        return self.run_dir(node) / "console.sock"

    def console_url(self, node: str) -> str:
        """Return the address of a node's web console for a browser on this machine. Empty without a console."""
        return f"http://127.0.0.1:{self.console_port(node)}" if self.console_base_port and node in self.nodes else ""

    @property
    def service_address(self) -> str:
        if self.provider:
            return FLOATING_IPS[0]
        return VIRTUAL_IP if self.isolation is Isolation.MACHINE else "127.0.0.1"

    def environment(self, node: str) -> dict[str, str]:
        """Return the environment variables of all programs on the node."""
        found = {
            "VIGIL_RUN_DIR": str(self.run_dir(node)),
            "VIGIL_HOST": "",  # The user may have set it for a real cluster.
            "VIGIL_CONFIG": str(self.config(node)),
            "VIGIL_LAB_SHARED": str(self.shared),
        }
        if self.provider:  # The host's proxy cannot be reached from a node.
            found["no_proxy"] = found["NO_PROXY"] = "*"
        if self.agents:
            inherited = [part for part in os.environ.get("VIGIL_OCF_PATH", "").split(":") if part]
            found["VIGIL_OCF_PATH"] = ":".join(dict.fromkeys((*self.agents, *inherited)))
        return found

    def save(self) -> None:
        data = dataclasses.asdict(self) | {"folder": str(self.folder)}
        path = self.folder / "lab.json"
        temporary = path.with_suffix(".new")
        temporary.write_text(json.dumps(data, indent=2) + "\n", encoding="utf-8")
        temporary.replace(path)


def home() -> Path:
    """Return the folder of this user's labs: VIGIL_LAB_HOME, or vigil/lab in the XDG state folder."""
    chosen = os.environ.get("VIGIL_LAB_HOME")
    if chosen:
        return Path(chosen)
    state = os.environ.get("XDG_STATE_HOME") or str(Path.home() / ".local" / "state")
    return Path(state) / "vigil" / "lab"


def check_name(name: str) -> None:
    """Raise LabError unless `name` can be the name of a lab and of a host."""
    if not _NAME.fullmatch(name):
        raise LabError(f"a lab's name is 1 to 16 of a-z, 0-9 and '-', beginning with a letter; got {name!r}")


def check_paths(lab: Lab) -> None:
    """Raise LabError if the path of a socket would be too long."""
    longest = max(len(str(lab.run_dir(node) / "messaging.sock")) for node in lab.machines)
    if longest > SOCKET_PATH_LIMIT:
        raise LabError(
            f"{lab.folder} is too long a path for Unix sockets (they would have {longest} bytes, "
            f"{SOCKET_PATH_LIMIT} are "
            "possible): set VIGIL_LAB_HOME to a shorter folder"
        )


def load(name: str) -> Lab:
    """Return the lab with that name. Raise LabError if there is none, or if its description is damaged."""
    check_name(name)
    path = home() / name / "lab.json"
    try:
        data = json.loads(path.read_text(encoding="utf-8"))
    except FileNotFoundError:
        raise LabError(f"there is no lab named {name!r} (crm lab list shows those there are)") from None
    except ValueError as error:
        raise LabError(f"{path} is damaged ({error}); crm lab down --name {name} removes the lab") from None
    try:
        return Lab(
            name=data["name"],
            folder=Path(data["folder"]),
            nodes=tuple(data["nodes"]),
            isolation=Isolation(data["isolation"]),
            rootless=bool(data["rootless"]),
            tie_breaker=TieBreaker(data["tie_breaker"]),
            timers=Timers(**data["timers"]),
            base_port=int(data["base_port"]),
            no_fencing=bool(data["no_fencing"]),
            watchdog_ms=int(data.get("watchdog_ms", 0)),
            systemd=bool(data.get("systemd")),
            docker=bool(data.get("docker")),
            agents=tuple(data.get("agents", ())),
            gateways=bool(data.get("gateways")),
            console_base_port=int(data.get("console_base_port", 0)),
            remotes=tuple(data.get("remotes", ())),
            forgetting_disks=bool(data.get("forgetting_disks")),
            second_link=bool(data.get("second_link")),
            provider=ProviderName(data["provider"]) if data.get("provider") else None,
            python=str(data.get("python", sys.executable)),
        )
    except (KeyError, TypeError, ValueError) as error:
        raise LabError(f"{path} is damaged ({error!r}); crm lab down --name {name} removes the lab") from None


def names() -> list[str]:
    """Return the names of the existing labs, sorted."""
    folder = home()
    return sorted(entry.name for entry in folder.iterdir() if (entry / "lab.json").exists()) if folder.is_dir() else []

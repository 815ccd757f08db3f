"""The values that `crm.workflows.protect.data` and the nodes exchange, and their rules. This module does no I/O."""

import ipaddress
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from itertools import permutations
from pathlib import Path, PurePosixPath
from typing import Any, Final

from agents.common.foreign_text import command_line
from agents.common.formats.step_values import UNIT_NAME, known
from agents.common.known_agents import resource_of

HOME: Final = "/var/lib/vigil-volumes"
"""Has the records, and the files that serve as disks."""
ARRIVALS: Final = Path("/run/vigil-volumes/arrivals")
"""Has a file for each volume whose copy has not been judged since DRBD has started (`lineage`)."""
COMPOSE_HOME: Final = "/var/lib/vigil-compose"
COMPOSE_UNIT: Final = "compose-project-"
"""The folder and the beginning of the units of `agents.services.compose`."""
MIB: Final = 1 << 20
NAME: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}")
DEVICE: Final = re.compile(r"/dev/[A-Za-z0-9_.:+=@/-]+")
KEY: Final = re.compile(r"[A-Za-z0-9+/]{43}=")
"""A key of WireGuard."""
FIRST_PORT: Final = 7789
_INNER: Final = ipaddress.IPv4Address("169.254.77.0")
"""The tunnels' addresses follow this one. They are link-local, so no site routes them, and no cloud uses them."""
_NEWER: Final = ("is_tunnelled", "trusted", "is_udp", "peer_key", "names")
"""A node of 0.6.0 refuses an order with one of these fields."""
_SYSTEM: Final = ("/bin", "/boot", "/dev", "/lib", "/proc", "/run", "/sbin", "/sys", HOME)
_PROGRAMS: Final = ("/opt/vigil", "/usr/bin", "/usr/lib", "/usr/lib64", "/usr/libexec", "/usr/sbin")
_NODE: Final = ("/etc/corosync", "/etc/tmpfiles.d", "/root/.ssh", "/var/lib/drbd", "/var/lib/rpm", "/var/lib/systemd")
_CLUSTER: Final = ("/etc/drbd.d", "/etc/ssh", "/etc/systemd", "/etc/vigil", "/var/lib/dpkg", "/var/lib/vigil")
_SHARED: Final = ("/root", "/tmp", "/var/log", "/var/tmp")
"""A folder in these may move, but not the whole."""


class Room(StrEnum):
    """The kinds of disks below DRBD."""

    DEVICE = "device"
    LVM = "lvm"
    FILE = "file"


@dataclass(frozen=True, slots=True)
class Volume:
    """One node's part of a volume. `place`: the device, the volume group, or "" for a file."""

    name: str
    id: str
    """Eight random hex digits. They tell its disks from those of an earlier volume with this name."""
    minor: int
    port: int
    addresses: Mapping[str, str]
    """The address of each of the two nodes."""
    room: str
    place: str
    size_bytes: int
    first: str = ""
    """The node with DRBD 9's id 0, if that is not the first by name. DRBD keeps a node's id on its disk."""
    is_tunnelled: bool = False
    """`addresses` and the UDP port `port` are those of a tunnel, and DRBD uses `inner_addresses`."""
    trusted: str = ""
    """The network that the user has named instead of a tunnel. A volume of 0.6.0 has neither."""

    def __post_init__(self) -> None:
        # All of them become words in the settings of DRBD and systemd.
        place = {Room.DEVICE: DEVICE.pattern, Room.LVM: r"[\w+][\w.+-]*", Room.FILE: ""}[Room(self.room)]
        _expect(all(map(NAME.fullmatch, (self.name, *self.addresses))), "names of letters, digits and _.-")
        _expect(re.fullmatch("[0-9a-f]{8}", self.id), "an id of eight hex digits")
        _expect(re.fullmatch(place, self.place), f"another place than {self.place!r}")
        _expect(all(type(each) is int and each >= 0 for each in (self.minor, self.port, self.size_bytes)), "numbers")
        _expect(len({ipaddress.ip_address(each) for each in self.addresses.values()}) == 2, "two addresses")
        _expect(self.first in ("", *self.addresses), "one of the two nodes as the first")
        _expect(not self.trusted or str(ipaddress.ip_network(self.trusted)) == self.trusted, "a network")

    @property
    def way(self) -> str:
        """Its word for the meta-attribute `volume-way`. "": clear text, although nobody has chosen that."""
        return "tunnel" if self.is_tunnelled else "trusted" if self.trusted else ""

    @property
    def interface(self) -> str:
        return f"vigil{self.minor}"

    @property
    def inner_addresses(self) -> dict[str, str]:
        first = _INNER + 2 * (self.port - FIRST_PORT) + 1
        return {node: str(first + number) for node, number in self.node_ids.items()}

    @property
    def drbd_addresses(self) -> Mapping[str, str]:
        return self.inner_addresses if self.is_tunnelled else self.addresses

    @property
    def node_ids(self) -> dict[str, int]:
        ordered = sorted(self.addresses, key=lambda node: (node != self.first, node))
        return {node: number for number, node in enumerate(ordered)}

    def with_nodes(self, addresses: Mapping[str, str], survivor: str) -> Volume:
        """Return the volume for a new pair. The survivor keeps its id, and its new peer inherits the other one."""
        (successor,) = (each for each in addresses if each != survivor)
        first = survivor if self.node_ids[survivor] == 0 else successor
        return replace(self, addresses=addresses, first="" if first == min(addresses) else first)

    def renamed(self, old: str, new: str) -> Volume:
        """Return the volume after a node has got another name. It keeps its id and its addresses."""
        addresses = {new if node == old else node: each for node, each in self.addresses.items()}
        return self.with_nodes(addresses, next(node for node in self.addresses if node != old))

    def with_way_of(self, other: Volume) -> Volume:
        return replace(self, is_tunnelled=other.is_tunnelled, trusted=other.trusted)

    @property
    def resource(self) -> str:
        return resource_of(self.name)

    @property
    def device(self) -> str:
        return f"/dev/drbd{self.minor}"

    @property
    def store(self) -> str:
        """The device or file that has the blocks."""
        if self.room == Room.DEVICE:
            return self.place
        own = f"{self.resource}-{self.id}"
        return f"/dev/{self.place}/{own}" if self.room == Room.LVM else f"{HOME}/{own}.img"

    @property
    def disk(self) -> str:
        """The device below DRBD. The number of a loop device can change with a boot, so it gets a link."""
        return f"/dev/{self.resource}.loop" if self.room == Room.FILE else self.store

    @property
    def discard(self) -> str:
        """The command that frees the room of a volume that is no longer used."""
        if self.room == Room.DEVICE:
            return clearing(self.place)
        return f"{'lvremove' if self.room == Room.LVM else 'rm'} {self.store}"


@dataclass(frozen=True, slots=True)
class Order:
    """The parameters of a step. `addresses`: where to listen or to connect. `device`: one that the user has named.

    `anew`: look for a new disk, although the node may have one. `is_udp`: try that protocol instead of TCP.
    `peer_key`: the public key of the tunnel's other end. `names`: the former and the new name of the peer.
    """

    name: str
    folders: Sequence[str] = ()
    units: Sequence[str] = ()
    device: str = ""
    addresses: Sequence[str] = ()
    port: int = 0
    volume: Volume | None = None
    size_bytes: int = 0
    anew: bool = False
    is_udp: bool = False
    peer_key: str = ""
    names: Sequence[str] = ()

    def __post_init__(self) -> None:
        _expect(NAME.fullmatch(self.name), f"a name such as shop, not {self.name!r}")
        _expect(all(map(UNIT_NAME.fullmatch, self.units)), "names of units")
        _expect(not self.device or DEVICE.fullmatch(self.device), "a device such as /dev/sdb")
        _expect(self.volume is None or self.volume.name == self.name, "one name")
        _expect(type(self.port) is int and 0 <= self.port < 1 << 16, "a port")
        _expect(type(self.size_bytes) is int and self.size_bytes >= 0, "a size")
        _expect(not self.peer_key or KEY.fullmatch(self.peer_key), "a public key of WireGuard")
        _expect(len(self.names) in (0, 2) and all(map(NAME.fullmatch, self.names)), "two names of a node")
        for each in self.addresses:
            ipaddress.ip_address(each)
        for mistake in mistakes(self.folders):
            raise ValueError(mistake)

    @property
    def is_for_compose(self) -> bool:
        """Whether Docker's containers use the folders. They know owners only by number, so no id may be mapped."""
        return any(each.startswith(COMPOSE_UNIT) for each in self.units)

    def text(self) -> str:
        def without_unused(fields: list[tuple[str, Any]]) -> dict[str, Any]:
            return {name: value for name, value in fields if value or name not in _NEWER}

        return json.dumps(asdict(self, dict_factory=without_unused))

    @classmethod
    def of(cls, text: str) -> Order:
        """Raise ValueError unless the text is a valid order."""
        try:
            given = json.loads(text)
            return cls(**{**given, "volume": given.get("volume") and Volume(**given["volume"])})
        except (TypeError, AttributeError) as error:
            raise ValueError(f"expected an order for a volume: {error}") from None


@dataclass(frozen=True, slots=True)
class Folder:
    """A folder on one node. `users` and `groups` own something in it."""

    exists: bool = False
    entries: int = 0
    size_bytes: int = 0
    users: Sequence[str] = ()
    groups: Sequence[str] = ()
    problem: str = ""
    disk: int = 0
    """Identifies the file system of its parent, which has `free_bytes`."""
    free_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Link:
    """An address of a node, with its prefix. `routed`: its interface has a default route."""

    address: str
    routed: bool = False
    named: bool = False
    """The name of the node resolves to it."""
    number: int | None = None
    """That of the cluster's link which uses it."""


@dataclass(frozen=True, slots=True)
class Host:
    """The result of an inspection. `problems` prevent any volume; the others only their kind of room."""

    hostname: str
    problems: Sequence[str] = ()
    drbd: int = 8
    """The major version of the module."""
    untested: str = ""
    """Why nobody knows whether DRBD's handlers work."""
    folders: Mapping[str, Folder] = frozendict()
    users: Mapping[str, int] = frozendict()
    groups: Mapping[str, int] = frozendict()
    maps_ids: bool = True
    links: Sequence[Link] = ()
    minors: Sequence[int] = ()
    ports: Sequence[int] = ()
    """Those that are taken."""
    volume_groups: Mapping[str, int] = frozendict()
    """The free bytes of each."""
    passed_over: Mapping[str, str] = frozendict()
    """Why each other volume group cannot be used."""
    file_bytes: int = 0
    file_problem: str = ""
    device: str = ""
    """The name of the user's device that lasts over a boot."""
    device_bytes: int = 0
    device_problem: str = ""
    volume: Volume | None = None
    """What an earlier call has begun."""
    guarded: bool = False
    """The service needs the volume, so it may have the only current data."""
    no_tunnel: str = ""
    """Why it cannot have a tunnel."""
    has_tunnel: bool = False
    is_older: bool = False
    """It runs 0.6.0, which knows neither tunnels nor trusted networks."""

    @classmethod
    def of(cls, answer: Mapping[str, Any]) -> Host:
        parts = {
            "folders": {path: known(Folder, each) for path, each in answer["folders"].items()},
            "links": [known(Link, each) for each in answer["links"]],
            "volume": answer["volume"] and known(Volume, answer["volume"]),
            "is_older": "no_tunnel" not in answer,
        }
        found: Host = known(cls, {**answer, **parts})
        return found


@dataclass(frozen=True, slots=True)
class Gauge:
    """A volume on one node at present. A size is 0 if that part is not there."""

    volume: Volume | None = None
    events: str = ""
    """The output of `drbdsetup events2`."""
    disk_bytes: int = 0
    device_bytes: int = 0
    """What DRBD offers to the file system."""
    spare_bytes: int = 0
    """The free room in the volume group, or beside the file."""
    used_bytes: int = 0
    free_bytes: int = 0
    is_damaged: bool = False
    """ext4 has errors. Only the primary knows that."""
    has_failed_check: bool = False
    """This node's last attempt to mount the volume has ended with errors that need a person."""
    has_lost_file: bool = False
    """Only the loop device still has the disk's file."""
    bypasses_tunnel: bool = False

    @classmethod
    def of(cls, answer: Mapping[str, Any]) -> Gauge:
        found: Gauge = known(cls, {**answer, "volume": answer["volume"] and known(Volume, answer["volume"])})
        return found


@dataclass(frozen=True, slots=True)
class Progress:
    """The state of a job. `doing` is a verb such as "copied"."""

    doing: str = ""
    done_bytes: int = 0
    ended: bool = False
    error: str = ""
    token: str = ""
    """Tells a job from a later one of another client."""


def with_metadata(device_bytes: int) -> int:
    """Return a size of a disk that is enough for so large a DRBD device. DRBD needs one bit for each 4 KiB."""
    return device_bytes + device_bytes // 32_000 + MIB


def clearing(device: str) -> str:
    zeroing = ("dd", "if=/dev/zero", f"of={device}", "bs=1M", "count=1", "conv=fsync")
    return " && ".join(map(command_line, (("wipefs", "-a", device), zeroing)))


def overlap(one: str, other: str) -> bool:
    return PurePosixPath(one).is_relative_to(other) or PurePosixPath(other).is_relative_to(one)


def mistakes(folders: Sequence[str]) -> Iterator[str]:
    """Yield why these folders cannot be on a volume, on any machine."""
    for each in folders:
        path = PurePosixPath(each)
        if path.root != "/" or str(path) != each or ".." in path.parts:
            yield f"--data is {each!r}; expected an absolute path such as /var/lib/shop"
        elif not each.isprintable() or "\\" in each or each != each.strip():
            yield f"--data is {each!r}; expected a path without backslashes, control characters or a blank at its end"
        elif any(overlap(each, own) for own in (*_SYSTEM, *_PROGRAMS, *_NODE, *_CLUSTER)) or each in _SHARED:
            yield f"each node needs its own {each}; expected the folder of an application"
    for inner, outer in permutations(folders, 2):
        if outer.startswith("/") and PurePosixPath(inner).is_relative_to(outer):
            yield f"{inner} is part of {outer}; expected only the outer folder"


def _expect(holds: object, what: str) -> None:
    if not holds:
        raise ValueError(f"expected {what}")

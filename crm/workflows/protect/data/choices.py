"""Judges the answers of two nodes, and chooses the source, the room and the link of a volume. It does no I/O."""

import ipaddress
import itertools
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

from agents.common.net.trusted import contains
from agents.storage.drbd.facts import FIRST_PORT, HOME, MIB, Host, Room, Volume
from crm.admin.verbs.replicas.replication import size_text

Hosts = Mapping[str, Host]
GROWTH: Final = 3
"""By default, a volume is so many times as large as its data."""
DEFAULT_BYTES: Final = 1024 * MIB
RESERVE_BYTES: Final = 512 * MIB
"""A file leaves so much of its disk free."""
FIRST_MINOR: Final = 100
"""People number their own devices from 0."""
_EXTENT: Final = 4 * MIB


def unfit(hosts: Hosts) -> Iterator[str]:
    """Yield why the nodes cannot have any volume."""
    for node, host in hosts.items():
        yield from (f"{node}: {text}" for text in host.problems)
        yield from (f"{node}: {each.problem}" for each in host.folders.values() if each.problem)
        if host.hostname != node and not host.problems:
            yield (
                f"{node}: its host name is {host.hostname}, and DRBD's handlers need the name of the node; "
                f"there:  hostnamectl set-hostname {node}"
            )
    if len({each.drbd for each in hosts.values()}) > 1 and not any(each.problems for each in hosts.values()):
        versions = " and ".join(f"{node} has DRBD {each.drbd}" for node, each in hosts.items())
        yield f"{versions}; expected the same version"


def source(hosts: Hosts, running: Sequence[str], named: str) -> tuple[str, str]:
    """Return the node whose folders count, or else why none can be chosen."""
    if len(running) > 1:
        return "", f"it runs on {' and '.join(running)}; stop it on the node whose data do not count"
    if running and running[0] not in hosts:
        return "", f"it runs on {running[0]}, which gets no copy; expected --node {running[0]}"
    if running and named not in ("", running[0]):
        return "", f"it runs on {running[0]}, so the data of {named} are not its own; stop it, or omit --source"
    filled = [node for node, host in hosts.items() if any(each.entries for each in host.folders.values())]
    if not (running or named) and len(filled) > 1:
        return "", f"it does not run, and {' and '.join(filled)} have data; choose whose count with --source NODE"
    return next(filter(None, (*running, named, *filled, *hosts))), ""


def data_bytes(host: Host) -> int:
    return sum(each.size_bytes for each in host.folders.values())


def of_data(hosts: Hosts, home: str) -> Iterator[str]:
    """Yield why the folders of the source cannot serve on both nodes."""
    own = hosts[home]
    yield from (f"{home}: {path} does not exist" for path, each in own.folders.items() if not each.exists)
    for node, host in hosts.items():
        for kind, here, there, names in (
            ("user", own.users, host.users, {name for each in own.folders.values() for name in each.users}),
            ("group", own.groups, host.groups, {name for each in own.folders.values() for name in each.groups}),
        ):
            for name in sorted(names & here.keys()):  # A directory service may not list its accounts.
                if name not in there:
                    yield f"{node}: it lacks the {kind} {name}, which owns some of the data; create it there"
                elif there[name] != here[name] and not host.maps_ids:
                    yield f"{node}: the {kind} {name} has another id than on {home}; that needs Linux 5.12"


def with_margin(data_bytes: int) -> int:
    """ext4 and DRBD need their share, and rsync a second copy of the file that it renews."""
    return data_bytes * 5 // 4


def sizes(asked_bytes: int, data_bytes: int) -> tuple[int, int]:
    """Return the size of a new volume, and the least that would do."""
    return rounded(asked_bytes or max(GROWTH * data_bytes, DEFAULT_BYTES)), rounded(with_margin(data_bytes) + 64 * MIB)


def reserve(kind: str) -> int:
    return RESERVE_BYTES if kind == Room.FILE else 0


def room(host: Host, wanted: int, least: int, foreign: Collection[str]) -> tuple[Room, str, int] | str:
    """Return kind, place and size of a node's disk, or why it has none. `foreign`: volume groups of resources."""
    if host.device_problem:
        return host.device_problem
    size = host.device_bytes or wanted
    if size < least:
        return f"the volume would have {size_text(size)}, and the data need {size_text(least)}"
    if host.device:
        return Room.DEVICE, host.device, size
    groups = {name: free for name, free in host.volume_groups.items() if name not in foreign and free >= size}
    if groups:
        return Room.LVM, max(groups, key=lambda name: groups[name]), size
    if not host.file_problem and host.file_bytes >= size + RESERVE_BYTES:
        return Room.FILE, "", size
    why = host.file_problem or f"{HOME} can spare {size_text(max(host.file_bytes - RESERVE_BYTES, 0))}"
    smaller = (
        f", or a --data-size of at least {least // MIB}M" if size > rounded(least) and not host.file_problem else ""
    )
    others = "".join(f" ({each})" for each in passed_over(host, foreign))
    lack = f"no volume group has {size_text(size)} free{others}, and {why}"
    return f"{lack}; expected more room, --data-device DEVICE{smaller}"


def passed_over(host: Host, foreign: Collection[str]) -> list[str]:
    """Return why a node's volume groups are not used, whatever room they have. `foreign`: those of the cluster."""
    managed = {name: "is a resource of the cluster" for name in host.volume_groups if name in foreign}
    return [f"the volume group {name} {why}" for name, why in sorted({**host.passed_over, **managed}.items())]


def links(hosts: Hosts, floating: Collection[str], trusted: str = "") -> list[dict[str, str]]:
    """Return the pairs of addresses that may carry the replication, the most direct one first.

    Public addresses come last. A network without a gateway and without clients is likely a cable between the two.
    `floating`: the cluster's addresses. `trusted`: the only network that may be used.
    """
    ranked = []
    for pair in itertools.product(*(each.links for each in hosts.values())):
        one, other = (ipaddress.ip_interface(each.address) for each in pair)
        link = dict(zip(hosts, (str(one.ip), str(other.ip)), strict=True))
        if one.version != other.version or one.ip == other.ip or not set(link.values()).isdisjoint(floating):
            continue
        # The ends of a user's own tunnel often have a /32, and only the cluster's link tells that they belong together.
        is_shared = one.network == other.network or (pair[0].number is not None and pair[0].number == pair[1].number)
        is_named = all(each.named for each in pair)
        has_clients = any(ipaddress.ip_address(each) in one.network for each in floating)
        if all(contains(trusted, each) for each in link.values()) if trusted else is_shared or is_named:
            is_routed = any(each.routed for each in pair)
            ranked.append(((is_public(link), not is_shared, is_routed, has_clients, is_named, one.version), link))
    return [link for _, link in sorted(ranked, key=lambda each: (each[0], *each[1].values()))]


def is_public(link: Mapping[str, str]) -> bool:
    return any(ipaddress.ip_address(each).is_global for each in link.values())


def numbers(hosts: Hosts) -> tuple[int, int]:
    """Return a minor number and a port that are free on both nodes."""
    minors = {number for each in hosts.values() for number in each.minors}
    ports = {number for each in hosts.values() for number in each.ports}
    return (
        next(each for each in itertools.count(FIRST_MINOR) if each not in minors),
        next(each for each in itertools.count(FIRST_PORT) if each not in ports),
    )


def described(volume: Volume) -> str:
    size = size_text(volume.size_bytes)
    if volume.room == Room.DEVICE:
        return f"the device {volume.place} ({size})"
    return f"{size} of the volume group {volume.place}" if volume.room == Room.LVM else f"a file of {size} in {HOME}"


def rounded(size: int) -> int:
    return -(-size // _EXTENT) * _EXTENT

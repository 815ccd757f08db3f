"""Announces that an IP address has moved to this machine, and finds out whether another machine uses an address.

Theory of operation. The module runs as a program with only the standard library (`python3 -I -S garp.py ...`), so that
it starts in milliseconds, even on a machine without this package:

    garp.py announce NIC ADDRESS COUNT INTERVAL_MS    gratuitous ARP (RFC 5227 3) or unsolicited neighbour
                                                      advertisement (RFC 4861 7.2.6)
    garp.py probe NIC ADDRESS PATIENCE_MS             ARP probe (RFC 5227 2.1.1); prints the owner and ends
                                                      with 1 if there is one

An announcement is sent as request and as reply, because some equipment learns only from one of them.
"""

import contextlib
import fcntl
import socket
import struct
import sys
import time
from collections.abc import Iterator
from typing import Final

ETHERTYPE_ARP: Final = 0x0806
_SIOCGIFHWADDR: Final = 0x8927
_BROADCAST: Final = b"\xff" * 6
_NOBODY: Final = bytes(6)
_REQUEST: Final = 1
_REPLY: Final = 2
_ALL_NODES: Final = "ff02::1"
_ROUTER, _OVERRIDE = 0x80000000, 0x20000000
_FORWARDS: Final = "/proc/sys/net/ipv6/conf/{}/forwarding"
_GET_ADDRESSES, _NEW_ADDRESS = 22, 20
_REQUEST_DUMP: Final = 0x301
_LOCAL, _ADDRESS = 2, 1
_NOT_YET: Final = 0x48
"""Flags of an IPv6 address that duplicate address detection is still checking, or has rejected."""
EXPECTED_MS: Final = 5000
"""Maximum time in milliseconds until the interface has the address. Duplicate address detection takes a second or two.
"""
_LOOK_MS: Final = 2


def hardware_address(nic: str) -> bytes:
    """Return the interface's MAC address. Raise OSError if there is no such interface."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        answer = fcntl.ioctl(probe.fileno(), _SIOCGIFHWADDR, struct.pack("256s", nic.encode()[:15]))
    return answer[18:24]


def arp_packet(operation: int, mac: bytes, sender_ip: bytes, target_mac: bytes, target_ip: bytes) -> bytes:
    """Build a broadcast Ethernet frame with an ARP packet for IPv4."""
    header = _BROADCAST + mac + struct.pack("!H", ETHERTYPE_ARP)
    return header + struct.pack("!HHBBH", 1, 0x0800, 6, 4, operation) + mac + sender_ip + target_mac + target_ip


def advertisement(address: bytes, mac: bytes, router: bool = False) -> bytes:
    """Build an unsolicited neighbour advertisement with the override flag. The kernel fills in the checksum.

    Without the router flag, neighbours remove the address from their default routers (RFC 4861 7.2.5).
    """
    flags = _OVERRIDE | (_ROUTER if router else 0)
    return struct.pack("!BBHI", 136, 0, 0, flags) + address + struct.pack("!BB", 2, 1) + mac


def forwards(nic: str) -> bool:
    """Return whether this machine is an IPv6 router on the interface."""
    try:
        with open(_FORWARDS.format(nic), "rb") as setting:  # noqa: PTH123 - pathlib costs more than the rest of the start
            return setting.read().strip() != b"0"
    except OSError:
        return False


def announce_ipv4(nic: str, address: str) -> None:
    """Announce an address, or several with commas. They share a socket, because the kernel is slow to close one."""
    mac = hardware_address(nic)
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as raw:
        raw.bind((nic, ETHERTYPE_ARP))
        for each in address.split(","):
            ip = socket.inet_pton(socket.AF_INET, each)
            raw.send(arp_packet(_REQUEST, mac, ip, _BROADCAST, ip))
            raw.send(arp_packet(_REPLY, mac, ip, _BROADCAST, ip))


def announce_ipv6(nic: str, address: str) -> None:
    """Announce an address, or several with commas."""
    mac, router, index = hardware_address(nic), forwards(nic), socket.if_nametoindex(nic)
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as raw:
        raw.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        raw.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, index)
        for each in address.split(","):
            with contextlib.suppress(OSError):  # This sets the right source address, if the kernel has it ready.
                raw.bind((each, 0, 0, index))
            raw.sendto(advertisement(socket.inet_pton(socket.AF_INET6, each), mac, router), (_ALL_NODES, 0, 0, index))


def announce(nic: str, address: str, count: int, interval_ms: int) -> None:
    """Announce the address `count` times. Stop earlier if the address leaves this machine.

    Start this before adding the address. Then the first announcement is sent as soon as the address is there, without
    waiting for the start of Python. Raise OSError if the interface or the permission is missing.
    """
    send = announce_ipv6 if ":" in address else announce_ipv4
    for _ in range(EXPECTED_MS // _LOOK_MS):
        if is_here(nic, address):
            break
        time.sleep(_LOOK_MS / 1000)
    else:
        return
    for left in range(count, 0, -1):
        send(nic, address)
        if left > 1:
            time.sleep(interval_ms / 1000)
            if not is_here(nic, address):
                return


def is_here(nic: str, address: str) -> bool:
    """Return whether the interface has the address, or all of a list with commas, ready for use.

    The answer comes from the kernel's list (rtnetlink(7)). Binding a socket would prove nothing: `ip_nonlocal_bind`
    allows every address, and a link-local one exists on each link.
    """
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    index = socket.if_nametoindex(nic)
    return {(index, socket.inet_pton(family, each)) for each in address.split(",")} <= set(ready_addresses(family))


def ready_addresses(family: int) -> list[tuple[int, bytes]]:
    """Return the usable addresses of a family, each after the index of its interface."""
    return [(index, packed) for index, packed, is_ready in listed_addresses(family) if is_ready]


def listed_addresses(family: int, containing: bytes = b"") -> Iterator[tuple[int, bytes, bool]]:
    """Yield each address of a family, between the index of its interface and whether it is usable.

    Entries without the bytes `containing` are skipped, which saves time on a machine with many addresses.
    """
    for head, address in address_entries(family, containing):
        flags, index = struct.unpack("=2xBxI", head)
        yield index, address, not flags & _NOT_YET


def address_entries(family: int, containing: bytes = b"") -> Iterator[tuple[bytes, bytes]]:
    """Yield each address after its `struct ifaddrmsg`, which has its prefix length, flags, scope and interface."""
    request = struct.pack("=IHHIIBBBBI", 24, _GET_ADDRESSES, _REQUEST_DUMP, 1, 0, family, 0, 0, 0, 0)
    for entry in (each for each in netlink_list(request, _NEW_ADDRESS) if containing in each and each[0] == family):
        # On a point-to-point link, `_ADDRESS` is that of the peer, and `_LOCAL` is our own.
        values = netlink_attributes(entry[8:])
        yield entry[:8], values.get(_LOCAL, values.get(_ADDRESS, b""))


def netlink_list(request: bytes, wanted: int, protocol: int = socket.NETLINK_ROUTE) -> Iterator[bytes]:
    """Ask the kernel for a list. Yield its messages of the type `wanted`, without their headers."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol) as kernel:
        kernel.send(request)
        while True:
            data = kernel.recv(1 << 16)
            while len(data) >= 16:
                length, kind = struct.unpack_from("=IH", data)
                if kind != wanted:
                    return  # This is the end of the list.
                yield data[16:length]
                data = data[(length + 3) & ~3 :]


def netlink_attributes(attributes: bytes) -> dict[int, bytes]:
    """Return the attributes of a netlink message by their type."""
    found = {}
    while len(attributes) >= 4:
        length, kind = struct.unpack_from("=HH", attributes)
        found[kind] = attributes[4:length]
        attributes = attributes[max(4, (length + 3) & ~3) :]
    return found


def owner_of(nic: str, address: str, patience_ms: int) -> str | None:
    """Return the MAC address of the first machine that answers for an address; None if none does in time."""
    return next((mac for _, mac in owners(nic, [address], patience_ms)), None)


def owners(nic: str, addresses: list[str], patience_ms: int) -> Iterator[tuple[str, str]]:
    """Ask a link for addresses of one family, which this machine may have too. Yield address and MAC of each answer."""
    family, ask = (socket.AF_INET6, _solicit) if ":" in addresses[0] else (socket.AF_INET, _probe)
    asked, own = {socket.inet_pton(family, each): each for each in addresses}, hardware_address(nic)
    for ip, mac in ask(nic, own, list(asked), patience_ms):
        if ip in asked and mac != own:
            yield asked[ip], mac.hex(":")


def _probe(nic: str, mac: bytes, ips: list[bytes], patience_ms: int) -> Iterator[tuple[bytes, bytes]]:
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as raw:
        raw.bind((nic, ETHERTYPE_ARP))
        for ip in ips:
            raw.send(arp_packet(_REQUEST, mac, bytes(4), _NOBODY, ip))
        yield from ((frame[28:32], frame[22:28]) for frame in _received(raw, patience_ms))


def _solicit(nic: str, mac: bytes, ips: list[bytes], patience_ms: int) -> Iterator[tuple[bytes, bytes]]:
    """Send neighbour solicitations (RFC 4861 7.2.2). Without a source, the answers would mislead all neighbours."""
    index = socket.if_nametoindex(nic)
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as raw:
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, nic.encode())
        raw.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        raw.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)
        # The other machine must not have the source, too. The kernel lists the oldest link-local address last.
        for own in [ip for at, ip in ready_addresses(socket.AF_INET6) if at == index and ip not in ips][-1:]:
            raw.bind((socket.inet_ntop(socket.AF_INET6, own), 0, 0, index))
        for ip in ips:
            group = f"ff02::1:ff{ip[13:14].hex()}:{ip[14:].hex()}"
            raw.sendto(struct.pack("!B7x16sBB6s", 135, ip, 1, 1, mac), (group, 0, 0, index))
        for packet in _received(raw, patience_ms):
            if packet[:1] == bytes([136]) and packet[24:26] == bytes([2, 1]):  # as in `advertisement`
                yield packet[8:24], packet[26:32]


def _received(raw: socket.socket, patience_ms: int) -> Iterator[bytes]:
    deadline = time.monotonic() + patience_ms / 1000
    with contextlib.suppress(TimeoutError):
        while (left := deadline - time.monotonic()) > 0:
            raw.settimeout(left)
            yield raw.recv(2048)


def main(arguments: list[str]) -> int:
    match arguments:
        case ["announce", nic, address, count, interval_ms]:
            announce(nic, address, int(count), int(interval_ms))
            return 0
        case ["probe", nic, address, patience_ms]:
            owner = owner_of(nic, address, int(patience_ms))
            if owner is None:
                return 0
            sys.stdout.write(owner + "\n")
            return 1
    sys.stderr.write("usage: garp.py announce NIC ADDRESS COUNT INTERVAL_MS | probe NIC ADDRESS PATIENCE_MS\n")
    return 2


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except (OSError, ValueError) as error:
        sys.stderr.write(f"garp.py: {error}\n")
        sys.exit(2)

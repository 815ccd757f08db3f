"""Heartbeats over UDP: a link is unicast, multicast or broadcast.

A link sends each datagram to all other nodes, and passes received ones to its owner. It never blocks, and network
problems never raise an exception. An interface that is down or a missing address causes errors, which are counted. The
link works again when the network does. It can bind while its address is absent (IP_FREEBIND). `renew` is called while
nothing arrives. It joins the multicast group again, because an interface that was removed has lost its memberships. It
opens new sockets if the interface was replaced by another one of the same name, or could not be used before.

The socket of a group is bound to the group's address, so it receives nothing else. If unicast packets may replace the
group's (`fallback`), a second socket is bound to the node's own address. So it is known how a packet was sent.

Packets may be fragmented on the way (no DF bit). A heartbeat is never larger than an Ethernet frame. On a narrower
path, two fragments are better than a packet that disappears without an error. Over IPv6, packets are sent in pieces of
1280 bytes, which every path accepts (RFC 8200, section 5).
"""

import asyncio
import contextlib
import errno
import socket
import struct
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from messaging.config import HOSTS, MAX_NODES, Endpoint, LinkConfig, LinkMode, MessagingConfig
from messaging.errors import SetupError
from messaging.wire.frame import FIRST_PROBE, LINK_AT, MAX_DATAGRAM_BYTES

IP_FREEBIND = 15
IPV6_FREEBIND = 78
IP_MTU_DISCOVER = 10
IP_PMTUDISC_DONT = 0
IPV6_MTU = 24
IPV6_MIN_MTU = 1280
FALLBACK_TTL = 64
RECEIVE_BUFFER_BYTES = 1024 * 1024
SEND_BUFFER_BYTES = MAX_NODES * 256 * 1024
SO_SNDBUFFORCE = 32
READS_PER_WAKE = 64
BESIDE_BYTES = 64
_AWAY = (errno.ENODEV, errno.EADDRNOTAVAIL, errno.ENETDOWN, errno.ENETUNREACH, errno.EHOSTUNREACH)
"""Errors that mean that the interface or its address is missing. The link starts nevertheless."""

Address = tuple[str, int]
OnDatagram = Callable[[int, bytes, bool, Address], None]
"""Function that handles a received datagram. Its arguments are the link number, the data, whether the datagram came by
the link's own mode (False: as a fallback), and the sender's address.
"""


Beside = list[tuple[int, int, bytes]]
OnProbe = Callable[[bytes, Beside], None]
"""Function that handles a packet of a network test (`messaging.links.doctor`) and the control messages of its datagram.
"""


def ignore(_: bytes, __: Beside) -> None:
    """Drop a packet of a network test. Used while no test runs."""


@dataclass(slots=True)
class LinkCounters:
    """Counters of one link, for `query("links")`."""

    sent: int = 0
    send_errors: int = 0
    received: int = 0
    last_error: str = ""


class UdpLink:
    """A UDP link with its sockets."""

    def __init__(self, config: MessagingConfig, link: LinkConfig, on_datagram: OnDatagram) -> None:
        self.counters = LinkCounters()
        self.number = link.number
        self.also: int | None = None
        """Number of this link in the next configuration, while it is being introduced. A packet has one of the numbers.
        """
        self.heard: set[int] = set()
        """Nodes that were heard here since the introduction of the next configuration began."""
        self._going: set[Address] = set()
        self.on_probe: OnProbe = ignore
        self.config = self._link = link
        self._own = config.node(config.node_id).endpoints[link.number]
        self._on_datagram = on_datagram
        self.relist(config)
        self._family = resolve(self._own)[0]
        self._loop: asyncio.AbstractEventLoop | None = None
        self._index = self._interface_index()
        self._joined = True
        self._socket = self._open(self._bind_address())
        self._second = self._open_second()

    def relist(self, config: MessagingConfig) -> None:
        """Replace the list of the cluster's nodes.

        Raise SetupError if a name does not resolve; nothing has changed then.
        """
        peers = {
            node.node_id: resolve(node.endpoints[self.number])[1]
            for node in config.nodes
            if node.node_id != config.node_id
        }
        self._own_address = resolve(self._own)[1][0]
        self._peers = peers
        self._targets = UdpLink.targets_of(config, self._link)
        # A second read only to learn that there is nothing more costs as much as the first.
        self._reads = 1 if len(config.nodes) <= 3 else READS_PER_WAKE

    @property
    def host(self) -> str:
        return self._own.host

    def ends(self, peer: int) -> tuple[str, str] | None:
        """Return the numeric addresses of this node and a peer."""
        return (self._own_address, self._peers[peer][0]) if peer in self._peers else None

    @property
    def numbers(self) -> tuple[int, ...]:
        """The link numbers that packets of this link may have now: two while the links are being changed."""
        return (self.number,) if self.also in (None, self.number) else (self.number, int(self.also or 0))

    def place(self) -> tuple[object, ...]:
        """Return the settings on which this link's socket depends. Links with the same settings share a socket."""
        return UdpLink.place_of(self._link, self._own)

    @staticmethod
    def place_of(link: LinkConfig, own: Endpoint) -> tuple[object, ...]:
        if link.mode is LinkMode.UNICAST:
            return link.mode, own
        return link.mode, own, link.group, link.port, link.interface

    def widen(self, config: MessagingConfig, link: LinkConfig) -> None:
        """Also serve a link of the next configuration, which uses the same socket.

        Raise SetupError if a name does not resolve.
        """
        targets = UdpLink.targets_of(config, link)
        self.also = link.number
        self._going = set(self._targets) - set(targets)
        self._targets += [address for address in targets if address not in self._targets]

    def is_coming(self, number: int, source: Address) -> bool:
        """Return whether a packet came over a link of the next configuration, and not from an address that goes."""
        if self.also is None:
            return number == self.number
        return number == self.also and source[:2] not in self._going

    def settle(self, config: MessagingConfig, link: LinkConfig) -> None:
        """Serve only this link, with its options. Raise SetupError if a name does not resolve, or a socket cannot be
        opened.
        """
        before, self._link = self._link, link
        self.number, self.also, self.config = link.number, None, link
        self._own = config.node(config.node_id).endpoints[link.number]
        self.relist(config)
        if replace(before, number=link.number, priority=link.priority) != link:
            self._index = self._interface_index()
            self._reopen()

    @staticmethod
    def targets_of(config: MessagingConfig, link: LinkConfig) -> list[tuple[str, int]]:
        """Return the addresses to which heartbeats go. Raise SetupError if a name does not resolve."""
        if link.mode is not LinkMode.UNICAST:
            return [resolve(Endpoint(link.group, link.port))[1]]
        return [resolve(node.endpoints[link.number])[1] for node in config.nodes if node.node_id != config.node_id]

    # --- sockets

    def _reopen(self) -> None:
        """Replace the sockets by new ones with the present options."""
        loop = self._loop
        self.close()
        self._socket = self._open(self._bind_address())
        self._second = self._open_second()
        if loop is not None:
            self.start(loop)

    def _open(self, address: tuple[str, int], *, own: bool = False) -> socket.socket:
        """Open a socket bound to an address.

        `own`: the link has a group, and this socket receives the packets that are for this node alone.
        """
        made = socket.socket(self._family, socket.SOCK_DGRAM)
        try:
            made.setblocking(False)
            made.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
            make_room_for_absent_hosts(made)
            self._set_options(made, FALLBACK_TTL if own else self._link.ttl)
            if self._link.mode is not LinkMode.UNICAST and not own:
                self._set_group_options(made)
            made.bind(address)
            if self._link.mode is LinkMode.MULTICAST and not own:
                self._try_join(made)
        except OSError as error:
            made.close()
            raise SetupError(
                f"link {self.number} ({self._link.mode}): cannot listen on {address[0]} port {address[1]}: "
                f"{error.strerror}"
            ) from None
        return made

    def _open_second(self) -> socket.socket | None:
        if not self._link.fallback:
            return None
        return self._open((resolve(self._own)[1][0], self._own.port), own=True)

    def _bind_address(self) -> tuple[str, int]:
        if self._link.mode is LinkMode.UNICAST:
            return (resolve(self._own)[1][0], self._own.port)
        return (self._link.group, self._link.port)

    def _interface_index(self) -> int:
        """Return the number of the link's interface; 0 when the link names none, -1 while the interface is missing."""
        if not self._link.interface:
            return 0
        try:
            return socket.if_nametoindex(self._link.interface)
        except OSError:
            return -1

    def _set_options(self, made: socket.socket, ttl: int) -> None:
        tos = self._link.dscp << 2
        if self._family == socket.AF_INET6:
            made.setsockopt(socket.IPPROTO_IPV6, IPV6_FREEBIND, 1)
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_TCLASS, tos)
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVTCLASS, 1)
            made.setsockopt(socket.IPPROTO_IPV6, IPV6_MTU, IPV6_MIN_MTU)
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS, ttl)
            return
        made.setsockopt(socket.IPPROTO_IP, IP_FREEBIND, 1)
        made.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, tos)
        made.setsockopt(socket.IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_DONT)
        made.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, ttl)
        made.setsockopt(socket.IPPROTO_IP, socket.IP_RECVTOS, 1)

    def _set_group_options(self, made: socket.socket) -> None:
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if self._link.interface and self._index > 0:
            with contextlib.suppress(PermissionError):  # the addresses decide then
                made.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, self._link.interface.encode())
        if self._link.mode is LinkMode.BROADCAST:
            made.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        elif self._family == socket.AF_INET6:
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, self._link.ttl)
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 1)
        else:
            made.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_TTL, self._link.ttl)
            made.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP, 1)

    def _try_join(self, made: socket.socket) -> None:
        """Join the group, or note that this is not possible now."""
        self._joined = False
        try:
            self._join(made)
        except OSError as error:
            if error.errno == errno.EADDRINUSE:  # still in it
                self._joined = True
            elif error.errno in _AWAY:
                self.counters.last_error = f"cannot join {self._link.group}: {error.strerror}"
            else:
                raise
        else:
            self._joined = True

    def _join(self, made: socket.socket) -> None:
        if self._index < 0:
            raise OSError(errno.ENODEV, f"no interface {self._link.interface}")
        if self._family == socket.AF_INET6:
            group = socket.inet_pton(socket.AF_INET6, self._link.group)
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, self._index)
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, group + struct.pack("@I", self._index))
            return
        group, own = socket.inet_aton(self._link.group), socket.inet_aton(resolve(self._own)[1][0])
        request = group + own + struct.pack("@i", self._index)
        made.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, request)
        made.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, request)

    # --- use

    def start(self, loop: asyncio.AbstractEventLoop) -> None:
        """Begin to receive."""
        self._loop = loop
        loop.add_reader(self._socket.fileno(), self._readable, self._socket, True)
        if self._second is not None:
            loop.add_reader(self._second.fileno(), self._readable, self._second, False)

    def send(self, data: bytes, beside: Iterable[int] = ()) -> None:
        """Send to all other nodes. `beside`: nodes that also get a unicast packet, if `fallback` permits it."""
        for address in self._targets:
            self._send(self._socket, data, address)
        if self._second is not None:
            for peer in beside:
                self._send(self._second, data, self._peers[peer])

    def answer(self, data: bytes, address: Address) -> None:
        """Answer the sender of a packet.

        On a link with a group, answer to the group, because its members hear nothing else.
        """
        self._send(self._socket, data, address if self._link.mode is LinkMode.UNICAST else self._targets[0])

    def _send(self, through: socket.socket, data: bytes, address: tuple[str, int]) -> None:
        try:
            through.sendto(data, address)
            self.counters.sent += 1
        except OSError as error:
            self.counters.send_errors += 1
            self.counters.last_error = error.strerror or str(error)

    def renew(self) -> None:
        """Join the group again, or open new sockets if the interface was replaced. Called while nothing arrives."""
        index = self._interface_index()
        if self._link.mode is LinkMode.UNICAST:
            return
        if index == self._index or index < 0:
            if self._link.mode is LinkMode.MULTICAST:
                with contextlib.suppress(OSError):
                    self._try_join(self._socket)
            return
        self._index = index
        self._reopen()

    def _readable(self, through: socket.socket, by_group: bool) -> None:
        for _ in range(self._reads):
            try:
                data, beside, _, sender = through.recvmsg(MAX_DATAGRAM_BYTES + 1, BESIDE_BYTES)
            except BlockingIOError:
                return
            except OSError as error:  # an ICMP error of an earlier send; reading it clears it
                self.counters.last_error = error.strerror or str(error)
                continue
            self.counters.received += 1
            if len(data) > LINK_AT and data[LINK_AT] >= FIRST_PROBE:
                self.on_probe(data, beside)
                continue
            number = data[LINK_AT] if len(data) > LINK_AT and data[LINK_AT] == self.also else self.number
            self._on_datagram(number, data, by_group, sender)

    def close(self) -> None:
        for each in (self._socket, self._second):
            if each is not None:
                if self._loop is not None:
                    self._loop.remove_reader(each.fileno())
                each.close()
        self._loop = None


def make_room_for_absent_hosts(made: socket.socket) -> None:
    """Enlarge the send buffer of a socket for several hosts, so that those that are off do not block the others.

    Packets for a host that does not answer ARP wait for three seconds, and count against the buffer meanwhile. Each
    such host may take as much as a whole buffer has by default (ip-sysctl.rst, `unres_qlen_bytes`).
    """
    try:
        made.setsockopt(socket.SOL_SOCKET, SO_SNDBUFFORCE, SEND_BUFFER_BYTES)
    except PermissionError:  # without CAP_NET_ADMIN, the limit is twice net.core.wmem_max (socket(7))
        made.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SEND_BUFFER_BYTES)


def resolve(endpoint: Endpoint) -> tuple[socket.AddressFamily, tuple[str, int]]:
    """Return family and numeric address of an endpoint. Raise SetupError if its name does not resolve."""
    try:
        host = HOSTS.get(endpoint.host, endpoint.host)
        found = socket.getaddrinfo(host, endpoint.port, type=socket.SOCK_DGRAM)
    except OSError as error:
        raise SetupError(f"address {endpoint.host!r} does not resolve: {error.strerror}") from None
    family, _, _, _, address = found[0]
    return family, (str(address[0]), int(address[1]))

"""Writes the rules of nftables for direct routing. It has no I/O.

Theory of operation. A frame goes unchanged to a server's MAC address. The hash of a flow selects a bucket, and each
bucket has a server. Both steps are the same on every node and in every release, so a flow may change to another
Director.

A new server takes buckets from the others. So the map `flows` remembers the server of each connection, and overrules
the buckets while that server is in the table. A flow that is not in the map follows its bucket. A full map loses no
packet, because no rule both remembers and forwards.

Two kinds of packets belong to a connection, but lack its ports. A later fragment follows the first one, by the map
`fragments`. All servers get a copy of an ICMP error, and of a fragment that has overtaken the first one. The original
goes on, because it may be for this machine or for another service on the same address.

This machine may be a server itself. Its share then goes on to its own sockets. So does each frame from another server,
whose Director has chosen already.

Debian 12's nft aborts on a rule that writes a key of over 16 bytes into a map, and that of Debian 11 has no
keys with the id of a datagram. So the keys have hashes of IPv6 addresses and of ids. The packet's mark holds a hash for
the moment.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from agents.network.director.model import Service

MOST_FLOWS: Final = 1_000_000
MOST_COPIES_PER_S: Final = 2000
"""Limit for ICMP errors, and for stray fragments. Without it, the Director would multiply a flood."""
IDLE_S: Final = {"tcp": 900, "sctp": 900, "udp": 300}
"""A silent connection is remembered as long as in IPVS."""
HALF_OPEN_S: Final = 60
"""The same time for a TCP connection that begins or ends."""
FRAGMENT_S: Final = 2


@dataclass(frozen=True, slots=True)
class _Version:
    """The words of nftables for one IP version."""

    ip: str
    client: str
    client_type: str
    datagram_id: str
    first_fragment: str
    later_fragment: str
    error: str


_VERSIONS: Final = {
    4: _Version(
        ip="ip",
        client="ip saddr",
        client_type="ipv4_addr",
        datagram_id="ip id",
        first_fragment="ip frag-off & 0x2000 != 0",
        later_fragment="ip frag-off & 0x1fff != 0",
        error="icmp type { destination-unreachable, time-exceeded, parameter-problem }",
    ),
    6: _Version(
        ip="ip6",
        client="meta mark",
        client_type="mark",
        datagram_id="frag id",
        first_fragment="frag more-fragments 1",
        later_fragment="frag frag-off != 0",
        error="icmpv6 type { destination-unreachable, packet-too-big, time-exceeded, parameter-problem }",
    ),
}


class Rules:
    """The rules of one service.

    `own`: the interface's MAC address. `servers`: those of all servers, also with weight 0. `bucket`: the expression
    that gives the server of a new connection, or "" if none takes any. `salt`: a secret for the hashes in keys,
    so that no client can aim at the entry of another. `is_server`: whether this machine is one, even a failed one.
    """

    def __init__(
        self, service: Service, own: str, servers: Sequence[str], bucket: str, salt: int, *, is_server: bool = False
    ) -> None:
        self._service = service
        self._own = own
        self._servers = servers
        self._bucket = bucket
        self._salt = salt
        self._is_server = is_server
        self._words = _VERSIONS[service.version]
        self._any_server = f"{{ {', '.join(servers)} }}"
        self._flow = f"{self._words.client} . {service.protocol} sport"
        self._others = [each for each in servers if each != own]
        self._ours = f"{self._words.ip} daddr {service.address}"
        # A switch may flood another Director's frame for a server. Two Directors would pass it back and forth.
        if self._others:
            self._ours += f" ether daddr != {{ {', '.join(self._others)} }}"
        # This needs a rule of its own: Debian 12's nft merges `!=` on both MAC addresses into one comparison.
        self._pass_from_server = f"ether saddr {self._any_server} accept"
        self._later_fragment = f"meta l4proto {service.protocol} {self._words.later_fragment}"

    def commands(self, table: str) -> Iterator[str]:
        """Yield the commands that replace the rules in a table, and keep what it remembers."""
        key = f"type {self._words.client_type} . inet_service"
        yield f"add table {table}"
        yield f"add map {table} flows {{ {key} : ether_addr ; {_dynamic(IDLE_S[self._service.protocol])} }}"
        yield f"add set {table} closing {{ {key} ; {_dynamic(HALF_OPEN_S)} }}"
        yield f"add map {table} fragments {{ type mark : ether_addr ; {_dynamic(FRAGMENT_S)} }}"
        yield from self._chain(table, "send", self._send())
        yield from self._chain(table, "deliver", self._deliver())
        yield from self._chain(table, "choose", self._choose())
        yield from self._chain(table, "incoming", self._incoming(), priority=-10)
        yield from self._chain(table, "to_all", self._to_all())
        # This chain runs after `incoming` of all services, which have then taken their own fragments.
        yield from self._chain(table, "portless", self._portless(), priority=-9)

    def _chain(self, table: str, name: str, rules: Iterable[str], priority: int | None = None) -> Iterator[str]:
        hook = f' {{ type filter hook ingress device "{self._service.nic}" priority {priority} ; }}'
        yield f"add chain {table} {name}{'' if priority is None else hook}"
        yield f"flush chain {table} {name}"
        if self._servers:
            yield from (f"add rule {table} {name} {rule}" for rule in rules)

    def _mark(self, fields: str) -> str:
        return f"meta mark set jhash {fields} mod {2**31} seed {self._salt:#x}"

    def _mark_datagram(self) -> str:
        return f"{self._mark(self._words.datagram_id)} {self._mark(f'{self._words.ip} saddr . meta mark')}"

    def _incoming(self) -> Iterator[str]:
        if self._is_server:
            yield self._pass_from_server
        later = f"{self._ours} {self._later_fragment}"
        yield f"{later} {self._mark_datagram()} ether daddr set meta mark map @fragments goto send"
        yield f"{later} meta mark set 0 accept"
        yield f"{self._ours} {self._service.protocol} dport {self._service.port} goto choose"

    def _choose(self) -> Iterator[str]:
        if self._service.version == 6:
            yield self._mark("ip6 saddr")
        forget = f"delete @flows {{ {self._flow} : ether daddr }}"
        if self._service.protocol == "tcp":
            # A client uses its ports again. A new connection must get the server that other Directors would choose.
            yield f"tcp flags & syn != 0 {forget} delete @closing {{ {self._flow} }}"
        yield f"ether daddr set {self._flow} map @flows ether daddr {self._any_server} goto deliver"
        if self._bucket:
            yield f"ether daddr set {self._bucket} {forget} goto deliver"
        yield "meta mark set 0"

    def _deliver(self) -> Iterator[str]:
        yield f"update @flows {{ {self._flow} : ether daddr }}"
        if self._service.protocol == "tcp":
            briefly = f"update @flows {{ {self._flow} timeout {HALF_OPEN_S}s : ether daddr }}"
            yield f"tcp flags & syn != 0 {briefly}"
            # The client's last ACK follows its FIN, and would renew the entry for the whole time.
            yield f"tcp flags & (fin | rst) != 0 update @closing {{ {self._flow} }}"
            yield f"{self._flow} @closing {briefly}"
        yield f"{self._words.first_fragment} {self._mark_datagram()} update @fragments {{ meta mark : ether daddr }}"
        yield "goto send"

    def _send(self) -> Iterator[str]:
        if self._own in self._servers:
            yield f"ether daddr {self._own} meta mark set 0 meta pkttype set host accept"
        yield f'meta mark set 0 ether saddr set {self._own} fwd to "{self._service.nic}"'

    def _portless(self) -> Iterator[str]:
        limit = f"limit rate {MOST_COPIES_PER_S}/second burst {MOST_COPIES_PER_S} packets"
        yield self._pass_from_server  # A server may run a Director too, which must not return the copy.
        for kind in (self._words.error, self._later_fragment):
            yield f"{self._ours} {kind} {limit} goto to_all"

    def _to_all(self) -> Iterator[str]:
        for server in self._others:
            yield f'ether saddr set {self._own} ether daddr set {server} dup to "{self._service.nic}"'
        yield f"ether daddr set {self._own} meta pkttype set host"  # It may have come for a virtual MAC address.


def _dynamic(timeout_s: int) -> str:
    return f"flags dynamic,timeout ; timeout {timeout_s}s ; size {MOST_FLOWS} ;"

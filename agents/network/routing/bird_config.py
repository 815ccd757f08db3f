"""Writes the configuration of Vigil's own BIRD. Source: the BIRD 2 User's Guide.

It has no kernel protocol and imports nothing, so it cannot change the machine's routes. It announces the addresses of
one interface, so an address comes and goes without a new configuration. A new rank changes only the export filter,
which keeps the sessions open.
"""

import ipaddress
import zlib
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from agents.common.formats.routing_attributes import ANNOUNCING, MAX_RANK, Address, Neighbour, Peering

BGP_PORT: Final = 1790
"""BIRD always listens. Port 179 stays free for the machine's own daemon, and the node opens each session."""
BFD_INTERVAL_MS: Final = 300
_METRICS: Final = {"bgp": ("bgp_med", MAX_RANK), "ospf": ("ospf_metric2", 10000)}
"""The attribute of which routers prefer the lowest, and its value for rank 0. That of OSPF is BIRD's default."""
_ONLY_OURS: Final = "import none; export filter ours;"


def text(
    peering: Peering, neighbours: Sequence[Neighbour], node: str, ranks: Mapping[Address, int] | None = None
) -> str:
    lines = [
        f"router id {_router_id(neighbours, node)};",
        'log syslog name "vigil-bird" all;',
        "protocol device { }",
        f'protocol direct {{ ipv4; ipv6; interface "{ANNOUNCING}"; }}',
        *_filter(peering, ranks or {}),
    ]
    if peering.bfd:
        lines.append(f'protocol bfd {{ interface "*" {{ interval {BFD_INTERVAL_MS} ms; multiplier 3; }}; }}')
    lines += (_bgp if peering.protocol == "bgp" else _ospf)(peering, neighbours)
    return "\n".join(lines) + "\n"


def _filter(peering: Peering, ranks: Mapping[Address, int]) -> Iterator[str]:
    attribute, usual = _METRICS[peering.protocol]
    yield "filter ours {"
    yield "  if source != RTS_DEVICE then reject;"
    for address, rank in ranks.items():
        yield f"  if net = {ipaddress.ip_network(address)} then {attribute} = {usual - rank};"
    yield "  accept;"
    yield "}"


def _router_id(neighbours: Sequence[Neighbour], node: str) -> str:
    made_up = ipaddress.IPv4Address("10.0.0.0") + zlib.crc32(node.encode()) % 2**24
    return str(next((each.own for each in neighbours if each.own.version == 4), made_up))


def _common(peering: Peering) -> str:
    return f"bfd {'on' if peering.bfd else 'off'};"


def _bgp(peering: Peering, neighbours: Sequence[Neighbour]) -> Iterator[str]:
    for each in neighbours:
        yield f"protocol bgp router_{each.router.packed.hex()} {{"
        yield f"  local {each.own} port {BGP_PORT} as {peering.local_as}; direct; {_common(peering)}"
        yield f"  neighbor {each.router} {f'as {peering.router_as}' if peering.router_as else 'external'};"
        yield f"  hold time {3 * peering.hello_s}; connect delay time 1; connect retry time 2; error wait time 1, 2;"
        yield "  graceful restart off;"  # With it, the router would keep the routes of a dead node.
        if peering.password:
            yield f'  password "{peering.password}";'
        yield f"  ipv{each.router.version} {{ {_ONLY_OURS} next hop self; }};"
        yield "}"


def _ospf(peering: Peering, neighbours: Sequence[Neighbour]) -> Iterator[str]:
    """Yield OSPF for each IP version. The node never becomes the designated router, and attracts no transit traffic.

    The addresses are external routes, because a router's own LSA may change only every 5 s (RFC 2328, B).
    """
    for version in sorted({each.router.version for each in neighbours}):
        yield f"protocol ospf {'v2' if version == 4 else 'v3'} ospf{version} {{"
        yield f"  ipv{version} {{ {_ONLY_OURS} }};"
        yield f"  area {peering.area} {{"
        for nic in sorted({each.nic for each in neighbours if each.router.version == version}):
            yield f'    interface "{nic}" {{'
            yield f"      type {'ptp' if peering.point_to_point else 'broadcast'}; priority 0; cost 65535;"
            yield f"      hello {peering.hello_s}; dead count 4; retransmit 2; {_common(peering)}"
            if peering.password:
                key = f"id 1; algorithm {'keyed md5' if version == 4 else 'hmac sha256'};"
                yield f'      authentication cryptographic; password "{peering.password}" {{ {key} }};'
            yield "    };"
        yield "  };"
        yield "}"

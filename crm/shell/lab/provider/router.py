"""The network of a lab with a provider, as texts for `ip` and `nft`. This module has no I/O.

Theory of operation. There is no switch. Each cable of a node ends at the router, which is the keeper's namespace. The
router knows the nodes' hardware addresses for good, and takes its routes from the mock's project. So no ARP message
moves an address. It also drops a packet whose source is not the sender's, as the providers do.

At Hetzner, eth0 has the public address and eth1 the private one, both as /32. At AWS, eth0 has the private address with
the prefix of its subnet. There the router answers each ARP request itself, and translates the public addresses.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from crm.shell.lab.layout import OUTSIDE_ADDRESS, PREFIX, PROVIDER_GATEWAY, SUBNET, Lab, ProviderName
from crm.shell.lab.provider.project import Project

HARDWARE: Final = "02:77:00:00:00:fe"
"""The router has it on every cable, so the nodes' caches stay right when a cable is made anew."""
PUBLIC_GATEWAY: Final = "172.31.1.1"
OUTSIDE_IPV6: Final = "2001:db8::1"
PRIVATE_MTU: Final = 1450
NETWORK: Final = f"{SUBNET}.0/{PREFIX}"
_NEXT_HOP_IPV6: Final = "fe80::2"
_VOID: Final = "void"
"""The device to which an address leads while no running server has it. Packets vanish there without an error."""


@dataclass(frozen=True, slots=True)
class Cable:
    """`outside` and `inside` are the names of its ends. `hardware` and `address` are the node's."""

    outside: str
    inside: str
    hardware: str
    address: str
    gateway: str


def list_cables(lab: Lab, node: str) -> list[Cable]:
    """Return the cables of a node. The first one leads to the clients, and the last one to the other nodes."""
    hardware = f"00:01:00:{lab.number(node):02x}"
    if lab.provider is ProviderName.AWS:
        return [Cable(f"lan-{node}", "eth0", f"02:77:{hardware}", lab.address(node), PROVIDER_GATEWAY)]
    return [
        Cable(f"lan-{node}", "eth0", f"02:77:{hardware}", lab.public_address(node), PUBLIC_GATEWAY),
        Cable(f"net-{node}", "eth1", f"02:78:{hardware}", lab.address(node), PROVIDER_GATEWAY),
    ]


def describe_interfaces(lab: Lab, node: str, ipv6: str) -> list[dict[str, Any]]:
    """Return what the provider's DHCP gives a node, for `node_init`. `ipv6`: the server's network, or empty."""
    if lab.provider is ProviderName.AWS:
        return [{"interface": "eth0", "address": f"{lab.address(node)}/{PREFIX}", "gateway": PROVIDER_GATEWAY}]
    public = [PUBLIC_GATEWAY, f"default via {PUBLIC_GATEWAY}"]
    private = [PROVIDER_GATEWAY, f"{NETWORK} via {PROVIDER_GATEWAY}"]
    found: list[dict[str, Any]] = [
        {"interface": "eth0", "address": f"{lab.public_address(node)}/32", "routes": public},
        {"interface": "eth1", "address": f"{lab.address(node)}/32", "routes": private, "mtu": PRIVATE_MTU},
    ]
    if ipv6:
        found.append({"interface": "eth0", "address": ipv6.replace("::/", "::1/"), "routes": ["::/0 via fe80::1"]})
    return found


def format_start(*, ipv6: bool) -> str:
    """Return the commands for `ip` that make the router."""
    own = (OUTSIDE_ADDRESS, PROVIDER_GATEWAY, PUBLIC_GATEWAY, *([OUTSIDE_IPV6] if ipv6 else []))
    lines = ["link set lo up", *(f"address add {each} dev lo" for each in own)]
    return "\n".join((*lines, f"link add {_VOID} type bridge", f"link set {_VOID} arp off up", ""))


def format_cables(lab: Lab, node: str, init_pid: int) -> str:
    """Return the commands for `ip` that connect a node."""
    return "".join(
        f"link add {each.outside} address {HARDWARE} type veth "
        f"peer name {each.inside} address {each.hardware} netns {init_pid}\nlink set {each.outside} up\n"
        for each in list_cables(lab, node)
    )


def find_routes(lab: Lab, project: Project, plugged: Collection[str], *, ipv6: bool) -> dict[str, str]:
    """Return the way to each address. `plugged`: the router's ends of the cables that work."""
    owners = {ip: each for each in project.machines for ip in (each.public_ip, each.private_ip)}
    if lab.provider is ProviderName.HETZNER:
        owners |= {each.ipv6: each for each in project.machines}
    found = dict.fromkeys((each.ip for each in project.addresses), f"dev {_VOID}")
    for ip, machine in (owners | project.routes()).items():
        private = ip.startswith(f"{SUBNET}.")
        cable = list_cables(lab, machine.node)[-1 if private else 0]
        next_hop, source = (_NEXT_HOP_IPV6, "") if ":" in ip else (cable.address, f" src {OUTSIDE_ADDRESS}")
        source = f" src {PROVIDER_GATEWAY}" if private else source
        found[ip] = f"via {next_hop} dev {cable.outside} onlink{source}" if cable.outside in plugged else f"dev {_VOID}"
    return {ip: way for ip, way in found.items() if ipv6 or ":" not in ip}


def format_routes(
    lab: Lab, routes: Mapping[str, str], before: Collection[str], plugged: Collection[str], *, ipv6: bool
) -> str:
    """Return the commands for `ip` that set these routes, and delete the others of `before`."""
    lines = []
    for cable in (each for node in lab.nodes for each in list_cables(lab, node) if each.outside in plugged):
        hops = [cable.address]
        if ipv6 and cable.gateway == PUBLIC_GATEWAY:
            hops.append(_NEXT_HOP_IPV6)
            lines.append(f"address replace fe80::1/64 dev {cable.outside} nodad")
        lines += [f"neighbour replace {hop} lladdr {cable.hardware} dev {cable.outside} nud permanent" for hop in hops]
    lines += [f"route replace {ip} {way}" for ip, way in routes.items()]
    lines += [f"route flush exact {ip}" for ip in before if ip not in routes]
    return "\n".join((*lines, ""))


def format_rules(lab: Lab, project: Project, parts: Mapping[str, int], loss_percent: int) -> str:
    """Return the rules for `nft`. Partitions and loss hit only what passes from one node to another."""
    cables = {node: ", ".join(f'"{each.outside}"' for each in list_cables(lab, node)) for node in lab.nodes}
    forward = [f"numgen random mod 100 < {loss_percent} drop"] if 0 < loss_percent < 100 else []
    for part in sorted(set(parts.values())):
        inside = ", ".join(cables[node] for node in lab.nodes if parts[node] == part)
        forward.append(f"iifname {{ {inside} }} oifname != {{ {inside} }} drop")
    chains = {"filter hook forward priority 0": ["drop"] if loss_percent == 100 else forward}
    if lab.provider is ProviderName.AWS:
        chains |= _translate(project)
    body = (
        "\n".join((f"chain c{number} {{ type {kind};", *rules, "}"))
        for number, (kind, rules) in enumerate(chains.items())
    )
    return "\n".join(("table inet provider", "delete table inet provider", "table inet provider {", *body, "}", ""))


def _translate(project: Project) -> dict[str, list[str]]:
    """Return the chains that translate public addresses. A connection dies when its address has moved."""
    public = dict(_list_public(project))
    inward = [f"ip daddr {ip} dnat ip to {private}" for ip, private in public.items() if private]
    # A node that calls its own public address must not see its own private one as the source.
    outward = [f"ct status dnat ip saddr {private} snat ip to {ip}" for ip, private in public.items() if private]
    dead = [
        f"ct original ip daddr {ip} {f'ct reply ip saddr != {private} ' if private else ''}drop"
        for ip, private in public.items()
    ]
    return {
        "nat hook prerouting priority -100": inward,
        "nat hook output priority -100": inward,
        "nat hook postrouting priority 100": outward,
        "filter hook prerouting priority 0": dead,
        "filter hook postrouting priority 0": dead,
    }


def _list_public(project: Project) -> Iterator[tuple[str, str]]:
    """Yield each public address with the private one behind it. An Elastic IP replaces the server's own address."""
    for address in project.addresses:
        yield address.ip, address.holder.private_ip if address.holder else ""
    for machine in project.machines:
        replaced = any(each.holder is machine for each in project.addresses)
        yield machine.public_ip, "" if replaced else machine.private_ip

"""Converts the table of servers to rules for nftables, for kernels without IPVS. The functions are pure. The balancer
passes the rules to `nft -f -`, which applies all or none.

With `nat`, a map assigns a server to each new connection: in turn (rr, wrr), by the client's address (sh, mh), by the
virtual address (dh), or at random (all others, because nftables does not count connections). Replies return through
this machine, because it is the sender of the packets (`masquerade`) or the servers' gateway. With persistence, another
map remembers the server of each client. It is kept when the table changes. For IPv6 the server's port has a map of its
own, because the nft of Debian 11 and 12 aborts on a rule that writes more than 16 bytes into a map.

With `dr`, this module assigns the buckets to the servers, and `direct` writes the rules around them.
"""

import hashlib
import json
import math
import struct
from collections.abc import Iterable, Mapping
from typing import Final

from agents.network.director import direct
from agents.network.director.model import Forward, Real, Service

MOST_SLOTS: Final = 1024
"""Maximum number of entries in the map that assigns connections to servers.

A server's weight sets its share of entries.
"""
BUCKETS: Final = 4096
SEED: Final = 0x76696769
"""Without a seed, the kernel takes a random one for each rule. A new seed or number of buckets breaks the connections
of a farm during its upgrade."""
_IN_TURN: Final = frozenset(("rr", "wrr"))
_BY_CLIENT: Final = frozenset(("sh", "mh"))


def slots(table: tuple[Real, ...], weighted: bool) -> list[Real]:
    """Return the servers for the map of connections, each repeated according to its weight.

    A server with weight 0 is left out. Without `weighted`, each of the others appears once.
    """
    table = tuple(real for real in table if real.weight)
    weights = [real.weight if weighted else 1 for real in table]
    shared = math.gcd(*weights) if weights else 1
    weights = [weight // (shared or 1) for weight in weights]
    total = sum(weights)
    if total > MOST_SLOTS:
        weights = [max(1, weight * MOST_SLOTS // total) for weight in weights]
    # The servers alternate, instead of each getting all its slots in a row.
    order = [((number + 0.5) / weight, at) for at, weight in enumerate(weights) for number in range(weight)]
    return [table[at] for _, at in sorted(order)]


def buckets(table: tuple[Real, ...], weighted: bool) -> list[Real]:
    """Return the server of each bucket, by weighted rendezvous hashing.

    Each server draws a number for each bucket from its own address, and the highest wins. So the order of the servers
    does not matter, and one that leaves or returns changes only its own buckets.
    """

    def draws(real: Real) -> list[tuple[float, Real]]:
        numbers = struct.unpack(f"!{BUCKETS}I", hashlib.shake_128(real.address.encode()).digest(4 * BUCKETS))
        return [(math.log((each + 1) / 2**32) / (real.weight if weighted else 1), real) for each in numbers]

    return [max(bucket)[1] for bucket in zip(*(draws(real) for real in table if real.weight), strict=True)]


def rules(service: Service, table: tuple[Real, ...], macs: Mapping[str, str] | None = None, *, salt: int = SEED) -> str:
    """Return all rules of a service.

    `macs`, for `dr`: the servers' MAC addresses by their IP addresses, and that of our own interface under "".
    `salt`: see `direct.Rules`.
    """
    if service.forward is Forward.DIRECT:
        return _direct(service, table, macs or {}, salt)
    family, name = table_of(service)
    ip = "ip6" if service.version == 6 else "ip"
    kind = "ipv6_addr" if service.version == 6 else "ipv4_addr"
    virtual = f"{ip} daddr {service.address} {service.protocol} dport {service.port}"
    ours = (
        f"ct status dnat meta l4proto {service.protocol} "
        f"ct original {ip} daddr {service.address} ct original proto-dst {service.port}"
    )
    lines = [f"add table {family} {name}"]
    memory = _memory(service) if service.persistence_s else {}
    for each, (stored, _) in memory.items():
        lines.append(
            f"add map {family} {name} {each} {{ type {kind} : {stored} ; flags dynamic,timeout ; "
            f"timeout {service.persistence_s}s ; }}"
        )
    for chain, hook, priority in (
        ("incoming", "prerouting", "-100"),
        ("own", "output", "-100"),
        ("outgoing", "postrouting", "100"),
    ):
        lines.append(f"add chain {family} {name} {chain} {{ type nat hook {hook} priority {priority} ; }}")
        lines.append(f"flush chain {family} {name} {chain}")
    found = [service.reach(real) for real in slots(table, service.scheduler != "rr")]
    if found:
        targets = ", ".join(f"{number} : {address} . {port}" for number, (address, port) in enumerate(found))
        for chain in ("incoming", "own"):
            begin = f"add rule {family} {name} {chain} {virtual}"
            if memory:
                remembered = " : ".join(f"{ip} saddr map @{each}" for each in memory)
                lines.append(f"{begin} dnat {'ip addr . port ' * (service.version == 4)}to {remembered}")
            lines.append(f"{begin} dnat {ip} addr . port to {_choice(service, ip, len(found))} map {{ {targets} }}")
    if memory:
        learn = " ".join(f"update @{each} {{ {ip} saddr : {value} }}" for each, (_, value) in memory.items())
        lines.append(f"add rule {family} {name} outgoing {ours} {learn}")
    if service.masquerade:
        lines.append(f"add rule {family} {name} outgoing {ours} masquerade")
    return "\n".join(lines) + "\n"


def _memory(service: Service) -> dict[str, tuple[str, str]]:
    """Return the maps of persistence, each with the type and the expression of what it stores for a client."""
    port = f"{service.protocol} dport"
    if service.version == 4:
        return {"learnt": ("ipv4_addr . inet_service", f"ip daddr . {port}")}
    return {"learnt_address": ("ipv6_addr", "ip6 daddr"), "learnt_port": ("inet_service", port)}


def forget(service: Service, gone: Mapping[str, str]) -> str:
    """Return the commands that delete clients from the maps of persistence.

    `gone`: removed server ("address . port") of each client address. Each entry is added first, because one that has
    expired meanwhile would fail the deletion of all.
    """
    table, maps = " ".join(table_of(service)), _memory(service)
    return "".join(
        f"{verb} element {table} {name} {{ {client} : {value} }}\n"
        for client, server in gone.items()
        for name, value in zip(maps, server.split(" . ", len(maps) - 1), strict=True)
        for verb in ("add", "delete")
    )


def end(service: Service) -> str:
    """Return the commands that delete a service's table.

    The table is added first, so that deleting it always succeeds.
    """
    family, name = table_of(service)
    return f"add table {family} {name}\ndelete table {family} {name}\n"


def clear(service: Service, chains: Iterable[str]) -> str:
    """Return the commands that delete these chains and wake a dormant table. What the table remembers stays."""
    table = " ".join(table_of(service))
    return f"add table {table}\nflush table {table}\n" + "".join(f"delete chain {table} {each}\n" for each in chains)


def list_learnt(service: Service, name: str = "learnt") -> tuple[str, ...]:
    """Return the arguments of `nft` that list a map of persistence."""
    return ("-j", "list", "map", *table_of(service), name)


def listings(service: Service) -> list[tuple[str, ...]]:
    """Return `list_learnt` for each map. Debian 11's nft cannot list the whole table as JSON."""
    return [list_learnt(service, each) for each in _memory(service)]


def learnt(outputs: Iterable[str]) -> dict[str, str]:
    """Return the server ("address . port") of each client. `outputs`: those of `listings`; "" for one that failed."""
    found: dict[str, list[object]] = {}
    for entry in (each for text in outputs if text for each in json.loads(text)["nftables"]):
        for key, value in entry.get("map", {}).get("elem", ()):
            client = key["elem"]["val"] if isinstance(key, dict) else key
            found.setdefault(client, []).extend(value["concat"] if isinstance(value, dict) else (value,))
    # An entry may expire between the listings of two maps.
    return {client: "{} . {}".format(*parts) for client, parts in found.items() if len(parts) > 1}


def _choice(service: Service, ip: str, count: int) -> str:
    if service.scheduler in _IN_TURN:
        return f"numgen inc mod {count}"
    if service.scheduler in _BY_CLIENT:
        return f"jhash {ip} saddr mod {count} seed {SEED:#x}"
    if service.scheduler == "dh":
        return f"jhash {ip} daddr mod {count}"
    return f"numgen random mod {count}"


def _direct(service: Service, table: tuple[Real, ...], macs: Mapping[str, str], salt: int) -> str:
    reached, bucket = tuple(real for real in table if real.address in macs), ""
    if found := buckets(reached, service.scheduler != "rr"):
        by = "ip6 saddr" if service.version == 6 else "ip saddr"
        if not service.persistence_s and service.scheduler not in _BY_CLIENT:
            by += f" . {service.protocol} sport"
        targets = ", ".join(f"{number} : {macs[real.address]}" for number, real in enumerate(found))
        bucket = f"jhash {by} mod {BUCKETS} seed {SEED:#x} map {{ {targets} }}"
    servers = sorted({macs[real.address] for real in reached})
    own = macs.get("", "")
    is_server = any(macs.get(real.address) == own for real in service.reals)
    written = direct.Rules(service, own, servers, bucket, salt, is_server=is_server)
    return "\n".join(written.commands(" ".join(table_of(service)))) + "\n"


def table_of(service: Service) -> tuple[str, str]:
    """Return the family and the name of a service's table."""
    family = "netdev" if service.forward is Forward.DIRECT else "ip6" if service.version == 6 else "ip"
    return family, "vigil_" + "".join(letter if letter.isalnum() else "_" for letter in service.name)

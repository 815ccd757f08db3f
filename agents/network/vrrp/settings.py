"""The settings of virtual routers, and their form as parameters of the agent."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Final

from agents.common.net.local_addresses import Address, plain

OWNER: Final = 255
"""Priority of a node that owns the address (RFC 9568). Weights and `nopreempt` have no effect on it."""
FAULT: Final = "fault"
NUMBER: Final = "number"
"""The values of tracks for ocf:vigil:TrackFile. `NUMBER` stands for any number, which is then the weight."""
MAX_ADDRESSES: Final = 255
GROUPS: Final = {4: "224.0.0.18", 6: "ff02::12"}
_DEFAULTS: Final = {
    **dict.fromkeys(("id", "nic", "addresses", "source", "to"), ""),
    "version": "2",
    "priority": "100",
    "interval_ms": "1000",
    "adverts": "3",
    "preempt": "1",
    "preempt_delay_ms": "0",
    "pseudo_header": "1",
}


@dataclass(frozen=True, slots=True)
class Instance:
    """A virtual router. `to`: a multicast group, or the peers. `adverts`: how many may be missed.

    `pseudo_header`: whether it is in the checksum of version 3 on IPv4. keepalived includes it, and RFC 9568 does not.
    """

    id: int
    nic: str
    addresses: tuple[Address, ...]
    source: Address | None
    to: tuple[Address, ...]
    version: int
    priority: int
    interval_ms: int
    adverts: int
    preempt: bool
    pseudo_header: bool
    password: bytes = field(repr=False)
    preempt_delay_ms: int = 0


@dataclass(frozen=True, slots=True)
class Track:
    """While a node attribute has this value, `weight` is added to the priority. The weight 0 means a fault."""

    attribute: str
    value: str
    weight: int


def instance_text(values: Mapping[str, str]) -> str:
    """Return the words of an instance, without the defaults."""
    return " ".join(f"{name}={value}" for name, value in values.items() if value not in ("", _DEFAULTS[name]))


def read_instance(text: str, password: str = "") -> Instance:
    """Read words such as `id=51 nic=eth0 addresses=192.0.2.1`. Raise ValueError with the expected value."""
    given = dict(_DEFAULTS)
    for word in text.split():
        name, equals, value = word.partition("=")
        if not equals or name not in given:
            raise ValueError(f"{word!r}: expected NAME=VALUE with one of {', '.join(_DEFAULTS)}")
        given[name] = value

    def number(name: str, least: int, most: int) -> int:
        if not re.fullmatch(r"[0-9]{1,9}", given[name]) or not least <= int(given[name]) <= most:
            raise ValueError(f"{name} is {given[name]!r}, expected a number from {least} to {most}")
        return int(given[name])

    addresses, source, to = (read_addresses(given[name]) for name in ("addresses", "source", "to"))
    family, *others = {each.version for each in (*addresses, *source, *to)} or {4}
    if others or len(addresses) > MAX_ADDRESSES:
        raise ValueError(f"expected at most {MAX_ADDRESSES} addresses, and one family for addresses, source and peers")
    if not given["nic"] and not (source and to):
        raise ValueError("expected an interface, or else a source and peers")
    version = 3 if family == 6 else number("version", 2, 3)
    return Instance(
        id=number("id", 1, 255),
        nic=given["nic"],
        addresses=addresses,
        source=source[0] if source else None,
        to=to or (ip_address(GROUPS[family]),),
        version=version,
        priority=number("priority", 1, OWNER),
        interval_ms=number("interval_ms", *((1000, 255_000) if version == 2 else (10, 40_950))),
        adverts=number("adverts", 1, 100),
        preempt=bool(number("preempt", 0, 1)),
        pseudo_header=bool(number("pseudo_header", 0, 1)) or family == 6,
        password=password.encode()[:8] if version == 2 else b"",
        preempt_delay_ms=number("preempt_delay_ms", 0, 1_000_000),
    )


def read_addresses(text: str) -> tuple[Address, ...]:
    """Read addresses with commas between them. Raise ValueError for anything else."""
    return tuple(ip_address(each) for each in text.split(",") if each)


def scoped(address: Address, nic: str) -> Address:
    """Return a link-local address of IPv6 with its interface, as `fe80::1%eth0`. Each link may have the same one."""
    return ip_address(f"{plain(address)}%{nic}") if nic and address.version == 6 and address.is_link_local else address


def read_track(word: str) -> Track:
    if added := re.fullmatch(rf"(.+):{NUMBER}:add", word):
        return Track(added[1], NUMBER, 1)
    found = re.fullmatch(r"(.+):([01]|fault):(fault|-?[0-9]{1,3})", word)
    if found is None:
        raise ValueError(f"{word!r}: expected ATTRIBUTE:VALUE:EFFECT, such as web:0:fault or web:0:-20")
    return Track(found[1], found[2], 0 if found[3] == "fault" else int(found[3]))


def weight_of(tracks: Sequence[Track], attributes: Mapping[str, str]) -> int | None:
    """Return the sum of the weights that apply; None for a fault."""
    weights = [each.weight for each in tracks if attributes.get(each.attribute) == each.value]
    told = (attributes.get(each.attribute, "") for each in tracks if each.value == NUMBER)
    numbers = [int(each) for each in told if re.fullmatch(r"-?[0-9]{1,9}", each)]
    return sum(weights + numbers) if all(weights) else None

"""Reads the parameters of a director, and checks all of them together."""

import ipaddress
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

MOST_WEIGHT: Final = 65535
PROTOCOLS: Final = ("tcp", "udp", "sctp")
SCHEDULERS: Final = ("rr", "wrr", "lc", "wlc", "lblc", "lblcr", "dh", "sh", "sed", "nq", "mh", "fo", "ovf", "twos")
"""Schedulers of IPVS."""


class Forward(StrEnum):
    """Way in which packets reach a real server."""

    NAT = "nat"
    DIRECT = "dr"
    TUNNEL = "tun"


class Wrong(ValueError):
    """Raised for an invalid parameter. The message has the text and what was expected."""


@dataclass(frozen=True, slots=True, order=True)
class Real:
    address: str
    port: int
    weight: int = 1

    @property
    def name(self) -> str:
        return join(self.address, self.port)


@dataclass(frozen=True, slots=True)
class Service:
    """Virtual service. `persistence_s` 0: the scheduler chooses a server for each connection.

    `sorry`: the server that answers if no real server is left.
    """

    name: str
    address: str
    port: int
    reals: tuple[Real, ...]
    protocol: str = "tcp"
    scheduler: str = "wlc"
    forward: Forward = Forward.NAT
    persistence_s: int = 0
    sorry: Real | None = None
    masquerade: bool = True
    nic: str = ""

    @property
    def version(self) -> int:
        return 6 if ":" in self.address else 4

    def reach(self, real: Real) -> tuple[str, int]:
        """Return the address and port to which the kernel sends a server's packets.

        A sorry server usually has a loopback address. With `nat`, the kernel drops packets from outside for such an
        address. The virtual address is also on this machine, and works instead.

        The other methods keep the port that the client has asked for, and ipvsadm lists the server with that port.
        """
        if self.forward is not Forward.NAT:
            return real.address, self.port
        here = ipaddress.ip_address(real.address).is_loopback
        return (self.address if here else real.address), real.port


def join(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def endpoint(text: str, port: int = 0) -> tuple[str, int]:
    """Return the address and port of a text such as "10.0.0.1:80" or "[2001:db8::1]:80".

    An address alone gets the default `port`.
    """
    host, colon, number = text.rpartition(":")
    if (text.startswith("[") and text.endswith("]")) or not colon or (":" in host and not host.startswith("[")):
        host, number = text, ""
    try:
        address = str(ipaddress.ip_address(host.strip("[]")))
    except ValueError:
        raise Wrong(f"{text!r} is no address, expected one such as 10.0.0.1:80 or [2001:db8::1]:80") from None
    if number and (not number.isdigit() or not 0 < int(number) < 65536):
        raise Wrong(f"{text!r} has no port from 1 to 65535")
    if not number and not port:
        raise Wrong(f"{text!r} has no port")
    return address, int(number or port)


def servers(text: str, port: int, version: int) -> tuple[Real, ...]:
    """Return the servers in a text such as "10.0.0.11 10.0.0.12:8080=3".

    A port or weight is only needed if it differs from the default.
    """
    found: dict[str, Real] = {}
    for word in text.replace(",", " ").split():
        where, equals, weight = word.partition("=")
        if equals and (not weight.isdigit() or int(weight) > MOST_WEIGHT):
            raise Wrong(f"{word!r} has no weight from 0 to {MOST_WEIGHT}")
        address, own_port = endpoint(where, port)
        if (":" in address) != (version == 6):
            raise Wrong(f"{word!r} and the virtual address are not of the same IP version")
        real = Real(address, own_port, int(weight) if equals else 1)
        if real.name in found:
            raise Wrong(f"{real.name} is there twice")
        found[real.name] = real
    return tuple(found.values())

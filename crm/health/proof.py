"""Judges what is proven about a service: for `crm protect`, `crm drill` and the console.

Theory of operation. Each of the three collects `Evidence` in its own way, and only this module judges it. A service is
proven if each way in which it serves clients was tried:

- A TCP protocol needs an answer at the service's address, from another node.
- UDP has no handshake, so only a check that is a command tries it. A TCP port beside it says nothing about it.
- A command that does not name the service's address is no client of that address.
- That a machine has the address proves nothing. Nor does an answer to Vigil's own DNS query, which names no zone.

A service without an address and a port has no clients to ask, so its monitors are enough. This module has no I/O.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from ipaddress import ip_address
from typing import Final

from agents.common.foreign_text import command_line
from agents.common.net.health_check import port_of, url_of
from agents.common.secrecy import STASHED, covered, values_in
from crm.health.checks.client_answers import RANDOM_PORTS
from crm.health.protocols import DISCOVERY_PORTS, DNS, TCP, UDP, Protocol, Socket, advise_check, name_ports
from crm.policy.reasons.words import listed

_QUIC_PORTS: Final = frozenset((443, 8443))
"""A client of HTTP/3 falls back to the TCP port of the same number."""


class Grade(StrEnum):
    """From the best to the worst. Scripts read the values."""

    PROVEN = "proven"
    UNTESTED = "untested"
    FAILED = "failed"


def worst(grades: Iterable[Grade | None]) -> Grade | None:
    return max(filter(None, grades), key=list(Grade).index, default=None)


@dataclass(frozen=True, slots=True)
class Evidence:
    """What is known about a service while it runs on `node`."""

    service: str
    node: str
    ips: tuple[str, ...] = ()
    """The addresses at which its clients expect it."""
    sockets: tuple[Socket, ...] = ()
    knows_udp: bool = True
    answered: tuple[str, ...] = ()
    """The URLs and commands with which another node has got a good answer at one of `ips`."""
    checks: tuple[str, ...] = ()
    """Its own checks that pass on `node`, without those that another node has tried in vain."""
    earlier: tuple[Socket, ...] = ()
    """Its sockets on the node from which it has come."""
    failures: tuple[str, ...] = ()
    """Sentences about the questions that it had to answer, and has not."""
    left: tuple[str, ...] = ()
    """Sentences about the data that do not follow it."""
    protect: tuple[str, ...] = ()
    """The words that name it for `crm protect`; none if that command cannot give it a check."""

    def advise_check(self, sockets: Iterable[Socket]) -> str:
        """Return the advice of `advise_check`. The option replaces all checks, so the command repeats the URLs."""
        kept = (word for each in self.checks if show_check(each) == each for word in ("--check", each))
        return advise_check(self.protect and (*self.protect, *kept), next(iter(self.ips), ""), sockets)


@dataclass(frozen=True, slots=True)
class Proof:
    """Sentences. `remarks` name the details that were not tried, and lower no grade."""

    failures: tuple[str, ...] = ()
    untested: tuple[str, ...] = ()
    left: tuple[str, ...] = ()
    remarks: tuple[str, ...] = ()
    passed: tuple[str, ...] = ()
    """The checks on its own node on which the proof rests."""

    @property
    def clients(self) -> Grade:
        return Grade.FAILED if self.failures else Grade.UNTESTED if self.untested else Grade.PROVEN

    @property
    def failover(self) -> Grade:
        """A service that answers without its data has failed."""
        return Grade.FAILED if self.left else self.clients


def judge(evidence: Evidence) -> Proof:
    public, reached = _public(evidence.sockets), _reached(evidence.sockets, evidence.ips)
    elsewhere = [each for each in public if (each.kind, each.port) not in {(one.kind, one.port) for one in reached}]
    dead = _dead(evidence, reached, elsewhere)
    if failures := (*evidence.failures, *_not_listening(evidence, dead), *_closed(evidence, public)):
        return Proof(failures, left=evidence.left)
    passed = (
        each for each in evidence.checks if each not in evidence.answered and (is_command(each) or not evidence.ips)
    )
    # A program that has just started may not have opened its ports yet.
    untried = _untried(evidence, _reached((*evidence.sockets, *evidence.earlier), evidence.ips))
    remarks = _remarks(evidence, [each for each in reached if each not in untried], elsewhere)
    untested = tuple(_untested(evidence, reached, untried))
    return Proof((), untested, evidence.left, tuple(remarks), tuple(map(show_check, passed)))


def _public(sockets: Iterable[Socket]) -> list[Socket]:
    return [each for each in sockets if not each.is_local and each.port not in RANDOM_PORTS]


def _reached(sockets: Iterable[Socket], ips: Sequence[str]) -> list[Socket]:
    return [each for each in _public(sockets) if not ips or is_at(each, ips)]


def _dead(evidence: Evidence, reached: Sequence[Socket], elsewhere: Sequence[Socket]) -> list[Socket]:
    """Return the sockets that clients miss at the address. A port for peers may well be on the node's own address."""
    served = {each.protocol for each in reached}
    known = [each for each in elsewhere if each.protocol and each.protocol not in served]
    return known if known or reached or evidence.answered else list(filter(_is_for_clients, elsewhere))


def is_at(socket: Socket, ips: Iterable[str]) -> bool:
    return not socket.host or _spell(socket.host) in map(_spell, ips)


def _spell(address: str) -> str:
    try:
        return str(ip_address(address.partition("%")[0]))
    except ValueError:  # A resource may name its address by a host name.
        return address


def is_command(check: str) -> bool:
    return _port_of(check) is None


def commands_for(ip: str, checks: Iterable[str]) -> list[str]:
    """Return the commands that name an address. They are a client's, so another node can run them, too."""
    return [each for each in checks if is_command(each) and re.search(rf"(?<![\w.]){re.escape(ip)}(?!\.?\w)", each)]


def show_check(check: str) -> str:
    text = covered(check, values_in({"check": check}))
    return f"the check `{text}`" if is_command(check) else text


def _port_of(check: str) -> int | None:
    try:
        url = url_of(check)
    except ValueError:  # The configuration hides it, because it has a secret. A URL has no login.
        return None
    return port_of(url) if url else None


def _is_for_clients(socket: Socket) -> bool:
    return socket.kind == TCP or socket.port not in DISCOVERY_PORTS


def _has_client(evidence: Evidence) -> bool:
    """Return whether a command that passes acts as a client. `systemctl is-active` does not."""
    commands = list(filter(is_command, (*evidence.checks, *evidence.answered)))
    if not evidence.ips or STASHED in commands:  # The text of a hidden command has a password, so it logs in.
        return bool(commands)
    return any(commands_for(ip, commands) for ip in evidence.ips)


def _untried(evidence: Evidence, reached: Sequence[Socket]) -> list[Socket]:
    """Return the sockets that serve clients in a way that nothing has tried."""
    # Without an address, a check on its own node may be all that can be had.
    tried = evidence.answered if evidence.ips else (*evidence.checks, *evidence.answered)
    ports = {_port_of(each) for each in tried}
    has_command = _has_client(evidence)
    protocols = {each.protocol for each in reached if each.kind == TCP and each.port in ports}

    def is_tried(socket: Socket) -> bool:
        if socket.kind == UDP:
            return has_command or not _is_for_clients(socket) or socket.port in ports & _QUIC_PORTS
        return None in ports or (socket.protocol in protocols if socket.protocol else bool(tried))

    return [each for each in reached if not is_tried(each)]


def _untested(evidence: Evidence, reached: Sequence[Socket], untried: Sequence[Socket]) -> Iterator[str]:
    name, ip = evidence.service, next(iter(evidence.ips), "")
    has_command = _has_client(evidence)
    for protocol, sockets in _by_protocol(untried).items():
        what = f"{protocol.name} on {name_ports(sockets)}" if protocol else name_ports(sockets)
        if ip and all(each.kind == TCP for each in sockets):
            yield f"No other node has an answer from {what} at {listed(evidence.ips)}."
        elif protocol is DNS:
            yield f"Nothing has asked {name} for a name that it serves. Add {evidence.advise_check(sockets)}"
        else:
            yield f"Nothing has tried {what} as a client. Add {evidence.advise_check(sockets)}"
    if untried or has_command:
        return
    if ip and not evidence.answered:
        yield f"Nothing has asked {name} at {listed(evidence.ips)} as a client. Add {evidence.advise_check(reached)}"
    elif not evidence.knows_udp:
        yield f"{evidence.node} has not told the UDP ports of {name}."


def _not_listening(evidence: Evidence, dead: Sequence[Socket]) -> Iterator[str]:
    name, ips = evidence.service, listed(evidence.ips)
    for protocol, sockets in _by_protocol(dead).items():
        hosts = listed(sorted({each.host for each in sockets}))
        yield (
            f"{name} does not serve {f'{protocol.name} ' if protocol else ''}at {ips}: on {evidence.node}, "
            f"it has opened {name_ports(sockets)} only at {hosts}."
        )
    if dead:
        yield (
            f"Many programs open only the addresses that exist at their start. Let its settings name {ips} or all "
            f"addresses, and restart it:  {command_line(('crm', 'resource', 'restart', name))}"
        )


def _closed(evidence: Evidence, public: Sequence[Socket]) -> Iterator[str]:
    """Yield the UDP protocols that it has lost in a move. No question would notice that."""
    present = {each.protocol for each in public}
    had = (each for each in evidence.earlier if each.kind == UDP and not each.is_local)
    for protocol, sockets in _by_protocol(had if evidence.knows_udp else ()).items():
        if protocol and protocol not in present:
            yield f"{evidence.service} does not serve {protocol.name}: it has not opened {name_ports(sockets)}."


def _remarks(evidence: Evidence, tried: Sequence[Socket], elsewhere: Sequence[Socket]) -> Iterator[str]:
    if not evidence.ips:
        return
    asked, ips = {_port_of(each) for each in evidence.answered}, listed(evidence.ips)
    if rest := [each for each in tried if each.kind == TCP and each.port not in asked and None not in asked]:
        yield f"No node has asked {name_ports(rest)}."
    if elsewhere:
        yield f"Clients of {ips} cannot reach {name_ports(elsewhere)}, which it has opened only at other addresses."
    if None not in asked:
        yield from _on_all_addresses(evidence)


def _on_all_addresses(evidence: Evidence) -> Iterator[str]:
    """Yield the fault that only a client on another machine finds."""
    udp, ips = [each for each in _public(evidence.sockets) if each.kind == UDP], listed(evidence.ips)
    # Vigil's own query finds that fault in a name server.
    safe = {*DNS.ports, *(each.port for each in udp if each.host and is_at(each, evidence.ips))}
    anywhere = [each for each in udp if not each.host and each.port not in safe and _is_for_clients(each)]
    if anywhere:
        yield (
            f"It has opened {name_ports(anywhere)} on all addresses. Some programs then answer from the node's own "
            f"address, and clients drop that. Let it listen on {ips}, or try a client on another machine."
        )


def _by_protocol(sockets: Iterable[Socket]) -> dict[Protocol | None, list[Socket]]:
    found: dict[Protocol | None, list[Socket]] = {}
    for each in sockets:
        found.setdefault(each.protocol, []).append(each)
    return found

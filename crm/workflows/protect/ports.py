"""Tries the UDP ports of a service and the firewalls of its spares, and names the ports that were not tried.

UDP has no handshake, so only a question in the application's protocol proves something. Vigil can ask DNS.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from ipaddress import ip_address
from typing import TYPE_CHECKING, Final

from agents.checks.port_probe import MAX_TRIED, how_to_open
from agents.common.net.health_check import port_of, url_of
from agents.services.units.facts import DNS_CHECK, DNS_PORT, PORT_CHECK
from crm.workflows.driver.plan import Report
from crm.workflows.protect import nodes

if TYPE_CHECKING:
    from crm.admin.verbs.target import Target
    from crm.workflows.protect.nodes import Survey

MOST_NAMED: Final = 8
"""A busy resolver or a media server has hundreds of ports."""


def by_udp(target: Target, ip: str, hosts: Survey, home: str, other: str) -> Report:
    """Let `other` ask the service that runs on `home`."""
    sockets = _udp(hosts, home)
    if sockets is None:
        return Report((), remaining=(f"UDP was not tested, because {home} does not tell its UDP ports.",))
    rest = [(host, port) for host, port in sockets if port != DNS_PORT]
    if rest == sockets or _udp(hosts, other) is None:
        return Report((), remaining=tuple(_untested_udp(ip, sockets)))
    answers = nodes.call(target, "application.inspect", other, step="ask", ip=ip, units="", stop="", checks=DNS_CHECK)
    sender, remaining = answers[DNS_CHECK], tuple(_untested_udp(ip, rest))
    if not sender:  # The server may ignore the node on purpose.
        hint = f"Check the firewall of {home}, where the server listens, and whom it serves."
        return Report((), remaining=(f"{other} gets no DNS answer from {ip} by UDP. {hint}", *remaining))
    if ip_address(sender) != ip_address(ip):
        wrong = f"{other} has asked {ip} for a name by UDP, but the answer came from {sender}. Clients drop it."
        return Report(
            (), (wrong, f"Let the server listen on {ip} itself. See:  crm help guide/applications"), remaining
        )
    return Report((f"{other} gets a DNS answer from {ip} by UDP.",), remaining=remaining)


def of_spares(target: Target, ip: str, hosts: Survey, home: str, other: str) -> Report:
    """Try the service's TCP ports on the spares, as the rounds do (`crm.health.checks.firewalls`)."""
    own = {node: each.address.own for node, each in hosts.machines.items() if each.address.own}
    if not {home, other} <= own.keys():
        return Report(())
    units = hosts.machines[home].units.values()
    forwarded = {port for unit in units for _, port in unit.forwarded}
    ports = sorted({port for unit in units for host, port in unit.listens if host in ("", ip)} - forwarded)[:MAX_TRIED]

    def closed(asker: str, node: str, ports: Sequence[int]) -> dict[int, str]:
        order = {"step": "ask", "ip": own[node], "units": "", "stop": ""}
        checks = "\n".join(f"{PORT_CHECK}{port}" for port in ports)
        answers = nodes.call(target, "application.inspect", asker, checks=checks, **order) if ports else {}
        return {port: verb for port in ports if (verb := answers[f"{PORT_CHECK}{port}"])}

    ports = sorted({*ports} - closed(other, home, ports).keys())
    found = {node: closed(home, node, ports) for node in own if node != home and ports}
    return Report(
        tuple(f"No firewall closes {_named('TCP', {*ports})} on {node}." for node, each in found.items() if not each),
        remaining=tuple(
            f"The firewall of {node} {next(iter(each.values()))} {_named('TCP', {*each})}, so no client is served "
            f"there after a failover. On {node}, {how_to_open(each)}."
            for node, each in found.items()
            if each
        ),
    )


def untested_tcp(ip: str, listens: Sequence[tuple[str, int]], checks: Iterable[str]) -> Iterator[str]:
    asked = {port_of(url) for url in map(url_of, checks) if url}
    rest = [(host, port) for host, port in _public(listens) if port not in asked]
    if ports := {port for host, port in rest if host in ("", ip)}:
        yield f"Not tested: {_named('TCP', ports)}."
    yield from _elsewhere("TCP", ip, rest)


def _untested_udp(ip: str, sockets: Sequence[tuple[str, int]]) -> Iterator[str]:
    bound = {port for host, port in sockets if host == ip}
    if bound:
        yield f"Not tested: {_named('UDP', bound)}."
    if anywhere := {port for host, port in sockets if not host} - bound:
        yield (
            f"Not tested: {_named('UDP', anywhere)}, on all addresses. Try a client, because some programs then answer "
            f"from the node's own address instead of {ip}."
        )
    yield from _elsewhere("UDP", ip, sockets)


def _elsewhere(protocol: str, ip: str, sockets: Sequence[tuple[str, int]]) -> Iterator[str]:
    if ports := {port for _, port in sockets} - {port for host, port in sockets if host in ("", ip)}:
        yield f"The service has {_named(protocol, ports)} only on other addresses than {ip}."


def _udp(hosts: Survey, node: str) -> list[tuple[str, int]] | None:
    """Return the service's UDP sockets on a node, or None if they are unknown."""
    found = [unit.udp for unit in hosts.machines[node].units.values()] if node in hosts.machines else [None]
    return None if None in found else _public(place for each in found for place in each or ())


def _public(sockets: Iterable[tuple[str, int]]) -> list[tuple[str, int]]:
    return [(host, port) for host, port in sockets if not (host.startswith("127.") or host == "::1")]


def _named(protocol: str, ports: set[int]) -> str:
    more = f" and {len(ports) - MOST_NAMED} more" if len(ports) > MOST_NAMED else ""
    return f"{protocol} port{'s' * (len(ports) > 1)} {', '.join(map(str, sorted(ports)[:MOST_NAMED]))}{more}"

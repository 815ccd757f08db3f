"""Asks a service at its address from another node, and tries the firewalls of its spares.

`crm.health.proof` judges the answers. UDP has no handshake, so only a question in the application's protocol proves
something. Vigil's own DNS query shows only who answers.
"""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from ipaddress import ip_address

from agents.checks.port_probe import MAX_TRIED, how_to_open
from agents.checks.service_probe import public_checks
from agents.common.known_agents import CONTAINER, Kind
from agents.common.net.health_check import port_of, url_of
from agents.services.guests import run_line
from agents.services.units.facts import DNS_CHECK, PORT_CHECK, Unit
from crm.admin.verbs.target import Target
from crm.cib import claims
from crm.cib.settings import Reader
from crm.health.proof import Evidence, Grade, commands_for, is_at, judge, show_check
from crm.health.protocols import DNS, TCP, UDP, Socket, name_ports, sockets_of
from crm.workflows.driver.plan import Report
from crm.workflows.protect import nodes
from crm.workflows.protect.nodes import Survey
from crm.workflows.protect.service import Service
from crm.workflows.steps.orders import Application


def with_sockets(evidence: Evidence, units: Iterable[Unit]) -> Evidence:
    """Add the sockets of the units on the service's node."""
    known = list(units)
    own = sockets_of((one for each in known for one in each.listens), (one for each in known for one in each.udp or ()))
    sockets = tuple(sorted({*evidence.sockets, *own}))
    return replace(evidence, sockets=sockets, knows_udp=all(each.udp is not None for each in known))


def published(options: str) -> tuple[Socket, ...]:
    """Return the sockets that the options of a container publish."""
    parsed = run_line.parse(shlex.split(options))[0]
    return sockets_of(run_line.tcp_ports(parsed), run_line.udp_ports(parsed))


def configured(settings: Reader, own: Iterable[Service]) -> Iterator[Socket]:
    """Yield the sockets that the parameters of resources name."""
    for element in (each for service in own for each in service.others):
        if claims.uses(settings, element, CONTAINER):
            yield from published(settings.parameter(element, "options").text)
        else:
            claimed = (each.value for each in claims.of(settings, element) if each.kind is Kind.PORT)
            yield from (Socket(TCP, "", int(each)) for each in claimed if each.isdecimal())


def addresses_to_ask(own: Iterable[Service], ips: Iterable[str]) -> tuple[str, ...]:
    """Return none for a service that is only an address. It has no application that clients could ask."""
    return tuple(dict.fromkeys(ips)) if any(each.units or each.checks or each.others for each in own) else ()


def words_for(settings: Reader, own: Sequence[Service]) -> tuple[str, ...]:
    """Return the words that name a service for `crm protect --check`; none if it is no unit and no container."""
    plain = [each for each in own if not each.is_cloned]
    if units := [unit for each in plain for unit in each.units]:
        return (min(units, key=lambda each: not each.endswith(".service")),)
    containers = (one for each in plain for one in each.others if claims.uses(settings, one, CONTAINER))
    return next((("--container", settings.parameter(each, "name").text) for each in containers), ())


def urls_for(ip: str, checks: Sequence[str], sockets: Sequence[Socket]) -> list[str]:
    """Return how a client would ask by TCP. A UDP service may well keep its control port to its own node."""
    tcp = [each for each in sockets if each.kind == TCP]
    if tcp and all(each.is_local for each in tcp) and any(each.protocol and each.kind == UDP for each in sockets):
        return []
    return public_checks(ip, checks, [(each.host, each.port) for each in tcp])


def urls_at_name(ip: str, evidence: Evidence) -> list[str]:
    """Return how a client of a DNS name would ask at one of its addresses. NAT may hide where the service listens."""
    public = [Socket(each.kind, "", each.port) for each in evidence.sockets if not each.is_local]
    return urls_for(ip, evidence.checks, public) if ip else []


def serves_dns(ip: str, sockets: Iterable[Socket]) -> bool:
    return any(each.protocol is DNS and is_at(each, [ip]) for each in sockets)


def ask(target: Target, evidence: Evidence, other: str, *, knows_dns: bool = True) -> tuple[Evidence, Report]:
    """Let `other` ask the service at its first address. `knows_dns`: that node can send a DNS query."""
    ip, home = evidence.ips[0], evidence.node
    urls, commands = urls_for(ip, evidence.checks, evidence.sockets), commands_for(ip, evidence.checks)
    failed = nodes.ask(target, other, (*urls, *commands))
    answered = tuple(each for each in (*urls, *commands) if each not in failed)
    silent = tuple(f"{other} gets no good answer from {show_check(each)}: {why}." for each, why in failed.items())
    done = (f"{other} gets an answer from {', '.join(map(show_check, answered))}.",) if answered else ()
    if urls and not answered:
        asked = Report((), (*silent, *_hints(ip, home, urls, evidence.sockets)))
    else:
        asked = Report(done, remaining=silent)
    if knows_dns and serves_dns(ip, evidence.sockets):
        asked = asked.followed_by(_by_dns(target, ip, home, other))
    passing = tuple(each for each in evidence.checks if each not in commands or each not in failed)
    return replace(evidence, answered=answered, checks=passing), asked


def judged(evidence: Evidence, asked: Report) -> Report:
    """Return a report of questions with its grade. Data that stay behind do not make the set-up fail."""
    proof = judge(replace(evidence, failures=(*evidence.failures, *asked.failures)))
    passed = (f"{evidence.node} passes {', '.join(proof.passed)}.",) if proof.passed else ()
    done = (*asked.done, *passed) if proof.clients is not Grade.FAILED else asked.done
    remaining = (*asked.remaining, *proof.remarks)
    return Report(done, proof.failures, remaining, proof.failover, (*proof.untested, *proof.left))


def _hints(ip: str, home: str, urls: Sequence[str], sockets: Sequence[Socket]) -> list[str]:
    tcp = [each for each in sockets if each.kind == TCP]
    if tcp and not any(is_at(each, [ip]) for each in tcp):
        where = ", ".join(f"{each.host} port {each.port}" for each in tcp)
        return [f"The service listens only on {where}. Let it listen on {ip}, or on all addresses."]
    closed = how_to_open(port_of(url) for url in map(url_of, urls) if url)
    return [f"Check the firewall of {home}, and the application's settings. If a port is closed, {closed}."]


def _by_dns(target: Target, ip: str, home: str, other: str) -> Report:
    answers = nodes.call(target, "application.inspect", other, "ask", Application(ip=ip, checks=(DNS_CHECK,)))
    if not (sender := answers[DNS_CHECK]):  # The server may ignore the node on purpose.
        hint = f"Check the firewall of {home}, where the server listens, and whom it serves."
        return Report((), remaining=(f"{other} gets no DNS answer from {ip} by UDP. {hint}",))
    if ip_address(sender) != ip_address(ip):
        wrong = f"{other} has asked {ip} for a name by UDP, but the answer came from {sender}. Clients drop it."
        return Report((), (wrong, f"Let the server listen on {ip} itself. See:  crm help recipes/applications"))
    return Report((f"{other} gets a DNS answer from {ip} by UDP.",))


def of_spares(target: Target, ip: str, hosts: Survey, home: str, other: str) -> Report:
    """Try the service's TCP ports on the spares, as the rounds do (`crm.health.checks.firewalls`)."""
    own = {node: each.address.own for node, each in hosts.machines.items() if each.address.own}
    if not {home, other} <= own.keys():
        return Report(())
    units = hosts.machines[home].units.values()
    forwarded = {port for unit in units for _, port in unit.forwarded}
    ports = sorted({port for unit in units for host, port in unit.listens if host in ("", ip)} - forwarded)[:MAX_TRIED]

    def closed(asker: str, node: str, ports: Sequence[int]) -> dict[int, str]:
        order = Application(ip=own[node], checks=tuple(f"{PORT_CHECK}{port}" for port in ports))
        answers = nodes.call(target, "application.inspect", asker, "ask", order) if ports else {}
        return {port: verb for port in ports if (verb := answers[f"{PORT_CHECK}{port}"])}

    ports = sorted({*ports} - closed(other, home, ports).keys())
    found = {node: closed(home, node, ports) for node in own if node != home and ports}
    return Report(
        tuple(f"No firewall closes {_named(ports)} on {node}." for node, each in found.items() if not each),
        remaining=tuple(
            f"The firewall of {node} {next(iter(each.values()))} {_named(each)}, so no client is served "
            f"there after a failover. On {node}, {how_to_open(each)}."
            for node, each in found.items()
            if each
        ),
    )


def _named(ports: Iterable[int]) -> str:
    return name_ports(Socket(TCP, "", each) for each in ports)

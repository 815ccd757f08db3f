"""Checks that a machine can hold the address of a database, and can find the other servers."""

import ipaddress
import json
import socket
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cache
from pathlib import Path

from agents.checks.port_probe import CLOSED, MAX_TRIED, how_to_open, knock
from agents.checks.problem import HostProblem, Unmet
from agents.common.net import routed
from agents.databases import listening
from agents.databases.setup.job import Job
from agents.keeper import links
from agents.network.cloud import inspection as cloud
from agents.runner.host import own_addresses


@cache
def _offer(ip: str) -> cloud.Offer | None:
    return cloud.inspect(ip)


def describe_provider(ip: str) -> dict[str, str]:
    """Return the settings that tell the wizard how a provider moves an address. There are none for other addresses."""
    offer = _offer(ip)
    return {"provider": offer.provider, **({"translated": "yes"} if offer.translated else {})} if offer else {}


def network_of(ip: str) -> str:
    """Return the network of an address's clients, else "". The clients of a provider's public address are unknown."""
    if (offer := _offer(ip)) and offer.public:
        return ""
    own = next((str(each.network) for each in own_addresses() if ipaddress.ip_address(ip) in each.network), "")
    return own or (routed.find_way(ip).network if offer else "")


def problems(job: Job) -> Iterator[str]:
    wanted, own = ipaddress.ip_address(job.ip), own_addresses()
    if any(each.ip == wanted for each in own):
        yield f"it has the address {wanted}; the database needs an unused one"
    elif offer := _offer(job.ip):
        yield from map(str, offer.obstacles)
        if offer.stranger:
            yield f"{wanted} is in use by {offer.stranger}; the database needs an unused address"
    elif not network_of(job.ip):
        networks = ", ".join(dict.fromkeys(str(each.network) for each in own))
        yield f"{wanted} is in none of its networks ({networks}); {cloud.advise()}"
    yield from map(str, unknown_names(name for name in job.servers if name != job.node))


def closed_ports(job: Job, ports: Sequence[str], *, by_name: bool = False) -> Iterator[str]:
    """Yield the ports that a firewall of another server closes, on the way that the replication takes."""
    hosts = {} if by_name else _read_links(job)
    others = {name: [*hosts.get(name, {}).values(), name][0] for name in job.servers if name != job.node}
    doors = [(name, int(port)) for name in others for port in ports if port.isdecimal()]
    with ThreadPoolExecutor(MAX_TRIED) as threads:
        answers = threads.map(lambda door: knock(socket.SOCK_STREAM, "", others[door[0]], door[1]), doors)
    closed = {door: CLOSED[answer] for door, answer in zip(doors, answers, strict=True) if answer in CLOSED}
    for name in others:
        if own := {port: verb for (node, port), verb in closed.items() if node == name}:
            named = f"port{'s' * (len(own) > 1)} {' and '.join(map(str, own))}"
            verb = next(iter(own.values()))
            yield f"the firewall of {name} {verb} its packets to TCP {named}; on {name}, {how_to_open(own)}"


def names_beside_links(job: Job) -> Iterator[str]:
    """Yield the servers whose name leads to an address at which they will not listen. Redis's agent uses the names."""
    for name, own in _read_links(job).items() if job.listen != "*" else ():
        found = _addresses_of(name) if name in job.servers and name != job.node else ()
        if astray := sorted(set(found) - {*own.values(), *listening.split(job.listen)}):
            yield (
                f"the name {name} leads to {astray[0]}, which is on no link of the cluster. Give it only "
                f"{next(iter(own.values()))} in /etc/hosts, or add that address to listen="
            )


def own_links(job: Job) -> list[str]:
    return list(_read_links(job).get(job.node, {}).values())


def leads_to(names: Iterable[str], addresses: Iterable[str]) -> bool:
    return not set(addresses).isdisjoint(address for name in names for address in _addresses_of(name))


def _read_links(job: Job) -> links.Hosts:
    with suppress(OSError):
        return links.hosts_in(json.loads(Path(job.run_dir, "resolved.json").read_bytes()))
    return {}


def unknown_names(names: Iterable[str]) -> Iterator[HostProblem]:
    for name in (each for each in names if not _addresses_of(each)):
        yield HostProblem(
            Unmet.NAME_UNKNOWN, f"it finds no address for the name {name}", "add it to /etc/hosts", about=name
        )


def _addresses_of(name: str) -> list[str]:
    """Return the addresses of another machine."""
    try:
        found = {str(each[4][0]) for each in socket.getaddrinfo(name, None)}
    except OSError:
        return []
    return sorted(each for each in found if not ipaddress.ip_address(each).is_loopback)

"""Tells `crm cluster secure` who uses a service of this machine, and what prevents its new settings.

It changes nothing. It sees only the clients that are connected now, or whose connection the kernel still remembers.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from ipaddress import ip_address
from pathlib import Path
from typing import Any, Final

from agents.checks.step_program import serve
from agents.databases import listening
from agents.databases.setup import mariadb, network, postgresql, redis
from agents.databases.setup.job import Job, Reach
from agents.keeper import membership
from agents.runner.host import StepError, own_addresses
from agents.sdk import AgentFailure
from agents.services.units import sockets

NFS_PORT: Final = "2049"
_DATABASES: Final = {"postgresql": postgresql, "mariadb": mariadb, "redis": redis}


def inspect(service: str, parameters: Mapping[str, str], addresses: Sequence[str], job: Job) -> Reach:
    """`parameters`: those of the resource, with the new `listen`. `addresses`: the service's own."""
    if service == "nfs":
        near = (each.network for each in own_addresses() if any(ip_address(ip) in each.network for ip in addresses))
        clients = {client for _, client in sockets.connections([NFS_PORT])}
        return Reach(clients=sorted(clients), networks=sorted({str(each) for each in near if each.num_addresses > 1}))
    found, listen = _DATABASES[service].describe_access(parameters, job), parameters["listen"]
    problems = [*found.problems, *_translated(addresses, listen)]
    if service == "redis":
        job = replace(job, listen=listen)
        problems += (*network.closed_ports(job, [found.peer_port], by_name=True), *network.names_beside_links(job))
    lost = _locked_out(listen, _links(parameters, job), found.theirs, sockets.connections(found.ports))
    return Reach(problems, locked_out=lost, port=found.peer_port)


def _links(parameters: Mapping[str, str], job: Job) -> list[str]:
    given = dict(word.partition("=")[::2] for word in parameters.get("addresses", "").split())
    return membership.own_addresses(membership.read_settings(), job.node, given)


def _locked_out(listen: str, links: Sequence[str], theirs: str, open_: set[tuple[str, str]]) -> list[tuple[str, str]]:
    if not listening.follows_cluster(listen):
        return []
    kept = listening.choose(listen, links, theirs)
    return sorted(each for each in open_ if each[0] not in kept)


def _translated(addresses: Sequence[str], listen: str) -> Iterator[str]:
    for ip in addresses if listening.follows_cluster(listen) else ():
        if "translated" in network.describe_provider(ip):
            yield f"the provider sends {ip} to the server's own address, so the firewall must decide. Add --listen '*'"


def _perform(_: str, order: dict[str, Any]) -> dict[str, Any]:
    job = Job(order["node"], order["servers"], "", run_dir=str(Path(membership.locate_settings()).parent))
    return asdict(inspect(order["service"], order["parameters"], order["addresses"], job))


if __name__ == "__main__":
    serve(_perform, StepError, AgentFailure)

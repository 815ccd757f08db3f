"""Look up the host names in a configuration before the daemons use it.

A look-up can take many seconds if the name server does not answer, and a daemon that waits for it sends no heartbeat.
The name server may even be a service of this cluster, or still without power when the nodes boot. So
`python -m crm.config resolve` looks up all names in a separate process, and writes the addresses into the resolved
configuration. A name without an answer keeps its last known address.
"""

import json
import socket
import threading
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import Final

from crm.config.addresses import ip_address, parse_endpoint
from crm.config.model import ABSENT, Config
from crm.config.resolved import FILE

LIMIT_S: Final = 5.0
"""Time for all look-ups together."""

Found = Mapping[str, list[IPv4Address | IPv6Address]]


def look_up(config: Config) -> dict[str, str]:
    """Return the known addresses of the host names in a configuration. Empty if it has no host names."""
    names = _names(config)
    if not names:
        return {}
    answers = ask(names)
    chosen = _last(config.state_dir) | {host: str(found[0]) for host, found in answers.items() if found}
    for group in _groups(config):
        chosen |= choose(group, answers)
    return {host: address for host, address in chosen.items() if host in names}


def choose(hosts: Iterable[str], answers: Found) -> dict[str, str]:
    """Return addresses of one kind, IPv4 or IPv6, for the names on a link. Empty if no kind is known for all hosts.

    The kinds are tried in the order of the resolver's answers.
    """
    known = {host: [own] if (own := ip_address(host)) else list(answers.get(host, ())) for host in hosts}
    versions = dict.fromkeys(each.version for found in known.values() for each in found)
    for version in versions:
        fitting = {host: [each for each in found if each.version == version] for host, found in known.items()}
        if all(fitting.values()):
            return {host: str(found[0]) for host, found in fitting.items() if ip_address(host) is None}
    return {}


def ask(names: Iterable[str]) -> dict[str, list[IPv4Address | IPv6Address]]:
    """Return the addresses of each name, those on loopback last. Names without an answer in time are left out."""
    found: dict[str, list[IPv4Address | IPv6Address]] = {}

    def one(name: str) -> None:
        try:
            answer = socket.getaddrinfo(name, None, type=socket.SOCK_DGRAM)
        except OSError:
            return
        addresses = [address for each in answer if (address := ip_address(str(each[4][0]))) is not None]
        found[name] = sorted(dict.fromkeys(addresses), key=lambda each: each.is_loopback)

    # These are daemon threads, so that a slow look-up does not delay the end of the process.
    threads = [threading.Thread(target=one, args=(name,), daemon=True) for name in sorted(set(names))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(LIMIT_S / len(threads))
    return dict(found)


def only_here(config: Config) -> list[str]:
    """Return a problem for each host name of this node that resolves to a loopback address.

    Other nodes cannot reach this node there.
    """
    if len(config.nodes) < 2:
        return []
    names = [end.host for end in config.node.endpoints if end.host != ABSENT and ip_address(end.host) is None]
    return [
        f"{name} is {found[0]} on this machine, and no other node reaches it there: correct the line in /etc/hosts, "
        f"or write the address itself"
        for name, found in ask(names).items()
        if found and found[0].is_loopback and name != "localhost"
    ]


def unknown(config: Config) -> list[str]:
    """Return a problem for each host name that has no address now, and had none at the last start."""
    new = _names(config) - _last(config.state_dir).keys()
    found = ask(new)
    return [
        f"the host name {name} does not resolve: add it to /etc/hosts, or write the address itself"
        for name in sorted(new)
        if not found.get(name)
    ]


def _names(config: Config) -> set[str]:
    targets = [end.host for text in _targets(config) if (end := parse_endpoint(text, 1)) is not None]
    return {host for group in (*_groups(config), targets) for host in group if ip_address(host) is None}


def _groups(config: Config) -> list[list[str]]:
    return [_hosts_on(config, number) for number, link in enumerate(config.links) if link.mode != "serial"]


def _hosts_on(config: Config, number: int) -> list[str]:
    ends = (node.endpoints[number] for node in config.nodes if number < len(node.endpoints))
    return [end.host for end in ends if end.host != ABSENT]


def _targets(config: Config) -> Iterable[str]:
    tie_breaker = config.quorum.tie_breaker
    yield from tie_breaker.targets
    for group in tie_breaker.groups:
        yield from group.targets


def _last(state_dir: Path) -> dict[str, str]:
    """Return the addresses of host names from the last start."""
    try:
        kept = json.loads((state_dir / FILE).read_text(encoding="utf-8"))
        return {str(host): str(address) for host, address in json.loads(kept["resolved"])["hosts"].items()}
    except OSError, ValueError, KeyError, TypeError, AttributeError:
        return {}

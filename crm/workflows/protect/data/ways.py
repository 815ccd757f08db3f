"""Chooses, tries and opens the way on which a volume replicates: a tunnel, or a network that the user trusts."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from agents.checks.port_probe import opening_commands
from agents.storage.drbd.facts import Order, Volume
from crm.admin.verbs.target import Target
from crm.config.releases import too_old
from crm.workflows.driver.plan import Action, Run
from crm.workflows.protect.data import choices, nodes
from crm.workflows.protect.work import refusal
from crm.workflows.wizards.recipes import WizardError

Link = Mapping[str, str]
"""The address of each of two nodes."""
_INSTEAD: Final = (
    "if nobody else can read a network, such as a direct cable, give crm protect --trusted-network NETWORK"
)


def lacks(hosts: choices.Hosts, trusted: str) -> list[str]:
    """Return why the nodes cannot have this way. `trusted`: "" for a tunnel."""
    if older := [too_old(node) for node, each in hosts.items() if each.is_older]:
        return older
    return [f"{node}: {each.no_tunnel}" for node, each in hosts.items() if each.no_tunnel and not trusted]


def find_links(service: str, hosts: choices.Hosts, floating: Collection[str], trusted: str) -> list[dict[str, str]]:
    """Return the links that may carry a new way, the best one first. Raise WizardError."""
    if problems := lacks(hosts, trusted):
        is_choice = not any(each.is_older for each in hosts.values())
        raise refusal(service, [*problems, *[f"DRBD needs that for its encryption; {_INSTEAD}"] * is_choice])
    if not (links := choices.links(hosts, floating, trusted)) and trusted:
        found = "; ".join(f"{node} has {', '.join(one.address for one in each.links)}" for node, each in hosts.items())
        raise refusal(service, [f"expected an address of each node in the trusted network {trusted}; {found}"])
    return links


def open_link(target: Target, service: str, trial: Order, links: Sequence[Link], listening: Sequence[str]) -> Link:
    """Return the first link on which the port of the `listening` nodes is open. Raise WizardError."""
    if not links:
        raise refusal(service, ["its nodes share no network; add their names to /etc/hosts"])
    if (link := nodes.open_link(target, trial, links, listening)) is None:
        tried = " or ".join(" and ".join(each.values()) for each in links)
        closed = f"{'UDP' if trial.is_udp else 'TCP'} port {trial.port} is closed between {tried}"
        raise refusal(service, [f"{closed}; open it in both firewalls", *_openings(trial.port, is_udp=trial.is_udp)])
    return link


def opening(volumes: Mapping[str, Volume]) -> Action:
    """Return the action that gives two nodes their tunnel, and tries it. Only public keys leave the nodes."""
    one, other = volumes
    orders = {node: Order(each.name, volume=each) for node, each in volumes.items()}

    def open_tunnel(run: Run) -> None:
        keys = {node: nodes.change(run.target, node, "make_key", order)["key"] for node, order in orders.items()}
        for node, peer in ((one, other), (other, one)):
            nodes.change(run.target, node, "tunnel", replace(orders[node], peer_key=keys[peer]))
        if not all(nodes.passes_tunnel(run.target, node, order) for node, order in orders.items()):
            port = volumes[one].port
            text = f"nothing passes the tunnel between {one} and {other}. {firewall_advice(volumes[one])}"
            raise WizardError(text, list(_openings(port, is_udp=True)))

    return Action(f"Open an encrypted tunnel between {one} and {other}.", open_tunnel, "")


def described(volume: Volume) -> str:
    ends = f"DRBD connects {' and '.join(volume.addresses.values())}"
    if volume.is_tunnelled:
        return f"{ends} through an encrypted tunnel of WireGuard, on UDP port {volume.port}."
    why = f", because you trust {volume.trusted}" * bool(volume.trusted)
    return f"{ends} on TCP port {volume.port}, unencrypted{why}."


def firewall_advice(volume: Volume) -> str:
    ends = " and ".join(volume.addresses.values())
    if volume.is_tunnelled:
        return f"Check UDP port {volume.port} between {ends}, and TCP port {volume.port} on {volume.interface}."
    return f"Check TCP port {volume.port} between {ends}."


def _openings(port: int, *, is_udp: bool) -> Iterator[str]:
    """Return the commands that open the ports. A node's own firewall also sees DRBD's connection inside the tunnel."""
    ports = [*[f"{port}/udp"] * is_udp, f"{port}/tcp"]
    return (f"with {name}:  {line}" for name, line in opening_commands(ports).items())

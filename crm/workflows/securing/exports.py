"""Narrows an export of NFS to a network. By default, that is the private network of the service's address."""

from collections.abc import Collection
from functools import partial
from ipaddress import IPv6Network, ip_address, ip_network

from crm.admin.verbs import lifecycle
from crm.admin.verbs.problems import NOT_SO, VerbError
from crm.admin.verbs.resources import find, state_of
from crm.cib import addresses
from crm.workflows.driver.plan import Report, Run, Work
from crm.workflows.securing import nodes
from crm.workflows.securing.request import Subject, set_parameters
from crm.workflows.steps import orders


def plan(subject: Subject) -> Work:
    name, export = subject.name, find(subject.state, subject.name)
    own = list(addresses.of_services(subject.state.cib).get(export.outermost.id, ()))
    serving = [node.name for leaf in export.leaves() for node in leaf.active_nodes]
    given = subject.state.operations.parameters(export.leaves()[0], None)
    order = orders.Access("nfs", given, (), own)
    found = nodes.inspect(subject.target, serving or [next(n.name for n in subject.state.nodes if n.online)], order)
    network = subject.request.clients or _choose(subject, {net for each in found.values() for net in each.networks})
    clients = {client for each in found.values() for client in each.clients}
    costs = [f"The clients of {name} wait while it restarts."] if serving else []
    if lost := [each for each in clients if ip_address(each) not in ip_network(network)]:
        costs.insert(
            0,
            f"This locks these clients out of {name}: {nodes.name_clients(lost)}. "
            "To keep them, name a wider network with --clients.\n",
        )

    def prove(run: Run) -> Report:
        lifecycle.settle(run.target, subject.request.limit_s)
        leaves = find(state_of(run.target), name).leaves()
        if serving and not any(each.active_nodes and not each.failed for each in leaves):
            return Report((), (f"{name} has its new clients, but has not started. See:  crm why {name}",))
        return Report((f"{name} is converted, and exports only to {network}",))

    step = f"{name} exports {given.get('directory', 'its folder')} only to {network}."
    edit = partial(set_parameters, {name: {"clientspec": _spell(network)}})
    return Work(name, subject.line, (step,), tuple(costs), edit=edit, proof=prove)


def _choose(subject: Subject, networks: Collection[str]) -> str:
    """Return the only network, if it is private. The neighbours of a public address are strangers."""
    if len(networks) == 1 and ip_network(network := next(iter(networks))).is_private:
        return network
    raise VerbError(NOT_SO, f"the network of its clients is unknown, so name it:  {subject.line} --clients NETWORK")


def _spell(network: str) -> str:
    """exportfs(8) ends the client at the first colon, unless an IPv6 address is in brackets."""
    parsed = ip_network(network)
    return f"[{parsed.network_address}]/{parsed.prefixlen}" if isinstance(parsed, IPv6Network) else network

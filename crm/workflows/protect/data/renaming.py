"""The part of the volumes in `crm cluster rename`. `agents.storage.drbd.naming` has the rules."""

from collections.abc import Iterator

from lxml.etree import _Element

from agents.storage.drbd.facts import NAME, Order
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.config.releases import too_old
from crm.policy.replicas import drbd_bans
from crm.workflows.protect.data import nodes, resources
from crm.workflows.protect.data.resources import Parts
from crm.workflows.protect.service import Phase


def list_volumes(cib: _Element, node: str) -> list[Parts]:
    return [each for each in resources.every(cib) if node in each.nodes]


def list_obstacles(target: Target, cib: _Element, old: str, new: str) -> Iterator[str]:
    """Yield why the volumes of a node cannot follow now."""
    state = state_in(cib)
    online = {each.name for each in state.nodes if each.online and not each.unclean}
    doubts = {each.id for each in drbd_bans.read(state)}
    for parts in list_volumes(cib, old):
        head = f"{old} has the volume of {parts.service}"
        if not NAME.fullmatch(new):
            yield f"{head}, so {new} becomes its host name; expected up to 64 letters, digits and _.-"
        if parts.phase is not Phase.SERVING:
            yield f"{head}, whose data are being moved; first finish that crm protect or crm unprotect"
        if drbd_bans.doubt_id(parts.name, old) in doubts:
            yield f"{head}, and its copy has yet to be compared; wait for that, and see:  crm data status"
        for node in parts.nodes:
            if node not in (old, *online):
                yield f"{head}, and {node} has to learn the new name; first bring {node} online"
            elif node in online and nodes.inspect(target, node, Order(parts.name)).is_older:
                yield too_old(node)


def tell_peers(target: Target, cib: _Element, old: str, new: str) -> None:
    """Give the new name to the other node of each volume. The renamed node has left, and `cib` has its former name."""
    for parts in list_volumes(cib, old):
        for node in (each for each in parts.nodes if each != old):
            nodes.change(target, node, "rename_peer", Order(parts.name, names=(old, new)))

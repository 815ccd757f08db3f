"""Say which of the cluster's safeguards an edit removes: fencing, the need for quorum, or the entry of a node.

They keep two nodes from writing the same data. The cluster may be waiting for fencing or quorum before it starts
services. If an edit removes that safeguard, the services start at once, although a lost node may still run them. The
same happens if the configuration lacks the node, because the cluster then ignores what runs there, or if it takes one
node for another.
"""

import time
from collections.abc import Callable, Mapping
from copy import deepcopy
from dataclasses import dataclass

from lxml import etree

from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.fence import fence_reach
from crm.admin.verbs.problems import UNSAFE, VerbError
from crm.admin.verbs.target import Target, read
from crm.admin.verbs.unmanaged import services_on
from crm.cib.settings import Reader
from crm.policy.model import ClusterState, Primitive
from crm.policy.reasons.words import listed
from crm.policy.state import unpack


@dataclass(frozen=True, slots=True)
class Removed:
    """Warnings about a removed safeguard. `now`: what happens at once. `later`: what happens at the next failure."""

    now: str = ""
    later: str = ""

    def __str__(self) -> str:
        return self.now or self.later


def removed(base: etree._Element, root: etree._Element) -> Removed:
    """Return warnings about the safeguards that `base` has and `root` lacks."""
    if unknown := _forgotten(base, root):
        return Removed(unknown)
    by_option = _by_options(base, root)
    return (
        by_option
        if by_option.now
        else Removed(later=fence_reach.lost_by_edit(base, root, int(time.time())) or by_option.later)
    )


def _by_options(base: etree._Element, root: etree._Element) -> Removed:
    """Return warnings about cluster options that switch fencing off or ignore quorum."""
    if _properties(base) == _properties(root):
        return Removed()
    now_s = int(time.time())
    before, after = unpack(base, now_s), unpack(root, now_s)
    if before.options.fencing_enabled and not after.options.fencing_enabled:
        later = "Without fencing, the services of a lost node start elsewhere although it may still run them."
        return Removed(_waiting_for_fencing(before), "" if fence_reach.without_device(base) else later)
    if not before.quorate and _needs_quorum(before) and not _needs_quorum(after) and _services(before):
        return Removed(
            "This part of the cluster has no quorum, so the other nodes may run the services. If it ignores that, "
            "both parts may write the same data."
        )
    return Removed()


def refuse_harm(target: Target, edit: Callable[[Target], object], otherwise: str) -> None:
    """Raise VerbError (unsafe) if an edit removes a safeguard that protects services now, such as fencing of a lost
    node.

    `otherwise`: the command that makes the edit anyway. Edits of a file are always allowed.
    """
    if isinstance(target, DocumentTarget):
        return
    base = read(target)
    root = deepcopy(base)
    edit(DocumentTarget(root, check=False))
    refuse(base, root, otherwise)


def refuse(base: etree._Element, root: etree._Element, otherwise: str) -> None:
    """Raise VerbError (unsafe) if `root` lacks a safeguard that protects services now."""
    if harm := removed(base, root).now:
        raise VerbError(UNSAFE, f"{harm} Nothing was changed. To do it all the same: {otherwise}", subject="option")


def _properties(cib: etree._Element) -> Mapping[str, str]:
    """Return the cluster options. Comparing these is faster than unpacking a large CIB."""
    return Reader(cib).options()


def _forgotten(base: etree._Element, root: etree._Element) -> str:
    """Return a warning about services of nodes that only `base` has, or "". A renamed node keeps its id."""
    kept = [node.attrib for node in root.iterfind("configuration/nodes/node")]
    ids, names = {node.get("id") for node in kept}, {node.get("uname") for node in kept}
    gone = {
        node.get("uname")
        for node in base.iterfind("configuration/nodes/node")
        if node.get("type") != "remote" and node.get("id") not in ids and node.get("uname") not in names
    }
    if not gone:
        return ""
    nodes_gone = (node for node in unpack(base, int(time.time())).nodes if node.name in gone)
    running = {leaf.top.id: node.name for node in nodes_gone for leaf in services_on(node)}
    if not running:
        return ""
    nodes, those = listed(sorted(set(running.values()))), listed(list(running))
    return f"{nodes} may still run {those}. Without {nodes} in the configuration, {those} would also start elsewhere."


def _waiting_for_fencing(state: ClusterState) -> str:
    """Return a warning about services of absent nodes that would start elsewhere without fencing, or "".

    The nodes are lost, or have left in maintenance.
    """
    away = [node for node in state.nodes if node.unclean or not node.online]
    held = {leaf.top.id: node for node in away for leaf in services_on(node)}
    if not held:
        return ""
    names, services = sorted({node.name for node in held.values()}), listed(list(held))
    how = "lost" if any(node.unclean for node in held.values()) else "absent"
    return (
        f"{listed(names)} {'is' if len(names) == 1 else 'are'} {how} and may still run {services}. Without fencing, "
        f"{services} would start elsewhere at once, and data would be damaged."
    )


def _services(state: ClusterState) -> list[Primitive]:
    return [leaf for leaf in state.all_resources if isinstance(leaf, Primitive) and leaf.standard != "stonith"]


def _needs_quorum(state: ClusterState) -> bool:
    return state.options.no_quorum_policy != "ignore"

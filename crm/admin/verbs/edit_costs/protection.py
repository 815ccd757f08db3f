"""Say what an edit costs that begins or ends a maintenance or is-managed=false."""

import time
from collections import Counter
from collections.abc import Iterator
from copy import deepcopy
from dataclasses import dataclass
from typing import Final

from lxml import etree

from crm.cib.states import state_of
from crm.policy import inject
from crm.policy.model import Clone, ClusterState, Primitive
from crm.policy.reasons.words import listed
from crm.policy.reprobe_triggers import name_of
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.policy.state import unpack

_MAX_NAMED: Final = 6
"""Maximum number of services that a sentence names."""
_SETTINGS: Final = frozenset(("maintenance-mode", "maintenance", "is-managed"))


@dataclass(frozen=True, slots=True)
class Unprotected:
    """Services that lose their protection. `down`: those that have failed and would not be recovered."""

    running: tuple[str, ...] = ()
    down: tuple[str, ...] = ()
    failing_over: tuple[str, ...] = ()
    """Those of `running` that are on a node in maintenance, and are still recovered after the loss of that node."""

    def __str__(self) -> str:
        found = []
        if alone := [name for name in self.running if name not in self.failing_over]:
            it = "it" if len(alone) == 1 else "one of them"
            found.append(
                f"The cluster stops protecting {listed(alone, _MAX_NAMED)}: if {it} or its node fails, it stays down."
            )
        if self.failing_over:
            it = "it" if len(self.failing_over) == 1 else "one of them"
            found.append(
                f"The cluster stops protecting {listed(self.failing_over, _MAX_NAMED)}: if {it} fails, it stays down. "
                f"It starts elsewhere only if its node fails."
            )
        if self.down:
            found.append(f"{listed(self.down, _MAX_NAMED)} failed and would not be recovered.")
        return " ".join(found)


def lost(base: etree._Element, root: etree._Element) -> Unprotected:
    """Return the services that the cluster protects with `base`, but not with `root`."""
    if _settings(base) == _settings(root):
        return Unprotected()
    now_s = int(time.time())
    state = unpack(base, now_s)
    cared = {leaf.id: leaf for leaf in _cared_for(state)}
    for leaf in _cared_for(unpack(root, now_s)):
        cared.pop(leaf.id, None)
    running = dict.fromkeys(leaf.top.id for leaf in cared.values() if not _is_lost(leaf))
    down = dict.fromkeys(leaf.top.id for leaf in cared.values() if _is_lost(leaf))
    left = tuple(name for name in running if name not in down)
    moving = _failing_over(root, now_s) if left else set()
    return Unprotected(left, tuple(down), tuple(name for name in left if name in moving))


def second_copies(base: etree._Element, root: etree._Element) -> Iterator[str]:
    """Yield a sentence for each node that has left with services that `root` manages again, and starts elsewhere.

    With fencing, such a node is fenced first. Without it, the policy engine ignores its history.
    """
    gone = base.findall("status/node_state[@expected='down'][lrm]")
    if not gone or _settings(base) == _settings(root):
        return
    before, after = (unpack(cib, int(time.time())) for cib in (base, root))
    resumed = set() if after.options.fencing_enabled else _managed(after) - _managed(before)
    for state in gone:
        histories = (each for each in state.iter("lrm_resource") if each.get("id") in resumed)
        if names := [each.get("id", "") for each in histories if state_of(each).may_be_active]:
            node = state.get("uname")
            yield (
                f"{node} has left and may still run {listed(names, _MAX_NAMED)}. Without fencing, a second copy "
                f"would start. Start the cluster on {node} first, or make sure that {node} is off."
            )


def _managed(state: ClusterState) -> set[str]:
    """Return the ids of the managed services that must not run, or be promoted, on a further node."""
    leaves = (each for each in state.all_resources if isinstance(each, Primitive) and each.standard != "stonith")
    single = (each for each in leaves if each.unique or (isinstance(each.top, Clone) and each.top.promotable))
    return {name_of(each) for each in single if each.managed and not each.is_connection}


def _failing_over(cib: etree._Element, now_s: int) -> set[str]:
    """Return the services that the cluster manages again after the loss of the nodes in maintenance.

    It has to fence these nodes first, and does not if it manages no resource at all.
    """
    resting = [node for node in unpack(cib, now_s).nodes if node.maintenance and node.online]
    if not resting:
        return set()
    lost = deepcopy(cib)
    for node in resting:
        inject.node_fail(lost, node.name)
    execute(lost, schedule(lost, now_s), now_s, realistic=True)
    return {top.id for top in unpack(lost, now_s).resources if all(leaf.managed for leaf in top.leaves())}


def _settings(cib: etree._Element) -> Counter[bytes]:
    """Count the sets with a setting that can end the protection of services, by their text with score and rule."""
    holders = (pair.getparent() for pair in cib.iter("nvpair") if pair.get("name") in _SETTINGS)
    return Counter(etree.tostring(each, with_tail=False) for each in holders if each is not None)


def _cared_for(state: ClusterState) -> list[Primitive]:
    """Return the active services that the cluster would restart. Fence devices are no services."""
    return [
        leaf
        for leaf in state.all_resources
        if isinstance(leaf, Primitive)
        and leaf.standard != "stonith"
        and leaf.managed
        and leaf.active_nodes
        and not any(node.maintenance for node in leaf.active_nodes)
    ]


def _is_lost(leaf: Primitive) -> bool:
    return leaf.failed or all(node.unclean for node in leaf.active_nodes)

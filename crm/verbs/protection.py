"""Say which services the cluster would stop protecting after an edit, because of maintenance or is-managed=false."""

from __future__ import annotations

import time
from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from lxml import etree

from crm.policy.model import Primitive
from crm.policy.reasons.words import listed
from crm.policy.state import unpack

if TYPE_CHECKING:
    from crm.policy.model import ClusterState

_MAX_NAMED: Final = 6
"""Maximum number of services that a sentence names."""
_SETTINGS: Final = frozenset(("maintenance-mode", "maintenance", "is-managed"))


@dataclass(frozen=True, slots=True)
class Unprotected:
    """Services that lose their protection. `down`: those that have failed and would not be recovered."""

    running: tuple[str, ...] = ()
    down: tuple[str, ...] = ()

    def __str__(self) -> str:
        found = []
        if self.running:
            it = "it" if len(self.running) == 1 else "one of them"
            found.append(
                f"The cluster stops protecting {listed(self.running, _MAX_NAMED)}: if {it} or its node fails, "
                f"it stays down."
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
    return Unprotected(tuple(name for name in running if name not in down), tuple(down))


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

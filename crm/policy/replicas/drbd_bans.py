"""Reads the constraints with which DRBD keeps old data from being promoted.

When the replication link breaks, DRBD's fence-peer handler forbids the promoted role on all nodes that no longer get
the writes. Only then does the primary write on. DRBD's unfence handler deletes the constraint after the resync. Until
then it is the only record of where the data are: the banned node's own disk still looks up to date.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from crm.cib.rules import Context, passes
from crm.policy.model import INFINITY, ClusterState
from crm.policy.values import parse_score

if TYPE_CHECKING:
    from lxml.etree import _Element

PREFIX: Final = "drbd-fence-by-handler"
"""Beginning of the constraint's id: the default of `--id-prefix` of crm-fence-peer.sh."""


@dataclass(frozen=True, slots=True)
class DrbdBan:
    """A constraint of the handler. `banned`: the nodes that lack writes. `current`: all others."""

    id: str
    resource: str
    banned: tuple[str, ...]
    current: tuple[str, ...]

    @property
    def holders(self) -> str:
        """The nodes that have all writes, for a sentence."""
        return " or ".join(self.current) or "another node"

    def __str__(self) -> str:
        lack = "lacks" if len(self.banned) == 1 else "lack"
        return f"DRBD has set {self.id} because {', '.join(self.banned)} {lack} writes that {self.holders} has"


def constraints_in(cib: _Element) -> list[_Element]:
    """Return the constraints that the handler has set."""
    locations = cib.iterfind("configuration/constraints/rsc_location")
    return [each for each in locations if each.get("id", "").startswith(PREFIX)]


def read(state: ClusterState) -> list[DrbdBan]:
    """Return the handler's constraints that ban a node. Their rules name nodes, or an attribute such as the site."""
    found = []
    for constraint in constraints_in(state.cib):
        rules = [rule for rule in constraint.iterchildren("rule") if parse_score(rule.get("score")) == -INFINITY]
        banned: list[str] = []
        current: list[str] = []
        for node in state.nodes:
            context = Context(state.now, attributes=node.attributes, resolve=state.config.resolve)
            (banned if any(passes(rule, context) for rule in rules) else current).append(node.name)
        if banned:
            found.append(DrbdBan(constraint.get("id", ""), constraint.get("rsc", ""), tuple(banned), tuple(current)))
    return found

"""Reads the constraints with which DRBD keeps old data from being promoted.

When the replication link breaks, DRBD's fence-peer handler forbids the promoted role on all nodes that no longer get
the writes. Only then does the primary write on. DRBD's unfence handler deletes the constraint after the resync. Until
then it is the only record of where the data are: the banned node's own disk still looks up to date.

A *doubt* is such a constraint from Vigil itself, for a copy that may have gone back in time
(`crm.daemon.observers.volume_guard`). Its id begins alike, so that the same rules apply to it.
"""

from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from crm.cib.rules import Context, passes
from crm.policy.model import INFINITY, ClusterState
from crm.policy.values import parse_score

PREFIX: Final = "drbd-fence-by-handler"
"""Beginning of the constraint's id: the default of `--id-prefix` of crm-fence-peer.sh."""
_DOUBT: Final = f"{PREFIX}-vigil.unproven."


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

    @property
    def is_doubt(self) -> bool:
        return is_doubt(self.id)

    @property
    def state(self) -> str:
        """What the ban says about a copy, after the name of its node."""
        if self.is_doubt:
            return f"has not been compared with {self.holders} since its return"
        return f"lacks writes that {self.holders} has, so DRBD has set {self.id}"

    def __str__(self) -> str:
        if self.is_doubt:
            cause = "A crash or a snapshot may have left an older state on its disk"
            return f"{', '.join(self.banned)} may not serve yet, because it {self.state}. {cause}"
        lack = "lacks" if len(self.banned) == 1 else "lack"
        return f"DRBD has set {self.id} because {', '.join(self.banned)} {lack} writes that {self.holders} has"


def is_doubt(identity: str) -> bool:
    return identity.startswith(_DOUBT)


def doubt_id(volume: str, node: str) -> str:
    return f"{_DOUBT}{volume}.{node}"


def doubt_xml(volume: str, node: str, clone: str) -> str:
    """Return the constraint of a doubt. The names of volumes and of their nodes need no escapes."""
    identity = doubt_id(volume, node)
    return (
        f'<rsc_location id="{identity}" rsc="{clone}"><rule id="{identity}-rule" role="Promoted" score="-INFINITY">'
        f'<expression id="{identity}-node" attribute="#uname" operation="eq" value="{node}"/></rule></rsc_location>'
    )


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

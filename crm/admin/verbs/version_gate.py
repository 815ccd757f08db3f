"""The gate for mixed versions: a feature passes only if each node that needs it knows it.

Theory of operation. The daemon knows the release of each member, and remembers that of a node that is off.
`crm.config.releases` says what each release knows. An order goes to a keeper, which may be older than its node. Where
the release is not known, the lack is not `certain`, and only worth a warning: a dead node must not hold up all repairs.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from crm.admin.verbs.problems import UNSUPPORTED, VerbError
from crm.api.status_answer import StatusAnswer
from crm.config import releases
lazy from crm.admin.verbs.target import Target

RENEW: Final = "crm cluster renew-keepers"


@dataclass(frozen=True, slots=True)
class Lack:
    """A node does not know a feature, or may not know it."""

    node: str
    certain: bool
    text: str


@dataclass(frozen=True, slots=True)
class VersionGate:
    """`nodes`: the last known release of each node. `present`: those that have told it just now.

    `older_keepers`: the releases of the keepers that are older than their node, by resource and node.
    """

    nodes: Mapping[str, str]
    present: frozenset[str]
    older_keepers: Mapping[str, Mapping[str, str]]

    @classmethod
    def of(cls, status: StatusAnswer) -> VersionGate:
        """Return the gate for an answer of `status`."""
        told = status.releases
        return cls({**status.last_releases, **told}, frozenset(told), status.older_keepers)

    def lacks(self, feature: str, nodes: Iterable[str], keeper: str = "") -> Iterator[Lack]:
        """Yield the nodes that do not surely know a feature. `keeper`: the resource whose keepers need it."""
        since = releases.SINCE[feature]
        needs = f"{feature} needs Vigil {since}"
        for node in nodes:
            release, kept = self.nodes.get(node), self.older_keepers.get(keeper, {}).get(node)
            if release is None:
                yield Lack(node, False, f"{needs}, and the version of {node} is not known")
            elif releases.is_older(release, since):
                has = f"has {release}" if node in self.present else f"had {release} when it last answered"
                yield Lack(node, True, f"{needs}, but {node} {has}. Upgrade {node} first: crm help guide/updates")
            elif kept is not None and releases.is_older(kept, since):
                yield Lack(node, True, f"{needs}, but the keeper of {keeper} on {node} has {kept}. Type there: {RENEW}")


def ask(target: Target) -> VersionGate:
    return VersionGate.of(StatusAnswer.ask(target))


def require(target: Target, order: str, resource: str, nodes: Iterable[str]) -> None:
    """Raise VerbError if the keeper of a resource would ignore an order on one of these nodes."""
    if found := [each.text for each in ask(target).lacks(order, nodes, resource) if each.certain]:
        raise VerbError(UNSUPPORTED, "\n".join(found), subject="resource")

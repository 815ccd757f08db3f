"""Defines how members join a view: all announce their facts, agree on one CIB, and add the histories that it lacks.

Theory of operation. A `Join` belongs to one view, and ends with it. Each member of the group multicasts its `Facts`.
When all have arrived, every member derives the same `Agreement` from them: the DC, the CIB to use, the members that
need a copy of it, and the members whose operation history is missing in it. If all copies are equal, nothing is
transferred. Otherwise the owner of the chosen CIB multicasts it, and each member whose history is missing multicasts
that. When the last of these messages is delivered, the view is *synchronised*: all members have the same, correct
document. Updates wait until then.

If a member dies meanwhile, the view changes and a new `Join` begins without the old data. There is no timer: if a
member hangs, its crm stops vouching for itself and leaves the group. A member that is too old for the cluster also
leaves after all facts have arrived. There is no agreement with it, and the next view is without it. If no member has a
reliable CIB (`crm.core.controller.election`), the view waits for a member that has one.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import StrEnum

from crm.core.controller.election import Facts, best_cib, elect, too_old


class Stage(StrEnum):
    """The stages of a join, in their order: collecting facts, transferring the CIB and histories, synchronised."""

    COLLECTING = "collecting"
    TRANSFERRING = "transferring"
    SYNCED = "synced"


@dataclass(frozen=True, slots=True)
class Agreement:
    """The choices that follow from the facts of all members. Every member makes the same ones.

    `source`: the member whose CIB all will use. `digest`: the digest of this CIB. `lacking`: the members that need a
    copy of it. `histories`: the members that have to send their operation history.
    """

    dc: int
    source: int
    digest: str
    lacking: frozenset[int]
    histories: frozenset[int]
    cold_start: bool

    @property
    def transfer(self) -> bool:
        return bool(self.lacking)


def agree(facts: Iterable[Facts]) -> Agreement | None:
    """Return the agreement that follows from the facts of all members.

    None if no member has a reliable CIB, or if a member is too old for the cluster.
    """
    everybody = list(facts)
    if too_old(everybody):
        return None
    source = best_cib(everybody)
    if source is None:
        return None
    chosen = next(item for item in everybody if item.node_id == source)
    lacking = frozenset(item.node_id for item in everybody if item.digest != chosen.digest)
    return Agreement(
        dc=elect(everybody),
        source=source,
        digest=chosen.digest,
        lacking=lacking,
        histories=frozenset(item.node_id for item in everybody if item.node_id in lacking or not item.history_current),
        cold_start=all(item.cold for item in everybody),
    )


@dataclass(slots=True)
class Join:
    """The progress of joining one view. The controller passes the delivered messages to it."""

    group: frozenset[int]
    facts: dict[int, Facts] = field(default_factory=dict)
    agreement: Agreement | None = None
    have_cib: bool = False
    histories: set[int] = field(default_factory=set)

    @property
    def without_cib(self) -> frozenset[int]:
        """The members that have lost their CIB, if no other member can give them one.

        This view then has no agreement.
        """
        if self.agreement is not None or not self._complete or self.refused:
            return frozenset()
        return frozenset(item.node_id for item in self.facts.values() if item.cib_lost)

    @property
    def refused(self) -> frozenset[int]:
        """Members that are too old for the cluster. They leave, and this view has no agreement."""
        return too_old(self.facts.values()) if self.agreement is None and self._complete else frozenset()

    @property
    def needed(self) -> str:
        """The feature set of the cluster's CIB. Members with an older one are refused."""
        source = best_cib(self.facts.values()) if self._complete else None
        return "" if source is None else self.facts[source].cib_feature_set

    @property
    def _complete(self) -> bool:
        return len(self.facts) == len(self.group)

    @property
    def stage(self) -> Stage:
        if self.agreement is None:
            return Stage.COLLECTING
        done = self.have_cib and self.agreement.histories <= self.histories
        return Stage.SYNCED if done else Stage.TRANSFERRING

    def on_facts(self, facts: Facts) -> Agreement | None:
        """Store the facts of one member. Return the agreement if these were the last ones, otherwise None."""
        if facts.node_id not in self.group or self.agreement is not None:
            return None
        self.facts[facts.node_id] = facts
        if len(self.facts) < len(self.group):
            return None
        self.agreement = agree(self.facts.values())
        if self.agreement is None:
            return None
        self.have_cib = not self.agreement.transfer
        return self.agreement

    def on_cib(self, sender: int) -> bool:
        """Note that the agreed CIB was delivered. Return False for any other CIB."""
        if self.agreement is None or sender != self.agreement.source or self.have_cib:
            return False
        self.have_cib = True
        return True

    def on_history(self, sender: int) -> bool:
        """Note that a member has sent its history. Return False if the CIB that it completes has not been delivered
        yet.
        """
        if not self.have_cib:
            return False
        self.histories.add(sender)
        return True

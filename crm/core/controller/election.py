"""Elects the DC, and chooses the CIB that all members will use.

Theory of operation. When a view is installed, every member of its group announces a few facts about itself, in the
total order. After the last announcement, all members have the same facts. Both choices are pure functions of these
facts. So there are no votes, and no member can come to another result. If a member dies meanwhile, a new view begins.

*The DC* is chosen by these criteria, in this order: the oldest feature set, so that every member understands its
graphs; a member that is not shutting down; a member of a quorate partition; the previous DC, so that the role does not
move without a need; the largest previous partition; the longest membership; the lowest id.

*The CIB* is the one with the highest standing (`crm.cib.replication.lineage`): changes of a minority never replace
those of a quorate view. Among equal ones, a member that was part of a cluster until now comes first, then the highest
version, then the DC, then the lowest id. A member whose copies on disk are all damaged offers no CIB. If there is such
a member, and no other member has a CIB with a change in it, nothing is chosen. An empty configuration would stop all
resources.

*Too old*: the chosen CIB names the feature set of the cluster (`crm_feature_set`). This is the one of the oldest
member. It rises when the last older member is gone. From then on, members that do not support it may not join, because
they could misunderstand what the others write.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from crm.cib.replication.lineage import Standing
from crm.cib.xml import Version, feature_key


@dataclass(frozen=True, slots=True)
class Facts:
    """Data that a member sends about itself when a view is installed.

    `crm_id` identifies the incarnation of its crm process. `quorate_before`: its last synchronised view had quorum.
    `peers_before`: the size of that view's group, 0 if there was none. `seniority`: the number of views in which it was
    synchronised. `history_current`: its copy of the status section has everything that its executor knows. `leaving`:
    it is shutting down. `cold`: it has not been in a synchronised view since its start. `cib_lost`: every copy of the
    CIB on its disk is damaged, and it has no new one yet. `same_boot`: it has been a member since the machine started,
    perhaps as an earlier process. `was_away`: it has been outside the group, and in no synchronised view since.
    """

    node_id: int
    name: str
    incarnation: int
    crm_id: str
    feature_set: str
    version: Version
    standing: Standing
    digest: str
    quorate_before: bool
    peers_before: int
    was_dc: bool
    seniority: int
    history_current: bool
    leaving: bool = False
    action_limit: int = 0
    cib_lost: bool = False
    same_boot: bool = False
    cib_feature_set: str = ""
    """The feature set in its CIB, on which its previous cluster had agreed."""
    places: Mapping[str, Mapping[str, Sequence[str] | None] | None] = field(default_factory=dict)
    """By node: the resources that may be active there, for the interlock (`crm.core.interlock`). This includes nodes
    outside the group."""
    was_away: bool = False
    view_unsaved: bool = False
    """Its disk lacks the number of this view."""
    had_quorum: bool = True
    """Its crm has been synchronised in a quorate view. Otherwise a part with quorum may take its node for off."""
    off_on_purpose: Sequence[str] = ()
    """The absent nodes that it knows to be off on purpose (`crm.core.controller.off_on_purpose`)."""

    @property
    def cold(self) -> bool:
        return self.peers_before == 0


def elect(candidates: Collection[Facts]) -> int:
    """Return the node id of the DC. Raise ValueError if there are no candidates."""
    return min(candidates, key=_dc_rank).node_id


def successor(survivors: Collection[Facts]) -> int | None:
    """Return the member that will probably be elected if only these members of a synchronised view remain."""
    alike = [replace(each, quorate_before=True, was_dc=False, peers_before=0) for each in survivors]
    return elect(alike) if alike else None


def best_cib(candidates: Collection[Facts]) -> int | None:
    """Return the node id of the member whose CIB all members will use.

    None if a member has lost its CIB, and no other member has one with changes.
    """
    dc = elect(candidates)
    whole = [facts for facts in candidates if not facts.cib_lost]
    if len(whole) < len(candidates) and not any(facts.standing[3] or not facts.cold for facts in whole):
        return None
    best = max((facts.standing, not facts.cold, facts.version) for facts in whole)
    pool = [facts for facts in whole if (facts.standing, not facts.cold, facts.version) == best]
    return min(pool, key=lambda facts: (facts.node_id != dc, facts.node_id)).node_id


def may_be_outdated(candidates: Collection[Facts]) -> bool:
    """Return whether only members that were away have the chosen CIB. It may lack what the others did meanwhile."""
    source = best_cib(candidates) if any(facts.was_away for facts in candidates) else None
    digest = next((facts.digest for facts in candidates if facts.node_id == source), None)
    return digest is not None and all(facts.was_away for facts in candidates if facts.digest == digest)


def too_old(candidates: Collection[Facts]) -> frozenset[int]:
    """Return the members that do not support the feature set of the CIB that will be used. All, if no member supports
    it.
    """
    source = best_cib(candidates)
    needed = next((facts.cib_feature_set for facts in candidates if facts.node_id == source), "")
    return frozenset(facts.node_id for facts in candidates if feature_key(facts.feature_set) < feature_key(needed))


def common_features(candidates: Collection[Facts]) -> str:
    """Return the newest feature set that all of these members support."""
    return min((facts.feature_set for facts in candidates), key=feature_key, default="")


def _dc_rank(facts: Facts) -> tuple[tuple[int, ...], bool, bool, bool, int, int, int]:
    return (
        feature_key(facts.feature_set),
        facts.leaving,
        not facts.quorate_before,
        not facts.was_dc,
        -facts.peers_before,
        -facts.seniority,
        facts.node_id,
    )

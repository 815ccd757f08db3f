"""Finds resources whose preferences change no scores, so that assigning others can skip them (spec: Wishes of
dependents).

Theory of operation. `gather` visits the dependents of a resource, their dependents, and so on, along every path. In
most clusters, nearly all of them have the score 0 on every node. A resource is *quiet* if this applies to it and to
everything that `gather` would visit from it, and if all their tables have the same nodes. While all nodes are
available, merging a quiet resource changes nothing. Otherwise, it only makes the unavailable nodes unusable. When the
scores of a resource change, it is no longer quiet, nor is any resource from which it would be visited. They never
become quiet again. So keeping track costs no more than the number of colocations.
"""

from typing import TYPE_CHECKING

from crm.policy.model import INFINITY, Group, Resource

if TYPE_CHECKING:
    from crm.policy.assign.state import Run


class NeutralResources:
    """Records which resources are quiet. The preferences of a quiet resource and its dependents change no scores.

    `mandatory` tells for each resource whether only mandatory colocations lead to its dependents.
    """

    def __init__(self, run: Run) -> None:
        everything = run.state.all_resources
        self.quiet = [True] * len(everything)
        self.mandatory = [True] * len(everything)
        self._visited_from: list[list[Resource]] = [[] for _ in everything]
        nodes: dict[Resource, int] = {}  # which set of nodes a table covers, as a small number
        known: dict[frozenset[int], int] = {}
        for rsc in everything:
            table = run.tables[rsc.index]
            nodes[rsc] = known.setdefault(frozenset(node.index for node in table), len(known))
            if not isinstance(rsc, Group) and not self._is_indifferent(run, rsc):
                self.quiet[rsc.index] = False
        optional: list[Resource] = []
        for rsc in everything:
            followers = [c.dependent for c in run.effective.of_primary(rsc)]
            if isinstance(rsc, Group):
                followers.append(rsc.children[0])  # visited in its place (spec: Gathering)
            for follower in followers:
                self._visited_from[follower.index].append(rsc)
                if nodes[_source(follower)] != nodes[_source(rsc)]:
                    self.quiet[rsc.index] = False
            if any(c.score < INFINITY for c in run.effective.of_primary(rsc)):
                optional.append(rsc)
        self._spread(self.mandatory, optional)
        self._spread(self.quiet, [rsc for rsc in everything if not self.quiet[rsc.index]])

    @staticmethod
    def _is_indifferent(run: Run, rsc: Resource) -> bool:
        if not run.is_plain(rsc) or any(run.tables[rsc.index].values()):
            return False
        return not (
            isinstance(rsc.parent, Group) and rsc.parent in run.locations_of
        )  # may count for members, too (spec: Merging one source)

    def end(self, rsc: Resource) -> None:
        """Record that the scores of a resource, or of one of its dependents, will change.

        It is then no longer quiet.
        """
        if self.quiet[rsc.index]:
            self._spread(self.quiet, [rsc])

    def _spread(self, flags: list[bool], ended: list[Resource]) -> None:
        for rsc in ended:
            flags[rsc.index] = False
        while ended:
            for primary in self._visited_from[ended.pop().index]:
                if flags[primary.index]:
                    flags[primary.index] = False
                    ended.append(primary)


def _source(rsc: Resource) -> Resource:
    """Return the resource whose scores `gather` reads for this one: the first member of a group, else the resource
    itself.
    """
    return rsc.children[0] if isinstance(rsc, Group) else rsc

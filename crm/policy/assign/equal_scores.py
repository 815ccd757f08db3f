"""Finds chains of resources with equal scores, so that `gather` can merge them in one step.

Theory of operation. Each member of a group follows the one before it. So `gather` would visit all later members for
each member, and the work would grow with the square of their number. But the members of a cloned group have equal
scores until they are assigned: 0 or the stickiness, and minus infinity where another instance is. Then the sum is known
without a visit.

The length of a chain is kept until the scores of a resource in it change.
"""

from typing import TYPE_CHECKING

from crm.policy.assign.gather import has_influence
from crm.policy.model import INFINITY, Group, Primitive, Resource

if TYPE_CHECKING:
    from crm.policy.assign.state import Run


class EqualScores:
    """The lengths of all uniform chains that were asked for.

    In a chain, each resource has one dependent at most, and that one is mandatory. It is uniform if all its resources
    have the same scores on the same nodes, and if none of these is negative, except minus infinity.
    """

    def __init__(self, run: Run) -> None:
        self.run = run
        self._lengths: dict[Resource, int] = {}
        self._before: dict[Resource, list[Resource]] = {}  # the resources whose lengths depend on this one

    def length(self, rsc: Resource) -> int:
        """Return the number of resources in the chain that begins with this one. 0 if it is not uniform."""
        known = self._lengths.get(rsc)
        if known is None:
            self._lengths[rsc] = 0  # the answer within a circle of colocations
            known = self._lengths[rsc] = self._find(rsc)
        return known

    def forget(self, rsc: Resource) -> None:
        """Delete what depends on a resource, because its scores or colocations will change."""
        changed = [rsc]
        while changed:
            rsc = changed.pop()
            self._lengths.pop(rsc, None)
            changed += self._before.pop(rsc, ())

    def _find(self, rsc: Resource) -> int:
        run = self.run
        table = run.tables[rsc.index]
        if isinstance(rsc.parent, Group) and rsc.parent in run.locations_of:
            return 0  # these scores may count for members, too (spec: Merging one source)
        if any(-INFINITY < score < 0 for score in table.values()):
            return 0
        dependents = [c for c in run.effective.of_primary(rsc) if has_influence(run, c, c.primary)]
        if not dependents:
            return 1
        colocation = dependents[0]
        following = colocation.dependent
        self._before.setdefault(following, []).append(rsc)
        if (
            len(dependents) > 1
            or colocation.score < INFINITY
            or not isinstance(following, Primitive)
            or not run.by_identity(colocation.attribute, rsc, following)
            or run.tables[following.index] != table
        ):
            return 0
        length = self.length(following)
        return length + 1 if length else 0

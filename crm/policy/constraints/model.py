"""Data types for constraints, with resources, nodes and roles instead of ids.

Theory of operation. `location`, `colocation` and `order` each parse one kind of constraint, in document order, into
these records. This module does not read XML. `position` is the constraint's place among all constraints of the
configuration. Stages that need several kinds in document order use it.
"""

import ctypes
from dataclasses import dataclass, field

from crm.policy.model import INFINITY, Cause, Clone, Discovery, Node, Resource, Role

type SortKey = tuple[int, int, int, str]


def single(value: float) -> float:
    """Return the nearest IEEE single-precision number (spec: Merging one source)."""
    return ctypes.c_float(value).value


def sort_key(rsc: Resource) -> SortKey:
    """Return the sort key of a colocation in a list.

    `rsc` is the other resource of the colocation (spec: Dependents and primaries).
    """
    not_promotable = int(isinstance(rsc, Clone) and not rsc.promotable)
    return (-rsc.priority, -rsc.kind, not_promotable, rsc.id)


@dataclass(slots=True, frozen=True, eq=False)
class Location:
    """Scores of one resource on some nodes (spec: Reading locations). A `role` of UNKNOWN means any role."""

    resource: Resource
    scores: dict[Node, int]
    cause: Cause
    role: Role = Role.UNKNOWN
    discovery: Discovery = Discovery.ALWAYS


@dataclass(slots=True, frozen=True)
class Locations:
    """All location records, oldest first, and the resources that a constraint made exclusive (spec:
    Reading locations).
    """

    records: list[Location] = field(default_factory=list)
    exclusive: list[tuple[str, Resource]] = field(default_factory=list)  # by constraint id, even where no node matched
    recheck: list[int] = field(
        default_factory=list
    )  # epoch seconds at which a rule's result changes (spec: Next evaluation time)


@dataclass(slots=True, eq=False)
class Colocation:
    """A constraint that places `dependent` relative to `primary` (spec: Colocation record).

    A role of UNKNOWN means any role.
    """

    id: str
    dependent: Resource
    primary: Resource
    score: int
    dependent_role: Role = Role.UNKNOWN
    primary_role: Role = Role.UNKNOWN
    attribute: str = "#uname"
    influence: bool = True  # the dependent's wishes count when the primary is placed, even if that is active
    explicit: bool = True  # from the configuration, not implied by its structure
    position: int = -1
    factor: float = field(init=False)  # score / INFINITY in single precision
    dependent_key: SortKey = field(init=False)
    primary_key: SortKey = field(init=False)

    def __post_init__(self) -> None:
        self.factor = single(self.score / INFINITY)
        self.dependent_key = sort_key(self.dependent)
        self.primary_key = sort_key(self.primary)

    @property
    def mandatory(self) -> bool:
        return self.score >= INFINITY or self.score <= -INFINITY

    def __repr__(self) -> str:
        return f"<Colocation {self.id}: {self.dependent.id} with {self.primary.id} {self.score}>"

"""Name what a command can cost, and say what each client does about it.

`TABLE` is the only place where clients differ in their care. docs/reference/costs.md shows it to users.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, StrEnum
from typing import Final

from crm.api.errors import ApiError, ErrorItem
from crm.verbs.problems import UNSAFE


class Kind(StrEnum):
    TWO_WRITERS = "two-writers"
    """A safeguard ends that is in use now, so a service starts although it may still run elsewhere."""
    DATA = "data"
    """A standby is promoted although it lacks data."""
    DATA_BY_CLEANUP = "data-by-cleanup"
    """The same after a clean-up. Agents and timers clean up unattended, and cannot answer a refusal."""
    QUORUM = "quorum"
    """The nodes that stay have no quorum."""
    STRANDED = "stranded"
    """A node is taken away, and no other node takes over one of its services."""
    FENCING = "fencing"
    """A node is taken away that alone can fence another one."""
    NO_RESTART = "no-restart"
    """A restart would only stop the resource."""
    UNRECOVERED = "unrecovered"
    """A failed service would not be recovered."""
    UNPROTECTED = "unprotected"
    """A protection ends that the next failure needs: recovery or fencing."""
    NO_NODE = "no-node"
    """The named resource stops, because no node can run it."""
    UNWATCHED = "unwatched"
    """A service that the cluster leaves alone loses its remote node."""
    OTHERS = "others"
    """Something that the command does not name stops, moves, restarts or is fenced."""
    OTHERS_DOWN = "others-down"
    """One of these other services stays down."""
    LEFT_RUNNING = "left-running"
    """Something runs on although the command should end it."""
    PROVISIONAL = "provisional"
    """The change itself may be lost, because this side has no quorum. The daemon says so afterwards, too."""


@dataclass(frozen=True, slots=True)
class Cost:
    """Something that a command takes away. `text`: whole sentences for people."""

    kind: Kind
    text: str


class Stance(StrEnum):
    SILENT = "-"
    WARNS = "warns"
    ASKS = "asks"
    REFUSES = "refuses"


class Client(Enum):
    """A column of `TABLE`. `--force` accepts every cost, and so does the network API without `careful`."""

    SHELL = 0
    SHELL_IN_SCRIPT = 1
    TOOL = 2
    TOOL_IN_SCRIPT = 3
    CONSOLE = 4
    CAREFUL_API = 5

    def kinds(self, *stances: Stance) -> frozenset[Kind]:
        """Return the kinds of costs that this client treats in one of these ways."""
        return frozenset(kind for kind, row in TABLE.items() if row[self.value] in stances)

    @property
    def tolerated(self) -> frozenset[Kind]:
        """Kinds of costs that need nobody's consent."""
        return self.kinds(Stance.SILENT, Stance.WARNS)


_, _W, _A, _R = Stance.SILENT, Stance.WARNS, Stance.ASKS, Stance.REFUSES
# fmt: off
TABLE: Final[Mapping[Kind, tuple[Stance, ...]]] = {
    #                     shell script tool script console API
    Kind.TWO_WRITERS:     (_A,   _R,   _R,   _R,   _R,    _R),
    Kind.DATA:            (_A,   _R,   _A,   _R,   _A,    _R),
    Kind.DATA_BY_CLEANUP: (_A,   _W,   _A,   _,    _A,    _R),
    Kind.QUORUM:          (_A,   _R,   _A,   _,    _W,    _R),
    Kind.STRANDED:        (_A,   _R,   _A,   _,    _W,    _R),
    Kind.FENCING:         (_A,   _R,   _A,   _,    _W,    _R),
    Kind.NO_RESTART:      (_A,   _R,   _R,   _R,   _R,    _R),
    Kind.UNRECOVERED:     (_A,   _R,   _,    _,    _W,    _R),
    Kind.UNPROTECTED:     (_A,   _W,   _,    _,    _W,    _W),
    Kind.NO_NODE:         (_A,   _W,   _A,   _,    _W,    _W),
    Kind.UNWATCHED:       (_A,   _W,   _A,   _,    _W,    _W),
    Kind.OTHERS:          (_A,   _,    _,    _,    _W,    _R),
    Kind.OTHERS_DOWN:     (_,    _,    _A,   _,    _,     _),
    Kind.LEFT_RUNNING:    (_W,   _W,   _,    _,    _W,    _W),
    Kind.PROVISIONAL:     (_,    _,    _,    _,    _W,    _),
}
# fmt: on
EVERYTHING: Final = frozenset(Kind)


def sentences(costs: Iterable[Cost]) -> str:
    return " ".join(each.text for each in costs)


def as_items(costs: Iterable[Cost]) -> list[ErrorItem]:
    return [ErrorItem("warning", UNSAFE, "", each.text) for each in costs]


class Refused(ApiError):
    """Raised when a command has costs that were not accepted."""

    def __init__(self, costs: tuple[Cost, ...]) -> None:
        super().__init__(UNSAFE, f"nothing was changed. {sentences(costs)}", as_items(costs))
        self.costs = costs

"""Define the states that commands ask for. `crm.forecast.review.outcome` compares them with the cluster."""

from dataclasses import dataclass
from enum import Enum, auto


class Want(Enum):
    RUNNING = auto()
    NOT_DOWN = auto()
    """It runs, or it is stopped on purpose."""
    RESTARTED = auto()
    """It runs, and no failed start has driven it from its node. Another node may have an old release."""
    STOPPED = auto()
    DEMOTED = auto()
    ON_NODE = auto()
    OFF_NODE = auto()
    EMPTY_NODE = auto()


@dataclass(frozen=True, slots=True)
class Goal:
    """A wanted state of a resource or a node. `promoted`: only the place of the primary matters."""

    want: Want
    resource: str = ""
    node: str = ""
    promoted: bool = False

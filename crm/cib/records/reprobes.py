"""Names what policy engine, controllers and executors tell each other about looks.

A look is a probe of a resource whose state on a node is recorded already, but may be outdated. Its result enters the
history only if it is news. `crm.policy.reprobe_triggers` says when the cluster looks.
"""

from collections.abc import Iterator, Mapping
from enum import StrEnum
from typing import Final

lazy from crm.cib.settings import Reader

LOOK: Final = "look"
"""The meta-attribute that makes a probe a look. Its value is a `Keep`."""
OCCASION: Final = "look_occasion"
"""The meta-attribute with the name of a look's occasion."""
MANAGED_AGAIN: Final = "managed-again"
"""The occasion of a look that is due because of `UNWATCHED`."""
SOURCE_CHECK: Final = "source-check"
"""The occasion of a look at the source of a failed migration. It is recorded if the resource runs there."""
SPARE_CHECK: Final = "spare-check"
"""The occasion of a look that confirms a `Finding`."""

UNWATCHED: Final = "#unwatched"
"""The transient attribute with the resources that a person may have changed on a node. It has words: the ids of
primitives, `EVERYTHING` and `THIS_NODE`."""
EVERYTHING: Final = "*"
"""All resources, because none was managed."""
THIS_NODE: Final = "@"
"""All resources, because the node was in maintenance."""
MARKS: Final = "unwatched"
"""The attribute of a graph with the words to add and those to remove, each by node id, as JSON."""

WANTED: Final = "look_wanted"
"""The meta-attribute of a check that says whether the constraints let its resource run on its node."""
STRETCH: Final = "stretch"
"""The attribute of a list of checks: the number of intervals that one round takes."""
FOUND: Final = "#spare-"
"""The prefix of the transient attribute with a `Finding`. The id of the resource's history follows."""


class Keep(StrEnum):
    """The results of a look that enter the history. A result that confirms the history never does."""

    NOTHING = "nothing"
    """None. The report has the result."""
    CLEAR = "clear"
    """Those that show the state of the resource."""
    ALL = "all"
    """Errors and timeouts, too. They count as a failed probe, so the resource is stopped there before it starts."""


class Finding(StrEnum):
    """What a check has found on a spare node, where the resource counts as stopped."""

    RUNNING = "running"
    MISSING = "missing"
    """The node lacks the software or a file."""
    REPAIRED = "repaired"
    """The history says that something is missing, but the agent works again."""
    UNCLEAR = "unclear"
    """The agent has failed or timed out."""


def unwatched(attributes: Mapping[str, str]) -> frozenset[str]:
    """Return the words of `UNWATCHED` in the attributes of a node."""
    return frozenset(attributes.get(UNWATCHED, "").split())


def findings(attributes: Mapping[str, str]) -> Iterator[tuple[str, Finding]]:
    """Yield the id of a history and its finding, for each one in the attributes of a node."""
    for name, value in attributes.items():
        if name.startswith(FOUND) and value in tuple(Finding):
            yield name.removeprefix(FOUND), Finding(value)


def recovers(settings: Reader) -> bool:
    """Return whether the cluster acts on a second copy that a check has found. Otherwise it only reports it."""
    chosen = settings.option("spare-check-action")
    return (chosen if chosen.is_valid else settings.option("spare-check-default")).word == "recover"


def is_own(attribute: str) -> bool:
    """Return whether a transient attribute is one of this module."""
    return attribute == UNWATCHED or attribute.startswith(FOUND)

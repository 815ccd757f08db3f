"""Make the change of a command."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, TypeVar

from crm.commands.command import ANYBODY, Author, Command
from crm.commands.costs import EVERYTHING, Kind

if TYPE_CHECKING:
    from crm.verbs.target import Target

T = TypeVar("T")


def apply(command: Command[T], cluster: Target, accepted: Collection[Kind], author: Author = ANYBODY) -> T:
    """Run a command, and return its result. Raise `Refused` instead if it has a cost of a kind that is not accepted.

    The costs are those of this moment, because the cluster may have changed while a person read the review.
    """
    if refused := EVERYTHING.difference(accepted):
        from crm.commands.review import review

        review(command, cluster).refuse(refused)
    return command.run(cluster, author)

"""What a wizard will do with given values in a given cluster."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from crm.wizards.recipes import Recipe

if TYPE_CHECKING:
    from crm.verbs.target import Target


@dataclass(frozen=True, slots=True)
class Plan:
    """The statements of a wizard, and the work on the nodes that comes before their commit."""

    text: str
    steps: tuple[str, ...] = ()
    """What `prepare` does on the nodes, as sentences."""
    questions: tuple[str, ...] = ()
    """Costs that the user has to accept."""

    def prepare(self, target: Target) -> None:
        """Do the work on the nodes, if there is any. Raise ApiError."""


def plan(target: Target, recipe: Recipe, values: Mapping[str, str]) -> Plan:
    """Check the values and the prerequisites, and change nothing. Raise WizardError with all problems."""
    return Plan(recipe.fill(values))

"""Define advice about a valid configuration."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from crm.admin.commands.risks import RiskCode
from crm.policy.reasons.words import listed

MAX_NAMED: Final = 6
"""Maximum number of names in a sentence. Further ones are counted."""


@dataclass(frozen=True, slots=True)
class Advice:
    """Advice for an element.

    `better`: a statement of the configure language, or a command that begins with `crm`; "" if a person has to decide.
    `endangers`: the thing that would run twice, or whose data would be destroyed, once for each resource that does it.
    An edit of a running cluster that adds one needs the name of the `risk` (`data_risks.added`).
    """

    code: str
    element: str
    message: str
    better: str = ""
    endangers: tuple[str, ...] = ()
    risk: RiskCode = RiskCode.MULTIPLE_ACTIVE


def some(names: Sequence[str]) -> str:
    """Join the first names, and count the others."""
    return listed(names, MAX_NAMED)

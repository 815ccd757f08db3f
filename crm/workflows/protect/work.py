"""What the plans of `crm protect` and `crm unprotect` have in common. `crm.workflows.driver` carries them out."""

from collections.abc import Iterable
from typing import Final

from crm.workflows.wizards.recipes import WizardError

SETTLED: Final = frozenset(("starts-by-itself", "missing-agent"))
"""Codes of a review's warnings that do not apply, because the plan has asked every node and disables the units."""


def refusal(name: str, problems: Iterable[str]) -> WizardError:
    return WizardError(f"{name} is not ready for this; nothing was changed", problems)

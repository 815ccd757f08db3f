"""The plan of `crm protect` or `crm unprotect`, as shell and console get it."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from crm.wizards.recipes import WizardError

if TYPE_CHECKING:
    from crm.verbs.target import Target

SETTLED: Final = frozenset(("starts-by-itself", "missing-agent"))
"""Codes of a review's warnings that do not apply, because the plan has asked every node and disables the units."""


def refusal(name: str, problems: Iterable[str]) -> WizardError:
    return WizardError(f"{name} is not ready for this; nothing was changed", problems)


@dataclass(frozen=True, slots=True)
class Report:
    """Sentences about what has been achieved, what does not work, and what is left to the user."""

    done: tuple[str, ...]
    failures: tuple[str, ...] = ()
    remaining: tuple[str, ...] = ()

    def followed_by(self, other: Report) -> Report:
        return Report(self.done + other.done, self.failures + other.failures, self.remaining + other.remaining)


@dataclass(frozen=True, slots=True)
class Work:
    """`steps`: what happens on the nodes. `questions`: costs that the user has to accept. `line`: the command.

    `perform` makes all changes, and commits them in the name of a client.
    """

    name: str
    line: str
    steps: tuple[str, ...]
    questions: tuple[str, ...]
    perform: Callable[[Target, str], Report]

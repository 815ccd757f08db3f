"""What a set-up will do, as values."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

lazy from lxml.etree import _Element

from crm.admin.editing.grammar.words import quote
from crm.admin.verbs.target import Target
from crm.workflows.driver.plan import Action, Run
from crm.workflows.fencing.ways import NotPossible

HEAD_START_S: Final = 5
"""Delay of the first node's fencing, if both halves of a split may fence. That node then wins."""


@dataclass(frozen=True, slots=True)
class Trial:
    """A test that ends a node. Without an agent, its watchdog does that."""

    node: str
    agent: str = ""
    parameters: Mapping[str, str] = field(default_factory=dict, repr=False)


@dataclass(frozen=True, slots=True)
class Statement:
    """A change of the configuration. `source` is in the configure language, and may have a password."""

    text: str
    source: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class Plan:
    """What a way needs. `crm.workflows.fencing.work` turns it into work, with or without the trials.

    `device_s`: how long a working device needs; None if that is unknown. `own_trial`: that of the node on which the
    set-up runs. It ends the set-up, so it is not among the `trials`, and follows the commit. `base`: the CIB before.
    """

    steps: tuple[Action, ...] = ()
    trials: tuple[Trial, ...] = ()
    statements: tuple[Statement, ...] = ()
    warnings: tuple[str, ...] = ()
    device_s: int | None = None
    own_trial: Trial | None = None
    base: _Element | None = field(default=None, repr=False, compare=False)

    @property
    def all_trials(self) -> tuple[Trial, ...]:
        return (*self.trials, *filter(None, (self.own_trial,)))

    @property
    def changes(self) -> list[str]:
        """Sentences about all that changes. Empty if everything is as requested."""
        return [step.text for step in self.steps] + [statement.text for statement in self.statements]


def step(text: str, change: Callable[[Target], object], stays: str) -> Action:
    """Return an action that is not undone. `stays` says why."""

    def make(run: Run) -> None:
        change(run.target)
        run.tell(f"done: {text}")

    return Action(text, make, stays)


def device(identity: str, agent: str, parameters: Mapping[str, str]) -> str:
    """Return the statement for a fence device. A failure expires, because such devices are often away for a while."""
    words = " ".join(f"{name}={quote(value)}" for name, value in parameters.items())
    return (
        f"primitive {identity} stonith:{agent} params {words} "
        "meta failure-timeout=120s op monitor interval=60s timeout=60s"
    )


def free_id(taken: Collection[str], *candidates: str) -> str:
    """Return the first id that nothing has. A statement with another one would replace somebody's resource."""
    for identity in candidates:
        if identity not in taken:
            return identity
    raise NotPossible(f"{' and '.join(candidates)} exist, and are something else or disabled; rename or delete one")

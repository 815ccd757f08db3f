"""The plan of work on the nodes: actions, then one edit of the configuration, then a proof."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from lxml.etree import _Element

from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.verbs.target import Target
from crm.health.proof import Grade, worst
from crm.workflows.driver import driver

Tell = Callable[[str], object]


@dataclass(frozen=True, slots=True)
class Run:
    """`client`: the author of commits. `tell` gets lines about the progress."""

    target: Target
    client: str
    tell: Tell


@dataclass(frozen=True, slots=True)
class Report:
    """Sentences about what has been achieved, what does not work, and what is left to the user."""

    done: tuple[str, ...]
    failures: tuple[str, ...] = ()
    remaining: tuple[str, ...] = ()
    proof: Grade | None = None
    """What is proven about the service, if the work has judged one. Only `failures` make the work itself fail."""
    unproven: tuple[str, ...] = ()
    """Why that grade is not better, besides the `failures`."""

    def followed_by(self, other: Report) -> Report:
        told = self.done + other.done, self.failures + other.failures, self.remaining + other.remaining
        return Report(*told, worst((self.proof, other.proof)), self.unproven + other.unproven)


@dataclass(frozen=True, slots=True)
class Action:
    """Something that is done before the commit. `text` says it as an order, such as "Stop shop on n1"."""

    text: str
    run: Callable[[Run], object] = field(repr=False)
    undo: Callable[[Run], object] | str = field(repr=False)
    """What takes it back, or a sentence that says what stays and why. "" if nothing stays.

    Both must also be right if `run` has failed half way.
    """
    owners: Callable[[_Element], Iterable[str]] | None = field(default=None, repr=False)
    """Finds the resources of a CIB that manage what `undo` would change. With any of them, nothing is taken back."""


@dataclass(frozen=True, slots=True)
class Work:
    """`name`: what it is about. `line`: its command, which also goes on after an interruption."""

    name: str
    line: str = field(repr=False)
    steps: tuple[str, ...] = ()
    """What happens on the nodes, as sentences for the review."""
    questions: tuple[str, ...] = ()
    """Costs that the user has to accept."""
    actions: tuple[Action, ...] = ()
    edit: Callable[[_Element], object] | None = field(default=None, repr=False)
    """Changes the CIB as it is after the actions. It may be called several times, each time with a copy."""
    proof: Callable[[Run], Report] | None = field(default=None, repr=False)
    warnings: tuple[str, ...] = ()
    settled: frozenset[str] = frozenset()
    """Codes of a review's problems that do not apply, because the plan has checked or removes their cause."""
    text: str = field(default="", repr=False)
    """The statements of a wizard."""
    watch: str = ""
    """The command for the time after the commit, if `line` cannot be repeated then."""
    facts: tuple[str, ...] = ()
    """What the plan has found out, as sentences."""
    risks: tuple[Risk, ...] = ()
    """Ways to lose data or to run something twice. The user has to accept each by its name."""
    offered: tuple[Risk, ...] = ()
    """Risks that this command does not cause. It accepts them only if the user names them."""
    meant: tuple[RiskCode, ...] = ()
    """Risks of the `edit` that need no name, because the command has no other meaning than to accept them."""
    sequel: Callable[[Run], Work] | None = field(default=None, repr=False)
    """Makes the plan that goes on after the `actions`. The `edit` and the `proof` then only foretell that one's."""

    @property
    def only_edits(self) -> bool:
        return not self.actions and self.proof is None

    @property
    def terms(self) -> frozenset[str]:
        """What a user agrees to: the costs and the actions. `steps` has sizes, which change while a service writes."""
        risks = (" ".join((each.code, each.subject, *each.findings)) for each in self.risks)
        return frozenset((*self.questions, *risks, *(each.text for each in self.actions)))

    def exceeds(self, agreed: Work) -> bool:
        """Return whether this plan has a cost or an action that an earlier one lacked."""
        return not self.terms <= agreed.terms

    def perform(self, target: Target, client: str, tell: Tell = lambda _: None) -> Report:
        return driver.perform(self, Run(target, client, tell)) or Report(())

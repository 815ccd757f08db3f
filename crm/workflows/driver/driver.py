"""Carries out a plan, for shell and console.

Theory of operation. The actions run in their order, and then one transaction commits the edit. An error or an
interruption before the commit undoes the actions that have begun, the last one first. So does a refused commit.

Nothing is undone if the edit may be in effect: after a commit whose answer was lost, or when somebody else has made
the same edit. An action also stays if any other edit has given its unit, machine or address to the cluster. Otherwise
both the cluster and the machine could start a service.

The error then says what was undone, what stays, and which command goes on.
"""

from collections.abc import Callable, Iterator
from copy import deepcopy
from enum import Enum, auto
from typing import TYPE_CHECKING

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.secrecy import covered
from crm.admin.editing.configuration import Configuration, ConfigurationError, Mode
from crm.admin.editing.grammar.statements import LanguageError, parse
from crm.admin.verbs.commit_check import REFUSALS
from crm.admin.verbs.lifecycle import ended_as_interrupted, uninterrupted
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.target import edit, read
from crm.cib import difference

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.workflows.driver.plan import Action, Report, Run, Work


class _Commit(Enum):
    NOT_MADE = auto()
    UNKNOWN = auto()
    MADE = auto()


def write_statements(text: str, mode: Mode, cib: _Element) -> None:
    """Apply statements to a CIB, as the edit of a plan. Raise VerbError with all their problems."""
    configuration = Configuration(cib)
    try:
        configuration.apply(parse(text), mode)
    except (ConfigurationError, LanguageError) as error:
        lines = ("the configuration cannot be written", *(covered(str(each)) for each in error.problems))
        raise VerbError(errors.INVALID, "\n  ".join(lines)) from None
    cib[:] = list(configuration.root)


def perform(work: Work, run: Run) -> Report | None:
    """Return the report of the proof. An ApiError gets the advice in its message, and any other error as notes."""
    course = _Course(work, run)
    try:
        with ended_as_interrupted():
            work = course.change()
        return work.proof(run) if work.proof else None
    except BaseException as error:
        with uninterrupted():
            advice = list(course.give_up(error))
        if isinstance(error, ApiError) and advice:
            raise ApiError(error.code, "\n".join((error.message, *advice)), error.items, error.details) from None
        for line in advice:
            error.add_note(line)
        raise


class _Course:
    """How far a plan has come."""

    def __init__(self, work: Work, run: Run) -> None:
        self._work, self._run = work, run
        self._begun: list[Action] = []
        self._commit = _Commit.NOT_MADE

    def change(self) -> Work:
        """Return the plan that has made the edit."""
        for action in self._work.actions:
            self._begun.append(action)
            action.run(self._run)
        if self._work.sequel:
            self._work = self._work.sequel(self._run)
            return self.change()
        with uninterrupted():
            if self._work.edit:
                self._send(self._work.edit)
            self._commit = _Commit.MADE
        return self._work

    def give_up(self, error: BaseException) -> Iterator[str]:
        """Undo what may be undone, and yield the advice."""
        line = covered(self._work.line)
        if self._commit is _Commit.MADE:
            if not isinstance(error, VerbError):  # A proof gives its own advice.
                yield f"The change is made, but its result is not checked. To go on:  {self._work.watch or line}"
            return
        if self._commit is _Commit.UNKNOWN:
            yield "The commit may be in effect, so nothing was undone. See:  crm configure show"
        elif any(callable(each.undo) for each in self._begun) and self._is_configured():
            yield f"The configuration has {self._work.name} like this already, so nothing was undone."
        else:
            yield from filter(None, dict.fromkeys(map(self._undo, reversed(self._begun))))
        yield f"To go on:  {line}"

    def _send(self, write: Callable[[_Element], object]) -> None:
        def attempt(cib: _Element) -> None:
            self._commit = _Commit.NOT_MADE  # Only a conflict leads to another attempt.
            try:
                write(cib)
            except ConfigurationError as error:
                raise VerbError(errors.CONFLICT, f"the configuration has changed meanwhile: {error}") from None
            self._commit = _Commit.UNKNOWN

        try:
            edit(self._run.target, attempt, self._run.client)
        except ApiError as error:
            if error.code in REFUSALS:
                self._commit = _Commit.NOT_MADE
            raise

    def _is_configured(self) -> bool:
        if self._work.edit is None:
            return False
        try:
            cib = read(self._run.target)
            self._work.edit(wanted := deepcopy(cib))
        except ApiError, ConfigurationError:
            return False
        return not difference.steps(cib, wanted)

    def _undo(self, action: Action) -> str:
        if isinstance(action.undo, str):
            return action.undo
        try:
            if action.owners and (owners := ", ".join(action.owners(read(self._run.target)))):
                return f"Not undone: {action.text} (the cluster manages it now, as {owners})"
            action.undo(self._run)
        except ApiError as error:
            return f"Not undone: {action.text} ({error.message.splitlines()[0]})"
        return f"Undone: {action.text}"

"""Find out which buttons a user gets.

Theory of operation. The console does not interpret access control lists. It runs a command against a target that
passes on questions, and only has the daemon check changes. The first acceptable change ends the trial.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, Final

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.commands import resources
from crm.admin.commands.command import ANYBODY
from crm.admin.commands.switchover import Switchover
from crm.admin.verbs.target import Target
from crm.admin.verbs.xmltext import quoted
from crm.cib import difference, xml
from crm.console.changes import Change, version
from crm.console.commands import understand
lazy from crm.console.live import Snapshot
lazy from crm.console.pages.buttons import Button

_QUESTIONS: Final = frozenset(("cib.query", "cib.version", "attribute.query", "status", "membership"))
_OF_STATUS: Final = frozenset(("attribute.update", "resource.refresh"))


class _AcceptedError(Exception):
    """Ends a trial: the daemon would let the user make this change."""


class _Trial:
    """A target that changes nothing."""

    def __init__(self, target: Target, writes: frozenset[str]) -> None:
        self._target, self._writes = target, writes
        self._answers: dict[str, Any] = {}

    def call(self, method: str, /, **params: Any) -> Any:
        if method in _QUESTIONS:
            if (key := f"{method} {params}") not in self._answers:
                self._answers[key] = self._target.call(method, **params)
            return self._answers[key]
        try:
            self._check(method, params)
        except ApiError as error:  # The plan explains other refusals, such as that of a value that is not typed yet.
            if error.code in (errors.PERMISSION_DENIED, errors.NOT_FOUND):
                raise
        raise _AcceptedError

    def _check(self, method: str, params: dict[str, Any]) -> None:
        if method == "cib.apply":
            self._target.call("cib.check", steps=params.get("steps") or [params])
        elif method == "resource.cleanup":
            self._target.call(method, **params, check=True)
        elif ("status" if method in _OF_STATUS else "cib") not in self._writes:
            raise ApiError(errors.PERMISSION_DENIED, method)

    def close(self) -> None:
        """Leave the connection to its owner."""


class Rights:
    """What the daemon would let the user of a page do."""

    def __init__(self, snapshot: Snapshot, target: Target) -> None:
        self._may_change = snapshot.may_change
        self._trial = _Trial(target, snapshot.writes) if snapshot.writes else None

    def _allows(self, attempt: Callable[[Target], object]) -> bool:
        if self._trial is None:
            return self._may_change
        try:
            with suppress(_AcceptedError):
                attempt(self._trial)
        except ApiError:
            return False
        return True

    def _accepts(self, **change: str) -> bool:
        return self._allows(lambda trial: trial.call("cib.apply", **change))

    def run(self, text: str) -> bool:
        """Return whether the user may run this command line."""

        def attempt(trial: Target) -> None:
            command = understand(text).permitted()
            if isinstance(command, Switchover):  # It would wait for the standby before it makes this change.
                command = resources.Move(command.resource, command.node, "5min", promoted=True)
            command.run(trial, ANYBODY)

        return self._allows(attempt)

    def edit(self, *elements: _Element) -> bool:
        """Return whether the user may replace one of these elements of the configuration."""
        return any(self._accepts(operation="delete", xpath=xml.path_of(each)) for each in elements)

    def add(self, tag: str, section: str) -> bool:
        """Return whether the user may add an element with any id."""
        return self._accepts(operation="create", scope=section, xml=f'<{tag} id="console-trial"/>')

    def delete(self, identity: str) -> bool:
        """Return whether the user may delete an object of the configuration."""
        return self._accepts(operation="delete", xpath=f"/cib/configuration//*[@id={quoted(identity)}]")

    def undo(self, change: Change) -> bool:
        """Return whether the user may take back a change."""

        def attempt(trial: Target) -> None:
            steps = difference.steps(version(trial, change.serial), version(trial, change.previous))
            trial.call("cib.apply", steps=steps)

        return change.can_be_undone and self._allows(attempt)

    def only(self, buttons: Iterable[Button]) -> list[Button]:
        return [each for each in buttons if self.run(each.command)]

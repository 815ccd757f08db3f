"""Prepare changes of the configuration, check them, and commit them.

Theory of operation. A draft is text in the configure language, an earlier version, new values for the parameters of a
resource, or an object to delete. `examine` tries it on a copy of the configuration. It returns the problems, the
difference, and what the cluster would do. `changed` returns the configuration alone, for a rehearsal. `commit` only
accepts a draft if the configuration has not changed since the check.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from crm.api import errors
from crm.api.errors import ApiError
from crm.cib import difference as changes
from crm.cib import xml
from crm.cib.report import ReportItem, Severity
from crm.console.consequences import agreed
from crm.editing import difference
from crm.editing.catalogue import Installed
from crm.editing.configuration import Configuration, Mode
from crm.editing.grammar import statements
from crm.editing.grammar.secrets import is_secret
from crm.editing.review import checks, plan
from crm.editing.review.data_risks import new_risks
from crm.editing.review.emptied import emptied
from crm.editing.rollback import rolled_back
from crm.verbs import data_loss, fencing, losses, values

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.verbs.target import Target

CLIENT = "console"


@dataclass(frozen=True, slots=True)
class Draft:
    """A prepared change of the configuration.

    It is a `text` in the configure language, the number of an earlier `version`, `parameters` of a `resource`, or the
    name of an object to `delete`. `whole`: the text replaces the whole configuration. A parameter without a value
    returns to its default.
    """

    text: str = ""
    whole: bool = False
    version: int = 0
    resource: str = ""
    parameters: tuple[tuple[str, str], ...] = ()
    delete: str = ""
    secret: tuple[str, ...] = ()
    """Parameters that their agent's metadata marks as private. Pages do not show their values."""

    @property
    def title(self) -> str:
        if self.version:
            return f"Go back to version {self.version}"
        if self.delete:
            return f"Delete {self.delete}"
        return f"Change {self.resource or 'the configuration'}"


@dataclass(frozen=True, slots=True)
class Examined:
    """The result of checking a draft.

    `errors` prevent a commit. `digest` identifies the checked configuration. `plan` is None if the cluster is too large
    for a quick decision.
    """

    errors: tuple[str, ...]
    warnings: tuple[str, ...]
    lines: tuple[str, ...]
    plan: plan.Plan | None
    digest: str
    wanted: _Element
    lost: str = ""
    """Warning about data that a standby lacks, if it would replace its primary; "" if there is none."""

    @property
    def possible(self) -> bool:
        return not self.errors and bool(self.lines)


def changed(target: Target, cib: _Element, draft: Draft) -> Configuration:
    """Return a copy of the configuration with the draft. Raise ValueError with a line for each problem."""
    configuration = Configuration(cib)
    if draft.version:
        earlier = xml.parse(target.call("cib.version", serial=draft.version)["xml"])
        configuration.replace_with(rolled_back(cib, earlier))
    elif draft.delete:
        configuration.delete([draft.delete])
    elif draft.resource:
        for name, value in draft.parameters:
            if value:
                values.put(configuration.target, draft.resource, name, value)
            else:
                values.delete(configuration.target, draft.resource, name)
    else:
        configuration.apply(statements.parse(draft.text), Mode.REPLACE if draft.whole else Mode.UPDATE)
    return configuration


def examine(target: Target, cib: _Element, draft: Draft) -> Examined:
    """Try a draft on a copy of the configuration. Return its problems and effects."""
    digest = xml.configuration_digest(cib)
    try:
        configuration = changed(target, cib, draft)
    except ValueError as error:
        return Examined(tuple(str(error).splitlines()), (), (), plan.Plan((), ()), digest, cib)
    items = [*checks.new_items(configuration), *checks.new_relations(configuration)]
    items += checks.new_agent_items(configuration, Installed())
    wrong = tuple(_sentence(item) for item in items if item.severity is Severity.ERROR)
    warnings = tuple(_sentence(item) for item in items if item.severity is not Severity.ERROR)
    if not wrong:
        harm = [each.text for each in losses.of_edit(cib, configuration.root) if each.data]
        if harm:
            edit = f"delete {draft.delete}" if draft.delete else "edit"
            command = f"crm cib rollback {draft.version}" if draft.version else f"crm configure {edit}"
            wrong = tuple(f"{each} To do it all the same: {command}" for each in harm)
        elif refusal := emptied(configuration):
            wrong = (refusal,)
        else:
            risks = new_risks(cib, configuration.root)
            warnings = (
                *warnings,
                *(f"{each.element}: {each.message}" for each in risks),
                *losses.warnings(cib, configuration.root),
                *_duels(target, cib, configuration.root),
            )
    lines = (*difference.unified(cib, configuration.root, ("now", "then"))[2:], *_passwords(cib, configuration.root))
    found = plan.Plan((), ()) if wrong else plan.of(cib, configuration.root)
    lost = data_loss.of(cib, found.steps) if found is not None else ""
    warnings += found.warnings if found is not None else ()
    return Examined(wrong, warnings, lines, found, digest, configuration.root, lost)


def _duels(target: Target, cib: _Element, wanted: _Element) -> list[str]:
    with suppress(ApiError):  # A user may change devices without the right to see the votes.
        return fencing.new_duels(target, cib, wanted)
    return []


def _passwords(cib: _Element, wanted: _Element) -> Iterator[str]:
    """Yield a line for each changed password. The difference hides old and new values, so they look the same there."""
    before = {pair.get("id"): pair.get("value") for pair in cib.iter("nvpair") if is_secret(pair.get("name", ""))}
    for pair in wanted.iter("nvpair"):
        if pair.get("id") in before and before[pair.get("id")] != pair.get("value"):
            owner = next((each.get("id") for each in pair.iterancestors("primitive", "template")), "the cluster")
            yield f"+{pair.get('name')} of {owner} gets a new value, which stays hidden"


def commit(target: Target, cib: _Element, draft: Draft, digest: str, *, lose: bool = False) -> None:
    """Replace the configuration by a draft.

    Raise ApiError (conflict) if somebody has changed the configuration since the draft was checked. `lose`: the user
    has agreed to lose data that a standby lacks.
    """
    found = examine(target, cib, draft)
    if found.digest != digest:
        text = "somebody has changed the configuration meanwhile: look at the plan again"
        raise ApiError(errors.CONFLICT, text)
    if found.errors:
        raise ApiError(errors.INVALID, found.errors[0])
    if not lose:
        agreed(found.lost)
    put(target, cib, found.wanted)


def put(target: Target, cib: _Element, wanted: _Element) -> None:
    """Replace the configuration `cib`, unless somebody has changed it meanwhile."""
    steps = changes.steps(cib, wanted)
    if steps:
        target.call(
            "cib.apply",
            operation="transaction",
            steps=steps,
            if_version=str(xml.version(cib)),
            if_configuration=xml.configuration_digest(cib),
            client=CLIENT,
        )


def _sentence(item: ReportItem) -> str:
    return f"{item.element}: {item.message}" if item.element else item.message

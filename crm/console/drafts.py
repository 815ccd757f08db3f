"""Prepare changes of the configuration, check them, and commit them.

Theory of operation. A draft is the entries of a form, a text in the configure language, an earlier version, a change to
undo, or an object to delete. `examine` tries it on a copy of the configuration. It returns the problems, the
difference, and what the cluster would do. `changed` returns the configuration alone, for a rehearsal. `commit` only
accepts a draft if the configuration has not changed since the check.
"""

import re
import shlex
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.types import AgentError, AgentId
from crm.admin.commands.costs import Client, Kind, Stance, sentences
from crm.admin.commands.risks import Risk, record, without_stored
from crm.admin.editing import difference, edited_text
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.edited_text import EditConflictError
from crm.admin.editing.grammar import statements
from crm.admin.editing.rollback import rolled_back
from crm.admin.editing.undo import undone
from crm.admin.verbs.commit_check import check_commit
from crm.admin.verbs.secrecy import Secrets, marked_by
from crm.admin.verbs.target import Target, conditional_commit
from crm.cib import ownership, xml
from crm.console.forms import entries as forms
from crm.console.forms.entries import Entries
from crm.console.forms.model import FieldError
from crm.forecast.review import plan
from crm.forecast.review.command import Review
from crm.workflows.driver.plan import Report, Tell, Work

CLIENT = "console"


@dataclass(frozen=True, slots=True)
class Draft:
    """A prepared change of the configuration.

    It is a `text` in the configure language, the number of an earlier `version`, the `entries` of a form, or the
    name of an object to `delete`. `whole`: the text replaces the whole configuration.
    """

    text: str = ""
    whole: bool = False
    version: int = 0
    delete: str = ""
    secret: tuple[str, ...] = ()
    """Parameters that their agent's metadata marks as private. Pages do not show their values."""
    seen: Mapping[str, str] | None = None
    """The objects when the editor of the whole text was opened (`crm.admin.editing.edited_text`)."""
    entries: Entries | None = None
    undo: int = 0
    """The version that a change has made out of `version`. Only this change is taken back."""

    @property
    def about(self) -> str:
        """The resource or constraint that the draft changes, if it is a single one."""
        return self.entries.subject if self.entries and self.entries.kind == "edit" else ""

    @property
    def title(self) -> str:
        if self.entries:
            return self.entries.title
        if self.undo:
            return "Undo this change"
        if self.version:
            return f"Go back to version {self.version}"
        if self.delete:
            return f"Delete {self.delete}"
        return "Change the configuration"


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
    """The costs that the console asks about; "" if there are none."""
    conflict: EditConflictError | None = None
    problems: Mapping[str, str] = frozendict()
    """The errors in the fields of a form, by their names."""
    work: Work | None = None
    """What a wizard does on the nodes before the commit."""
    risks: tuple[Risk, ...] = ()
    """What the user has to accept by name."""

    @property
    def effects(self) -> frozenset[str]:
        """A fingerprint of each step, action and question. They may change with the state of the cluster."""
        steps = self.plan.steps if self.plan else ()
        work = self.work.terms if self.work else ()
        named = ((each.code, each.subject, each.findings) for each in self.risks)
        return frozenset(xml.digest(repr(each).encode())[:16] for each in (*steps, *work, *named))

    @property
    def on_nodes(self) -> Work | None:
        """The work, if it is more than an edit."""
        return None if self.work is None or self.work.only_edits else self.work

    @property
    def possible(self) -> bool:
        return not self.errors and (bool(self.lines) or self.on_nodes is not None)


def current(target: Target) -> _Element:
    """Return the CIB with its comments. They are a part of the configuration that a commit must find unchanged."""
    return xml.parse(target.call("cib.query")["xml"])


def changed(target: Target, cib: _Element, draft: Draft) -> Configuration:
    """Return a copy of the configuration with the draft. Raise ValueError with a line for each problem."""
    configuration = Configuration(cib)
    _apply(target, configuration, draft)
    return configuration


def _apply(target: Target, configuration: Configuration, draft: Draft) -> Work | None:
    def version(serial: int) -> _Element:
        return xml.parse(target.call("cib.version", serial=serial)["xml"])

    if draft.entries:
        return forms.apply(target, configuration, draft.entries)
    if draft.undo:
        configuration.replace_with(undone(configuration.base, version(draft.version), version(draft.undo)))
        configuration.erased = True
    elif draft.version:
        configuration.replace_with(rolled_back(configuration.base, version(draft.version)))
    elif draft.delete:
        configuration.delete([draft.delete])
    elif draft.whole and draft.seen is not None:
        both = edited_text.merged(draft.seen, draft.text, configuration.text(hide_secrets=True), configuration.text())
        configuration.apply(both, Mode.REPLACE, keep=(ownership.Kind.CERTIFICATE,))
    else:
        mode = Mode.REPLACE if draft.whole else Mode.UPDATE
        configuration.apply(statements.parse(draft.text), mode)
    return None


def secret_names(cib: _Element, draft: Draft) -> tuple[str, ...]:
    """Return the names that are declared secret in the cluster or in a draft, even if its text has mistakes."""
    names = {*draft.secret, *Secrets(cib).names}
    text = draft.entries.subject if draft.entries else draft.text
    for agent in set(re.findall(r"\b(?:ocf:[\w.-]+|stonith):[\w.-]+", text)):
        with suppress(AgentError):
            names |= marked_by(AgentId.parse(agent))
    return tuple(sorted(names))


def examine(target: Target, cib: _Element, draft: Draft) -> Examined:
    """Try a draft on a copy of the configuration. Return its problems and effects."""
    digest = xml.configuration_digest(cib)
    configuration = Configuration(cib)
    try:
        work = _apply(target, configuration, draft)
    except ValueError as error:
        conflict = error if isinstance(error, EditConflictError) else None
        problems = error.problems if isinstance(error, FieldError) else {}
        return Examined(tuple(str(error).splitlines()), (), (), plan.Plan((), ()), digest, cib, "", conflict, problems)
    review = Review(cib, configuration.root, cluster=target, erased=configuration.erased)
    refused, told = Client.CONSOLE.kinds(Stance.REFUSES), Client.CONSOLE.kinds(Stance.WARNS) - {Kind.OTHERS}
    command = short_command(draft) or "crm configure edit"
    mended = [each for each in review.problems() if work and each.code in work.settled]
    wrong = tuple(each.text for each in review.problems(refused) if each not in mended) or tuple(
        f"{each.text} To do it all the same: {command}" for each in review.costs(refused)
    )
    warned = review.problems(told - {Kind.RISK}) if wrong else (*review.problems(told), *review.costs(told))
    warnings = tuple(each.text for each in warned if each not in mended)
    warnings += work.warnings if work else ()
    lines = tuple(difference.unified(cib, configuration.root, ("now", "then"))[2:])
    found = plan.Plan((), ()) if wrong else review.plan
    lost = "" if wrong else sentences(review.costs(Client.CONSOLE.kinds(Stance.ASKS)))
    named = () if wrong else _risks(review, work)
    return Examined(wrong, warnings, lines, found, digest, configuration.root, lost, work=work, risks=named)


def _risks(review: Review, work: Work | None) -> tuple[Risk, ...]:
    if work is None:
        return review.risks()
    of_edit = (each for each in review.risks() if each.code not in work.meant)
    return (*without_stored(work.risks, review.before), *of_edit)


def short_command(draft: Draft) -> str:
    """Return the `crm` command for a draft that needs no statements; "" for other drafts."""
    if draft.delete:
        return f"crm configure delete {shlex.quote(draft.delete)}"
    if draft.version and not draft.undo:
        return f"crm cib rollback {draft.version}"
    return "crm configure edit" if draft.whole else ""


def refusal_of(target: Target, cib: _Element, wanted: _Element) -> str:
    """Return why the daemon would refuse a change from this user; "" if it would accept it."""
    try:
        check_commit(target, cib, wanted)
    except ApiError as error:
        return error.message
    return ""


def commit(
    target: Target,
    cib: _Element,
    draft: Draft,
    digest: str,
    *,
    lose: bool = False,
    accept: Collection[str] = (),
    found: Examined | None = None,
    tell: Tell = lambda _: None,
) -> Report | None:
    """Replace the configuration by a draft. Return the report of its work on the nodes.

    Raise ApiError (conflict) if somebody has changed the configuration since the draft was checked. `lose`: the user
    has agreed to the costs that the console asks about. `accept`: the codes of accepted risks. `found`: the result of
    `examine`, if the caller has it.
    """
    found = found or examine(target, cib, draft)
    if found.digest != digest:
        text = "somebody has changed the configuration meanwhile: look at the plan again"
        raise ApiError(errors.CONFLICT, text)
    if found.errors:
        raise ApiError(errors.INVALID, found.errors[0])
    lacking = (each.text for each in found.risks if each.code not in accept)
    if told := " ".join((*lacking, "" if lose else found.lost)).strip():
        raise ApiError(errors.CONFLICT, f"{told} Nothing was changed: look at the plan again, and agree there")
    if found.on_nodes:
        record(target, found.risks, CLIENT)
        return found.on_nodes.perform(target, CLIENT, tell)
    conditional_commit(partial(target.call, "cib.apply", client=CLIENT), cib, found.wanted)
    record(target, found.risks, CLIENT)  # An earlier entry would be a conflict for this commit.
    return None

"""Apply what a user has entered in a form to the present configuration.

Theory of operation. Entries know what each field showed when the form was opened. To apply them, the form is made
again from the present configuration. A field that the user has changed is a conflict if it has a third value now, or
is gone. All other fields are not written, so the changes of others stay.
"""

from collections.abc import Callable, Mapping
from copy import deepcopy
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.secrecy import HIDDEN
from crm.admin.editing.configuration import Configuration
from crm.admin.editing.edited_text import Conflict, EditConflictError, secret_fingerprint
from crm.admin.editing.grammar.secrets import restore
from crm.admin.verbs.secrecy import Secrets
from crm.admin.verbs.target import Target
from crm.cib import ownership, xml
from crm.cib.settling import settle_edit
from crm.console.forms import cluster, constraints, protecting, resources, wizards
from crm.console.forms.model import Changes, Control, Field, FieldError, Form, Source
from crm.workflows.driver.plan import Work
from crm.workflows.protect.options import Kind


@dataclass(frozen=True, slots=True)
class Entries:
    """The state of a form. `shown`: the value of each field at first. `typed`: the values that differ from these."""

    kind: str
    subject: str = ""
    title: str = ""
    shown: Changes = field(default_factory=dict)
    typed: Changes = field(default_factory=dict)
    secrets: Mapping[str, str] = frozendict()
    """`Form.secrets` at first."""

    def with_values(self, values: Mapping[str, str]) -> Entries:
        """Return the entries with the values that a browser has sent."""
        sent = {**self.typed, **values}
        # Browsers remove line breaks from the value of a field.
        shown = {name: value.replace("\n", "").replace("\r", "") for name, value in self.shown.items()}
        return replace(self, typed={name: sent[name] for name, was in shown.items() if sent.get(name, was) != was})

    def in_form(self, form: Form) -> Entries:
        """Return the entries for a form that is about to be shown. Untouched fields get their present values."""
        typed = {name: value for name, value in self.typed.items() if name in form.fields}
        shown = {name: each.value for name, each in form.fields.items()}
        was = {name: self.shown[name] for name in typed}
        secrets = {**form.secrets, **{name: each for name, each in self.secrets.items() if name in typed}}
        return replace(self, title=form.title, shown=shown | was, typed=typed, secrets=secrets)

    def after(self, error: EditConflictError) -> Entries:
        """Return the entries of a user who has seen these conflicts, and so may overwrite the other side."""
        names = {each.name for each in error.conflicts}
        return replace(self, shown=error.seen, secrets={x: each for x, each in self.secrets.items() if x not in names})

    def setting(self, name: str) -> str:
        """Return the name of the setting that a field is for. It decides whether the value is secret."""
        row, _, rest = name.partition(".")
        return self.typed.get(f"{row}.name", "") if row.startswith("new-") and rest == "value" else rest or name


def _edit(source: Source) -> Form:
    rules = xml.elements(xml.section(source.cib, "constraints"))
    return (constraints.edit if any(each.get("id") == source.subject for each in rules) else resources.edit)(source)


KINDS: Final[Mapping[str, Callable[[Source], Form]]] = {
    "edit": _edit,
    "wizard": wizards.form,
    "protect": protecting.protect,
    "protect-vm": partial(protecting.protect, kind=Kind.MACHINES),
    "protect-container": partial(protecting.protect, kind=Kind.CONTAINERS),
    "protect-compose": partial(protecting.protect, kind=Kind.PROJECTS),
    "unprotect": protecting.unprotect,
    "primitive": resources.new_primitive,
    "group": resources.new_group,
    "clone": resources.new_clone,
    "promotable": partial(resources.new_clone, promotable=True),
    "properties": cluster.properties,
    "defaults": cluster.defaults,
    "node": cluster.node,
    "levels": cluster.levels,
    **{name: partial(constraints.new, name) for name in constraints.KINDS},
}


def form_for(target: Target, cib: _Element, entries: Entries) -> Form:
    """Return a form with the present values. Raise ApiError if it or its subject does not exist."""
    if entries.kind not in KINDS:
        raise ApiError(errors.NOT_FOUND, f"there is no form {entries.kind}")
    visible = Secrets(cib).hidden(cib)
    ownership.take(visible, (ownership.Kind.CERTIFICATE, ownership.Kind.RECORD))
    form = KINDS[entries.kind](Source(target, visible, entries.subject))
    if hidden := [name for name, each in form.fields.items() if HIDDEN in each.value]:
        plain = KINDS[entries.kind](Source(target, deepcopy(cib), entries.subject)).fields
        return replace(form, secrets={name: secret_fingerprint(plain[name].value) for name in hidden})
    return form


def apply(target: Target, configuration: Configuration, entries: Entries) -> Work | None:
    """Write the entries into a configuration. Return the plan of a wizard. Raise ValueError with all problems."""
    try:
        form = form_for(target, configuration.base, entries)
    except ApiError as error:
        _need_no_conflict(entries, {}, {})
        raise ValueError(error.message) from None
    fields = form.fields
    if form.new:
        changes = {name: entries.typed.get(name, each.value) for name, each in fields.items()}
    else:
        present = {name: each.value for name, each in fields.items()}
        _need_no_conflict(entries, present, form.secrets)
        changes = {name: value for name, value in entries.typed.items() if value != present.get(name, "")}
    if problems := {name: text for name, value in changes.items() if (text := _problem(fields[name], value))}:
        raise FieldError(problems)
    work = form.write(configuration, {name: value for name, value in changes.items() if value or not form.new})
    restore_secrets(configuration)
    settle_edit(configuration.base, configuration.root)
    return work


def restore_secrets(configuration: Configuration) -> None:
    """Put the old passwords back into values such as URLs, whose fields have `******`. Raise ValueError."""
    new, old = (xml.ensure_section(each, xml.CONFIGURATION) for each in (configuration.root, configuration.base))
    if missing := restore(new, old):
        raise ValueError(f"{missing[0]} has {HIDDEN}, but there is no old value for it; expected the value itself")


def _problem(found: Field, value: str) -> str:
    if found.control is Control.SECRET and (HIDDEN in value or set(value) == {"*"}):
        return "expected the whole new value: empty the field, and type it again"
    return found.problem(value)


def _need_no_conflict(entries: Entries, present: Mapping[str, str], secrets: Mapping[str, str]) -> None:
    def overwrites_secret(name: str, value: str) -> bool:
        replaced = name in secrets and name in entries.secrets and HIDDEN not in value
        return replaced and secrets[name] not in (entries.secrets[name], secret_fingerprint(value))

    conflicts = [
        Conflict(name, value, present.get(name, ""))
        for name, value in entries.typed.items()
        if (present.get(name, "") != value and present.get(name) != entries.shown[name])
        or overwrites_secret(name, value)
    ]
    if conflicts:
        raise EditConflictError(conflicts, {**entries.shown, **{each.name: each.theirs for each in conflicts}})

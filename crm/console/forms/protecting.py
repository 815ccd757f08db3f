"""The forms for `crm protect` and `crm unprotect`. The requests describe the fields of the first."""

import shlex
from dataclasses import replace
from typing import Final

from agents.common.ipc.errors import ApiError
from crm.admin.editing.configuration import Configuration
from crm.console.forms.cluster import node_names
from crm.console.forms.model import Changes, Control, Field, Form, Section, Source, choice
from crm.workflows.driver.plan import Work
from crm.workflows.protect.command import OPTIONS, SUBJECTS, planner
from crm.workflows.protect.compose import release
from crm.workflows.protect.guests.resources import guests
from crm.workflows.protect.needs import offered
from crm.workflows.protect.options import Kind, Option
from crm.workflows.protect.service import services

_TITLES: Final = {
    Kind.UNITS: (
        "Protect an application",
        "A running unit is not restarted. For a protected unit, empty fields change nothing.",
    ),
    Kind.MACHINES: ("Protect a virtual machine", "Each node is checked first."),
    Kind.CONTAINERS: ("Protect a container", "Each node is checked first."),
    Kind.PROJECTS: (
        "Protect a Compose project",
        "Its folder and its volumes move onto DRBD, and it stops for a moment. Without DRBD, the plan offers the "
        "mirror. It also names what cannot follow.",
    ),
}
_PASTED: Final = "--dns-key"
"""A browser's user pastes the key. The console must not read a file of the node for them."""


def protect(source: Source, kind: Kind = Kind.UNITS) -> Form:
    options = (each for each in OPTIONS.values() if kind in each.kinds and not each.no_field)
    fields = {each.flag: field for each in options if (field := _field(source, each))}

    def write(configuration: Configuration, changes: Changes) -> Work:
        texts = {flag: text for flag, each in fields.items() if (text := changes.get(each.name, "").strip())}
        key = texts.pop(_PASTED, "")
        try:
            plan = planner({flag: _value(OPTIONS[flag], text) for flag, text in texts.items()}, key)
            return plan(source.target, configuration)
        except ApiError as error:
            raise ValueError(error.message) from None

    others = {flag: each for flag, each in fields.items() if flag != SUBJECTS[kind]}
    first = (each for flag, each in others.items() if OPTIONS[flag].usual)
    more = tuple(each for flag, each in others.items() if not OPTIONS[flag].usual)
    section = Section("", (replace(fields[SUBJECTS[kind]], required=True), *first), more)
    return Form(*_TITLES[kind], (section,), write, True)


def _field(source: Source, option: Option) -> Field | None:
    """Return None if there is nothing to choose from."""
    text = option.note or option.help.replace(" Repeatable.", "").removesuffix(".")
    field = Field(option.key or option.flag.removeprefix("--"), option.label, help=text, hint=option.hint)
    if option.is_switch:
        return replace(
            field, control=Control.CHOICE, choices=dict(zip(("", "yes", "no"), option.choices, strict=False))
        )
    if option.is_list and option.metavar in ("NODE", "SERVICE"):
        names = node_names(source.cib) if option.metavar == "NODE" else [each.name for each in offered(source.cib)]
        return replace(field, control=Control.SET, choices={each: each for each in names}) if names else None
    return replace(field, control=Control.SECRET) if option.flag == _PASTED else field


def _value(option: Option, text: str) -> object:
    if option.is_switch:
        return text == "yes"
    if not option.is_list:
        return "" if text == "''" and option.default is None else text
    if option.flag == "--check":  # It may be a command with blanks.
        return (text,)
    if option.flag == "units":  # Their names may have backslashes.
        return tuple(text.replace(",", " ").split())
    try:
        return tuple(shlex.split(text))
    except ValueError:
        raise ValueError(f"{text} has an open quote; expected words such as '/srv/my shop' /etc/shop") from None


def unprotect(source: Source) -> Form:
    def write(configuration: Configuration, changes: Changes) -> Work:
        try:
            return release.plan(source.target, configuration, changes["resource"])
        except ApiError as error:
            raise ValueError(error.message) from None

    known = [each for each in services(source.cib) if each.units and not each.is_cloned]
    names = [name for each in known for name in (each.name, *(each.units if len(each.units) > 1 else ()))]
    names += [each.service.name for each in guests(source.cib)]
    text = "It runs on, and the cluster no longer restarts or moves it. Units and machines start at their node's boot."
    return Form(
        "Give a service back", text, (Section("", (choice("resource", "Service or unit", "", names),)),), write, True
    )

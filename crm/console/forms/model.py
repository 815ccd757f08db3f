"""What a form consists of.

Theory of operation. A form is made from a CIB without secrets. Each field has one text as its value, and an empty text
means "not set". The form's `write` gets only the fields that the user has changed, so everything else stays as it is.
That includes what no field can show, such as rules and comments.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.cib import xml
from crm.cib.values import ID, TEXT, Type

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.admin.editing.configuration import Configuration
    from crm.admin.verbs.target import Target
    from crm.workflows.driver.plan import Work

Changes = Mapping[str, str]
"""New values by the names of their fields."""


class Control(StrEnum):
    """How a value is entered. The value of a `SET` or a `SEQUENCE` is a list of choices with blanks between them."""

    TEXT = "text"
    SECRET = "secret"
    FIXED = "fixed"
    CHOICE = "choice"
    SET = "set"
    SEQUENCE = "sequence"


@dataclass(frozen=True, slots=True)
class Field:
    """One value. `hint` is shown while it is empty. `choices` has the label of each possible value."""

    name: str
    label: str
    value: str = ""
    help: str = ""
    hint: str = ""
    control: Control = Control.TEXT
    choices: Mapping[str, str] = frozendict()
    type: Type = TEXT
    required: bool = False

    def problem(self, value: str) -> str:
        """Return what is wrong with a value; "" if nothing is."""
        if not value:
            return "expected a value" if self.required else ""
        if any(each < " " and each != "\t" for each in value):
            return "expected a text without control characters"
        if self.control is Control.CHOICE and value not in self.choices:
            return f"{value} cannot be chosen"
        if self.control in (Control.SET, Control.SEQUENCE):
            for each in (words := value.split()):
                if each not in self.choices or words.count(each) > 1:
                    return f"{each} is chosen twice" if each in self.choices else f"{each} cannot be chosen"
        return "" if self.type.accepts(value) else f"expected {self.type.expected}"


@dataclass(frozen=True, slots=True)
class Row:
    """Fields side by side. With words between them, they form a sentence."""

    title: str
    parts: tuple[Field | str, ...]
    sentence: bool = False


@dataclass(frozen=True, slots=True)
class Section:
    """A part of a form. `more` has the fields that few users need. They are folded."""

    title: str
    first: tuple[Field | Row, ...]
    more: tuple[Field | Row, ...] = ()
    help: str = ""
    fold: str = ""
    """The label that opens `more`. By default it has the number of fields."""


@dataclass(frozen=True, slots=True)
class Form:
    """A form. `new`: it creates an object, so its values are proposals. `deletes`: the id for its Delete button."""

    title: str
    help: str
    sections: tuple[Section, ...]
    write: Callable[[Configuration, Changes], Work | None]
    new: bool = False
    deletes: str = ""
    secrets: Mapping[str, str] = frozendict()
    """A fingerprint of the true value of each field that hides a secret."""

    @property
    def fields(self) -> dict[str, Field]:
        return {each.name: each for section in self.sections for each in fields_in((*section.first, *section.more))}


@dataclass(frozen=True, slots=True)
class Source:
    """What a form is made from. `subject`: the object, agent, node or wizard that it is about."""

    target: Target
    cib: _Element
    subject: str


class FieldError(ValueError):
    """Raised for wrong entries. `problems` has a message for each name of a field."""

    def __init__(self, problems: Mapping[str, str]) -> None:
        self.problems = dict(problems)
        super().__init__("\n".join(f"{name}: {text}" for name, text in problems.items()))


def fields_in(items: Iterable[Field | Row]) -> list[Field]:
    """Return the fields, including those in rows."""
    parts = (part for item in items for part in (item.parts if isinstance(item, Row) else (item,)))
    return [each for each in parts if isinstance(each, Field)]


def choice(name: str, label: str, value: str, choices: Iterable[str], help: str = "") -> Field:
    """Return a field with a list to choose from. It is required, unless "" is a choice.

    `choices` may map values to labels. The present value is always a choice.
    """
    known = dict(choices) if isinstance(choices, Mapping) else {each: each for each in choices}
    if value:
        known.setdefault(value, value)
    return Field(name, label, value, help, control=Control.CHOICE, choices=known, required="" not in known)


def several(name: str, label: str, chosen: list[str], others: Iterable[str], control: Control, help: str = "") -> Field:
    """Return a field for a set or a sequence of names."""
    return Field(name, label, " ".join(chosen), help, control=control, choices={x: x for x in (*chosen, *others)})


def new_name(cib: _Element, hint: str = "") -> Field:
    """Return the field for the id of a new object. With a hint, it may stay empty."""
    taken = {each.get("id") for each in cib.iterfind("configuration//*") if each.tag != "node"}
    free = Type(f"a name that is not in use, and is {ID.expected}", lambda text: ID.accepts(text) and text not in taken)
    return Field("id", "Name", hint=hint, type=free, required=not hint)


def below(prefix: str, changes: Changes) -> dict[str, str]:
    """Return the changes of the fields `PREFIX.NAME`, by `NAME`."""
    return {name[len(prefix) + 1 :]: value for name, value in changes.items() if name.startswith(f"{prefix}.")}


def rows(prefix: str, changes: Changes) -> dict[str, dict[str, str]]:
    """Return the changes of the fields `PREFIX.ROW.NAME`, by `ROW` and `NAME`."""
    found: dict[str, dict[str, str]] = {}
    for name, value in below(prefix, changes).items():
        key, _, attribute = name.rpartition(".")
        found.setdefault(key, {})[attribute] = value
    return found


def element_of(cib: _Element, identity: str, *tags: str) -> _Element:
    """Return the object with this id, or the node with this name. Raise ApiError if there is none."""
    for each in xml.ensure_section(cib, xml.CONFIGURATION).iter(*tags):
        if each.get("uname", each.get("id")) == identity:
            return each
    raise ApiError(errors.NOT_FOUND, f"there is no {identity} in the configuration")


def set_attributes(element: _Element, changes: Changes) -> None:
    """Set attributes of an element, and remove the empty ones."""
    for name, value in changes.items():
        if value:
            element.set(name, value)
        elif name in element.attrib:
            del element.attrib[name]

"""Fields for named values: parameters, meta-attributes, properties, node attributes and capacities.

A field stands for the value that holds at all times. Values that depend on a rule stay as they are.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree

from agents.common import secrecy
from agents.runner.metadata import SUPPLIED, AgentMetadata
from crm.cib import nvpairs
from crm.cib.options import WITHOUT_EFFECT, Option, spellings
from crm.cib.values import BOOLEAN, TEXT, Type
from crm.console.forms.model import Changes, Control, Field, FieldError, Row, Section, below, choice
from crm.policy.settings import Settings

_BOOLEANS: Final = ("true", "false")
_ONE_WORD: Final = Type("a name without blanks, quotes and '='", lambda text: not set(text) & set(" \t\"'="))


def of_options(table: Mapping[str, Option], inherited: Mapping[str, str] | None = None) -> list[Field]:
    """Return an empty field for each option. `inherited`: configured values that replace the defaults."""
    found = []
    for name, each in table.items():
        if name not in WITHOUT_EFFECT:
            choices = _BOOLEANS if each.type is BOOLEAN else each.type.choices
            default = (inherited or {}).get(name, each.default)
            found.append(replace(_field(name, each.effect, default, choices), type=each.type))
    return found


def of_agent(about: AgentMetadata, *, new: bool) -> list[Field]:
    """Return an empty field for each parameter of an agent.

    Only a `new` resource has required fields. Another one may get these values from a template or a rule.
    """
    fence = about.agent.standard == "stonith"
    declared = set(about.private_parameters()) - {"user"}
    found = []
    for name, each in about.parameters.items():
        if each.deprecated or (fence and name in SUPPLIED):
            continue
        text = " ".join((each.longdesc or each.shortdesc).split())
        made = _field(name, text, each.default or "", _BOOLEANS if each.type == "boolean" else each.choices)
        if not made.choices and secrecy.is_secret(name, declared=declared):
            made = replace(made, control=Control.SECRET)
        if new and each.required and not (fence and each.default is not None):
            made = replace(made, required=True, value=each.default or "")
        found.append(made)
    return found


def _field(name: str, text: str, default: str, choices: Collection[str]) -> Field:
    if choices:
        return choice(
            name, name, "", {"": f"default: {default}" if default else "not set"} | {x: x for x in choices}, text
        )
    return Field(name, name, help=text, hint=default and f"default: {default}")


@dataclass(frozen=True, slots=True)
class Values:
    """The values in one kind of set. The names of their fields begin with `prefix`."""

    prefix: str
    tag: str

    def of(self, owner: etree._Element | None) -> dict[str, str]:
        """Return the values of an object that hold at all times, by their current names."""
        found: dict[str, str] = {}
        for pair in () if owner is None else self._plain(owner):
            found.setdefault(self._name(pair), pair.get("value", ""))
        return found

    def fields(self, owner: etree._Element, known: Iterable[Field] = ()) -> list[Field]:
        """Return the known fields with their values, and a field for each further value."""
        given, found = self.of(owner), {each.name: each for each in known}
        ruled = {self._name(pair) for pair in owner.iterfind(f"{self.tag}[rule]/nvpair")}
        for name, value in given.items():
            each = replace(found.get(name, Field(name, name)), value=value)
            if value == secrecy.STASHED:
                command = f"crm resource secret {owner.get('id')} set {name} VALUE"
                each = replace(each, control=Control.FIXED, help=f"Only the nodes have it. To change it: `{command}`")
            elif value == secrecy.HIDDEN:
                each = replace(each, control=Control.SECRET)
            found[name] = each
        for name in ruled & found.keys():
            found[name] = replace(found[name], help=f"A rule sets it, too, and may take precedence. {found[name].help}")
        return [replace(each, name=f"{self.prefix}.{name}") for name, each in found.items()]

    def another(self, title: str, kind: Type = TEXT) -> Row:
        """Return the fields for a value with a name of the user's choice."""
        name = Field(f"new-{self.prefix}.name", "called", type=_ONE_WORD)
        return Row(title, (name, Field(f"new-{self.prefix}.value", "value", type=kind)))

    def write(self, owner: etree._Element, changes: Changes) -> None:
        """Change the values of an object in a CIB. Raise FieldError."""
        root = owner.getroottree().getroot()
        wanted = below(self.prefix, changes) | self._added(owner, changes)
        # Removals come last, because a set ends with its last value.
        for name, value in sorted(wanted.items(), key=lambda each: not each[1]):
            known = [pair for pair in self._plain(owner) if self._name(pair) == name]
            if not value:
                nvpairs.take(known)
            elif known:
                known[0].set("value", value)
            else:
                holder = nvpairs.plain_set(root, owner, self.tag)
                etree.SubElement(holder, "nvpair", id=nvpairs.pair_id(root, holder, name), name=name, value=value)

    def _added(self, owner: etree._Element, changes: Changes) -> dict[str, str]:
        row = f"new-{self.prefix}"
        name, value = changes.get(f"{row}.name", ""), changes.get(f"{row}.value", "")
        if bool(name) != bool(value):
            raise FieldError({f"{row}.{'value' if name else 'name'}": "expected both a name and a value"})
        if name in self.of(owner):
            raise FieldError({f"{row}.name": f"{name} is set already: change it in its own field"})
        return {name: value} if name else {}

    def _plain(self, owner: etree._Element) -> list[etree._Element]:
        pairs = filter(nvpairs.is_plain, owner.iterfind(f"{self.tag}/nvpair[@name]"))
        return Settings(owner.getroottree().getroot()).ranked(pairs)

    def _name(self, pair: etree._Element) -> str:
        return spellings(pair.get("name", ""), self.tag)[0]


PARAMETERS: Final = Values("p", nvpairs.PARAMETERS)
META: Final = Values("meta", nvpairs.META)
UTILIZATION: Final = Values("use", "utilization")
PROPERTIES: Final = Values("property", nvpairs.OPTIONS)
MAX_UNFOLDED: Final = 4
"""Maximum number of fields for which folding is not worth a click."""


def section(title: str, fields: Collection[Field], common: Collection[str] = (), help: str = "") -> Section:
    """Return a section that shows the fields that are required, set or common, and folds the others."""
    few = len(fields) <= MAX_UNFOLDED
    first = tuple(each for each in fields if few or each.required or each.value or each.label in common)
    return Section(title, first, tuple(each for each in fields if each not in first), help)

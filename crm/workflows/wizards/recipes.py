"""Provide wizards for common services: statements with a few parameters to fill in.

A recipe is a text. Its first line is the title. Lines `%% NAME? EXAMPLE: description` are parameters. `?` marks an
optional one; `%% NAME=DEFAULT: ...` has a default. The rest are statements of the configure language, with `{NAME}` in
the place of a value. A part in `[[ ]]` is only used if all its parameters have values.
`@service@` and `@retry@` stand for the meta-attributes of `crm.admin.verbs.generated_settings`.
Further recipes are `*.recipe` files in the folders that `--scriptdir` names.
"""

import re
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lxml.etree import _Element

from agents.common.ipc import errors
from crm.admin.verbs import generated_settings
from crm.admin.verbs.problems import VerbError
from crm.workflows.wizards import builtin, databases

_DATABASE: Final = "Database"
_OWN: Final = "Own"
_PARAMETER: Final = re.compile(r"%%\s*([\w-]+)(\??)(?:=(\S*))?(?:\s+([^:]*))?:\s*(.*)")
_SLOT: Final = re.compile(r"\{([\w-]+)\}")
_OPTIONAL: Final = re.compile(r"\[\[(.*?)\]\]", re.DOTALL)
_DEFAULTS: Final = re.compile(r"( meta)? @(service|retry)@")


class WizardError(VerbError):
    """A wizard cannot do its work. `problems` has one line for each problem."""

    def __init__(self, title: str, problems: Iterable[str] = ()) -> None:
        self.title, self.problems = title, tuple(problems)
        super().__init__(errors.BAD_REQUEST, "\n".join((title, *(f"  {each}" for each in self.problems))))


@dataclass(frozen=True, slots=True)
class Parameter:
    name: str
    about: str
    required: bool
    default: str = ""
    example: str = ""


@dataclass(frozen=True, slots=True)
class Recipe:
    name: str
    category: str
    title: str
    parameters: tuple[Parameter, ...]
    text: str
    statements: str = ""
    """Finished statements that take the place of `text`."""

    @property
    def is_built_in(self) -> bool:
        return self.category != _OWN

    @property
    def is_database(self) -> bool:
        return self.category == _DATABASE

    @property
    def is_routed(self) -> bool:
        return (self.name, self.category) == ("routed-ip", "Basic")

    def successor(self, given: Mapping[str, str]) -> str:
        """Return the newer command that does the job of this wizard, with these values; "" if there is none."""
        line = builtin.SUCCESSORS.get((self.category, self.name), "")
        return _SLOT.sub(lambda slot: shlex.quote(given.get(slot[1]) or slot[1].upper()), line)

    def complete(self, given: Mapping[str, str]) -> dict[str, str]:
        """Return the values with their defaults. Raise WizardError with all missing and unknown parameters."""
        known = {parameter.name: parameter for parameter in self.parameters}
        problems = [f"{name}: there is no such parameter; expected {', '.join(known)}" for name in given.keys() - known]
        values = {name: given.get(name) or parameter.default for name, parameter in known.items()}
        problems += [
            f"{each.name}: {each.about}" for each in self.parameters if each.required and not values[each.name]
        ]
        if problems:
            raise WizardError(f"{self.name} needs something else", tuple(problems))
        return values

    def fill(
        self, given: Mapping[str, str], found: Mapping[str, str] | None = None, cib: _Element | None = None
    ) -> str:
        """Return the statements with these values, and with those that were found on the nodes. Raise WizardError.

        `cib`: the cluster, whose `rsc_defaults` outrank the usual meta-attributes.
        """
        values = {**self.complete(given), **(found or {})}
        if self.statements:
            return self.statements
        text = _DEFAULTS.sub(lambda mark: _defaults(mark[1] or "", mark[2], cib), self.text)
        text = _OPTIONAL.sub(lambda part: part[1] if all(map(values.get, _SLOT.findall(part[1]))) else "", text)
        return _SLOT.sub(lambda slot: _quoted(values[slot[1]]), text)


def _defaults(keyword: str, kind: str, cib: _Element | None) -> str:
    """Return the text for a mark. The keyword `meta` before it goes, too, if no attribute is left."""
    words = generated_settings.words(cib, generated_settings.SERVICE if kind == "service" else generated_settings.RETRY)
    return f"{keyword} {words}" if words else ""


def _quoted(value: str) -> str:
    if re.fullmatch(r"[\w./:@,+-]+", value):
        return value
    return '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'


def parse(name: str, category: str, text: str) -> Recipe:
    title, _, rest = text.strip().partition("\n")
    parameters: list[Parameter] = []
    lines: list[str] = []
    for line in rest.splitlines():
        match = _PARAMETER.fullmatch(line.strip())
        if match is None:
            lines.append(line)
            continue
        word, optional, default, example, about = match.groups()
        required = not optional and default is None
        parameters.append(Parameter(word, about, required, default or "", (example or "").strip()))
    return Recipe(name, category, title.strip(), tuple(parameters), "\n".join(lines).strip() + "\n")


def every(folders: Iterable[str] = ()) -> dict[str, Recipe]:
    """Return all recipes by name. A file replaces the built-in recipe of the same name."""
    ours = {**builtin.RECIPES, _DATABASE: databases.RECIPES}
    found = {name: parse(name, category, text) for category, some in ours.items() for name, text in some.items()}
    for folder in folders:
        for path in sorted(Path(folder).glob("*.recipe")):
            found[path.stem] = parse(path.stem, _OWN, path.read_text(encoding="utf-8"))
    return found


def named(name: str, folders: Iterable[str] = ()) -> Recipe:
    known = every(folders)
    if name not in known:
        raise WizardError(f"there is no wizard {name!r}; there are {', '.join(known)}")
    return known[name]

"""How an option of `crm protect` is described.

Theory of operation. An option is a field of a request whose annotation has an `Option`. The command line, the printed
command and the console's forms follow from that field. Its type says whether it is a switch, a value, or repeatable.
Its default means that it was left out. `crm --help` loads the requests, so they import everything else lazily.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import Field, dataclass, fields, is_dataclass, replace
from enum import Flag, auto
from typing import Any, Self, get_args

type Typed = Mapping[str, Any]
"""The values that a user has given, by `Option.flag`."""


class Kind(Flag):
    """What is protected."""

    UNITS = auto()
    MACHINES = auto()
    CONTAINERS = auto()
    PROJECTS = auto()
    SERVICES = UNITS | PROJECTS
    WITH_ADDRESS = UNITS | CONTAINERS | PROJECTS
    ALL = UNITS | MACHINES | CONTAINERS | PROJECTS


@dataclass(frozen=True, slots=True)
class Option:
    usage: str
    """As in the help: `--cron FILE`, `--no-check` or `--live/--no-live`."""
    help: str
    label: str = ""
    """That of its field in the console. Without one, `no_field` says why."""
    kinds: Kind = Kind.ALL
    hint: str = ""
    """The empty field shows it."""
    note: str = ""
    """The field's help, if it differs from `help`."""
    usual: bool = False
    """Whether the field is shown unfolded."""
    key: str = ""
    """The field's name, if it differs from the option's."""
    choices: tuple[str, ...] = ("no", "yes")
    """The labels of a switch: left out, on, and perhaps off."""
    no_field: str = ""
    elsewhere: str = ""
    """Advice for the other kinds."""
    twice: str = ""
    """The refusal of a second value. Without it, the last one counts."""
    empty: str = ""
    """The switch that stands for an empty list."""
    type: Any = str
    """`described` takes this and `default` from the request's field."""
    default: object = None

    @property
    def flag(self) -> str:
        return self.usage.split()[0].partition("/")[0]

    @property
    def metavar(self) -> str:
        return self.usage.partition(" ")[2]

    @property
    def is_switch(self) -> bool:
        return self.type in (bool, bool | None)

    @property
    def is_list(self) -> bool:
        return self.type in (tuple[str, ...], tuple[str, ...] | None)

    def spelled(self, value: Any) -> list[tuple[str, ...]]:
        """Return the words of each use that gives this value."""
        if value == self.default:
            return []
        if self.is_switch:
            return [(self.usage.split("/")[0 if value else 1],)]
        if value == ():
            return [(self.empty,) if self.empty else (self.flag, "")]
        return [(self.flag, each) for each in (value if self.is_list else (value,))]


class Request:
    """The base of the dataclasses with options. A field may also be another request."""

    __slots__ = ()

    @classmethod
    def of[**P, R: Request](cls: Callable[P, R], *values: P.args, **named: P.kwargs) -> R:
        """Return the checked request. Raise WizardError with all mistakes."""
        return cls(*values, **named).checked()

    def checked(self) -> Self:
        """Return the request with the usual spelling of its values. Raise WizardError with all mistakes."""
        return self

    def filled(self, typed: Typed) -> Self:
        """Return the request with what a user has typed, not yet checked."""
        own: Any = self
        values = {name: typed[each.flag] for name, each in described(type(self)) if each.flag in typed}
        parts = {name: getattr(self, name).filled(typed) for name in _parts(type(self))}
        made: Self = replace(own, **values, **parts)
        return made

    @property
    def uses(self) -> Iterator[tuple[str, ...]]:
        """Each option with its value, in the order of the fields."""
        options = dict(described(type(self)))
        for name in _fields(type(self)):
            if isinstance(value := getattr(self, name), Request):
                yield from value.uses
            elif name in options:
                yield from options[name].spelled(value)

    @property
    def words(self) -> list[str]:
        """The options as people type them."""
        return [word for each in self.uses for word in each]


def described(request: type[Request]) -> Iterator[tuple[str, Option]]:
    """Return the request's own options, each with the name of its field."""
    for name, each in _fields(request).items():
        match get_args(each.type):
            case (kind, Option() as option):
                yield name, replace(option, type=kind, default=each.default)


def options_of(request: type[Request]) -> Iterator[Option]:
    """Return the options of a request and of its parts."""
    yield from (each for _, each in described(request))
    for part in _parts(request).values():
        yield from options_of(part)


def _fields(request: Any) -> dict[str, Field[Any]]:
    return {each.name: each for each in fields(request)}


def _parts(request: type[Request]) -> dict[str, Any]:
    return {name: each.type for name, each in _fields(request).items() if is_dataclass(each.type)}

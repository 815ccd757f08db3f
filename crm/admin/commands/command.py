"""Define what every command has. Most commands only need `forms`, `named` and `run`."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, fields
from enum import StrEnum
from typing import ClassVar, Final, Self

lazy from lxml.etree import _Element

from crm.admin.commands.costs import Cost, Kind
from crm.admin.commands.forms import Form
from crm.admin.verbs.target import Target, edit
lazy from crm.admin.commands.goals import Goal
lazy from crm.admin.verbs.documents import DocumentTarget

Stage = Callable[["DocumentTarget"], object]


@dataclass(frozen=True, slots=True)
class Author:
    """Source of a command. The CIB records `program` with the version, and `person` with a move or ban."""

    program: str = "crm"
    person: str = ""


ANYBODY: Final = Author()


class Departure(StrEnum):
    """The way in which a command takes its named nodes away."""

    STANDBY = "standby"
    SHUTDOWN = "shutdown"
    POWER = "power"


class Command[T](ABC):
    """Something that an operator asks of a cluster. Subclasses are frozen dataclasses."""

    data_loss: ClassVar[Kind | None] = Kind.DATA
    """Kind of the cost if this command loses data. None: it waits for the data by itself."""
    waits: ClassVar[bool] = False
    """True if `run` returns when the cluster has done the work. `apply` then judges the outcome."""
    relocates: ClassVar[bool] = False
    """True if it only asks for another place, so that nobody expects it to end a service."""
    forms: ClassVar[tuple[Form, ...]] = ()
    """The ways to type this command. The first one that fits is printed."""

    @classmethod
    def of(cls, form: Form, texts: Mapping[str, str]) -> Self:
        """Return the command for what `form` has read."""
        several = {each.name for each in fields(cls) if str(each.type).startswith("tuple")}  # type: ignore[arg-type]
        return cls(**form.fixed, **{name: (text,) if name in several else text for name, text in texts.items()})

    @property
    def line(self) -> str:
        """The command as people type it. Raise ValueError if it has options that only other clients have."""
        compared = [each for each in fields(self) if each.compare]  # type: ignore[arg-type]
        values = {each.name: getattr(self, each.name) for each in compared}
        defaults = {each.name: each.default for each in compared}
        for form in self.forms:
            if line := form.line(values, defaults):
                return line
        raise ValueError(f"crm has no command for {self!r}")

    @property
    def named(self) -> tuple[str, ...]:
        """Resources and nodes that the operator has named. It is no cost that the command disturbs them."""
        return ()

    @property
    def departure(self) -> Departure | None:
        return None

    @abstractmethod
    def run(self, target: Target, author: Author) -> T:
        """Make the change, whatever it costs. Raise ApiError if it is impossible. Clients call `apply` instead."""

    def assume(self, copy: DocumentTarget) -> None:
        """Change a copy of the CIB as `run` changes the cluster, and raise the same errors."""
        self.run(copy, ANYBODY)

    def with_nodes(self, spell: Callable[[str], str]) -> Self:
        """Return the command with the names of its nodes as the cluster spells them. A review compares names."""
        return self

    def later(self) -> tuple[Stage, ...]:
        """Return further changes of the copy. `run` waits for the cluster to be idle before each of them."""
        return ()

    def goals(self, cib: _Element) -> Iterable[Goal]:
        """Return the wanted state, for a client that waits. `cib`: before the change."""
        return ()

    def own_costs(self, cib: _Element) -> Iterable[Cost]:
        """Return the costs that no plan shows. `cib`: before the change."""
        return ()

    def live_costs(self, cib: _Element, cluster: Target) -> Iterable[Cost]:
        """Return the costs that only a running cluster can tell. This must change nothing."""
        return ()


@dataclass(frozen=True)
class Edit[T](Command[T]):
    """Any other change. `verb` must work on a document, too."""

    verb: Callable[[Target], T]
    about: tuple[str, ...] = ()

    @property
    def named(self) -> tuple[str, ...]:
        return self.about

    def run(self, target: Target, author: Author) -> T:
        return self.verb(target)


def at_once[T](target: Target, author: Author, verb: Callable[[DocumentTarget], T]) -> T:
    """Commit all that a verb does to the configuration as one transaction. The status section stays as it is."""
    return edit(target, lambda cib: verb(DocumentTarget(cib, check=False)), author.program)

"""Define the commands that change one value or one constraint."""

from abc import abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import ClassVar, Self

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.commands.command import Author, Command
from crm.admin.commands.forms import Form
from crm.admin.verbs import attributes, nodes, values
from crm.admin.verbs.target import Target, edit
from crm.admin.verbs.xmltext import quoted
lazy from crm.admin.editing import obsolete_options
lazy from crm.admin.editing.configuration import Configuration, Mode
lazy from crm.admin.editing.grammar import statements, words
lazy from crm.admin.editing.single_values import set_value


@dataclass(frozen=True)
class ValueOfResource[T](Command[T]):
    """A command about a value of a resource. `kind`: param, meta or utilization."""

    resource: str
    kind: str
    name: str

    @property
    def named(self) -> tuple[str, ...]:
        return (self.resource,)


@dataclass(frozen=True)
class SetValue(ValueOfResource[values.Value]):
    """Sets a value of a resource, in every set that has it."""

    forms: ClassVar = (
        Form("resource param RESOURCE set NAME VALUE", "Set {name} of {resource}", {"kind": "param"}),
        Form(
            "resource utilization RESOURCE set NAME VALUE",
            "Set how much {name} {resource} needs",
            {"kind": "utilization"},
        ),
        Form("resource meta RESOURCE set NAME VALUE", "", {"kind": "meta"}),
    )

    value: str

    def run(self, target: Target, author: Author) -> values.Value:
        return values.put(target, self.resource, self.name, self.value, self.kind, everywhere=True)


@dataclass(frozen=True)
class DeleteValue(ValueOfResource[list[values.Value]]):
    """Deletes a value of a resource. The result has the old values."""

    forms: ClassVar = (
        Form("resource meta RESOURCE delete NAME", "Delete {name} of {resource}", {"kind": "meta"}),
        Form("resource param RESOURCE delete NAME", "", {"kind": "param"}),
        Form("resource utilization RESOURCE delete NAME", "", {"kind": "utilization"}),
    )

    def run(self, target: Target, author: Author) -> list[values.Value]:
        return values.delete(target, self.resource, self.name, self.kind)


@dataclass(frozen=True)
class ValueOfNode[T](Command[T]):
    """A command about a value of a node. `kind`: attribute, utilization or status-attr."""

    node: str
    kind: str
    name: str

    @property
    def named(self) -> tuple[str, ...]:
        return (self.node,)

    def with_nodes(self, spell: Callable[[str], str]) -> Self:
        return replace(self, node=spell(self.node))

    def place(self, target: Target) -> attributes.Place:
        """Return where the value is stored. Raise VerbError if there is no such node."""
        places = {
            "attribute": attributes.permanent,
            "utilization": attributes.utilization,
            "status-attr": attributes.transient,
        }
        return places[self.kind](nodes.name_of(target, self.node), self.name)


@dataclass(frozen=True)
class SetNodeValue(ValueOfNode[None]):
    """Sets an attribute or a capacity of a node."""

    forms: ClassVar = (
        Form("node utilization NODE set NAME VALUE", "Set the capacity of {node}: {name}", {"kind": "utilization"}),
        Form("node attribute NODE set NAME VALUE", "", {"kind": "attribute"}),
        Form("node status-attr NODE set NAME VALUE", "", {"kind": "status-attr"}),
    )

    value: str

    def run(self, target: Target, author: Author) -> None:
        attributes.put(target, self.place(target), self.value)


@dataclass(frozen=True)
class DeleteNodeValue(ValueOfNode[object]):
    """Deletes an attribute or a capacity of a node. The result is true if there was one."""

    forms: ClassVar = (
        Form("node status-attr NODE delete NAME", "Delete {name} of {node}", {"kind": "status-attr"}),
        Form("node attribute NODE delete NAME", "", {"kind": "attribute"}),
        Form("node utilization NODE delete NAME", "", {"kind": "utilization"}),
    )

    def run(self, target: Target, author: Author) -> object:
        return attributes.delete(target, self.place(target))


@dataclass(frozen=True)
class Configure[T](Command[T]):
    """A command of the level `configure`. The shell calls `edit` itself, because that level may collect edits."""

    @abstractmethod
    def edit(self, configuration: Configuration) -> T:
        """Change the configuration. Raise ValueError if that is impossible."""

    def run(self, target: Target, author: Author) -> T:
        def change(cib: _Element) -> T:
            configuration = Configuration(cib)
            try:
                result = self.edit(configuration)
            except ValueError as error:
                raise ApiError(errors.INVALID, str(error)) from None
            cib[:] = list(configuration.root)
            return result

        return edit(target, change, author.program)


@dataclass(frozen=True)
class SetOption(Configure[None]):
    """Sets an option of the cluster."""

    forms: ClassVar = (
        *(
            Form(f"configure property {name}={value}", title, {"name": name, "value": value})
            for name, value, title in (
                ("maintenance-mode", "false", "End the maintenance mode"),
                ("stop-all-resources", "false", "Let all resources run again"),
                ("stonith-enabled", "true", "Switch fencing on"),
                ("fencing-enabled", "true", "Switch fencing on"),
            )
        ),
        Form("configure property NAME=VALUE", "Set {name}={value}"),
    )

    name: str
    value: str

    def edit(self, configuration: Configuration) -> None:
        parsed = statements.parse(f"property {words.attribute(self.name, self.value)}")
        configuration.apply(obsolete_options.todays(parsed, configuration.root)[0], Mode.CREATE)


@dataclass(frozen=True)
class SetByPath(Configure[str]):
    """Sets a value by its path, such as `web.stop.timeout`. The result is the old value."""

    forms: ClassVar = (Form("configure set PATH VALUE", "Set {path}"),)

    path: str
    value: str

    def edit(self, configuration: Configuration) -> str:
        return set_value(configuration, self.path, self.value)


@dataclass(frozen=True)
class DeleteConstraint(Command[None]):
    """Deletes a constraint, and nothing else. The console deletes resources on a page that shows the consequences."""

    forms: ClassVar = (Form("configure delete CONSTRAINT", "Delete the constraint {constraint}"),)

    constraint: str

    def run(self, target: Target, author: Author) -> None:
        path = f"//constraints/*[@id={quoted(self.constraint)}]"
        target.call("cib.apply", operation="delete", xpath=path, client=author.program)

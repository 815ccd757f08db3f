"""Define the commands about nodes."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import Any, ClassVar, Self

from lxml.etree import _Element

from crm.admin.commands.command import Author, Command, Departure, at_once
from crm.admin.commands.forms import Form
from crm.admin.commands.goals import Goal, Want
from crm.admin.verbs import nodes
from crm.admin.verbs.target import Target
lazy from crm.admin.verbs.documents import DocumentTarget
lazy from crm.policy import inject


@dataclass(frozen=True)
class OnNodes(Command[None]):
    """A command about one or several nodes."""

    names: tuple[str, ...]

    @property
    def named(self) -> tuple[str, ...]:
        return self.names

    def with_nodes(self, spell: Callable[[str], str]) -> Self:
        return replace(self, names=tuple(map(spell, self.names)))

    def _set(
        self, target: Target, author: Author, verb: Callable[[Target, str, str], str], attribute: str, lifetime: str
    ) -> None:
        """Set an attribute: in the status section if it ends with the node's restart, else in the configuration."""
        if lifetime == "reboot":
            for name in self.names:
                verb(target, name, lifetime)
        else:
            for name in self.names:
                nodes.unset_contrary(target, nodes.name_of(target, name), attribute)
            at_once(target, author, lambda copy: [verb(copy, name, lifetime) for name in self.names])

    def _end(self, target: Target, author: Author, verb: Callable[[Target, str], str], attribute: str) -> None:
        """Remove an attribute from the configuration and from the status section."""
        for name in at_once(target, author, lambda copy: [verb(copy, each) for each in self.names]):
            nodes.unset_until_restart(target, name, attribute)


@dataclass(frozen=True)
class Standby(OnNodes):
    """Moves all resources off nodes. `lifetime`: forever or reboot."""

    forms: ClassVar = (
        Form("node standby NAMES...", "Move everything off {names}"),
        Form("node standby NAMES... LIFETIME"),
    )

    lifetime: str = "forever"

    @property
    def departure(self) -> Departure:
        return Departure.STANDBY

    def run(self, target: Target, author: Author) -> None:
        self._set(target, author, nodes.standby, "standby", self.lifetime)

    def goals(self, cib: _Element) -> Iterable[Goal]:
        return (Goal(Want.EMPTY_NODE, node=name) for name in self.names)


@dataclass(frozen=True)
class Online(OnNodes):
    """Ends the standby of nodes."""

    forms: ClassVar = (Form("node online NAMES...", "Let {names} run services again"),)

    def run(self, target: Target, author: Author) -> None:
        self._end(target, author, nodes.online, "standby")


@dataclass(frozen=True)
class Maintain(OnNodes):
    """Leaves all resources on nodes alone. `lifetime`: forever or reboot."""

    forms: ClassVar = (
        Form("node maintenance NAMES...", "Pause all automatic starts and stops on {names}"),
        Form("node maintenance NAMES... LIFETIME"),
    )

    lifetime: str = "forever"

    def run(self, target: Target, author: Author) -> None:
        self._set(target, author, nodes.maintain, "maintenance", self.lifetime)


@dataclass(frozen=True)
class Ready(OnNodes):
    """Ends the maintenance of nodes."""

    forms: ClassVar = (Form("node ready NAMES...", "Resume all automatic starts and stops on {names}"),)

    def run(self, target: Target, author: Author) -> None:
        self._end(target, author, nodes.ready, "maintenance")


@dataclass(frozen=True)
class Leave(OnNodes):
    """Moves the resources off nodes, and ends their daemons.

    Any nodes can be reviewed. A daemon can only end itself, so `run` is for the target's own node.
    `crm cluster stop` takes no names, so this command has no form.
    """

    @property
    def departure(self) -> Departure:
        return Departure.SHUTDOWN

    def run(self, target: Target, author: Author) -> None:
        target.call("shutdown")

    def assume(self, copy: DocumentTarget) -> None:
        for name in nodes.configured(copy.load(), self.names):
            nodes.standby(copy, name)


@dataclass(frozen=True)
class Fence(Command[None]):
    """Fences a node, and waits for the confirmation. `action`: reboot, off or on."""

    forms: ClassVar = (
        Form("node fence NODE", "Switch {node} off and on", danger=True, typed=True, previews=False),
        Form("node fence NODE ACTION", previews=False),
    )

    node: str
    action: str = "reboot"
    delay_ms: int = 0
    tolerance_ms: int = 0

    @property
    def named(self) -> tuple[str, ...]:
        return (self.node,)

    def with_nodes(self, spell: Callable[[str], str]) -> Self:
        return replace(self, node=spell(self.node))

    @property
    def departure(self) -> Departure | None:
        return None if self.action == "on" else Departure.POWER

    @property
    def request(self) -> dict[str, Any]:
        """Parameters of `node.fence`."""
        return {"node": self.node, "action": self.action, "delay_ms": self.delay_ms, "tolerance_ms": self.tolerance_ms}

    def run(self, target: Target, author: Author) -> None:
        target.call("node.fence", **self.request)

    def assume(self, copy: DocumentTarget) -> None:
        # A device may also fence a machine that is no node.
        if self.departure and nodes.configured(copy.load(), self.named):
            inject.node_fail(copy.load(), self.node)


@dataclass(frozen=True)
class ConfirmOff(Command[None]):
    """Tells the cluster that a lost node is off."""

    forms: ClassVar = (
        Form(
            "node clearstate NODE",
            "Confirm that {node} is off",
            danger=True,
            typed=True,
            previews=False,
            caution=(
                "Only if {node} has no power, or if you have switched it off by hand. Go there, or look at its remote "
                "console: a machine that does not answer a ping may still run. If it still runs, "
                "two nodes write the same data, and damage it."
            ),
        ),
    )

    node: str

    @property
    def named(self) -> tuple[str, ...]:
        return (self.node,)

    def run(self, target: Target, author: Author) -> None:
        target.call("node.confirm_fenced", node=self.node)

    def assume(self, copy: DocumentTarget) -> None:
        inject.node_down(copy.load(), nodes.name_of(copy, self.node))

"""Define the commands about maintenance, attributes, tickets and quorum."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import ClassVar, Final, Self

from lxml.etree import _Element

from crm.admin.commands.command import Author, Command, Departure, at_once
from crm.admin.commands.forms import Form
from crm.admin.commands.goals import Goal, Want
from crm.admin.verbs import attributes, maintenance, nodes, tickets
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target, read
from crm.policy.values import truthy
lazy from crm.admin.verbs import quorum  # The status prints this command, and needs no arithmetic of votes.
lazy from crm.admin.verbs.documents import DocumentTarget
lazy from crm.admin.verbs.quorum import Quorum
lazy from crm.policy import service_parts
lazy from crm.policy.related import related

_TICKET_VERBS: Final = {
    "grant": tickets.grant,
    "revoke": tickets.revoke,
    "standby": tickets.standby,
    "activate": tickets.activate,
}


@dataclass(frozen=True)
class BeginMaintenance(Command[str]):
    """Leaves the cluster, a resource or a node alone. The result is the end, or "" without a `lifetime`."""

    forms: ClassVar = (
        Form("maintenance on", "Pause the automatic start and stop of the cluster"),
        Form("maintenance on NAME", "Pause the automatic start and stop of {name}"),
        Form("maintenance on --for LIFETIME", "Leave the cluster alone for {lifetime}"),
        Form("maintenance on NAME --for LIFETIME", "Leave {name} alone for {lifetime}"),
    )

    name: str | None = None
    lifetime: str = ""

    @property
    def named(self) -> tuple[str, ...]:
        return (self.name,) if self.name else ()

    def run(self, target: Target, author: Author) -> str:
        until = moves.end_of(self.lifetime) if self.lifetime else ""
        if self.name is not None and maintenance.kind_of(read(target), self.name) == "node":
            nodes.unset_contrary(target, nodes.name_of(target, self.name), "maintenance")
        at_once(target, author, lambda copy: maintenance.on(copy, self.name, until))
        return until


@dataclass(frozen=True)
class EndMaintenance(Command[None]):
    """Manages the cluster, a resource or a node again. Nothing counts as named, because any stop is a surprise."""

    forms: ClassVar = (
        Form("maintenance off", "End the maintenance of the cluster"),
        Form("maintenance off NAME", "End the maintenance of {name}"),
    )

    name: str | None = None

    def run(self, target: Target, author: Author) -> None:
        at_once(target, author, lambda copy: maintenance.off(copy, self.name))
        if self.name is not None and maintenance.kind_of(read(target), self.name) == "node":
            nodes.unset_until_restart(target, self.name, "maintenance")


@dataclass(frozen=True)
class StartAll(Command[None]):
    """Lets the services run again after `crm cluster stop --all`."""

    def run(self, target: Target, author: Author) -> None:
        attributes.delete(target, attributes.option("stop-all-resources"))

    def goals(self, cib: _Element) -> Iterator[Goal]:
        """Yield a goal for each managed service. One that depends on a ticket may belong to another site."""
        numbers, owners = related(cib), service_parts.owners(cib)
        tied = (each for tie in cib.iter("rsc_ticket") for each in (tie, *tie.iter("resource_ref")))
        waiting = {numbers.get(each.get("rsc", each.get("id", ""))) for each in tied}
        for rsc in state_in(cib).resources:
            is_service = any(leaf.managed and leaf.standard != "stonith" for leaf in rsc.leaves())
            if is_service and rsc.id in numbers and rsc.id not in owners and numbers[rsc.id] not in waiting:
                yield Goal(Want.NOT_DOWN, rsc.id)


@dataclass(frozen=True)
class SetAttribute(Command[None]):
    """Sets an attribute of a node, or an option of the cluster, as Pacemaker's tools do. `crm` has no form for it."""

    place: attributes.Place
    value: str

    @property
    def named(self) -> tuple[str, ...]:
        return (self.place.node,) if self.place.node else ()

    def with_nodes(self, spell: Callable[[str], str]) -> Self:
        return replace(self, place=self.place.on(spell(self.place.node)))

    @property
    def departure(self) -> Departure | None:
        return Departure.STANDBY if self.named and self.place.name == "standby" and truthy(self.value) else None

    def run(self, target: Target, author: Author) -> None:
        attributes.put(target, self.place, self.value)


@dataclass(frozen=True)
class ChangeTicket(Command[None]):
    """Changes a ticket of this site. `action`: grant, revoke, standby or activate."""

    forms: ClassVar = (
        Form(
            "site ticket grant TICKET",
            "Grant the ticket {ticket} to this site",
            {"action": "grant"},
            danger=True,
            caution=(
                "Only if no other site has this ticket. If two sites have it, each changes its own copy of the data, "
                "and the changes of one site are lost. The cluster cannot see the other sites. So type on a node of "
                "each one: `crm site ticket show {ticket}`. None may say that the ticket is granted."
            ),
        ),
        Form("site ticket revoke TICKET", "Revoke the ticket {ticket}", {"action": "revoke"}, danger=True),
        Form(
            "site ticket standby TICKET", "Stop what depends on the ticket {ticket}", {"action": "standby"}, danger=True
        ),
        Form("site ticket activate TICKET", "Use the ticket {ticket} again", {"action": "activate"}),
    )

    action: str
    ticket: str

    def run(self, target: Target, author: Author) -> None:
        _TICKET_VERBS[self.action](target, self.ticket)


@dataclass(frozen=True)
class UnblockQuorum(Command["Quorum"]):
    """Stops waiting for nodes that were never seen."""

    forms: ClassVar = (
        Form(
            "cluster quorum unblock",
            "Let services run without the missing nodes",
            danger=True,
            caution=(
                "Only if the missing nodes are off: look at the machines. If they still run, "
                "two nodes write the same data, and damage it."
            ),
        ),
    )

    def run(self, target: Target, author: Author) -> Quorum:
        return quorum.unblock(target)

    def assume(self, copy: DocumentTarget) -> None:
        copy.load().set("have-quorum", "1")

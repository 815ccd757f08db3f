"""Define the commands about resources."""

import time
from abc import abstractmethod
from collections.abc import Callable, Iterator
from contextlib import suppress
from copy import deepcopy
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import ClassVar, Final, Self

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.commands.command import Author, Command, Stage, at_once
from crm.admin.commands.costs import Cost, Kind
from crm.admin.commands.forms import Form
from crm.admin.commands.goals import Goal, Want
from crm.admin.editing import move_leases
from crm.admin.verbs import failures, generated_settings, lifecycle, nodes, unmanaged
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.resources import find, state_in
from crm.admin.verbs.target import Target, read
from crm.config import releases
from crm.policy.model import Clone
from crm.policy.reasons.facts import BAN
lazy from crm.admin.verbs import version_gate
lazy from crm.admin.verbs.documents import DocumentTarget
lazy from crm.admin.verbs.replicas import switchover
lazy from crm.policy import service_parts

FOREVER: Final = "forever"
"""Lifetime of a move or ban that only ends when it is cleared."""
BESIDE_OLDER_NODES: Final = "10min"
"""Longest life of a move that ends by itself, while a node that would not end it can become the DC."""
_WANTS: Final = {
    (lifecycle.TARGET_ROLE, "Started"): Want.RUNNING,
    (lifecycle.TARGET_ROLE, "Promoted"): Want.RUNNING,
    (lifecycle.TARGET_ROLE, "Stopped"): Want.STOPPED,
    (lifecycle.TARGET_ROLE, "Unpromoted"): Want.DEMOTED,
}


def _role(role: str) -> dict[str, str]:
    return {"name": lifecycle.TARGET_ROLE, "value": role}


@dataclass(frozen=True)
class SetMeta(Command[dict[str, lifecycle.Set]]):
    """Sets a meta-attribute of resources, or of all resources of a tag. The result is by resource."""

    forms: ClassVar = (
        Form("resource start RESOURCES...", "Start {resources}", _role("Started")),
        Form("resource stop RESOURCES...", "Stop {resources}", _role("Stopped"), danger=True),
        Form("resource promote RESOURCES", "Promote {resources}", _role("Promoted")),
        Form("resource demote RESOURCES", "Demote {resources}", _role("Unpromoted"), danger=True),
        Form(
            "resource manage RESOURCES...",
            "Resume the automatic start and stop of {resources}",
            {"name": "is-managed", "value": "true"},
        ),
        Form(
            "resource unmanage RESOURCES...",
            "Pause the automatic start and stop of {resources}",
            {"name": "is-managed", "value": "false"},
        ),
        Form("resource maintenance RESOURCES on", "", {"name": "maintenance", "value": "true"}),
        Form("resource maintenance RESOURCES off", "", {"name": "maintenance", "value": "false"}),
    )

    resources: tuple[str, ...]
    name: str
    value: str

    @property
    def named(self) -> tuple[str, ...]:
        return self.resources

    def run(self, target: Target, author: Author) -> dict[str, lifecycle.Set]:
        def change(copy: DocumentTarget) -> dict[str, lifecycle.Set]:
            cib = copy.load()
            meant = lifecycle.named(cib, self.resources)
            return {each: lifecycle.set_one(cib, each, self.name, self.value) for each in meant}

        return at_once(target, author, change)

    def goals(self, cib: _Element) -> Iterator[Goal]:
        if want := _WANTS.get((self.name, self.value)):
            yield from (Goal(want, each) for each in lifecycle.named(cib, self.resources))


def start(*resources: str) -> SetMeta:
    return SetMeta(resources, lifecycle.TARGET_ROLE, "Started")


def stop(*resources: str) -> SetMeta:
    return SetMeta(resources, lifecycle.TARGET_ROLE, "Stopped")


def promote(*resources: str) -> SetMeta:
    return SetMeta(resources, lifecycle.TARGET_ROLE, "Promoted")


def demote(*resources: str) -> SetMeta:
    return SetMeta(resources, lifecycle.TARGET_ROLE, "Unpromoted")


def manage(*resources: str) -> SetMeta:
    return SetMeta(resources, "is-managed", "true")


def unmanage(*resources: str) -> SetMeta:
    return SetMeta(resources, "is-managed", "false")


def end_maintenance(*resources: str) -> SetMeta:
    return SetMeta(resources, "maintenance", "false")


@dataclass(frozen=True)
class RenewDefaults(Command[dict[str, list[str]]]):
    """Gives services the meta-attributes that new ones get. Without names: those that earlier releases have written."""

    forms: ClassVar = (
        Form("resource renew-defaults", "Let the older services leave unfit nodes"),
        Form("resource renew-defaults RESOURCES...", "Let {resources} leave unfit nodes"),
    )

    resources: tuple[str, ...] = ()

    @property
    def named(self) -> tuple[str, ...]:
        return self.resources

    def run(self, target: Target, author: Author) -> dict[str, list[str]]:
        return at_once(target, author, lambda copy: generated_settings.renew(copy.load(), self.resources))


@dataclass(frozen=True)
class OnResource[T](Command[T]):
    """A command about one resource, and perhaps one of its nodes."""

    resource: str
    node: str | None = None

    @property
    def named(self) -> tuple[str, ...]:
        return (self.resource,)

    def with_nodes(self, spell: Callable[[str], str]) -> Self:
        return replace(self, node=self.node and spell(self.node))


@dataclass(frozen=True)
class Placement(OnResource[moves.Moved]):
    """A move or a ban. `lifetime`: a duration, a date or `forever`. The default is the property `move-lifetime`.

    If the author is a person, the constraint names the person, and moves and bans that have ended are removed.
    """

    lifetime: str = ""
    _: KW_ONLY
    promoted: bool = False

    @abstractmethod
    def constrain(self, copy: DocumentTarget, until: str) -> moves.Moved:
        """Create the constraint."""

    def run(self, target: Target, author: Author) -> moves.Moved:
        try:
            return at_once(target, author, lambda copy: self._place(copy, author.person, sweep=bool(author.person)))
        except ApiError as error:
            if error.code != errors.PERMISSION_DENIED or not author.person:
                raise
        # Access control lists may allow this constraint, but not the removal of others.
        return at_once(target, author, lambda copy: self._place(copy, author.person, sweep=False))

    def _place(self, copy: DocumentTarget, person: str, *, sweep: bool) -> moves.Moved:
        cib = copy.load()
        if sweep:
            move_leases.sweep(cib, int(time.time()))
        moved = self.constrain(copy, self._end(cib))
        if person:
            move_leases.sign(cib, (moved.id, f"{BAN}{moved.resource}-on-{moved.banned}"), person)
        return moved

    def _place_goal(self, cib: _Element, want: Want, *, of_primary: bool) -> Goal:
        """Return the goal for the resource and the node that the constraint names."""
        moved = self.constrain(DocumentTarget(deepcopy(cib), check=False), "")
        rsc = find(state_in(cib), moved.resource)
        has_primary = of_primary and isinstance(rsc, Clone) and bool(moves.active_on(rsc, promoted=True))
        return Goal(want, moved.resource, moved.node, self.promoted or has_primary)

    def _end(self, cib: _Element) -> str:
        if self.lifetime == FOREVER:
            return ""
        return moves.end_of(self.lifetime) if self.lifetime else moves.default_end(cib)


@dataclass(frozen=True, kw_only=True)
class Move(Placement):
    """Moves a resource to a node, or away from its present one.

    Without a lifetime and without `move-lifetime`, the cluster ends the move when it is done. `force`: also ban the
    present node. `may_stay`: a move to the present node is no error.
    """

    forms: ClassVar = (
        Form("resource move RESOURCE NODE [LIFETIME]", "Move {resource} to {node}"),
        Form("resource move RESOURCE [NODE] [force] [--promoted]"),
        Form("resource move RESOURCE [NODE] --for LIFETIME [force] [--promoted]"),
    )

    relocates: ClassVar = True

    force: bool = False
    may_stay: bool = True
    at_most: str = field(default="", compare=False)
    """A lifetime after which a move that should end by itself ends in any case."""

    def run(self, target: Target, author: Author) -> moves.Moved:
        if self.lifetime or isinstance(target, DocumentTarget):
            return super().run(target, author)
        before = read(target)
        limited = replace(self, at_most=BESIDE_OLDER_NODES) if _has_older_nodes(target) else self
        moved = Placement.run(limited, target, author)
        if moved.passing:
            with suppress(ApiError):  # Without the scores, the move holds the new primary.
                switchover.keep_successors(target, before, self.assume)
        return moved

    def constrain(self, copy: DocumentTarget, until: str) -> moves.Moved:
        passing = not self.lifetime and not moves.default_end(copy.load())
        if passing and self.at_most:
            until = moves.end_of(self.at_most)
        how = {"promoted": self.promoted, "force": self.force, "may_stay": self.may_stay, "passing": passing}
        return moves.move(copy, self.resource, self.node, until=until, **how)

    def goals(self, cib: _Element) -> Iterator[Goal]:
        yield self._place_goal(cib, Want.ON_NODE if self.node else Want.OFF_NODE, of_primary=True)
        yield Goal(Want.NOT_DOWN, self.resource)


def _has_older_nodes(target: Target) -> bool:
    try:
        gate = version_gate.ask(target)
    except ApiError:
        return False
    return any(each.certain for each in gate.lacks(releases.END_OF_MOVES, gate.nodes))


@dataclass(frozen=True)
class Ban(Placement):
    """Keeps a resource off a node. The default is its present node."""

    forms: ClassVar = (
        Form("resource ban RESOURCE NODE [LIFETIME]", "Keep {resource} off {node}"),
        Form("resource ban RESOURCE [NODE] [--promoted]"),
        Form("resource ban RESOURCE [NODE] --for LIFETIME [--promoted]"),
    )

    def constrain(self, copy: DocumentTarget, until: str) -> moves.Moved:
        return moves.ban(copy, self.resource, self.node, until=until, promoted=self.promoted)

    def goals(self, cib: _Element) -> Iterator[Goal]:
        yield self._place_goal(cib, Want.OFF_NODE, of_primary=False)


@dataclass(frozen=True, kw_only=True)
class Clear(OnResource[list[str]]):
    """Takes back moves and bans. `moves.clear` explains the options."""

    forms: ClassVar = (
        Form("resource clear RESOURCE", "Let the cluster choose the node of {resource} again"),
        Form("resource clear RESOURCE NODE", "End the move or ban of {resource} on {node}"),
    )

    promoted: bool = False
    expired: bool = False
    force: bool = False

    def run(self, target: Target, author: Author) -> list[str]:
        which = {"promoted": self.promoted, "expired": self.expired, "force": self.force}
        return at_once(target, author, lambda copy: moves.clear(copy, self.resource, self.node, **which))


@dataclass(frozen=True, kw_only=True)
class Restart(OnResource[list[str]]):
    """Stops a resource, waits, and starts it again. The result says where it runs then."""

    forms: ClassVar = (Form("resource restart RESOURCE", "Restart {resource}", danger=True),)

    waits: ClassVar = True

    limit_s: float = field(default=lifecycle.LIMIT_S, compare=False)

    def run(self, target: Target, author: Author) -> list[str]:
        return lifecycle.restart(target, self.resource, self.node, self.limit_s, force=True)

    def goals(self, cib: _Element) -> Iterator[Goal]:
        yield Goal(Want.RESTARTED, self.resource)

    def assume(self, copy: DocumentTarget) -> None:
        lifecycle.check_stops_for_restart(copy, self.resource, self.node)
        for stay in lifecycle.preferences_for_restart(copy, self.resource, self.node, lifecycle.LIMIT_S):
            stay.renew()
        self._ban(copy).renew()

    def later(self) -> tuple[Stage, ...]:
        return (lambda copy: self._ban(copy).remove(), lifecycle.end_preferences)

    def _ban(self, copy: DocumentTarget) -> lifecycle.TemporaryBan:
        # Nobody renews the ban of a copy, so it has to outlast a slow forecast.
        return lifecycle.ban_for_restart(copy, self.resource, self.node, lifecycle.LIMIT_S)

    def own_costs(self, cib: _Element) -> Iterator[Cost]:
        if reason := unmanaged.stays_stopped(cib, self.resource):
            yield Cost(Kind.NO_RESTART, f"{self.resource} would stop and not start again: {reason}.")


@dataclass(frozen=True)
class Cleanup(Command[int]):
    """Forgets failures, or with `refresh` whole histories. `lifecycle.forget` explains the options.

    The resource does not count as named: an operator who cleans up does not expect a running service to move.
    """

    forms: ClassVar = (
        Form("resource cleanup RESOURCE [NODE]", "Forget the failures of {resource}, and try again"),
        Form("resource cleanup"),
        Form("resource refresh RESOURCE", "Look again where {resource} runs", {"refresh": True}),
        Form("resource refresh RESOURCE NODE", "Look again whether {resource} runs on {node}", {"refresh": True}),
        Form("resource refresh", "", {"refresh": True}),
    )

    data_loss: ClassVar[Kind] = Kind.DATA_BY_CLEANUP

    resource: str | None = None
    node: str | None = None
    _: KW_ONLY
    refresh: bool = False
    alone: bool = False
    operation: str | None = None
    interval_ms: int = 0

    def with_nodes(self, spell: Callable[[str], str]) -> Self:
        return replace(self, node=self.node and spell(self.node))

    def run(self, target: Target, author: Author) -> int:
        return sum(
            lifecycle.forget(
                target,
                each,
                self.node,
                everything=self.refresh,
                alone=self.alone,
                operation=self.operation,
                interval_ms=self.interval_ms,
            )
            for each in (self.resource, *self._failed_parts(target))
        )

    def _failed_parts(self, target: Target) -> list[str]:
        """Return the parts of the named service that have failed. Their failures keep it down, too."""
        if self.resource is None or self.alone:
            return []
        cib = read(target)
        outside = service_parts.outside(cib, [self.resource])
        return [each for each in outside if failures.forget_in(deepcopy(cib), each, self.node)]

    def goals(self, cib: _Element) -> Iterator[Goal]:
        if self.resource and not self.refresh and self.resource in service_parts.tops(cib):
            yield Goal(Want.NOT_DOWN, self.resource)

    def assume(self, copy: DocumentTarget) -> None:
        if self.node is not None:
            nodes.name_of(copy, self.node)
        resource = None if self.resource is None else lifecycle.known_id(copy, self.resource)
        for each in (resource, *self._failed_parts(copy)):
            failures.forget_in(
                copy.load(),
                each,
                self.node,
                alone=self.alone,
                refresh=self.refresh,
                operation=self.operation,
                interval_ms=None if self.operation is None else self.interval_ms,
            )

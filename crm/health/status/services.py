"""Tells whether a service runs. A service is a top-level resource with its parts (`crm.policy.service_parts`)."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, fields
from typing import Final

from crm.health.row import Health
from crm.health.status.model import NONE_PROMOTED, ON_LOST_NODE, STALLED, ClusterStatus, ResourceStatus, State
from crm.policy.reasons.words import listed

FENCING: Final = "stonith:"
MAX_NAMED: Final = 3
"""Maximum number of services that a sentence names. The others are counted."""
BUSY: Final = frozenset((State.STARTING, State.STOPPING, State.MIGRATING, State.PROMOTING, State.DEMOTING))
_BROKEN: Final = frozenset((State.FAILED, State.WAITING))


@dataclass(frozen=True, slots=True)
class Whole(ResourceStatus):
    """A service that consists of several top-level resources. It looks like the first of these `pieces`."""

    pieces: tuple[ResourceStatus, ...] = ()


def services(status: ClusterStatus) -> list[ResourceStatus]:
    """Return the cluster's services. Fence devices are none."""
    return [each for each in wholes(status.resources) if not is_device(each)]


def owners(status: ClusterStatus) -> dict[str, str]:
    """Return the service or fence device to which each resource belongs."""
    return {part.id.partition(":")[0]: top.id for top in wholes(status.resources) for part in everything([top])}


def is_device(read: ResourceStatus) -> bool:
    return all(leaf.agent.startswith(FENCING) for leaf in leaves(read))


def wholes(tops: Sequence[ResourceStatus]) -> list[ResourceStatus]:
    """Return top-level resources, with each part inside its service."""
    parts: dict[str, list[ResourceStatus]] = {each.id: [] for each in tops}
    for each in tops:
        if each.part_of in parts:
            parts[each.part_of].append(each)
    return [_joined(each, parts[each.id]) for each in tops if each.part_of not in parts]


def _joined(main: ResourceStatus, parts: Sequence[ResourceStatus]) -> ResourceStatus:
    if not parts:
        return main
    return Whole(**{each.name: getattr(main, each.name) for each in fields(main)}, pieces=(main, *parts))


def pieces(service: ResourceStatus) -> tuple[ResourceStatus, ...]:
    """Return the top-level resources of a service: the one with its name, then its parts."""
    return service.pieces if isinstance(service, Whole) else (service,)


def essentials(service: ResourceStatus) -> tuple[ResourceStatus, ...]:
    """Return the pieces without which a service is down."""
    main, *parts = pieces(service)
    return main, *(each for each in parts if not each.accessory)


def degrading(service: ResourceStatus) -> ResourceStatus | None:
    """Return the first piece of a running service that is neither well nor stopped on purpose."""
    return next((each for each in pieces(service) if health(each) not in (Health.GOOD, Health.OFF)), None)


def leaves(read: ResourceStatus) -> list[ResourceStatus]:
    """Return the resources at the lowest level inside a resource, or the resource itself if it contains none."""
    return [leaf for child in read.children for leaf in leaves(child)] if read.children else [read]


def everything(reads: Sequence[ResourceStatus]) -> Iterator[ResourceStatus]:
    """Yield resources with all that they contain."""
    for read in reads:
        yield read
        yield from everything((*read.children, *pieces(read)[1:]))


def reason_of(read: ResourceStatus) -> str:
    """Return the first reason why a resource or one of its parts does not run; "" if none is known."""
    return next((each.reason for each in everything([read]) if each.reason), "")


def health(read: ResourceStatus) -> Health:
    """Return the health of a resource. A service that runs is only as well as its parts."""
    own = _own_health(read)
    if not isinstance(read, Whole) or own not in (Health.GOOD, Health.WARNING):
        return own
    parts = {health(each) for each in essentials(read)[1:]}
    running = Health.WARNING if degrading(read) else own
    return next((each for each in (Health.DOWN, Health.BUSY) if each in parts), running)


def _own_health(read: ResourceStatus) -> Health:
    """Return the health of a resource and its members.

    A clone or bundle is down if no instance runs, or if none is promoted although one should be. Resources
    on a lost node are not usable.
    """
    if "disabled" in read.flags:
        return Health.OFF
    states = {leaf.state for leaf in leaves(read)}
    if states == {State.MIXED}:
        return Health.OFF  # It has no members, or may have no instances.
    if NONE_PROMOTED in read.flags:
        return Health.BUSY if states & BUSY else Health.DOWN
    if State.DEMOTING in states and State.PROMOTED not in states:
        return Health.BUSY  # Its standbys serve nobody.
    if State.PROMOTED in states and all(STALLED in leaf.flags for leaf in leaves(read) if leaf.state is State.PROMOTED):
        return Health.DOWN
    if read.kind in ("clone", "bundle"):
        parts = {health(child) for child in read.children}
        if Health.GOOD in parts:
            # An anonymous clone often runs on some nodes only. Numbered instances are all meant to run.
            numbered = read.kind == "bundle" or "unique" in read.flags
            return Health.WARNING if states & _BROKEN or (numbered and Health.DOWN in parts) else Health.GOOD
    if states & BUSY:
        return Health.BUSY
    if states & _BROKEN or any(ON_LOST_NODE in leaf.flags for leaf in leaves(read)):
        return Health.DOWN
    off = [leaf for leaf in leaves(read) if leaf.state is State.STOPPED]
    if not off:
        return Health.GOOD
    return Health.OFF if all("disabled" in leaf.flags for leaf in off) else Health.DOWN


def states_of(read: ResourceStatus) -> set[State]:
    return {leaf.state for each in essentials(read) for leaf in leaves(each)}


def first_down(read: ResourceStatus) -> str:
    """Return the id of the first resource in a group that is down. The others wait for it.

    For other resources, return their own id, or that of the part which alone is down.
    """
    read = next((each for each in essentials(read) if health(each) is Health.DOWN), read)
    if read.kind != "group":
        return read.id
    return next((leaf.id for leaf in leaves(read) if health(leaf) is Health.DOWN), read.id)


def names_of(found: Sequence[ResourceStatus]) -> str:
    return listed([each.id for each in found], MAX_NAMED)


def doing(busy: Sequence[ResourceStatus]) -> str:
    """Return a sentence about the operations that services are in: `web is starting`."""
    states = sorted({state.lower() for each in busy for state in states_of(each) & BUSY})
    return f"{names_of(busy)} {'is' if len(busy) == 1 else 'are'} {' and '.join(states)}"

"""Find resources, nodes and tickets by name in the data of a page."""

from collections.abc import Iterator, Sequence

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.tickets import Ticket
from crm.health.status.model import ClusterStatus, NodeStatus, ResourceStatus
from crm.health.status.services import wholes


def resource(status: ClusterStatus, name: str) -> ResourceStatus:
    """Return the resource of that id. Raise ApiError if there is none, or none that the user may see."""
    found = next((read for read in everything((*wholes(status.resources), *status.resources)) if read.id == name), None)
    if found is None:
        raise ApiError(errors.NOT_FOUND, f"there is no resource {name}")
    return found


def everything(reads: Sequence[ResourceStatus]) -> Iterator[ResourceStatus]:
    """Yield resources and all that is in them."""
    for read in reads:
        yield read
        yield from everything(read.children)


def node(status: ClusterStatus, name: str) -> NodeStatus:
    """Return the node of that name. Raise ApiError if there is none."""
    found = next((each for each in status.nodes if each.name == name), None)
    if found is None:
        raise ApiError(errors.NOT_FOUND, f"there is no node {name}")
    return found


def top(status: ClusterStatus, name: str) -> ResourceStatus:
    """Return the top-level resource that contains this one."""
    return next(read for read in status.resources if any(each.id == name for each in everything([read])))


def ticket(found: Sequence[Ticket], name: str) -> Ticket:
    """Return the ticket of that name. Raise ApiError if there is none."""
    known = next((each for each in found if each.id == name), None)
    if known is None:
        raise ApiError(errors.NOT_FOUND, f"there is no ticket {name}")
    return known

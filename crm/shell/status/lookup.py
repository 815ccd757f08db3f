"""Looks up resources in the cluster's status, for commands that need to know where they run."""

from crm.admin.verbs import resources as resources_now
from crm.health.row import Health
from crm.health.status.model import ResourceStatus, State
from crm.health.status.services import everything, first_down, health, wholes
from crm.health.status.services import leaves as leaves
from crm.shell.session import ShellError
from crm.shell.shell import Shell
lazy from crm.health.status.resources import Resources
lazy from crm.shell.status import show


def find(shell: Shell, resource: str) -> ResourceStatus:
    """Return the status of a resource. Raise ShellError if there is no such resource."""
    shown = show.get(shell.session).resources
    if any(item.id == resource for item in everything(shown)):
        return find_in((*wholes(shown), *shown), resource)
    inside = Resources(resources_now.state_of(shell.session.target)).inside_bundle(resource)
    return find_in(shown, resource) if inside is None else inside


def find_in(resources: tuple[ResourceStatus, ...], name: str) -> ResourceStatus:
    found = next((item for item in everything(resources) if item.id == name), None)
    if found is None:
        known = sorted({item.id for item in everything(resources)})
        raise ShellError(f"there is no resource {name!r}; there are {', '.join(known[:20]) or 'none'}")
    return found


def is_running(found: ResourceStatus) -> bool:
    return any(leaf.nodes and leaf.state is not State.STOPPED for leaf in leaves(found))


def warn_if_incomplete(shell: Shell, found: ResourceStatus) -> None:
    """Say that a service is down although some of it runs. Scripts rely on the other output to see what is active."""
    if is_running(found) and health(found) is Health.DOWN:
        shell.warn(f"warning: {found.id} is down, although some of it is active. See:  crm why {first_down(found)}")


def still_running(shell: Shell, names: list[str]) -> dict[str, list[str]]:
    """Return the ids among `names` that belong to running resources, with the nodes of each."""
    found: dict[str, list[str]] = {}
    for item in everything(show.get(shell.session).resources):
        if item.id in names and is_running(item):
            found[item.id] = places(item)
    return found


def places(found: ResourceStatus) -> list[str]:
    """Return the nodes on which any part of a resource is active."""
    return sorted({node for leaf in leaves(found) if leaf.state is not State.STOPPED for node in leaf.nodes})

"""Choose the buttons for a resource, a node or a ticket by its current state."""

from dataclasses import dataclass
from urllib.parse import quote

from agents.common.known_agents import CONTAINER, MACHINE
from crm.admin.verbs.tickets import Ticket
from crm.console.pages.holds import all_in_maintenance
from crm.health.status.headline import leaves
from crm.health.status.model import ClusterStatus, NodeStatus, ResourceStatus, State
from crm.health.status.standby import AFTER_A_FAILURE


@dataclass(frozen=True, slots=True)
class Button:
    """A button.

    `command`: a command that `crm.console.commands.understand` accepts. It is empty if the button opens the page
    `address`.
    """

    label: str
    command: str
    look: str = "quiet"
    address: str = ""


def resource_buttons(status: ClusterStatus, read: ResourceStatus) -> list[Button]:
    """Return buttons for the commands that are useful for a resource in its present state."""
    name = read.id
    found = []
    parts = {leaf.id for leaf in leaves(read)} | {name}
    failed = {failure.resource for failure in status.failures} | {count.resource for count in status.fail_counts}
    if failed & parts:
        found.append(Button("Try again after the repair", f"crm resource cleanup {name}"))
    if "disabled" in read.flags or any("disabled" in leaf.flags for leaf in leaves(read)):
        found.append(Button("Start", f"crm resource start {name}", ""))
    elif any(leaf.state is not State.STOPPED for leaf in leaves(read)):
        if {State.PROMOTED, State.UNPROMOTED} <= {leaf.state for leaf in leaves(read)}:
            found.append(Button("Switch the primary", f"crm resource switchover {name}"))
        found.append(Button("Restart", f"crm resource restart {name}"))
        found.append(Button("Stop", f"crm resource stop {name}"))
    if any(ban.resource == name for ban in status.bans):
        found.append(Button("Let the cluster choose the node again", f"crm resource clear {name}"))
    if all_in_maintenance(status) or "maintenance" in read.flags:
        # The cluster would not act. `holds` has the button that ends this maintenance.
        return [each for each in found if each.command.split()[2] not in ("restart", "switchover")]
    found.append(
        Button("Resume automatic start and stop", f"crm resource manage {name}", "")
        if "unmanaged" in read.flags
        else Button("Pause automatic start and stop", f"crm resource unmanage {name}")
    )
    return found


def unprotect_buttons(top: ResourceStatus) -> list[Button]:
    """Return the button that gives a service back, if it has units or a guest."""
    has_units = top.kind in ("group", "primitive") and any(each.agent.startswith("systemd:") for each in leaves(top))
    address = f"/configuration/form/unprotect?resource={quote(top.id, safe='')}"
    for guest in (MACHINE, CONTAINER):
        if top.kind != "clone" and any(each.agent == guest.name for each in leaves(top)):
            return [Button(f"Give back to {guest.manager} …", "", "quiet", address)]
    return [Button("Give back to systemd …", "", "quiet", address)] if has_units else []


def delete_button(read: ResourceStatus) -> Button:
    """Return the button that deletes a resource. It is not placed among the buttons that may repair a resource."""
    return Button(f"Delete {read.id} …", "", "danger quiet", f"/review?delete={quote(read.id, safe='')}")


def node_buttons(found: NodeStatus) -> list[Button]:
    """Return buttons for the commands that are useful for a node in its present state."""
    name = found.name
    buttons = []
    if "standby" in found.state and AFTER_A_FAILURE not in found.notes:
        buttons.append(Button("Let it run services again", f"crm node online {name}", ""))
    elif found.state == "online":
        buttons.append(Button("Move everything off it", f"crm node standby {name}"))
    if "maintenance" in found.state:
        buttons.append(Button("Resume automatic starts and stops", f"crm node ready {name}", ""))
    elif found.state == "online":
        buttons.append(Button("Pause automatic starts and stops", f"crm node maintenance {name}"))
    if found.state == "UNCLEAN":
        buttons.append(Button("Confirm that it is off …", f"crm node clearstate {name}", ""))
    if found.kind in ("", "member") and found.state != "offline":
        buttons.append(Button("Switch off and on …", f"crm node fence {name}", "danger quiet"))
    return buttons


def ticket_buttons(found: Ticket) -> list[Button]:
    """Return buttons for the commands that are useful for a ticket in its present state."""
    name = found.id
    if not found.granted:
        return [Button("Grant it to this site", f"crm site ticket grant {name}", "")]
    return [
        Button("Use it again", f"crm site ticket activate {name}", "")
        if found.standby
        else Button("Stop what needs it", f"crm site ticket standby {name}"),
        Button("Take it from this site", f"crm site ticket revoke {name}", "danger quiet"),
    ]

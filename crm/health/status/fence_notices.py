"""Notices of the status about fencing that would fail, or has not ended as it should."""

from collections.abc import Iterator

from crm.admin.commands.nodes import ConfirmOff
from crm.admin.verbs.fence import fence_reach
from crm.api.status_answer import DueOn, StatusAnswer
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import Level
from crm.policy.model import ClusterState
from fencing.power_reports import Said, said_in_words


def stranded(state: ClusterState) -> Iterator[Finding]:
    """Yield a notice for each node whose devices run, but have failed on the members that would need them.

    A device that works nowhere has a notice of its own.
    """
    running = fence_reach.failed_on(state).keys() - fence_reach.broken_devices(state)
    for node in fence_reach.stranded(state) if running else ():
        text = f"If {node.name} dies, it may stay unfenced, and its services down: {'; '.join(node.obstacles)}."
        hint = Step("To test the devices now", "crm fencing check")
        yield Finding(Code.NODE_NOT_FENCEABLE, Level.WARNING, node.name, text, hint)


def wrong_devices(about: StatusAnswer) -> Iterator[Finding]:
    """Yield a notice for each device that is wrong about a living member."""
    for each in about.fencing.wrong_devices:
        device, node = each.device, each.target
        text = f"{said_in_words(device, node, Said(each.said))}, so this device cannot fence {node}."
        hint = Remedy(
            Step("name all of its hosts", "crm fencing setup", condition=f"If {node} is a guest that has moved"),
            Step("Otherwise correct the device's address, outlet or cable. To ask it again", "crm fencing check"),
        )
        yield from Finding(Code.FENCE_DEVICE_WRONG, Level.WARNING, "", text, hint, node=node, item=device).for_each(
            (device, node)
        )


def due_ons(about: StatusAnswer) -> Iterator[Finding]:
    """Yield a notice for each node whose reboot has not got beyond the `off`."""
    for due in about.fencing.on_due:
        name = due.target
        if due.back:
            text = f"{name} is back after its fencing, but one of its power supplies may be off"
            hint: Remedy = Step("Switch its outlet on by hand. Then", f"crm fencing history {name} --clear")
        else:
            text = f"{name} was switched off for a reboot"
            hint = Remedy(
                Step("switch it on by hand.", condition="If it does not come on"),
                Step("", ConfirmOff(name), condition="If it is to stay off"),
            )
        yield Finding(Code.NODE_STAYS_OFF, Level.WARNING, name, f"{text}: {on_due_in_words(due)}.", hint)


def on_due_in_words(due: DueOn) -> str:
    """Return the state of an `on` that is due, as part of a sentence."""
    devices = ", ".join(due.devices)
    why = f" ({due.failure})" if due.failure else ""
    if due.repeated:
        return f"the cluster is still trying to switch it on with {devices}{why}"
    return f"the cluster has given up switching it on with {devices}{why}"

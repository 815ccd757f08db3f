"""Replaces SBD's own fence agents by Vigil's, because they report success without any proof.

Theory of operation. `fence_sbd` and `external/sbd` write a message to the node's mailbox, wait for msgwait and succeed,
even if no daemon reads that mailbox (sbd(8): "message will return after" msgwait). SBD's daemon belongs to corosync
(sbd.service: PartOf=corosync.service, RefuseManualStart=true). If Vigil does the messaging itself, as after a takeover
from Pacemaker, this daemon does not run, and a living node would count as fenced. `fence_vigil_sbd` sends the same
message, and fails unless one of Vigil's watchers has signed the slot. On top of corosync, SBD's daemon runs on every
member, and its agents are used unchanged.

A watcher that has stopped normally proves nothing, either, if its node was a member: somebody may have started the
cluster there without it. So `fence_vigil_sbd` gets the list of nodes that were members.

tests/contracts/test_sbd_tools.py checks what this assumes of SBD's tools.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from agents.types import AgentId, Operation

PROVING: Final = "fence_vigil_sbd"
AGENTS: Final[Mapping[str, str]] = {PROVING: "devices", "fence_sbd": "devices", "external/sbd": "sbd_device"}
"""Agents that send poison pills, with the parameter that names the disks."""
MESSAGES: Final[Mapping[str, str]] = {"reboot": "reboot", "reset": "reboot", "off": "off", "poweroff": "off"}
"""Actions that fence a node, with the name that `fence_vigil_sbd` has for them."""


def proven(operation: Operation, member: bool = False) -> Operation:
    """Return the operation for Vigil's agent, if one of SBD's agents would fence a node. Return others unchanged.

    `member`: whether the node has been a member.
    """
    disks = AGENTS.get(operation.agent.type)
    action = MESSAGES.get(operation.action)
    if disks is None or action is None:
        return operation
    met = {"member": "yes"} if member else {}
    if operation.agent.type == PROVING:
        return replace(operation, parameters={**operation.parameters, **met})
    given = operation.parameters
    node = next((given[name] for name in ("plug", "port", "nodename") if given.get(name)), "")
    return replace(
        operation,
        agent=AgentId("stonith", "", PROVING),
        action=action,
        parameters={"devices": given.get(disks, ""), "plug": node, **met},
    )

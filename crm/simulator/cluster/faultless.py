"""The further rules for a cluster in which nothing breaks, while an administrator edits its configuration.

- No node is fenced, no operation fails or is lost, and the interlock refuses no order.
- A service starts after the resource that it depends on, and stops before it.
- A guest ends only when its managed services have stopped.

Runs with faults cannot check these rules. There, breaking one of them may be the right answer to a fault.
"""

from typing import Any, Final

from lxml import etree

from agents.types import ExecStatus, Operation
from crm.policy.values import base_name
from crm.simulator.cluster.box import PROMOTED, Box
from crm.simulator.cluster.configuration import DEPENDENT
from crm.simulator.cluster.watch import Watch

_OUTDATED: Final = "with its former"
"""Part of the message with which a simulated agent refuses other parameters than those of its start."""
_UNMANAGED: Final = etree.XPath(
    "configuration//nvpair[(@name='is-managed' and @value='false')"
    " or ((@name='maintenance' or @name='maintenance-mode') and @value='true')]"
)
_LEFT_ALONE: Final = etree.XPath(
    "configuration//primitive[@id=$name]/ancestor-or-self::*/meta_attributes"
    "/nvpair[(@name='is-managed' and @value='false') or (@name='maintenance' and @value='true')]"
)


class FaultlessWatch(Watch):
    """The checkers of a run without faults."""

    _outdated: frozenset[str] = frozenset()
    """Resources whose monitor has failed, because their parameters were changed while they were not managed."""

    def event(self, box: Box, record: dict[str, Any]) -> None:
        super().event(box, record)
        if self.faults_expected:
            return
        match record["event"]:
            case "action_result" if _OUTDATED in record["text"]:
                self._outdated |= {base_name(record["resource"])}
            case "fence_requested" if base_name(record["reason"].partition(" failed there")[0]) in self._outdated:
                self.fenced_as_configured = True
            case "fence_requested" if record["action"] != "on" and not self._lacks_ticket():
                self._fail(f"{record['target']} is fenced without a fault: {record['reason']}")
            case "action_result" if _is_failure(record):
                self._fail(f"{record['operation']} of {record['resource']} fails without a fault: {record['text']}")
            case "interlock":
                self._fail(self.refused[-1])
            case "action_lost":
                self._fail(f"{record['operation']} on {record['on']} is lost without a fault")
            case _:
                pass

    def _lacks_ticket(self) -> bool:
        """Return whether a resource may run without a ticket whose loss demands fencing."""
        return any('loss-policy="fence"' in text for text in self._world.configuration.constraints)

    def guest_ends(self, guest: Box) -> None:
        if self.faults_expected or any(self._world.remotes.guest_in(name) is guest for name in self._outdated):
            return  # The container counts as failed, and the recovery of a failed container stops nothing inside.
        dc = self._world.dc()
        left = sorted(guest.running)
        if dc is not None and dc.node is not None:
            cib = dc.node.cib.document
            left = [name for name in left if not _LEFT_ALONE(cib, name=base_name(name))]
        if left:
            self._fail(f"the guest {guest.name} ends below {', '.join(left)}")

    def action_begun(self, box: Box, operation: Operation) -> None:
        super().action_begun(box, operation)
        dc = self._world.dc()
        # Orderings do not always hold around an unmanaged resource.
        if self.faults_expected or dc is None or dc.node is None or _UNMANAGED(dc.node.cib.document):
            return
        for order in dc.node.cib.document.iterfind("configuration/constraints/rsc_order"):
            if order.get("then", "").startswith(DEPENDENT):
                self._check_dependent(box, operation, order)

    def _check_dependent(self, box: Box, operation: Operation, order: etree._Element) -> None:
        """Check an operation against the ordering of a service that needs another resource on its node."""
        first = order.getroottree().findall(f"configuration/resources//*[@id='{order.get('first')}']")[0]
        if first.tag == "bundle":  # Its primitive runs inside the containers.
            return
        needed = [each.get("id", "") for each in first.iter("primitive")]
        then, promoted = order.get("then", ""), order.get("first-action") == "promote"
        serving = [name for name, role in box.running.items() if not promoted or role == PROMOTED]
        bases = [name.partition(":")[0] for name in serving]
        if operation.action == "start" and operation.resource == then and not set(needed) <= set(bases):
            self._fail(f"out of order: start of {then} without {', '.join(needed)} on {box.name}")
        base = operation.resource.partition(":")[0]
        is_last = operation.resource in serving and base in needed and bases.count(base) == 1
        if operation.action == ("demote" if promoted else "stop") and is_last and then in box.running:
            self._fail(f"out of order: {operation.action} of {operation.resource} while {then} runs on {box.name}")


def _is_failure(result: dict[str, Any]) -> bool:
    """Return whether an operation has failed. A probe may find anything."""
    is_probe = result["operation"] == "monitor" and not result["interval_ms"]
    return not (result["ok"] or is_probe or result["status"] == ExecStatus.CANCELLED)

"""Check whether resources in maintenance on this node are still in the state that the cluster expects.

During maintenance nothing is monitored. When it ends, the cluster repairs every resource whose state has changed. This
check reports these resources before. It runs the monitor of each agent by hand and records nothing.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from agents.types import ExecStatus, OcfCode, Standard
from crm.admin.verbs import run_agent
from crm.admin.verbs.resources import state_of
from crm.admin.verbs.target import Target, local_node
from crm.policy.model import Bundle, ClusterState, Primitive, Resource

_ACTIVE: Final = frozenset((0, 8, 190, 191))
_REMOTE: Final = "remote"


@dataclass(frozen=True, slots=True)
class Checked:
    """The result of one monitor.

    `target_rc` is what the cluster expects: 0 (running), 7 (not running) or 8 (promoted).
    """

    resource: str
    rc: int
    target_rc: int
    status: int
    text: str

    @property
    def changed(self) -> bool:
        """Whether the cluster will act on the resource after maintenance.

        A missing agent does not count where no resource should run.
        """
        if self.target_rc == OcfCode.NOT_RUNNING:
            return self.status == ExecStatus.DONE and self.rc in _ACTIVE
        return self.status != ExecStatus.DONE or self.rc != self.target_rc


def check(target: Target) -> list[Checked]:
    """Run the monitor of everything in maintenance on this node."""
    state = state_of(target)
    return [
        _checked(target, state, primitive, local_node(target)) for primitive in _left_alone(state, local_node(target))
    ]


def absent(target: Target) -> list[str]:
    """Return the machines on which nobody can check, because they are not in the cluster now."""
    return [node.name for node in state_of(target).nodes if not (node.online or node.is_guest)]


def _left_alone(state: ClusterState, name: str) -> Iterator[Primitive]:
    """Yield each primitive in maintenance once. For a clone, yield the instance on this node, if there is one."""
    here = next((node for node in state.nodes if node.name == name), None)
    found: dict[str, Primitive] = {}
    for rsc in state.all_resources:
        if not isinstance(rsc, Primitive) or rsc.standard == Standard.STONITH or _is_elsewhere(rsc):
            continue
        if not (state.options.maintenance_mode or rsc.maintenance or (here is not None and here.maintenance)):
            continue
        if rsc.config_id not in found or any(node.name == name for node in rsc.active_nodes):
            found[rsc.config_id] = rsc
    yield from found.values()


def _is_elsewhere(rsc: Primitive) -> bool:
    """Return whether a resource is a connection to a remote node, or runs inside a bundle.

    Such resources have no agent on cluster members, so there is nothing to check here.
    """
    parent: Resource | None = rsc.parent
    while parent is not None:
        if isinstance(parent, Bundle):
            return True
        parent = parent.parent
    return rsc.provider == "pacemaker" and rsc.type == _REMOTE


def _checked(target: Target, state: ClusterState, primitive: Primitive, name: str) -> Checked:
    here = next((node for node in state.nodes if node.name == name), None)
    expected = OcfCode.NOT_RUNNING
    if any(node.name == name for node in primitive.active_nodes):
        expected = OcfCode.RUNNING_PROMOTED if primitive.role.name == "PROMOTED" else OcfCode.OK
    result = run_agent.execute_with_secrets(target, run_agent.operation_for(state, primitive, "monitor", here))
    found = result.status.text if result.status is not ExecStatus.DONE else OcfCode.text_of(result.rc)
    text = f"{primitive.config_id} on {name}: expected {_WORDS[expected]}, found {found}"
    return Checked(primitive.config_id, int(result.rc), int(expected), int(result.status), text)


_WORDS: Final = {
    OcfCode.OK: "running",
    OcfCode.NOT_RUNNING: "not running",
    OcfCode.RUNNING_PROMOTED: "running (promoted)",
}

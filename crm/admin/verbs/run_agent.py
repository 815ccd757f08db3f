"""Run an agent on this node directly, without the cluster.

Theory of operation. The agent gets the same environment as from the cluster: the resource's parameters according to the
current rules on this node, its meta-attributes, those of its clone, and the timeout of its operation. Nothing is
recorded. The next monitor of a managed resource finds the change.

Two rules keep a resource from being active twice. `refuse_twice` refuses to start or promote a resource that the
cluster knows to be active on another node (for a clone: on any node). `refuse_managed` only allows resources that the
cluster leaves alone, and only on the node where they run. It applies unless the user forces the action.
"""

import asyncio
import os
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from agents.common.ipc.errors import ApiError
from agents.runner.core import Runner
from agents.types import AgentId, ExecStatus, OcfCode, Operation, OperationResult, Standard
from crm.admin.verbs import secrets
from crm.admin.verbs.agents import names
from crm.admin.verbs.problems import UNSAFE, UNSUPPORTED, VerbError, bad_request
from crm.admin.verbs.resources import find, places, state_of
from crm.admin.verbs.target import Target, local_node
from crm.admin.verbs.this_node import node_paths
from crm.policy.graph import FEATURE_SET
from crm.policy.model import Clone, ClusterState, Node, Primitive, Resource
lazy from fencing import abilities

ACTIONS: Final = ("start", "stop", "monitor", "promote", "demote", "validate-all")
_BEGIN: Final = ("start", "promote", "demote")
"""Actions that `refuse_twice` refuses if they could make a resource active twice."""
_WHERE_IT_RUNS: Final = ("stop", "promote", "demote")
_NOT_A_FAILURE: Final = {"monitor": (OcfCode.OK, OcfCode.NOT_RUNNING, OcfCode.RUNNING_PROMOTED)}
VALIDATE_TIMEOUT_MS: Final = 20_000


def run(
    target: Target,
    resource: str,
    action: str,
    *,
    force: bool = False,
    parameters: Mapping[str, str] | None = None,
    timeout_ms: int | None = None,
    level: str = "",
) -> tuple[Operation, OperationResult]:
    """Run one of `ACTIONS` for a resource of the configuration, managed or not.

    `parameters` replace the resource's own for this run. `level`: OCF_CHECK_LEVEL.
    Raise VerbError (unsupported) if the resource has no agent that can be run by hand.
    Raise VerbError (unsafe) if the resource could become active twice, unless `force` is set.
    """
    state = state_of(target)
    wanted = find(state, resource)
    primitive = primitive_of(wanted, action)
    here = _here(target, state)
    if not force:
        refuse_twice(wanted, action, here)
    operation = operation_for(state, primitive, action, here)
    operation = replace(
        operation,
        parameters={**_inherited(), **operation.parameters, **(parameters or {})},
        timeout_ms=operation.timeout_ms if timeout_ms is None else timeout_ms,
        environment=_level(level),
    )
    return operation, execute_with_secrets(target, operation)


def run_unmanaged(target: Target, resource: str, action: str) -> tuple[Operation, OperationResult]:
    """Run an action for a resource that the cluster leaves alone, on the node where it runs.

    Raise VerbError (unsafe) for any other resource.
    """
    if action not in ACTIONS:
        raise bad_request(f"{action!r} is not an action; expected one of {', '.join(ACTIONS)}")
    here_name = local_node(target)
    state = state_of(target)
    wanted = find(state, resource)
    primitive = primitive_of(wanted, action)
    here = next((node for node in state.nodes if node.name == here_name), None)
    refuse_managed(wanted, primitive, action, here, here_name)
    operation = operation_for(state, primitive, action, here)
    return operation, execute_with_secrets(target, operation)


def validate_agent(
    agent: AgentId,
    parameters: Mapping[str, str],
    *,
    timeout_ms: int = VALIDATE_TIMEOUT_MS,
    level: str = "",
    action: str = "validate-all",
) -> tuple[Operation, OperationResult]:
    """Run an agent with parameters that do not belong to a resource. Raise VerbError if there is no such agent."""
    known = names(agent.standard, agent.provider) if agent.standard in frozenset(Standard) else []
    if agent.type not in known or (agent.standard == Standard.OCF and not agent.provider):
        raise bad_request(f"{agent.standard}:{agent.provider}:{agent.type} is not a known resource")
    operation = Operation(
        agent=agent,
        action=action,
        resource="test",
        parameters={**_inherited(), **parameters},
        timeout_ms=timeout_ms,
        environment=_level(level),
    )
    return operation, execute(operation)


def validate_device(agent: AgentId, parameters: Mapping[str, str]) -> OperationResult:
    """Let a fence agent check its parameters. It demands a target, which the cluster adds only when it fences."""
    able = abilities.from_metadata(execute(Operation(agent, "metadata", agent.type)).stdout)
    if able is not None and able.host_argument and able.plug_names.isdisjoint(parameters):
        named = parameters.get("pcmk_host_argument", "")
        parameters = {able.host_argument if named.lower() in ("", "none") else named: "node1", **parameters}
    return execute(Operation(agent, "validate-all", agent.type, parameters))


def _inherited() -> dict[str, str]:
    """Return the parameters in the caller's environment. As in Pacemaker, they count where no other value is set.

    If the caller is itself an agent, they are its own, and not meant for another resource.
    """
    given: Mapping[str, str] = {} if "OCF_RESOURCE_INSTANCE" in os.environ else os.environ
    named = {name.removeprefix("OCF_RESKEY_"): value for name, value in given.items() if name.startswith("OCF_RESKEY_")}
    return {name: value for name, value in named.items() if not name.startswith("CRM_meta_")}


def execute(operation: Operation) -> OperationResult:
    return asyncio.run(Runner(node_paths()).run(operation))


def execute_with_secrets(target: Target, operation: Operation) -> OperationResult:
    """Run the agent of a resource with its secret values. Only a stop runs without them, as in the cluster.

    An agent would take the mark in the CIB for the value. The monitor of a database would make it the new password.
    """
    found = {}
    for name in (name for name, value in operation.parameters.items() if value == secrets.MARK):
        try:
            found[name] = secrets.value_of(target, operation.resource, name)
        except ApiError as error:
            if operation.action != "stop":
                text = f"the secret {name} cannot be read: {error.message}"
                return OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.NO_SECRETS, text)
    return execute(replace(operation, parameters={**operation.parameters, **found}, secret=frozenset(found)))


def is_fine(operation: Operation, result: OperationResult) -> bool:
    """Return whether the agent did what it was asked to do.

    A monitor that finds the resource stopped has also succeeded.
    """
    return result.status is ExecStatus.DONE and result.rc in _NOT_A_FAILURE.get(operation.action, (OcfCode.OK,))


def operation_for(state: ClusterState, primitive: Primitive, action: str, here: Node | None) -> Operation:
    """Return the operation that the cluster would run on this node, with the same parameters and timeout."""
    meta = _meta(state, primitive, action, here)
    return Operation(
        agent=AgentId(primitive.standard, primitive.provider or "", primitive.type),
        action=action,
        resource=primitive.id if primitive.unique else primitive.config_id,
        parameters={"crm_feature_set": FEATURE_SET, **state.operations.parameters(primitive, here)},
        meta=meta,
        timeout_ms=int(meta["CRM_meta_timeout"]),
        node="" if here is None else here.name,
    )


def primitive_of(wanted: Resource, action: str) -> Primitive:
    """Return the primitive on which an action runs. For a clone, this is one of its instances.

    Any instance will do, because all have the same definition.
    """
    found = wanted.leaves()[0] if isinstance(wanted, Clone) and len(wanted.leaves()) else wanted
    if isinstance(wanted, Clone) and any(not isinstance(child, Primitive) for child in wanted.children):
        found = wanted.children[0]
    if not isinstance(found, Primitive):
        text = f"{action} cannot be run by hand for {found.id}, a {found.kind.name.lower()}"
        raise VerbError(UNSUPPORTED, text, subject=found.kind.name.lower())
    if found.standard == Standard.STONITH:
        text = f"{action} of {wanted.id} ({found.agent}) cannot be run by hand: it is a fence device"
        raise VerbError(UNSUPPORTED, text, subject="fence device", known=(found.agent,))
    return found


def _here(target: Target, state: ClusterState) -> Node | None:
    """Return this node's entry in the cluster state, or None if it cannot be found."""
    try:
        name = local_node(target)
    except ApiError, OSError:
        return None
    return next((node for node in state.nodes if node.name == name), None)


def refuse_twice(wanted: Resource, action: str, here: Node | None) -> None:
    if action not in _BEGIN:
        return
    active = [place.node for place in places(wanted)]
    if not isinstance(wanted, Clone):
        active = [] if here is None or action == "demote" else [node for node in active if node != here.name]
    if active:
        where = "" if isinstance(wanted, Clone) else f" on {', '.join(active)}"
        raise VerbError(UNSAFE, f"the cluster claims it is already active{where}", subject="resource", known=active)


def refuse_managed(wanted: Resource, primitive: Primitive, action: str, here: Node | None, name: str) -> None:
    alone = not primitive.managed or primitive.maintenance or (here is not None and here.maintenance)
    if not alone and action not in ("monitor", "validate-all"):
        text = f"the cluster takes care of {wanted.id} and would undo this; before: crm maintenance on {wanted.id}"
        raise VerbError(UNSAFE, text, subject="maintenance")
    active = sorted({place.node for place in places(wanted)})
    if action in _WHERE_IT_RUNS and name not in active:
        where = f"runs on {', '.join(active)}" if active else "does not run"
        text = f"{wanted.id} {where}, as far as the cluster knows; {action} it where it runs, this is {name}"
        raise VerbError(UNSAFE, text, subject="node")
    elsewhere = [node for node in active if node != name]
    if action == "start" and elsewhere and isinstance(wanted, Primitive):
        text = f"{wanted.id} runs on {', '.join(elsewhere)}: started here too it would be active twice"
        raise VerbError(UNSAFE, text, subject="node")


def _meta(state: ClusterState, rsc: Primitive, action: str, here: Node | None) -> dict[str, str]:
    """Return the meta-attributes that the cluster would pass: the operation's, and those of the clone around the
    resource.
    """
    _, meta = state.operations.meta(rsc, action, 0)
    found = {**meta, "name": action} | ({} if here is None else {"on-node-uuid": here.id})
    parent: Resource | None = rsc
    while parent is not None:
        if isinstance(parent, Clone):
            found.update(_of_clone(parent))
        parent = parent.parent
    if rsc.instance is not None:
        found["clone"] = str(rsc.instance)
    return {"CRM_meta_" + name.replace("-", "_"): value for name, value in found.items()}


def _of_clone(clone: Clone) -> dict[str, str]:
    found = {
        "globally-unique": "true" if clone.unique else "false",
        "notify": "true" if clone.notify else "false",
        "clone-max": str(clone.clone_max),
        "clone-node-max": str(clone.clone_node_max),
    }
    if clone.promotable:
        found |= {"promoted-max": str(clone.promoted_max), "master-max": str(clone.promoted_max)}
        found |= {"promoted-node-max": str(clone.promoted_node_max), "master-node-max": str(clone.promoted_node_max)}
    return found


def _level(level: str) -> dict[str, str]:
    """Return the environment variable for an agent's check level. Raise VerbError if the level is not a number."""
    if level and not level.isdigit():
        raise bad_request(f"{level!r} is no check level, a number was expected")
    return {"OCF_CHECK_LEVEL": level} if level else {}

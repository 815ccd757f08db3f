"""Check fencing, test it, and show its history.

Theory of operation. `check` reads the configuration like the daemon does, and asks the agents of this machine what they
support. If a cluster runs, it also has the devices tested (`crm.admin.verbs.fence.fence_survey`).
`crm.core.fencing.review` judges the result. `rehearse` really fences a node, and reports each following step with its
time.
"""

import contextlib
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, fields, replace
from itertools import groupby
from pathlib import Path
from typing import Any, Final

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.process.waiting import poll
from agents.types import AgentId
from crm.admin.verbs import agents, quorum
from crm.admin.verbs.fence import fence_reach
from crm.admin.verbs.fence.fence_survey import disks, on_corosync, survey
from crm.admin.verbs.problems import NOT_SO, VerbError
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import FenceRequest, Fencing, StatusAnswer
from crm.cib import xml
from crm.cib.states import state_of
from crm.core.fencing.configuration import FenceConfiguration, read_configuration, where_running
from crm.core.fencing.facts import configured
from crm.core.fencing.fence_methods import NodeReview
from crm.core.fencing.review import Review, review
from crm.policy.state import unpack
from fencing import sbd
from fencing.abilities import from_metadata
from fencing.devices import AgentAbilities, Device
from fencing.poison.disk import Disk, DiskError

__all__ = (
    "NodeReview",
    "Review",
    "Step",
    "affected",
    "check",
    "forget",
    "history",
    "on_corosync",
    "rehearse",
    "release",
    "unreachable",
)

LOOK_S: Final = 1.0
RETURN_S: Final = 900.0
"""Maximum time in seconds for a machine to start."""
START_MS: Final = 10_000
"""How long a check waits for the start of fence devices."""


@dataclass(frozen=True, slots=True)
class Step:
    """Step after the fencing of a node. `ms` is the time since the request. `ok` False: the step did not happen."""

    what: str
    ms: int
    ok: bool = True


# --- checking ---------------------------------------------------------------------------------------------------------


def check(target: Target, *, trust_monitors: bool = False) -> Review:
    """Judge the fencing of a cluster, or of a CIB in a file. For a file, only its content counts.

    `trust_monitors`: see `survey`.
    """
    document = read(target)
    now = int(time.time())
    live = _alive(target)
    if live:
        document = _with_started_devices(target, document, read_configuration(document, {}, now).devices)
    found = survey(target, document, trust_monitors=trust_monitors) if live else fence_reach.NO_SURVEY
    known = found.about(unpack(document, now, masked=False)).known
    abilities, silent = _abilities(found.registered.beside(read_configuration(document, {}, now), {}))
    configured_here = read_configuration(document, abilities, now)
    configuration = found.registered.beside(configured_here, abilities)
    facts = replace(
        configured(document),
        **{each.name: getattr(known, each.name) for each in fields(known)},
        silent=silent,
        needed_ms={device.id: needed for device in configuration.devices if (needed := _needed_ms(device))},
    )
    if live:
        running = where_running(document)
        duel, returns = may_duel(target)
        facts = replace(
            facts,
            running={device.id: running.get(device.id, "") for device in configured_here.devices},
            registered=found.registered.names,
            absent=configuration.members - found.members,
            duel=duel,
            returns=returns,
            disk=_disk_trouble(target),
            virtual=is_virtual_machine(),
        )
    return review(configuration, facts)


def _with_started_devices(target: Target, document: _Element, devices: Iterable[Device]) -> _Element:
    """Return the CIB after the devices that the cluster is about to start have had some time for that."""
    running = where_running(document)
    if all(running.get(device.id) for device in devices):
        return document
    with contextlib.suppress(ApiError):  # the cluster is still busy, so judge what is there
        target.call("wait", timeout_ms=START_MS)
    return read(target)


def unreachable(target: Target, document: _Element, absent: Collection[str]) -> frozenset[str]:
    """Return the nodes that the live cluster certainly could not fence without the members that are `absent`."""
    state = unpack(document, int(time.time()), masked=False)
    present = {node.name for node in state.nodes}.difference(absent)
    found = fence_reach.ways(document, state.now, present, survey(target, document, trust_monitors=True).about(state))
    return frozenset(name for name, each in found.items() if each.is_out_of_reach)


def duels(target: Target, document: _Element) -> list[str]:
    """Return warnings that two nodes would fence each other if they lost contact, at the same moment or in turns.

    The list is empty if the cluster does not have two nodes. `target`: the live cluster, which has the quorum rules.
    """
    configuration = read_configuration(document, {}, int(time.time()))
    if len(configuration.members) != 2 or not configuration.devices:
        return []
    # Some devices have to be asked whom they fence, so any delay counts for both nodes.
    delayed = any(device.delay_max_ms or any(device.delay_base_ms.values()) for device in configuration.devices)
    duel, returns = may_duel(target)
    found = review(configuration, replace(configured(document), duel=duel, returns=returns)).findings
    return [each.text for each in found if each.code == "fences-back" or (each.code == "duel" and not delayed)]


def _alive(target: Target) -> bool:
    try:
        target.call("membership")
    except ApiError:
        return False
    return True


def _abilities(configuration: FenceConfiguration) -> tuple[dict[AgentId, AgentAbilities], dict[AgentId, str]]:
    """Return the abilities of each fence agent. For agents without usable metadata, return the reason instead."""
    found: dict[AgentId, AgentAbilities] = {}
    silent: dict[AgentId, str] = {}
    for agent in sorted(configuration.agents):
        try:
            able = from_metadata(agents.metadata(agent))
        except VerbError as error:
            silent[agent] = error.message
            continue
        if able is None:
            silent[agent] = f"{agent} does not describe itself"
        else:
            found[agent] = able
    return found, silent


def _needed_ms(device: Device) -> int:
    """Return the time in milliseconds that a poison pill takes, according to the timeouts on the device's disks.

    Return 0 if this node cannot read the disks.
    """
    needed_s = [0]
    for path in disks(device) if device.agent.type in sbd.AGENTS else ():
        try:
            with Disk(path) as disk:
                needed_s.append(disk.needed_s)
        except DiskError:
            continue
    return max(needed_s) * 1000


def is_virtual_machine(processors: str = "/proc/cpuinfo") -> bool:
    """Return whether this machine is virtual, so that its host may pause it.

    Each hypervisor sets the flag (cpuid(4), Linux: X86_FEATURE_HYPERVISOR).
    """
    try:
        lines = Path(processors).read_text(encoding="ascii", errors="replace").splitlines()
    except OSError:
        return False
    return any(line.startswith("flags") and "hypervisor" in line.split() for line in lines)


def may_duel(target: Target) -> tuple[bool, bool]:
    """Return whether both halves of an even split may fence each other, and whether a node that starts alone
    may fence.
    """
    try:
        rules = quorum.standing(quorum.messaging(target, "quorum"))[0].rules
    except ApiError:
        return False, False
    both = rules.ignore or (rules.two_node and not rules.tie_breaker) or (bool(rules.tie_breaker) and rules.tie_shared)
    return both, not rules.wait_for_all


def _disk_trouble(target: Target) -> str:
    """Return a warning about members that do not write to the quorum disk; "" if all of them do."""
    try:
        answer = quorum.messaging(target, "quorum")
        members = {str(member["name"]) for member in target.call("membership")["members"]}
    except ApiError:
        return ""
    disk = answer.get("evidence_detail") or {}
    if disk.get("other_disk"):
        return f"quorum disk: {disk['other_disk']}"
    silent = sorted(name for name, state in disk.get("nodes", {}).items() if state == "silent" and name in members)
    if not silent or disk.get("error"):
        return ""
    return (
        f"quorum disk: {', '.join(silent)} does not write to the one of this node: there, "
        f"`device` leads to another disk, or to one that fails "
        "(crm cluster quorum)"
    )


# --- rehearsing -------------------------------------------------------------------------------------------------------


def affected(target: Target, node: str) -> list[str]:
    """Return the resources that may run on a node. Raise VerbError if it is this node, or unknown."""
    status = StatusAnswer.ask(target)
    names = [each.name for each in status.nodes]
    if node not in names:
        raise VerbError(errors.NOT_FOUND, f"Node '{node}' not found", subject="node", name=node, known=names)
    if node == status.node:
        text = f"{node} is this node: it would not live to see the end; run it on another one"
        raise VerbError(NOT_SO, text, subject="node", known=[name for name in names if name != node])
    return active_on(target, node)


def active_on(target: Target, node: str) -> list[str]:
    """Return the resources that may run on any known node."""
    states = xml.elements(xml.section(read(target), xml.STATUS), "node_state")
    histories = (each for state in states if state.get("uname") == node for each in state.iter("lrm_resource"))
    return sorted({each.get("id", "") for each in histories if state_of(each).may_be_active})


def rehearse(target: Target, node: str, action: str = "reboot") -> Iterator[Step]:
    """Fence a node, and yield the following steps: the confirmation, the recovery of its resources, its return.

    Ends early if a step fails.
    """
    began, began_ms = time.monotonic(), round(time.time() * 1000)

    def since() -> int:
        return round((time.monotonic() - began) * 1000)

    try:
        answer: dict[str, Any] = target.call("node.fence", node=node, action=action)
    except ApiError as error:
        yield from _attempts(target, node, began_ms)
        yield Step(error.message, since(), ok=False)
        return
    yield from _attempts(target, node, began_ms)
    yield Step(str(answer.get("text") or f"{node} is fenced"), since())
    try:
        target.call("wait")
    except ApiError as error:
        yield Step(f"the cluster has not settled: {error.message}", since(), ok=False)
        return
    yield Step("what it ran has been recovered", since())
    if action != "reboot":
        return
    for _ in poll(RETURN_S - since() / 1000, LOOK_S):
        state = next((each.state for each in StatusAnswer.ask(target).nodes if each.name == node), "")
        if state == "online":
            yield Step(f"{node} is back in the cluster", since())
            return
    yield Step(f"{node} has not come back: its cluster service may not start by itself", since(), ok=False)


def _attempts(target: Target, node: str, began_ms: int) -> list[Step]:
    """Return what each device did, from the cluster's events. Empty if they cannot be read."""
    last_ms = round(time.time() * 1000) - began_ms
    try:
        records = target.call("events.query", kinds=["fence_device"], about=node, last_ms=last_ms)["events"]
    except ApiError:
        return []
    steps = []
    tries = groupby((record for record in records if record.get("target") == node), _attempt)
    for (device, action, where, ok, text), group in tries:
        same = list(group)
        end_ms = max(0, int(same[-1]["time_ms"]) - began_ms)  # The clock of another node may be behind.
        times = f", {len(same)} tries" if len(same) > 1 else ""
        took_s = sum(int(record["exec_ms"]) for record in same) / 1000
        outcome = "done" if ok else f"failed: {text}"
        steps.append(Step(f"{device} {action} on {where}{times}, {took_s:.1f} s: {outcome}", end_ms))
    return steps


def _attempt(record: Mapping[str, Any]) -> tuple[str, str, str, bool, str]:
    """Return the key that groups repeated attempts. `by` is the node on which the agent ran, if it was another one."""
    where = record.get("by", record["node"])
    return record["device"], record["action"], where, record["ok"], record.get("text", "")


def history(target: Target, node: str | None = None) -> tuple[FenceRequest, ...]:
    """Return past and current fencing requests, the oldest first."""
    return Fencing.decode(target.call("fencing.history", target=node)).history


def forget(target: Target, node: str | None = None) -> None:
    """Clear the history on all members."""
    target.call("fencing.forget", target=node)


def release(target: Target) -> None:
    """Allow the cluster to fence running nodes again after the fencing budget (`fencing-budget`) is used up."""
    target.call("fencing.release")

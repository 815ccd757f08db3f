"""Simulated resource agents: each operation takes time, has its effect at some moment, and may fail, hang or report a
wrong result.

Theory of operation. An agent is a process of the machine, not of crm. If crm is killed, the agent continues and has its
effect, unless the next crm ends it first (`end_orphans`). It changes the real state of the machine (`Box.running`) at
one moment, and its result is known later. A failed start may have started the resource or not. A failed stop has not
stopped it. The seed determines all of this.
"""

import asyncio
import random
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.runner.running import Orphan
from agents.types import AgentId, ExecStatus, OcfCode, Operation, OperationResult, Standard
from crm.cib.records.reprobes import LOOK
from crm.simulator.cluster import sensors
from crm.simulator.cluster.box import PROMOTED, STARTED, Box, Job
from crm.simulator.cluster.loop import CURRENT
from crm.simulator.cluster.moment import Moment

if TYPE_CHECKING:
    from crm.simulator.cluster.world import ClusterWorld

NEVER_MS: Final = 3_600_000
PROMOTION_SCORE: Final = "10"
CHANGING: Final = frozenset(("start", "stop", "promote", "demote", "migrate_to", "migrate_from"))
"""Operations that must not be ordered again while they are under way."""

_DESCRIPTION: Final = """<resource-agent name="{name}" version="1.0"><version>1.1</version><parameters>
<parameter name="fixed" unique="0" reloadable="0"><content type="string"/></parameter>
<parameter name="soft" unique="0" reloadable="1"><content type="string"/></parameter>{more}</parameters><actions>{actions}</actions></resource-agent>"""  # noqa: E501
_OCF_ACTIONS: Final = ("start", "stop", "monitor", "promote", "demote", "notify", "reload-agent", "meta-data")
_FENCE_ACTIONS: Final = ("on", "off", "reboot", "status", "monitor", "list", "metadata")
STORAGE: Final = "fence_storage"
"""The agent of a device that cuts nodes off from their storage. It must unfence a node before resources start there."""
NEEDS_STORAGE: Final = frozenset(("start", "promote", "migrate_to", "migrate_from"))


@dataclass(slots=True)
class Temper:
    """The probabilities of agents' faults. All are 0 for perfect agents. `quick_ms` and `slow_ms` limit the duration of
    operations.

    `start_lies`: a start reports success, but nothing runs.
    """

    start_fails: float = 0.0
    stop_fails: float = 0.0
    monitor_lies: float = 0.0
    promote_fails: float = 0.0
    slow: float = 0.0
    hangs: float = 0.0
    start_lies: float = 0.0
    quick_ms: int = 60
    slow_ms: int = 2_000

    def fails(self, action: str, rng: random.Random) -> bool:
        chance = {
            "start": self.start_fails,
            "migrate_from": self.start_fails,
            "migrate_to": self.start_fails,
            "stop": self.stop_fails,
            "monitor": self.monitor_lies,
            "promote": self.promote_fails,
            "demote": self.promote_fails,
        }.get(action, 0.0)
        return bool(chance) and rng.random() < chance

    def takes_ms(self, rng: random.Random) -> int:
        if self.hangs and rng.random() < self.hangs:
            return NEVER_MS
        return rng.randint(1, self.slow_ms if self.slow and rng.random() < self.slow else self.quick_ms)


class SimulatedRunner(Runner):
    """Replaces `agents.runner.core.Runner` on one machine. It runs simulated agents."""

    def __init__(self, world: ClusterWorld, box: Box) -> None:
        self.paths = AgentPaths(ocf_search=(), fence_search=())
        self._world = world
        self._box = box
        self._rng = world.dice.of(f"agents of {box.name}")

    def resolve(self, agent: AgentId) -> AgentId:
        return agent

    async def run(self, operation: Operation) -> OperationResult:
        refusal = self._box.missing.refusal(operation)
        if self._box.hardware.cannot_fork:
            refusal = _result(OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, "Resource temporarily unavailable")
        if refusal is not None:
            await asyncio.sleep(0.001)
            return refusal
        if operation.action in ("meta-data", "metadata"):
            await asyncio.sleep(0.005)
            return OperationResult(OcfCode.OK, stdout=describe(operation.agent))
        job = Job(operation, CURRENT.get(), asyncio.get_running_loop().create_future())
        self._world.watch.action_begun(self._box, operation)
        self._box.jobs.append(job)
        if operation.agent.standard == Standard.STONITH:
            self._world.power.begin(self._box, job)
        else:
            self._begin(job)
        try:
            result: OperationResult = await job.future
        except asyncio.CancelledError:
            self._kill(job)
            raise
        return result

    async def end_orphans(self) -> list[Orphan]:
        """Kill the agents that an earlier crm of this boot has left running."""
        orphans = [job for job in self._box.jobs if job.owner is not CURRENT.get()]
        for job in orphans:
            self._kill(job)
        return [Orphan(j.operation.resource, j.operation.action, j.operation.interval_ms, 1, True) for j in orphans]

    def _kill(self, job: Job) -> None:
        job.alive = False
        if job in self._box.jobs:
            self._box.jobs.remove(job)

    def _dice_for(self, operation: Operation) -> random.Random:
        """Return the random generator for an operation. Looks have their own, so they change no other operation."""
        is_look = f"CRM_meta_{LOOK}" in operation.meta
        return self._world.dice.of(f"looks on {self._box.name}") if is_look else self._rng

    def _begin(self, job: Job) -> None:
        world, rng = self._world, self._dice_for(job.operation)
        took_ms = NEVER_MS if job.operation.resource in self._box.missing.answers else world.temper.takes_ms(rng)
        limit_ms = job.operation.timeout_ms or NEVER_MS
        if took_ms > limit_ms:
            if rng.random() < 0.5:  # it may have done its work before it hung
                world.clock.after(rng.randint(1, limit_ms), partial(self._effect_only, job))
            text = f"{job.operation} did not end within {limit_ms} ms"
            world.clock.after(
                limit_ms, partial(self._end, job, _result(OcfCode.UNKNOWN_ERROR, ExecStatus.TIMEOUT, text))
            )
            return
        effect_ms = rng.randint(0, took_ms)
        if operation_changes(job.operation):
            world.moment(Moment.BEGUN, self._box)
        world.clock.after(effect_ms, partial(self._effect_then_end, job, took_ms - effect_ms))

    def _effect_only(self, job: Job) -> None:
        self._effect(job)
        self._world.remotes.follow()

    def _effect_then_end(self, job: Job, rest_ms: int) -> None:
        result = self._effect(job)
        if job.alive:
            sensors.measure(self._world, self._box, job.operation)
        self._world.remotes.follow()
        if job.alive and operation_changes(job.operation):
            self._world.moment(Moment.EFFECT, self._box)
        self._world.clock.after(rest_ms, partial(self._end, job, result))

    def _end(self, job: Job, result: OperationResult) -> None:
        if not job.alive:
            return
        self._kill(job)
        operation = job.operation
        self._world.note(
            f"{self._box.name}     {operation.action} {operation.resource}: {result.status.name} {result.rc}"
        )
        if job.owner is None or job.owner.alive:  # Nobody reads the result of an agent whose crm has died.
            self._box.guests.discard(operation.resource)
        self._world.watch.action_ended(self._box, operation, result)
        if operation_changes(operation):
            self._world.moment(Moment.ENDED, self._box)
        if not job.future.done():
            job.future.set_result(result)

    # --- what an operation does

    def _effect(self, job: Job) -> OperationResult:
        """Let an operation have its effect, and return its result."""
        if not job.alive:
            return _result(OcfCode.UNKNOWN_ERROR)
        operation, box, rng = job.operation, self._box, self._dice_for(job.operation)
        name = operation.resource
        failing = self._world.temper.fails(operation.action, rng)
        if not box.storage and operation.action in NEEDS_STORAGE:
            return _result(OcfCode.UNKNOWN_ERROR, reason="no storage")
        if name in box.running and box.started_by.get(name, service_of(operation)) != service_of(operation):
            return self._of_another_service(operation)
        match operation.action:
            case "start":
                box.started_by[name] = service_of(operation)
                lies = bool(self._world.temper.start_lies) and rng.random() < self._world.temper.start_lies
                if not lies and (not failing or rng.random() < 0.3):
                    self._activate(name, STARTED)
            case "stop":
                if not failing:
                    box.stops[name] += box.running.pop(name, None) is not None
                    box.by_hand.discard(name)
            case "promote":
                box.started_by[name] = service_of(operation)
                if not failing:
                    self._activate(name, PROMOTED)
            case "demote":
                if not failing and name in box.running:
                    box.running[name] = STARTED
            case "migrate_to":
                self._migrate(operation, failing)
            case "monitor":
                return self._monitor(name, failing and bool(operation.interval_ms))
            case _:
                pass
        return _result(OcfCode.UNKNOWN_ERROR if failing else OcfCode.OK)

    def _of_another_service(self, operation: Operation) -> OperationResult:
        """Return the result of an operation that cannot see the service of the resource's former definition."""
        self._world.watch.overlooked(self._box, operation)
        return _result(OcfCode.OK if operation.action in ("stop", "notify") else OcfCode.NOT_RUNNING)

    def _activate(self, name: str, role: str) -> None:
        self._box.running[name] = role
        self._box.by_hand.discard(name)
        self._world.watch.active(self._box, name)
        if self._world.configuration.is_promotable(name):
            self._world.set_promotion_score(self._box, name, PROMOTION_SCORE)

    def _migrate(self, operation: Operation, failing: bool) -> None:
        """Migrate a resource live: it stops running here and runs on the target in the same moment."""
        target = self._world.box_named(operation.meta.get("CRM_meta_migrate_target", ""))
        if (
            failing
            or target is None
            or not (target.powered and target.storage)
            or operation.resource not in self._box.running
        ):
            return
        self._box.running.pop(operation.resource)
        target.running[operation.resource] = STARTED  # first, so that a guest inside stays on
        self._world.watch.moved(self._box, operation.resource)
        target.started_by.pop(operation.resource, None)  # The executor there does not know the definition of the start.
        target.guests.add(operation.resource)
        self._world.watch.active(target, operation.resource)

    def _monitor(self, name: str, lying: bool) -> OperationResult:
        if lying:
            return _result(OcfCode.UNKNOWN_ERROR)
        role = self._box.running.get(name)
        rc = {None: OcfCode.NOT_RUNNING, STARTED: OcfCode.OK, PROMOTED: OcfCode.RUNNING_PROMOTED}[role]
        return _result(rc)


def service_of(operation: Operation) -> str:
    """Return which service an operation controls. The agent and the parameter `fixed` decide that."""
    return f"{operation.agent.type} {operation.parameters.get('fixed', '')}"


def operation_changes(operation: Operation) -> bool:
    """Return whether an operation changes what runs."""
    return operation.action in CHANGING


def describe(agent: AgentId) -> str:
    """Return the agent's meta-data."""
    fence = agent.standard == Standard.STONITH
    actions: tuple[str, ...] = _FENCE_ACTIONS if fence else _OCF_ACTIONS
    if agent.type == "Moving":
        actions = (*actions, "migrate_to", "migrate_from")
    texts = {name: f'<action name="{name}" timeout="20s"/>' for name in actions}
    if agent.type == STORAGE:
        del texts["reboot"]
        texts["on"] = '<action name="on" timeout="20s" on_target="1" automatic="1"/>'
    method = '<parameter name="method"><content type="string" default="cycle"/></parameter>'
    more = method if agent.type == "fence_sim" else ""  # With this parameter, the agent counts as a power switch.
    return _DESCRIPTION.format(name=agent.type, more=more, actions="".join(texts.values()))


def _result(rc: OcfCode, status: ExecStatus = ExecStatus.DONE, reason: str = "") -> OperationResult:
    return OperationResult(rc, status, reason)

"""The fencer: makes sure that a node is off, and confirms this only after a device has confirmed it.

Theory of operation. A request for a node becomes a `Job`. Requests for the same node and action share one job, so that
two decisions do not switch a node off twice. A job carries out the rounds of its plan (`fencing.plan`) in order until
one succeeds. The node counts as fenced as soon as every step of the round has succeeded. Further steps, such as
switching the node on again, follow later, and no request waits for them.

Recovery needs only a confirmed "off", and a broken server may never come on again. So if a device is known to switch
power (`fencing.power`) and reboots by `off` and `on`, the fencer gives these orders itself. Any other agent gets
`reboot`. If that fails and the device reports the node as off, an `off` follows. The report alone is not enough: a
broken script also ends with that code. An `on` is due only after the fencing was confirmed (`fencing.pending_on`).

A step is tried as often as its device permits, within its time limit. Any member that may use the device can run its
agent. The best member is the one where the device's resource is running, since the device is reachable from there. The
target itself never runs the agent, unless the agent's metadata require this. Steps wait while their device is busy
(`fencing.jobs`). Devices that have to be asked for their nodes are asked first, and their
lists are reused for a while.

If no device succeeds, the node's own watchdog may be enough. A node that is cut off, and known to have an active
watchdog, resets itself. It counts as fenced when the longest time for this has passed (`messaging.watchdog.core`
derives it).

The fencer never confirms a guess. A request that no device can carry out fails, with the reason for each device. If
`proves` is set, a device's report is compared with other evidence: the state that the device reports for a node that it
has switched off, and the node's heartbeats. A contradiction is a failure. An operator's word (`confirm`) counts like a
device's.

A device that has said "off" about the living target is not used (`fencing.power_reports`). A guest may also have moved
since its host was last asked. So a host that finds its guest off already gets no `on`, and all other ways come first.
A host of libvirt must then also say that the guest has ended there (`fencing.moved_guests`).

This module has no clock, randomness or processes: `now_ms` and `epoch_s` are parameters, and effects are results.
"""

from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Final

from agents.types import SELF_FENCING, ExecStatus, Operation, OperationResult
from fencing import moved_guests, power, sbd
from fencing.devices import STATUS_OFF, STATUS_ON, Device, HostCheck
from fencing.history import HISTORY_LIMIT, History
from fencing.jobs import Call, DeviceCalls, Job
from fencing.known_targets import LIST_VALID_MS, KnownTargets, parse_list
from fencing.pending_on import PendingOn, PendingOns
from fencing.plan import WATCHDOG, Round, divided, may_reset_itself, repeated, rounds_for
from fencing.power_reports import PowerReports, Said, discredited, said_in_words
from fencing.topology import Level, levels_for
from fencing.types import (
    ON_THE_WORD,
    Answer,
    AskHeartbeats,
    AskWatchdog,
    Effect,
    Event,
    FenceAction,
    Outcome,
    Request,
    SetTimer,
)

__all__ = ("HISTORY_LIMIT", "LIST_VALID_MS", "STATUS_OFF", "STATUS_ON", "WATCHDOG", "Fencer", "parse_list")

ASK_TIMEOUT_MS: Final = 20_000
"""Time limit for `list` and `status`, unless the device has its own."""
HOPELESS: Final = frozenset((ExecStatus.NOT_INSTALLED, ExecStatus.NOT_CONNECTED, ExecStatus.NO_SECRETS))
"""Results after which another attempt on the same member would fail, too."""
BY_HAND: Final = "meatware"
"""Agent that waits for a person."""
ENVIRONMENT: Final = {"PCMK_service": "pacemaker-fenced"}
"""Variable that tells the common library of fence agents that the fencer limits the time.

Without it, the library gives up after its own `power_timeout`.
"""


class Fencer:
    """The fencer's core. `node` is the node that it runs on."""

    def __init__(self, node: str) -> None:
        self.watchdog = False
        """Whether nodes may be fenced by their own watchdogs, if no device succeeds."""
        self.proves = False
        """Whether a device's success is checked against heartbeats and its own status."""
        self.trusts_sbd = False
        """Whether SBD's own daemon reads the mailboxes, so that its agents need no proof (`fencing.sbd`)."""
        self.past = History()
        """The fencing history of all members."""
        self.due = PendingOns(self.past)
        """The `on`s that any member still owes."""
        self.reports = PowerReports()
        """What the devices have said about living members."""
        self._node = node
        self._members: tuple[str, ...] = (node,)
        self._met: set[str] = set()
        """Nodes that have been members since this fencer started."""
        self._running: Mapping[str, str] = {}
        self._devices: dict[str, Device] = {}
        self._levels: tuple[Level, ...] = ()
        self._attributes: Mapping[str, Mapping[str, str]] = {}
        self._jobs: dict[tuple[str, FenceAction], Job] = {}
        self._calls = DeviceCalls(self.hands)
        self._last_job = 0
        self._reach = KnownTargets()

    # --- queries -----------------------------------------------------------------------------------------------------

    @property
    def devices(self) -> list[str]:
        return list(self._devices)

    def pending(self) -> list[Event]:
        """Return the requests that this fencer is carrying out, oldest first."""
        return [self._event(job, Outcome.PENDING) for job in self._jobs.values()]

    def history(self, target: str | None = None) -> list[Event]:
        """Return finished requests, oldest first."""
        return self.past.finished(target)

    def can_fence(self, target: str) -> bool | None:
        """Return whether a device can fence the node; None when devices have to be asked first."""
        if levels_for(self._levels, target, self._attributes.get(target, {})):
            return True
        known = [device.knows(target) for device in self._devices.values()]
        return True if True in known else None if None in known else False

    # --- configuration -----------------------------------------------------------------------------------------------

    def configure(
        self,
        devices: Iterable[Device],
        levels: Iterable[Level] = (),
        attributes: Mapping[str, Mapping[str, str]] | None = None,
    ) -> None:
        """Use a new configuration.

        `attributes`: of each node, for topology levels. Current requests keep their plan.
        """
        before = self._devices
        self._devices = {device.id: device for device in devices}
        self._levels = tuple(levels)
        self._attributes = attributes or {}
        self._reach.forget_changed(before, self._devices)
        self.reports.configure(self._devices.values(), self._levels, self._attributes)

    def on_members(self, others: Iterable[str], running: Mapping[str, str]) -> None:
        """Set the other members that can run agents now.

        `running`: the node on which each device's resource is active.
        """
        self._members = (self._node, *(name for name in others if name != self._node))
        self._running = running
        self._met.update(self._members)

    def hands(self, device: Device, target: str, action: str) -> list[str]:
        """Return the members that may run the device's agent for this action, best first."""
        if device.rule(action).name in device.abilities.on_target:
            return [target] if target in self._members else []
        allowed = [name for name in self._members if name not in device.barred]
        if action in (FenceAction.OFF, FenceAction.REBOOT) and len(self._members) > 1:
            allowed = [name for name in allowed if name != target]
        return sorted(allowed, key=lambda name: name != self._running.get(device.id))

    # --- what happens ------------------------------------------------------------------------------------------------

    def request(self, request: Request, now_ms: int, epoch_s: int) -> list[Effect]:
        """Begin to fence a node, or join an equal request. One `Answer` with the token follows, now or later."""
        key = (request.target, request.action)
        job = self._jobs.get(key)
        if job is not None:
            job.tokens.append(request.token)
            return []
        if request.action is FenceAction.ON:
            for other in self._jobs.values():
                other.unfenced |= other.target == request.target
        self._last_job += 1
        job = self._jobs[key] = Job(
            identity=self._last_job,
            target=request.target,
            action=request.action,
            reason=request.reason,
            timeout_ms=request.timeout_ms,
            delay_ms=request.delay_ms,
            chance=request.chance,
            began=epoch_s,
            tokens=[request.token],
            client=request.client,
            asked=request.asked,
        )
        began = self._note(job, Outcome.PENDING, now_ms)
        return [began, *self.reconsider(job.target, now_ms), *self._ask(job, now_ms, epoch_s)]

    def on_result(self, call_id: int, result: OperationResult, now_ms: int, epoch_s: int) -> list[Effect]:
        """Handle the result of a fence agent."""
        call, effects = self._calls.ended(call_id)
        if call.kind == "after" and result.status is not ExecStatus.CANCELLED:
            failure = "" if result.ok else f"{call.device} (on {call.on}): {_why(result)}"
            self.due.on_result(call.target or "", call.reboot, call.device, failure)
        if call.job is not None and not call.job.over:
            effects += self._go_on(call.job, call, result, now_ms, epoch_s)
        return effects + self._calls.use_idle_devices()

    def _go_on(self, job: Job, call: Call, result: OperationResult, now_ms: int, epoch_s: int) -> list[Effect]:
        if call.kind == "ask":
            if again := self._ask_again(call, result, now_ms):
                return again
            effects = self._learn(call, job, result, now_ms)
            job.questions -= 1
            return effects + (self._plan(job, now_ms, epoch_s) if job.questions == 0 else [])
        if call.kind == "proof":
            lies = result.status is ExecStatus.DONE and result.rc == STATUS_ON
            doubt = f"{call.device} says that {job.target} is off, and then that it is on" if lies else ""
            return self._proved(job, doubt, now_ms, epoch_s)
        if call.kind == "why":
            return self._proved(job, self._doubt_about_guest(job, call, result, now_ms), now_ms, epoch_s)
        if call.kind == "look":
            assert job.rounds is not None and job.current is not None
            device = self._devices.get(call.device)
            if result.status is ExecStatus.DONE and result.rc == STATUS_OFF and device is not None:
                job.rounds.appendleft(divided(job.current, on_again=device.switches_on_again))
            return self._begin_round(job, now_ms, epoch_s)
        return self._step_ended(job, call, result, now_ms, epoch_s)

    def on_timer(self, name: str, now_ms: int, epoch_s: int) -> list[Effect]:
        """Continue the request that has waited for this timer."""
        for job in list(self._jobs.values()):
            if _timer(job) == name and not job.over:
                if job.resets_itself:
                    text = f"{job.target} has reset itself: its watchdog has not been fed since it was lost"
                    return self._finish(job, True, WATCHDOG, text, now_ms, epoch_s)
                return self._step(job, now_ms, epoch_s)
        return []

    def on_watchdog(self, identity: int, wait_ms: int, why_not: str, now_ms: int, epoch_s: int) -> list[Effect]:
        """Handle the answer to `AskWatchdog`. The target's watchdog resets it within `wait_ms` from now.

        `wait_ms` 0: the reset is not certain, for the reason `why_not`.
        """
        job = self._job(identity)
        if job is None:
            return []
        if wait_ms <= 0:
            if why_not:
                job.errors.append(f"{WATCHDOG}: {why_not}")
            return self._begin_round(job, now_ms, epoch_s)
        job.resets_itself = True
        return [SetTimer(_timer(job), now_ms + wait_ms)]

    def on_heartbeats(self, identity: int, contradiction: str, now_ms: int, epoch_s: int) -> list[Effect]:
        """Handle the answer to `AskHeartbeats`, which checks that a fenced target sends no heartbeats.

        `contradiction`: the sign that the target is still running; "" if there is none.
        """
        job = self._job(identity)
        return [] if job is None else self._proved(job, contradiction, now_ms, epoch_s)

    def watchdog_void(self, target: str, why: str, now_ms: int, epoch_s: int) -> list[Effect]:
        """Stop waiting for a reset by the watchdog, since the target was heard again before its time had passed."""
        effects: list[Effect] = []
        for job in [job for job in self._jobs.values() if job.target == target and job.resets_itself]:
            job.resets_itself = False
            job.errors.append(f"{WATCHDOG}: {why}")
            effects += self._begin_round(job, now_ms, epoch_s)
        return effects

    def outlived(self, target: str, now_ms: int, epoch_s: int) -> list[Effect]:
        """End the cluster's requests for a target that has rejoined.

        Otherwise a slow device could still fence a healthy node.
        """
        effects: list[Effect] = []
        text = f"{target} is back"
        for job in [job for job in self._jobs.values() if job.target == target and not job.asked]:
            if job.action is not FenceAction.ON:
                effects += [*self._calls.stop(job), *self._finish(job, False, "", text, now_ms, epoch_s)]
        return effects

    def confirm(self, target: str, who: str, now_ms: int, epoch_s: int) -> list[Effect]:
        """Accept an operator's word that the node is off. It ends every request to fence it."""
        effects: list[Effect] = []
        text = f"{target} {ON_THE_WORD} {who}"
        jobs = [job for job in self._jobs.values() if job.target == target and job.action is not FenceAction.ON]
        for job in jobs:
            effects += [*self._calls.stop(job), *self._finish(job, True, "", text, now_ms, epoch_s)]
        if not jobs:
            self._last_job += 1
            job = Job(
                self._last_job, target, FenceAction.OFF, "confirmed by hand", 0, 0, 0.0, epoch_s, [], who, asked=True
            )
            effects.append(self._note(job, Outcome.DONE, now_ms, "", text, epoch_s))
        return effects + self.reconsider(target, now_ms)

    def _job(self, identity: int) -> Job | None:
        return next((job for job in self._jobs.values() if job.identity == identity and not job.over), None)

    # --- the `on` after a reboot -------------------------------------------------------------------------------------

    def switches_on(self, target: str) -> bool:
        """Return whether an `on` of this fencer for the node waits or runs."""
        return bool(self._calls.later_steps(target))

    def switch_on(self, target: str, now_ms: int, first: Mapping[str, str] | None = None) -> list[Effect]:
        """Send the `on`s that are due for a node. After a failure, the next member runs the agent.

        `first`: by device, the member that is known to reach it.
        """
        record = self.due.of(target)
        if record is None or self.due.is_held(target) or not record.is_repeated(now_ms):
            return []
        effects: list[Effect] = []
        for name in sorted(record.limits_ms.keys() - self._calls.later_steps(target)):
            device = self._devices.get(name)
            if device is None or not device.switches_on_again:
                self.due.on_result(target, record.key, name, f"{name} was stopped, removed or changed")
                continue
            hands = [each for each in self.hands(device, target, FenceAction.ON) if each != target or record.back]
            if not hands:
                self.due.on_result(target, record.key, name, _nobody(device, target, FenceAction.ON))
                continue
            turn = record.failures // len(record.limits_ms)
            on = first[name] if first and first.get(name) in hands else hands[turn % len(hands)]
            call = Call(name, "after", FenceAction.ON, None, target, on, reboot=record.key)
            effects += self._call(call, device, record.limits_ms[name])
        return effects

    def keep_off(self, target: str, now_ms: int) -> list[Effect]:
        """Send no `on` for the last or the current reboot of a node, because somebody asks for it to be off."""
        if (job := self._jobs.get((target, FenceAction.REBOOT))) is not None:
            job.stays_off = True
        self.due.end(target)
        return self.reconsider(target, now_ms)

    def reconsider(self, target: str, now_ms: int) -> list[Effect]:
        """End this fencer's `on`s for a node if they are no longer wanted. Call this after any news about the node."""
        self.due.consult_history(target)
        if self.due.is_held(target):
            return self._calls.stop_later_steps(target)
        record = self.due.of(target)
        if record is not None and not record.is_repeated(now_ms):
            self._calls.drop_waiting_steps(target)
        return []

    def _owe(self, job: Job, now_ms: int) -> None:
        """Record the `on`s of a confirmed reboot. Each has the time limit of its `off`, unless it has its own."""
        assert job.current is not None
        devices = [self._devices[step.device] for step in job.current.after if step.device in self._devices]
        if job.stays_off or not devices:
            return
        limits_ms = {
            device.id: device.rule(FenceAction.ON).timeout_ms
            or device.timeout_ms(_limited_as(job, FenceAction.OFF), job.timeout_ms)
            for device in devices
        }
        key, witnesses = self._event(job, Outcome.DONE).key, frozenset(self._members) - {job.target}
        self.due.take(PendingOn(job.target, key, now_ms, limits_ms, witnesses, several=len(devices) > 1))

    # --- who can? ----------------------------------------------------------------------------------------------------

    def _ask(self, job: Job, now_ms: int, epoch_s: int) -> list[Effect]:
        """Ask devices whether they can fence the target, unless a topology names the devices."""
        effects: list[Effect] = []
        unfencing = job.action is FenceAction.ON and any(device.unfences for device in self._devices.values())
        for device in () if self._levels_of(job) and not unfencing else self._devices.values():
            if device.agent.type == SELF_FENCING:
                continue
            # The device's list may be older than the target.
            if device.knows(job.target) is None and not self._reach.lists(device, job.target, now_ms):
                effects += self._question(job, device, device.check is HostCheck.DYNAMIC_LIST, 0, now_ms)
        return effects if job.questions else self._plan(job, now_ms, epoch_s)

    def _question(self, job: Job, device: Device, listing: bool, nth: int, now_ms: int) -> list[Effect]:
        """Ask a device for its list of nodes (`listing`), or for the target's status.

        The `nth` permitted member runs the agent. Return nothing if there is no such member.
        """
        action, target = ("list", None) if listing else ("status", job.target)
        hands = self.hands(device, job.target, action)
        if nth >= len(hands):
            return []
        job.questions += 1
        limit_ms = _asking_ms(device, action)
        return self._call(
            Call(device.id, "ask", action, job, target, hands[nth], nth, 1, now_ms + limit_ms), device, limit_ms
        )

    def _ask_again(self, call: Call, result: OperationResult, now_ms: int) -> list[Effect]:
        """Repeat a failed question on the same member, since some devices refuse a second session."""
        device = self._devices.get(call.device)
        answered = result.ok or (call.action == "status" and result.rc == STATUS_OFF)
        if answered or device is None or result.status in HOPELESS or now_ms >= call.until_ms:
            return []
        if call.tries >= device.rule(call.action).retries or call.on not in self._members:
            return []
        return self._call(replace(call, tries=call.tries + 1), device, call.until_ms - now_ms)

    def _levels_of(self, job: Job) -> list[tuple[str, ...]]:
        return levels_for(self._levels, job.target, self._attributes.get(job.target, {}))

    def _learn(self, call: Call, job: Job, result: OperationResult, now_ms: int) -> list[Effect]:
        """Handle the answer to a question.

        If a device gives no answer, another member asks it. After the last member, its previous list is used again, or
        the device is asked about the target.
        """
        device = self._devices.get(call.device)
        if device is None:
            return []
        if call.action == "status":
            if result.rc not in (STATUS_ON, STATUS_OFF):
                return self._question(job, device, False, call.nth + 1, now_ms)
            self._reach.learn_status(call.device, job.target)
            return []
        only = device.fixed_plug if device.always_same else ""
        if result.ok and self._reach.learn_list(call.device, result.stdout, now_ms, only):
            return []
        further = self._question(job, device, True, call.nth + 1, now_ms)
        if further:
            return further
        why = "its list is empty" if result.ok else _why(result)
        job.errors.append(f"{call.device} cannot say whom it can fence: {why}")
        if self._reach.renew(device.id, now_ms):
            return []
        asks = "status" in device.abilities.actions and not device.always_same
        return self._question(job, device, False, 0, now_ms) if asks else []

    # --- in which order? ---------------------------------------------------------------------------------------------

    def _plan(self, job: Job, now_ms: int, epoch_s: int) -> list[Effect]:
        """Plan the rounds of a job, and begin the first."""
        rounds, problems = rounds_for(
            job.action,
            self._devices,
            self._levels_of(job),
            lambda device: self._reach.able(device, job.target, now_ms),
            job.target,
        )
        job.errors += problems
        rounds = [each for each in rounds if self._is_credible(job, each)]
        job.rounds = deque(repeated([each for each in rounds if each.steps], lambda name: self._width(name, job)))
        return self._begin_round(job, now_ms, epoch_s)

    def _discredited(self, job: Job, round_: Round) -> list[str]:
        devices = [self._devices[step.device] for step in round_.steps if step.device in self._devices]
        return discredited(devices, [each.id for each in devices if self.reports.said(each.id, job.target) is Said.OFF])

    def _is_credible(self, job: Job, round_: Round) -> bool:
        """Return whether a round may be tried. Note the reason if it may not.

        A guest may have returned to its host. An `off` does no harm there, and its answer tells.
        """
        names = self._discredited(job, round_)
        hosts = [self._devices[name] for name in names if self._devices[name].sees_one_host]
        divides = job.target != self._node and all(
            each.can_divide_reboot and each.switches_on_again and each.reboot_method == power.ON_OFF for each in hosts
        )
        only_off = all(
            step.action is FenceAction.OFF or (step.action is FenceAction.REBOOT and divides) for step in round_.steps
        )
        if not names or (len(hosts) == len(names) and only_off):
            return True
        job.errors += (said_in_words(name, job.target, Said.OFF) for name in names)
        return False

    def _width(self, device: str, job: Job) -> int:
        return len(self.hands(self._devices[device], job.target, job.action))

    def _begin_round(self, job: Job, now_ms: int, epoch_s: int) -> list[Effect]:
        assert job.rounds is not None
        self_fencing = (
            self.watchdog and job.action is not FenceAction.ON and may_reset_itself(self._devices.values(), job.target)
        )
        if not job.rounds and self_fencing and not job.watchdog:
            job.watchdog = True
            return [AskWatchdog(job.identity, job.target)]
        if not job.rounds and job.last_resort is not None:
            (job.current, job.by), job.last_resort = job.last_resort, None
            job.found_off = {step.device for step in job.current.steps}
            return self._prove(job, now_ms, epoch_s)
        if not job.rounds:
            reason = "; ".join(dict.fromkeys(job.errors))
            if not self._devices:
                reason = "; ".join(["there are no fence devices", *job.errors])
            elif not reason:
                reason = "none of the fence devices is for it"
            return self._finish(job, False, "", f"no device can fence {job.target}: {reason}", now_ms, epoch_s)
        job.current = job.rounds.popleft()
        switch = self._rebooting_switch(job)
        if switch is not None and switch.switches_on_again and switch.reboot_method == power.ON_OFF:
            job.current = divided(job.current)
        job.position, job.tries, job.step_deadline_ms = 0, 0, 0
        job.unfenced = (job.target, FenceAction.ON) in self._jobs and job.action is not FenceAction.ON
        job.overtaken = False
        job.by.clear()
        job.found_off.clear()
        if not job.delayed:
            job.delayed = True
            first = self._devices.get(job.current.steps[0].device)
            delay = job.delay_ms
            if first is not None and job.action is not FenceAction.ON and delay >= 0:
                delay += first.delay_ms(job.target, job.chance)
            if delay > 0:
                return [SetTimer(_timer(job), now_ms + delay)]
        return self._step(job, now_ms, epoch_s)

    def _rebooting_switch(self, job: Job) -> Device | None:
        """Return the device of the current round, if `off` could take the place of its `reboot`."""
        assert job.current is not None
        step = job.current.steps[0]
        device = self._devices.get(step.device)
        # A fencer that switches its own node off cannot switch it on again.
        possible = step.action is FenceAction.REBOOT and job.target != self._node
        return device if possible and device is not None and device.can_divide_reboot else None

    # --- doing it ----------------------------------------------------------------------------------------------------

    def _step(self, job: Job, now_ms: int, epoch_s: int) -> list[Effect]:
        assert job.current is not None
        step = job.current.steps[job.position]
        device = self._devices.get(step.device)
        if device is None:
            job.errors.append(f"{step.device} was removed")
            return self._begin_round(job, now_ms, epoch_s)
        hands = self.hands(device, job.target, step.action)
        if not hands:
            job.errors.append(_nobody(device, job.target, step.action))
            return self._begin_round(job, now_ms, epoch_s)
        if len(job.current.steps) == 1:
            on = hands[min(job.current.nth, len(hands) - 1)]
        elif untried := [name for name in hands if (job.current.name, device.id, name) not in job.failed]:
            on = untried[0]
        else:
            return self._begin_round(job, now_ms, epoch_s)
        timeout = device.timeout_ms(_limited_as(job, step.action), job.timeout_ms)
        if job.tries == 0:
            job.step_deadline_ms = now_ms + timeout
        job.tries += 1
        call = Call(device.id, "step", step.action, job, job.target, on)
        told: list[Effect] = []
        if device.agent.type == BY_HAND and job.tries == 1:
            text = (
                f"waiting for a person: make sure that {job.target} is off, then run: crm node clearstate {job.target}"
            )
            told.append(self._note(job, Outcome.PENDING, now_ms, device.id, text))
        return told + self._call(call, device, max(1, job.step_deadline_ms - now_ms))

    def _step_ended(self, job: Job, call: Call, result: OperationResult, now_ms: int, epoch_s: int) -> list[Effect]:
        assert job.current is not None
        if result.ok:
            job.by.append(call.on)
            if self._has_found_off(job, call, result):
                job.found_off.add(call.device)
            job.position, job.tries = job.position + 1, 0
            if job.position < len(job.current.steps):
                return self._step(job, now_ms, epoch_s)
            return self._round_ended(job, now_ms, epoch_s)
        device = self._devices.get(call.device)
        tries = device.rule(_limited_as(job, call.action)).retries if device is not None else 1
        if job.tries < tries and now_ms < job.step_deadline_ms and result.status not in HOPELESS:
            return self._step(job, now_ms, epoch_s)
        job.failed.add((job.current.name, call.device, call.on))
        by = "" if call.on == self._node else f" (on {call.on})"
        job.errors.append(f"{call.device}{by} could not switch {job.target} {_word(call.action)}: {_why(result)}")
        if (switch := self._rebooting_switch(job)) is not None and result.status not in HOPELESS:
            look = Call(switch.id, "look", "status", job, job.target, call.on)
            return self._call(look, switch, _asking_ms(switch, "status"))
        return self._begin_round(job, now_ms, epoch_s)

    def _has_found_off(self, job: Job, call: Call, result: OperationResult) -> bool:
        """Return whether a host has reported success without ending its guest."""
        device = self._devices.get(call.device)
        if device is None or not device.sees_one_host:
            return False
        if FenceAction.OFF not in (call.action, device.rule(call.action).name):
            return False
        if self.reports.said(device.id, job.target) is Said.OFF:
            return power.SWITCHED_OFF not in result.stdout
        return power.WAS_OFF in result.stdout

    def _round_ended(self, job: Job, now_ms: int, epoch_s: int) -> list[Effect]:
        """Go on after all devices of a round have reported success. A guest that was off may run on another host."""
        assert job.current is not None and job.rounds is not None
        # An `on` could start a second copy of the guest.
        after = tuple(step for step in job.current.after if step.device not in job.found_off)
        ended = job.current = replace(job.current, after=after)
        devices = [self._devices[step.device] for step in ended.steps if step.device in self._devices]
        if not job.found_off or any(each.fences and each.id not in job.found_off for each in devices):
            return self._prove(job, now_ms, epoch_s)
        job.rounds = deque(each for each in job.rounds if each.name != ended.name)
        if names := self._discredited(job, ended):
            job.errors += (said_in_words(name, job.target, Said.OFF) for name in names)
        else:
            job.last_resort = job.last_resort or (ended, list(job.by))
            job.rounds = deque(each for each in job.rounds if not self._needs_a_person(each))
        return self._begin_round(job, now_ms, epoch_s)

    def _needs_a_person(self, round_: Round) -> bool:
        devices = (self._devices.get(step.device) for step in round_.steps)
        return any(device is not None and device.agent.type == BY_HAND for device in devices)

    def _prove(self, job: Job, now_ms: int, epoch_s: int) -> list[Effect]:
        """Check whether the target is really off, after all devices of the round have reported success."""
        assert job.current is not None
        if not self.proves or job.action is FenceAction.ON:
            return self._succeed(job, now_ms, epoch_s)
        job.doubts.clear()
        job.proofs = 1
        effects: list[Effect] = []
        silent = False
        for step, on in zip(job.current.steps, job.by, strict=True):
            device = self._devices.get(step.device)
            if device is None:
                continue
            silent |= device.ends_life
            # After a reboot, the node may be on again.
            if device.tells_state and device.rule(step.action).name == FenceAction.OFF:
                hands = self.hands(device, job.target, "status")
                there = on if on in hands else next(iter(hands), None)
                if there is None:
                    continue
                job.proofs += 1
                call = Call(
                    device.id, "why" if self._is_only_host(job, device) else "proof", "status", job, job.target, there
                )
                effects += self._call(call, device, _asking_ms(device, "status"))
        if silent:
            return [*effects, AskHeartbeats(job.identity, job.target)]
        return effects + self._proved(job, "", now_ms, epoch_s)

    def _is_only_host(self, job: Job, device: Device) -> bool:
        """Return whether the round rests on one host of libvirt. Among several, one may well have lost the guest."""
        assert job.current is not None
        others = (self._devices.get(step.device) for step in job.current.steps if step.device != device.id)
        return device.agent.type == moved_guests.AGENT and not any(each and each.fences for each in others)

    def _doubt_about_guest(self, job: Job, call: Call, result: OperationResult, now_ms: int) -> str:
        """Return why a host's reason for its "off" confirms no fencing; "" if it does."""
        answer = result.rc if result.status is ExecStatus.DONE else None
        found_off = call.device in job.found_off
        if answer == STATUS_ON:
            if found_off:  # libvirt forgets the reason when it restarts.
                self.reports.on_moved(call.device, job.target, now_ms)
            return f"{call.device} says that {job.target} has moved to another host, or still runs"
        # A transient guest vanishes when it is switched off, so an error is normal then.
        if answer == STATUS_OFF or not found_off:
            return ""
        return f"{call.device} found nothing to switch off, and its host does not confirm that {job.target} has ended"

    def _proved(self, job: Job, contradiction: str, now_ms: int, epoch_s: int) -> list[Effect]:
        job.doubts += [contradiction] if contradiction else []
        job.proofs -= 1
        if job.proofs:
            return []
        if not job.doubts:
            return self._succeed(job, now_ms, epoch_s)
        job.errors += job.doubts
        return self._begin_round(job, now_ms, epoch_s)

    def _succeed(self, job: Job, now_ms: int, epoch_s: int) -> list[Effect]:
        assert job.current is not None
        if job.unfenced and not self._ended_incarnation(job):
            job.errors.append(f"{job.target} was being unfenced at the same time")
            return self._begin_round(job, now_ms, epoch_s)
        if job.action is FenceAction.ON:
            for other in self._jobs.values():
                other.overtaken = True
        elif job.overtaken and job.rounds is not None and self._cuts_off_only(job.current):
            # The target may have cut this side off in between. The side that unfences last must also fence last.
            job.rounds.appendleft(job.current)
            return self._begin_round(job, now_ms, epoch_s)
        names = ", ".join(dict.fromkeys(step.device for step in job.current.steps))
        done = "unfenced" if job.action is FenceAction.ON else "fenced"
        effects = self._finish(job, True, names, f"{job.target} was {done} by {names}", now_ms, epoch_s)
        if job.action is FenceAction.ON:
            return effects
        self._owe(job, now_ms)
        ran_on = {step.device: on for step, on in zip(job.current.steps, job.by, strict=True)}
        return effects + self.switch_on(job.target, now_ms, ran_on)

    def _cuts_off_only(self, round_: Round) -> bool:
        devices = (self._devices.get(step.device) for step in round_.steps)
        return all(device is not None and device.unfences for device in devices)

    def _finish(self, job: Job, confirmed: bool, device: str, text: str, now_ms: int, epoch_s: int) -> list[Effect]:
        job.over = True
        self._jobs.pop((job.target, job.action), None)
        event = self._note(job, Outcome.DONE if confirmed else Outcome.FAILED, now_ms, device, text, epoch_s)
        return [event, *(Answer(token, job.target, confirmed, text, fenced_by(event)) for token in job.tokens)]

    # --- agents ------------------------------------------------------------------------------------------------------

    def _call(self, call: Call, device: Device, timeout_ms: int) -> list[Effect]:
        rule = device.rule(call.action)
        options = device.options(call.action, call.target)
        if call.kind == "why":
            assert call.job is not None
            options = moved_guests.asking_why(options, destroyed=call.device not in call.job.found_off)
        operation = Operation(
            agent=device.agent,
            action=rule.name,
            resource=device.id,
            parameters=options,
            timeout_ms=timeout_ms,
            environment=ENVIRONMENT,
            node=call.on,
        )
        if not self.trusts_sbd:
            operation = sbd.proven(operation, call.target in self._met)
        return self._calls.add(call, operation, device)

    def _note(self, job: Job, outcome: Outcome, now_ms: int, device: str = "", text: str = "", ended: int = 0) -> Event:
        event = self._event(job, outcome, device, text, ended)
        self.past.note(event, now_ms)
        self.due.consult_history(job.target)
        return event

    def _event(self, job: Job, outcome: Outcome, device: str = "", text: str = "", ended: int = 0) -> Event:
        return Event(
            identity=job.identity,
            target=job.target,
            action=job.action,
            reason=job.reason,
            outcome=outcome,
            device=device,
            text=text,
            began=job.began,
            ended=ended,
            origin=self._node,
            by=", ".join(dict.fromkeys(job.by)),
            client=job.client,
            asked=job.asked,
            final=outcome is Outcome.DONE and self._ended_incarnation(job),
        )

    def _ended_incarnation(self, job: Job) -> bool:
        """Return whether a success of the job means that the target was reset, and not only cut off from something."""
        if job.resets_itself:
            return True
        devices = [self._devices.get(step.device) for step in job.current.steps] if job.current is not None else []
        return any(device is not None and device.ends_life for device in devices)


def _limited_as(job: Job, action: str) -> str:
    """Return the action whose time limit and attempts apply. `pcmk_reboot_timeout` also holds for a divided reboot."""
    return FenceAction.REBOOT if job.current is not None and job.current.divided else action


def _asking_ms(device: Device, action: str) -> int:
    return device.rule(action).timeout_ms or ASK_TIMEOUT_MS


def _word(action: str) -> str:
    return {"reboot": "off and on (reboot)"}.get(action, action)


def _nobody(device: Device, target: str, action: str) -> str:
    if device.rule(action).name in device.abilities.on_target:
        return f"{device.id} acts ({action}) on {target} itself only, which is offline"
    return f"{device.id} may be used by no online member other than {target} itself"


def _why(result: OperationResult) -> str:
    return result.exit_reason or f"the agent ended with {result.rc}"


def _timer(job: Job) -> str:
    return f"fence-{job.identity}"


def fenced_by(event: Event) -> str:
    """Return the devices that have fenced the target; "" for a watchdog, a person, an unfencing or a failure."""
    fenced = event.outcome == Outcome.DONE and event.action != FenceAction.ON
    return event.device if fenced and event.device != WATCHDOG else ""

"""The fencer's work in progress: its jobs, and the fence agents that run or wait for them. No I/O.

A device handles as many calls at a time as it permits, usually one. Further calls wait in the order of their arrival.
Only the `on` after a reboot yields to others, because it hangs if the server is broken. It waits until the device has
nothing else to do. If it is running already, it is interrupted. `fencing.pending_on` has it repeated later.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from agents.types import Operation
from fencing.devices import Device
from fencing.plan import Round
from fencing.types import (
    Effect,
    FenceAction,
    InvariantBroken,
    RunDevice,
    StopDevice,
)


@dataclass(slots=True)
class Job:
    """The state of one action on one target. All equal requests share it; `tokens` lists them."""

    identity: int
    target: str
    action: FenceAction
    reason: str
    timeout_ms: int
    delay_ms: int
    chance: float
    began: int
    tokens: list[int]
    client: str = ""
    asked: bool = False
    questions: int = 0
    rounds: deque[Round] | None = None
    current: Round | None = None
    position: int = 0
    tries: int = 0
    step_deadline_ms: int = 0
    delayed: bool = False
    errors: list[str] = field(default_factory=list)
    over: bool = False
    answer: str = ""
    watchdog: bool = False
    resets_itself: bool = False
    proofs: int = 0
    """Number of answers still awaited about whether the target is really off."""
    doubts: list[str] = field(default_factory=list)
    by: list[str] = field(default_factory=list)
    """Members on which the agents of this round ran."""
    failed: set[tuple[str, str, str]] = field(default_factory=set)
    """Names of the rounds, devices and members of the steps that have failed."""
    unfenced: bool = False
    """Whether a request to unfence the target has begun since this round began."""
    overtaken: bool = False
    """Whether any node was unfenced since this round began."""
    found_off: set[str] = field(default_factory=set)
    """The devices of this round that see one host, and have found nothing to switch off there."""
    last_resort: tuple[Round, list[str]] | None = None
    """A round that has found the target off on its hosts, with `by`. It counts if no other way succeeds."""
    stays_off: bool = False
    """Whether somebody has asked for the target to be off during this reboot."""


@dataclass(frozen=True, slots=True)
class Call:
    """An agent that is running or waiting.

    `kind`: a step of a job (`step`), a question for a job (`ask`), a check at its end (`proof`; `why` asks
    a host why its guest is off), a check after a failed reboot (`look`), or a later step (`after`).

    `on`: the member that runs it. For a question, `nth` is the number of members that were asked before,
    `tries` the number of attempts on this one, and `until_ms` the end of the time for attempts.
    `reboot`: for a later step, the key of its reboot in the history.
    """

    device: str
    kind: str
    action: str
    job: Job | None
    target: str | None
    on: str
    nth: int = 0
    tries: int = 1
    until_ms: int = 0
    reboot: tuple[str, int, int] = ("", 0, 0)


class DeviceCalls:
    """The running and waiting calls of all devices. `hands` returns the members that may run an agent, best first."""

    def __init__(self, hands: Callable[[Device, str, str], list[str]]) -> None:
        self._hands = hands
        self._waiting: dict[str, deque[tuple[Call, Operation, Device]]] = {}
        self._busy: dict[str, int] = {}
        self._calls: dict[int, Call] = {}
        self._last_call = 0
        self._later: list[tuple[Call, Operation, Device]] = []
        """Calls of the kind `after` that wait."""
        self._yielding: dict[int, Call] = {}
        """Those that run, and were not told to stop."""

    def add(self, call: Call, operation: Operation, device: Device) -> list[Effect]:
        """Run a call, or let it wait until its device is free."""
        if call.kind == "after":
            self._later.append((call, operation, device))
            return self.use_idle_devices()
        if self._is_free(device):
            return self._run(call, operation)
        self._waiting.setdefault(device.id, deque()).append((call, operation, device))
        return self._interrupt(lambda each: each.device == device.id)

    def use_idle_devices(self) -> list[Effect]:
        """Run the later steps whose devices have nothing else to do."""
        effects: list[Effect] = []
        for entry in list(self._later):
            call, _, device = entry
            if self._is_free(device):
                self._later.remove(entry)
                effects += self._run(*self._placed(*entry))
                self._yielding[self._last_call] = call
        return effects

    def later_steps(self, target: str) -> set[str]:
        """Return the devices on which a later step for the target waits or runs."""
        calls = (*self._calls.values(), *(call for call, _, _ in self._later))
        return {call.device for call in calls if call.kind == "after" and call.target == target}

    def drop_waiting_steps(self, target: str) -> None:
        """Drop the later steps for the target that have not begun."""
        self._later = [each for each in self._later if each[0].target != target]

    def stop_later_steps(self, target: str) -> list[Effect]:
        """End the later steps for the target, whether they wait or run."""
        self.drop_waiting_steps(target)
        return self._interrupt(lambda each: each.target == target)

    def _is_free(self, device: Device) -> bool:
        return not 0 <= device.limit <= self._busy.get(device.id, 0)

    def _interrupt(self, chosen: Callable[[Call], bool]) -> list[Effect]:
        stopped = [call_id for call_id, call in self._yielding.items() if chosen(call)]
        for call_id in stopped:
            del self._yielding[call_id]
        return [StopDevice(call_id) for call_id in stopped]

    def ended(self, call_id: int) -> tuple[Call, list[Effect]]:
        """Return the call whose agent has ended, and the effects that start the next call of its device."""
        call = self._calls.pop(call_id, None)
        if call is None:
            raise InvariantBroken(f"result for fencing call {call_id}, which is not running")
        self._busy[call.device] -= 1
        self._yielding.pop(call_id, None)
        return call, self._release(call.device)

    def stop(self, job: Job) -> list[Effect]:
        """End the agents of a job, so that their devices are free again."""
        return [StopDevice(call_id) for call_id, call in self._calls.items() if call.job is job and call.kind == "step"]

    def _run(self, call: Call, operation: Operation) -> list[Effect]:
        self._busy[call.device] = self._busy.get(call.device, 0) + 1
        self._last_call += 1
        self._calls[self._last_call] = call
        return [RunDevice(self._last_call, call.device, operation, call.on, call.target or "", call.kind == "after")]

    def _release(self, device: str) -> list[Effect]:
        """Run the next call that waits for a device, unless its request has ended."""
        waiting = self._waiting.get(device)
        while waiting:
            call, operation, owner = waiting.popleft()
            if call.job is None or not call.job.over:
                return self._run(*self._placed(call, operation, owner))
        return []

    def _placed(self, call: Call, operation: Operation, device: Device) -> tuple[Call, Operation]:
        """Return a waiting call, with the member that will run its agent.

        If the planned member has left in the meantime, choose another one.
        """
        target = call.target or (call.job.target if call.job is not None else "")
        hands = self._hands(device, target, call.action)
        if not hands or call.on in hands:
            return call, operation
        return replace(call, on=hands[0]), replace(operation, node=hands[0])

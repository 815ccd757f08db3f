"""The input and the effects of the fencer. Effects are carried out in the given order. Times are in milliseconds."""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from agents.types import Operation

ON_THE_WORD: Final = "is off on the word of"
"""Part of the text of a request that a person's confirmation has ended."""


class FenceAction(StrEnum):
    ON = "on"
    OFF = "off"
    REBOOT = "reboot"


class Outcome(StrEnum):
    """State of a fencing request."""

    PENDING = "pending"
    DONE = "done"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Request:
    """A request to fence a node. `token` identifies it in the answer. Several requests may be for the same node.

    `timeout_ms` is the time limit for one action of a device without its own; 0 means the default, or the advice of the
    agent's author. `delay_ms` is added to the devices' delays; a negative value removes these too. `chance`, a new
    random number from 0 up to 1, determines random delays. `client`: the requester, for the history.
    """

    token: int
    target: str
    action: FenceAction
    reason: str = ""
    timeout_ms: int = 60_000
    delay_ms: int = 0
    chance: float = 0.0
    client: str = ""
    asked: bool = False
    """Whether an operator requested this, and not the cluster."""


@dataclass(frozen=True, slots=True)
class RunDevice:
    """Run a fence agent on the node `on`. Its result returns through `on_result` with this call id.

    `due`: this is the `on` after a reboot, whatever name the agent has for it.
    """

    call_id: int
    device: str
    operation: Operation
    on: str = ""
    target: str = ""
    due: bool = False


@dataclass(frozen=True, slots=True)
class StopDevice:
    """End the agent of this call, since its result is no longer needed. The result still arrives."""

    call_id: int


@dataclass(frozen=True, slots=True)
class Answer:
    """Result of a request.

    The node's resources may start elsewhere only if `confirmed` is true. `text` is for people.
    """

    token: int
    target: str
    confirmed: bool
    text: str
    devices: str = ""
    """The devices that have fenced the node, if any."""


@dataclass(frozen=True, slots=True)
class AskWatchdog:
    """Ask whether the target's own watchdog resets it, since no device has succeeded.

    The answer returns through `on_watchdog` with this job.
    """

    job: int
    target: str


@dataclass(frozen=True, slots=True)
class AskHeartbeats:
    """Ask whether the target is silent, since a device reports that it is off.

    The answer returns through `on_heartbeats` with this job.
    """

    job: int
    target: str


@dataclass(frozen=True, slots=True)
class SetTimer:
    """Call `on_timer` with this name at `at_ms` (monotonic)."""

    name: str
    at_ms: int


@dataclass(frozen=True, slots=True)
class Event:
    """An entry of the fencing history, at its beginning or its end. Times are seconds of the wall clock.

    - `origin`: the node whose fencer handled the request; with `began` and `identity` it identifies the entry in the
      whole cluster
    - `by`: the node where the device's agent ran
    - `life`: the incarnation of the target that was ended (0: unknown)
    - `alive`: whether the target was part of the cluster until then
    - `final`: whether a device has ended that incarnation, so that the target can only return with a newer one; a node
      that was only cut off from its storage returns with the same one
    """

    identity: int
    target: str
    action: FenceAction
    reason: str
    outcome: Outcome
    device: str
    text: str
    began: int
    ended: int = 0
    origin: str = ""
    by: str = ""
    client: str = ""
    asked: bool = False
    life: int = 0
    alive: bool = False
    final: bool = False

    @property
    def key(self) -> tuple[str, int, int]:
        return self.origin, self.began, self.identity


Effect = RunDevice | StopDevice | AskWatchdog | AskHeartbeats | Answer | SetTimer | Event


class InvariantBroken(AssertionError):
    """Raised when the fencer breaks one of its own rules, which is a bug in Vigil."""

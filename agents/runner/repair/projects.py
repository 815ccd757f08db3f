"""Does the work of Docker's restart policies for a protected Compose project. It has no I/O.

Theory of operation. `containers` has to guess what a unit's containers are for. Here the project's files say it, so a
restart of the daemon forgets nothing. Each policy means what it means in Docker: an end with success is no crash, a job
is done, and what a person has stopped stays down.

Docker never gives up on a node. The cluster does, but only for a service that a published port depends on. The trouble
of any other one is a finding, because a failed project restarts its database. So is all trouble of a project that has
neighbours, which would restart with it. If Docker keeps refusing a start, a trial tells whether the node is at fault.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from agents.runner.containers.duties import LASTING, Duty
from agents.runner.containers.engine import Container
from agents.runner.containers.excuses import Excuse
from agents.runner.repair.containers import PAUSED_S, REPLACE_S, RESTART_S
from agents.runner.systemd.watch import MAX_CRASHES, WINDOW_S

BACKOFF_S: Final = 60
"""Docker's longest wait before another start."""
STEADY_S: Final = 10
"""After a run of this length, Docker starts a container again at once."""
WAITING_S: Final = 600
"""During an update, Compose starts a new container only when those that it depends on are ready."""
JOB_S: Final = 600
"""A container that has run for longer was hardly a job, so its end is a finding if the clients need it."""


@dataclass(slots=True)
class Outcome:
    """`troubles`: a sentence for each container or service that does not do its duty."""

    fault: str = ""
    to_start: list[Container] = field(default_factory=list)
    is_in_doubt: bool = False
    troubles: dict[str, str] = field(default_factory=dict)
    is_failing: bool = False
    """A needed service does not work."""

    def add(self, name: str, text: str, duty: Duty, *, is_grave: bool = False) -> None:
        self.is_failing |= duty.is_needed
        if is_grave and duty.can_fail:
            self.fault = self.fault or text
        else:
            self.troubles[name] = text


class ProjectWatch:
    """One run of a project's unit."""

    def __init__(self) -> None:
        self._since_s: dict[object, float] = {}
        self._lasting: set[object] = set()
        self._stopped: set[tuple[str, float]] = set()
        self._refused: dict[tuple[str, float], str] = {}
        self._were_healthy: set[str] = set()
        self._crashes: dict[str, list[float]] = {}
        self._attempts: dict[str, int] = {}

    def list_unexplained(self, found: Sequence[Container], duties: Mapping[str, Duty]) -> Iterator[Container]:
        """Yield the ended containers that a person may have stopped. Only the engine's events tell that."""
        for each in found:
            has_ended = each.service in duties and not each.running and each.started_s > 0
            if has_ended and not _is_done(each, duties[each.service]) and _run_of(each) not in self._stopped:
                yield each

    def note_stop(self, container: Container) -> None:
        self._stopped.add(_run_of(container))

    def note_refusal(self, container: Container, why: str) -> bool:
        """Note that Docker has not started a container. Return whether that has happened before since its last run."""
        is_repeated = _run_of(container) in self._refused
        self._refused[_run_of(container)] = why
        return is_repeated

    def judge(self, found: Sequence[Container], duties: Mapping[str, Duty], now_s: float) -> Outcome:
        outcome, self._lasting = Outcome(), set()
        for service, duty in duties.items():
            own = [each for each in found if each.service == service]
            if not own and duty.policy in LASTING:  # A prune removes the containers of finished jobs.
                if self._has_lasted(service, now_s) >= REPLACE_S:
                    outcome.add(service, f"the container of its service {service} is gone", duty, is_grave=True)
                else:
                    outcome.is_in_doubt = True
            for each in own:
                (self._of_running if each.running else self._of_ended)(outcome, each, duty, now_s)
        self._since_s = {key: each for key, each in self._since_s.items() if key in self._lasting}
        self._stopped &= (runs := set(map(_run_of, found)))
        self._refused = {run: why for run, why in self._refused.items() if run in runs}
        return outcome

    def _has_lasted(self, condition: object, now_s: float) -> float:
        """Return for how long each monitor has met a condition."""
        self._lasting.add(condition)
        return now_s - self._since_s.setdefault(condition, now_s)

    def _list_crashes(self, container: Container, now_s: float) -> list[float]:
        return [at for at in self._crashes.get(container.id, ()) if at > now_s - WINDOW_S]

    def _describe_crashes(self, container: Container) -> str:
        if why := self._refused.get(_run_of(container)):
            return f"its container {container.name} has ended, and cannot start again: {why}"
        return f"its container {container.name} has ended {MAX_CRASHES} times in {WINDOW_S // 60} minutes"

    def _of_running(self, outcome: Outcome, container: Container, duty: Duty, now_s: float) -> None:
        name = container.name
        self._were_healthy |= {container.id} if container.health == "healthy" else set()
        if container.paused and self._has_lasted((container.id, "paused"), now_s) >= PAUSED_S:
            outcome.add(name, f"its container {name} has been paused for {PAUSED_S // 60} minutes", duty, is_grave=True)
        elif container.health == "unhealthy":  # The keeper tells of one that is no fault.
            outcome.is_failing |= duty.is_needed
            if duty.can_fail and container.id in self._were_healthy:
                outcome.add(name, f"the health check of its container {name} fails", duty, is_grave=True)
        elif len(self._list_crashes(container, now_s)) >= MAX_CRASHES:
            outcome.add(name, self._describe_crashes(container), duty)

    def _of_ended(self, outcome: Outcome, container: Container, duty: Duty, now_s: float) -> None:
        name, down_s = container.name, self._has_lasted(_run_of(container), now_s)
        left = f"its container {name} has ended with exit code {container.exit_code}"
        left += ", and its restart policy leaves it down"
        if container.started_s <= 0:
            if down_s >= REPLACE_S:
                outcome.add(name, f"its container {name} has not started", duty, is_grave=down_s >= WAITING_S)
        elif _is_done(container, duty):
            if duty.is_needed and (container.ports or container.ended_s - container.started_s > JOB_S):
                outcome.add(name, left, duty)
        elif down_s < RESTART_S:  # A person may restart it, or let Compose replace it.
            outcome.is_in_doubt = True
            if len(self._list_crashes(container, now_s)) >= MAX_CRASHES:
                outcome.add(name, self._describe_crashes(container), duty)
        elif _run_of(container) in self._stopped:
            outcome.add(name, f"its container {name} has been stopped by hand", duty)
        elif duty.policy == "no" or 0 < duty.attempts <= self._attempts.get(container.id, 0):
            outcome.add(name, left, duty, is_grave=True)
        else:
            self._restart(outcome, container, duty, now_s, down_s)

    def _restart(self, outcome: Outcome, container: Container, duty: Duty, now_s: float, down_s: float) -> None:
        # Success is no crash, unless the container was to serve a port.
        crashes = self._list_crashes(container, now_s) + [now_s] * bool(container.exit_code or container.ports)
        if len(crashes) >= MAX_CRASHES:
            outcome.add(container.name, self._describe_crashes(container), duty, is_grave=True)
            was_steady = container.ended_s - container.started_s >= STEADY_S and _run_of(container) not in self._refused
            if duty.can_fail or (down_s < BACKOFF_S and not was_steady):
                return
        self._crashes[container.id] = crashes
        self._attempts[container.id] = self._attempts.get(container.id, 0) + 1
        self._lasting.discard(_run_of(container))  # A start that fails counts as another crash.
        outcome.to_start.append(container)
        outcome.is_in_doubt = True


def apply_excuse(
    found: Sequence[Container], duties: Mapping[str, Duty], excuse: Excuse
) -> tuple[list[Container], dict[str, Duty]]:
    """Return the containers to judge, and their duties, for a project whose start has failed.

    That start may have refused the containers of an earlier turn, so those must not start again.
    """
    own = [each for each in found if each.running or each.started_s >= excuse.since_s]
    services = {each.service for each in own}
    return own, {name: each._replace(has_neighbours=True) for name, each in duties.items() if name in services}


def _run_of(container: Container) -> tuple[str, float]:
    return container.id, container.started_s


def _is_done(container: Container, duty: Duty) -> bool:
    return not container.exit_code and duty.policy not in LASTING

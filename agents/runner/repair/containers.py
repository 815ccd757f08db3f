"""Judges the containers of an active unit by what has changed since its last monitor. It has no I/O.

Theory of operation. The cluster has switched their restart policies off, so it does that work itself. It starts a
crashed container in place, because many rely on that until their database is ready. Repeated crashes fail the unit, as
those of a wrapper's part do (`agents.runner.systemd.watch`).

`projects` takes its place for `crm protect --compose`, which knows the policies from the project's files.

A person may restart a container, or let Compose replace it. So an end counts only after a grace time.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final

from agents.runner.containers.engine import Container
from agents.runner.systemd.watch import MAX_CRASHES, WINDOW_S

RESTART_S: Final = 3
REPLACE_S: Final = 60
"""Compose creates the new containers, and then starts one after the other."""
PAUSED_S: Final = 300
"""A backup may pause a container for a while."""


@dataclass(frozen=True, slots=True)
class Verdict:
    fault: str = ""
    to_start: tuple[Container, ...] = ()
    is_in_doubt: bool = False
    failed_early: tuple[Container, ...] = ()
    """They have failed before a monitor saw them run. Each may be a job, so a person decides about another start."""


class Watch:
    """One run of a unit, which has begun at `began_s` since the epoch."""

    def __init__(self, began_s: float) -> None:
        self._began_s = began_s
        self._expected: dict[str, Container] = {}
        self._were_healthy: set[str] = set()
        self._down_s: dict[str, float] = {}
        self._paused_s: dict[str, float] = {}
        self._crashes: dict[str, list[float]] = {}

    def removed(self, found: Sequence[Container]) -> list[Container]:
        """Return the containers that may be jobs, and that have taken their exit codes with them."""
        present = {each.name for each in found}
        gone = (each for name, each in self._expected.items() if name not in present)
        return [each for each in gone if each.removes_itself and not each.ports]

    def judge(
        self, found: Sequence[Container], with_policy: Collection[str], now_s: float, on_failure: Collection[str] = ()
    ) -> Verdict:
        """`with_policy`: the containers that were created with a restart policy. `on_failure`: with that one."""
        present = {each.name: each for each in found}
        any_runs = any(each.running for each in found)
        early = []
        for each in found:
            is_daemon = bool(each.ports or each.policy) or each.name in with_policy
            if each.running:
                self._expected[each.name] = each
                self._down_s.pop(each.name, None)
                self._were_healthy |= {each.id} if each.health == "healthy" else set()
            elif any_runs and _is_finished_job(each, is_daemon, on_failure):
                self._expected.pop(each.name, None)  # It is a job, such as a migration.
            elif each.exit_code and each.started_s >= self._began_s and each.name not in self._expected:
                if is_daemon:
                    self._expected[each.name] = each
                else:
                    early.append(each)
        if fault := self._of_running(found, now_s):
            return Verdict(fault)
        down = [name for name in self._expected if name not in present or not present[name].running]
        verdicts = [self._of_ended(name, present.get(name), now_s, has_policy=name in with_policy) for name in down]
        fault = next((each.fault for each in verdicts if each.fault), "")
        to_start = () if fault else tuple(one for each in verdicts for one in each.to_start)
        return Verdict(fault, to_start, bool(down), tuple(early))

    def _of_running(self, found: Sequence[Container], now_s: float) -> str:
        self._paused_s = {each.id: self._paused_s.get(each.id, now_s) for each in found if each.paused}
        for each in found:
            if each.paused and now_s - self._paused_s[each.id] >= PAUSED_S:
                return f"its container {each.name} has been paused for {PAUSED_S // 60} minutes"
            if each.health == "unhealthy" and each.id in self._were_healthy:
                return f"the health check of its container {each.name} fails"
        return ""

    def _of_ended(self, name: str, now: Container | None, now_s: float, *, has_policy: bool) -> Verdict:
        down_s = now_s - self._down_s.setdefault(name, now_s)
        if now is None or (now.id != self._expected[name].id and not now.exit_code):
            return Verdict(f"its container {name} is gone" if down_s >= REPLACE_S else "")
        if down_s < RESTART_S:
            return Verdict()
        crashes = [at for at in self._crashes.get(name, ()) if at > now_s - WINDOW_S]
        crashes += [now_s] * (bool(now.exit_code or now.ports) or not has_policy)  # A worker may end by design.
        if len(crashes) >= MAX_CRASHES:
            times = f"{MAX_CRASHES} times in {WINDOW_S // 60} minutes"
            return Verdict(f"its container {name} has ended {times}, last with exit code {now.exit_code}")
        self._crashes[name] = crashes
        del self._down_s[name]
        return Verdict(to_start=(now,))


def _is_finished_job(container: Container, is_daemon: bool, on_failure: Collection[str]) -> bool:
    may_end = not container.ports and (container.policy == "on-failure" or container.name in on_failure)
    return not container.exit_code and container.started_s > 0 and (may_end or not is_daemon)

"""ocf:vigil:ServiceCheck: fails when an application stops answering.

Theory of operation. A file says that the check is started. It has the time of the last answer, and the number of
failures since. Each monitor asks only once, because the recovery of a crashed unit waits for a running monitor.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import ClassVar, Final

from agents.health_check import TIMEOUT_S, problem, url_of
from agents.sdk import Agent, AgentFailure, Misconfigured, State, parameter

ASK_AGAIN_S: Final = 0.2


class ServiceCheck(Agent):
    """Asks an application by HTTP, TCP or a command whether it works.

    Put it last in the application's group. With the meta-attribute container=RESOURCE, its failure restarts that
    resource.
    """

    timeouts: ClassVar[Mapping[str, int]] = {"start": 120}
    interval = 5
    check: str = parameter("A URL with http, https or tcp, or a command. A status below 400 or exit code 0 is good")
    answer_timeout: int = parameter("Seconds to wait for one answer", default=TIMEOUT_S, least=1)
    fall: int = parameter("So many failures in a row fail the resource", default=3, least=1)
    warmup: int = parameter(
        "Seconds that the application may need from its start to its first answer", default=90, least=1
    )
    units: str = parameter("The application's systemd units. Their restart by hand is no failure", default="")

    def validate(self) -> None:
        try:
            url_of(self.check)
        except ValueError as error:
            raise Misconfigured(str(error)) from None

    def start(self) -> None:
        deadline = time.monotonic() + min(self.warmup, self.timeout_s - self.answer_timeout - 1)
        while found := problem(self.check, self.answer_timeout):
            if time.monotonic() >= deadline:
                raise AgentFailure(f"{self.check}: {found}")
            if {"inactive", "failed"} & set(self._of_units("ActiveState")):
                break  # The unit's own monitor has the reason. The recovery waits for the end of this start.
            time.sleep(ASK_AGAIN_S)
        self._record(time.monotonic(), 0)

    def stop(self) -> None:
        self.file("state").unlink(missing_ok=True)

    def monitor(self) -> State:
        if not self.file("state").exists():
            return State.STOPPED
        if self.ocf_action in ("start", "stop"):
            return State.RUNNING
        answered, failures = map(float, self.file("state").read_text(encoding="ascii").split())
        if not (found := problem(self.check, self.answer_timeout)):
            self._record(time.monotonic(), 0)
        elif not self._restarts_since(answered):
            self._record(answered, int(failures) + 1)
            if failures + 1 >= self.fall:
                raise AgentFailure(f"{self.check}: {found}")
        return State.RUNNING

    def _restarts_since(self, answered: float) -> bool:
        """Return whether a unit is in a restart, or has been restarted lately and not answered yet."""
        if {"activating", "deactivating"} & set(self._of_units("ActiveState")):
            return True
        started = (int(each) / 1e6 for each in self._of_units("ActiveEnterTimestampMonotonic"))
        return any(each > max(answered, time.monotonic() - self.warmup) for each in started)

    def _of_units(self, name: str) -> list[str]:
        names = self.units.split()
        return (
            self.run("systemctl", "show", "--value", f"--property={name}", "--", *names, check=False).split()
            if names
            else []
        )

    def _record(self, answered: float, failures: int) -> None:
        new = self.file("new")
        new.parent.mkdir(parents=True, exist_ok=True)
        new.write_text(f"{answered} {failures}\n", encoding="ascii")
        new.replace(self.file("state"))

"""ocf:vigil:ServiceCheck: fails when an application stops answering.

Theory of operation. A file says that the check is started. It has the time of the last answer, and the number of
failures since. Each monitor asks only once, because the recovery of a crashed unit waits for a running monitor.
The daemon asks a URL itself, and starts this agent only after a failure (`agents.runner.inline_monitors`).

A restart by a person excuses failures for `warmup`. A loop of restarts must not, so the file also lists the starts of
units since the last answer.

An application that answers 503 lives, and usually updates itself. A restart would break the update, and a move would
take its marker along. So a monitor only reports that, until `maintenance_time` is over. A second file has the
beginning. Only a good answer ends that time, so an application that alternates between 503 and silence fails, too.
"""

import os
import sys
import time
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import ClassVar, Final
lazy import asyncio
lazy import json

from agents.common.formats.maintenance_page import PAGE_ATTRIBUTE
from agents.common.linux import presence
from agents.common.net.health_check import FOUND, TIMEOUT_S, is_maintenance_page, problem, record, url_of
from agents.common.process.waiting import poll
from agents.runner.systemd import parts
from agents.sdk import Agent, AgentFailure, Misconfigured, State, parameter
from agents.sdk.agent import cluster_tool
lazy from agents.runner.systemd.journal import last_lines, last_words

ASK_AGAIN_S: Final = 0.2
JOURNAL_S: Final = 0.5
EXCUSED_RESTARTS: Final = 2
"""Restarts of one unit without an answer between them. A person may restart, correct a mistake, and restart again."""
MAINTENANCE_S: Final = 600
"""WordPress ignores its marker after the same time."""
REPORT_S: Final = 3
_BEGAN: Final = "InactiveExitTimestampMonotonic"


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
    maintenance_time: int = parameter(
        "Seconds for which the answer 503 is only reported. It never counts as a good start",
        default=MAINTENANCE_S,
        least=0,
    )
    units: str = parameter("The application's systemd units. Their restart by hand is no failure", default="")

    def validate(self) -> None:
        try:
            url_of(self.check)
        except ValueError as error:
            raise Misconfigured(str(error)) from None

    def start(self) -> None:
        self._end_page()
        began = time.monotonic()
        for left_s in poll(min(self.warmup, self.timeout_s - self.answer_timeout - 1), ASK_AGAIN_S):
            if not (found := problem(self.check, self.answer_timeout)):
                self._record(time.monotonic(), 0)
                return
            if left_s > 0 and (ended := next(filter(self._has_ended, self.units.split()), "")):
                raise self._failure(f"{ended} has ended before its first answer", began, ended)
        raise self._failure(found, began)

    def stop(self) -> None:
        self.file("state").unlink(missing_ok=True)
        self._end_page()

    def monitor(self) -> State:
        if not presence.exists(self.file("state")):
            return State.STOPPED
        if self.ocf_action in ("start", "stop"):
            return State.RUNNING
        answered, failures, *known = self.file("state").read_text(encoding="ascii").split()
        if not (found := self._problem()):
            self._record(time.monotonic(), 0)
            self._end_page()
            return State.RUNNING
        since = float(answered)
        if self.maintenance_time and is_maintenance_page(self.check, found):
            if self._awaits_end_of_page():
                self._record(since, 0)
                return State.RUNNING
            found += f" for more than {self.maintenance_time} s"
        units = self._units()
        starts = {*known, *(f"{each['Id']}={each[_BEGAN]}" for each in units if _time(each, _BEGAN) > since)}
        restarts = max(Counter(each.partition("=")[0] for each in starts).values(), default=0)
        excused = restarts <= EXCUSED_RESTARTS and any(self._is_restarted(each, since) for each in units)
        self._record(since, int(failures) + (not excused), starts if restarts <= EXCUSED_RESTARTS + 1 else known)
        if not excused and int(failures) + 1 >= self.fall:
            raise self._failure(found, since)
        return State.RUNNING

    def _problem(self) -> str:
        if FOUND not in os.environ:
            return problem(self.check, self.answer_timeout)
        return str(json.loads(os.environ[FOUND]))

    def _awaits_end_of_page(self) -> bool:
        """Report a maintenance page, and return whether it still has time."""
        file = self.file("page")
        try:
            began, began_s = map(float, file.read_text(encoding="ascii").split())
        except OSError, ValueError:
            began, began_s = time.monotonic(), time.time()
            file.write_text(f"{began} {began_s}\n", encoding="ascii")
            self.log(f"the check gets 503. That counts as maintenance for {self.maintenance_time} s", "WARNING")
        # Each monitor repeats it, because the cluster forgets the attribute when Vigil restarts.
        self._report("-v", int(began_s) + self.maintenance_time)
        return time.monotonic() - began < self.maintenance_time

    def _end_page(self) -> None:
        """End the time and the report of a maintenance page. An empty file is left while the report stands."""
        if presence.exists(file := self.file("page")):
            with suppress(OSError):  # A stop must not fail for that.
                file.write_bytes(b"")
                if self._report("-D"):
                    file.unlink()

    def _report(self, *change: object) -> bool:
        name = PAGE_ATTRIBUTE.format(self.instance.partition(":")[0])
        try:
            self.run(cluster_tool("crm_attribute"), "-l", "reboot", "-n", name, *change, timeout_s=REPORT_S)
        except AgentFailure as failure:  # A busy cluster is no reason to restart the service.
            self.log(f"{name} was not changed: {failure}", "WARNING")
            return False
        return True

    def _has_ended(self, name: str) -> bool:
        """Return whether waiting for a unit is useless. One that a socket or a timer starts may be idle."""
        unit = self._show(name)
        return parts.is_down(unit) and not unit.get("TriggeredBy")

    def _is_restarted(self, unit: Mapping[str, str], answered: float) -> bool:
        """Return whether somebody is restarting a unit, or has done so lately and it has not answered yet."""
        if unit.get("ActiveState") in ("activating", "deactivating"):
            return not unit.get("SubState", "").startswith("auto-restart")
        return _time(unit, "ActiveEnterTimestampMonotonic") > max(answered, time.monotonic() - self.warmup)

    def _units(self) -> list[Mapping[str, str]]:
        """Return the properties of the units and their parts."""
        found = []
        for name in self.units.split():
            shown = parts.gathered(name, self._show(name), self._show)
            found += [shown[each] for each in parts.family(name, shown)]
        return found

    def _show(self, name: str) -> Mapping[str, str]:
        lines = self.run("systemctl", "show", "--", name, check=False).splitlines()
        return dict(line.partition("=")[::2] for line in lines)

    def _failure(self, found: str, since: float, quoted: str = "") -> AgentFailure:
        """Print what the units have logged since a time, and return the failure. `quoted`: a unit that has ended."""
        for name in self.units.split():
            begin = min(since, _time(self._show(name), _BEGAN) or since) if name == quoted else since
            lines = asyncio.run(last_lines(name, begin, os.environ, JOURNAL_S))
            sys.stderr.writelines(f"{line}\n" for line in lines)
            if name == quoted and (words := last_words(lines)):
                found += f"; it logged: {words}"
        return AgentFailure(f"{self.check}: {found}")

    def _record(self, answered: float, failures: int, starts: Iterable[str] = ()) -> None:
        record(self.file("state"), answered, failures, starts)


def _time(unit: Mapping[str, str], timestamp: str) -> float:
    return int(unit.get(timestamp, 0)) / 1e6
